"""Snapshot expiry and sweeps, through `stonecrop table maintain` and the catalog's routes."""

import contextlib
import io
import json
import re
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest

from support import manifests, measure
from support.cluster import AllNodes
from support.identities import Identity, admin, allow, deny
from support.signed import send
from support.sites import Side
from support.stonecrop import ACCESS_KEY, SECRET_KEY, wait_until
from support.table_files import list_keys, referenced_keys, stored_keys
from support.tables import staged_commit
from support.two_sites import add_site
from support.warehouse import ORPHAN, Warehouse, duckdb, insert, key_of, parquet, pyiceberg, scan

pytestmark = pytest.mark.first_answer  # These clients do not outlast the failure of their node.

BRIEF = {"history.expire.max-snapshot-age-ms": "0", "write.metadata.previous-versions-max": "1"}
AT_ONCE = ["--orphan-age", "0s"]
ANY_NAME = {"stonecrop.sweep.enabled": "all"}


@pytest.fixture
def lake(server, bucket):
    return new_lake(server, bucket)


def new_lake(server, bucket):
    lake = Warehouse(server, bucket)
    lake.create_namespace("db")
    return lake


def overwrite(table):
    """Commits a snapshot with one new data file. Its timestamp is a minute old."""
    change = table.stage_files([table.write(f"data/00000-0-{uuid.uuid4()}.parquet", b"x")], replace=True)
    change["updates"][0]["snapshot"]["timestamp-ms"] -= 60_000
    return table.commit(change)


def untidy(lake, name="db.t", **properties):
    """Returns a table with one expired snapshot, and an orphan file."""
    table = lake.create_table(name, properties=BRIEF | properties)
    table.write(f"data/{ORPHAN}", b"12345")
    return overwrite(overwrite(table))


def result(lake):
    def finished():
        status = lake.call("GET", "maintenance")
        return not status["queued"] and not status["running"] and status["lastRun"]

    return wait_until(finished, 120)


def maintain(lake):
    lake.call("POST", "maintenance/runs", {"orphanAgeSeconds": 0})
    return result(lake)


def test_a_run_removes_what_the_dry_run_lists(lake, s3, bucket, run):
    lake.create_namespace(("db", "a.b"))
    tables = [untidy(lake), untidy(lake, ("db", "a.b", "größe"))]
    first = [table.metadata["snapshots"][0]["snapshot-id"] for table in tables]
    tag = {"action": "set-snapshot-ref", "ref-name": "old", "type": "tag", "snapshot-id": first[0], "max-ref-age-ms": 1}
    tables[0].commit({"updates": [tag]})
    lake.create_view("db.v")
    lake.call("POST", "namespaces/db/views/v", {"updates": [{"action": "set-properties", "updates": {"a": "b"}}]})
    folder = tables[0].folder
    others = {"notes.txt", folder[:-1] + "x/file", folder + ".dropped", folder + "metadata/version-hint.text"}
    for key in others:
        s3.put_object(Bucket=bucket, Key=key, Body=b"")
    before = stored_keys(s3, bucket)

    assert run("table", "maintain", bucket, "--dry-run").splitlines()[-1].startswith("would expire 2 snapshots and delete 0 files")
    *lines, total = run.json("table", "maintain", bucket, "--dry-run", *AT_ONCE)
    listed = lambda member: [line[member] for line in lines if member in line]
    assert set(listed("snapshotId")) == set(first) and listed("name") == ["old"]
    paged, token = [], ""
    while token is not None:
        page = lake.call("GET", "maintenance/plan", orphanAgeSeconds=0, pageSize=2, pageToken=token)
        paged, token = paged + page["tables"], page["nextPageToken"]
    assert [file["key"] for table in paged for file in table["files"]] == listed("key")
    assert [number for table in paged for number in table["snapshots"]] == listed("snapshotId")
    assert stored_keys(s3, bucket) == before

    [done] = run.json("table", "maintain", bucket, "run", *AT_ONCE)
    assert (done["tables"], done["expiredSnapshots"], done["expiredReferences"]) == (3, 2, 1)
    assert (done["deletedFiles"], done["deletedBytes"]) == (total["files"], total["bytes"])
    assert before - stored_keys(s3, bucket) == set(listed("key"))
    assert stored_keys(s3, bucket) == referenced_keys(s3, bucket) | others
    assert lake.call("GET", "maintenance")["settings"] == {"enabled": False, "orphanAgeSeconds": 259200, "intervalSeconds": 86400}


def test_other_objects_in_a_chosen_location_remain(lake, s3, bucket):
    others = {"shared/data/report.csv", f"shared/database/{ORPHAN}", f"shared/dropped/data/{ORPHAN}"}
    folder = lake.create_table("db.generated").folder
    others |= {folder + name for name in [f"_checkpoints/{ORPHAN}", "README.md", "data/sales.parquet", f"data/part-00000-{ORPHAN}"]}
    lake.create_table("db.t", location=f"s3://{bucket}/shared", properties={"write.data.path": f"s3://{bucket}/shared/files"})
    for key in others | {f"shared/{part}/{ORPHAN}" for part in ["data", "metadata", "files"]}:
        s3.put_object(Bucket=bucket, Key=key, Body=b"")
    assert maintain(lake)["failures"] == []
    assert stored_keys(s3, bucket) - referenced_keys(s3, bucket) == others


def test_the_files_of_other_programs_remain(lake, s3, bucket):
    import pyarrow.parquet

    table, plain = lake.create_table("db.t"), io.BytesIO()
    pyarrow.parquet.write_table(pyarrow.table({"amount": [1]}), plain)
    contents = [plain.getvalue(), b"not a Parquet file", b"\xff\xff\xff\xffPAR1", b""]
    files = [("ID.parquet", content) for content in contents] + [("12345-ID.parquet", plain.getvalue())]
    schema = {"type": "record", "name": "row", "fields": [{"name": "text", "type": "string"}]}
    avro = manifests.encode(schema, [{"text": "a"}], {"comment": 'no "field-id"'})
    files += [("ID.avro", avro), ("sales-2026-m12.avro", avro), ("ID.orc", b"ORC"), ("ID.stats", b"rows: 1")]
    written = [("ID.parquet", parquet([1])), ("ID.avro", manifests.manifest_list([])), ("00000-0-ID.orc", b"ORC"), ("ID.stats", b"PFA1")]
    write = lambda name, content: key_of(table.write("data/" + name.replace("ID", str(uuid.uuid4())), content))
    others, orphans = ({write(*file) for file in each} for each in (files, written))
    [planned] = lake.call("GET", "maintenance/plan", orphanAgeSeconds=0)["tables"]
    assert {file["key"] for file in planned["files"]} == orphans
    assert maintain(lake)["failures"] == []
    assert stored_keys(s3, bucket) - referenced_keys(s3, bucket) == others


@pytest.mark.parametrize(
    ("folder", "content_type", "is_registered_later"),
    [("metadata", "text/plain", False), ("metadata", "text/plain", True), ("metadata", "application/json", False), ("meta", "text/plain", False)],
)
def test_a_table_to_which_another_catalog_commits_keeps_all_files(lake, s3, bucket, folder, content_type, is_registered_later):
    table = untidy(lake)
    newer = table.metadata | {"last-updated-ms": table.metadata["last-updated-ms"] + 1}
    foreign = f"{table.folder}{folder}/00009-{uuid.uuid4()}.metadata.json"
    s3.put_object(Bucket=bucket, Key=foreign, Body=json.dumps(newer), ContentType=content_type)
    if is_registered_later:
        lake.drop("db.t")
        lake.call("POST", "namespaces/db/register", {"name": "t", "metadata-location": table.loaded["metadata-location"]})
    before = stored_keys(s3, bucket)
    [failure] = maintain(lake)["failures"]
    assert f"it has written {foreign}" in failure["error"] and before <= stored_keys(s3, bucket)
    s3.delete_object(Bucket=bucket, Key=foreign)
    assert maintain(lake)["failures"] == [] and table.folder + f"data/{ORPHAN}" not in stored_keys(s3, bucket)


@pytest.mark.parametrize("later_commits", [0, 4])
def test_a_table_without_the_mark_of_the_catalog_tells_its_history_from_another_catalog(lake, s3, bucket, later_commits):
    table = untidy(lake, **{"history.expire.max-snapshot-age-ms": "86400000"})
    foreign, forked = f"{table.folder}metadata/00003-{uuid.uuid4()}.metadata.json", json.dumps(table.metadata)
    for _ in range(later_commits):
        overwrite(table)
    # Release 0.8 writes no user metadata.
    for key in sorted(list_keys(s3, bucket, "")):
        stored = s3.get_object(Bucket=bucket, Key=key)
        s3.put_object(Bucket=bucket, Key=key, Body=stored["Body"].read(), ContentType=stored["ContentType"])
    s3.put_object(Bucket=bucket, Key=foreign, Body=forked, ContentType="application/json")
    before = stored_keys(s3, bucket)
    [failure] = maintain(lake)["failures"]
    assert f"it has written {foreign}" in failure["error"] and before == stored_keys(s3, bucket)
    s3.delete_object(Bucket=bucket, Key=foreign)
    assert maintain(lake)["failures"] == [] and stored_keys(s3, bucket) == referenced_keys(s3, bucket)


@pytest.mark.parametrize("is_foreign", [False, True])
def test_restored_files_without_the_mark_of_the_catalog_are_its_own(lake, s3, bucket, run, tmp_path, is_foreign):
    untidy(lake).write("data/report.csv.metadata.json", b"{}")
    # A copy through a folder has no marks, like a table of release 0.8.
    run("sync", f"s3://{bucket}", str(tmp_path / "copy"))
    run("rb", "--force", f"s3://{bucket}")
    run("mb", f"s3://{bucket}")
    run("sync", str(tmp_path / "copy"), f"s3://{bucket}")
    run("snapshot", "create", bucket, "--name", "unmarked")
    assert maintain(lake)["failures"] == []
    table = lake.load("db.t").append(1)
    if is_foreign:
        key = f"{table.folder}metadata/00009-{uuid.uuid4()}.metadata.json"
        s3.put_object(Bucket=bucket, Key=key, Body=json.dumps(table.metadata), ContentType="application/json")
    run("table", "restore", bucket, "db.t", "--to", "unmarked", "--yes")
    assert len(maintain(lake)["failures"]) == is_foreign
    assert (f"{table.folder}data/{ORPHAN}" in stored_keys(s3, bucket)) == is_foreign


def test_objects_that_precede_a_table_in_its_location_remain(lake, s3, bucket):
    lake.create_table("db.t", location=f"s3://{bucket}/t", properties={"gc.enabled": "false"}).append(1)
    lake.drop("db.t", purge=True)
    kept, table = stored_keys(s3, bucket), lake.create_table("db.t", location=f"s3://{bucket}/t").append(2)
    # A copy through a folder gives each object a new time.
    for key in kept:
        s3.put_object(Bucket=bucket, Key=key, Body=s3.get_object(Bucket=bucket, Key=key)["Body"].read())
    assert lake.call("GET", "maintenance/plan", orphanAgeSeconds=0)["tables"] == []
    assert maintain(lake)["skippedTables"] == 1 and kept <= stored_keys(s3, bucket)
    table.commit({"updates": [{"action": "set-properties", "updates": ANY_NAME}]})
    assert maintain(lake)["deletedFiles"] == len(kept)


def test_the_files_of_a_table_that_was_never_committed_are_collected(lake, s3, bucket, run):
    names = ["abandoned", "committed", "dropped", "empty"]
    tables = {name: lake.create_table(f"db.{name}", stage_create=True) for name in names}
    commit = lambda table: staged_commit(table.name, table.metadata["table-uuid"], table.location)
    for name in ["committed", "dropped"]:
        tables[name].commit(commit(tables[name])).append(1)
    lake.drop("db.dropped")
    lake.create_table("db.exempt", stage_create=True, properties={"gc.enabled": "false"}).write("data/file", b"x")
    lake.create_table("db.chosen", stage_create=True, location=f"s3://{bucket}/chosen").write("data/file", b"x")
    s3.put_object(Bucket=bucket, Key=f"tables/other-{'0' * 24}/data/file", Body=b"x")
    others, late = stored_keys(s3, bucket), tables["abandoned"]
    change = commit(late)
    change["updates"] += late.stage(1)["updates"]
    abandoned = stored_keys(s3, bucket) - others
    assert "deleted 0 files" in run("table", "maintain", bucket, "run")

    paged, token = [], ""
    while token is not None:
        page = lake.call("GET", "maintenance/plan", orphanAgeSeconds=0, pageSize=2, pageToken=token)
        paged, token = paged + [file["key"] for table in page["tables"] for file in table["files"]], page["nextPageToken"]
    assert paged == sorted(abandoned)
    assert maintain(lake)["deletedFiles"] == len(abandoned) == 3 and stored_keys(s3, bucket) == others
    assert not list_keys(s3, bucket, ".stonecrop/catalog/staged/")
    assert b"does not exist" in lake.request("POST", late.path, change).body


def test_a_dry_run_lists_the_expiry_of_a_table_whose_sweep_fails(lake, s3, bucket):
    s3.delete_object(Bucket=bucket, Key=key_of(untidy(lake).snapshot["manifest-list"]))
    plan, done = lake.call("GET", "maintenance/plan", orphanAgeSeconds=0), maintain(lake)
    assert sum(len(table["snapshots"]) for table in plan["tables"]) == done["expiredSnapshots"] == 1
    assert plan["failures"] == done["failures"] != []


def test_a_damaged_table_fails_although_no_file_is_old_enough_to_delete(lake, s3, bucket, run):
    s3.delete_object(Bucket=bucket, Key=key_of(lake.create_table("db.t").append(1).snapshot["manifest-list"]))
    for mode in ["--dry-run", "run"]:
        run("table", "maintain", bucket, mode, code=1, said="does not exist")


def test_young_orphans_remain_and_a_commit_of_swept_files_is_refused(lake, bucket, run):
    table = lake.create_table("db.t")
    slow = table.stage_files([table.write(f"data/{ORPHAN}", b"x")])
    assert "deleted 0 files" in run("table", "maintain", bucket, "run")
    assert maintain(lake)["deletedFiles"] == 3
    assert lake.request("POST", table.path, slow).status == 400


def test_expiry_is_not_a_commit_by_a_client(lake, s3, bucket):
    untidy(lake)
    record = lambda: json.load(s3.get_object(Bucket=bucket, Key=".stonecrop/catalog/tables/db/t.json")["Body"])
    before, _, after = record(), maintain(lake), record()
    assert {name for name in after if before[name] != after[name]} == {"nonce", "metadata", "digest"}


def test_a_table_in_doubt_keeps_all_files_and_is_reported(lake, s3, bucket, run):
    tables = {name: untidy(lake, f"db.{name}") for name in ["encrypted", "missing", "relative", "unclaimed", "whole"]}
    untidy(lake, "db.exempt", **{"gc.enabled": "false"})
    untidy(lake, "db.negative", **{"history.expire.max-ref-age-ms": "-1"})
    s3.put_object(Bucket=bucket, Key=key_of(tables["encrypted"].manifests()[0]["manifest_path"]), Body=b"AGS1" + bytes(99))
    s3.delete_object(Bucket=bucket, Key=key_of(tables["missing"].snapshot["manifest-list"]))
    s3.delete_object(Bucket=bucket, Key=f".stonecrop/catalog/locations/{tables['unclaimed'].folder}.claim")
    tables["relative"].commit(tables["relative"].stage_files([f"data/{ORPHAN}"]))
    before = stored_keys(s3, bucket)
    run("table", "maintain", bucket, "--dry-run", *AT_ONCE, code=1, said="db.relative: The path is ambiguous")
    assert "1 table skipped; 5 tables failed" in run("table", "maintain", bucket, "run", *AT_ONCE, code=1, said="not in Avro format")
    assert {key.split("-")[0] for key in before - stored_keys(s3, bucket)} == {"tables/whole"}
    failed = re.findall(r"^failed +db\.(\w+): ", run("table", "maintain", bucket), re.MULTILINE)
    assert failed == ["encrypted", "missing", "negative", "relative", "unclaimed"]
    assert len(lake.load("db.exempt").metadata["snapshots"]) == 2


def test_every_kind_of_reference_keeps_its_file(lake, s3, bucket, run):
    table = lake.create_table("db.t", properties={"format-version": "1", "write.target-file-size-bytes": "100"} | ANY_NAME)

    def entry(name, scheme="s3", status=manifests.EXISTING, content=0, size=75):
        file = {"content": content, "file_format": "PARQUET", "partition": {}, "record_count": 1, "file_size_in_bytes": size}
        return {"status": status, "data_file": file | {"file_path": scheme + table.write(name, b"x").removeprefix("s3")}}

    entries = [entry("a%20b c", "s3a"), entry("alias", "oss", size=74), entry("vector.puffin", content=1, size=1)]
    manifest = table.write("m.avro", manifests.encode(manifests.ENTRY, [*entries, entry("removed", status=manifests.DELETED)]))
    file = {"snapshot-id": 1, "file-size-in-bytes": 1, "file-footer-size-in-bytes": 1, "blob-metadata": []}
    metadata = table.metadata | {name: [file | {"statistics-path": table.write(name, b"x")}] for name in ["statistics", "partition-statistics"]}
    metadata |= {"snapshots": [{"snapshot-id": 1, "timestamp-ms": 1, "manifests": [manifest]}], "current-snapshot-id": 1}
    metadata["refs"] = {"main": {"snapshot-id": 1, "type": "branch"}}
    path = table.write("v1.metadata.json", json.dumps(metadata).encode())
    lake.call("POST", "namespaces/db/register", {"name": "t", "metadata-location": path, "overwrite": True})
    before = stored_keys(s3, bucket)
    assert maintain(lake)["failures"] == []
    assert before - stored_keys(s3, bucket) == {table.folder + "removed", key_of(table.loaded["metadata-location"])}
    counts = {"dataFiles": 2, "dataBytes": 149, "smallFiles": 1, "smallBelowBytes": 75, "deleteFiles": 1}
    assert run.json("table", "show", bucket, "db.t")[0]["files"] == counts
    assert re.findall(r"(?:size|small files|delete files) +(\d+)", run("table", "show", bucket, "db.t")) == ["149", "1", "1"]


def test_a_path_of_megabytes_is_marked_by_its_end(lake, s3, bucket):
    table = lake.create_table("db.t", location=f"s3://{bucket}/d", properties=ANY_NAME)
    kept, orphan = (key_of(table.write(f"data/{name}", b"x")) for name in ["kept", "orphan"])
    table.commit(table.stage_files(["s3://other/" + "d/" * 2_000_000 + kept]))
    assert maintain(lake)["failures"] == [] and stored_keys(s3, bucket) & {kept, orphan} == {kept}


def test_a_full_locked_and_encrypted_bucket_is_maintained(server, s3, bucket):
    s3.create_bucket(Bucket=(bucket := f"{bucket}-locked"), ObjectLockEnabledForBucket=True)
    lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}}
    encryption = {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration=encryption)
    table = untidy(lake := new_lake(server, bucket))
    s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=lock)
    s3.put_object(Bucket=bucket, Key=table.folder + ORPHAN, Body=b"x")
    assert admin(server, "bucket", "quota", bucket, "--bytes", "1").returncode == 0
    versions = lambda: {version["VersionId"] for version in s3.list_object_versions(Bucket=bucket)["Versions"]}
    before = versions()
    assert maintain(lake)["expiredSnapshots"] == 1
    assert stored_keys(s3, bucket) == referenced_keys(s3, bucket) and before < versions()
    assert s3.head_object(Bucket=bucket, Key=key_of(lake.load("db.t").loaded["metadata-location"]))["ServerSideEncryption"] == "AES256"


def test_a_fork_is_maintained_on_its_own_and_a_snapshot_never(server, lake, s3, bucket, run):
    run("table", "maintain", bucket, "on")
    result(lake)
    untidy(lake)
    before, fork = stored_keys(s3, bucket), Warehouse(server, f"{bucket}-fork")
    assert send(server, "POST", f"/{bucket}?stonecrop-fork&to={fork.bucket}").status < 300
    assert not fork.call("GET", "maintenance")["settings"]["enabled"]
    assert maintain(fork)["expiredSnapshots"] == 1
    assert stored_keys(s3, fork.bucket) == referenced_keys(s3, fork.bucket) and stored_keys(s3, bucket) == before
    s3.create_bucket(Bucket=f"{bucket}--at-now")
    for word in ["on", "run", "--dry-run"]:
        run("table", "maintain", f"{bucket}--at-now", word, code=1, said="read-only")


def test_a_fork_tells_its_own_exemption_from_the_one_that_it_shows_to_clients(server, lake, s3, bucket, run):
    orphan, fork = untidy(lake).folder + f"data/{ORPHAN}", Warehouse(server, f"{bucket}-fork", vended=True)
    run("fork", bucket, fork.bucket)
    shown = lambda: {name: value for name, value in fork.load("db.t").metadata["properties"].items() if name.startswith("gc.")}
    assert shown()["gc.enabled"] == "FALSE" and "only clients" in shown()["gc.enabled.note"]
    fork.load("db.t").commit({"updates": [{"action": "set-properties", "updates": {"gc.enabled": "false"}}]})
    assert shown() == {"gc.enabled": "false"}
    assert "1 table skipped" in run("table", "maintain", fork.bucket, "run", *AT_ONCE, said="stops only clients")
    assert orphan in stored_keys(s3, fork.bucket)


def test_the_schedule_survives_a_crash_and_reaches_a_replica_with_its_promotion(make_server):
    side = Side(server := make_server().start())
    table = untidy(lake := new_lake(server, side.bucket(name="lake", is_versioned=True)))
    untidy(lake, "db.bad", **{"history.expire.min-snapshots-to-keep": "x"})
    side.run("table", "maintain", "lake", "on", "--interval", "1s", *AT_ONCE)
    server.kill()
    server.start()
    wait_until(lambda: server.metrics().get("stonecrop_catalog_maintenance_failing_buckets") == 1)
    late = key_of(table.write(ORPHAN, b"x"))
    wait_until(lambda: late not in stored_keys(side.s3, "lake") and server.metrics().get("stonecrop_catalog_swept_files_total"))
    add_site(side.run, "self", server.endpoint)
    side.run("replicate", "lake", "self", "--to", "copy")
    side.wait("lake")
    side.run("table", "maintain", "copy", "on", code=1, said="read-only")
    side.run("replicate", "promote", "copy", "--yes")
    assert side.run.json("table", "maintain", "copy")[0]["settings"]["enabled"]
    side.run("table", "maintain", "copy", "off")
    assert side.run.json("table", "maintain", "lake", "off")[0]["running"] is None
    wait_until(lambda: server.metrics()["stonecrop_catalog_maintenance_failing_buckets"] == 0)


def test_maintenance_needs_its_permissions(server, lake, bucket):
    root = Identity(server, ACCESS_KEY, SECRET_KEY)
    requests = [("GET", "maintenance"), ("POST", "maintenance", {}), ("POST", "maintenance/runs", {}), ("GET", "maintenance/plan")]
    lake.create_table("db.t", location=f"s3://{bucket}/chosen")
    old_tls = {"NumericLessThan": {"s3:TlsVersion": "1.2"}}
    cases = [
        ([allow("s3tables:*"), deny("s3:*") | {"Condition": old_tls}], [200, 200, 200, 200]),
        ([allow("s3tables:*"), deny("s3:DeleteObject", [f"arn:aws:s3:::{bucket}/chosen/data/*"])], [200, 403, 403, 403]),
        ([allow("s3tables:*"), deny("s3:DeleteObject", [f"arn:aws:s3:::{bucket}/other/*"])], [200, 200, 200, 200]),
        ([allow("s3:*"), allow("s3tables:*TableData")], [403, 403, 403, 403]),
        ([allow("s3tables:Get*")], [200, 403, 403, 403]),
        ([allow("s3tables:*"), deny("s3:DeleteObject", [f"arn:aws:s3:::{bucket}/tables/*.parquet"])], [200, 403, 403, 403]),
        ([allow("s3tables:PutTableBucketMaintenanceConfiguration")], [403, 200, 200, 200]),
    ]
    for number, (statements, expected) in enumerate(cases):
        client = Warehouse(server, bucket, root.user(f"{bucket}-{number}", *statements))
        assert [client.request(*request).status for request in requests] == expected


def test_bad_settings_change_nothing(lake, bucket, run):
    before = lake.call("GET", "maintenance")
    for body in [{"enabled": True, "intervalSeconds": 0}, {"orphanAgeSeconds": -1}, {"enable": True}, [True]]:
        assert lake.request("POST", "maintenance", body).status == 400
    for query in [{"pageSize": 0}, {"pageToken": "00"}, {"orphanAgeSeconds": "1d"}]:
        assert lake.request("GET", "maintenance/plan", **query).status == 400
    for words in [["on", "--dry-run"], ["run", "--interval", "1h"], AT_ONCE]:
        run("table", "maintain", bucket, *words, code=2)
    assert lake.call("GET", "maintenance") == before
    untidy(lake)
    lake.call("POST", "maintenance", {"enabled": True, "orphanAgeSeconds": 2**64 - 1, "intervalSeconds": 2**64 - 1})
    assert result(lake)["deletedFiles"] == 0


@pytest.mark.parametrize("version", [1, 2, 3])
def test_real_clients_read_their_tables_after_maintenance(server, lake, s3, bucket, version):
    table = lake.create_table("db.t", properties=BRIEF | {"format-version": str(version)})
    load = lambda: pyiceberg(server, bucket).load_table("db.t")
    if version == 1:
        insert(load(), (1,), (2,), (3,))
        load().delete("amount < 3")
    else:
        with duckdb(server, bucket) as session:
            session.execute("INSERT INTO lake.db.t VALUES (1), (2), (3)")
            session.execute("DELETE FROM lake.db.t WHERE amount = 1").execute("DELETE FROM lake.db.t WHERE amount = 2")
    assert maintain(lake)["expiredSnapshots"] and stored_keys(s3, bucket) == referenced_keys(s3, bucket)
    counts = lake.call("GET", f"{table.path}/files")
    assert counts["smallFiles"] == 1 and (counts["deleteFiles"] > 0) == (version > 1)
    with duckdb(server, bucket) as session:
        assert session.sql("SELECT * FROM lake.db.t").fetchall() == [(3,)]
    assert version == 3 or scan(load()) == [(3,)]


def upload(table, folder, count):
    flags = ["--bucket", table.warehouse.bucket, "--prefix", table.folder + folder, "--size", 1, "--count", count, "--concurrency", 128]
    measure.load(table.warehouse.server.endpoint, "put", *flags)
    return [f"{table.location}/{folder}/{number:08}" for number in range(count)]


def on_follower(cluster, bucket):
    follower, leader = AllNodes(cluster), cluster.leader()
    follower.node = next(node for node in cluster.nodes if node != leader)
    cluster.client(leader).create_bucket(Bucket=bucket)
    return new_lake(follower, bucket)


@contextlib.contextmanager
def constant_commits(table):
    stop = threading.Event()

    def commit():
        while not stop.is_set():
            table.warehouse.call("POST", table.path, {"updates": [{"action": "set-properties", "updates": {"a": str(uuid.uuid4())}}]})

    with ThreadPoolExecutor(4) as pool:
        writers = [pool.submit(commit) for _ in range(4)]
        try:
            yield
        finally:
            stop.set()
    for writer in writers:
        writer.result()


@pytest.mark.nightly
def test_a_queue_of_commits_on_another_node_does_not_starve_a_run(cluster):
    table = untidy(lake := on_follower(cluster, "busy"), **ANY_NAME)
    upload(table, "orphans", 3000)
    with constant_commits(table):
        done = maintain(lake)
    assert done["failures"] == [] and done["expiredSnapshots"] == 1 and done["deletedFiles"] > 3000


@pytest.mark.nightly
def test_a_slow_commit_on_another_node_interrupts_a_sweep_and_keeps_its_files(cluster):
    table = (lake := on_follower(cluster, "slow")).create_table("db.t", properties=ANY_NAME)
    orphans = upload(table, "a", 20_000)
    change = table.stage_files(upload(table, "b", 100) * 300)
    lake.call("POST", "maintenance/runs", {"orphanAgeSeconds": 0})
    wait_until(lambda: table.file_request("GET", orphans[0]).status == 404)
    table.commit(change)
    assert result(lake)["deletedFiles"] == len(orphans)
    assert stored_keys(lake.server.client(), "slow") == referenced_keys(lake.server.client(), "slow")


@pytest.mark.nightly
def test_nothing_is_deleted_after_off(lake, s3, bucket):
    orphans = upload(table := lake.create_table("db.t", properties=ANY_NAME), "a", 10_000)
    lake.call("POST", "maintenance", {"enabled": True, "orphanAgeSeconds": 0})
    wait_until(lambda: table.file_request("GET", orphans[0]).status == 404)
    lake.call("POST", "maintenance", {"enabled": False})
    left = stored_keys(s3, bucket) - referenced_keys(s3, bucket)
    assert maintain(lake)["deletedFiles"] == len(left)
