//! Replicates buckets and identities to other object stores, called *sites*.
//!
//! [`Sites`] manages the sites (`site`). A `link` is the one-way replication of a bucket to a site. Sites and links are
//! stored as metadata documents (`stored`). A bucket that is replicated both ways has a `pair` instead of a link.
//!
//! On the leader, `scheduler` periodically runs a `round` for each link. A round takes a snapshot (`source`) and sends
//! its changes since the *base*, the last snapshot that was replicated completely. The reconciler of
//! `replication-client` (`Reconciler`) sends to another Stonecrop, and `plain` to any other S3 service. `limit`
//! throttles both. A *binding* at the target is the fencing token that rejects other sources and earlier rounds.
//!
//! * `divergence` records the keys whose current versions differ.
//! * `takeover` reports which settings `--overwrite` keeps and how much data it removes.
//! * `losses` protects the target's copies of versions that the source cannot read.
//! * `owners` keeps the private objects of other accounts private.
//! * `identities` sends users and policies.
//! * `status` queries both sides for the replication status. `summary` lists all replications without doing so.
//! * `pause` suspends the rounds of a link or a pair.
//!
//! Invariants:
//!
//! * A link replaces or removes only data that it has written itself, unless an operator has requested a takeover.
//! * A copy of a store contacts no site (decision 0072).
//! * A source that is older than the data it has already sent sends nothing (decision 0028).
//! * A pair drops only versions that a client has replaced or deleted, or that a snapshot preserves. It brings
//!   back a deleted version only if an operator has requested that (decision 0033).
//! * Connections never go to link-local or cloud metadata addresses, and redirects are not followed.
//! * Secrets are stored only in sealed (encrypted) form.

mod divergence;
mod error;
#[cfg(test)]
mod golden_tests;
mod identities;
mod limit;
mod link;
mod losses;
mod owners;
mod pair;
mod pause;
mod plain;
mod round;
#[cfg(test)]
mod samples;
mod scheduler;
mod site;
mod source;
mod status;
mod stored;
mod summary;
mod tables;
mod takeover;

pub use error::{Error, Result};
pub use link::Existing;
pub use owners::admit_owners;
pub use pair::Overwrites;
pub use pause::Pauses;
pub use site::{RecordCheck, Sites};
pub use summary::Summary;
