//! Asks for confirmation before a store without parity takes another disk.

use std::io::{IsTerminal, stdin};

use shell::Consent;

use super::session::Session;
use crate::cli::{AdminCommand, Watch};

const WARNING: &str = "This store has no parity, and another disk does not add any. Objects are spread over all disks, \
                       so the loss of any one disk loses objects.";

/// Asks only on a terminal. A script gets a warning, because scripts add a disk in order to drain the old one.
pub(super) async fn confirm_another_disk(session: &Session, consent: Consent) -> anyhow::Result<()> {
    if consent == Consent::Given {
        return Ok(());
    }
    // A server that cannot answer this also refuses the disk, with the more useful message.
    let Ok(overview) = session.ask(&AdminCommand::Info(Watch { watch: None })).await else { return Ok(()) };
    if !overview["profile"].as_str().is_some_and(|profile| profile.ends_with("+0")) {
        return Ok(());
    }
    if !stdin().is_terminal() {
        eprintln!("stonecrop: {WARNING}");
    }
    Ok(consent.confirm(&format!("{WARNING} Add the disk?"))?)
}
