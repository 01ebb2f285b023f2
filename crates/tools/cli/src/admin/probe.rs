//! `stonecrop admin probe`: finds the nodes, runs the consistency probe, and prints its events and its result.

use std::process::ExitCode;
use std::sync::atomic::Ordering;

use admin_wire::cluster::Overview;
use admin_wire::request;
use anyhow::{Context, ensure};
use http::Uri;
use probe::{Config, Event, NodeSummary, Summary, Violation};
use s3_client::{Endpoint, count};
use s3_wire::timestamp;
use serde_json::{Value, json};

use super::session::Session;
use super::speedtest::s3_url;
use crate::arguments::{AdminArguments, AdminCommand, ProbeArguments};
use crate::exit::{self, UsageError};
use crate::services::is_on_this_machine;
use crate::terminal::{self, plain};

/// Makes the first `--s3` address the default endpoint, so that an unrelated local server is not contacted.
pub(super) fn default_endpoint(AdminArguments { connection, command, .. }: &mut AdminArguments) {
    let is_named = connection.endpoint.is_some() || connection.alias.is_some();
    if let AdminCommand::Probe(wanted) = command
        && !is_named
        && std::env::var_os("STONECROP_ADMIN_URL").is_none()
    {
        connection.endpoint = wanted.s3.first().cloned();
    }
}

pub(super) async fn run(
    session: &Session,
    arguments: &AdminArguments,
    wanted: &ProbeArguments,
) -> anyhow::Result<ExitCode> {
    let urls = if wanted.s3.is_empty() {
        discover(session, arguments).await.context("cannot find the nodes: list their S3 addresses with --s3")?
    } else {
        wanted.s3.clone()
    };
    let mut endpoints: Vec<Endpoint> = Vec::new();
    for url in &urls {
        let endpoint = session.beside(url, arguments).context(UsageError("cannot use an S3 address"))?.endpoint;
        let is_new = endpoints.iter().all(|other| other.to_string() != endpoint.to_string());
        ensure!(is_new, UsageError("list each S3 address only once with --s3"));
        endpoints.push(endpoint);
    }
    let print = |(text, mut line): (String, Value)| {
        let time = timestamp::iso_8601(session.env.clock.now());
        line["time"] = time.as_str().into();
        terminal::print(&if arguments.json {
            format!("{}\n", s3_client::printable_json(&line.to_string()))
        } else {
            format!("{time} {text}\n")
        });
    };
    let is_interrupted = exit::end_on_second_interrupt()?;
    let config = Config {
        endpoints,
        bucket: &wanted.bucket,
        interval: wanted.interval,
        timeout: wanted.timeout,
        duration: wanted.duration,
        metrics_address: wanted.metrics_address,
        is_stopped: &|| is_interrupted.load(Ordering::Relaxed),
        observer: &|event| print(describe_event(&event, &wanted.bucket, &urls)),
    };
    let summary = probe::run(&session.env, &config).await?;
    print(describe_summary(&summary));
    Ok(exit::of_check(summary.violations == 0 && summary.unchecked.is_empty()))
}

/// Derives the S3 URLs from the node addresses, because nodes do not know each other's S3 addresses.
async fn discover(session: &Session, arguments: &AdminArguments) -> anyhow::Result<Vec<String>> {
    let overview: Overview = session.fetch(request::overview()).await?;
    let mut urls = vec![s3_url(session).await?];
    let first: Uri = urls[0].parse()?;
    let (scheme, port) = (first.scheme_str().unwrap_or_default(), first.port_u16().unwrap_or_default());
    let mut hosts = Vec::new();
    for node in overview.nodes.iter().filter(|node| node.stores_metadata()) {
        let host = node.address.rsplit_once(':').map_or("", |(host, _)| host);
        ensure!(!hosts.contains(&host), UsageError("several nodes share a host"));
        hosts.push(host);
    }
    // The queried address may be a load balancer, which would hide the node that has responded.
    if 1 < hosts.len() {
        urls = hosts.iter().map(|host| format!("{scheme}://{host}:{port}")).collect();
    }
    // See the invariant of `connection`.
    let flags = &arguments.connection;
    let is_given = flags.signing.keys()?.is_some() || flags.alias.is_some() || flags.profile.is_some();
    let may_sign = is_given || session.signer.profile.is_some() || urls.iter().all(|url| is_on_this_machine(url));
    ensure!(may_sign, UsageError("the stored root credentials are not used for discovered addresses on other hosts"));
    Ok(urls)
}

/// Returns an event as text and as JSON.
fn describe_event(event: &Event<'_>, bucket: &str, urls: &[String]) -> (String, Value) {
    match event {
        Event::Started(address) => {
            let metrics = address.map(|address| format!("http://{address}/metrics"));
            let served = metrics.as_ref().map(|url| format!("; metrics are at {url}")).unwrap_or_default();
            let text = format!("probing {} in the bucket {bucket}{served}", urls.join(", "));
            (text, json!({"event": "started", "bucket": bucket, "nodes": urls, "metrics": metrics}))
        }
        Event::Failing { node, operation, reason } => (
            format!("{operation} fails at {node}: {}", plain(reason)),
            json!({"event": "failing", "node": node, "operation": operation, "reason": reason}),
        ),
        Event::Recovered(node) => (format!("{node} has recovered"), json!({"event": "recovered", "node": node})),
        Event::Violation(Violation { anomaly, node, operation, key, history }) => {
            let kind = anomaly.name();
            let mut text = format!("VIOLATION ({kind}): {operation} of {bucket}/{key} at {node}");
            text.extend(history.iter().map(|line| format!("\n  {}", plain(line))));
            let line = json!({
                "event": "violation", "kind": kind, "node": node, "operation": operation, "key": key,
                "history": history,
            });
            (text, line)
        }
    }
}

/// Returns the result as text and as JSON.
fn describe_summary(Summary { rounds, violations, unchecked, nodes }: &Summary) -> (String, Value) {
    let result = match (violations, unchecked.len()) {
        (0, 0) => "passed",
        (0, _) => "inconclusive",
        _ => "failed",
    };
    let mut text = format!("{result}: {} in {}", count(*violations, "violation"), count(*rounds, "round"));
    let mut rows = Vec::new();
    for NodeSummary { url, requests, failures, violations, latency_mean } in nodes {
        text += &format!("\n  {url}: {}, {failures} failed", count(*requests, "request"));
        text.extend(latency_mean.map(|latency| format!(", mean latency {:.1} ms", 1e3 * latency.as_secs_f64())));
        rows.push(json!({
            "node": url, "requests": requests, "failures": failures, "violations": violations,
            "latency_mean_seconds": latency_mean.map(|latency| latency.as_secs_f64()),
        }));
    }
    text.extend(unchecked.iter().map(|what| format!("\n  not checked: {what}")));
    let line = json!({
        "event": "summary", "result": result, "rounds": rounds, "violations": violations, "unchecked": unchecked,
        "nodes": rows,
    });
    (text, line)
}
