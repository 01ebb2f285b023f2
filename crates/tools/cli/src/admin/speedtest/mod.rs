//! `stonecrop admin speedtest`: the nodes measure their disks and network links, then this client writes and reads
//! [`objects`].

mod objects;
mod report;

pub(super) use objects::s3_url;

use std::process::ExitCode;

use admin_wire::cluster::{DiskState, Node, Overview};
use admin_wire::{Request, request};
use futures_util::future::join_all;
use serde::de::DeserializeOwned;

use super::session::Session;
use crate::arguments::{AdminArguments, SpeedtestArguments, SpeedtestPart};
use crate::exit;
use crate::terminal::{self, StatusLine};
use report::{Disk, Link, Outcome, Report};

/// Runs the speed test and prints the results. The exit code reports whether all measurements succeeded.
pub(super) async fn run(
    session: &Session,
    arguments: &AdminArguments,
    wanted: &SpeedtestArguments,
) -> anyhow::Result<ExitCode> {
    let is_wanted = |part| wanted.only.is_empty() || wanted.only.contains(&part);
    let seen: Overview = session.fetch(request::overview()).await?;
    let status = StatusLine::new();
    let (mut disks, mut links) = (Vec::new(), Vec::new());
    if is_wanted(SpeedtestPart::Disks) {
        disks = join_all(seen.nodes.iter().map(|node| measure_disks(session, &seen, node.id, &status))).await.concat();
    }
    if is_wanted(SpeedtestPart::Links) {
        links = measure_links(session, &seen.nodes, &status).await;
    }
    let mut report = Report::new(disks, links, wanted.size);
    if is_wanted(SpeedtestPart::Objects) {
        let measured = objects::measure(session, arguments, wanted, &status, &mut report.steps).await;
        report.objects_error = measured.err().map(|error| format!("{error:#}"));
    }
    drop(status);
    if arguments.json {
        terminal::print_json(&report)?
    } else {
        terminal::print(&report.text())
    }
    Ok(exit::of_check(report.is_complete()))
}

/// Measures the disks of a node sequentially, because they may share a disk controller.
async fn measure_disks(session: &Session, seen: &Overview, node: u64, status: &StatusLine) -> Vec<Disk> {
    let mut disks = Vec::new();
    for disk in seen.disks.iter().filter(|disk| disk.node == node && disk.state != DiskState::Removed) {
        status.set(format!("measuring {} on node {node}", terminal::plain(&disk.path)));
        let outcome = measure(session, request::measure_disk(&disk.id)).await;
        disks.push(Disk { disk: disk.id.clone(), node, path: disk.path.clone(), outcome });
    }
    disks.sort_by(|one, other| one.path.cmp(&other.path));
    disks
}

/// Measures the network links between nodes in rounds. In each round, every node sends to one node and receives from
/// one.
async fn measure_links(session: &Session, nodes: &[Node], status: &StatusLine) -> Vec<Link> {
    let mut links = Vec::new();
    for round in 1..nodes.len() {
        status.set(format!("measuring links, round {round} of {}", nodes.len() - 1));
        let pairs = nodes.iter().zip(nodes.iter().cycle().skip(round)).map(|(from, to)| (from.id, to.id));
        let measured = pairs.map(async |(from, to)| Link {
            from,
            to,
            outcome: measure(session, request::measure_link(from, to)).await,
        });
        links.extend(join_all(measured).await);
    }
    links.sort_by_key(|link| (link.from, link.to));
    links
}

async fn measure<T: DeserializeOwned>(session: &Session, request: Request<T>) -> Outcome<T> {
    match session.fetch(request).await {
        Ok(speed) => Outcome::Measured(speed),
        Err(error) => Outcome::Failed { error: format!("{error:#}") },
    }
}
