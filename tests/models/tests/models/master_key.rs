//! Rotations of the master key (decision 0007), in seeded random histories.
//!
//! Two commands and the resuming job run concurrently with writes, crashes, joins and absent disks. A key is a number.
//! It opens the keys that were listed when it was appended, which the tests of `KeyHistory` check.

use std::collections::BTreeSet;

type Key = usize;

const SEEDS: u64 = 400;
const STEPS: usize = 400;

const READABLE: &str = "every serving node decrypts every object";
const BACKED_UP: &str = "the newest key opens every object";
const SURVIVES: &str = "a node that preceded a rotation has its key on a disk";
const SECRET: &str = "no former key encrypts after a successful command";
const REVERTIBLE: &str = "a disk keeps the key of its older metadata";
const FINISHES: &str = "a rotation finishes once all nodes are running";

/// A planted violation of one rule.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    StageSkipsStoppedNodes,
    AppendWithoutComparing,
    ActivateWithAppend,
    MembersFromBeforeAppend,
    ActivateSkipsSilentNodes,
    SuccessSkipsSilentNodes,
    LoadWithoutLock,
    OverwriteFormerKey,
    StartWithoutFetch,
}

#[derive(Clone, PartialEq)]
struct History {
    keys: Vec<Key>,
    active: Key,
}

impl History {
    fn newest(&self) -> Key {
        *self.keys.last().expect("a history is never empty")
    }
}

#[derive(Default)]
struct Disk {
    is_away: bool,
    files: BTreeSet<Key>,
    /// The newest key of each history that the disk has seen.
    needed: BTreeSet<Key>,
}

#[derive(Default)]
struct Node {
    disks: [Disk; 2],
    /// The last key that was generated before the node joined.
    joined_after: Key,
    /// The history that a start or a load has read, but not yet applied.
    reading: Option<History>,
    /// `None` while the node is stopped or starting.
    loaded: Option<History>,
}

impl Node {
    fn has(&self, key: Key) -> bool {
        self.disks.iter().any(|disk| !disk.is_away && disk.files.contains(&key))
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    Stage,
    Load,
    Confirm,
}

/// A command, or a pass of the job.
struct Rotation {
    key: Key,
    read: History,
    phase: Phase,
    members: usize,
    /// The next node to call.
    next: usize,
}

struct World {
    bug: Option<Bug>,
    random: u64,
    history: History,
    nodes: Vec<Node>,
    generated: Key,
    /// The keys of all objects.
    objects: BTreeSet<Key>,
    /// The keys that a successful command has replaced.
    replaced: BTreeSet<Key>,
}

impl World {
    /// SplitMix64.
    fn below(&mut self, limit: usize) -> usize {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.random ^ (self.random >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((mixed ^ (mixed >> 31)) % limit as u64).expect("the limit is a usize")
    }

    fn has(&self, bug: Bug) -> bool {
        self.bug == Some(bug)
    }

    /// `MasterKeys::search` and `adopt`. The first key is in the metadata.
    fn apply(&mut self, node: usize, history: History) {
        let (key, overwrites) = (history.newest(), self.has(Bug::OverwriteFormerKey));
        let responds = |other: &&Node| other.loaded.is_some() || other.reading.is_some();
        let is_fetched = !self.has(Bug::StartWithoutFetch) && self.nodes.iter().filter(responds).any(|it| it.has(key));
        let node = &mut self.nodes[node];
        if key == 0 || node.has(key) || is_fetched {
            for disk in node.disks.iter_mut().filter(|disk| !disk.is_away) {
                disk.files.retain(|former| !overwrites || *former != 0);
                disk.files.insert(key);
                disk.needed.insert(key);
            }
            node.loaded = Some(history);
        }
    }

    /// One half of `MasterKeys::find_at_start` or `load`.
    fn read_or_apply(&mut self, node: usize) {
        match self.nodes[node].reading.take() {
            Some(history) => self.apply(node, history),
            None => self.nodes[node].reading = Some(self.history.clone()),
        }
    }

    /// `Step::Load`. The lock makes it wait for a load in progress.
    fn load(&mut self, node: usize) -> Option<&History> {
        self.nodes[node].loaded.as_ref()?;
        if self.nodes[node].reading.is_some() && !self.has(Bug::LoadWithoutLock) {
            self.read_or_apply(node);
        }
        self.apply(node, self.history.clone());
        self.nodes[node].loaded.as_ref()
    }

    fn begin(&self, key: Key, phase: Phase) -> Rotation {
        Rotation { key, read: self.history.clone(), phase, members: self.nodes.len(), next: 0 }
    }

    /// One call or commit of `MasterKeyAdmin::rotate`. Returns the rotation unless it has ended.
    fn advance(&mut self, rotation: Rotation) -> Option<Rotation> {
        let Rotation { key, phase, members, next, .. } = rotation;
        if next < members {
            let newest = rotation.read.newest();
            let (is_confirmed, bug) = match phase {
                Phase::Stage => (self.stage(next, key), Bug::StageSkipsStoppedNodes),
                Phase::Load => (self.load(next).is_some_and(|it| it.newest() == newest), Bug::ActivateSkipsSilentNodes),
                Phase::Confirm => (self.load(next).is_some_and(|it| it.active == key), Bug::SuccessSkipsSilentNodes),
            };
            return (is_confirmed || self.has(bug)).then_some(Rotation { next: next + 1, ..rotation });
        }
        match phase {
            Phase::Stage => self.append(rotation),
            Phase::Load => {
                if self.history == rotation.read {
                    self.history.active = self.history.newest();
                }
                Some(self.begin(key, Phase::Confirm))
            }
            Phase::Confirm => {
                self.replaced.extend(self.history.keys.iter().take_while(|former| **former != key));
                None
            }
        }
    }

    /// `Keyring::stage`.
    fn stage(&mut self, node: usize, key: Key) -> bool {
        let Node { disks, loaded, .. } = &mut self.nodes[node];
        for disk in disks.iter_mut().filter(|disk| loaded.is_some() && !disk.is_away) {
            disk.files.insert(key);
        }
        loaded.is_some()
    }

    /// `MasterKeys::make_newest`.
    fn append(&mut self, Rotation { key, read, members, .. }: Rotation) -> Option<Rotation> {
        if self.history.newest() != read.newest() {
            self.history = self.has(Bug::AppendWithoutComparing).then_some(read)?;
        }
        self.history.keys.push(key);
        if self.has(Bug::ActivateWithAppend) {
            self.history.active = key;
        }
        let next = self.begin(key, Phase::Load);
        Some(if self.has(Bug::MembersFromBeforeAppend) { Rotation { members, ..next } } else { next })
    }

    /// A disk leaves, or returns and runs the hook. The model omits staged keys there, so it assumes less.
    fn toggle_disk(&mut self, node: usize, disk: usize) {
        let Node { disks, loaded, .. } = &mut self.nodes[node];
        disks[disk].is_away = !disks[disk].is_away && !disks[1 - disk].is_away;
        if !disks[disk].is_away {
            disks[disk].files.extend(loaded.as_ref().map(History::newest));
        }
    }

    fn step(&mut self, rotations: &mut [Option<Rotation>; 3]) {
        let (node, slot, disk) = (self.below(self.nodes.len()), self.below(3), self.below(2));
        match self.below(100) {
            0..3 => (self.nodes[node].loaded, self.nodes[node].reading) = (None, None),
            3..5 => rotations[slot] = None,
            5..7 if self.nodes.len() < 4 => self.nodes.push(Node { joined_after: self.generated, ..Node::default() }),
            7..10 => self.toggle_disk(node, disk),
            10..35 => self.read_or_apply(node),
            35..50 => self.objects.extend(self.nodes[node].loaded.as_ref().map(|it| it.active)),
            _ => {
                rotations[slot] = match rotations[slot].take() {
                    Some(rotation) => self.advance(rotation),
                    None if slot == 0 => Some(self.begin(self.history.newest(), Phase::Load)),
                    None => {
                        self.generated += 1;
                        Some(self.begin(self.generated, Phase::Stage))
                    }
                };
            }
        }
    }

    fn violations(&self) -> impl Iterator<Item = &'static str> {
        let (newest, serving) = (self.history.newest(), || self.nodes.iter().filter_map(|node| node.loaded.as_ref()));
        let opens_all = |history: &History| self.objects.iter().all(|key| history.keys.contains(key));
        let survives = |node: &Node| node.disks.iter().any(|disk| disk.files.contains(&newest));
        let properties = [
            (READABLE, serving().all(opens_all)),
            (BACKED_UP, opens_all(&self.history)),
            (SURVIVES, self.nodes.iter().filter(|node| node.joined_after < newest).all(survives)),
            (SECRET, serving().all(|loaded| !self.replaced.contains(&loaded.active))),
            (REVERTIBLE, self.nodes.iter().flat_map(|node| &node.disks).all(|disk| disk.needed.is_subset(&disk.files))),
        ];
        properties.into_iter().filter_map(|(name, holds)| (!holds).then_some(name))
    }

    /// Restarts all nodes with all disks, and runs the job once. Returns whether they then use the newest key.
    fn finishes(&mut self) -> bool {
        for node in &mut self.nodes {
            node.disks.iter_mut().for_each(|disk| disk.is_away = false);
            (node.loaded, node.reading) = (None, Some(self.history.clone()));
        }
        (0..self.nodes.len()).for_each(|node| self.read_or_apply(node));
        let mut job = Some(self.begin(self.history.newest(), Phase::Load));
        while let Some(rotation) = job {
            job = self.advance(rotation);
        }
        self.nodes.iter().all(|node| node.loaded.as_ref().is_some_and(|it| it.active == self.history.newest()))
    }
}

/// Returns the properties that the history of `seed` violates.
fn run(seed: u64, bug: Option<Bug>) -> BTreeSet<&'static str> {
    let mut world = World {
        bug,
        random: seed,
        history: History { keys: vec![0], active: 0 },
        nodes: vec![Node::default()],
        generated: 0,
        objects: BTreeSet::new(),
        replaced: BTreeSet::new(),
    };
    let (mut rotations, mut violated) = ([None, None, None], BTreeSet::new());
    for _ in 0..world.below(STEPS) {
        world.step(&mut rotations);
        violated.extend(world.violations());
    }
    violated.extend((!world.finishes()).then_some(FINISHES));
    violated
}

#[test]
fn no_history_loses_an_object_or_revives_a_key() {
    for seed in 0..if crate::is_long_run() { 100 * SEEDS } else { SEEDS } {
        assert_eq!(run(seed, None), BTreeSet::new(), "seed {seed}");
    }
}

#[test]
fn each_planted_bug_is_found() {
    for (bug, property) in [
        (Bug::StageSkipsStoppedNodes, SURVIVES),
        (Bug::AppendWithoutComparing, BACKED_UP),
        (Bug::ActivateWithAppend, READABLE),
        (Bug::MembersFromBeforeAppend, READABLE),
        (Bug::ActivateSkipsSilentNodes, READABLE),
        (Bug::SuccessSkipsSilentNodes, SECRET),
        (Bug::LoadWithoutLock, SECRET),
        (Bug::OverwriteFormerKey, REVERTIBLE),
        (Bug::StartWithoutFetch, FINISHES),
    ] {
        assert!((0..SEEDS).any(|seed| run(seed, Some(bug)).contains(property)), "{bug:?} was not found");
    }
}
