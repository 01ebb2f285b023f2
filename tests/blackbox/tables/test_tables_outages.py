"""Tables while a key is missing or the disks are full, and after a migration."""

import os
import pathlib

import pytest

from support import migration
from support.disk_faults import fill
from support.full_metadata import leave_free
from support.metadata_tables import SHORT_DAYS, Watched
from support.sites import Side
from support.stonecrop import body, wait_until
from support.tables import EXPIRING, listing, maintain, new_lake, rename, rows
from support.two_sites import versions
from support.warehouse import ORPHAN, Warehouse, key_of


def test_a_missing_key_never_makes_an_applied_commit_look_refused(make_server, tmp_path):
    server, key_file = make_server(), ["--key-file", str(tmp_path / "keys")]
    migration.run(server, "key", "create", "lake", *key_file)
    server.flags = key_file
    side = Side(server.start())
    lake = Warehouse(server, new_lake(side, "a").bucket, vended=True)
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "lake"}}
    side.s3.put_bucket_encryption(Bucket=lake.bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    table, new = lake.load("db.a"), lake.create_table("db.b")
    table.commit(change := table.stage(2))
    repeat = lambda: [lake.request("POST", table.path, change), lake.request("POST", "transactions/commit", {"table-changes": [change]})]

    server.flags = []
    server.restart()
    for response in [*repeat(), new.file_request("GET", new.loaded["metadata-location"])]:
        assert response.status == 503 and b"Make the key available" in response.body
    server.flags = key_file
    server.restart()
    assert [response.status for response in repeat()] == [200, 204] and rows(lake) == {"a": [1, 2], "b": []}


def test_new_tables_do_not_need_the_first_key_of_their_catalog(make_server, tmp_path):
    server, key_file = make_server(), ["--key-file", str(tmp_path / "keys")]
    migration.run(server, "key", "create", "first", *key_file)
    server.flags = key_file
    side = Side(server.start())
    bucket = side.bucket()
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "first"}}
    side.s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    lake = Warehouse(server, bucket)
    lake.create_namespace("db")
    lake.create_table("db.old")
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    side.s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    lake.drop("db.old", purge=True)
    assert "ServerSideEncryption" in side.s3.head_object(Bucket=bucket, Key=".stonecrop/catalog/warehouse.json")
    lake.create_table("db.a").append(1)
    server.flags = []
    server.restart()
    lake.create_table("db.b").append(2)
    assert rows(lake) == {"a": [1], "b": [2]}


def test_a_missing_key_of_an_old_manifest_list_does_not_hide_a_refusal(make_server, tmp_path):
    server, key_file = make_server(), ["--key-file", str(tmp_path / "keys")]
    migration.run(server, "key", "create", "lost", *key_file)
    server.flags = key_file
    side = Side(server.start())
    lake = new_lake(side, "a")
    table = lake.load("db.a")
    old_list = {"Bucket": lake.bucket, "Key": key_of(table.snapshot["manifest-list"])}
    side.s3.copy_object(**old_list, CopySource=old_list, ServerSideEncryption="aws:kms", SSEKMSKeyId="lost")
    server.flags = []
    server.restart()
    refused = lake.request("POST", table.path, table.stage_files([table.metadata["location"] + "/absent.parquet"], replace=True))
    assert refused.status == 400 and b"absent.parquet does not exist" in refused.body
    assert table.commit(table.stage(2, replace=True)).amounts() == [2]


def test_a_full_metadata_disk_is_reported_by_metadata_tables_and_freed_by_a_sweep(mounted):
    side = Side(mounted("full", disks=1, mount_options="size=128m", flags=SHORT_DAYS).start())
    lake, watched = new_lake(side, "a"), Watched(side.server)
    orphan = key_of(lake.load("db.a").write(f"data/{ORPHAN}", b"x"))
    watched.put("a")
    watched.await_inventory()
    ballast = leave_free(side.server, 0, 0)
    wait_until(lambda: lake.request("POST", "namespaces/db/properties", {"updates": {"at": os.urandom(4).hex()}}).status == 503)
    side.s3.delete_object(Bucket=watched.bucket, Key="a")
    statuses = lambda: {watched.status("journal"), watched.status("inventory")}
    wait_until(lambda: statuses() == {"UpdateFailed"})
    assert maintain(lake) == 1 and listing(side, lake, orphan) == [] and rows(lake) == {"a": [1]}
    ballast.unlink()
    watched.await_rows("journal", 2)
    wait_until(lambda: statuses() == {"ACTIVE"})


@pytest.mark.nightly
def test_a_sweep_follows_an_expiry_that_full_disks_refuse(mounted):
    side = Side(mounted("full", disks=6, mount_options="size=128m").start())
    lake = new_lake(side, bucket=side.bucket(name="full"))
    table = lake.create_table("db.a", properties=EXPIRING | {"padding": "x" * 200_000}).append(1).append(2)
    orphan = key_of(table.write(f"data/{ORPHAN}", body(3_000_000)))
    for index in range(6):
        if not pathlib.Path(side.server.visible(index), "meta").exists():
            leave_free(side.server, index, 0)
    fill(side.s3, 150_000)
    assert "1 table failed" in side.run("table", "maintain", "full", "run", "--orphan-age", "0s", code=1)
    assert listing(side, lake, orphan) == [] and rows(lake) == {"a": [1, 2]}


def test_an_exact_import_reverts_the_tables_of_a_versioned_target(make_server):
    old, new = Side(make_server().start()), Side(make_server().start())
    source = new_lake(old, "a", "b", "c", bucket=old.bucket(name="lake", is_versioned=True))
    target, command = Warehouse(new.server, "lake"), ["import", old.server.endpoint, "--bucket", "lake"]
    migration.run(new.server, *command)
    target.load("db.a").append(2).append(3)
    rename(target, "db.b", "db.z")
    target.drop("db.c", purge=True)
    migration.run(new.server, *command, "--exact", "--verify", "--allow-changed-target")
    assert rows(target) == rows(source) == dict.fromkeys("abc", [1])
    history = lambda side: [(version["Key"], version["LastModified"], version["ETag"]) for version in versions(side.s3, "lake")]
    assert history(new) == history(old)
