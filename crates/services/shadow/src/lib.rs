//! The old store of a shadow, reached by S3.
//!
//! `store` decides what a bucket with a shadow answers, and asks an [`OldBucket`](store::shadow::OldBucket) for what it
//! lacks. [`OldStores`] begins shadows and keeps the connections; `remote` turns each question into requests.
//!
//! Invariants: nothing is ever written to an old store. No link-local or metadata address is connected to, whatever a
//! name resolves to, and no redirection is followed. The secret for it is stored sealed only.

mod error;
mod old_stores;
mod remote;

pub use error::{Error, Result};
pub use old_stores::OldStores;
