//! Models the rules of decision 0067: commits, sweeps, drops and purges at one table location, and bucket restores.
//!
//! `tables/src/attempt.rs` and `meta/src/apply/change.rs` implement the steps. `tables/src/maintenance/` sweeps.
//!
//! | step | meaning |
//! |---|---|
//! | [`Action::Upload`] | a client writes a file, which may be swept at once |
//! | [`Action::Read`] | an attempt reads the table's record and the bucket's epoch |
//! | [`Action::Plan`] | it checks or lists files in a later state, and proposes its command (rules 3 and 7) |
//! | [`Action::Apply`] | the state machine checks the command's conditions and applies it (rules 4 to 6) |
//! | [`Action::Snapshot`], [`Action::Restore`] | a restore saves the state that it replaces, so the next one undoes it |
//!
//! A sweep lists and marks files long before its attempts, so it may propose any unreferenced files, or none. Snapshot
//! expiry is a commit that references fewer files.
//!
//! The record and the claim of the location are one value. Paths, namespaces and responses are not modeled.

use stateright::{Model, Property};

use super::{check_fails, check_holds, is_long_run};

/// A set of files, with one bit for each.
type Files = u8;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Record {
    Absent,
    Table { referenced: Files, nonce: u8 },
    Purging { nonce: u8 },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Bucket {
    files: Files,
    record: Record,
    /// The count in the log of vacated locations (decision 0067).
    vacated_count: u8,
}

/// The record, the epoch and the log's count that an attempt has read. Only one that finds no claim reads the log.
type Condition = (Record, u8, Option<u8>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Change {
    /// Creates, registers or updates the table, so that it references these files.
    Commit(Files),
    Sweep(Files),
    Drop,
    MarkForPurge,
    Purge(Files),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Attempt {
    Idle,
    Reading(Condition),
    Proposed(Condition, Change),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    first: Record,
    bucket: Bucket,
    snapshot: Option<Bucket>,
    epoch: u8,
    nonce_last: u8,
    attempts: [Attempt; 2],
    uploads_left: Files,
    attempts_left: u8,
    restores_left: u8,
    has_lost_update: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Action {
    Upload(Files),
    Read(usize),
    Plan(usize, Condition, Change),
    Apply(usize, Condition, Change),
    Snapshot,
    Restore(Bucket),
}

/// A protocol rule to disable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mutation {
    None,
    /// A commit does not check that its new files exist.
    TrustFiles,
    CommitUnconditionally,
    SweepUnconditionally,
    PurgeUnconditionally,
    SweepKeepsNonce,
    /// A sweep does not mark the files of the commits that followed its start.
    SweepKeepsOldMarks,
    RestoreKeepsEpoch,
    /// The removal of a claim does not enter the log of vacated locations.
    RemovalIsNotLogged,
}

#[derive(Clone)]
struct Catalog {
    mutation: Mutation,
    /// All files of the scope.
    files: Files,
}

impl Record {
    fn referenced(self) -> Files {
        if let Self::Table { referenced, .. } = self { referenced } else { 0 }
    }
}

impl State {
    fn condition(&self) -> Condition {
        let Bucket { record, vacated_count, .. } = self.bucket;
        (record, self.epoch, (record == Record::Absent).then_some(vacated_count))
    }
}

impl Catalog {
    /// Returns the changes that an attempt may propose, if it has read `record` and now finds the files `present`.
    /// `first` is the initial record.
    fn plans(&self, first: Record, record: Record, present: Files) -> Vec<Change> {
        let accepted = if self.mutation == Mutation::TrustFiles { self.files } else { present | record.referenced() };
        let commits = (0..=self.files).filter(|files| files & !accepted == 0).map(Change::Commit);
        match record {
            Record::Absent => commits.collect(),
            Record::Table { referenced, .. } => {
                let marked =
                    if self.mutation == Mutation::SweepKeepsOldMarks { first.referenced() } else { referenced };
                let sweeps = (0..=self.files).filter(|files| files & marked == 0).map(Change::Sweep);
                commits.chain(sweeps).chain([Change::Drop, Change::MarkForPurge]).collect()
            }
            Record::Purging { .. } => vec![Change::Purge(present), Change::Drop],
        }
    }

    fn apply(&self, state: &mut State, condition: Condition, change: Change) {
        let is_unconditional = matches!(
            (self.mutation, change),
            (Mutation::CommitUnconditionally, Change::Commit(_))
                | (Mutation::SweepUnconditionally, Change::Sweep(_))
                | (Mutation::PurgeUnconditionally, Change::Purge(_))
        );
        let record = state.bucket.record;
        if condition != state.condition() && !is_unconditional {
            return;
        }
        state.nonce_last += 1;
        let nonce = state.nonce_last;
        state.bucket.record = match change {
            Change::Commit(referenced) => {
                state.has_lost_update |= record.referenced() != condition.0.referenced();
                Record::Table { referenced, nonce }
            }
            Change::Sweep(files) | Change::Purge(files) => {
                state.bucket.files &= !files;
                match record {
                    Record::Table { referenced, .. } if self.mutation != Mutation::SweepKeepsNonce => {
                        Record::Table { referenced, nonce }
                    }
                    Record::Purging { .. } => Record::Purging { nonce },
                    unchanged => unchanged,
                }
            }
            Change::MarkForPurge => Record::Purging { nonce },
            Change::Drop => {
                state.bucket.vacated_count += u8::from(self.mutation != Mutation::RemovalIsNotLogged);
                Record::Absent
            }
        };
    }
}

impl Model for Catalog {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let start = |record: Record| State {
            first: record,
            bucket: Bucket { files: record.referenced(), record, vacated_count: 0 },
            snapshot: None,
            epoch: 0,
            nonce_last: 0,
            attempts: [Attempt::Idle; 2],
            uploads_left: self.files & !record.referenced(),
            attempts_left: 4,
            restores_left: 2,
            has_lost_update: false,
        };
        vec![start(Record::Absent), start(Record::Table { referenced: 1, nonce: 0 })]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let files = (0..Files::BITS).map(|bit| 1 << bit);
        actions.extend(files.filter(|file| state.uploads_left & file != 0).map(Action::Upload));
        for (index, attempt) in state.attempts.into_iter().enumerate() {
            match attempt {
                Attempt::Idle => actions.extend((0 < state.attempts_left).then_some(Action::Read(index))),
                Attempt::Reading(condition) => {
                    let changes = self.plans(state.first, condition.0, state.bucket.files);
                    actions.extend(changes.into_iter().map(|change| Action::Plan(index, condition, change)));
                }
                Attempt::Proposed(condition, change) => actions.push(Action::Apply(index, condition, change)),
            }
        }
        if 0 < state.restores_left {
            actions.push(state.snapshot.map_or(Action::Snapshot, Action::Restore));
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Upload(file) => {
                next.uploads_left &= !file;
                next.bucket.files |= file;
            }
            Action::Read(index) => {
                next.attempts_left -= 1;
                next.attempts[index] = Attempt::Reading(state.condition());
            }
            Action::Plan(index, condition, change) => next.attempts[index] = Attempt::Proposed(condition, change),
            Action::Apply(index, condition, change) => {
                next.attempts[index] = Attempt::Idle;
                self.apply(&mut next, condition, change);
            }
            Action::Snapshot => next.snapshot = Some(state.bucket),
            Action::Restore(snapshot) => {
                next.restores_left -= 1;
                next.epoch += u8::from(self.mutation != Mutation::RestoreKeepsEpoch);
                (next.bucket, next.snapshot) = (snapshot, (0 < next.restores_left).then_some(state.bucket));
            }
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(COMPLETE, |_, state: &State| state.bucket.record.referenced() & !state.bucket.files == 0),
            Property::always(SERIAL, |_, state: &State| !state.has_lost_update),
            Property::sometimes("a file is deleted", |catalog: &Self, state: &State| {
                state.epoch == 0 && state.bucket.files | state.uploads_left != catalog.files
            }),
        ]
    }
}

const COMPLETE: &str = "every referenced file exists";
const SERIAL: &str = "a commit replaces only the state that it has read";

#[test]
fn a_table_keeps_its_files_and_commits() {
    check_holds("table catalog", Catalog { mutation: Mutation::None, files: if is_long_run() { 0b111 } else { 0b1 } });
}

#[test]
fn every_modeled_rule_of_the_catalog_is_needed() {
    for (mutation, violated) in [
        (Mutation::TrustFiles, COMPLETE),
        (Mutation::CommitUnconditionally, SERIAL),
        (Mutation::SweepUnconditionally, COMPLETE),
        (Mutation::PurgeUnconditionally, COMPLETE),
        (Mutation::SweepKeepsNonce, COMPLETE),
        (Mutation::SweepKeepsOldMarks, COMPLETE),
        (Mutation::RestoreKeepsEpoch, COMPLETE),
        (Mutation::RemovalIsNotLogged, COMPLETE),
    ] {
        check_fails(&format!("{mutation:?}"), Catalog { mutation, files: 0b1 }, violated);
    }
}
