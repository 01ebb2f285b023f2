//! The rotation of the certificate authority (decision 0005), in seeded random histories.
//!
//! Nodes crash, join and leave, disks go away and return, and a recovery drops the last step. A CA is a number, and
//! credentials are the step counter for which they were issued. The unit tests of `cluster`'s `Authorities` cover
//! metadata that goes back further.

use std::collections::{BTreeMap, BTreeSet};

const STEP_COUNT: u64 = 6;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Mutation {
    None,
    MajoritySuffices,
    ConfirmsBeforeStoring,
    ConfirmsDuringCalls,
    NoCompareAndSwap,
    StartsFromFirstDisk,
    ReturningDiskKeepsFile,
    JoinReadsBeforeEntry,
    KeepsConnections,
}

fn signer(counter: u64) -> u64 {
    (counter + 3) / STEP_COUNT
}

fn accepts(own: u64, peer: u64) -> bool {
    ((own + 1) / STEP_COUNT..=(own + 4) / STEP_COUNT).contains(&signer(peer))
}

#[derive(Clone, Default, PartialEq)]
struct Document {
    counter: u64,
    confirmed: BTreeSet<u64>,
}

#[derive(Default)]
struct Node {
    credentials: u64,
    files: [u64; 3],
    is_away: [bool; 3],
    /// The document and the members that the job has read.
    view: Option<(Document, BTreeSet<u64>)>,
    /// The credentials of both ends of an outgoing call.
    call: Option<(u64, u64)>,
    /// The credentials of an open connection from a discarded disk.
    intruder: Option<u64>,
}

struct World {
    mutation: Mutation,
    random: u64,
    document: Document,
    nodes: BTreeMap<u64, Node>,
    /// The counter at which a joining node's token was checked.
    joining: Option<u64>,
}

impl Node {
    fn present_files(&self) -> impl Iterator<Item = u64> {
        self.files.into_iter().zip(self.is_away).filter(|(_, is_away)| !is_away).map(|(file, _)| file)
    }
}

impl World {
    fn below(&mut self, bound: usize) -> usize {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.random >> 33).expect("31 bits") % bound
    }

    /// Lets a random node do one part of `Renewal::follow`, or make or end a call.
    fn work(&mut self) {
        let members: Vec<u64> = self.nodes.keys().copied().collect();
        let [id, peer] = [(); 2].map(|()| members[self.below(members.len())]);
        let (action, disk, peer) = (self.below(20), self.below(3), self.nodes[&peer].credentials);
        let node = self.nodes.get_mut(&id).expect("a member");
        match action {
            0..4 => {
                node.view = Some((self.document.clone(), members.into_iter().collect()));
                node.credentials = node.credentials.max(self.document.counter);
                let keeps = self.mutation == Mutation::KeepsConnections;
                node.intruder = node.intruder.filter(|it| keeps || accepts(node.credentials, *it));
            }
            4..13 if !node.is_away[disk] => node.files[disk] = node.credentials,
            13..18 => self.confirm(id),
            18 => node.call = node.call.xor(Some((node.credentials, peer))),
            _ => node.intruder = node.intruder.or(Some(node.credentials)),
        }
    }

    /// `Authorities::confirm` and `Authorities::advance`.
    fn confirm(&mut self, id: u64) {
        let (node, mutation) = (&self.nodes[&id], self.mutation);
        let Some((read, members)) = &node.view else { return };
        let is_stored = node.present_files().all(|it| it == node.credentials);
        let is_drained = node.call.is_none_or(|(own, _)| own == node.credentials);
        if self.document.counter.is_multiple_of(STEP_COUNT)
            || (!is_stored && mutation != Mutation::ConfirmsBeforeStoring)
            || (!is_drained && mutation != Mutation::ConfirmsDuringCalls)
            || (*read != self.document && mutation != Mutation::NoCompareAndSwap)
        {
            return;
        }
        self.document.confirmed.insert(id);
        let missing = members.difference(&self.document.confirmed).count();
        if missing == 0 || (mutation == Mutation::MajoritySuffices && 2 * missing < members.len()) {
            self.document = Document { counter: self.document.counter + 1, confirmed: BTreeSet::new() };
        }
    }

    fn disturb(&mut self, unused_id: u64) {
        let (count, counter, mutation) = (self.nodes.len(), self.document.counter, self.mutation);
        let (action, disk, index) = (self.below(12), self.below(3), self.below(count));
        let (&id, node) = self.nodes.iter_mut().nth(index).expect("a member");
        let newest = node.present_files().max().expect("one disk remains");
        match action {
            // `Cluster::rotate_ca`.
            0..3 => self.document.counter += u64::from(counter.is_multiple_of(STEP_COUNT)),
            // A crash, and `Identity::refresh`.
            3..5 => {
                let credentials = if mutation == Mutation::StartsFromFirstDisk { node.files[0] } else { newest };
                *node = Node { credentials, files: node.files, is_away: node.is_away, ..Node::default() };
            }
            // `Monitor::take_in`.
            5..8 if node.is_away[disk] => {
                node.is_away[disk] = false;
                if mutation != Mutation::ReturningDiskKeepsFile {
                    node.files[disk] = newest;
                }
            }
            5..8 => node.is_away[disk] = 1 < node.present_files().count(),
            // `JoinHandler::reply`.
            8 | 9 if count < 4 => match self.joining.take() {
                None => self.joining = Some(counter),
                Some(early) => {
                    let credentials = if mutation == Mutation::JoinReadsBeforeEntry { early } else { counter };
                    self.nodes.insert(unused_id, Node { credentials, files: [credentials; 3], ..Node::default() });
                }
            },
            10 if 1 < count => drop(self.nodes.remove(&id)),
            // `StoppedNode::take_over`, on a node whose log lacks the last step.
            11 if node.credentials < counter => {
                self.document = Document { counter: node.credentials, confirmed: BTreeSet::new() };
                let survivor = Node { view: None, call: None, ..std::mem::take(node) };
                self.nodes = [(id, survivor)].into();
                self.joining = None;
            }
            _ => {}
        }
    }

    fn check(&self) -> Result<(), &'static str> {
        let all = || self.nodes.values().flat_map(|node| node.present_files().chain([node.credentials]));
        let (oldest, newest) = (all().min().expect("a member"), all().max().expect("a member"));
        if !accepts(oldest, newest) || !accepts(newest, oldest) {
            return Err("split");
        }
        for node in self.nodes.values() {
            if node.call.is_some_and(|(own, peer)| !accepts(newest, own) || !accepts(newest, peer)) {
                return Err("interrupted call");
            }
            let lowest = ((oldest + 1) / STEP_COUNT).min(node.intruder.map_or(u64::MAX, signer));
            if lowest < self.document.counter / STEP_COUNT {
                return Err("retired CA accepted");
            }
        }
        Ok(())
    }
}

fn run(mutation: Mutation, seed: u64) -> Result<(), &'static str> {
    let nodes = (0..3).map(|id| (id, Node::default())).collect();
    let mut world = World { mutation, random: seed, document: Document::default(), nodes, joining: None };
    for time in 3..30_000 {
        let is_calm = 2000 < time;
        if is_calm && world.document.counter.is_multiple_of(STEP_COUNT) {
            return Ok(());
        }
        if !is_calm && world.below(12) == 0 {
            world.disturb(time)
        } else {
            world.work()
        }
        world.check()?;
    }
    Err("unfinished")
}

#[test]
fn members_stay_connected_and_the_old_authority_ends() {
    for seed in 0..if crate::is_long_run() { 5000 } else { 200 } {
        assert_eq!(run(Mutation::None, seed), Ok(()), "seed {seed}");
    }
}

#[test]
fn each_rule_is_needed() {
    for (mutation, violation) in [
        (Mutation::MajoritySuffices, "split"),
        (Mutation::ConfirmsBeforeStoring, "split"),
        (Mutation::ConfirmsDuringCalls, "interrupted call"),
        (Mutation::NoCompareAndSwap, "split"),
        (Mutation::StartsFromFirstDisk, "split"),
        (Mutation::ReturningDiskKeepsFile, "split"),
        (Mutation::JoinReadsBeforeEntry, "split"),
        (Mutation::KeepsConnections, "retired CA accepted"),
    ] {
        assert!((0..200).any(|seed| run(mutation, seed) == Err(violation)), "{mutation:?}");
    }
}
