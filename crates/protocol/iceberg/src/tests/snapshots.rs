//! Requirements, snapshots, logs and repeated commits.

use super::*;

fn appended(count: i64) -> Metadata {
    (1..=count).fold(table(3), |base, id| updated(&base, &append(id)))
}

#[test]
fn each_requirement_compares_its_own_value() {
    for (kind, member, right, wrong) in [
        ("table-uuid", "uuid", json!(fresh().uuid), json!("other")),
        ("ref-snapshot-id", "snapshot-id", json!(1), json!(2)),
        ("ref-snapshot-id", "snapshot-id", json!(1), json!(null)),
        ("last-assigned-field-id", "last-assigned-field-id", json!(2), json!(1)),
        ("current-schema-id", "current-schema-id", json!(0), json!(1)),
        ("last-assigned-partition-id", "last-assigned-partition-id", json!(999), json!(1000)),
        ("default-spec-id", "default-spec-id", json!(0), json!(1)),
        ("default-sort-order-id", "default-sort-order-id", json!(0), json!(1)),
    ] {
        let requirement = |value| [json!({"type": format!("assert-{kind}"), "ref": "main", member: value})];
        assert_eq!(commit(&appended(1), &requirement(right), &[]), Ok(None));
        assert_conflict(commit(&appended(1), &requirement(wrong), &[]), "Requirement failed");
    }
    assert_conflict(commit(&table(2), &[json!({"type": "assert-create"})], &[]), "table already exists");
    assert_invalid(commit(&table(2), &[json!({"type": "assert-view-uuid"})], &[]), "unknown requirement");
}

#[test]
fn invalid_updates_are_refused() {
    for (update, message) in [
        (json!({"action": "add-view-version"}), "unknown update"),
        (json!({"action": "set-location", "location": "s3://b/u"}), "cannot change"),
        (json!({"action": "assign-uuid", "uuid": fresh().uuid.replace('1', "a")}), "cannot change"),
        (json!({"action": "upgrade-format-version", "format-version": 2}), "downgrade"),
        (json!({"action": "upgrade-format-version", "format-version": 4}), "Unsupported"),
        (json!({"action": "set-current-schema", "schema-id": -1}), "added none"),
        (json!({"action": "set-properties", "updates": {"key": null}}), "expected a string"),
        (set_ref("tag", "main", 1), "must be a branch"),
        (set_ref("tag", "t", 9), "unknown snapshot"),
        (add_snapshot(1, json!({"manifest-list": "other"})), "already exists"),
        (add_snapshot(2, json!({"parent-snapshot-id": 2})), "cycle"),
        (add_snapshot(2, json!({"schema-id": 7})), "does not exist"),
        (add_snapshot(2, json!({"first-row-id": null})), "first-row-id"),
        (add_snapshot(2, json!({"added-rows": i64::MAX})), "out of range"),
    ] {
        assert_invalid(commit(&appended(1), &[], &[update]), message);
    }
    assert_eq!(commit(&table(2), &[], &[json!({"action": "set-location", "location": "s3://b/t/"})]), Ok(None));
}

#[test]
fn stale_numbers_are_conflicts_and_counters_never_fall() {
    let base = appended(2);
    assert_conflict(commit(&base, &[], &[add_snapshot(3, json!({"sequence-number": 2}))]), "sequence number");
    assert_conflict(commit(&base, &[], &[add_snapshot(3, json!({"first-row-id": 19}))]), "first-row-id");
    let replacement = add_snapshot(9, json!({"sequence-number": 1, "parent-snapshot-id": null}));
    let next = document(&updated(&base, &[replacement]));
    assert_eq!([&next["last-sequence-number"], &next["next-row-id"]], [2, 90]);
}

#[test]
fn a_repetition_succeeds_also_after_later_commits() {
    let stale = [json!({"type": "assert-ref-snapshot-id", "ref": "main", "snapshot-id": 1})];
    for base in [appended(2), appended(4), updated(&appended(2), &[set_ref("branch", "main", 1)])] {
        assert_eq!(commit(&base, &stale, &append(2)), Ok(None));
    }
}

#[test]
fn a_different_commit_with_a_stored_snapshot_is_not_acknowledged() {
    for other in [
        set_property("key", "value"),
        set_ref("tag", "t", 2),
        set_ref("branch", "main", 1),
        with(set_ref("branch", "main", 2), json!({"min-snapshots-to-keep": 5})),
        add_snapshot(4, json!({})),
        remove_snapshot(1),
    ] {
        let result = commit(&appended(3), &[], &[add_snapshot(2, json!({})), other]);
        assert!(matches!(result, Err(Error::Ambiguous(_))), "{result:?}");
    }
    let staged = updated(&appended(1), &append(2)[..1]);
    assert!(matches!(commit(&staged, &[], &append(2)), Err(Error::Ambiguous(_))));
}

#[test]
fn removing_a_snapshot_removes_its_statistics_and_the_log_before_it() {
    let file = json!({"snapshot-id": 2, "statistics-path": "path", "file-size-in-bytes": 1});
    let base = updated(&appended(3), &[json!({"action": "set-partition-statistics", "partition-statistics": file})]);
    assert_eq!(base.statistics_files(), ["path"]);
    let next = updated(&base, &[remove_snapshot(2)]);
    assert!(next.statistics_files().is_empty());
    assert_eq!(column(&next, "snapshot-log", "snapshot-id"), [3]);
}

#[test]
fn the_snapshot_log_omits_intermediate_snapshots_and_wrong_clocks() {
    let base = updated(&table(2), &[append(1), append(2)].concat());
    for millis in [0, i64::MAX] {
        let next = updated(&base, &[add_snapshot(3, json!({"timestamp-ms": millis})), set_ref("branch", "main", 3)]);
        assert_eq!(column(&next, "snapshot-log", "snapshot-id"), [2, 3]);
        assert_eq!(column(&next, "snapshot-log", "timestamp-ms"), [999_999, 1_000_000]);
    }
}

#[test]
fn the_metadata_log_has_the_configured_size() {
    for (setting, size) in [("9", 4), ("2", 2), ("0", 1)] {
        let next = updated(&appended(3), &[set_property("write.metadata.previous-versions-max", setting)]);
        assert_eq!(next.metadata_log().len(), size);
    }
}
