//! Tests of commands that carry the result counts of their first proposal.

use super::fixture::Fixture;
use crate::command::{AbortUpload, Command, DeleteObject, DeleteVersion, EtagCondition, ResultCounts};
use crate::keys;
use crate::outcome::Refusal;
use crate::query;
use crate::record::{Governance, Record, StateRecord, VersionName};
use crate::view::{Edit, TreeId, View};

const WRITE_RING: u64 = 1 << 16;
const UPLOAD_RING: u64 = 1 << 13;

fn counted(fixture: &Fixture, command: Command) -> Command {
    command.counted_from(query::result_counts(&fixture.view).unwrap())
}

/// Advances the counters as other commands would, but evicts no result.
fn skip(fixture: &mut Fixture, counts: ResultCounts) {
    let mut state = StateRecord::decode(&fixture.view.get(TreeId::Internal, &keys::state()).unwrap().unwrap()).unwrap();
    state.write_results += counts.writes;
    state.upload_results += counts.uploads;
    fixture.view.edit(Edit::Put { tree: TreeId::Internal, key: keys::state().into(), value: state.encode() });
}

#[test]
fn a_replay_is_refused_once_its_result_has_left_the_ring() {
    let mut fixture = Fixture::new();
    let put = Command::PutObject(Box::new(fixture.inline("key", "old")));
    let put = counted(&fixture, put);
    let reply = fixture.apply(put.clone()).unwrap();
    skip(&mut fixture, ResultCounts { writes: WRITE_RING - 2, uploads: 0 });
    let later = fixture.inline("key", "later");
    fixture.put(later).unwrap();
    assert_eq!(fixture.apply(put.clone()), Ok(reply), "the result is the oldest in the ring");

    let evicting = fixture.inline("other", "");
    fixture.put(evicting).unwrap();
    assert_eq!(fixture.refusal(put), Refusal::ResultForgotten);
    assert_eq!(fixture.object("key").unwrap().size, 5);
}

#[test]
fn an_outdated_count_precedes_other_refusals_and_a_new_count_lifts_it() {
    let mut fixture = Fixture::new();
    let existing = fixture.inline("key", "old");
    fixture.put(existing).unwrap();
    let mut put = fixture.inline("key", "new");
    put.precondition.if_none_match = Some(EtagCondition::Any);
    let put = counted(&fixture, Command::PutObject(Box::new(put)));
    skip(&mut fixture, ResultCounts { writes: WRITE_RING, uploads: UPLOAD_RING + 1 });
    assert_eq!(fixture.refusal(put.clone()), Refusal::PreconditionFailed);
    skip(&mut fixture, ResultCounts { writes: 1, uploads: 0 });
    assert_eq!(fixture.refusal(put.clone()), Refusal::ResultForgotten);
    let recounted = counted(&fixture, put);
    assert_eq!(fixture.refusal(recounted), Refusal::PreconditionFailed);
}

#[test]
fn a_completion_is_limited_by_the_ring_of_uploads() {
    let mut fixture = Fixture::new();
    let upload = fixture.create_upload("key");
    let parts = fixture.put_parts("key", upload, &[(1, 100)]);
    let completion = counted(&fixture, Command::CompleteUpload(Box::new(fixture.completion("key", upload, parts))));
    skip(&mut fixture, ResultCounts { writes: 0, uploads: UPLOAD_RING + 1 });
    assert_eq!(fixture.refusal(completion.clone()), Refusal::ResultForgotten);

    let completion = counted(&fixture, completion);
    skip(&mut fixture, ResultCounts { writes: 2 * WRITE_RING, uploads: UPLOAD_RING });
    assert!(fixture.apply(completion).is_ok());
}

#[test]
fn a_command_without_a_remembered_result_is_not_counted() {
    let mut fixture = Fixture::new();
    let upload = fixture.create_upload("key");
    let abort = Command::AbortUpload(AbortUpload { bucket: fixture.bucket, key: "key".to_owned(), upload });
    assert_eq!(counted(&fixture, abort.clone()), abort);
}

#[test]
fn a_late_attempt_of_a_deletion_that_found_nothing_spares_a_newer_object() {
    let of_version = |DeleteObject { bucket, key, precondition, write_id }| {
        let (version, governance) = (VersionName::Null, Governance::Observed);
        Command::DeleteVersion(DeleteVersion { bucket, key, version, precondition, governance, write_id })
    };
    for command_of in [Command::DeleteObject, of_version] {
        let mut fixture = Fixture::new();
        let deletion = command_of(fixture.deletion("key"));
        let deletion = counted(&fixture, deletion);
        let reply = fixture.apply(deletion.clone()).unwrap();
        let newer = fixture.inline("key", "newer");
        fixture.put(newer).unwrap();
        assert_eq!(fixture.apply(deletion), Ok(reply));
        assert!(fixture.object("key").is_some());
    }
}
