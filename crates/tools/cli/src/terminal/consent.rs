//! [`Consent`]: confirmation prompts.

use std::io::{IsTerminal, Write, stderr, stdin};

use rustix::termios::{QueueSelector, tcflush};
use s3_client::printable;

use crate::{Error, Result};

/// Whether a destructive command prompts for confirmation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Consent {
    /// Prompt, and fail without a terminal.
    Ask,
    /// Proceed without a prompt.
    Given,
}

impl Consent {
    /// Returns the consent for a command that prompts if standard input is a terminal, and otherwise proceeds.
    pub(crate) fn on_terminal(yes: bool) -> Self {
        if !yes && stdin().is_terminal() { Self::Ask } else { Self::Given }
    }

    /// Prompts with `question` if confirmation is required, and succeeds only if the user agrees.
    ///
    /// # Errors
    ///
    /// [`Error::Declined`], or [`Error::Usage`] if the question needs a terminal and there is none.
    pub(crate) fn confirm(self, question: &str) -> Result<()> {
        if self == Self::Given {
            return Ok(());
        }
        if !stdin().is_terminal() {
            return Err(Error::Usage("cannot prompt for confirmation without a terminal: pass --yes"));
        }
        // Input that was typed or pasted before the question does not answer it.
        tcflush(stdin(), QueueSelector::IFlush).map_err(|error| Error::Pipe(error.into()))?;
        let prompt = format!("{} [y/N] ", printable(question));
        stderr().write_all(prompt.as_bytes()).map_err(Error::Pipe)?;
        if !stderr().is_terminal() {
            // The command would seem to hang. The write fails if the terminal is open only for reading.
            _ = rustix::io::write(stdin(), prompt.as_bytes());
        }
        let mut answer = String::new();
        stdin().read_line(&mut answer).map_err(Error::Pipe)?;
        if matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes") { Ok(()) } else { Err(Error::Declined) }
    }
}

/// Prompts with `question` if standard input is a terminal.
///
/// # Errors
///
/// Fails if the user does not agree.
pub fn confirm_on_terminal(question: &str) -> anyhow::Result<()> {
    Ok(Consent::on_terminal(false).confirm(question)?)
}
