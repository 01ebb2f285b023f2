//! Flags of `stonecrop admin notify`.

use clap::Subcommand;

/// What is asked about the targets of notifications.
#[derive(Debug, Subcommand)]
pub(crate) enum NotifyAction {
    /// List the targets with their ARNs, and what waits for each. Exit code 1: one takes no events.
    Status,
    /// Connect to a target, and send it a test event unless it is a database. Exit code 1: it does not work.
    Test {
        /// NAME, or NAME:kind.
        name: String,
    },
    /// Drop the oldest events that wait for a target. They are never delivered.
    Discard {
        /// NAME, or NAME:kind.
        name: String,
        /// How many: 1 for an event that the target refuses, or all that `status` shows.
        #[arg(long, value_name = "N")]
        count: usize,
    },
}
