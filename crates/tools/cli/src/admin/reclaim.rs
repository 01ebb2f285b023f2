//! `stonecrop reclaim --all`: starts garbage collection and compaction, and follows their progress.

use std::process::ExitCode;
use std::time::Duration;

use admin_wire::request;
use admin_wire::work::{Compaction, Reclaimed};

use super::session::Session;
use super::text::read;
use super::{bundles, report};
use crate::arguments::AdminArguments;
use crate::terminal::plain;
use crate::terminal::quantity::bytes;
use crate::{exit, terminal};

/// Interval between requests for the progress.
const POLL_PERIOD: Duration = Duration::from_millis(250);

/// Runs the command. The server continues the work if the command is interrupted.
pub(super) async fn run(session: &Session, arguments: &AdminArguments) -> anyhow::Result<ExitCode> {
    let mut response = session.send_command(&arguments.command).await?;
    let mut shown = String::new();
    while let Some(running) = read::<Reclaimed>(&response)?.compaction.filter(|compaction| !compaction.finished) {
        let line = format!("{}: {}", plain(&running.activity), amounts(&running));
        if !arguments.json && !shown.is_empty() && line != shown {
            eprintln!("{line}");
        }
        // The first response may still have the figures of an earlier request.
        shown = line;
        session.env.clock.sleep(POLL_PERIOD).await;
        response = session.request(request::reclaim_progress()).await?;
        let is_known = read::<Reclaimed>(&response)?.compaction.is_some();
        anyhow::ensure!(is_known, "the server has restarted, which ended the compaction: run the command again");
    }
    report(arguments, &response)?;
    let reclaimed: Reclaimed = read(&response)?;
    let obstacles = match &reclaimed.compaction {
        Some(compaction) => {
            if !arguments.json {
                terminal::print(&format!("{}\n", amounts(compaction)));
            }
            &compaction.obstacles[..]
        }
        None => {
            eprintln!("the server's release does not compact its disks on request");
            &[]
        }
    };
    for obstacle in obstacles {
        eprintln!("not all space was freed: {}", plain(obstacle));
    }
    Ok(exit::of_check(obstacles.is_empty() && !bundles::has_failed(&reclaimed)))
}

fn amounts(compaction: &Compaction) -> String {
    format!("{} freed, {} still reclaimable", bytes(compaction.freed_bytes), bytes(compaction.reclaimable_bytes))
}
