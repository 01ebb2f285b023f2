//! Asks for confirmation before a store that stays without parity takes another disk.

use admin_wire::cluster::Overview;

use super::preview;
use super::session::Session;
use super::text::read;
use crate::arguments::{AdminCommand, Watch};
use crate::terminal::Consent;

/// Asks on a terminal before a disk is added to a store without parity. Otherwise it prints a warning, because
/// scripts add a disk in order to drain the old one.
pub(super) async fn confirm_another_disk(
    session: &Session,
    command: &AdminCommand,
    yes: bool,
    question: &str,
) -> anyhow::Result<()> {
    if yes {
        return Ok(());
    }
    // Skip the prompt if the status request fails. Such a server also rejects the new disk, with a more useful message.
    let Ok(overview) = session.send_command(&AdminCommand::Info(Watch { watch: None })).await else { return Ok(()) };
    let Some(seen) = read::<Overview>(&overview).ok().filter(|seen| seen.profile.ends_with("+0")) else {
        return Ok(());
    };
    let previewed = match preview::request_of(command).filter(|_| seen.profile_follows) {
        Some((request, _)) => session.fetch(request).await.ok(),
        None => None,
    };
    match previewed {
        Some(preview) if preview.classes.first().is_some_and(|it| it.after.erasure.ends_with("+0")) => {
            eprint!("{}", preview::text(&preview));
        }
        None if seen.stays_without_parity() => {}
        _ => return Ok(()),
    }
    let warning = session.hooks.no_parity_warning;
    let consent = Consent::on_terminal(yes);
    if consent == Consent::Given {
        eprintln!("stonecrop: {warning}");
    }
    Ok(consent.confirm(&format!("{warning} {question}"))?)
}
