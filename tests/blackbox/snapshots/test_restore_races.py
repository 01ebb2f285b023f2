"""Restores and merges lose no object that a client writes between two of their requests (decision 0019, rule 2)."""

import itertools
import random

import pytest

from support.snapshots import contents, write
from support.stonecrop import wait_until
from support.tables import outcomes, pages, rows
from support.warehouse import Warehouse, parquet

pytestmark = [pytest.mark.first_answer, pytest.mark.one_process]

KEYS = [f"p/{letter}" for letter in "abcdef"]


@pytest.mark.parametrize("operation", ["restore", "merge"])
@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.nightly) for seed in range(2, 40))])
def test_each_replaced_object_is_in_the_undo_snapshot(server, run, s3, bucket, operation, seed):
    rng, numbers, fork = random.Random(seed), itertools.count(), f"{bucket}-fork"
    changes = lambda keys: {key: b"%d" % next(numbers) if rng.random() < 0.7 else None for key in keys}
    write(s3, bucket, dict.fromkeys(KEYS, b"base"))
    run("fork", bucket, fork)
    for side in bucket, fork:
        write(s3, side, changes(KEYS))
    s3.create_bucket(Bucket=f"{bucket}--at-one")
    query, source = ({"to": "one"}, f"{bucket}--at-one") if operation == "restore" else ({"from": fork, "conflicts": "source"}, fork)
    attempt = lambda: pages(Warehouse(server, bucket), operation, query | {"prefix": "p/", "max-keys": 1})
    write(s3, bucket, changes(KEYS))

    before, last = contents(s3, bucket), ""
    for page in attempt():
        after = contents(s3, bucket)
        if replaced := before.items() - after.items():
            assert replaced <= contents(s3, f"{bucket}--at-{page['undo']}").items()
        wanted = contents(s3, source)
        visited = [key for key in KEYS if last < key <= (page["next"] or KEYS[-1])]
        assert [key for key, outcome in outcomes([page]).items() if outcome == "skipped"] == [k for k in visited if after.get(k) != wanted.get(k)]
        last = page["next"] or KEYS[-1]
        write(s3, bucket, changes(key for key in KEYS if last < key and rng.random() < 0.3))
        before = contents(s3, bucket)
    assert "skipped" not in outcomes(attempt()).values() and contents(s3, bucket) == contents(s3, source)


@pytest.mark.parametrize("is_written_early", [False, True])
def test_a_skipped_table_restore_keeps_the_files_of_a_new_commit(server, run, s3, bucket, is_written_early):
    lake, location = Warehouse(server, bucket), f"s3://{bucket}/sales"
    lake.create_namespace("db")
    old = lake.create_table("db.t", location=location)
    old.commit(old.stage_files([old.write(f"data/{number}.parquet", parquet([number])) for number in (0, 1)]))
    s3.create_bucket(Bucket=f"{bucket}--at-one")
    lake.drop("db.t", purge=True)
    new = lake.create_table("db.t", location=location)
    stage = lambda: new.stage_files([new.write("data/1.parquet", parquet([7]))])
    early = stage() if is_written_early else None
    next(restoring := pages(lake, "restore", {"to": "one", "table": "db\x1ft", "max-keys": 1}))
    new.commit(early or stage())
    assert outcomes(restoring)["db.t"] == "skipped" and lake.load("db.t").amounts() == [7]
    for flags, amounts in [(["--to", "one"], [0, 1]), (["--undo"], [7])]:
        run("table", "restore", bucket, "db.t", *flags, "--yes")
        assert lake.load("db.t").amounts() == amounts


def test_the_repair_of_an_unchanged_table_reports_a_skipped_file(server, s3, bucket):
    lake = Warehouse(server, bucket)
    lake.create_namespace("db")
    folder = lake.create_table("db.t").folder
    first, second = folder + "a", folder + "b"
    write(s3, bucket, {first: b"old", second: b"old"})
    s3.create_bucket(Bucket=f"{bucket}--at-one")
    write(s3, bucket, {first: None, second: None})
    next(restoring := pages(lake, "restore", {"to": "one", "table": "db\x1ft", "max-keys": 1}))
    write(s3, bucket, {second: b"new"})
    assert outcomes(restoring) == {second: "skipped"} and contents(s3, bucket)[second] == b"new"


def recreate_with_the_same_file_names(server, s3, bucket, count):
    """Returns a warehouse whose table has one file per row. The rows start at 0 in the snapshot `one`, and at 5000 now."""

    def create(start):
        table = lake.create_table("db.t", location=f"s3://{bucket}/sales")
        table.commit(table.stage_files([table.write(f"data/{number}.parquet", parquet([start + number])) for number in range(count)]))

    lake = Warehouse(server, bucket)
    lake.create_namespace("db")
    create(0)
    s3.create_bucket(Bucket=f"{bucket}--at-one")
    lake.drop("db.t", purge=True)
    wait_until(lambda: not s3.list_objects_v2(Bucket=bucket, Prefix=".stonecrop/catalog/locations/")["KeyCount"])
    create(5000)
    return lake


@pytest.mark.parametrize("selection", [{"table": "db\x1ft"}, {"prefix": "sales/"}], ids=["table", "folder"])
@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.nightly) for seed in range(2, 30))])
def test_an_interrupted_restore_shows_no_rows_of_two_states(server, run, s3, bucket, selection, seed):
    rng = random.Random(seed)
    count = rng.randint(2, 5)
    lake = recreate_with_the_same_file_names(server, s3, bucket, count)
    original, restored = rows(lake), {"t": list(range(count))}
    attempt = lambda: pages(lake, "restore", {"to": "one", "max-keys": rng.randint(1, count - 1)} | selection)
    for _ in itertools.islice(attempt(), rng.randint(1, 2)):
        assert rows(lake) == {}
    if seed % 2:
        for _ in attempt():
            assert rows(lake) in ({}, restored)
        assert rows(lake) == restored
    run("table", "restore", bucket, "db.t", "--undo", "--yes", said="unavailable until the restore is complete")
    assert rows(lake) == original


def test_a_suspended_table_is_not_merged_as_a_drop_and_a_skipped_restore_reports_it(server, run, s3, bucket):
    lake = recreate_with_the_same_file_names(server, s3, bucket, 2)
    next(restoring := pages(lake, "restore", {"to": "one", "table": "db\x1ft", "max-keys": 1}))
    run("fork", bucket, f"{bucket}-fork", "--at", "one")
    run("fork", bucket, f"{bucket}-late")
    run("merge", f"{bucket}-late", f"{bucket}-fork", "--yes", code=1, said="Complete its restore")
    write(s3, bucket, {"sales/data/1.parquet": b"new"})
    [page] = restoring
    assert outcomes([page])["db.t"] == "skipped" and "stays unavailable" in page["warning"]
    run("table", "restore", bucket, "db.t", "--to", "one", "--yes")
    assert rows(lake) == {"t": [0, 1]}
    run("table", "restore", bucket, "db.t", "--undo", "--yes")
    assert rows(lake) == {"t": [5000, 5001]}


def test_a_failed_restore_reports_its_suspended_table_and_a_snapshot_of_that_state_drops_none(server, run, s3, bucket):
    lake = recreate_with_the_same_file_names(server, s3, bucket, 2)
    next(restoring := pages(lake, "restore", {"to": "one", "table": "db\x1ft", "max-keys": 1}))
    s3.create_bucket(Bucket=f"{bucket}--at-during")
    run("admin", "bucket", "quota", bucket, "--objects", "1")
    with pytest.raises(AssertionError, match="quota.*stays unavailable"):
        list(restoring)
    run("admin", "bucket", "quota", bucket, "--objects", "1000")
    run("table", "restore", bucket, "db.t", "--to", "one", "--yes")
    run("restore", f"{bucket}/sales/", "--to", "during", "--yes", code=1, said="Choose another snapshot")
    assert rows(lake) == {"t": [0, 1]}


def test_a_restore_releases_a_suspended_table_inside_its_location(server, s3, bucket):
    lake = recreate_with_the_same_file_names(server, s3, bucket, 2)
    lake.drop("db.t")
    lake.create_table("db.inner", location=f"s3://{bucket}/sales/data")
    assert outcomes(pages(lake, "restore", {"to": "one", "table": "db\x1ft", "max-keys": 1})) == {"db.t": "applied"}
    assert rows(lake) == {"t": [0, 1]} and not any("sales/data/.claim" in key for key in contents(s3, bucket))


@pytest.mark.parametrize("parent", ["", "-other"], ids=["sibling", "child"])
def test_a_merge_keeps_an_upload_that_equals_the_merge_base(server, run, s3, bucket, parent):
    write(s3, bucket, {"a": b"base", "b": b"base"})
    run("fork", bucket, f"{bucket}-other")
    run("fork", bucket + parent, f"{bucket}-fork")
    write(s3, f"{bucket}-fork", {"a": b"fork", "b": None})
    write(s3, f"{bucket}-other", {"z": b"other"})
    write(s3, bucket, {"b": None})
    next(merging := pages(Warehouse(server, bucket), "merge", {"from": f"{bucket}-fork", "max-keys": 1}))
    run("merge", f"{bucket}-other", bucket, "--yes")
    write(s3, bucket, {"b": b"base"})
    assert outcomes(merging) == {"b": "skipped"} and contents(s3, bucket) == {"a": b"fork", "b": b"base", "z": b"other"}
