//! The voters of a cluster, of which one at a time returns to an earlier state. Messages are lost, late and repeated.
//!
//! As in release 0.7, votes are ordered by term and node, and a leader resumes its term after a restart.

use meta_engine::LogId;
use placement::NodeId;

use super::super::epoch::Floor;
use super::super::voters::{Position, floor_of};
use super::{Rng, search};

type Vote = (u64, u64);
/// The vote of the leader that created each entry, and a number that makes the entry unique.
type Log = Vec<(Vote, usize)>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    None,
    VoteNotRaised,
    LogNotRequired,
    TermResumed,
}

#[derive(Clone, Default)]
struct Voter {
    vote: Vote,
    is_leader: bool,
    log: Log,
    floor: Option<LogId>,
    /// For each voter that has accepted `vote` from this one, the length of the log that it has confirmed.
    confirmed: Vec<(usize, usize)>,
}

#[derive(Clone)]
enum Message {
    Request(Vote, Option<LogId>),
    Append(Vote, Log),
    Confirm(Vote, usize),
}

struct Cluster {
    voters: Vec<Voter>,
    /// Each message with its sender and its receiver.
    network: Vec<(usize, usize, Message)>,
    committed: Log,
}

fn last(log: &Log) -> Option<LogId> {
    log.last().map(|&((term, node), _)| LogId { term, node, index: log.len() as u64 })
}

impl Cluster {
    fn broadcast(&mut self, from: usize, message: &Message) {
        self.network.extend((0..self.voters.len()).filter(|to| *to != from).map(|to| (from, to, message.clone())));
    }

    /// Lets a leader append an entry, and any other voter stand for election.
    fn act(&mut self, number: usize, serial: usize) {
        let voter = &mut self.voters[number];
        let message = if voter.is_leader {
            voter.log.push((voter.vote, serial));
            Message::Append(voter.vote, voter.log.clone())
        } else if voter.floor <= last(&voter.log) {
            (voter.vote, voter.confirmed) = ((voter.vote.0 + 1, number as u64 + 1), Vec::new());
            Message::Request(voter.vote, last(&voter.log))
        } else {
            return;
        };
        self.broadcast(number, &message);
    }

    fn deliver(&mut self, (from, to, message): (usize, usize, Message)) -> Result<(), String> {
        let quorum = self.voters.len() / 2 + 1;
        let voter = &mut self.voters[to];
        match message {
            Message::Request(vote, id) if voter.vote <= vote && last(&voter.log).max(voter.floor) <= id => {
                (voter.vote, voter.is_leader) = (vote, false);
                self.network.push((to, from, Message::Confirm(vote, 0)));
            }
            Message::Append(vote, log) if voter.vote <= vote => {
                (voter.vote, voter.is_leader) = (vote, false);
                // Entries are compared by their IDs alone.
                let shared = voter.log.iter().zip(&log).take_while(|(own, sent)| own.0 == sent.0).count();
                if shared < log.len() {
                    voter.log.truncate(shared);
                    voter.log.extend(&log[shared..]);
                }
                self.network.push((to, from, Message::Confirm(vote, log.len())));
            }
            Message::Confirm(vote, length) if voter.vote == vote && length <= voter.log.len() => {
                voter.confirmed.push((from, length));
                let is_quorum = |length: usize| {
                    let has = |other: &usize| voter.confirmed.iter().any(|it| it.0 == *other && length <= it.1);
                    quorum <= 1 + (0..5).filter(has).count()
                };
                let commits = 0 < length && voter.log[length - 1].0 == vote && is_quorum(length);
                voter.is_leader |= is_quorum(0);
                if commits && voter.log[..length].iter().zip(&self.committed).any(|(own, other)| own != other) {
                    return Err("a committed entry is replaced".to_owned());
                }
                if commits && self.committed.len() < length {
                    self.committed = voter.log[..length].to_vec();
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Restarts voter `number` from its `earlier` state, with the floor of all voters.
    fn forget(&mut self, number: usize, earlier: Voter, mistake: Mistake) {
        self.voters[number] = Voter { confirmed: Vec::new(), ..earlier };
        // The connections of the earlier process are closed, but its messages may still be on their way.
        self.network.retain(|(_, to, message)| *to != number || !matches!(message, Message::Confirm(..)));
        let position = |voter: &Voter| Position {
            floor: Floor { vote: voter.vote, last: last(&voter.log) },
            ..Position::default()
        };
        let positions: Vec<Position> = self.voters.iter().map(position).collect();
        let floor = floor_of(NodeId(if mistake == Mistake::TermResumed { 99 } else { number as u64 + 1 }), &positions);
        let voter = &mut self.voters[number];
        if voter.vote < floor.vote && mistake != Mistake::VoteNotRaised {
            (voter.vote, voter.is_leader) = (floor.vote, false);
        }
        voter.floor = floor.last.filter(|_| mistake != Mistake::LogNotRequired);
    }
}

fn history(rng: &Rng, mistake: Mistake) -> Result<(), String> {
    let count = if rng.one_in(4) { 5 } else { 3 };
    let mut cluster = Cluster { voters: vec![Voter::default(); count], network: Vec::new(), committed: Log::new() };
    let (forgetful, mut earlier) = (rng.below(count), Voter::default());
    for serial in 0..200 {
        let leader = cluster.voters.iter().position(|voter| voter.is_leader);
        match rng.below(24) {
            0 => cluster.act(rng.below(count), serial),
            1..=3 => cluster.act(leader.unwrap_or_else(|| rng.below(count)), serial),
            4 => earlier = cluster.voters[forgetful].clone(),
            5 => cluster.forget(forgetful, earlier.clone(), mistake),
            kind if !cluster.network.is_empty() => {
                let position = rng.below(cluster.network.len());
                let message =
                    if kind == 6 { cluster.network[position].clone() } else { cluster.network.remove(position) };
                if kind < 20 {
                    cluster.deliver(message)?;
                }
            }
            _ => {}
        }
    }
    Ok(())
}

#[test]
fn a_voter_that_forgets_loses_no_committed_entry() {
    search(1000, |rng| history(rng, Mistake::None)).unwrap();
}

#[test]
fn nightly_the_floor_holds_in_many_histories() {
    search(100_000, |rng| history(rng, Mistake::None)).unwrap();
}

#[test]
fn the_histories_reveal_each_mistake() {
    for mistake in [Mistake::VoteNotRaised, Mistake::LogNotRequired, Mistake::TermResumed] {
        assert!(search(50_000, |rng| history(rng, mistake)).is_err(), "{mistake:?}");
    }
}
