//! Models nodes that store shards and no object metadata (I8, I16).
//!
//! [`Queries`] checks the responses of one metadata history. [`Histories`] checks that a node follows one history.
//!
//! | step | implementation |
//! |---|---|
//! | [`Query::Lookup`], [`Query::Delete`] | `meta/layouts`, and the deletion of an orphan at any later time |
//! | [`Query::Page`] | one call of `meta/manifests` by the owner of a moving slot, which settles after the last one |
//! | [`Action::Start`], [`Action::Raise`] | a node checks its counter, raises it in a document, and stores it |
//! | [`Action::Search`] | `store::maintenance::orphans`, with a refresh between the response and its use |
//! | [`Action::Write`], [`Action::Free`] | an append with its commit, and `store::maintenance::garbage::free_retired` |
//! | [`Action::Copy`], [`Action::Fork`] | a log or an image falls behind, and later starts a second history |
//!
//! A stray is checked and deleted in one step, because `slot_move` covers the interleavings. The properties exclude
//! three cases that the rules cannot protect: a node that has not heard of a take-over, an image that has the node's
//! newest counter, and a deletion call from a restored image before the node's next refresh.

use stateright::{Model, Property};

use super::{check_fails, check_holds};

const ORPHAN: &str = "a shard of a committed write is never deleted as an orphan";
const SETTLED: &str = "a slot settles only with the shards of all manifests";
const LOST: &str = "another history never deletes a shard of the valid history";
const STRAY: &str = "a node never deletes a shard that the queried history assigns to it";
const REFUSED: &str = "a node never refuses the valid history";

/// A protocol rule to disable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mutation {
    None,
    /// The cluster state reports a key outside its ranges as absent.
    OutsideIsAbsent,
    /// A failed lookup, or an omitted id, counts as absent.
    FailureIsAbsent,
    /// A response omits pins.
    OmitPins,
    /// The minimum intent epoch comes from a later state than the ids.
    LaterEpoch,
    /// A metadata node responds without a read index.
    NoReadIndex,
    /// An empty page ends a scan.
    EmptyPageEnds,
    /// The filter of a scan ignores a split of groups.
    IgnoreSplit,
    /// A response is used without a refresh.
    NoRefresh,
    /// A restart forgets the generation.
    VolatileGeneration,
    /// A node accepts responses of a lower generation.
    AcceptLowerGeneration,
    /// Appends carry no generation.
    UnfencedAppend,
    /// Lookups carry no generation.
    UnfencedLookup,
    /// Deletions carry no generation.
    UnfencedDeletion,
    /// A node keeps running after it learns of a higher generation.
    NoRestart,
    /// A node keeps running after a refresh with a lower table version.
    KeepNewerTable,
    /// A node accepts a lower counter, so that only the hold protects its shards.
    AcceptLowerCounter,
    /// A node raises the counter without comparing it in the same commit.
    BlindRaise,
    /// A node stores the counter before it raises it.
    StoreFirst,
    /// A node keeps its counter in a higher generation.
    KeepCounter,
}

/// The manifests in scan order, and whether each belongs to the moving slot. The last one predates a split.
const IS_IN_SLOT: [bool; 3] = [true, false, true];

/// One state of the metadata, as it concerns one write and the manifests of a scan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Applied {
    is_epoch_over: bool,
    is_pinned: bool,
    is_committed: bool,
    is_fenced: bool,
    manifests: [bool; 3],
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct QueryState {
    now: Applied,
    /// The state of a metadata node that lags.
    lagging: Applied,
    /// The response for the write, which the storage node has not used yet.
    response: Option<Applied>,
    is_deleted: bool,
    position: usize,
    filled: [bool; 3],
    is_settled: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Query {
    Advance,
    Pin,
    Commit,
    AddManifest(usize),
    Fence,
    CatchUp,
    Lookup { fails: bool },
    Delete,
    Page,
}

struct Queries(Mutation);

impl Queries {
    fn read(&self, state: &QueryState) -> Applied {
        if self.0 == Mutation::NoReadIndex { state.lagging } else { state.now }
    }

    fn lookup(&self, state: &QueryState, fails: bool) -> Option<Applied> {
        let read = self.read(state);
        let absent = Applied { is_pinned: false, is_committed: false, ..read };
        match self.0 {
            Mutation::OutsideIsAbsent => Some(absent),
            Mutation::FailureIsAbsent if fails => Some(absent),
            _ if fails => None,
            Mutation::OmitPins => Some(Applied { is_pinned: false, ..read }),
            _ => Some(read),
        }
    }

    fn page(&self, state: &mut QueryState) {
        let at = state.position;
        let is_last = at + 1 == IS_IN_SLOT.len();
        let is_selected = IS_IN_SLOT[at] && !(is_last && self.0 == Mutation::IgnoreSplit);
        state.filled[at] = is_selected && self.read(state).manifests[at];
        state.is_settled = is_last || (!state.filled[at] && self.0 == Mutation::EmptyPageEnds);
        state.position += 1;
    }
}

impl Model for Queries {
    type State = QueryState;
    type Action = Query;

    fn init_states(&self) -> Vec<QueryState> {
        vec![QueryState::default()]
    }

    fn actions(&self, _: &QueryState, actions: &mut Vec<Query>) {
        actions.extend([Query::Advance, Query::Pin, Query::Commit, Query::Fence, Query::CatchUp]);
        actions.extend([Query::Lookup { fails: false }, Query::Lookup { fails: true }, Query::Delete, Query::Page]);
        actions.extend((0..IS_IN_SLOT.len()).map(Query::AddManifest));
    }

    fn next_state(&self, state: &QueryState, action: Query) -> Option<QueryState> {
        let (mut next, now) = (state.clone(), state.now);
        match action {
            Query::Advance => next.now.is_epoch_over = true,
            Query::Pin if !now.is_epoch_over && !now.is_committed => next.now.is_pinned = true,
            Query::Commit if !now.is_epoch_over || now.is_pinned => {
                next.now = Applied { is_committed: true, is_pinned: false, ..now };
            }
            Query::AddManifest(at) if !now.is_fenced => next.now.manifests[at] = true,
            Query::Fence => next.now.is_fenced = true,
            Query::CatchUp => next.lagging = now,
            Query::Lookup { fails } => next.response = self.lookup(state, fails),
            Query::Delete => {
                let seen = next.response.take()?;
                let is_over = if self.0 == Mutation::LaterEpoch { now.is_epoch_over } else { seen.is_epoch_over };
                next.is_deleted |= is_over && !seen.is_pinned && !seen.is_committed;
            }
            Query::Page if now.is_fenced && !state.is_settled => self.page(&mut next),
            _ => return None,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(ORPHAN, |_, state: &QueryState| !(state.is_deleted && state.now.is_committed)),
            Property::always(SETTLED, |_, state: &QueryState| {
                let is_lacking = |at: usize| IS_IN_SLOT[at] && state.now.manifests[at] && !state.filled[at];
                !state.is_settled || !(0..IS_IN_SLOT.len()).any(is_lacking)
            }),
            Property::sometimes("an orphan is deleted", |_, state: &QueryState| state.is_deleted),
            Property::sometimes("a slot settles", |_, state: &QueryState| state.is_settled),
        ]
    }
}

const ORIGINAL: usize = 0;
const FORK: usize = 1;
const EPOCH_MAX: u8 = 2;
const COUNTER_MAX: u8 = 2;

/// The origin of the second history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    /// The fork is valid and has a higher generation. The lost voters keep running.
    TakeOver,
    /// Old images run by mistake, in the same generation. The original is valid, but stopped.
    Restore,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Object {
    #[default]
    Absent,
    Live,
    Retired,
}

/// The newest state of one history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Metadata {
    generation: u8,
    epoch: u8,
    /// The counter of node 0. The counter of node 1 would be independent of it, and is omitted.
    counter: u8,
    /// The node that has the slot. The slot moves once, so this is also the version of the table.
    slot: usize,
    object: Object,
    is_doubted: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Node {
    generation: u8,
    counter: u8,
    has_shard: bool,
    /// The slot in the published table, or `None` while the node is stopped.
    table: Option<usize>,
    /// The history of the last refresh. Only the properties depend on it.
    follows: usize,
    /// Whether the node has heard of the take-over, or has raised its counter since the image.
    is_protected: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    histories: [Metadata; 2],
    is_copied: bool,
    is_forked: bool,
    nodes: [Node; 2],
    /// The intent epoch of the only write.
    written_in: Option<u8>,
    violated: Option<&'static str>,
}

/// The arguments are a history and a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Action {
    Copy,
    Fork,
    Advance(usize),
    Write(usize),
    Retire(usize),
    Move(usize),
    Raise { history: usize, crashes: bool },
    Start(usize, usize),
    Search(usize, usize),
    Free(usize, usize),
}

struct Histories {
    mutation: Mutation,
    cause: Cause,
}

impl Histories {
    fn valid(&self, state: &State) -> usize {
        if state.is_forked && self.cause == Cause::TakeOver { FORK } else { ORIGINAL }
    }

    /// Delivers a message of `generation` to `node`, and returns whether the node accepts it. The mutation `unfenced`
    /// removes the generation from the message.
    fn deliver(&self, node: &mut Node, generation: u8, unfenced: Option<Mutation>) -> bool {
        node.is_protected |= 0 < generation;
        if unfenced == Some(self.mutation) || generation == node.generation {
            return true;
        }
        if node.generation < generation {
            node.generation = generation;
            node.counter = if self.mutation == Mutation::KeepCounter { node.counter } else { 0 };
            node.table = node.table.filter(|_| self.mutation == Mutation::NoRestart);
        }
        false
    }

    /// Returns whether `node` accepts the generation and the counter of `history`. A lower counter stops it.
    fn accepts(&self, state: &mut State, history: usize, node: usize) -> bool {
        let (metadata, is_valid) = (state.histories[history], history == self.valid(state));
        let node = &mut state.nodes[node];
        let unfenced = (metadata.generation < node.generation).then_some(Mutation::AcceptLowerGeneration);
        if !self.deliver(node, metadata.generation, unfenced) {
            return false;
        }
        let is_ignored = matches!(self.mutation, Mutation::AcceptLowerCounter | Mutation::AcceptLowerGeneration);
        if metadata.counter < node.counter && !is_ignored {
            node.table = None;
            state.violated = is_valid.then_some(REFUSED);
            return false;
        }
        true
    }

    /// Refreshes the cluster state, and returns whether the node may use it.
    fn refresh(&self, state: &mut State, history: usize, node: usize) -> bool {
        let Some(table) = state.nodes[node].table else { return false };
        if !self.accepts(state, history, node) {
            return false;
        }
        let (slot, node) = (state.histories[history].slot, &mut state.nodes[node]);
        let keeps_running = matches!(self.mutation, Mutation::KeepNewerTable | Mutation::NoRestart);
        node.table = (table <= slot || keeps_running).then_some(table.max(slot));
        node.follows = history;
        node.table.is_some()
    }

    /// Raises the counter of node 0 and stores it. A crash happens between the two steps.
    fn raise(&self, state: &mut State, history: usize, crashes: bool) -> Option<()> {
        let counter = state.histories[history].counter.max(state.nodes[0].counter) + 1;
        (counter <= COUNTER_MAX).then_some(())?;
        let stores_first = self.mutation == Mutation::StoreFirst;
        if !crashes || !stores_first {
            state.histories[history].counter = counter;
        }
        if !crashes || stores_first {
            state.nodes[0].counter = counter;
        }
        state.nodes[0].table = state.nodes[0].table.filter(|_| !crashes);
        state.nodes[0].is_protected |= self.cause == Cause::Restore && state.is_copied && !state.is_forked && !crashes;
        Some(())
    }

    fn start(&self, state: &mut State, history: usize, node: usize) -> Option<()> {
        state.nodes[node].table = None;
        if self.mutation == Mutation::VolatileGeneration {
            state.nodes[node].generation = state.histories[history].generation;
            state.nodes[node].counter = 0;
        }
        if self.accepts(state, history, node) {
            if node == 0 {
                self.raise(state, history, false)?;
            }
            let (metadata, node) = (&mut state.histories[history], &mut state.nodes[node]);
            (node.table, node.follows) = (Some(metadata.slot), history);
            metadata.is_doubted |= node.has_shard && Some(metadata.epoch) < state.written_in;
        }
        Some(())
    }

    /// Returns whether the other node confirms to `node` that it has the shard.
    fn is_confirmed(&self, state: &mut State, node: usize) -> bool {
        let (caller, callee) = (state.nodes[node], state.nodes[1 - node]);
        let unfenced = Some(Mutation::UnfencedLookup);
        callee.table.is_some()
            && (self.deliver(&mut state.nodes[1 - node], caller.generation, unfenced)
                & self.deliver(&mut state.nodes[node], callee.generation, unfenced))
            && callee.has_shard
    }

    fn search(&self, state: &mut State, history: usize, node: usize) {
        let metadata = state.histories[history];
        let is_usable = if self.mutation == Mutation::NoRefresh {
            self.deliver(&mut state.nodes[node], metadata.generation, None)
        } else {
            self.refresh(state, history, node)
        };
        if !is_usable || !state.nodes[node].has_shard {
            return;
        }
        state.histories[history].is_doubted |= Some(metadata.epoch) < state.written_in;
        let is_garbage = match metadata.object {
            _ if state.histories[history].is_doubted => false,
            Object::Live => state.nodes[node].table != Some(node) && self.is_confirmed(state, node),
            Object::Absent | Object::Retired => state.written_in < Some(metadata.epoch),
        };
        if is_garbage {
            self.delete(state, node);
            if metadata.object == Object::Live && metadata.slot == node {
                state.violated = Some(STRAY);
            }
        }
    }

    fn delete(&self, state: &mut State, node: usize) {
        let (valid, before) = (state.histories[self.valid(state)], state.nodes[node]);
        state.nodes[node].has_shard = false;
        if before.has_shard && before.is_protected && valid.object == Object::Live && valid.slot == node {
            state.violated = Some(LOST);
        }
    }

    /// Performs a shard call from `history`, and returns whether `node` accepts it.
    fn call(&self, state: &mut State, history: usize, node: usize, unfenced: Mutation) -> bool {
        let (generation, node) = (state.histories[history].generation, &mut state.nodes[node]);
        node.table.is_some() && self.deliver(node, generation, Some(unfenced))
    }
}

impl Model for Histories {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State { nodes: [Node { table: Some(0), ..Node::default() }; 2], ..State::default() }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let running: &[usize] = match (state.is_forked, self.cause) {
            _ if state.violated.is_some() => return,
            (false, _) => &[ORIGINAL],
            (true, Cause::TakeOver) => &[ORIGINAL, FORK],
            (true, Cause::Restore) => &[FORK],
        };
        actions.extend((!state.is_forked).then_some(if state.is_copied { Action::Fork } else { Action::Copy }));
        for &history in running {
            let metadata = state.histories[history];
            actions.extend((metadata.epoch < EPOCH_MAX).then_some(Action::Advance(history)));
            actions.extend(state.written_in.is_none().then_some(Action::Write(history)));
            if metadata.object == Object::Live {
                actions.push(Action::Retire(history));
                actions.extend((metadata.slot == 0).then_some(Action::Move(history)));
            }
            if state.nodes[0].table.is_some() {
                actions.extend([false, true].map(|crashes| Action::Raise { history, crashes }));
            }
            for (node, Node { table, follows, .. }) in state.nodes.into_iter().enumerate() {
                actions.push(Action::Start(history, node));
                actions.extend(table.map(|_| Action::Search(history, node)));
                let is_checked = self.cause == Cause::TakeOver || follows == history;
                if metadata.object == Object::Retired && !metadata.is_doubted && is_checked {
                    actions.push(Action::Free(history, node));
                }
            }
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Copy => (next.histories[FORK], next.is_copied) = (state.histories[ORIGINAL], true),
            Action::Fork => {
                next.is_forked = true;
                next.histories[FORK].generation += u8::from(self.cause == Cause::TakeOver);
            }
            Action::Advance(history) => next.histories[history].epoch += 1,
            Action::Write(history) => {
                if self.call(&mut next, history, 0, Mutation::UnfencedAppend) {
                    (next.nodes[0].has_shard, next.written_in) = (true, Some(state.histories[history].epoch));
                    next.histories[history].object = Object::Live;
                }
            }
            Action::Retire(history) => next.histories[history].object = Object::Retired,
            Action::Move(history) => {
                if self.refresh(&mut next, history, 1) {
                    (next.nodes[1].has_shard, next.nodes[1].table) = (true, Some(1));
                    next.histories[history].slot = 1;
                }
            }
            Action::Raise { history, crashes } => {
                let is_blind = self.mutation == Mutation::BlindRaise && self.cause == Cause::Restore;
                if is_blind || self.accepts(&mut next, history, 0) {
                    self.raise(&mut next, history, crashes)?;
                }
            }
            Action::Start(history, node) => self.start(&mut next, history, node)?,
            Action::Search(history, node) => self.search(&mut next, history, node),
            Action::Free(history, node) => {
                if self.call(&mut next, history, node, Mutation::UnfencedDeletion) {
                    self.delete(&mut next, node);
                }
            }
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(LOST, |_, state: &State| state.violated != Some(LOST)),
            Property::always(STRAY, |_, state: &State| state.violated != Some(STRAY)),
            Property::always(REFUSED, |_, state: &State| state.violated != Some(REFUSED)),
            Property::sometimes("the fork raises a doubt", |_, state: &State| state.histories[FORK].is_doubted),
            Property::sometimes("a stray of the fork is deleted", |_, state: &State| {
                let (fork, [source, target]) = (state.histories[FORK], state.nodes);
                fork.object == Object::Live && source.follows == FORK && !source.has_shard && target.has_shard
            }),
        ]
    }
}

#[test]
fn queries_of_one_history_lose_nothing() {
    check_holds("queries", Queries(Mutation::None));
}

#[test]
fn a_second_history_deletes_nothing_of_the_valid_one() {
    for cause in [Cause::TakeOver, Cause::Restore] {
        check_holds(&format!("{cause:?}"), Histories { mutation: Mutation::None, cause });
    }
}

#[test]
fn every_rule_of_a_query_is_needed() {
    for (mutation, violated) in [
        (Mutation::OutsideIsAbsent, ORPHAN),
        (Mutation::FailureIsAbsent, ORPHAN),
        (Mutation::OmitPins, ORPHAN),
        (Mutation::LaterEpoch, ORPHAN),
        (Mutation::NoReadIndex, SETTLED),
        (Mutation::EmptyPageEnds, SETTLED),
        (Mutation::IgnoreSplit, SETTLED),
    ] {
        check_fails(&format!("{mutation:?}"), Queries(mutation), violated);
    }
}

#[test]
fn every_rule_of_following_one_history_is_needed() {
    for (mutation, cause, violated) in [
        (Mutation::VolatileGeneration, Cause::TakeOver, LOST),
        (Mutation::AcceptLowerGeneration, Cause::TakeOver, LOST),
        (Mutation::UnfencedAppend, Cause::TakeOver, LOST),
        (Mutation::UnfencedLookup, Cause::TakeOver, LOST),
        (Mutation::UnfencedDeletion, Cause::TakeOver, LOST),
        (Mutation::NoRestart, Cause::TakeOver, STRAY),
        (Mutation::KeepCounter, Cause::TakeOver, REFUSED),
        (Mutation::NoRefresh, Cause::Restore, LOST),
        (Mutation::KeepNewerTable, Cause::Restore, STRAY),
        (Mutation::AcceptLowerCounter, Cause::Restore, LOST),
        (Mutation::BlindRaise, Cause::Restore, LOST),
        (Mutation::StoreFirst, Cause::Restore, REFUSED),
    ] {
        check_fails(&format!("{mutation:?}"), Histories { mutation, cause }, violated);
    }
}
