//! Tests on volumes that `writer` generates. `tests/golden.rs` reads volumes that MinIO wrote.

#![expect(clippy::disallowed_methods, reason = "the tests write and damage real directories")]

mod accounting;
mod changes;
mod histories;
mod plain;
mod quorums;
mod refusals;
mod votes;
mod writer;
