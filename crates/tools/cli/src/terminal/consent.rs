//! [`Consent`]: confirmation prompts.

use std::io::{IsTerminal, Write, stderr, stdin};

use s3_client::printable;

use super::attendance::is_attended;
use crate::{Error, Result};

/// Whether a destructive command prompts for confirmation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Consent {
    /// Always prompt.
    Ask,
    /// Prompt on any terminal, and proceed without one. Only commands that did so in release 0.6 use this.
    AskOnTerminal,
    /// Proceed without a prompt, because the user has already confirmed.
    Given,
}

impl Consent {
    /// Returns the consent for a command that scripts run without `--yes`. It prompts only a person who has typed it.
    pub(crate) fn if_attended(yes: bool) -> Self {
        if !yes && is_attended() { Self::Ask } else { Self::Given }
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

/// Prompts with `question` if the command was typed into an interactive shell.
///
/// # Errors
///
/// Fails if the user does not agree.
pub fn confirm_if_attended(question: &str) -> anyhow::Result<()> {
    Ok(Consent::if_attended(false).confirm(question)?)
}
