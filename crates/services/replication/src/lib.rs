//! Sites: other stores that buckets and identities are replicated to.
//!
//! [`Sites`] keeps the sites (`site`) and, for each bucket that goes to one, a `link`; both are documents of the
//! metadata (`stored`). On the leader, `scheduler` starts a `round` for each link now and then: it takes a snapshot
//! (`source`) and has `peer`'s mirror send it to another Stonecrop, or `plain` to any other S3 service, within `limit`.
//! `divergence` notes the keys whose current versions differ, and `takeover` tells what `--overwrite` keeps and
//! removes. `losses` protects the target's copies of what the source cannot read.
//! `identities` sends users and policies.
//! `status` asks both sides how they stand. A bucket that is replicated both ways has a `pair` in place of a link.
//!
//! Invariants: nothing at the target of a link is replaced or removed unless this link has put it there, or an operator
//! has said so, and a source that is older than what it has sent sends nothing (decision 0028). A pair drops only what
//! a client has replaced or deleted, or what it has kept as a conflict (decision 0033). No link-local or metadata
//! address is connected to, no redirection is followed, and secrets are stored sealed only.

mod divergence;
mod error;
mod failures;
#[cfg(test)]
mod golden_tests;
mod identities;
mod limit;
mod link;
mod losses;
mod pair;
mod plain;
mod round;
mod scheduler;
mod site;
mod source;
mod status;
mod stored;
mod takeover;

pub use error::{Error, Result};
pub use failures::FailingReplication;
pub use link::Existing;
pub use pair::Overwrites;
pub use site::{RecordCheck, Sites};
