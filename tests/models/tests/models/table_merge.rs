//! A merge of one table, interleaved with commits, maintenance, drops, purges and crashes (decision 0069).
//!
//! A restore is a merge in which the source wins. The operations of the target are single steps here, because
//! `table_catalog` shows that they are serializable. Sets of files are bit masks.

use stateright::{Model, Property};

use crate::{check_fails, check_holds, is_long_run};

/// The file that both sides have inherited, and those that the source and the target add.
const INHERITED: u8 = 0b001;
const OF_SOURCE: u8 = 0b010;
const OF_TARGET: u8 = 0b100;

const BASE: Record = Record::Table { commit: 0, files: INHERITED };
const SOURCE: Record = Record::Table { commit: u8::MAX, files: INHERITED | OF_SOURCE };

#[derive(Clone, Copy, Debug, PartialEq)]
enum Mutation {
    None,
    MaintenanceIsChange,
    CopyOnlyAdded,
    TrustEarlierCopies,
    IgnoreRecord,
    IgnoreEpoch,
    IgnoreUndo,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Record {
    Absent,
    Purging,
    Table { commit: u8, files: u8 },
}

/// The records of the target. An absent record has the nonce 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Catalog {
    record: Record,
    nonce: u8,
    epoch: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct State {
    catalog: Catalog,
    files: u8,
    changes_left: u8,
    /// The catalog as the merge's request has read it, and the files that it must still copy once it has compared them.
    request: Option<(Catalog, Option<u8>)>,
    copied: u8,
    undo: Option<Record>,
    violation: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    /// A client or maintenance leaves this record and these files.
    Change(Record, u8),
    Merge,
    EndRequest,
    Crash,
}

struct Merge {
    mutation: Mutation,
    source_wins: bool,
}

impl Record {
    fn commit(self) -> Option<u8> {
        if let Self::Table { commit, .. } = self { Some(commit) } else { None }
    }

    fn files(self) -> u8 {
        if let Self::Table { files, .. } = self { files } else { 0 }
    }
}

impl Merge {
    /// `Decision::make`.
    fn decide(&self, state: &mut State) {
        let record = state.catalog.record;
        let has_commits = record.commit() != BASE.commit();
        let has_changed = if self.mutation == Mutation::MaintenanceIsChange { record != BASE } else { has_commits };
        if has_changed && !self.source_wins {
            state.violation = state.violation.or((!has_commits).then_some(CONFLICTS));
        } else if record != Record::Purging && record.commit() != SOURCE.commit() {
            state.request = Some((state.catalog, None));
        }
    }

    /// `files::find`.
    fn missing(&self, state: &State) -> u8 {
        let skipped = match self.mutation {
            Mutation::CopyOnlyAdded => INHERITED,
            Mutation::TrustEarlierCopies => state.copied,
            _ => 0,
        };
        SOURCE.files() & !state.files & !skipped
    }

    /// `Catalog::can_undo` and `Catalog::commit_transfer`.
    fn commit(&self, state: &mut State, read: Catalog, undo: Record) {
        let now = state.catalog;
        state.request = None;
        if (read.nonce == now.nonce || self.mutation == Mutation::IgnoreRecord)
            && (read.epoch == now.epoch || self.mutation == Mutation::IgnoreEpoch)
            && (read.record.commit().is_none_or(|it| Some(it) == undo.commit())
                || self.mutation == Mutation::IgnoreUndo)
        {
            let saved = if self.source_wins { undo } else { BASE };
            if now.record.commit().is_some_and(|it| Some(it) != saved.commit()) {
                state.violation = Some(KEPT);
            }
            state.catalog = Catalog { record: SOURCE, nonce: u8::MAX, epoch: now.epoch + 1 };
        }
    }
}

impl Model for Merge {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let (catalog, changes_left) =
            (Catalog { record: BASE, nonce: u8::MAX, epoch: 0 }, if is_long_run() { 8 } else { 4 });
        vec![State { catalog, files: INHERITED, changes_left, request: None, copied: 0, undo: None, violation: None }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        actions.extend([Action::Merge, Action::EndRequest, Action::Crash]);
        let (record, stored) = (state.catalog.record, state.files);
        let appended = Record::Table { commit: state.changes_left, files: record.files() | OF_TARGET };
        let append = Action::Change(appended, stored | OF_TARGET);
        match record {
            Record::Absent => actions.push(append),
            Record::Purging => actions.push(Action::Change(Record::Absent, 0)),
            Record::Table { commit, files } => {
                let expire = Action::Change(Record::Table { commit, files: files & !INHERITED }, stored);
                actions.extend([append, expire, Action::Change(record, stored & files)]);
                actions.extend([Record::Absent, Record::Purging].map(|dropped| Action::Change(dropped, stored)));
            }
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = *state;
        match (action, state.request, state.undo) {
            (Action::Change(record, files), ..) => {
                (next.changes_left, next.files) = (state.changes_left.checked_sub(1)?, files);
                let (nonce, ended) = if record == Record::Absent { (0, 1) } else { (state.changes_left, 0) };
                next.catalog = Catalog { record, nonce, epoch: state.catalog.epoch + ended };
            }
            (Action::EndRequest, ..) => next.request = None,
            (Action::Crash, ..) => (next.request, next.undo, next.copied) = (None, None, 0),
            (Action::Merge, None, _) => self.decide(&mut next),
            (Action::Merge, Some((read, None)), _) => next.request = Some((read, Some(self.missing(state)))),
            (Action::Merge, _, None) => next.undo = Some(state.catalog.record),
            (Action::Merge, Some((read, Some(0))), Some(undo)) => self.commit(&mut next, read, undo),
            (Action::Merge, Some((read, Some(missing))), _) => {
                let file = 1 << missing.trailing_zeros();
                (next.files, next.copied) = (state.files | file, state.copied | file);
                next.request = Some((read, Some(missing & !file)));
            }
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(COMPLETE, |_, state: &State| state.catalog.record.files() & !state.files == 0),
            Property::always(KEPT, |_, state: &State| state.violation != Some(KEPT)),
            Property::always(CONFLICTS, |_, state: &State| state.violation != Some(CONFLICTS)),
            Property::sometimes("a swept file returns", |_, state: &State| {
                state.catalog.record == SOURCE && state.copied & INHERITED != 0
            }),
        ]
    }
}

const COMPLETE: &str = "every referenced file exists";
const KEPT: &str = "a commit is replaced only on request, and only if the undo snapshot has it";
const CONFLICTS: &str = "only clients cause conflicts";

#[test]
fn a_merge_loses_no_file_and_no_commit() {
    for source_wins in [false, true] {
        check_holds("table merge", Merge { mutation: Mutation::None, source_wins });
    }
}

#[test]
fn every_modeled_rule_of_a_merge_is_needed() {
    for (mutation, source_wins, violated) in [
        (Mutation::MaintenanceIsChange, false, CONFLICTS),
        (Mutation::CopyOnlyAdded, false, COMPLETE),
        (Mutation::TrustEarlierCopies, false, COMPLETE),
        (Mutation::IgnoreRecord, false, KEPT),
        (Mutation::IgnoreEpoch, true, COMPLETE),
        (Mutation::IgnoreUndo, true, KEPT),
    ] {
        check_fails(&format!("{mutation:?}"), Merge { mutation, source_wins }, violated);
    }
}
