//! Exit codes: one table for all commands.

use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use anyhow::Context;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

/// The exit code for a command that was rejected or failed, or for a check with a negative result.
pub const NO: u8 = 1;

/// The exit code for a usage or configuration error. The command line parser exits with the same code.
pub const WRONG_USE: u8 = 2;

/// The exit code for termination by Ctrl-C after an earlier Ctrl-C or SIGTERM. Shells use the same code for SIGINT.
pub(crate) const CUT_SHORT: u8 = 130;

/// The exit codes with their descriptions for users.
pub const TABLE: [(u8, &str); 4] = [
    (0, "the command succeeded, or the result of a check is positive"),
    (NO, "the command was refused or failed, or the result of a check is negative"),
    (WRONG_USE, "the flags, environment variables or configuration files are invalid"),
    (CUT_SHORT, "a second Ctrl-C ended the process immediately"),
];

/// The error for missing or conflicting flags or variables. The process exits with [`WRONG_USE`] if its error contains
/// this one.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct UsageError(pub(crate) &'static str);

/// Returns the exit code for the result of a yes-or-no check.
pub fn of_check(is_yes: bool) -> ExitCode {
    if is_yes { ExitCode::SUCCESS } else { ExitCode::from(NO) }
}

/// Makes Ctrl-C terminate the process immediately if a shutdown was already requested. Acknowledged writes stay
/// durable, as after any crash. Returns the flag that records a shutdown request.
///
/// # Errors
///
/// Fails if a signal handler cannot be installed.
pub fn end_on_second_interrupt() -> anyhow::Result<Arc<AtomicBool>> {
    let asked = Arc::new(AtomicBool::new(false));
    // The order of the two handlers matters: the first signal must test the shutdown flag before it sets that flag.
    flag::register_conditional_shutdown(SIGINT, CUT_SHORT.into(), asked.clone())
        .and_then(|_| flag::register(SIGINT, asked.clone()))
        .and_then(|_| flag::register(SIGTERM, asked.clone()))
        .context("cannot install a signal handler")?;
    Ok(asked)
}
