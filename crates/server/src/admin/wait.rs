//! [`Goal`]: the condition that `--wait` waits for.

use std::time::Duration;

use admin_wire::cluster::{DiskState, Overview};
use admin_wire::disks::ChangedDisk;
use admin_wire::work::{HealStatus, Progress};
use serde_json::Value;

use super::quantity::{pace, tally, time_left};
use super::request::Request;
use super::session::Session;
use super::text::read;
use crate::cli::{AdminCommand, DiskAction, HealAction, NodeAction, RebalanceAction, Wait};
use crate::terminal::StatusLine;

/// Between two looks.
const PERIOD: Duration = Duration::from_secs(1);

/// Looks between two lines where nobody watches.
const LOOKS_PER_LINE: u64 = 30;

/// How often nothing must be under way, one look after the other: what follows from an order begins a moment after it.
const CALM_LOOKS: u64 = 3;

/// How often a drain must be seen blocked. A drain that continues also rests between two batches of slots.
const BLOCKED_DRAIN_LOOKS: u64 = 10;

/// What an order comes to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    /// Nothing is on this disk any more.
    EmptyDisk(String),
    /// Nothing is on the disks of this node any more.
    EmptyNode(u64),
    /// The node is no member any more.
    Gone(u64),
    /// Nothing moves, and nothing is rebuilt.
    Settled,
    /// Nothing is missing.
    Healed,
}

impl Goal {
    /// That of `command`, if it is to be waited for. `answer` names what the command was about.
    pub(super) fn of(command: &AdminCommand, answer: &Value) -> anyhow::Result<Option<Self>> {
        let (goal, Wait { wait }) = match command {
            AdminCommand::Disk(DiskAction::Drain { wait, .. }) => {
                (Self::EmptyDisk(read::<ChangedDisk>(answer)?.disk), wait)
            }
            AdminCommand::Disk(DiskAction::Add { wait, .. } | DiskAction::Undrain { wait, .. })
            | AdminCommand::Node(NodeAction::Undrain { wait, .. })
            | AdminCommand::Rebalance(RebalanceAction::Resume(wait)) => (Self::Settled, wait),
            AdminCommand::Node(NodeAction::Drain { node, wait }) => (Self::EmptyNode(*node), wait),
            AdminCommand::Node(NodeAction::Remove { node, wait }) => (Self::Gone(*node), wait),
            AdminCommand::Heal(HealAction::Start(wait)) => (Self::Healed, wait),
            _ => return Ok(None),
        };
        Ok(wait.then_some(goal))
    }

    /// Waits until it is reached, and tells on standard error how far it is.
    pub(super) async fn reach(&self, session: &Session) -> anyhow::Result<()> {
        let (mut calm, mut blocked, mut looks) = (0, 0, 0_u64);
        let status = StatusLine::with_bar();
        loop {
            let seen: Overview = read(&session.request(Request::get("cluster")).await?)?;
            let is_reached = match self {
                Self::Healed => read::<HealStatus>(&session.request(Request::get("heal")).await?)?.complete,
                _ => self.is_seen(&seen),
            };
            calm = if is_reached { calm + 1 } else { 0 };
            if calm == self.looks() {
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

    /// How often it must be seen.
    fn looks(&self) -> u64 {
        if *self == Self::Settled { CALM_LOOKS } else { 1 }
    }

    /// Whether nothing is left to do, and lost objects keep the goal from being reached.
    fn is_blocked(&self, seen: &Overview) -> bool {
        let is_moved = seen.rebalance.left.is_some_and(|left| left.shards == 0);
        let holders = || seen.disks.iter().filter(|disk| 0 < disk.slots);
        let depends_on_repair = match self {
            Self::EmptyDisk(id) => holders().any(|disk| disk.id == *id),
            Self::EmptyNode(node) | Self::Gone(node) => holders().any(|disk| disk.node == *node),
            Self::Settled | Self::Healed => true,
        };
        depends_on_repair && is_moved && seen.is_repair_blocked_by_loss()
    }

    fn is_seen(&self, seen: &Overview) -> bool {
        // A disk that was declared lost has nothing that could be moved.
        let is_empty = |state: &DiskState| matches!(state, DiskState::Empty | DiskState::Out | DiskState::Removed);
        match self {
            Self::EmptyDisk(id) => seen.disks.iter().filter(|disk| disk.id == *id).all(|disk| is_empty(&disk.state)),
            Self::EmptyNode(node) => {
                seen.disks.iter().filter(|disk| disk.node == *node).all(|disk| is_empty(&disk.state))
            }
            Self::Gone(node) => seen.nodes.iter().all(|member| member.id != *node),
            Self::Settled | Self::Healed => seen.slots_moving + seen.slots_rebuilding == 0,
        }
    }

    /// How far it is, in one line.
    fn progress(&self, seen: &Overview) -> String {
        let is_repair = *self == Self::Healed;
        let Progress { paused, left, rate, seconds_left } = if is_repair { &seen.heal } else { &seen.rebalance };
        let left = left.map_or("what is left is being counted".to_owned(), |left| format!("{} left", tally(left)));
        match (paused, is_repair) {
            (true, true) => format!("repair is STOPPED: `stonecrop admin heal start` goes on; {left}"),
            (true, false) => format!("moving is PAUSED: `stonecrop admin rebalance resume` goes on; {left}"),
            (false, _) => format!("{left}, {}, time left: {}", pace(*rate), time_left(*seconds_left)),
        }
    }
}
