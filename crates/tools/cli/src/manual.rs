//! `stonecrop completions` and `stonecrop manual`: generate shell completions and man pages.

use std::path::Path;
use std::process::ExitCode;

use anyhow::Context;
use clap::Command;
use clap_complete::Shell;

use crate::terminal;

/// Prints the completions of `program` for `shell`.
pub fn print_completions(mut program: Command, shell: Shell) -> ExitCode {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut program, "stonecrop", &mut script);
    terminal::print(&String::from_utf8_lossy(&script));
    ExitCode::SUCCESS
}

/// Writes the man pages of `program`, such as `stonecrop-server.1`, into `directory`.
///
/// # Errors
///
/// Fails if the directory cannot be written.
pub fn write(program: Command, directory: &Path) -> anyhow::Result<ExitCode> {
    let written = clap_mangen::generate_to(program, directory);
    written
        .with_context(|| format!("cannot write manual pages to {}", terminal::plain(&directory.to_string_lossy())))?;
    Ok(ExitCode::SUCCESS)
}
