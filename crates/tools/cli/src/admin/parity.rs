//! Asks for confirmation before a store whose pinned code has no parity takes another disk.

use super::session::Session;
use crate::arguments::{AdminCommand, Watch};
use crate::terminal::Consent;

/// Asks on a terminal before a disk is added to a store without parity. Otherwise it prints a warning, because
/// scripts add a disk in order to drain the old one.
pub(super) async fn confirm_another_disk(session: &Session, yes: bool, question: &str) -> anyhow::Result<()> {
    if yes {
        return Ok(());
    }
    // Skip the prompt if the status request fails. Such a server also rejects the new disk, with a more useful message.
    let Ok(overview) = session.send_command(&AdminCommand::Info(Watch { watch: None })).await else { return Ok(()) };
    if overview["profile_follows"] == true
        || !overview["profile"].as_str().is_some_and(|profile| profile.ends_with("+0"))
    {
        return Ok(());
    }
    let warning = session.hooks.no_parity_warning;
    let consent = Consent::on_terminal(yes);
    if consent == Consent::Given {
        eprintln!("stonecrop: {warning}");
    }
    Ok(consent.confirm(&format!("{warning} {question}"))?)
}
