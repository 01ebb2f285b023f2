"""Restores and merges of tables (decision 0069)."""

import itertools
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.identities import allow, deny
from support.sites import side as running_side
from support.snapshots import call, contents, write
from support.stonecrop import wait_until
from support.tables import check_refused, fork_of, listing, maintain, merge, new_lake, outcomes, pages, rename, rows
from support.warehouse import Warehouse, insert, key_of, pyiceberg, scan, table_path


@pytest.fixture(scope="module")
def side(tmp_path_factory):
    yield from running_side(tmp_path_factory.mktemp("merges"))


def test_a_table_is_restored_alone_and_the_restore_is_undone(side):
    lake = new_lake(side, "a", "b")
    table, _ = lake.load("db.a"), lake.load("db.b").append(2)
    table.commit(table.stage(2, replace=True))
    swept, before = maintain(lake), listing(side, lake)
    change, summary = side.run.json("table", "restore", lake.bucket, "db.a", "--to", "one", "--dry-run")
    assert (change["entry"], change["change"]) == ({"kind": "table", "name": ["db", "a"]}, "replaced")
    assert 3 == summary["tableFiles"] <= swept and listing(side, lake) == before
    for flags, amounts in [(["--to", "one"], [1]), (["--undo"], [2]), (["--undo"], [1])]:
        side.run("table", "restore", lake.bucket, "db.a", *flags, "--yes")
        assert rows(lake) == {"a": amounts, "b": [1, 2]}
        maintain(lake)
    lake.create_table("db.new")
    side.run("table", "restore", lake.bucket, "db.new", "--to", "one", "--yes", code=1, said="does not exist")
    assert lake.load("db.a").append(3).amounts() == [1, 3] and "new" in rows(lake)


def test_a_restore_undoes_a_purge_with_object_lock_and_encryption(side):
    side.s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}}
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    side.s3.put_bucket_encryption(Bucket="locked", ServerSideEncryptionConfiguration={"Rules": [rule]})
    lake = new_lake(side, "a", bucket="locked")
    side.s3.put_object_lock_configuration(Bucket="locked", ObjectLockConfiguration=lock)
    lake.drop("db.a", purge=True)
    lake.call("DELETE", "namespaces/db")
    for command in [("table", "restore", "locked", "db.a"), ("restore", "locked")]:
        side.run(*command, "--to", "one", "--yes")
        assert rows(lake) == {"a": [1]} and lake.call("GET", "namespaces/db")["properties"]["owner"] == "ann"
        keys = {found["Key"] for found in listing(side, lake)} - {".stonecrop/catalog/vacated.json"}
        assert all(side.s3.head_object(Bucket="locked", Key=key)["ServerSideEncryption"] for key in keys)
        side.run(*command, "--undo", "--yes")
        wait_until(lambda: not listing(side, lake, "tables/"))
        assert rows(lake) == {}


def test_a_restore_repairs_files_and_spares_a_commit_that_its_undo_snapshot_lacks(side):
    lake, query = new_lake(side, "a"), {"to": "one", "table": "db\x1fa", "max-keys": 1}
    table = lake.load("db.a")
    write(side.s3, lake.bucket, {key_of(path): b"damaged" for path in [*table.data_files(), table.snapshot["manifest-list"]]})
    assert outcomes(pages(lake, "restore", query)) == {} and rows(lake) == {"a": [1]}
    table.commit(table.stage(2, replace=True))
    maintain(lake)
    next(restore := pages(lake, "restore", query))
    table.append(3)
    assert outcomes(restore) == {"db.a": "skipped"} and rows(lake) == {"a": [2, 3]}
    assert outcomes(pages(lake, "restore", query)) == {"db.a": "applied"} and rows(lake) == {"a": [1]}


def test_all_kinds_of_changes_are_merged(side):
    lake = new_lake(side, "changed", "renamed", "purged", "dropped", "busy")
    for name in ["old", "old.inner", "used"]:
        lake.create_namespace(name)
    lake.create_view("old.inner.v")
    fork, purged, dropped = fork_of(lake), lake.load("db.purged"), lake.load("db.dropped")
    fork.load("db.changed").append(2)
    fork.create_namespace("new")
    rename(fork, "db.renamed", "new.moved")
    fork.drop("db.purged", purge=True)
    fork.drop("db.dropped")
    view = fork.create_view("db.purged")
    for path in [table_path("old.inner.v", "views"), "namespaces/old%1Finner", "namespaces/old", "namespaces/used"]:
        fork.call("DELETE", path)
    fork.call("POST", "namespaces/db/properties", {"updates": {"owner": "bob"}})
    write(side.s3, fork.bucket, {"tables/notes": b"plain"})
    lake.load("db.busy").append(3)
    lake.create_table("used.t")
    before = rows(lake)
    for _ in range(2):
        side.run("merge", fork.bucket, lake.bucket, "--yes")
        assert (rows(lake), rows(lake, "new")) == ({"changed": [1, 2], "busy": [1, 3]}, {"moved": [1]})
        assert lake.call("GET", "namespaces")["namespaces"] == [["db"], ["new"], ["used"]]
        assert lake.call("GET", "namespaces/db")["properties"]["owner"] == "bob"
        assert lake.call("GET", table_path("db.purged", "views"))["metadata-location"] == view["metadata-location"]
        wait_until(lambda: not listing(side, lake, purged.folder))
        assert dropped.amounts() == [1] and listing(side, lake, "tables/notes") and merge(fork, lake) == {}
        side.run("restore", lake.bucket, "--undo", "--yes")
        assert rows(lake) == before


def test_maintenance_is_no_change_and_swept_files_return(side):
    lake = new_lake(side, "a", "b")
    old = lake.load("db.a")
    for table in map(lake.load, ["db.a", "db.b"]):
        table.commit(table.stage(2, replace=True))
    fork = fork_of(lake)
    rollback = {"action": "set-snapshot-ref", "ref-name": "main", "type": "branch", "snapshot-id": old.snapshot["snapshot-id"]}
    fork.load("db.a").commit({"requirements": [], "updates": [rollback]})
    lake.load("db.b").append(3)
    assert maintain(lake) and maintain(fork)
    running = pages(lake, "merge", {"from": fork.bucket, "max-keys": 1})
    assert outcomes(itertools.islice(running, 2)) == {}
    # The confirmed time may lag behind the timestamp of the last copy.
    swept = itertools.accumulate(map(maintain, itertools.repeat(lake)))
    wait_until(lambda: next(swept) == 2, 60)
    assert outcomes(running) == {"db.a": "applied"} and rows(lake) == {"a": [1], "b": [2, 3]}


def test_a_conflict_stops_all_tables_and_a_prefix_selects_locations(side):
    lake = new_lake(side, "a", "b")
    fork = fork_of(lake)
    rename(fork, "db.a", "db.c")
    fork.load("db.b").append(2)
    lake.load("db.a").append(3)
    check_refused(side, fork, lake, "--conflicts")
    assert merge(fork, lake) == {"db.a": "conflict", "db.c": "conflict", "db.b": "skipped"}
    check_refused(side, fork, lake, "key by key", "--prefix", lake.load("db.b").folder + "data/")
    assert merge(fork, lake, prefix="tables/b") == {"db.b": "applied"}
    assert merge(fork, lake, conflicts="newest") == {"db.a": "kept", "db.c": "kept"}
    side.run("table", "restore", lake.bucket, "db.b", "--to", "one", "--yes")
    assert merge(fork, lake) == {"db.b": "applied"} and rows(lake) == {"a": [1, 3], "b": [1, 2]}


def test_a_merge_puts_no_object_of_the_target_at_risk(side):
    lake = new_lake(side)
    fork = fork_of(lake)
    [file] = map(key_of, fork.create_table("db.t", location=f"s3://{lake.bucket}/data/t").append(1).data_files())
    for key, said in [("data/t/mine", "other objects"), (file, "different content")]:
        write(side.s3, lake.bucket, {key: b"mine"})
        check_refused(side, fork, lake, said)
        side.s3.delete_object(Bucket=lake.bucket, Key=key)
    rule = {"Status": "Enabled", "Filter": {"Prefix": "data/"}, "Expiration": {"Days": 1}}
    side.s3.put_bucket_lifecycle_configuration(Bucket=lake.bucket, LifecycleConfiguration={"Rules": [rule]})
    check_refused(side, fork, lake, "lifecycle")
    side.s3.delete_bucket_lifecycle(Bucket=lake.bucket)

    lake.create_table("db.outer", location=f"s3://{lake.bucket}/data")
    write(side.s3, fork.bucket, {"data/plain": b"theirs"})
    assert merge(fork, lake, **{"dry-run": ""})["data/plain"] == "conflict"
    assert merge(fork, lake) == dict.fromkeys(["db.t", "db.outer"], "conflict")
    assert merge(fork, lake, conflicts="source") == dict.fromkeys(["db.t", "db.outer", "data/plain"], "applied")
    assert rows(lake) == {"t": [1]}
    write(side.s3, lake.bucket, {"data/t/mine": b"mine"})
    fork.drop("db.t", purge=True)
    write(side.s3, fork.bucket, {"data/t/theirs": b"theirs"})
    rename(lake, "db.t", "db.u")
    assert merge(fork, lake) == {"db.u": "conflict"}
    merge(fork, lake, conflicts="source")
    assert [found["Key"] for found in listing(side, lake, "data/t/")] == ["data/t/mine", "data/t/theirs"]


def test_the_quota_permissions_and_missing_files_stop_a_merge(side):
    lake = new_lake(side)
    fork = fork_of(lake)
    table = fork.create_table("db.t").append(1)
    for number, statements in enumerate([[allow(["s3:*", "stonecrop:*"])], [allow("*"), deny("s3:PutObject", "arn:aws:s3:::*.parquet")]]):
        user = side.root.user(f"merger-{number}", *statements)
        with pytest.raises(AssertionError, match=["s3tables:CreateTable", "s3:PutObject"][number]):
            next(pages(lake, "merge", {"from": fork.bucket}, (user.access_key, user.secret_key)))
    needed = len(listing(side, fork))
    side.run("admin", "bucket", "quota", lake.bucket, "--objects", str(needed - 1))
    check_refused(side, fork, lake, "quota")
    side.run("admin", "bucket", "quota", lake.bucket, "--objects", str(needed))
    assert merge(fork, lake) == {"db.t": "applied"}
    table.file_request("DELETE", table.append(2).data_files()[0]).checked()
    check_refused(side, fork, lake, "does not exist")
    fork.drop("db.t", purge=True)
    user = side.root.user("purger", allow("*"), deny("s3:DeleteObject", "arn:aws:s3:::*.parquet"))
    with pytest.raises(AssertionError, match="would purge"):
        next(pages(lake, "merge", {"from": fork.bucket}, (user.access_key, user.secret_key)))
    assert rows(lake) == {"t": [1]}


def test_a_catalog_that_was_created_in_the_fork_keeps_its_paths(side):
    lake = Warehouse(side.server, side.bucket({"plain": b"kept"}), vended=True)
    fork = new_lake(side, "t", bucket=fork_of(lake).bucket)
    lake.create_namespace("own")
    check_refused(side, fork, lake, "created separately")
    lake.call("DELETE", "namespaces/own")
    side.run("merge", fork.bucket, lake.bucket, "--yes", said="vended credentials")
    fork.drop("db.t", purge=True)
    assert lake.load("db.t").append(2).amounts() == [1, 2] and contents(side.s3, lake.bucket)["plain"] == b"kept"


@pytest.mark.nightly
def test_too_many_records_are_refused_and_merged_by_prefix(side):
    lake = new_lake(side)
    fork = fork_of(lake)
    for name in [*(f"a{number}" for number in range(500)), "b"]:
        fork.create_table(f"db.{name}")
    check_refused(side, fork, lake, "at most 1000")
    assert len(merge(fork, lake, prefix="tables/a")) == 500 and merge(fork, lake) == {"db.b": "applied"}
    assert len(rows(lake)) == 501


@pytest.mark.nightly
def test_pyiceberg_continues_after_a_merge_and_a_restore(side):
    lake = new_lake(side, "t")
    fork, catalog = fork_of(lake), pyiceberg(side.server, lake.bucket)
    insert(pyiceberg(side.server, fork.bucket).load_table("db.t"), (2,))
    merge(fork, lake)
    insert(catalog.load_table("db.t"), (3,))
    assert scan(catalog.load_table("db.t")) == [(1,), (2,), (3,)]
    side.run("table", "restore", lake.bucket, "db.t", "--undo", "--yes")
    insert(catalog.load_table("db.t"), (4,))
    assert scan(catalog.load_table("db.t")) == [(1,), (4,)]


@pytest.mark.nightly
@pytest.mark.timeout(600)
def test_a_table_with_many_files_is_restored_right_after_its_purge(side):
    lake = new_lake(side, "t")
    table = lake.load("db.t")
    keys = [f"{table.folder}data/{number}" for number in range(5000)]
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda key: side.s3.put_object(Bucket=lake.bucket, Key=key, Body=b"x"), keys))
    table.commit(table.stage_files([f"s3://{lake.bucket}/{key}" for key in keys]))
    side.s3.create_bucket(Bucket=f"{lake.bucket}--at-many")
    lake.drop("db.t", purge=True)

    def is_accepted():
        status, text = call(side.server, "POST", f"{lake.bucket}?stonecrop-restore&to=many&table=db%1Ft&undo=first")
        assert status == 200 or b"being purged" in text
        return status == 200

    wait_until(is_accepted, 60)
    assert side.run.json("table", "restore", lake.bucket, "db.t", "--to", "many", "--yes")[-1]["tableFiles"] == 4008
    assert lake.load("db.t").metadata == table.metadata
    found = side.s3.get_paginator("list_objects_v2").paginate(Bucket=lake.bucket, Prefix=table.folder)
    assert set(map(key_of, table.data_files())) <= set(found.search("Contents[].Key"))


@pytest.mark.nightly
def test_a_busy_table_is_restored_and_each_commit_is_in_the_undo_snapshot_or_after_it(side):
    lake, stop, acknowledged, found = new_lake(side, "t"), threading.Event(), set(), set()

    def commit():
        while not stop.is_set():
            update = {"action": "set-properties", "updates": {(name := uuid.uuid4().hex): ""}}
            lake.call("POST", table_path("db.t"), {"requirements": [], "updates": [update]})
            acknowledged.add(name)

    with ThreadPoolExecutor(3) as pool:
        writers = [pool.submit(commit) for _ in range(3)]
        try:
            for _ in range(5):
                wait_until(lambda: acknowledged & lake.load("db.t").metadata["properties"].keys())
                [page] = pages(lake, "restore", {"to": "one", "table": "db\x1ft"})
                assert outcomes([page]) == {"db.t": "applied"}
                undo = Warehouse(side.server, f"{lake.bucket}--at-{page['undo']}", vended=True)
                found |= undo.load("db.t").metadata["properties"].keys()
        finally:
            stop.set()
    assert not any(writer.exception() for writer in writers)
    assert acknowledged <= found | lake.load("db.t").metadata["properties"].keys()
