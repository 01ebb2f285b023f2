//! Reads the drives of a stopped MinIO: objects, versions, bucket settings and identities.
//!
//! [`Volume::open`] groups the directories into sets and pools (`drives`). [`Volume::keys`] walks a bucket on all
//! drives (`keys`, `directory`), decodes each `xl.meta` (`xl_meta`, `record`), and lets the drives vote on the versions
//! (`quorum`, `key`). [`Volume::read`] repairs, decodes and verifies a body (`shards`, `decoder`, `body`).
//! In the format `fs`, `plain` replaces the records and the vote. `docs/formats/minio-volume.md` describes the formats.
//!
//! Invariants: this crate has no write call, and knows nothing of Stonecrop's store. Each file in a bucket belongs to
//! a [`Version`] or to a [`Finding`]. All calls block.

mod drives;
mod inventory;
mod machine;
mod root;
mod stamp;
mod survey;
mod volume;

mod directory;
mod key;
mod keys;
mod plain;
mod quorum;
mod record;
mod version;
mod xl_meta;

mod body;
mod checksum;
mod content;
mod dare;
mod decoder;
mod shards;
mod static_key;

mod bucket;
mod configuration;
mod identities;
mod revocations;

mod error;
mod files;
mod finding;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
mod msgpack;
#[cfg(test)]
mod tests;

pub use body::Body;
pub use bucket::Bucket;
pub use checksum::Checksum;
pub use drives::{CONVERTED, Format, SYSTEM_DIRECTORY};
pub use error::{Error, Result};
pub use finding::{Finding, FindingKind, Findings};
pub use identities::Identities;
pub use inventory::Inventory;
pub use key::Key;
pub use keys::Keys;
pub use machine::OpenFiles;
pub use root::is_bucket_name;
pub use stamp::Stamp;
pub use static_key::{KeyError, StaticKey};
pub use survey::Survey;
pub use version::Version;
pub use volume::Volume;
pub use xl_meta::object_files;
