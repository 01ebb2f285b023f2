//! Tests of commands that depend on the records that their proposer has read.

use super::fixture::Fixture;
use crate::command::{Command, DocumentState, EtagCondition, PutObject, ReadSet, SetDocument};
use crate::keys;
use crate::outcome::Refusal;
use crate::view::{TreeId, View};

fn set(fixture: &mut Fixture, name: &str, value: Option<&str>) {
    let set = SetDocument { name: name.to_owned(), expected: DocumentState::Any, value: value.map(Vec::from) };
    fixture.apply(Command::SetDocument(set)).unwrap();
}

/// Guards `put` by the documents `present` and `absent`.
fn guarded(fixture: &mut Fixture, put: PutObject) -> Command {
    set(fixture, "present", Some("old"));
    let mut reads = ReadSet::default();
    for key in ["present", "absent"].map(keys::document) {
        assert!(reads.add(TreeId::Internal, &key, fixture.view.get(TreeId::Internal, &key).unwrap().as_deref()));
    }
    Command::PutObject(Box::new(put)).guarded_by(reads.into_guard())
}

#[test]
fn only_a_change_of_a_record_that_was_read_refuses_the_command() {
    for (name, value, holds) in [
        ("other", Some(""), true),
        ("present", Some("new"), false),
        ("present", None, false),
        ("absent", Some(""), false),
    ] {
        let mut fixture = Fixture::new();
        let put = fixture.inline("key", "body");
        let put = guarded(&mut fixture, put);
        set(&mut fixture, name, value);
        assert_eq!(fixture.apply(put).err(), (!holds).then_some(Refusal::GuardFailed), "{name} {value:?}");
        assert_eq!(fixture.object("key").is_some(), holds);
    }
}

#[test]
fn a_failed_guard_hides_other_refusals_and_can_hold_again() {
    let mut fixture = Fixture::new();
    let mut put = fixture.inline("key", "body");
    put.precondition.if_match = Some(EtagCondition::Any);
    let put = guarded(&mut fixture, put);
    set(&mut fixture, "absent", Some(""));
    assert_eq!(fixture.refusal(put.clone()), Refusal::GuardFailed);
    set(&mut fixture, "absent", None);
    assert_eq!(fixture.refusal(put), Refusal::NoSuchKey);
    assert!(Refusal::GuardFailed.may_be_lifted());
}

#[test]
fn a_replay_gets_its_result_although_its_guard_fails() {
    let mut fixture = Fixture::new();
    let put = fixture.inline("key", "body");
    let put = guarded(&mut fixture, put);
    let reply = fixture.apply(put.clone()).unwrap();
    set(&mut fixture, "present", None);
    assert_eq!(fixture.apply(put), Ok(reply));
}

#[test]
fn a_read_set_reports_a_second_result_for_a_key_and_its_size() {
    let mut reads = ReadSet::default();
    assert!(reads.add(TreeId::Catalog, b"key", None) && reads.add(TreeId::Catalog, b"key", None));
    assert!(!reads.add(TreeId::Catalog, b"key", Some(&[])));
    assert!(reads.fits_in_command());
    assert!(reads.add(TreeId::Internal, b"key", Some(&[0; 32 << 10])) && !reads.fits_in_command());
}
