//! `stonecrop completions` and `stonecrop manual`: generate shell completions and man pages.

use std::path::Path;
use std::process::ExitCode;

use anyhow::Context;
use clap_complete::Shell;

use crate::cli::Cli;
use crate::terminal;

/// Prints the completions for `shell`.
pub(crate) fn print_completions(shell: Shell) -> ExitCode {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::described(), "stonecrop", &mut script);
    terminal::print(&String::from_utf8_lossy(&script));
    ExitCode::SUCCESS
}

/// Writes `stonecrop.1`, `stonecrop-server.1` and so on into `directory`.
///
/// # Errors
///
/// Fails if the directory cannot be written.
pub(crate) fn write(directory: &Path) -> anyhow::Result<ExitCode> {
    let written = clap_mangen::generate_to(Cli::described(), directory);
    written
        .with_context(|| format!("cannot write manual pages to {}", terminal::plain(&directory.to_string_lossy())))?;
    Ok(ExitCode::SUCCESS)
}
