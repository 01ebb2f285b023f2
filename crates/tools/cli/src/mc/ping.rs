//! `mc ping`: repeats the liveness check of a server, and reports the response times.

use std::time::Duration;

use clap::{Args, value_parser};
use s3_wire::health::{LIVE, MINIO_PREFIX};
use serde_json::json;

use super::{success, text};
use crate::{Error, Result, Shell};

#[derive(Debug, Args)]
pub(super) struct Ping {
    /// Select the server by its alias.
    alias: String,
    /// Stop after this many checks. The command fails if none succeeded.
    #[arg(long, short, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    count: Option<u32>,
    /// Fail after this many consecutive errors.
    #[arg(long, short, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    error_count: Option<u32>,
    /// Stop after the first successful check.
    #[arg(long, short = 'x')]
    exit: bool,
    /// Wait this many seconds between two checks.
    #[arg(long, short, value_name = "SECONDS", default_value_t = 1)]
    interval: u32,
}

#[derive(Default)]
struct Times {
    min: Option<Duration>,
    max: Duration,
    sum: Duration,
    successes: u32,
    errors: u32,
}

impl Ping {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        let endpoint = shell.health_endpoint(self.alias.trim_end_matches('/'))?;
        let (url, clock) = (endpoint.to_string(), &shell.env.clock);
        let (mut times, mut errors_in_a_row) = (Times::default(), 0);
        for counter in 1..=u32::MAX {
            let started = clock.monotonic();
            let failure = shell.health_failure(&endpoint, &format!("{MINIO_PREFIX}{LIVE}")).await;
            let time = clock.monotonic() - started;
            if failure.is_some() {
                (times.errors, errors_in_a_row) = (times.errors + 1, errors_in_a_row + 1);
            } else {
                times.add(time);
                errors_in_a_row = 0;
            }
            report(shell, &url, counter, time, failure)?;
            if self.count == Some(counter)
                || self.error_count == Some(errors_in_a_row)
                || self.exit && errors_in_a_row == 0
            {
                break;
            }
            clock.sleep(Duration::from_secs(self.interval.into())).await;
        }
        times.report(shell, &url)?;
        if times.successes == 0 || self.error_count == Some(errors_in_a_row) {
            return Err(Error::Refused { place: url, message: "the server does not respond".to_owned() });
        }
        Ok(())
    }
}

fn report(shell: &Shell, url: &str, counter: u32, time: Duration, failure: Option<s3_client::Error>) -> Result<()> {
    let (scheme, host) = url.split_once("://").unwrap_or_default();
    let (status, time) = (if failure.is_some() { "failed " } else { "ok " }, millis(time));
    let mut server = json!({ "endpoint": { "Scheme": scheme, "Host": host }, "status": status, "time": time });
    failure.into_iter().for_each(|error| server["error"] = error.to_string().into());
    let fields = json!({ "counter": format!("{counter:3}"), "servers": [server] });
    success(shell, fields, &format!("{counter:3}: {url}   status={status} time={time}"))
}

impl Times {
    fn add(&mut self, time: Duration) {
        (self.min, self.max) = (Some(self.min.map_or(time, |min| min.min(time))), self.max.max(time));
        (self.sum, self.successes) = (self.sum + time, self.successes + 1);
    }

    fn report(&self, shell: &Shell, url: &str) -> Result<()> {
        let (min, average) = (self.min.unwrap_or_default(), self.sum / self.successes.max(1));
        let table = text::boxed(&[
            ("Endpoint", url.to_owned()),
            ("Min", millis(min)),
            ("Avg", millis(average)),
            ("Max", millis(self.max)),
            ("Error", self.errors.to_string()),
            ("Count", self.successes.to_string()),
        ]);
        let server = json!({
            "min": min.as_nanos(), "max": self.max.as_nanos(), "sum": self.sum.as_nanos(), "avg": average.as_nanos(),
            "errorCount": self.errors, "counter": self.successes,
        });
        let (_, host) = url.split_once("://").unwrap_or_default();
        success(shell, json!({ "serverMap": { host: server } }), &table)
    }
}

fn millis(time: Duration) -> String {
    format!("{:.2}ms", time.as_secs_f64() * 1000.0)
}
