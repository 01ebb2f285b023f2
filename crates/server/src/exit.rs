//! Exit codes: one table for all commands.

use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use anyhow::Context;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

/// Refused, failed, or a question whose answer is no.
pub(crate) const NO: u8 = 1;

/// Settings that cannot be. What the command line parser finds wrong by itself ends the same way.
pub(crate) const WRONG_USE: u8 = 2;

/// Ended at once by a second Ctrl-C or SIGTERM, as shells number it.
pub(crate) const CUT_SHORT: u8 = 130;

/// What people are told of it.
pub(crate) const TABLE: [(u8, &str); 4] = [
    (0, "done, or the answer is yes"),
    (NO, "refused or failed, or the answer is no, as when a check finds problems"),
    (WRONG_USE, "wrong flags, variables or files of settings"),
    (CUT_SHORT, "ended at once by a second Ctrl-C"),
];

/// The code of a question that is answered.
pub(crate) fn answer(is_yes: bool) -> ExitCode {
    if is_yes { ExitCode::SUCCESS } else { ExitCode::from(NO) }
}

/// Has Ctrl-C end the process at once when it has been asked to end before, whatever it waits for. What was
/// acknowledged is durable, as after any crash. Returns what tells whether it has been asked.
pub(crate) fn end_on_second_interrupt() -> anyhow::Result<Arc<AtomicBool>> {
    let asked = Arc::new(AtomicBool::new(false));
    // In this order: the first one must not find itself.
    flag::register_conditional_shutdown(SIGINT, CUT_SHORT.into(), asked.clone())
        .and_then(|_| flag::register(SIGINT, asked.clone()))
        .and_then(|_| flag::register(SIGTERM, asked.clone()))
        .context("cannot install a signal handler")?;
    Ok(asked)
}
