//! Tests of object operations on the real storage stack, with simulated disks.
#![allow(clippy::unwrap_used, clippy::cast_possible_truncation, reason = "a test may panic, and its numbers are small")]
#![expect(clippy::unwrap_used, reason = "a test's helpers fail as its tests do")]
#![expect(clippy::cast_possible_truncation, reason = "tests run on 64-bit machines, with small numbers")]
#![expect(
    clippy::disallowed_methods,
    reason = "tests race tasks of their own, and take the number of cases from outside"
)]
#![expect(unreachable_pub, reason = "one crate of several modules")]

mod annotations;
mod append;
mod available;
mod background;
mod bundles;
mod class_changes;
mod class_writes;
mod compression;
mod conditions;
mod costs;
mod degraded;
mod doubts;
mod encryption;
mod full;
mod garbage;
mod growth;
mod hardware;
mod health_status;
mod injected_bugs;
mod job_faults;
mod layouts;
mod members;
mod memory;
mod multipart;
mod node;
mod nodes;
mod quarantine;
mod rebuild_steps;
mod removal;
mod repair;
mod replacement;
mod rewrite;
mod risk_order;
mod rot;
mod round_trip;
mod shadows;
mod slow_disks;
mod space;
mod stand_ins;
mod tier_buckets;
mod tier_probes;
mod tier_transfers;
mod tiers;
mod tolerance;
mod unreferenced;
mod upload_usage;
mod versions;
mod workload;
