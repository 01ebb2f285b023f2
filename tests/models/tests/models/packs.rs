//! Models the garbage collection of metadata packs whose live frames are too many to list (I28, decision 0014).
//!
//! | step | implementation |
//! |---|---|
//! | [`Action::Write`], [`Action::Copy`], [`Action::Drop`] | a flush: `meta_engine::engine::fold` |
//! | [`Action::Fetch`], [`Action::Install`] | a state from another node, which reuses local frames: `meta_engine::engine::snapshot_install` |
//! | [`Action::Begin`], [`Action::Mark`] | `prolly::Marking` |
//! | [`Action::Finish`], [`Action::Move`] | `meta_engine::engine::collector`, and `prolly::collect` for one key range |
//! | [`Action::Restart`] | a crash or an error, which ends the collection |
//!
//! A tree has one frame for each key, and a frame is modeled as the pack that holds it. Each step writes a root record
//! atomically. The model omits readers, fetches and the previous root record as users of files, because their own
//! pack lists keep those. The random histories of `prolly::tests::passes` cover ancestors, blobs and forwarding.

use stateright::{Model, Property};

use super::{check_fails, check_holds, is_long_run};

const KEYS: usize = 2;
const TREES: usize = 2;

/// The number of a pack.
type Pack = u8;
/// A set of packs, with one bit for each.
type Packs = u8;
type Trees = [Option<[Pack; KEYS]>; TREES];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Phase {
    Idle,
    Marking {
        /// The trees and the packs of the state that is marked.
        trees: Trees,
        packs: Packs,
        /// The number of frames that have been visited.
        position: usize,
        reached: Packs,
        /// The packs with a frame in the sample.
        sampled: Packs,
        follows_pass: bool,
    },
    Moving {
        victims: Packs,
        key: usize,
        is_complete: bool,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    trees: Trees,
    listed: Packs,
    next_pack: Pack,
    fetched: Option<(Trees, Packs)>,
    may_fetch: bool,
    phase: Phase,
    /// The victims of the last pass that skipped no frame, until the marking after it ends.
    emptied: Packs,
    has_kept_emptied: bool,
    has_freed_emptied: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Write {
        tree: usize,
        key: usize,
    },
    Copy {
        from: usize,
    },
    Drop {
        tree: usize,
    },
    Fetch,
    Install,
    Restart,
    Begin,
    Mark {
        is_sampled: bool,
    },
    /// Ends a marking. The estimate can be wrong in any way, so the victim is any pack.
    Finish {
        victim: Option<Pack>,
    },
    /// Moves the frames of one key. Safety must not depend on the pass, so it may skip a tree.
    Move {
        skipped: Option<usize>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mutation {
    None,
    /// A pack is deleted if its estimated live size is zero.
    DeleteByEstimate,
    /// The victims are deleted at the end of the pass.
    DeleteAfterPass,
    /// Each step of the marking reads the newest trees.
    MarkNewestState,
    /// Packs that were written during the marking are deleted too.
    DeleteYoungPacks,
    /// The collection continues after the installation of another node's state.
    InstallKeepsMarking,
    /// A flush gives a key the frame of another key.
    FlushMovesFrame,
}

struct Collection {
    mutation: Mutation,
    pack_count: Pack,
}

fn referenced(trees: &Trees) -> Packs {
    trees.iter().flatten().flatten().fold(0, |packs, pack| packs | 1 << pack)
}

impl State {
    fn write_pack(&mut self) -> Pack {
        self.listed |= 1 << self.next_pack;
        self.next_pack += 1;
        self.next_pack - 1
    }

    fn marking(&self) -> Phase {
        let follows_pass = self.phase != Phase::Idle;
        Phase::Marking { trees: self.trees, packs: self.listed, position: 0, reached: 0, sampled: 0, follows_pass }
    }

    fn abandon(&mut self) {
        (self.phase, self.emptied) = (Phase::Idle, 0);
    }
}

impl Collection {
    fn mark(&self, state: &mut State, is_sampled: bool) {
        let Phase::Marking { trees, position, reached, sampled, .. } = &mut state.phase else { return };
        let trees = if self.mutation == Mutation::MarkNewestState { &state.trees } else { &*trees };
        if let Some(tree) = trees[*position % TREES] {
            let pack = tree[*position / TREES];
            *reached |= 1 << pack;
            *sampled |= u8::from(is_sampled) << pack;
        }
        *position += 1;
    }

    fn finish(&self, state: &mut State, victim: Option<Pack>) {
        let Phase::Marking { packs, reached, sampled, .. } = state.phase else { return };
        let kept = if self.mutation == Mutation::DeleteByEstimate { sampled } else { reached };
        let candidates = if self.mutation == Mutation::DeleteYoungPacks { state.listed } else { packs };
        state.listed &= !(candidates & !kept);
        state.has_kept_emptied |= state.listed & state.emptied != 0;
        state.has_freed_emptied |= state.emptied != 0;
        state.abandon();
        if let Some(victim) = victim {
            state.phase = Phase::Moving { victims: 1 << victim, key: 0, is_complete: true };
        }
    }

    fn move_key(&self, state: &mut State, skipped: Option<usize>) {
        let Phase::Moving { victims, key, is_complete } = state.phase else { return };
        let is_victim = |tree: &Option<[Pack; KEYS]>| tree.is_some_and(|tree| victims & 1 << tree[key] != 0);
        let moved: Vec<usize> =
            (0..TREES).filter(|tree| Some(*tree) != skipped && is_victim(&state.trees[*tree])).collect();
        if !moved.is_empty() {
            let pack = state.write_pack();
            moved.into_iter().for_each(|tree| state.trees[tree].iter_mut().for_each(|tree| tree[key] = pack));
        }
        let is_complete = is_complete && skipped.is_none();
        state.phase = Phase::Moving { victims, key: key + 1, is_complete };
        if key + 1 == KEYS {
            if self.mutation == Mutation::DeleteAfterPass {
                state.listed &= !victims;
            }
            (state.phase, state.emptied) = (state.marking(), if is_complete { victims } else { 0 });
        }
    }
}

impl Model for Collection {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State {
            trees: [Some([0; KEYS]), None],
            listed: 1,
            next_pack: 1,
            fetched: None,
            may_fetch: true,
            phase: Phase::Idle,
            emptied: 0,
            has_kept_emptied: false,
            has_freed_emptied: false,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let has_room = state.next_pack < self.pack_count;
        for tree in (0..TREES).filter(|tree| state.trees[*tree].is_some()) {
            actions.extend((0..KEYS).filter(|_| has_room).map(|key| Action::Write { tree, key }));
            actions.extend([Action::Copy { from: tree }, Action::Drop { tree }]);
        }
        actions.extend(state.may_fetch.then_some(Action::Fetch));
        actions.extend(state.fetched.map(|_| Action::Install));
        actions.push(if state.phase == Phase::Idle { Action::Begin } else { Action::Restart });
        match state.phase {
            Phase::Marking { position, .. } if position < KEYS * TREES => {
                // Only one mutation reads the sample, so its variants would multiply the other states in vain.
                actions.push(Action::Mark { is_sampled: false });
                actions
                    .extend((self.mutation == Mutation::DeleteByEstimate).then_some(Action::Mark { is_sampled: true }));
            }
            Phase::Marking { reached, follows_pass, .. } => {
                let victims = (0..self.pack_count).filter(|pack| !follows_pass && reached & 1 << pack != 0);
                actions.extend(victims.map(Some).chain([None]).map(|victim| Action::Finish { victim }));
            }
            Phase::Moving { .. } if has_room => {
                actions.extend((0..TREES).map(Some).chain([None]).map(|skipped| Action::Move { skipped }));
            }
            Phase::Moving { .. } | Phase::Idle => {}
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Write { tree, key } if self.mutation == Mutation::FlushMovesFrame => {
                next.trees[tree].as_mut()?[key] = state.trees[tree]?[KEYS - 1 - key];
            }
            Action::Write { tree, key } => {
                let pack = next.write_pack();
                next.trees[tree].as_mut()?[key] = pack;
            }
            Action::Copy { from } => next.trees = [state.trees[from]; TREES],
            Action::Drop { tree } => next.trees[tree] = None,
            Action::Fetch => (next.fetched, next.may_fetch) = (Some((state.trees, state.listed)), false),
            Action::Install => {
                let (trees, packs) = next.fetched.take()?;
                (next.trees, next.listed) = (trees, packs);
                if self.mutation != Mutation::InstallKeepsMarking {
                    next.abandon();
                }
            }
            Action::Restart => next.abandon(),
            Action::Begin => next.phase = state.marking(),
            Action::Mark { is_sampled } => self.mark(&mut next, is_sampled),
            Action::Finish { victim } => self.finish(&mut next, victim),
            Action::Move { skipped } => self.move_key(&mut next, skipped),
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(KEPT, |_, state: &State| referenced(&state.trees) & !state.listed == 0),
            Property::always(FREED, |_, state: &State| !state.has_kept_emptied),
            Property::sometimes("a pass empties a pack", |_, state: &State| state.has_freed_emptied),
        ]
    }
}

const KEPT: &str = "every frame of a tree is in a listed pack";
const FREED: &str = "the marking after a complete pass deletes its victims, whatever was flushed meanwhile";

#[test]
fn a_collection_deletes_its_victims_and_no_referenced_pack() {
    check_holds("packs", Collection { mutation: Mutation::None, pack_count: if is_long_run() { 5 } else { 4 } });
}

#[test]
fn every_rule_of_a_collection_is_needed() {
    for mutation in [
        Mutation::DeleteByEstimate,
        Mutation::DeleteAfterPass,
        Mutation::MarkNewestState,
        Mutation::DeleteYoungPacks,
        Mutation::InstallKeepsMarking,
    ] {
        check_fails(&format!("{mutation:?}"), Collection { mutation, pack_count: 4 }, KEPT);
    }
    check_fails("FlushMovesFrame", Collection { mutation: Mutation::FlushMovesFrame, pack_count: 4 }, FREED);
}
