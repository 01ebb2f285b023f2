//! [`Goal`]: the condition that `--wait` waits for.

use std::time::Duration;

use admin_wire::cluster::{Disk, DiskState, NodeState, Overview};
use admin_wire::disks::ChangedDisk;
use admin_wire::request;
use admin_wire::work::Progress;
use serde_json::Value;

use super::session::Session;
use super::text::read;
use crate::arguments::{AdminCommand, DiskAction, HealAction, NodeAction, RebalanceAction, Wait};
use crate::terminal::StatusLine;
use crate::terminal::quantity::{bytes, pace, span, tally, time_left};

/// The polling interval.
pub(super) const PERIOD: Duration = Duration::from_secs(1);

/// Number of status polls between the progress lines of `--wait` when the output is not a terminal.
pub(super) const LOOKS_PER_LINE: u64 = 30;

/// Number of consecutive status polls that must find no work before `--wait` ends. A command's work starts only shortly
/// after the command.
const CALM_LOOKS: u64 = 3;

/// Number of consecutive status polls that must find a drain blocked before `--wait` gives up. A healthy drain is also
/// idle between batches of slots.
const BLOCKED_DRAIN_LOOKS: u64 = 10;

/// The cluster state in which a command with `--wait` is complete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    /// Wait until the disk with this id is empty.
    EmptyDisk(String),
    /// Wait until all disks of the node with this number are empty.
    EmptyNode(u64),
    /// Wait until the node with this number has left the cluster.
    Gone(u64),
    /// Wait until no placement slot is being moved or rebuilt.
    Settled,
    /// Wait until no shard is missing.
    Healed,
}

impl Goal {
    /// Returns the state that `command` waits for if `--wait` was given. `response` identifies the affected disk.
    pub(super) fn of(command: &AdminCommand, response: &Value) -> anyhow::Result<Option<Self>> {
        let (goal, Wait { wait }) = match command {
            AdminCommand::Disk(DiskAction::Drain { wait, .. }) => {
                (Self::EmptyDisk(read::<ChangedDisk>(response)?.disk), wait)
            }
            AdminCommand::Disk(DiskAction::Add { wait, .. } | DiskAction::Undrain { wait, .. })
            | AdminCommand::Node(NodeAction::Undrain { wait, .. })
            | AdminCommand::Rebalance(RebalanceAction::Resume(wait)) => (Self::Settled, wait),
            AdminCommand::Node(NodeAction::Drain { node, wait, .. }) => (Self::EmptyNode(*node), wait),
            AdminCommand::Node(NodeAction::Remove { node, wait, .. }) => (Self::Gone(*node), wait),
            AdminCommand::Heal(HealAction::Start(wait)) => (Self::Healed, wait),
            _ => return Ok(None),
        };
        Ok(wait.then_some(goal))
    }

    /// Waits until the cluster reaches the awaited state, and reports progress on standard error.
    pub(super) async fn reach(&self, session: &Session) -> anyhow::Result<()> {
        let (mut calm, mut blocked, mut looks) = (0, 0, 0_u64);
        let status = StatusLine::with_bar();
        loop {
            let seen: Overview = session.fetch(request::overview()).await?;
            let is_reached = match self {
                Self::Healed => session.fetch(request::heal_status()).await?.complete,
                _ => self.is_seen(&seen),
            };
            calm = if is_reached { calm + 1 } else { 0 };
            if calm == self.looks() {
                drop(status);
                if let Self::Gone(node) = self {
                    // The node erases its disks after it has closed its connections, so no response can confirm it.
                    eprintln!("node {node} has left, but its erasure is not confirmed: keep it running until it exits");
                }
                return Ok(());
            }
            blocked = if !is_reached && self.is_blocked(&seen) { blocked + 1 } else { 0 };
            let (work, blocked_max) = match self {
                Self::Settled | Self::Healed => ("repair", CALM_LOOKS),
                Self::EmptyDisk(_) | Self::EmptyNode(_) | Self::Gone(_) => ("drain", BLOCKED_DRAIN_LOOKS),
            };
            if blocked == blocked_max {
                anyhow::bail!("the {work} cannot complete, because objects are lost: see `stonecrop admin heal lost`");
            }
            if let Some(left) = if *self == Self::Healed { seen.heal.left } else { seen.rebalance.left } {
                status.set_left(left.bytes);
            }
            status.set(self.progress(&seen));
            if status.is_hidden() && looks.is_multiple_of(LOOKS_PER_LINE) {
                eprintln!("{}", self.progress(&seen));
            }
            looks += 1;
            session.env.clock.sleep(PERIOD).await;
        }
    }

    /// Returns the number of consecutive status polls that must find the cluster in the awaited state.
    fn looks(&self) -> u64 {
        if *self == Self::Settled { CALM_LOOKS } else { 1 }
    }

    /// Returns whether all possible work is done and lost objects keep the cluster from reaching the awaited state.
    fn is_blocked(&self, seen: &Overview) -> bool {
        let is_moved = seen.rebalance.left.is_some_and(|left| left.shards == 0);
        let depends_on_repair =
            matches!(self, Self::Settled | Self::Healed) || self.drained(seen).any(|disk| 0 < disk.slots);
        depends_on_repair && is_moved && seen.is_repair_blocked_by_loss()
    }

    /// Returns the disks that have to become empty.
    fn drained<'a>(&'a self, seen: &'a Overview) -> impl Iterator<Item = &'a Disk> {
        seen.disks.iter().filter(move |disk| match self {
            Self::EmptyDisk(id) => disk.id == *id,
            Self::EmptyNode(node) | Self::Gone(node) => disk.node == *node,
            Self::Settled | Self::Healed => false,
        })
    }

    fn is_seen(&self, seen: &Overview) -> bool {
        // A missing disk never reports that it is empty. Without slots, or once it is lost, it has no data to move.
        let is_empty = |disk: &Disk| {
            matches!(disk.state, DiskState::Empty | DiskState::Out | DiskState::Removed)
                || (is_away(disk) && disk.slots == 0)
        };
        match self {
            Self::EmptyDisk(_) | Self::EmptyNode(_) => self.drained(seen).all(is_empty),
            Self::Gone(node) => seen.nodes.iter().all(|member| member.id != *node),
            Self::Settled | Self::Healed => seen.slots_moving + seen.slots_rebuilding == 0,
        }
    }

    /// Formats the progress toward the awaited state as one line.
    fn progress(&self, seen: &Overview) -> String {
        let is_repair = *self == Self::Healed;
        let Progress { paused, left, rate, seconds_left } = if is_repair { &seen.heal } else { &seen.rebalance };
        let left =
            left.map_or("the remaining work is being calculated".to_owned(), |left| format!("{} left", tally(left)));
        match (paused, is_repair) {
            (true, true) => format!("repair is PAUSED: resume it with `stonecrop admin heal resume`; {left}"),
            (true, false) => {
                format!("rebalancing is PAUSED: resume it with `stonecrop admin rebalance resume`; {left}")
            }
            (false, _) => match self.obstacle(seen) {
                Some(obstacle) => format!("{left}; {obstacle}"),
                None => format!("{left}, {}, time left: {}", pace(*rate), time_left(*seconds_left)),
            },
        }
    }

    /// Describes the condition that the wait depends on, if repair and rebalancing alone cannot end it.
    fn obstacle(&self, seen: &Overview) -> Option<String> {
        // Only a mirror keeps a draining disk without slots from being empty.
        if let Some(disk) = self.drained(seen).find(|disk| disk.state == DiskState::Draining && disk.slots == 0) {
            return Some(format!(
                "waiting for another disk of node {} to take the metadata mirror of {} (that node logs any failure)",
                disk.node, disk.path
            ));
        }
        let is_incomplete = 0 < seen.slots_vacant
            || seen.disks.iter().any(|disk| 0 < disk.slots && is_away(disk))
            || seen.nodes.iter().any(|node| node.state == NodeState::Down);
        let missing = seen.verdict.as_ref().map(|verdict| verdict.missing.join(", ")).unwrap_or_default();
        let is_idle = if *self == Self::Healed { seen.heal.rate } else { seen.rebalance.rate }.is_none_or(|it| it == 0);
        if is_idle && is_incomplete && !missing.is_empty() {
            return Some(format!("waiting for missing disks to return or be replaced ({missing})"));
        }
        // A draining disk keeps the slots of a closed pool that no other disk can take.
        let is_drain = !matches!(self, Self::Settled | Self::Healed);
        let rewrite = seen.rewrite.as_ref().filter(|rewrite| is_drain && is_idle && 0 < rewrite.pools_left)?;
        Some(format!("waiting for the rewrite ({})", rewrite.summary(bytes, span)))
    }
}

fn is_away(disk: &Disk) -> bool {
    matches!(disk.state, DiskState::Absent | DiskState::Offline)
}
