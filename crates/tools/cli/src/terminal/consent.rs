//! [`Consent`]: confirmation prompts.

use std::io::{IsTerminal, Write, stderr, stdin};

use rustix::process::{getpgid, getpgrp, getppid};
use s3_client::printable;

use crate::{Error, Result};

/// Whether a destructive command prompts for confirmation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Consent {
    /// Always prompt.
    Ask,
    /// Prompt only on a terminal, because existing scripts run the command without `--yes`.
    AskOnTerminal,
    /// Proceed without a prompt, because the user has already confirmed.
    Given,
}

impl Consent {
    /// Returns the consent for a command that scripts run without `--yes`. A script gets no prompt even if it has
    /// inherited a terminal. It shares its process group with its commands, which an interactive shell does not.
    pub(crate) fn if_attended(yes: bool) -> Self {
        let is_in_script = getppid().is_some_and(|parent| getpgid(Some(parent)) == Ok(getpgrp()));
        if !yes && !is_in_script && stdin().is_terminal() && stderr().is_terminal() { Self::Ask } else { Self::Given }
    }

    /// Prompts with `question` if confirmation is required, and succeeds only if the user agrees.
    ///
    /// # Errors
    ///
    /// [`Error::Declined`], or [`Error::Usage`] if the question needs a terminal and there is none.
    pub(crate) fn confirm(self, question: &str) -> Result<()> {
        if self == Self::Given || self == Self::AskOnTerminal && !stdin().is_terminal() {
            return Ok(());
        }
        if !stdin().is_terminal() {
            return Err(Error::Usage("cannot prompt for confirmation without a terminal: pass --yes"));
        }
        write!(stderr(), "{} [y/N] ", printable(question)).map_err(Error::Pipe)?;
        let mut answer = String::new();
        stdin().read_line(&mut answer).map_err(Error::Pipe)?;
        if matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes") { Ok(()) } else { Err(Error::Declined) }
    }
}

/// Prompts with `question` if standard input is a terminal. Returns `false` if the user does not agree.
pub fn confirm(question: &str) -> bool {
    Consent::AskOnTerminal.confirm(question).is_ok()
}

/// Prompts with `question` if the command was typed on a terminal.
///
/// # Errors
///
/// Fails if the user does not agree.
pub fn confirm_if_attended(question: &str) -> anyhow::Result<()> {
    Ok(Consent::if_attended(false).confirm(question)?)
}
