//! `stonecrop admin trace`: prints client requests as they complete.

use std::collections::BTreeSet;
use std::time::Duration;

use admin_wire::cluster::Overview;
use admin_wire::query::{ClusterTraceQuery, TraceQuery};
use admin_wire::request;
use admin_wire::trace::{ClusterTrace, Trace, TracedRequest, interleave};
use anyhow::{Context, bail};
use http::{StatusCode, Uri};
use serde_json::json;
use time::OffsetDateTime;
use tokio::sync::mpsc;

use super::session::{Rejected, Session};
use super::text::read;
use crate::arguments::{AdminArguments, TraceArguments};
use crate::terminal::quantity::bytes;
use crate::terminal::{self, Tone, plain};

/// Maximum number of trace responses queued for printing.
const QUEUE_SIZE: usize = 16;

/// Timeout for probing a guessed admin address.
const GUESS_TIMEOUT: Duration = Duration::from_secs(3);

/// Prints the requests of all nodes as they complete. Returns only on an error.
pub(super) async fn run(session: Session, arguments: &AdminArguments, wanted: &TraceArguments) -> anyhow::Result<()> {
    if !wanted.also.is_empty() {
        return run_directly(session, arguments, wanted).await;
    }
    let mut response = match session.request(request::cluster_trace(&Default::default())).await {
        Err(error) if error.downcast_ref::<Rejected>().is_some_and(|error| error.status == StatusCode::NOT_FOUND) => {
            return run_directly(session, arguments, wanted).await;
        }
        response => response?,
    };
    let mut missing = BTreeSet::new();
    loop {
        let ClusterTrace { next, nodes, silent } = read(&response)?;
        for silent in silent.iter().filter(|silent| missing.insert(silent.node)) {
            eprintln!("stonecrop: node {} is not traced: {}", silent.node, silent.error);
        }
        for trace in nodes.iter().filter(|trace| missing.remove(&trace.node)) {
            eprintln!("stonecrop: node {} is traced again", trace.node);
        }
        show(&nodes, arguments.json)?;
        let TraceQuery { errors, bucket, slower, .. } = query(wanted);
        let request = request::cluster_trace(&ClusterTraceQuery { after: Some(next), errors, bucket, slower });
        response = session.request(request).await.with_context(|| format!("tracing of {} has stopped", session.url))?;
    }
}

/// Traces each node at its own admin address, because releases up to 0.6.1 do not forward traces.
async fn run_directly(session: Session, arguments: &AdminArguments, wanted: &TraceArguments) -> anyhow::Result<()> {
    let (sender, mut responses) = mpsc::channel(QUEUE_SIZE);
    let mut followed = BTreeSet::new();
    for (session, begun) in begin(session, arguments, wanted).await? {
        if followed.insert(begun.node) {
            let (spawn, query, sender) = (session.env.spawn.clone(), query(wanted), sender.clone());
            let following = async move { follow(&session, begun.next, &query, &sender).await };
            drop(spawn.task("trace", Box::pin(following)));
        }
    }
    drop(sender);
    while let Some(response) = responses.recv().await {
        match response {
            Ok(trace) => show(&[trace], arguments.json)?,
            Err(error) if followed.len() == 1 => return Err(error),
            Err(error) => eprintln!("stonecrop: {error:#}"),
        }
    }
    bail!("all traced nodes have stopped responding")
}

/// Returns the nodes to trace, each with its starting position. They are the node of `first`, those given with
/// `--also`, and all other nodes that respond at their guessed admin address.
async fn begin(
    first: Session,
    arguments: &AdminArguments,
    wanted: &TraceArguments,
) -> anyhow::Result<Vec<(Session, Trace)>> {
    let begun: Trace = first.fetch(request::trace(&Default::default())).await?;
    let nodes = match first.request(request::overview()).await {
        Err(error) if error.downcast_ref().is_some_and(Rejected::is_denied) => {
            eprintln!("stonecrop: finding the other nodes requires admin:ServerInfo: specify them with --also");
            Vec::new()
        }
        response => read::<Overview>(&response?)?.nodes,
    };
    let (mut followed, mut silent) = (Vec::new(), Vec::new());
    let mut known = BTreeSet::from([begun.node]);
    for url in &wanted.also {
        let session = first.beside(url, arguments)?;
        let begun: Trace = session.fetch(request::trace(&Default::default())).await?;
        known.insert(begun.node);
        followed.push((session, begun));
    }
    for node in nodes.iter().filter(|node| !known.contains(&node.id)) {
        let Some(url) = likely_url(&first.url, &node.address) else { continue };
        let session = first.beside(&url, arguments)?;
        let result =
            env::timeout(&*first.env.clock, GUESS_TIMEOUT, session.request(request::trace(&Default::default())))
                .await
                .and_then(Result::ok);
        match result.and_then(|response| read::<Trace>(&response).ok()).filter(|begun| begun.node == node.id) {
            Some(begun) => followed.push((session, begun)),
            None => silent.push(node.id.to_string()),
        }
    }
    if !silent.is_empty() {
        let silent = silent.join(", ");
        eprintln!("stonecrop: some nodes are not traced ({silent}): specify their admin addresses with --also");
    }
    followed.push((first, begun));
    Ok(followed)
}

/// Guesses the admin URL of the node at `address`, assuming that all nodes use the same admin port.
fn likely_url(endpoint: &str, address: &str) -> Option<String> {
    let endpoint: Uri = endpoint.parse().ok()?;
    let host = address.rsplit_once(':')?.0;
    Some(format!("{}://{host}:{}", endpoint.scheme_str()?, endpoint.port_u16()?))
}

/// Polls one node for traced requests until a poll fails or the receiver is dropped.
async fn follow(session: &Session, mut next: u64, query: &TraceQuery, sender: &mpsc::Sender<anyhow::Result<Trace>>) {
    loop {
        let trace = session.fetch(request::trace(&TraceQuery { after: Some(next), ..query.clone() })).await;
        let trace = trace.with_context(|| format!("tracing of {} has stopped", session.url));
        next = trace.as_ref().map_or(next, |trace| trace.next);
        let is_over = trace.is_err();
        if sender.send(trace).await.is_err() || is_over {
            return;
        }
    }
}

fn show(traces: &[Trace], as_json: bool) -> anyhow::Result<()> {
    for Trace { node, missed, .. } in traces.iter().filter(|trace| 0 < trace.missed) {
        eprintln!("stonecrop: the request rate of node {node} is too high for the trace; requests skipped: {missed}");
    }
    for (node, request) in interleave(traces) {
        if as_json {
            let mut line = json!(request);
            line["node"] = node.into();
            terminal::print_json_line(&line)?;
        } else {
            terminal::print(&line(node, request));
        }
    }
    Ok(())
}

fn query(TraceArguments { errors, bucket, slower, .. }: &TraceArguments) -> TraceQuery {
    let slower = u64::try_from(slower.unwrap_or_default().as_millis()).unwrap_or(u64::MAX);
    TraceQuery { after: None, errors: *errors, bucket: bucket.clone(), slower }
}

/// Formats one request: time, node, status, duration, size, operation and path.
fn line(node: u64, request: &TracedRequest) -> String {
    let time = OffsetDateTime::from_unix_timestamp_nanos(i128::from(request.ended) * 1_000_000);
    let (hour, minute, second, milli) = time.map_or((0, 0, 0, 0), |time| time.time().as_hms_milli());
    let tone = match request.status {
        Some(..400) if request.error_code.is_none() => Tone::Good,
        Some(400..500) => Tone::Fair,
        _ => Tone::Bad,
    };
    let status = request.status.map_or("gone".to_owned(), |status| status.to_string());
    let path: Vec<String> = [&request.bucket, &request.key].into_iter().flatten().map(|name| plain(name)).collect();
    let code = request.error_code.as_ref().map_or(String::new(), |code| format!(" {}", tone.paint(code)));
    format!(
        "{hour:02}:{minute:02}:{second:02}.{milli:03}Z {node} {} {:>9.1} ms {:>9} {} {}{code}\n",
        tone.paint(&format!("{status:<4}")),
        request.milliseconds,
        bytes(request.received.max(request.sent)),
        request.operation,
        path.join("/"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_nodes_are_looked_for_at_the_same_port() {
        for (endpoint, address, expected) in [
            ("http://10.0.0.1:9001", "10.0.0.2:9002", Some("http://10.0.0.2:9001")),
            ("https://a:9001", "[::1]:9002", Some("https://[::1]:9001")),
            ("http://a", "b:9002", None),
            ("http://a:9001", "", None),
        ] {
            assert_eq!(likely_url(endpoint, address).as_deref(), expected);
        }
    }
}
