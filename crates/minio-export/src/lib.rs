//! What MinIO exports of itself, in the terms of this store.
//!
//! An [`Archive`] is what `mc admin cluster iam export` or `mc admin cluster bucket export` writes. `identities` turns
//! the first into policies, groups, users and keys, with `policy` and `condition` for the words that mean something
//! else here. A [`BucketPolicy`] is translated by the same rules.
//!
//! Invariants: nobody may do more here than there; what is left out for that is said. No secret is part of any message.
//! This crate does no I/O.

mod archive;
mod bucket_policy;
mod condition;
mod error;
mod identities;
mod policy;

pub use archive::Archive;
pub use bucket_policy::{BucketPolicy, complete_denials};
pub use error::{Error, Result};
pub use identities::{Identities, Remark};
pub use policy::sorted;
