//! Background work as text: `stonecrop admin heal`, `rebalance` and `scrub`.

use std::fmt::{Error, Write};

use admin_wire::work::{
    Census, DiskScrub, HealStatus, Held, NodeWork, Ordered, RebalanceStatus, Scrub, ScrubStatus, ShardWork, SilentNode,
    WorkReport, why_uncounted,
};
use env::Env;
use serde_json::Value;

use super::lost;
use super::text::read;
use crate::arguments::{HealAction, RebalanceAction, ScrubAction};
use crate::terminal::quantity::{bytes, day, pace, span, tally, time_left};
use crate::terminal::{Column, Table, Tone};

pub(super) fn heal(action: &HealAction, response: &Value) -> anyhow::Result<String> {
    Ok(match action {
        HealAction::Start(_) => ordered("is searching for missing shards and repairing them", &read(response)?)?,
        HealAction::Stop => {
            "background repair and rebuilding are paused: resume them with `stonecrop admin heal resume`\n".to_owned()
        }
        HealAction::Lost => unreachable!("this command prints its own output"),
        HealAction::Status(_) => heal_status(&read(response)?)?,
    })
}

pub(super) fn rebalance(action: &RebalanceAction, response: &Value) -> anyhow::Result<String> {
    Ok(match action {
        RebalanceAction::Pause => {
            "rebalancing is paused: resume it with `stonecrop admin rebalance resume`\n".to_owned()
        }
        RebalanceAction::Resume(_) => "rebalancing has resumed\n".to_owned(),
        RebalanceAction::Status(_) => rebalance_status(&read(response)?)?,
    })
}

pub(super) fn scrub(action: &ScrubAction, response: &Value) -> anyhow::Result<String> {
    Ok(match action {
        ScrubAction::Start => ordered("is scrubbing its disks: see `stonecrop admin scrub status`", &read(response)?)?,
        ScrubAction::Status(_) => scrub_status(&read(response)?, Env::real().clock.now().0)?,
    })
}

pub(super) fn held(held: &Held) -> String {
    if held.snapshots.is_empty() {
        return "no snapshot retains data that its bucket no longer has\n".to_owned();
    }
    let mut table = Table::new([
        Column::Right("RETAINS UP TO"),
        Column::Left("CREATED"),
        Column::Left("LOCKED UNTIL"),
        Column::Left("SNAPSHOT"),
    ]);
    for snapshot in &held.snapshots {
        let lock = snapshot.locked_until.map(day).unwrap_or_default();
        table.row(
            [bytes(snapshot.bytes), day(snapshot.taken), lock, snapshot.snapshot.clone()]
                .map(|text| (text, Tone::Plain)),
        );
    }
    format!(
        "{}up to {} in total; older snapshots of the same bucket may retain the same data\n",
        table.text(),
        bytes(held.bytes)
    )
}

fn ordered(what: &str, Ordered { silent }: &Ordered) -> Result<String, Error> {
    let mut out = format!("every node {what}\n");
    for SilentNode { error, node } in silent {
        writeln!(out, "except node {node}: {error}")?;
    }
    Ok(out)
}

fn heal_status(status: &HealStatus) -> Result<String, Error> {
    let mut out = String::new();
    if status.stopped {
        writeln!(out, "{} by an operator: resume with `stonecrop admin heal resume`", Tone::Bad.paint("PAUSED"))?;
    }
    if status.complete {
        writeln!(out, "{}: the shard audits of all nodes found no missing shards", Tone::Good.paint("complete"))?;
    }
    if let Some(obstacle) = &status.obstacle {
        writeln!(out, "{}: {obstacle}", Tone::Fair.paint("redundancy is reduced"))?;
    }
    let is_lost = status.unreadable.as_ref().is_some_and(|unreadable| unreadable.lost);
    for waiting in &status.queue {
        let spare = match waiting.spare_shards {
            ..0 if is_lost => "cannot be repaired".to_owned(),
            ..0 => "are unavailable".to_owned(),
            0 => "cannot lose another shard".to_owned(),
            1 => "can lose 1 more shard".to_owned(),
            spare => format!("can lose {spare} more shards"),
        };
        writeln!(out, "{} missing from objects that {spare}", tally(waiting.missing))?;
    }
    if status.queue_truncated {
        writeln!(out, "the repair queue is longer than shown here")?;
    }
    if 0 < status.handoff_shards {
        writeln!(out, "shards waiting on handoff disks: {}", status.handoff_shards)?;
    }
    if let Some(unreadable) = &status.unreadable {
        out.push_str(&lost::summary(unreadable)?);
    } else {
        // Releases up to 0.6.1 report only the names of unreadable objects, without details.
        for key in &status.unreadable_objects {
            writeln!(out, "  unavailable: {key}")?;
        }
    }
    if !status.queue.is_empty() {
        work_line(&mut out, "repair queue", &status.repair, &status.nodes)?;
    }
    let (rebuilding, vacant) = (status.slots_rebuilding, status.slots_vacant);
    if 0 < rebuilding + vacant {
        work_line(&mut out, "rebuilding", &status.rebuild, &status.nodes)?;
    }
    if 0 < vacant {
        writeln!(out, "too few disks are available to store all shards: add disks")?;
    }
    if !status.complete {
        let has_work = !status.queue.is_empty() || 0 < rebuilding + vacant;
        if has_work && (!is_lost || status.seconds_left != Some(0)) {
            writeln!(out, "time left: {}", time_left(status.seconds_left))?;
        }
        let (lost, unknown) = (status.lost_shards, status.unknown_shards);
        writeln!(out, "shards in the last shard audits: {lost} lost, {unknown} unreachable")?;
    }
    let columns = ["REPAIRED", "REBUILT", "SHARDS AUDITED", "LOST", "UNREACHABLE"];
    out.push_str(&nodes(&status.nodes, &columns, |report| {
        let counted =
            |count: fn(Census) -> u64| report.census.map_or("pending".to_owned(), |census| count(census).to_string());
        let [repaired, rebuilt] = [report.repair, report.rebuild].map(|work| tally(work.done));
        vec![
            repaired,
            rebuilt,
            counted(|census| census.shards),
            counted(|census| census.lost),
            counted(|census| census.unknown),
        ]
    })?);
    Ok(out)
}

fn rebalance_status(status: &RebalanceStatus) -> Result<String, Error> {
    let mut out = String::new();
    if status.paused {
        writeln!(out, "{} by an operator: resume with `stonecrop admin rebalance resume`", Tone::Bad.paint("PAUSED"))?;
    }
    if status.slots_moving == 0 {
        writeln!(out, "no rebalancing is pending")?;
    } else {
        work_line(&mut out, "rebalancing", &status.moves, &status.nodes)?;
        writeln!(out, "time left: {}", time_left(status.seconds_left))?;
    }
    out.push_str(&nodes(&status.nodes, &["MOVED", "LEFT"], |report| {
        vec![tally(report.moves.done), report.moves.left.map_or("calculating".to_owned(), tally)]
    })?);
    Ok(out)
}

fn work_line(out: &mut String, what: &str, work: &ShardWork, nodes: &[NodeWork]) -> Result<(), Error> {
    let uncounted = why_uncounted(nodes.iter().filter(|node| node.report.is_none()).count());
    let left = work.left.map_or(uncounted.to_owned(), |left| format!("{} left", tally(left)));
    writeln!(out, "{what}: {left}, {}", pace(work.rate))
}

/// Formats the node reports as a table, followed by the nodes that did not respond.
fn nodes(
    nodes: &[NodeWork],
    columns: &[&'static str],
    said: impl Fn(&WorkReport) -> Vec<String>,
) -> Result<String, Error> {
    let names = std::iter::once("NODE").chain(columns.iter().copied());
    let mut table = Table::new(names.map(Column::Right).collect::<Vec<_>>());
    let mut silent = String::new();
    for NodeWork { node, report, error } in nodes {
        match report {
            None => {
                let error = error.as_deref().unwrap_or_default();
                writeln!(silent, "node {node}: {}: {error}", Tone::Bad.paint("NO RESPONSE"))?;
            }
            Some(report) => {
                let cells = std::iter::once(node.to_string()).chain(said(report));
                table.row(cells.map(|cell| (cell, Tone::Plain)));
            }
        }
    }
    Ok(table.text() + &silent)
}

fn scrub_status(status: &ScrubStatus, now: u64) -> Result<String, Error> {
    let columns = [
        Column::Right("NODE"),
        Column::Left("DISK"),
        Column::Left("STATUS"),
        Column::Left("LAST PASS"),
        Column::Right("SCRUBBED"),
        Column::Right("ERRORS"),
        Column::Left("DIRECTORY"),
    ];
    let mut table = Table::new(columns);
    for DiskScrub { node, scrub: Scrub { disk, path, size, under_way, last, due, damaged } } in &status.disks {
        let doing = match (under_way, due) {
            (Some((_, pass)), _) => format!("scrubbing {} of {}", bytes(pass.bytes), bytes(*size)),
            (None, Some(due)) if now < *due => format!("due in {}", span((due - now) / 1000)),
            (None, _) => "due now".to_owned(),
        };
        let ended =
            last.map_or("none yet".to_owned(), |(at, _)| format!("{} ago", span(now.saturating_sub(at) / 1000)));
        // The findings of a running scrub take precedence over those of the last completed scrub.
        let found = [under_way, last].into_iter().flatten().next().map_or(0, |(_, pass)| pass.findings);
        let (found, tone) = match damaged {
            0 => (found.to_string(), if found == 0 { Tone::Plain } else { Tone::Fair }),
            damaged => (format!("{found}, {damaged} NOT REPAIRED"), Tone::Bad),
        };
        table.row([
            (node.to_string(), Tone::Plain),
            (format!("{disk:.8}"), Tone::Plain),
            (doing, Tone::Plain),
            (ended, Tone::Plain),
            (last.map(|(_, pass)| bytes(pass.bytes)).unwrap_or_default(), Tone::Plain),
            (found, tone),
            (path.clone(), Tone::Plain),
        ]);
    }
    let mut out = table.text();
    for SilentNode { error, node } in &status.silent {
        writeln!(out, "node {node}: {}: {error}", Tone::Bad.paint("NO RESPONSE"))?;
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use anstream::adapter::strip_str;
    use serde_json::json;

    use super::*;

    #[test]
    fn what_is_not_known_is_called_so() {
        let unknown = json!({ "done": { "shards": 0, "bytes": 0 }, "rate": null, "left": null });
        let nodes = json!([{ "node": 2, "report": null, "error": "it is down" }]);
        let status = json!({
            "paused": true, "slots_moving": 3, "moves": unknown, "seconds_left": null, "nodes": nodes,
        });
        let printed = rebalance_status(&serde_json::from_value(status).unwrap()).unwrap();
        let printed = strip_str(&printed).to_string();
        for expected in [
            "PAUSED",
            "rebalancing: the remaining work is unknown until all nodes respond",
            "time left: unknown",
            "node 2: NO RESPONSE: it is down",
        ] {
            assert!(printed.contains(expected), "{expected} is not in {printed}");
        }
    }

    #[test]
    fn scrubs_tell_how_far_they_are() {
        let disk = |more: Value| {
            let mut disk = json!({ "node": 1, "disk": "0123456789", "path": "/a", "size": 2048, "damaged": 0 });
            disk.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            json!({ "disks": [disk], "silent": [] })
        };
        let pass = json!([1000, { "bytes": 1024, "findings": 1 }]);
        let cases = [
            (
                json!({ "under_way": pass, "last": null, "due": null }),
                "scrubbing 1.0 KiB of 2.0 KiB  none yet        1  /a\n",
            ),
            (
                json!({ "under_way": null, "last": pass, "due": 90_000 }),
                "due in 30 s  59 s ago    1.0 KiB       1  /a\n",
            ),
            (json!({ "under_way": null, "last": null, "due": 0 }), "due now  none yet        0  /a\n"),
        ];
        for (more, expected) in cases {
            let printed = scrub_status(&serde_json::from_value(disk(more)).unwrap(), 60_000).unwrap();
            let printed = strip_str(&printed).to_string();
            assert!(printed.ends_with(&format!("   1  01234567  {expected}")), "{printed}");
        }
    }
}
