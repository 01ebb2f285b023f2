//! [`Consent`]: confirmation prompts.

use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal, Write, stderr, stdin, stdout};
use std::os::fd::{AsFd, BorrowedFd};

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
    /// Returns the consent for a command that prompts on a terminal, and otherwise proceeds.
    pub(crate) fn on_terminal(yes: bool) -> Self {
        if !yes && terminal().is_some() { Self::Ask } else { Self::Given }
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
        let terminal =
            terminal().ok_or(Error::Usage("cannot prompt for confirmation without a terminal: pass --yes"))?;
        let answer = ask(terminal, &format!("{} [y/N] ", printable(question))).map_err(Error::Pipe)?;
        if matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes") { Ok(()) } else { Err(Error::Declined) }
    }
}

/// Returns the terminal of standard input, or else that of an output, as under `xargs` and in a pipeline.
fn terminal() -> Option<File> {
    let open = |stream: BorrowedFd<'_>| stream.try_clone_to_owned().ok().map(File::from).filter(File::is_terminal);
    open(stdin().as_fd()).or_else(|| open(stderr().as_fd())).or_else(|| open(stdout().as_fd()))
}

/// Shows `prompt`, and returns the next line that is typed.
fn ask(mut terminal: File, prompt: &str) -> io::Result<String> {
    // Input that was typed or pasted before the question does not answer it.
    tcflush(&terminal, QueueSelector::IFlush)?;
    stderr().write_all(prompt.as_bytes())?;
    if !stderr().is_terminal() {
        // The command would seem to hang. The write fails if the terminal is open only for reading.
        _ = terminal.write_all(prompt.as_bytes());
    }
    let mut answer = String::new();
    BufReader::new(terminal).read_line(&mut answer)?;
    Ok(answer)
}

/// Prompts with `question` if the command runs on a terminal.
///
/// # Errors
///
/// Fails if the user does not agree.
pub fn confirm_on_terminal(question: &str) -> anyhow::Result<()> {
    Ok(Consent::on_terminal(false).confirm(question)?)
}
