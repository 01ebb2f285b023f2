//! Golden tests of the wire and log encodings, and of command histories that every release must apply identically.
//!
//! Crates test their private formats in their own `golden.rs`.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod bundle_commands;
mod class_commands;
mod command_properties;
mod commands;
mod event_commands;
mod handoff_commands;
mod history;
mod peer_messages;
mod replica_commands;
mod replies;
mod snapshot_commands;
mod table_commands;
mod values;

#[test]
fn published_files_are_as_they_were() {
    golden::check_published();
}
