//! Models the erasure of one removed disk (decision 0039), beside an operator who adds it again or restores an image.
//!
//! | step | implementation |
//! |---|---|
//! | [`Action::Remove`] | `Cluster::remove_disk`, for a drained disk or an absent one that objects still need |
//! | [`Action::Add`] | `Cluster::add_disk` on any node, which opens the disk under its lock |
//! | [`Action::Record`] | a new epoch reaches the open disk |
//! | [`Action::Leave`] | `Monitor::forget_removed` on a storage node |
//! | [`Action::Upgrade`] | `upgrade finish`, after which release 0.8 cannot run on this metadata |
//! | [`Action::Restore`] | the nodes restart on an image of the metadata, with or without a doubt |
//! | [`Action::Erase`] | the next step of `Monitor::erase` |
//!
//! A restored image is recognized only through a doubt or through the disk's record. The model therefore protects the
//! shards of the lost metadata only if one of them exists. A storage node has a mark instead of epochs. It protects
//! them if the disk was in use, and was added after the image. Release 0.8 writes no mark. The node file
//! that another node writes counts as a mark.

use stateright::{Model, Property};

use super::{check_fails, check_holds};

/// The highest epoch.
const EPOCH_MAX: u8 = 2;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Metadata {
    is_removed: bool,
    needs_shards: bool,
    has_doubt: bool,
    is_upgraded: bool,
    marks_reuse: bool,
    epoch: u8,
}

/// The last finished step of the erasure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Step {
    #[default]
    None,
    Locked,
    Checked(Metadata),
    Bequeathed(Metadata),
    SecretsErased(Metadata),
    ShardsErased,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    metadata: Metadata,
    /// The state of the erasing node, which can lag.
    view: Metadata,
    image: Option<Metadata>,
    is_restored: bool,
    is_open: bool,
    is_storage_node: bool,
    disk_epoch: u8,
    is_marked: bool,
    /// Whether the node has seen the disk in use since its start.
    is_listed: bool,
    /// Whether the node has seen the removal since its start.
    is_released: bool,
    has_shards: bool,
    /// Whether the disk has its key file, of which no other disk has a copy at first.
    has_key: bool,
    heir_has_key: bool,
    step: Step,
    is_reported: bool,
    /// Whether the lost metadata needs the shards, and the evidence of that loss still exists.
    is_protected: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Action {
    Write,
    Rebuild,
    Remove,
    Add,
    AddWithoutMark,
    Upgrade,
    Record,
    Leave,
    CatchUp,
    TakeImage,
    Restore { has_doubt: bool },
    Crash,
    Erase,
}

/// A protocol rule to disable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mutation {
    None,
    NoLock,
    LaggingRead,
    IgnoresDoubt,
    IgnoresLaterUse,
    IgnoresMark,
    TrustsEveryRemoval,
    TrustsPresentLevel,
    UnmarksUnlisted,
    NoHeir,
    IgnoresNeed,
    ReportsEarly,
    ReportOutlivesAddition,
}

struct Erasure(Mutation);

impl Erasure {
    fn erase(&self, state: &mut State) -> Step {
        match state.step {
            Step::None if state.view.is_removed && !state.is_open => Step::Locked,
            Step::None => Step::None,
            Step::Locked => {
                let read = if self.0 == Mutation::LaggingRead { state.view } else { state.metadata };
                let has_doubt = read.has_doubt && self.0 != Mutation::IgnoresDoubt;
                let is_later = read.epoch < state.disk_epoch && self.0 != Mutation::IgnoresLaterUse;
                let is_later = is_later || state.is_marked && self.0 != Mutation::IgnoresMark;
                let is_trusted = match self.0 {
                    Mutation::TrustsEveryRemoval => true,
                    Mutation::TrustsPresentLevel => read.is_upgraded,
                    _ => read.marks_reuse || state.is_released,
                };
                let is_later = is_later || state.is_storage_node && !is_trusted;
                if read.is_removed && !has_doubt && !is_later { Step::Checked(read) } else { Step::None }
            }
            Step::Checked(read) => {
                state.heir_has_key |= state.has_key && self.0 != Mutation::NoHeir;
                Step::Bequeathed(read)
            }
            Step::Bequeathed(read) => {
                state.has_key = false;
                state.is_reported |= self.0 == Mutation::ReportsEarly;
                Step::SecretsErased(read)
            }
            Step::SecretsErased(read) if read.needs_shards && self.0 != Mutation::IgnoresNeed => Step::None,
            Step::SecretsErased(_) => {
                state.has_shards = false;
                Step::ShardsErased
            }
            Step::ShardsErased => {
                state.is_reported = true;
                Step::None
            }
        }
    }
}

impl Model for Erasure {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let state = State { is_open: true, is_listed: true, has_key: true, ..State::default() };
        vec![State { is_storage_node: true, ..state.clone() }, state]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let is_unlocked = state.step == Step::None || self.0 == Mutation::NoLock;
        // An image in which the disk is in use is the subject of garbage collection, not of the erasure.
        let is_restorable = !state.is_restored && state.image.is_some_and(|it| it.is_removed && !it.needs_shards);
        let is_addable = state.metadata.is_removed && is_unlocked && !state.is_restored;
        let possible = [
            (Action::Write, state.is_open),
            (Action::Rebuild, state.metadata.needs_shards),
            (Action::Remove, !state.metadata.is_removed),
            (Action::Add, is_addable),
            (Action::AddWithoutMark, is_addable && !state.metadata.is_upgraded),
            (Action::Upgrade, !state.metadata.is_upgraded),
            (Action::Leave, state.metadata.is_removed && (state.is_listed || self.0 == Mutation::UnmarksUnlisted)),
            (Action::Record, state.is_open && !state.is_storage_node && state.metadata.epoch < EPOCH_MAX),
            (Action::TakeImage, state.image.is_none()),
            (Action::Restore { has_doubt: false }, is_restorable),
            (Action::Restore { has_doubt: true }, is_restorable),
        ];
        actions.extend(possible.into_iter().filter_map(|(action, is_possible)| is_possible.then_some(action)));
        actions.extend([Action::CatchUp, Action::Crash, Action::Erase]);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Write => (next.has_shards, next.metadata.needs_shards) = (true, true),
            Action::Rebuild => next.metadata.needs_shards = false,
            Action::Upgrade => next.metadata.is_upgraded = true,
            Action::Remove => {
                (next.metadata.is_removed, next.is_open) = (true, false);
                next.metadata.marks_reuse = state.metadata.is_upgraded;
            }
            Action::Add | Action::AddWithoutMark => {
                (next.metadata.is_removed, next.is_open, next.has_key) = (false, true, true);
                next.is_reported &= self.0 == Mutation::ReportOutlivesAddition;
                next.is_marked |= state.is_storage_node && action == Action::Add;
                (next.metadata.marks_reuse, next.is_listed) = (false, true);
            }
            Action::Leave => (next.is_marked, next.is_listed, next.is_released) = (false, false, true),
            Action::Record => {
                next.metadata.epoch += 1;
                next.disk_epoch = next.metadata.epoch;
            }
            Action::CatchUp => next.view = state.metadata,
            Action::TakeImage => next.image = Some(state.metadata),
            Action::Restore { has_doubt } => {
                let image = Metadata { has_doubt, ..state.image? };
                let is_later = if state.is_storage_node { state.is_open } else { image.epoch < state.disk_epoch };
                (next.is_protected, next.is_listed) = (state.metadata.needs_shards && (has_doubt || is_later), false);
                (next.metadata, next.view, next.is_restored) = (image, image, true);
                (next.is_open, next.step, next.is_reported, next.is_released) = (false, Step::None, false, false);
            }
            Action::Crash => (next.step, next.is_reported, next.is_released) = (Step::None, false, false),
            Action::Erase => next.step = self.erase(&mut next),
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(NEEDED, |_, state: &State| state.has_shards || !state.metadata.needs_shards),
            Property::always(RESTORED, |_, state: &State| state.has_shards || !state.is_protected),
            Property::always(KEY, |_, state: &State| state.has_key || state.heir_has_key),
            Property::always(REPORT, |_, state: &State| !state.is_reported || !(state.has_key || state.has_shards)),
            Property::sometimes("a disk is erased", |_, state: &State| state.is_reported),
        ]
    }
}

const NEEDED: &str = "a shard that an object needs is not erased";
const RESTORED: &str = "a restored image erases no shard of the lost metadata";
const KEY: &str = "the last copy of a key is not erased";
const REPORT: &str = "a disk that is reported as erased has no key and no shard";

#[test]
fn an_erasure_loses_nothing_and_leaves_nothing() {
    check_holds("erasure", Erasure(Mutation::None));
}

#[test]
fn every_rule_of_an_erasure_is_needed() {
    for (mutation, violated) in [
        (Mutation::NoLock, NEEDED),
        (Mutation::LaggingRead, NEEDED),
        (Mutation::IgnoresDoubt, RESTORED),
        (Mutation::IgnoresLaterUse, RESTORED),
        (Mutation::IgnoresMark, RESTORED),
        (Mutation::TrustsEveryRemoval, RESTORED),
        (Mutation::TrustsPresentLevel, RESTORED),
        (Mutation::UnmarksUnlisted, RESTORED),
        (Mutation::NoHeir, KEY),
        (Mutation::IgnoresNeed, NEEDED),
        (Mutation::ReportsEarly, REPORT),
        (Mutation::ReportOutlivesAddition, REPORT),
    ] {
        check_fails(&format!("{mutation:?}"), Erasure(mutation), violated);
    }
}
