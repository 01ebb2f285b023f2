//! Asks for confirmation before a store without parity takes another disk.

use std::io::{IsTerminal, stdin};

use cli::Consent;
use cluster::NO_PARITY_WARNING;

use super::session::Session;
use crate::cli::{AdminCommand, Watch};

/// Asks on a terminal whether a start may add directories. The start has logged the warning.
pub(crate) fn confirm_at_start() -> bool {
    Consent::AskOnTerminal.confirm(&format!("{NO_PARITY_WARNING} Add the new directories?")).is_ok()
}

/// Asks only on a terminal. A script gets a warning, because scripts add a disk in order to drain the old one.
pub(super) async fn confirm_another_disk(session: &Session, consent: Consent, question: &str) -> anyhow::Result<()> {
    if consent == Consent::Given {
        return Ok(());
    }
    // A server that fails this request also rejects the disk, with a more useful message.
    let Ok(overview) = session.ask(&AdminCommand::Info(Watch { watch: None })).await else { return Ok(()) };
    if !overview["profile"].as_str().is_some_and(|profile| profile.ends_with("+0")) {
        return Ok(());
    }
    if !stdin().is_terminal() {
        eprintln!("stonecrop: {NO_PARITY_WARNING}");
    }
    Ok(consent.confirm(&format!("{NO_PARITY_WARNING} {question}"))?)
}
