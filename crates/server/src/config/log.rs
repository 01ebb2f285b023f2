//! Settings of the log on standard error.

use std::io::IsTerminal;

use clap::{Args, ValueEnum};
use serde::Deserialize;

#[derive(Clone, Debug, Default, Args, Deserialize)]
#[command(next_help_heading = "Log")]
#[serde(default)]
pub(crate) struct LogSettings {
    /// Set the format of the log on standard error [default: text on a terminal, otherwise json].
    #[arg(long, value_name = "FORMAT", env = "STONECROP_LOG_FORMAT")]
    pub(crate) log_format: Option<LogFormat>,

    /// Filter the log by level and crate, such as `warn,s3=debug` [default: info,openraft=off].
    ///
    /// In text format, the default also includes `disk=warn,cluster=warn`.
    #[arg(long, value_name = "FILTER", env = "STONECROP_LOG")]
    pub(super) log: Option<String>,

    /// Print no banner on standard output, unless it has generated credentials or a join token.
    #[arg(long, env = "STONECROP_QUIET")]
    pub(crate) quiet: bool,
}

impl LogSettings {
    /// Returns the log filter. For text logs, the default hides routine messages of `disk` and `cluster`.
    pub(crate) fn filter(&self) -> &str {
        let is_text = self.log_format.map_or_else(|| std::io::stderr().is_terminal(), |form| form == LogFormat::Text);
        let usual = if is_text { "info,openraft=off,disk=warn,cluster=warn" } else { "info,openraft=off" };
        self.log.as_deref().unwrap_or(usual)
    }
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LogFormat {
    /// Write human-readable lines.
    Text,
    /// Write one JSON object per line.
    Json,
}
