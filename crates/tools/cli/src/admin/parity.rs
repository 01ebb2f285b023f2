//! Asks for confirmation before a store without parity takes another disk.

use std::io::{IsTerminal, stdin};

use super::session::Session;
use crate::arguments::{AdminCommand, Watch};
use crate::terminal::Consent;

/// Asks for confirmation before a disk is added to a store without parity, but only on a terminal. A script gets a
/// warning, because scripts add a disk in order to drain the old one.
pub(super) async fn confirm_another_disk(session: &Session, consent: Consent, question: &str) -> anyhow::Result<()> {
    if consent == Consent::Given {
        return Ok(());
    }
    // Skip the prompt if the status request fails. Such a server also rejects the new disk, with a more useful message.
    let Ok(overview) = session.send_command(&AdminCommand::Info(Watch { watch: None })).await else { return Ok(()) };
    if !overview["profile"].as_str().is_some_and(|profile| profile.ends_with("+0")) {
        return Ok(());
    }
    let warning = session.hooks.no_parity_warning;
    if !stdin().is_terminal() {
        eprintln!("stonecrop: {warning}");
    }
    Ok(consent.confirm(&format!("{warning} {question}"))?)
}
