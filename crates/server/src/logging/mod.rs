//! Log lines on standard error.
//!
//! A server writes its log and its banner through a [`queue`], so a stalled reader blocks neither a request nor the
//! exit. All other output of a server to standard error must use [`print_error`].

mod json;
mod queue;

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, IsTerminal, Write};
use std::panic::PanicHookInfo;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Context;
use tracing::{Level, Metadata};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::MakeWriter;

use crate::config::{self, LogFormat};
use json::JsonLines;
use queue::{Importance, LineQueue};

/// Size of a queue, in bytes. It holds about 10,000 lines about requests.
const QUEUE_SIZE_MAX: usize = 4 << 20;

/// Maximum time that an exit or a panic waits for the reader.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The log targets of earlier releases, each with a target that now has some of its code.
const SUCCESSORS: [(&str, &str); 10] = [
    ("sites", "replication"),
    ("s3", "http_server"),
    ("s3", "bucket_access"),
    ("s3", "delivery"),
    ("s3::serve", "http_server::serve"),
    ("s3::bucket_logs", "delivery::bucket_logs"),
    ("s3::inventories", "delivery::inventories"),
    ("stonecrop::acme", "certificates::acme"),
    ("stonecrop", "keyring"),
    ("stonecrop", "certificates"),
];

/// The queues of a server. They are global, as are the streams and the subscriber.
static QUEUES: OnceLock<Queues> = OnceLock::new();

struct Queues {
    log: Arc<LineQueue>,
    output: Arc<LineQueue>,
}

/// Passes the events of the subscriber to a queue.
struct Events(Arc<LineQueue>);

/// The writer of one event. The subscriber writes each event in one call.
struct Line<'a>(&'a LineQueue, Importance);

impl<'a> MakeWriter<'a> for Events {
    type Writer = Line<'a>;

    fn make_writer(&'a self) -> Line<'a> {
        Line(&self.0, Importance::High)
    }

    fn make_writer_for(&'a self, event: &Metadata<'_>) -> Line<'a> {
        let is_request = *event.level() == Level::INFO && event.target() == "s3::access";
        let is_routine = is_request || matches!(*event.level(), Level::DEBUG | Level::TRACE);
        Line(&self.0, if is_routine { Importance::Routine } else { Importance::High })
    }
}

impl Write for Line<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.push(self.1, bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Starts the log of a command, which waits for its reader.
pub(crate) fn start(format: Option<LogFormat>, filter: &str) -> anyhow::Result<()> {
    install(format, filter, io::stderr)
}

/// Starts the log of a server. The process must call [`flush`] before it exits.
pub(crate) fn start_queued(format: Option<LogFormat>, filter: &str) -> anyhow::Result<()> {
    let report =
        |lines: u64| tracing::warn!(lines, "log lines were dropped because standard error did not accept them");
    let log = LineQueue::start("log", QUEUE_SIZE_MAX, io::stderr(), report).context("cannot start a thread")?;
    let output = LineQueue::start("output", QUEUE_SIZE_MAX, io::stdout(), drop).context("cannot start a thread")?;
    install(format, filter, Events(log.clone()))?;
    QUEUES.get_or_init(|| Queues { log, output });
    std::panic::set_hook(Box::new(report_panic));
    Ok(())
}

/// Waits, with a timeout, until the queued lines are written.
pub(crate) fn flush() {
    if let Some(Queues { log, output }) = QUEUES.get() {
        log.flush(FLUSH_TIMEOUT);
        output.flush(FLUSH_TIMEOUT);
    }
}

/// Prints `text` and a line feed to standard error, after the log so far.
pub(crate) fn print_error(text: &str) {
    let line = format!("{text}\n");
    match QUEUES.get() {
        Some(queues) => queues.log.push(Importance::High, line.as_bytes()),
        // Standard error may be closed.
        None => drop(io::stderr().write_all(line.as_bytes())),
    }
}

/// Prints a server's banner to standard output. Both streams may be one terminal, so it keeps its place in the log.
pub(crate) fn print_banner(text: &str) {
    flush();
    QUEUES.get().inspect(|queues| queues.output.push(Importance::High, format!("{text}\n").as_bytes()));
    flush();
}

/// Replaces the default panic hook, which would block on standard error. The process may abort afterwards.
fn report_panic(panic: &PanicHookInfo<'_>) {
    let (thread, backtrace) = (std::thread::current(), Backtrace::capture());
    let backtrace =
        if backtrace.status() == BacktraceStatus::Captured { format!("\n{backtrace}") } else { String::new() };
    print_error(&format!("thread '{}' {panic}{backtrace}", thread.name().unwrap_or("<unnamed>")));
    flush();
}

/// Installs the process-wide `tracing` subscriber, which writes the log to `writer`.
fn install(
    format: Option<LogFormat>,
    filter: &str,
    writer: impl for<'a> MakeWriter<'a> + Send + Sync + 'static,
) -> anyhow::Result<()> {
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
    let builder = tracing_subscriber::fmt().log_internal_errors(false).with_env_filter(filter).with_writer(writer);
    match format {
        LogFormat::Text => builder.with_ansi(has_colours).init(),
        LogFormat::Json => builder.fmt_fields(JsonLines).event_format(JsonLines).init(),
    }
    Ok(())
}

/// Extends the directives of `filter` that name a crate to the crates that have taken over its code.
fn with_current_names(filter: &str) -> String {
    let of_successor = |directive: &str, (former, current): (&str, &str)| {
        let rest = directive.trim_start().strip_prefix(former)?;
        let is_same_name =
            rest.is_empty() || rest.starts_with(['=', '[']) || former == "sites" && rest.starts_with(':');
        is_same_name.then(|| format!("{current}{rest},"))
    };
    // The added directives come first, so that an explicit one for the same crate replaces them.
    let added = filter.split(',').flat_map(|directive| SUCCESSORS.map(|names| of_successor(directive, names)));
    added.flatten().collect::<String>() + filter
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_follows_code_that_has_moved() {
        assert_eq!(
            with_current_names("sites=off,sites::pair"),
            "replication=off,replication::pair,sites=off,sites::pair"
        );
        assert_eq!(with_current_names("warn,s3=off"), "http_server=off,bucket_access=off,delivery=off,warn,s3=off");
        assert_eq!(with_current_names("s3::inventories=warn"), "delivery::inventories=warn,s3::inventories=warn");
        assert_eq!(with_current_names("sitesmith=off,s3::sites=off"), "sitesmith=off,s3::sites=off");
    }
}
