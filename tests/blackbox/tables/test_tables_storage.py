"""The guards that keep lifecycle rules, version deletions, restores, merges and replication from damaging tables."""

import json

import pytest
from botocore.exceptions import ClientError

from support.errors import code
from support.identities import allow
from support.signed import send
from support.sites import Side
from support.snapshots import call, contents, write
from support.stonecrop import ACCESS_KEY, SECRET_KEY, Server, wait_until
from support.two_sites import add_site, digest, versions
from support.warehouse import Warehouse, key_of

RECORD = ".stonecrop/catalog/tables/db/t.json"


@pytest.fixture(scope="module")
def side(tmp_path_factory):
    """A server with short lifecycle days, which is also its own site."""
    server = Server(tmp_path_factory.mktemp("guards"), environment={"STONECROP_LIFECYCLE_DAY": "1"}).start()
    try:
        started = Side(server)
        add_site(started.run, "self", server.endpoint)
        yield started
    finally:
        server.stop()
    assert server.fsck().returncode == 0


def new_table(side, **options):
    """Returns a bucket, its warehouse, and its table `db.t` in `data/t/`. The snapshot `empty` precedes the catalog."""
    bucket = side.bucket(**options)
    side.s3.create_bucket(Bucket=f"{bucket}--at-empty")
    lake = Warehouse(side.server, bucket)
    lake.create_namespace("db")
    table = lake.create_table("db.t", location=f"s3://{bucket}/data/t").append(1)
    side.s3.create_bucket(Bucket=f"{bucket}--at-one")
    return bucket, lake, table


def set_rule(side, bucket, prefix, **action):
    rule = {"Status": "Enabled", "Filter": {"Prefix": prefix}} | (action or {"Expiration": {"Days": 1}})
    side.s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})


def replicate(side, bucket, prefix="", deletions="Enabled"):
    rule = {"Status": "Enabled", "Priority": 1, "Filter": {"Prefix": prefix}, "DeleteMarkerReplication": {"Status": deletions}}
    rule["Destination"] = {"Bucket": f"arn:stonecrop:replication::self:{bucket}-copy"}
    side.s3.put_bucket_replication(Bucket=bucket, ReplicationConfiguration={"Role": "", "Rules": [rule]})


def test_a_rule_that_would_expire_tables_is_refused(side):
    bucket, lake, _ = new_table(side)
    for prefix in ["", "tab", "tables/x", "data/", "data/t/metadata/"]:
        with pytest.raises(ClientError, match="InvalidRequest.*table catalog"):
            set_rule(side, bucket, prefix)
    set_rule(side, bucket, "", NoncurrentVersionExpiration={"NoncurrentDays": 1}, Expiration={"ExpiredObjectDeleteMarker": True})
    set_rule(side, bucket, "data/tmp/")
    with pytest.raises(AssertionError, match="400.*lifecycle"):
        lake.create_table("db.u", location=f"s3://{bucket}/data/tmp/u")


def test_a_table_that_is_restored_under_a_rule_does_not_expire(side):
    bucket, lake, _ = new_table(side)
    write(side.s3, bucket, {"young": b"expires last"})
    side.s3.create_bucket(Bucket=f"{bucket}--at-full")
    side.run("restore", bucket, "--to", "empty", "--yes")
    set_rule(side, bucket, "")
    side.run("restore", bucket, "--to", "full", "--keep-lifecycle", "--yes")
    wait_until(lambda: code(side.s3.head_object, Bucket=bucket, Key="young"))
    assert contents(side.s3, bucket) == contents(side.s3, f"{bucket}--at-one")
    assert lake.load("db.t").amounts() == [1]


def test_no_older_record_returns_and_the_bucket_can_be_emptied(side):
    bucket, lake, table = new_table(side, is_versioned=True)
    for change in [lambda: table.append(2), lambda: lake.drop("db.t")]:
        change()
        [newest] = [found for found in versions(side.s3, bucket) if found["Key"] == RECORD and found["IsLatest"]]
        with pytest.raises(ClientError, match="older versions first"):
            side.s3.delete_object(Bucket=bucket, Key=RECORD, VersionId=newest["VersionId"])
    lake.create_table("db.u").append(3)
    everything = [{"Key": found["Key"], "VersionId": found["VersionId"]} for found in versions(side.s3, bucket)]
    assert "Errors" not in side.s3.delete_objects(Bucket=bucket, Delete={"Objects": everything})
    side.s3.delete_bucket(Bucket=bucket)


def test_a_restore_by_key_refuses_a_part_of_a_table(side):
    bucket, lake, table = new_table(side, objects={"data/a": b"old"})
    table.append(2)
    write(side.s3, bucket, {"data/a": b"new"})
    before = digest(side.run, bucket), side.snapshots(bucket)
    for selection in [
        "prefix=data%2Ft%2Fm&max-keys=1",
        "prefix=.stonecrop",
        "key=" + key_of(table.loaded["metadata-location"]).replace("/", "%2F"),
    ]:
        status, text = call(side.server, "POST", f"{bucket}?stonecrop-restore&to=one&undo=undo&{selection}")
        assert status == 409 and b"key by key" in text
    assert (digest(side.run, bucket), side.snapshots(bucket)) == before
    side.run("restore", f"{bucket}/data/a", "--to", "one", "--yes")
    assert contents(side.s3, bucket)["data/a"] == b"old" and lake.load("db.t").amounts() == [1, 2]
    side.run("restore", f"{bucket}/data/", "--to", "one", "--yes")
    assert lake.load("db.t").amounts() == [1]


def test_a_catalog_and_two_way_replication_exclude_each_other(side):
    (bucket, _, _), paired, suitor = new_table(side, is_versioned=True), side.bucket(is_versioned=True), side.bucket(is_versioned=True)
    side.run("replicate", bucket, "self", "--two-way", "--to", paired, code=1, said="table catalog")
    side.run("replicate", suitor, "self", "--two-way", "--to", bucket)
    side.run("replicate", paired, "self", "--two-way", "--to", f"{paired}-partner")
    side.wait(suitor, "failing", saying="table catalog")
    side.wait(paired)
    for name in (paired, f"{paired}-partner"):
        with pytest.raises(AssertionError, match="400.*two-way"):
            Warehouse(side.server, name).create_namespace("db")
    assert versions(side.s3, suitor) == []


def test_a_catalog_and_partial_replication_exclude_each_other(side):
    bucket, lake, _ = new_table(side, is_versioned=True)
    for rule in [{"prefix": "data/"}, {"deletions": "Disabled"}]:
        with pytest.raises(ClientError, match="table catalog"):
            replicate(side, bucket, **rule)
    side.run("restore", bucket, "--to", "empty", "--yes")
    replicate(side, bucket, prefix="data/")
    with pytest.raises(AssertionError, match="400.*replication rule"):
        lake.create_namespace("db")
    side.run("restore", bucket, "--to", "one", "--yes")
    side.wait(bucket, "failing", saying="table catalog")
    assert versions(side.s3, f"{bucket}-copy") == []


def test_dropping_a_registered_view_keeps_the_objects_in_its_folder(side):
    bucket, lake, _ = new_table(side)
    location = f"s3://{bucket}/tables/reports"
    metadata = lake.create_view("db.v")["metadata"] | {"location": location, "view-uuid": "01234567-89ab-4def-8123-456789abcdef"}
    write(side.s3, bucket, {"tables/reports/w.metadata.json": json.dumps(metadata).encode(), "tables/reports/mine.csv": b"kept"})
    before = contents(side.s3, bucket)
    lake.call("POST", "namespaces/db/register-view", {"name": "w", "metadata-location": f"{location}/w.metadata.json"})
    lake.call("DELETE", "namespaces/db/views/w")
    assert before.items() <= contents(side.s3, bucket).items()


def test_a_warehouse_hides_and_protects_its_catalog_during_a_migration(side):
    (bucket, _, _), moved = new_table(side), Warehouse(side.server, side.bucket(), vended=True)
    keys = {"STONECROP_SOURCE_ACCESS_KEY": ACCESS_KEY, "STONECROP_SOURCE_SECRET_KEY": SECRET_KEY}
    side.run("admin", "bucket", "shadow", moved.bucket, "--from", f"{side.server.endpoint}/{bucket}", "--paused", **keys)
    with pytest.raises(AssertionError, match="400.*migration"):
        moved.load("db.t")
    client = side.root.user(moved.bucket, allow("s3:*")).s3
    assert [code(edit, Bucket=moved.bucket, Key=RECORD) for edit in (client.put_object, client.delete_object)] == ["AccessDenied"] * 2
    assert side.s3.head_object(Bucket=moved.bucket, Key=RECORD)["ETag"] == side.s3.head_object(Bucket=bucket, Key=RECORD)["ETag"]


@pytest.mark.nightly
def test_a_large_manifest_is_verified_while_another_request_holds_memory(side):
    bucket, lake, table = new_table(side)
    large = lake.create_table("db.large", properties={"text": "x" * 12_000_000})
    # The paths need more than a quarter of the budget.
    change = table.stage_files(["s3://elsewhere/" + "x" * 60_000] * 1200)
    with send(side.server, "GET", f"/_iceberg/v1/{bucket}/{large.path}") as unread:
        assert unread.status == 200
        table.commit(change)
