//! Reads MinIO's exports and translates them for Stonecrop.
//!
//! An [`Archive`] is the output of `mc admin cluster iam export` or `mc admin cluster bucket export`. `identities`
//! converts the IAM export to policies, groups, users and keys. `policy` and `condition` translate the policy elements
//! that have a different meaning in Stonecrop. A [`BucketPolicy`] is translated by the same rules.
//!
//! Invariants: no identity gains a permission that it lacks in MinIO. Everything that is omitted for that reason is
//! reported. No message contains a secret. This module does no I/O.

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
