//! What travels between nodes and lies in the log, byte by byte; and whole histories that every release decides alike.
//!
//! What crates keep to themselves they compare beside their code, in `golden.rs`.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod commands;
mod event_commands;
mod history;
mod past_commands;
mod peer_messages;
mod replica_commands;
mod replies;
mod values;

#[test]
fn published_files_are_as_they_were() {
    golden::check_published();
}
