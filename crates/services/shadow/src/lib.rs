//! S3 access to the migration source of a shadow bucket.
//!
//! `store` serves the requests for a shadow bucket, and fetches missing objects from an
//! [`SourceBucket`](store::shadow::SourceBucket). [`MigrationSources`] starts shadows and caches the connections.
//! `remote` implements the reads as S3 requests.
//!
//! Invariants: the migration source is never written to. Connections to link-local and metadata service addresses are
//! refused after name resolution. Redirects are not followed. The secret key of the source is stored only in sealed
//! (encrypted) form.

mod error;
mod migration_sources;
mod remote;

pub use error::{Error, Result};
pub use migration_sources::MigrationSources;
