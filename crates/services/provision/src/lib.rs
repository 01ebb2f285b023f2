//! Provisioning: creates the buckets, identities and rate limits that an operator has declared.
//!
//! [`Plan::read`] parses a file of any supported format into a `tree`, and reports all validation errors before
//! anything is changed. `short` parses the short form `photos:public,versioned`. [`Plan::carry_out`] applies the plan.
//! `identity` creates each identity atomically with its provisioning record. `buckets` and `limits` create the rest
//! with the protocol in `once`.
//!
//! A plan consists of entries, such as a bucket, a bucket setting, a user or a key. Each entry has a value. The store
//! keeps a provisioning record ("note") of the values that were applied to each entry ([`identity::ProvisionState`]).
//! 1. A value is applied to an entry at most once, even if it was changed or deleted later.
//! 2. A new value is applied only if the entry still has the previously applied value or, the first time, does not
//!    exist. Otherwise the entry was changed manually, and that change is kept.
//! 3. An entry whose bucket or user no longer exists is recorded as applied. A rate limit is tried again instead.
//! 4. A bucket entry or a rate limit is first recorded as started, with a stamp that detects changes. After a crash,
//!    the value is applied only if the entry has not changed since then.

mod buckets;
mod canned;
mod error;
mod faults;
mod limits;
mod notes;
mod once;
mod plan;
mod settings;
mod short;
mod tree;
mod xml;

pub use error::{Error, Result};
pub use faults::{Fault, Faults};
pub use plan::{Conventions, Format, Plan};
