//! Flags of `stonecrop admin notify`.

use clap::Subcommand;

/// The subcommands of `stonecrop admin notify`.
#[derive(Debug, Subcommand)]
pub(crate) enum NotifyAction {
    /// List the targets with their ARNs and queued events.
    ///
    /// The exit code is 1 if a target does not accept events.
    Status,
    /// Connect to a target and send a test event.
    ///
    /// A database receives no test event. The exit code is 1 if the test fails.
    Test {
        /// Target, as NAME or NAME:kind.
        name: String,
    },
    /// Discard the oldest queued events of a target. They are never delivered.
    Discard {
        /// Target, as NAME or NAME:kind.
        name: String,
        /// Discard this many events. Use 1 for an event that the target rejects, or the count from `status` to empty
        /// the queue.
        #[arg(long, value_name = "N")]
        count: usize,
    },
}
