"""The journal and inventory tables of a bucket (Amazon S3 Metadata), read with PyIceberg and DuckDB."""

import copy
import itertools
import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from support import manifests, migration
from support.commands import Commands
from support.errors import code
from support.identities import Identity, account, allow, deny
from support.metadata_tables import DISABLED, ENABLED, FOREVER, SHORT_DAYS, Watched, configure
from support.sites import Side
from support.snapshots import call, fork_by_tag
from support.stonecrop import ACCESS_KEY, SECRET_KEY, Server, wait_until
from support.table_files import referenced_keys, stored_keys
from support.tables import pages
from support.two_sites import add_site
from support.warehouse import Refused, Warehouse, duckdb, identifier, key_of, pyiceberg


@pytest.fixture(scope="module")
def quick(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("metadata"), flags=SHORT_DAYS).start()
    yield server
    server.stop()


@pytest.mark.basic
def test_objects_are_found_by_tag_and_metadata_with_sql(quick):
    watched = Watched(quick, is_versioned=True)
    s3, bucket, odd = watched.s3, watched.bucket, "größe/'%00 &\""
    first = watched.put("cat.jpg", b"1", Tagging="kind=cat&size=s", Metadata={"camera": "x100"}, ServerSideEncryption="AES256")["VersionId"]
    watched.put(odd, b"22", StorageClass="STANDARD_IA", ChecksumAlgorithm="SHA256", ServerSideEncryption="aws:kms")
    upload = {"Bucket": bucket, "Key": "parts", "UploadId": s3.create_multipart_upload(Bucket=bucket, Key="parts")["UploadId"]}
    part = s3.upload_part(**upload, PartNumber=1, Body=b"333")["ETag"]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": part}]})
    s3.put_object_tagging(Bucket=bucket, Key="parts", Tagging={"TagSet": [{"Key": "kind", "Value": "dog"}]})
    marker = s3.delete_object(Bucket=bucket, Key="cat.jpg")["VersionId"]
    gone = watched.put("gone")["VersionId"]
    s3.delete_object(Bucket=bucket, Key="gone", VersionId=gone)

    journal = watched.await_rows("journal", 7)
    assert [(row["key"], row["record_type"], row["is_delete_marker"], row["size"]) for row in journal] == [
        ("cat.jpg", "CREATE", False, 1),
        (odd, "CREATE", False, 2),
        ("parts", "CREATE", False, 3),
        ("parts", "UPDATE_METADATA", False, 3),
        ("cat.jpg", "DELETE", True, None),
        ("gone", "CREATE", False, 0),
        ("gone", "DELETE", None, None),
    ]
    assert [row["version_id"] for row in journal if row["key"] in ("cat.jpg", "gone")] == [first, marker, gone, gone]
    assert {(row["bucket"], row["requester"], row["source_ip_address"]) for row in journal} == {(bucket, ACCESS_KEY, "127.0.0.1")}
    details = ["storage_class", "is_multipart", "encryption_status", "checksum_algorithm"]
    assert [journal[1][name] for name in details] == ["STANDARD_IA", False, "SSE-KMS", "SHA256"] and journal[1]["kms_key_arn"]
    assert journal[2]["is_multipart"] and abs(journal[0]["record_timestamp"] - journal[0]["last_modified_date"]).total_seconds() < 1

    watched.await_inventory()
    catalog, names = pyiceberg(quick, watched.lake.bucket), {name: f"{watched.namespace}.{name}" for name in ("journal", "inventory")}
    found = catalog.load_table(names["inventory"]).scan(row_filter="key == 'cat.jpg'").to_arrow().sort_by("sequence_number").to_pylist()
    assert [(row["version_id"], row["object_tags"]) for row in found] == [(first, [("kind", "cat"), ("size", "s")]), (marker, None)]
    for table in (catalog.load_table(name).inspect for name in names.values()):
        assert table.entries().num_rows == table.files().num_rows > 0 and table.manifests().num_rows > 0
    with duckdb(quick, watched.lake.bucket) as duck:
        query = lambda text: duck.execute(text).fetchall()
        assert query(f"SELECT key FROM lake.{names['inventory']} WHERE object_tags['kind'] = 'dog'") == [("parts",)]
        assert query(f"SELECT key, size FROM lake.{names['inventory']} WHERE user_metadata['camera'] = 'x100'") == [("cat.jpg", 1)]
        recent = "record_timestamp > TIMESTAMP '2020-01-01' AND key > 'd'"
        assert query(f"SELECT count(*), count(size) FROM lake.{names['journal']} WHERE {recent}") == [(5, 4)]
    assert [watched.status(table) for table in names] == ["ACTIVE", "ACTIVE"]


def test_a_row_never_has_the_tags_of_the_object_that_replaced_its_own(quick):
    watched = Watched(quick, inventory=DISABLED)
    with ThreadPoolExecutor(4) as pool:
        ids = pool.map(lambda number: watched.put("same", Tagging=f"number={number}")["ResponseMetadata"]["RequestId"], range(4))
        tags = {request: [("number", str(number))] for number, request in enumerate(ids)}
    journal = watched.await_rows("journal", 4)
    assert journal[-1]["object_tags"] and all(row["object_tags"] in (None, tags[row["request_id"]]) for row in journal)


def test_the_tables_equal_the_feed_and_the_listing_after_kills(make_server):
    server = make_server(flags=SHORT_DAYS).start()
    watched, is_done, numbers = Watched(server, is_versioned=True), threading.Event(), itertools.count()

    def write():
        while not is_done.wait(0.02):
            try:
                watched.put(f"key-{next(numbers) % 20}")
            except (BotoCoreError, ClientError):
                continue

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            for delay in (0.35, 0.7, 1.05):
                time.sleep(delay)
                server.kill()
                server.start()
            time.sleep(0.3)
        finally:
            is_done.set()
        writer.result()
    feed = json.loads(call(server, "GET", f"{watched.bucket}?stonecrop-changes")[1])["changes"]
    journal = watched.await_rows("journal", len(feed))
    assert [(row["sequence_number"], row["version_id"]) for row in journal] == [(change["cursor"], change["version"]) for change in feed]
    watched.await_inventory()
    lake = watched.lake.bucket
    wait_until(lambda: len(watched.snapshots()) == len(watched.table("journal").metadata["snapshots"]) == 1, what="expired snapshots")
    wait_until(lambda: stored_keys(watched.s3, lake) == referenced_keys(watched.s3, lake), what="a warehouse without garbage")


def test_the_files_of_a_day_are_joined_and_old_days_expire(make_server):
    server = make_server(flags=["--lifecycle-day", "2"]).start()
    watched = Watched(server, inventory=DISABLED)
    for number in range(12):
        watched.put("key", bytes(number), Tagging=f"number={number}")
        watched.await_rows("journal", number + 1)
    time.sleep(2)
    watched.put("last")
    journal = watched.await_rows("journal", 13)
    assert [row["object_tags"] for row in journal[:12]] == [[("number", str(number))] for number in range(12)]
    days = {int(row["record_timestamp"].timestamp()) // 2 for row in journal}
    wait_until(lambda: watched.table("journal").snapshot["summary"]["total-data-files"] == str(len(days)), what="one file for each day")

    week = {"RecordExpiration": {"Expiration": "ENABLED", "Days": 7}}
    watched.s3.update_bucket_metadata_journal_table_configuration(Bucket=watched.bucket, JournalTableConfiguration=week)
    assert watched.result()["JournalTableConfigurationResult"]["RecordExpiration"] == week["RecordExpiration"]
    wait_until(lambda: watched.rows("journal") == [], what="the expiry of all rows")
    assert 14 <= time.time() - journal[-1]["record_timestamp"].timestamp()


def test_a_journal_that_has_missed_changes_says_so_until_it_is_created_again(make_server):
    server = make_server(flags=["--lifecycle-day", "1"]).start()
    watched = Watched(server, inventory=DISABLED)
    watched.put("before")
    watched.await_rows("journal", 1)
    path = f"minio/admin/v3/set-bucket-quota?bucket={watched.lake.bucket}"
    set_quota = lambda size: call(server, "PUT", path, data=json.dumps({"size": size, "quotatype": "hard"}).encode())
    assert set_quota(1)[0] == 200
    watched.put("missed")
    wait_until(lambda: watched.status("journal") == "UpdateFailed")
    assert "quota" in watched.result()["JournalTableConfigurationResult"]["Error"]["ErrorMessage"].lower()
    wait_until(lambda: watched.status("journal") == "ExpiredCursor")
    assert set_quota(0)[0] == 200 and server.metrics()["stonecrop_metadata_tables_failing"] == 1
    watched.s3.delete_bucket_metadata_configuration(Bucket=watched.bucket)
    configure(watched.s3, watched.bucket, inventory=DISABLED)
    watched.put("after")
    assert [row["key"] for row in watched.await_rows("journal", 2)] == ["before", "after"]


def test_rows_and_files_expire_in_a_full_warehouse(make_server):
    server = make_server(flags=["--lifecycle-day", "1"]).start()
    watched = Watched(server, inventory=DISABLED)
    watched.put("old")
    watched.await_rows("journal", 1)
    [file], lake = watched.table("journal").data_files(), watched.lake.bucket
    assert call(server, "PUT", f"minio/admin/v3/set-bucket-quota?bucket={lake}", data=b'{"size": 1, "quotatype": "hard"}')[0] == 200
    week = {"RecordExpiration": {"Expiration": "ENABLED", "Days": 7}}
    watched.s3.update_bucket_metadata_journal_table_configuration(Bucket=watched.bucket, JournalTableConfiguration=week)
    wait_until(lambda: key_of(file) not in stored_keys(watched.s3, lake))
    assert watched.rows("journal") == []


def test_only_the_server_changes_the_tables_and_a_drop_is_reported(quick):
    watched = Watched(quick)
    watched.put("key")
    watched.await_rows("inventory", 1)
    lake, journal = watched.lake, watched.table("journal")
    other = identifier(f"{watched.namespace}.other")
    assert journal.file_request("PUT", f"{journal.location}/data/mine").status == 403
    for path, body in [
        (journal.path, {"updates": [{"action": "set-properties", "updates": {"a": "b"}}]}),
        ("tables/rename", {"source": identifier(journal.name), "destination": other}),
    ]:
        assert lake.request("POST", path, body).status == 403
    lake.drop(journal.name, purge=True)
    wait_until(lambda: watched.status("journal") == "TableNotFound")
    with pytest.raises(Refused, match="reserved"):
        lake.create_table(journal.name)

    update = watched.s3.update_bucket_metadata_inventory_table_configuration
    update(Bucket=watched.bucket, InventoryTableConfiguration=DISABLED)
    wait_until(lambda: watched.snapshots() == [])
    assert watched.result()["InventoryTableConfigurationResult"] == DISABLED and len(watched.rows("inventory")) == 1
    watched.put("second")
    update(Bucket=watched.bucket, InventoryTableConfiguration=ENABLED | {"EncryptionConfiguration": {"SseAlgorithm": "AES256"}})
    watched.await_inventory()
    inventory = watched.table("inventory")
    assert {inventory.file_request("HEAD", path).headers["x-amz-server-side-encryption"] for path in inventory.data_files()} == {"AES256"}


@pytest.mark.parametrize("fault", ["several manifests", "outside the table's location", "another program has written", "no key range"])
def test_a_forged_manifest_fails_the_inventory_until_it_is_created_again(quick, fault):
    watched = Watched(quick)
    watched.put("first")
    watched.await_inventory()
    inventory, s3, lake = watched.table("inventory"), watched.s3, watched.lake.bucket
    [entry], listing, outside = inventory.manifests(), inventory.snapshot["manifest-list"], f"s3://{lake}/{watched.bucket}.avro"
    genuine = inventory.read(entry["manifest_path"])
    s3.put_object(Bucket=lake, Key=key_of(outside), Body=genuine)
    [file] = manifests.decode(genuine)
    path, records, encode = {
        "several manifests": (listing, [entry, entry], manifests.rewrite),
        "outside the table's location": (listing, [entry | {"manifest_path": outside}], manifests.rewrite),
        "another program has written": (listing, [entry], lambda _, records: manifests.manifest_list(records)),
        "no key range": (entry["manifest_path"], [file | {"data_file": file["data_file"] | {"lower_bounds": []}}], manifests.rewrite),
    }[fault]
    s3.put_object(Bucket=lake, Key=key_of(path), Body=encode(inventory.read(path), records))
    watched.put("second")
    message = lambda: watched.result()["InventoryTableConfigurationResult"].get("Error", {}).get("ErrorMessage", "")
    wait_until(lambda: fault in message(), what=f"an error with '{fault}'")
    assert watched.table("inventory").snapshot == inventory.snapshot
    assert s3.get_object(Bucket=lake, Key=key_of(outside))["Body"].read() == genuine

    s3.delete_bucket_metadata_configuration(Bucket=watched.bucket)
    watched.lake.drop(inventory.name, purge=True)
    configure(s3, watched.bucket)
    watched.await_inventory()


def test_a_recreated_journal_has_no_gap_and_a_restored_one_catches_up(quick):
    watched = Watched(quick, inventory=DISABLED)
    lake, name = watched.lake, f"{watched.namespace}.journal"
    watched.put("first")
    watched.await_rows("journal", 1)
    watched.s3.create_bucket(Bucket=f"{lake.bucket}--at-one")
    watched.s3.delete_bucket_metadata_configuration(Bucket=watched.bucket)
    watched.put("between")
    configure(watched.s3, watched.bucket, inventory=DISABLED)
    watched.await_rows("journal", 2)
    lake.drop(name)
    wait_until(lambda: watched.status("journal") == "TableNotFound")
    list(pages(lake, "restore", {"to": "one", "table": name.replace(".", "\x1f")}))
    assert [row["key"] for row in watched.await_rows("journal", 2)] == ["first", "between"]
    wait_until(lambda: watched.status("journal") == "ACTIVE")


def test_the_manifests_of_an_earlier_release_get_column_sizes(quick):
    watched = Watched(quick, inventory=DISABLED)
    watched.put("old")
    watched.await_rows("journal", 1)
    s3, lake = watched.s3, watched.lake.bucket
    s3.delete_bucket_metadata_configuration(Bucket=watched.bucket)
    [old] = watched.table("journal").manifests()
    content = watched.table("journal").read(old["manifest_path"])
    s3.put_object(Bucket=lake, Key=key_of(old["manifest_path"]), Body=manifests.without_column_sizes(content))
    # A client can change a metadata table only in a fork.
    fork, table = f"{watched.bucket}-fork".replace(".", "-"), f"{watched.namespace}.journal"
    fork_by_tag(s3, lake, fork)
    forked = Warehouse(quick, fork, vended=True)
    forked.call("POST", forked.load(table).path, {"updates": [{"action": "remove-properties", "removals": ["stonecrop.column-sizes"]}]})
    record = f".stonecrop/catalog/tables/{watched.namespace}/journal.json"
    for key in (key_of(forked.load(table).loaded["metadata-location"]), record):
        s3.copy_object(Bucket=lake, Key=key, CopySource=f"{fork}/{key}")
    configure(s3, watched.bucket, inventory=DISABLED)
    wait_until(lambda: "stonecrop.column-sizes" in watched.table("journal").metadata["properties"])
    [new] = watched.table("journal").manifests()
    assert len({manifest["manifest_path"].rsplit("/")[-1].split("-")[0] for manifest in (old, new)}) == 1
    assert pyiceberg(quick, lake).load_table(table).inspect.entries().num_rows == 1


def test_the_tables_get_the_default_encryption_of_their_bucket(quick):
    watched = Watched(quick)
    watched.put("plain")
    watched.await_rows("journal", 1)
    watched.await_inventory()
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"}}
    watched.s3.put_bucket_encryption(Bucket=watched.bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})

    def encryptions(name):
        table = watched.table(name)
        paths = table.data_files()[-1:] + [table.manifests()[-1]["manifest_path"]]
        return {table.file_request("HEAD", path).headers.get("x-amz-server-side-encryption") for path in paths}

    wait_until(lambda: encryptions("inventory") == {"aws:kms"}, what="a rewritten inventory")
    wait_until(lambda: watched.put("secret") and encryptions("journal") == {"aws:kms"}, what="encrypted rows in the journal")


def test_a_new_bucket_does_not_continue_the_journal_of_a_deleted_one(quick):
    watched = Watched(quick, inventory=DISABLED)
    watched.put("gone")
    watched.await_rows("journal", 1)
    assert call(quick, "POST", f"{watched.bucket}?stonecrop-remove")[0] == 204
    watched.s3.create_bucket(Bucket=watched.bucket)
    with pytest.raises(ClientError, match="journal of a deleted bucket"):
        configure(watched.s3, watched.bucket)
    watched.lake.drop(f"{watched.namespace}.journal")
    configure(watched.s3, watched.bucket)
    watched.put("new")
    assert [row["key"] for row in watched.await_rows("journal", 1)] == ["new"]


def test_a_restored_bucket_does_not_continue_the_journal_of_the_deleted_one(quick, tmp_path):
    watched, run = Watched(quick, inventory=DISABLED), Commands(tmp_path, quick.endpoint)
    run.environment["STONECROP_BACKUP_KEY_FILE"] = "vault.key"
    watched.put("saved")
    run("backup", "init", "vault")
    run("backup", "run", "vault", watched.bucket)
    watched.put("gone")
    watched.await_rows("journal", 2)
    run("rb", "--with-objects", "--yes", watched.bucket)
    run("backup", "restore", "vault", watched.bucket)
    message = lambda: watched.result()["JournalTableConfigurationResult"].get("Error", {}).get("ErrorMessage", "")
    wait_until(lambda: "journal of a deleted bucket" in message())


def test_a_failback_repeats_no_row_of_the_journal(make_server):
    here, there = (Side(make_server(flags=SHORT_DAYS).start()) for _ in range(2))
    watched = Watched(here.server, inventory=DISABLED)
    buckets = [watched.bucket, watched.lake.bucket]
    far = copy.copy(watched)
    far.s3, far.lake = there.s3, Warehouse(there.server, watched.lake.bucket, vended=True)

    def hand_over(source, target):
        add_site(source.run, "other", target.server.endpoint)
        for bucket in buckets:
            source.run("replicate", bucket, "other", "--overwrite", "--yes")
        for bucket in buckets:
            source.wait(bucket)
            source.s3.delete_bucket_replication(Bucket=bucket)
            target.run("replicate", "promote", bucket, "--yes")

    watched.put("before")
    watched.await_rows("journal", 1)
    hand_over(here, there)
    far.put("away")
    far.await_rows("journal", 2)
    hand_over(there, here)
    watched.put("back")
    keys = lambda: [row["key"] for row in watched.rows("journal") or []]
    wait_until(lambda: "back" in keys())
    assert wait_until(keys) == ["before", "away", "back"]


def test_an_import_replaces_only_metadata_tables_that_it_has_brought(make_server):
    old, new = (Side(make_server().start()) for _ in range(2))
    watched = Watched(old.server, inventory=DISABLED)
    bucket, journal = watched.bucket, f"{watched.namespace}.journal"
    lake = Warehouse(new.server, watched.lake.bucket, vended=True)
    run_import = lambda code=0: migration.run(new.server, "import", old.server.endpoint, "--bucket", lake.bucket, code=code)
    configure(new.s3, new.bucket(name=bucket), inventory=DISABLED)
    own = lake.load(journal).metadata["table-uuid"]
    new.s3.delete_bucket_metadata_configuration(Bucket=bucket)
    assert "own metadata tables" in run_import(code=1)
    assert lake.load(journal).metadata["table-uuid"] == own
    new.run("rb", "--force", lake.bucket)
    run_import()
    run_import()
    configure(new.s3, bucket, inventory=DISABLED)
    assert "own metadata tables" in run_import(code=1)


def test_a_journal_without_rows_is_continued_too(quick):
    watched = Watched(quick, inventory=DISABLED)
    watched.s3.delete_bucket_metadata_configuration(Bucket=watched.bucket)
    watched.put("between")
    configure(watched.s3, watched.bucket, inventory=DISABLED)
    watched.put("after")
    assert [row["key"] for row in watched.await_rows("journal", 2)] == ["between", "after"]


def test_an_annotation_table_can_only_be_disabled(quick):
    s3 = quick.client()
    s3.create_bucket(Bucket="annotated")
    for annotations, error in [(ENABLED, "NotImplemented"), (DISABLED | {"Role": "role"}, "NotImplemented"), (DISABLED, None)]:
        wanted = {"JournalTableConfiguration": FOREVER, "AnnotationTableConfiguration": annotations}
        assert code(s3.create_bucket_metadata_configuration, Bucket="annotated", MetadataConfiguration=wanted) == error


def test_the_inventory_deletes_no_snapshot_that_a_user_keeps(quick, tmp_path):
    watched, similar = Watched(quick), "metadata-inventory-202612181400"
    run = Commands(tmp_path, quick.endpoint)
    watched.put("first")
    watched.await_inventory()
    shown = watched.table("inventory").metadata["properties"]["stonecrop.snapshot"]
    watched.s3.create_bucket(Bucket=f"{watched.bucket}--at-{similar}")
    for name, term in [(shown, "90d"), (similar, "1d")]:
        run("snapshot", "expire", watched.bucket, name, term)
    watched.put("second")
    watched.await_inventory()
    watched.s3.delete_bucket_metadata_configuration(Bucket=watched.bucket)
    assert {snapshot["name"] for snapshot in watched.snapshots()} == {shown, similar}


def test_invalid_and_forbidden_configurations_change_nothing(make_server):
    server = make_server().start()
    s3, (described, other) = server.client(), account(server, "guests")
    s3.create_bucket(Bucket="photos")
    assert code(s3.get_bucket_metadata_configuration, Bucket="photos") == "MetadataConfigurationNotFound"
    update = s3.update_bucket_metadata_inventory_table_configuration
    assert code(update, Bucket="photos", InventoryTableConfiguration=ENABLED) == "MetadataConfigurationNotFound"
    for journal, inventory, expected in [
        ({"RecordExpiration": {"Expiration": "ENABLED", "Days": 6}}, ENABLED, "InvalidArgument"),
        ({"RecordExpiration": {"Expiration": "DISABLED", "Days": 7}}, ENABLED, "InvalidArgument"),
        (FOREVER | {"EncryptionConfiguration": {"SseAlgorithm": "aws:kms"}}, ENABLED, "InvalidArgument"),
        (FOREVER, {"ConfigurationState": "ON"}, "MalformedXML"),
    ]:
        assert code(configure, s3, "photos", journal, inventory) == expected
    root = Identity(server, ACCESS_KEY, SECRET_KEY)
    users = [root.user("clerk", allow("s3:*"))]
    users += [root.user(action, allow("*"), deny(f"s3:{action}")) for action in ("ListBucket", "GetObject", "CreateBucket")]
    users.append(root.user("outsider", allow("*"), deny("s3:*", "arn:aws:s3:::photos/secret/*")))
    tagged = deny("s3:GetObject") | {"Condition": {"StringEquals": {"s3:ExistingObjectTag/class": "secret"}}}
    users.append(root.user("uncleared", allow("*"), tagged))
    assert [code(configure, user.s3, "photos") for user in users] == ["AccessDenied"] * 6
    journal = "<JournalTableConfiguration><RecordExpiration><Expiration>DISABLED</Expiration></RecordExpiration></JournalTableConfiguration>"
    mistyped = f"<MetadataConfiguration>{journal}<InventoryTableConfig/></MetadataConfiguration>"
    assert b"MalformedXML" in call(server, "POST", "photos?metadataConfiguration", data=mistyped.encode())[1]
    assert [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]] == ["photos"]

    configure(s3, "photos")
    [lake] = [bucket["Name"] for bucket in s3.list_buckets(Prefix="tables-")["Buckets"]]
    assert (code(configure, s3, "photos"), code(configure, s3, lake)) == ("MetadataConfigurationAlreadyExists", "InvalidRequest")
    s3.create_bucket(Bucket=f"tables-{described['account_id']}")
    other.s3.create_bucket(Bucket="theirs")
    assert code(configure, other.s3, "theirs") == "BucketAlreadyExists"
