//! Reads MinIO's exports and translates them for Stonecrop.
//!
//! An [`Archive`] is the output of `mc admin cluster iam export` or `mc admin cluster bucket export`. `identities`
//! converts the IAM export to policies, groups, users and keys. Policies keep their text and MinIO's dialect.
//!
//! Invariants: no identity gains a permission that it lacks in MinIO. Everything that is omitted for that reason is
//! reported. No message contains a secret. This module does no I/O.

mod archive;
mod bucket_policy;
mod error;
mod identities;

pub(crate) use archive::Archive;
pub(crate) use bucket_policy::{complete_denials, with_minio_dialect};
pub(crate) use error::{Error, Result};
pub(crate) use identities::{Identities, Remark};
