//! The parts of a replication status that both the server and its clients interpret.

/// The note that distinguishes a paused target from one whose rules are disabled. Clients compare the text.
pub const PAUSED_NOTE: &str = "the replication is paused";
