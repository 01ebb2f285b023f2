//! Log lines on standard error.

use std::io::IsTerminal;

use tracing_subscriber::EnvFilter;

use crate::config::{self, LogFormat};

/// Installs the process-wide `tracing` subscriber, which writes the log.
pub(crate) fn start(format: Option<LogFormat>, filter: &str) -> anyhow::Result<()> {
    // Silence `rustls` unless the filter names it: `ldap3` enables its logging, which would let any client cause
    // warnings.
    let is_tls_wanted = filter.contains("rustls");
    let filter = EnvFilter::try_new(with_current_names(filter))
        .map_err(|source| config::Error::LogFilter { filter: filter.to_owned(), source })?;
    let filter = if is_tls_wanted { filter } else { filter.add_directive("rustls=off".parse()?) };
    // Silence the client libraries of notification targets, which may log the data that they send, including passwords.
    // `notify` reports their failures.
    let silent = ["async_nats=off", "lapin=off", "rskafka=off", "tokio_postgres=off"];
    let filter = silent.into_iter().flat_map(str::parse).fold(filter, EnvFilter::add_directive);
    let is_terminal = std::io::stderr().is_terminal();
    let format = format.unwrap_or(if is_terminal { LogFormat::Text } else { LogFormat::Json });
    let has_colours = anstream::AutoStream::choice(&std::io::stderr()) != anstream::ColorChoice::Never;
    // The report of a failed write would also go to standard error, and panic if that is a closed pipe.
    let builder =
        tracing_subscriber::fmt().log_internal_errors(false).with_env_filter(filter).with_writer(std::io::stderr);
    match format {
        LogFormat::Text => builder.with_ansi(has_colours).init(),
        LogFormat::Json => builder.json().flatten_event(true).with_current_span(false).with_span_list(false).init(),
    }
    Ok(())
}

/// Replaces the crate name `sites`, which earlier releases used, by `replication` in the directives of `filter`.
fn with_current_names(filter: &str) -> String {
    let rename = |directive: &str| match directive.trim_start().strip_prefix("sites") {
        Some(rest) if rest.is_empty() || rest.starts_with(['=', ':', '[']) => format!("replication{rest}"),
        _ => directive.to_owned(),
    };
    filter.split(',').map(rename).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_for_sites_selects_replication() {
        assert_eq!(with_current_names("warn,sites=debug,sites::pair"), "warn,replication=debug,replication::pair");
        assert_eq!(with_current_names("sitesmith=off,s3::sites=off"), "sitesmith=off,s3::sites=off");
    }
}
