//! Tests the S3 frontend over the real storage stack in temporary directories, without sockets.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]
#![expect(unreachable_pub, reason = "one crate of several modules")]

mod access;
mod configurations;
mod details;
mod door;
mod listing;
mod multipart;
mod objects;
mod refusals;
