//! [`BucketAccess`]: the record of a bucket with its parsed configurations, for requests and for deliveries.
//!
//! `bucket-config` parses the documents. This crate reads them from the store, and caches them until they change.

mod inventories;
mod lineage;
mod renaming;
mod settings;
mod source_denials;
mod withheld;

pub use inventories::read_inventories;
pub use lineage::Lineage;
pub use renaming::renamed_policy;
pub use settings::{BucketAccess, Settings, SettingsCache, kind, read};
pub use source_denials::{closed_policy, source_denials};
pub use withheld::{OTHER_ACCOUNT, copy_for_owner, is_withheld, lets_read};

/// Why a bucket cannot be read or changed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The store has failed, or has refused the operation.
    #[error(transparent)]
    Store(#[from] store::Error),
    /// A configuration is unreadable, or forbids the operation.
    #[error(transparent)]
    S3(#[from] s3_wire::Error),
}

/// The result of an operation on a bucket.
pub type Result<T, E = Error> = std::result::Result<T, E>;
