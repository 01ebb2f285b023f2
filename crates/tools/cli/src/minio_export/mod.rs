//! What MinIO exports of itself, in the terms of this store.
//!
//! An [`Archive`] is what `mc admin cluster iam export` or `mc admin cluster bucket export` writes. `identities` turns
//! the first into policies, groups, users and keys, with `policy` and `condition` for the words that mean something
//! else here. A [`BucketPolicy`] is translated by the same rules.
//!
//! Invariants: nobody may do more here than there; what is left out for that is said. No secret is part of any message.
//! This module does no I/O.

mod archive;
mod bucket_policy;
mod condition;
mod error;
mod identities;
mod policy;

pub(crate) use archive::Archive;
pub(crate) use bucket_policy::{BucketPolicy, complete_denials};
pub(crate) use error::{Error, Result};
pub(crate) use identities::{Identities, Remark};
pub(crate) use policy::sorted;
