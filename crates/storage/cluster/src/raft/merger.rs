//! [`Merger`]: combines the batches of all nodes into one log entry at the leader.
//!
//! Every entry costs each node a call, a sync and an apply. One entry for each node's batch would make that cost grow
//! with the square of the cluster's size.

use meta::Command;
use tokio::sync::{mpsc, oneshot};

use super::batcher::{BYTES_MAX, COMMANDS_MAX};
use super::outcome::ProposalOutcome;
use super::pace::{Pace, Window};
use super::proposer::Proposer;
use super::types::MetricsWatch;

/// Maximum number of queued batches. Further ones wait for a place.
const QUEUE_LENGTH: usize = 256;

/// The queue of batches for the local Raft instance. Clones share it.
#[derive(Clone)]
pub(super) struct Merger {
    queue: mpsc::Sender<Queued>,
    proposer: Proposer,
    metrics: MetricsWatch,
}

struct Queued {
    commands: Vec<(Command, Vec<u8>)>,
    responder: oneshot::Sender<ProposalOutcome>,
}

impl Merger {
    /// Returns the queue and the task that serves it.
    pub(super) fn new(proposer: Proposer, pace: Pace) -> (Self, impl Future<Output = ()>) {
        let (sender, queue) = mpsc::channel(QUEUE_LENGTH);
        let merger = Self { queue: sender, proposer: proposer.clone(), metrics: pace.metrics.clone() };
        (merger, run(proposer, pace, queue))
    }

    /// Proposes `commands`, each paired with its encoding. They stay together and in order.
    pub(super) async fn commit(&self, commands: Vec<(Command, Vec<u8>)>) -> ProposalOutcome {
        // A single node has nothing to merge, and saves two task switches.
        let is_alone = self.metrics.borrow().membership_config.nodes().count() == 1;
        if is_alone {
            return self.proposer.commit(commands).await;
        }
        let (responder, outcome) = oneshot::channel();
        match self.queue.send(Queued { commands, responder }).await {
            Ok(()) => outcome.await.unwrap_or(ProposalOutcome::Unknown),
            Err(_) => ProposalOutcome::Nothing,
        }
    }

    /// Returns whether the task has ended.
    pub(super) fn is_closed(&self) -> bool {
        self.queue.is_closed()
    }
}

async fn run(proposer: Proposer, pace: Pace, mut queue: mpsc::Receiver<Queued>) {
    let mut window = Window::new(pace.clock.as_ref());
    let mut waiting = Vec::new();
    while !waiting.is_empty() || window.beside(queue.recv_many(&mut waiting, QUEUE_LENGTH)).await != 0 {
        waiting.retain(|batch| !batch.responder.is_closed());
        let batches: Vec<Queued> = waiting.drain(..fitting_count(&waiting)).collect();
        if !batches.is_empty() {
            window.start(propose(&proposer, batches), pace.commit_latency()).await;
        }
    }
}

/// Returns how many of `batches` fit into one log entry. The first always does.
fn fitting_count(batches: &[Queued]) -> usize {
    let mut command_count = 0;
    let mut bytes = 0;
    let excess = batches.iter().position(|batch| {
        command_count += batch.commands.len();
        bytes += batch.commands.iter().map(|(_, encoded)| encoded.len()).sum::<usize>();
        COMMANDS_MAX < command_count || BYTES_MAX < bytes
    });
    excess.map_or(batches.len(), |position| position.max(1))
}

async fn propose(proposer: &Proposer, mut batches: Vec<Queued>) {
    let counts: Vec<usize> = batches.iter().map(|batch| batch.commands.len()).collect();
    assert!(counts.len() == 1 || counts.iter().sum::<usize>() <= COMMANDS_MAX, "merged batches fit into one log entry");
    let commands = batches.iter_mut().flat_map(|batch| std::mem::take(&mut batch.commands)).collect();
    let abandoned = async {
        for batch in &mut batches {
            batch.responder.closed().await;
        }
    };
    let mut outcome = tokio::select! {
        biased;
        outcome = proposer.commit(commands) => outcome,
        // A leader without a quorum never gets a result.
        () = abandoned => return,
    };
    for (batch, count) in batches.into_iter().zip(counts) {
        let part = match &mut outcome {
            ProposalOutcome::Committed(outcomes) => ProposalOutcome::Committed(outcomes.drain(..count).collect()),
            shared => shared.clone(),
        };
        // Sending fails if the batch has timed out.
        let _ = batch.responder.send(part);
    }
}
