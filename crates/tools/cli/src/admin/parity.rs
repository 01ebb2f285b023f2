//! Asks for confirmation before a store that stays without parity takes another disk.

use admin_wire::cluster::Overview;

use super::session::Session;
use super::text::read;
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
    if !read::<Overview>(&overview).is_ok_and(|seen| seen.stays_without_parity()) {
        return Ok(());
    }
    let warning = session.hooks.no_parity_warning;
    let consent = Consent::on_terminal(yes);
    if consent == Consent::Given {
        eprintln!("stonecrop: {warning}");
    }
    Ok(consent.confirm(&format!("{warning} {question}"))?)
}
