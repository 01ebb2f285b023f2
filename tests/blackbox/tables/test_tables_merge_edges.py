"""Restores and merges of tables in combination with undo, reused locations, forks of forks and other features."""

import json
import uuid

import pytest

from support.identities import allow
from support.sites import side as running_side
from support.snapshots import call
from support.stonecrop import ACCESS_KEY, wait_until
from support.tables import check_refused, fork_of, listing, maintain, merge, new_lake, outcomes, pages, rename, rows, staged_commit
from support.two_sites import add_site
from support.warehouse import Warehouse, duckdb, key_of


@pytest.fixture(scope="module")
def side(tmp_path_factory):
    yield from running_side(tmp_path_factory.mktemp("merge-edges"))


def restore(side, lake, name, *flags):
    return side.run.json("table", "restore", lake.bucket, name, *flags, "--yes")[-1]


def test_a_skipped_undo_is_repeated_and_names_the_snapshot_with_the_replaced_commit(side):
    lake = new_lake(side, "a")
    lake.load("db.a").append(2)
    undo = restore(side, lake, "db.a", "--to", "one")["undo"]
    maintain(lake)
    next(undoing := pages(lake, "restore", {"to": undo, "table": "db\x1fa", "max-keys": 1}))
    lake.load("db.a").append(3)
    assert outcomes(undoing) == {"db.a": "skipped"}
    warning = restore(side, lake, "db.a", "--undo")["warning"]
    assert rows(lake) == {"a": [1, 2]}
    restore(side, lake, "db.a", "--to", warning.split()[-1])
    assert rows(lake) == {"a": [1, 3]}


def test_the_advice_after_an_undo_reverts_it(side):
    lake = new_lake(side, "a")
    lake.load("db.a").append(2)
    restore(side, lake, "db.a", "--to", "one")
    advice = side.run("table", "restore", lake.bucket, "db.a", "--undo", "--yes").split("restore the table with ")[1]
    restore(side, lake, "db.a", *advice.split())
    assert rows(lake) == {"a": [1]}


def test_the_undo_of_a_table_finds_a_merge_by_prefix(side):
    lake = new_lake(side, "a", "b")
    fork = fork_of(lake)
    for name in ["db.a", "db.b"]:
        fork.load(name).append(2)
    merge(fork, lake)
    fork.load("db.a").append(3)
    fork.drop("db.b")
    assert len(merge(fork, lake, prefix="tables/")) == 2
    for name in ["db.a", "db.b"]:
        restore(side, lake, name, "--undo")
    assert rows(lake) == {"a": [1, 2], "b": [1, 2]}
    side.run("table", "restore", lake.bucket, "db.typo", "--undo", "--yes", code=1, said="does not exist")


def test_a_table_does_not_silently_inherit_the_files_of_another(side):
    lake = new_lake(side)
    location = lake.create_table("db.secret", location=f"s3://{lake.bucket}/data").append(1).location
    fork = fork_of(lake)
    fork.drop("db.secret", purge=True)
    fork.create_table("db.public", location=location).append(2)
    check_refused(side, fork, lake, "other objects")
    # A Deny for the origin would refuse the reading of the fork first.
    everything_else = allow(["s3tables:*", "stonecrop:*", "s3:List*", "s3:Put*", "s3:Delete*"])
    user = side.root.user("heir", everything_else, allow("s3:Get*", f"arn:aws:s3:::{fork.bucket}/*"))
    with pytest.raises(AssertionError, match="location requires s3:GetObject"):
        next(pages(lake, "merge", {"from": fork.bucket, "conflicts": "source"}, (user.access_key, user.secret_key)))
    side.run("merge", fork.bucket, lake.bucket, "--conflicts", "source", "--yes", said="other objects")
    assert rows(lake) == {"public": [2]}


@pytest.mark.parametrize("removes_catalog", [False, True])
@pytest.mark.parametrize("last_name", ["db.public", "db.secret", "db.first"])
def test_a_restore_under_a_former_name_needs_access_to_the_files_of_the_last_name(side, last_name, removes_catalog):
    lake = new_lake(side, "first")
    rename(lake, "db.first", "db.public")
    side.s3.create_bucket(Bucket=f"{lake.bucket}--at-two")
    if last_name != "db.public":
        rename(lake, "db.public", last_name)
    lake.load(last_name).append(2)
    lake.drop(last_name)
    if removes_catalog:
        lake.call("DELETE", "namespaces/db")
        assert listing(side, lake, ".stonecrop/") == []
    user = side.root.user(f"restorer-{lake.bucket}", allow(["stonecrop:*", "s3tables:*", "s3:ListBucket"]))
    query = {"to": "two", "table": "db\x1fpublic"}
    restoring = pages(lake, "restore", query, (user.access_key, user.secret_key))
    if last_name != "db.public":
        with pytest.raises(AssertionError, match="location requires s3:GetObject"):
            next(restoring)
        assert listing(side, lake, ".stonecrop/catalog/tables/") == []
        restoring = pages(lake, "restore", query)
    assert outcomes(restoring)["db.public"] == "applied" and rows(lake) == {"public": [1]}


def test_a_restore_needs_access_to_the_files_of_a_table_that_has_taken_its_location(side):
    lake = new_lake(side, "first")
    first = lake.load("db.first")
    path = first.write("metadata/other.metadata.json", json.dumps(first.metadata | {"table-uuid": str(uuid.uuid4())}).encode())
    lake.drop("db.first")
    lake.call("POST", "namespaces/db/register", {"name": "secret", "metadata-location": path})
    lake.load("db.secret").append(2)
    user = side.root.user(f"restorer-{lake.bucket}", allow(["stonecrop:*", "s3tables:*", "s3:ListBucket"]))
    query = {"to": "one", "table": "db\x1ffirst"}
    with pytest.raises(AssertionError, match="location requires s3:GetObject"):
        outcomes(pages(lake, "restore", query, (user.access_key, user.secret_key)))
    assert rows(lake) == {"secret": [1, 2]}
    assert outcomes(pages(lake, "restore", query))["db.first"] == "applied" and rows(lake) == {"first": [1]}


def test_a_merge_warns_of_the_objects_that_it_omits(side):
    lake = new_lake(side, "a", "b")
    lake.load("db.a").append(2)
    fork = fork_of(lake)
    fork.load("db.b").append(3).write("notes.txt", b"merged with its table")
    maintain(lake)
    maintain(fork)
    warnings = lambda **query: [page["warning"] for page in pages(lake, "merge", {"from": fork.bucket} | query) if page.get("warning")]
    assert warnings(**{"dry-run": ""}) == []
    table = fork.load("db.a")
    table.write("notes.txt", b"omitted")
    for flag in ["--dry-run", "--yes"]:
        side.run("merge", fork.bucket, lake.bucket, flag, said=f"{table.folder}notes.txt are not merged")
    assert rows(lake) == {"a": [1, 2], "b": [1, 3]} and listing(side, lake, f"{table.folder}notes") == []


def test_a_restore_announces_the_purge_of_the_table_that_has_taken_the_name(side):
    lake = new_lake(side, "a")
    lake.drop("db.a")
    folder = lake.create_table("db.a").folder
    side.run("table", "restore", lake.bucket, "db.a", "--to", "one", "--dry-run", said=f"purged, such as the one in {folder}")


def test_a_merge_gives_a_fork_no_path_with_its_own_name(side):
    fork = fork_of(new_lake(side, "a"))
    inner = fork_of(fork)
    table = inner.load("db.a").append(2)
    assert merge(inner, fork) == {"db.a": "applied"}
    table.commit(table.stage_files([f"s3://{fork.bucket}/tables/other/file.parquet"]))
    check_refused(side, inner, fork, "must start with")


def test_a_dry_run_ends_for_a_client_that_drops_the_cursor(side):
    lake = new_lake(side, "a")
    fork = fork_of(lake)
    fork.load("db.a").append(2)
    target = f"{lake.bucket}?stonecrop-merge&from={fork.bucket}&max-keys=1"
    status, text = call(side.server, "POST", f"{target}&dry-run&after=")
    assert status == 400 and b"Upgrade the client" in text
    assert merge(fork, lake, **{"dry-run": "", "max-keys": 1}) == {"db.a": "applied"}
    for number, cursor in enumerate(["after=&checked=0%2C0%2Cz", "after=%21"]):
        assert call(side.server, "POST", f"{target}&undo=forged-{number}&{cursor}")[0] == 200 and rows(lake) == {"a": [1]}
    assert merge(fork, lake) == {"db.a": "applied"} and rows(lake) == {"a": [1, 2]}


@pytest.mark.nightly
def test_a_merged_swap_causes_events_and_reaches_a_replica(side):
    lake = new_lake(side, "a", "b", bucket=side.bucket(is_versioned=True))
    fork = fork_of(lake)
    fork.load("db.a").append(2)
    for old, new in ["ac", "ba", "cb"]:
        rename(fork, f"db.{old}", f"db.{new}")
    add_site(side.run, "itself", side.server.endpoint)
    side.run("replicate", lake.bucket, "itself", "--to", "replica")
    before, feed = listing(side, lake), f"{lake.bucket}?stonecrop-changes"
    assert call(side.server, "GET", feed)[0] == 200
    merge(fork, lake)
    events = {(it["key"], it["requester"]) for it in json.loads(call(side.server, "GET", feed)[1])["changes"]}
    assert events == {(it["Key"], ACCESS_KEY) for it in listing(side, lake) if it not in before}
    side.wait(lake.bucket)
    assert rows(Warehouse(side.server, "replica", vended=True)) == {"a": [1], "b": [1, 2]}
    restore(side, lake, "db.a", "--to", "one")
    assert rows(lake) == {"a": [1], "b": [1]}


@pytest.mark.nightly
def test_delete_files_are_merged_and_restored(side):
    def execute(warehouse, statement="SELECT amount FROM lake.db.a ORDER BY 1"):
        with duckdb(side.server, warehouse.bucket) as session:
            return session.execute(statement).fetchall()

    lake = new_lake(side)
    execute(lake, "CREATE TABLE lake.db.a AS SELECT range AS amount FROM range(3)")
    execute(fork := fork_of(lake), "DELETE FROM lake.db.a WHERE amount = 1")
    merge(fork, lake)
    assert lake.call("GET", "namespaces/db/tables/a/files")["deleteFiles"] == 1
    for amounts in [[(0,), (1,), (2,)], [(0,), (2,)]]:
        restore(side, lake, "db.a", "--undo")
        maintain(lake)
        assert execute(lake) == amounts


def test_one_restore_replaces_a_catalog_with_an_older_object_below_the_catalogs_prefix(side):
    bucket, key = side.bucket(), ".stonecrop/catalog/notes"
    side.s3.put_object(Bucket=bucket, Key=key, Body=b"x")
    side.s3.create_bucket(Bucket=f"{bucket}--at-plain")
    side.s3.delete_object(Bucket=bucket, Key=key)
    lake, query = new_lake(side, "a", bucket=bucket), {"to": "plain", "prefix": ""}
    rename(lake, "db.a", "db.b")
    planned = outcomes(pages(lake, "restore", query | {"dry-run": ""}))
    assert outcomes(pages(lake, "restore", query)) == planned == dict.fromkeys([key, *planned], "applied")
    assert [found["Key"] for found in listing(side, lake)] == [key]


def test_a_fork_is_merged_after_its_only_namespace_was_created_again(side):
    lake = new_lake(side, "a")
    fork = fork_of(lake)
    fork.drop("db.a", purge=True)
    fork.call("DELETE", "namespaces/db")
    assert listing(side, fork) == []
    fork.create_namespace("db")
    fork.create_table("db.b").append(2)
    merge(fork, lake)
    assert rows(lake) == {"b": [2]}


def keys_in(side, lake, prefix):
    return {found["Key"] for found in listing(side, lake, prefix)}


def test_the_files_of_staged_and_dropped_tables_are_merged(side):
    lake = new_lake(side, "a")
    fork = fork_of(lake)
    staged = key_of(fork.create_table("db.staged", stage_create=True).write("data/file", b"rows"))
    fork.load("db.a").append(2)
    fork.drop("db.a")
    assert merge(fork, lake)[staged] == "applied"
    assert keys_in(side, lake, "tables/") == keys_in(side, fork, "tables/")


def test_the_dry_run_of_a_merge_lists_the_files_of_a_table_that_it_drops(side):
    lake = new_lake(side)
    lake.create_table("db.t", location=f"s3://{lake.bucket}/data").append(1)
    fork, files = fork_of(lake), keys_in(side, lake, "data/")
    fork.drop("db.t", purge=True)
    wait_until(lambda: not listing(side, fork, ".stonecrop/catalog/purges/"))
    planned = merge(fork, lake, **{"dry-run": "", "max-keys": 2})
    assert planned == merge(fork, lake) == dict.fromkeys(["db.t", *files], "applied") and not keys_in(side, lake, "data/")


def test_the_dry_run_of_a_restore_omits_the_files_that_a_table_keeps(side):
    lake = new_lake(side, "a")
    lake.load("db.a").append(2)
    files = keys_in(side, lake, lake.create_table("db.new").folder)
    *changes, summary = side.run.json("restore", f"{lake.bucket}/tables/", "--to", "one", "--dry-run")
    assert {change["key"] for change in changes if "entry" not in change} == files
    assert side.run.json("restore", f"{lake.bucket}/tables/", "--to", "one", "--yes")[-1]["keys"] == summary["keys"]


def adopts(lake, table):
    """Returns whether a table with the first name of `table` can be committed in its location."""
    return lake.request("POST", table.path, staged_commit(table.name, table.metadata["table-uuid"], table.location)).status == 200


def test_an_interrupted_restore_does_not_open_the_files_to_a_former_name(side):
    lake = new_lake(side, "public")
    table = lake.load("db.public")
    rename(lake, "db.public", "db.secret")
    side.s3.create_bucket(Bucket=f"{lake.bucket}--at-two")
    lake.drop("db.secret", purge=True)
    next(restoring := pages(lake, "restore", {"to": "two", "table": "db\x1fsecret", "max-keys": 1}))
    assert keys_in(side, lake, f"{table.folder}data/") and not adopts(lake, table)
    assert outcomes(restoring) == {"db.secret": "applied"}
    assert keys_in(side, lake, table.folder) == keys_in(side, Warehouse(side.server, f"{lake.bucket}--at-two"), table.folder)


def test_a_restore_deletes_the_marker_of_a_dropped_table_only_after_its_files(side):
    bucket = side.bucket()
    side.s3.create_bucket(Bucket=f"{bucket}--at-empty")
    lake = new_lake(side, "public", bucket=bucket)
    marker = lake.load("db.public").folder + ".dropped"
    rename(lake, "db.public", "db.secret")
    lake.drop("db.secret")
    lake.call("DELETE", "namespaces/db")
    list(pages(lake, "restore", {"to": "empty", "key": marker}))
    for _ in pages(lake, "restore", {"to": "empty", "prefix": "tables/", "max-keys": 1}):
        assert marker in (keys := keys_in(side, lake, "")) or not keys
    assert not keys
