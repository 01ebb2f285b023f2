//! Tests the S3 frontend over the real storage stack in temporary directories, without S3 sockets.
//!
//! Replication and backup are clients of the frontend, so `reconciler`, `rounds` and `backups` are here too.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]
#![expect(unreachable_pub, reason = "one crate of several modules")]

mod access;
mod backups;
mod configurations;
mod customer_keys;
mod details;
mod door;
mod effects;
mod kms;
mod lagging;
mod listing;
mod locked_classes;
mod multipart;
mod network;
mod objects;
mod pair;
mod races;
mod reconciler;
mod refusals;
mod repeated_dates;
mod restrictions;
mod rounds;
mod services;
mod versions;
