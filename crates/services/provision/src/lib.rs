//! Provisioning: creates the buckets, identities and rate limits that an operator has declared.
//!
//! [`Plan::read`] parses a file of any supported format into a `tree`, and reports all validation errors before
//! anything is changed. `short` parses the short form `photos:public,versioned`. [`Plan::carry_out`] applies the plan.
//! `identity` creates each identity atomically with its provisioning record. `buckets` and `limits` create the rest
//! with the protocol in `once`.
//!
//! A plan consists of entries, such as a bucket, a bucket setting, a user or a key. Each entry has a value. The store
//! keeps a provisioning record ("note") of the values that were applied to each entry ([`identity::ProvisionState`]).
//! The nodes that have started with the latest value are its holders.
//! 1. A value that the entry never had is due at once.
//! 2. An earlier value is due once no other member holds the latest one. An outdated node therefore reverts nothing.
//! 3. A grant (key, membership, attachment, bucket policy) that a holder's plan lacks has the value "dropped".
//!    Decision 0086 has the exceptions: records without holders, and Deny statements.
//! 4. A due value is recorded. It is applied unless the entry was deleted or has a value that no plan has declared.
//! 5. An entry whose bucket or user no longer exists is recorded as applied. A rate limit is tried again instead.
//! 6. A bucket entry or a rate limit is first recorded as started, with a stamp that detects changes. After a crash,
//!    a missing entry is created only if the stamp is unchanged.
//!
//! These rules hold at startup. [`Plan::apply`] changes a running store by the rules of decision 0086.

mod apply;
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

pub use apply::Applied;
pub use error::{Error, Result};
pub use faults::{Fault, Faults};
pub use plan::{Format, Plan, SecretSource};
