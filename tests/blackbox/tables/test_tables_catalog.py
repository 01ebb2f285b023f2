"""The REST catalog protocol: namespaces, commits, locations, purges and bad input."""

import gzip
import json
import random
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.stonecrop import wait_until
from support.table_files import referenced_keys, stored_keys
from support.tables import staged_commit
from support.warehouse import SCHEMA, Refused, Warehouse, identifier, key_of, namespace_path, table_path

pytestmark = pytest.mark.first_answer

PREFIX = ".stonecrop/catalog/"


@pytest.fixture
def lake(server, bucket):
    warehouse = Warehouse(server, bucket)
    warehouse.create_namespace("db")
    return warehouse


def contents(s3, bucket, prefix=""):
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket=bucket, Prefix=prefix)
    return {item["Key"]: item["ETag"] for page in pages for item in page.get("Contents", [])}


@pytest.fixture
def refused(lake, s3):
    """Sends a request that must fail without any effect."""

    def check(status, method, path, body=None, says="", **query):
        before = contents(s3, lake.bucket)
        error = lake.request(method, path, body, **query).json["error"]
        assert error["code"] == status and says in error["message"], error
        assert contents(s3, lake.bucket) == before

    return check


def update(action, **members):
    return {"requirements": [], "updates": [{"action": action} | members]}


def test_unusual_names_are_listed_in_pages(lake):
    names = ["...", "a b+c", "a", "a.json", "a/b", 'größe"', "%2E"]
    for name in names:
        lake.create_namespace(("db", name))
        lake.create_table(("db", name, name))
        lake.create_table(("db", name))
    lake.create_view("db.view")
    listed, token = [], ""
    while token is not None:
        page = lake.call("GET", "namespaces/db/tables", pageToken=token, pageSize=2)
        listed, token = listed + [table["name"] for table in page["identifiers"]], page["next-page-token"]
        assert len(page["identifiers"]) == 2 or token is None
    assert sorted(listed) == sorted(names)
    assert sorted(lake.call("GET", "namespaces", parent="db")["namespaces"]) == [["db", name] for name in sorted(names)]
    assert lake.call("GET", "namespaces", parent="db\x1fa%20b%2Bc")["namespaces"] == []
    assert lake.call("GET", "namespaces/db/views")["identifiers"] == [identifier("db.view")]
    assert len({lake.load(("db", name, name)).location for name in names}) == len(names)


def test_a_plus_sign_in_a_path_means_what_the_client_means(lake):
    java, rust = {"X-Client-Version": "Apache Iceberg 1.12.0 (commit 0)"}, {"User-Agent": "iceberg-rs/0.9.0"}
    tables = {lake.create_table(("db", name)).location: name for name in ["a+b", "c d", "e+f", "e f"]}

    def find(name, headers):
        return tables.get(lake.request("GET", f"namespaces/db/tables/{name}", headers=headers).json.get("metadata", {}).get("location"))

    for headers, expected in [(java, [None, "c d", "e f"]), (rust, ["a+b", None, "e+f"]), ({}, ["a+b", "c d", "e+f"])]:
        assert [find(name, headers) for name in ["a+b", "c+d", "e+f"]] == expected


@pytest.mark.parametrize("name", [".", ".."])
def test_names_that_clients_remove_from_urls_are_refused(lake, name):
    lake.create_table("db.t")
    for path, body in [
        ("namespaces", {"namespace": [name]}),
        ("namespaces/db/tables", {"name": name, "schema": SCHEMA}),
        ("tables/rename", {"source": identifier("db.t"), "destination": identifier(("db", name))}),
    ]:
        assert lake.request("POST", path, body).status == 400


def test_the_whole_bucket_is_not_a_location(lake):
    with pytest.raises(Refused, match="not the whole bucket"):
        lake.create_table("db.t", location=f"s3://{lake.bucket}/")


def test_namespace_properties_are_updated(lake, refused):
    lake.create_namespace("db.eu", {"a": "1", "b": "2"})
    path = namespace_path("db.eu")
    result = lake.call("POST", f"{path}/properties", {"updates": {"c": "3"}, "removals": ["a", "x"]})
    assert result == {"updated": ["c"], "removed": ["a"], "missing": ["x"]}
    assert lake.call("GET", path)["properties"] == {"b": "2", "c": "3", "location": f"s3://{lake.bucket}/tables/auto"}
    refused(422, "POST", f"{path}/properties", {"updates": {"c": "4"}, "removals": ["c"]})
    refused(400, "POST", f"{path}/properties", {"updates": {"c": "x" * 70_000}})
    refused(409, "DELETE", "namespaces/db", says="not empty")


def test_malformed_requests_change_nothing(lake, refused):
    table = lake.create_table("db.t")
    for path in ("namespaces", "namespaces/db/tables", "namespaces/db/register", "tables/rename", "transactions/commit", table.path):
        for body in (b"", b"[" * 10_000, b'{"name": 1, "updates": 1}', b"\xff"):
            refused(400, "POST", path, body)
    for namespace in ([], [""], ["a\x1fb"], ["x" * 256], ["db"] * 9, ["ö" * 127] * 2):
        refused(400, "POST", "namespaces", {"namespace": namespace})
    refused(400, "POST", table.path, update("unknown"))
    refused(400, "POST", table.path, update("set-location", location=f"s3://{lake.bucket}/other"))
    refused(400, "POST", table.path, update("set-properties", updates={"write.data.path": f"{table.location}2"}))
    refused(400, "POST", "transactions/commit", {"table-changes": [table.stage(1)] * 2}, says="twice")
    refused(400, "DELETE", table.path, purgeRequested="maybe")
    refused(400, "GET", "namespaces", pageToken="?")
    refused(406, "POST", f"{table.path}/plan", {})


def test_a_catalog_is_not_created_over_ordinary_objects(server, s3, bucket):
    s3.put_object(Bucket=bucket, Key=f"{PREFIX}warehouse.json", Body=b"mine")
    lake = Warehouse(server, bucket)
    assert lake.call("GET", "namespaces")["namespaces"] == []
    with pytest.raises(Refused, match=r"400 .*has objects below"):
        lake.create_namespace("db")
    assert s3.get_object(Bucket=bucket, Key=f"{PREFIX}warehouse.json")["Body"].read() == b"mine"


def test_a_commit_references_only_files_that_exist_in_its_location(lake, refused):
    table, other = lake.create_table("db.t").append(1), lake.create_table("db.other").append(2)
    gone = f"{table.location}/data/gone".replace("s3://", "s3a://")
    refused(400, "POST", table.path, table.stage_files([gone]), says=key_of(gone))
    refused(400, "POST", table.path, table.stage_files(other.data_files()), says="outside")
    sizes = {"file-size-in-bytes": 9, "file-footer-size-in-bytes": 1, "blob-metadata": []}
    statistics = {"snapshot-id": table.snapshot["snapshot-id"], "statistics-path": gone} | sizes
    refused(400, "POST", table.path, update("set-statistics", statistics=statistics), says=key_of(gone))
    change = table.stage(3)
    listing = change["updates"][0]["snapshot"]["manifest-list"]
    table.file_request("PUT", listing, table.read(listing)[:-20]).checked()
    refused(400, "POST", table.path, change, says=key_of(listing))
    assert "s3://elsewhere/a" in table.commit(table.stage_files(["s3://elsewhere/a"])).data_files()


def test_an_encrypted_table_is_refused_before_it_has_files(lake, refused):
    key = {"encryption.key-id": "master"}
    for is_staged in [False, True]:
        request = {"name": "t", "schema": SCHEMA, "properties": key, "stage-create": is_staged}
        refused(400, "POST", "namespaces/db/tables", request, says="encrypted table")
    refused(400, "POST", lake.create_table("db.t").path, update("set-properties", updates=key), says="encrypted table")


def test_a_transaction_applies_all_changes_or_none(lake, refused):
    first, second = lake.create_table("db.a"), lake.create_table("db.b")
    changes = [first.stage(-7), second.stage(7)]
    second.append(1)
    refused(409, "POST", "transactions/commit", {"table-changes": changes})
    changes[1] = second.stage(7)
    for _ in range(2):
        lake.transact(*changes)
        assert [lake.load(name).amounts() for name in ("db.a", "db.b")] == [[-7], [1, 7]]


def test_the_repetition_of_an_applied_commit_never_gets_a_client_error(lake, refused):
    first, second = lake.create_table("db.a"), lake.create_table("db.b")
    changes = [first.stage(-7), second.stage(7)]
    lake.transact(*changes)
    lake.drop("db.a")
    refused(500, "POST", "transactions/commit", {"table-changes": changes})
    changes[1]["updates"] += update("set-properties", updates={"a": "b"})["updates"]
    refused(500, "POST", second.path, changes[1])


def test_a_repetition_succeeds_at_once_although_its_records_keep_changing(make_server):
    server, bucket = make_server().start(), "lake"
    s3, lake = server.client(), Warehouse(server, bucket)
    s3.create_bucket(Bucket=bucket)
    lake.create_namespace("db")
    changes = [lake.create_table(f"db.t{number}").stage(1) for number in range(20)]
    lake.transact(*changes)
    # Like the commits of other nodes, these writes do not wait for the transaction.
    key = f"{PREFIX}tables/db/t0.json"
    stored = s3.get_object(Bucket=bucket, Key=key)
    record = json.load(stored["Body"])
    retries = lambda: server.metrics().get("stonecrop_catalog_retries_total", 0)
    before = retries()
    with ThreadPoolExecutor() as pool:
        repeating = pool.submit(lambda: [lake.request("POST", "transactions/commit", {"table-changes": changes}).status for _ in range(10)])
        while not repeating.done():
            s3.put_object(Bucket=bucket, Key=key, Body=json.dumps(record | {"nonce": uuid.uuid4().hex}), ContentType=stored["ContentType"])
    assert repeating.result() == [204] * 10 and retries() == before


def test_drops_restart_no_commit_of_another_table(make_server):
    server = make_server().start()
    server.client().create_bucket(Bucket="lake")
    lake = Warehouse(server, "lake")
    lake.create_namespace("db")
    table = lake.create_table("db.t")
    for number in range(20):
        lake.create_table(f"db.t{number}")
    files = [table.write("data/file", b"x")] * 2000
    with ThreadPoolExecutor() as pool:
        dropping = pool.submit(lambda: [lake.drop(f"db.t{number}", purge=number % 2 == 0) for number in range(20)])
        while not dropping.done():
            table.commit(table.stage_files(files))
    assert dropping.result() and not server.metrics().get("stonecrop_catalog_retries_total")
    log = json.load(server.client().get_object(Bucket="lake", Key=f"{PREFIX}vacated.json")["Body"])
    assert log["count"] == 20 and log["folders"][0].startswith("tables/t19-")


@pytest.mark.on_cluster
def test_concurrent_commits_lose_no_update(server, lake):
    table = lake.create_table("db.t")

    def commit(number):
        server.turn()
        return lake.request("POST", table.path, update("set-properties", updates={f"key-{number}": ""})).status

    with ThreadPoolExecutor(6) as pool:
        statuses = list(pool.map(commit, range(24)))
    properties = lake.load("db.t").metadata["properties"]
    assert 200 in statuses and statuses == [200 if f"key-{number}" in properties else 409 for number in range(24)]


def test_a_staged_table_exists_after_its_commit_which_can_be_repeated(lake, refused):
    staged, rival = (lake.create_table("db.t", stage_create=True) for _ in range(2))
    refused(404, "GET", staged.path)
    refused(400, "POST", table_path("db.u"), staged_commit("db.u", staged.metadata["table-uuid"], staged.location), says="Only the server")
    change = staged_commit("db.t", staged.metadata["table-uuid"], staged.location)
    assert staged.commit(change).append(1).commit(change).amounts() == [1]
    refused(409, "POST", staged.path, staged_commit("db.t", rival.metadata["table-uuid"], rival.location))


def test_no_commit_creates_a_table_over_the_files_of_a_dropped_one(lake, refused):
    table = lake.create_table("db.t").append(1)
    lake.drop("db.t")
    refused(400, "POST", table.path, staged_commit("db.t", table.metadata["table-uuid"], table.location), says="dropped table")


def test_a_uuid_belongs_to_one_table(lake, refused, s3):
    table, copy = lake.create_table("db.t"), f"s3://{lake.bucket}/copy"
    taken, free = table.metadata["table-uuid"], str(uuid.uuid4())
    lake.call("POST", "tables/rename", {"source": identifier("db.t"), "destination": identifier("db.renamed")})
    for name, spelling in [("db.t", taken), ("db.u", taken.upper())]:
        refused(400, "POST", table_path(name), staged_commit(name, spelling, copy), says="has the UUID")
    twins = [staged_commit(f"db.{name}", free, f"{copy}/{name}") for name in "ab"]
    refused(400, "POST", "transactions/commit", {"table-changes": twins}, says="twice")
    store = lambda uuid: s3.put_object(
        Bucket=lake.bucket, Key="copy/v1.metadata.json", Body=json.dumps(table.metadata | {"location": copy, "table-uuid": uuid})
    )
    registration = {"name": "copy", "metadata-location": f"{copy}/v1.metadata.json"}
    store(taken)
    refused(400, "POST", "namespaces/db/register", registration, says="has the UUID")
    store(free)
    assert lake.call("POST", "namespaces/db/register", registration)["metadata"]["table-uuid"] == free


@pytest.mark.parametrize("folder", [None, "chosen"])
def test_a_registration_and_a_staged_table_share_no_uuid(lake, refused, s3, folder):
    options, copy = {"location": f"s3://{lake.bucket}/{folder}"} if folder else {}, f"s3://{lake.bucket}/copy"
    staged = lake.create_table("db.t", stage_create=True, **options)
    s3.put_object(Bucket=lake.bucket, Key="copy/v1.metadata.json", Body=json.dumps(staged.metadata | {"location": copy}))
    registration = "namespaces/db/register", {"name": "copy", "metadata-location": f"{copy}/v1.metadata.json"}
    commit = staged.path, staged_commit("db.t", staged.metadata["table-uuid"], staged.location)
    if folder:
        lake.call("POST", *registration)
        refused(400, "POST", *commit, says="has the UUID")
    else:
        refused(400, "POST", *registration, says="has the UUID")
        lake.call("POST", *commit)


def test_a_staged_table_that_moves_takes_its_uuid_along(lake, refused):
    staged = lake.create_table("db.t", stage_create=True)
    table_uuid, moved = staged.metadata["table-uuid"], f"s3://{lake.bucket}/moved"
    refused(400, "POST", table_path("db.u"), staged_commit("db.u", table_uuid, moved), says="has the UUID")
    assert lake.call("POST", staged.path, staged_commit("db.t", table_uuid, moved))["metadata"]["location"] == moved
    lake.call("POST", "tables/rename", {"source": identifier("db.t"), "destination": identifier("db.renamed")})
    refused(400, "POST", staged.path, staged_commit("db.t", table_uuid, staged.location), says="has the UUID")


def test_a_merge_ends_the_reservation_of_a_uuid(lake, refused, run):
    run("fork", lake.bucket, f"{lake.bucket}-fork")
    staged, fork = lake.create_table("db.t", stage_create=True), Warehouse(lake.server, f"{lake.bucket}-fork")
    table_uuid = staged.metadata["table-uuid"]
    fork.call("POST", table_path("db.u"), staged_commit("db.u", table_uuid, f"s3://{lake.bucket}/moved"))
    run("merge", fork.bucket, lake.bucket, "--yes")
    refused(400, "POST", staged.path, staged_commit("db.t", table_uuid, staged.location), says="has the UUID")


def test_a_restored_staged_table_reserves_no_uuid(lake, s3, run):
    staged, copy = lake.create_table("db.t", stage_create=True), f"s3://{lake.bucket}/copy"
    run("snapshot", "create", lake.bucket, "--name", "one")
    lake.call("POST", staged.path, staged_commit("db.t", staged.metadata["table-uuid"], staged.location))
    run("restore", lake.bucket, "--to", "one", "--yes", said="")
    s3.put_object(Bucket=lake.bucket, Key="copy/v1.metadata.json", Body=json.dumps(staged.metadata | {"location": copy}))
    lake.call("POST", "namespaces/db/register", {"name": "copy", "metadata-location": f"{copy}/v1.metadata.json"})
    assert lake.load("db.copy").metadata["table-uuid"] == staged.metadata["table-uuid"]


def test_simultaneous_registrations_share_no_uuid(lake, s3):
    metadata, uuids = lake.create_table("db.t").metadata, [str(uuid.uuid4()) for _ in range(8)]

    def register(number):
        location = f"s3://{lake.bucket}/copy{number}"
        path = f"{location}/v1.metadata.json"
        content = json.dumps(metadata | {"location": location, "table-uuid": uuids[number // 4]})
        s3.put_object(Bucket=lake.bucket, Key=key_of(path), Body=content)
        return lake.request("POST", "namespaces/db/register", {"name": f"t{number}", "metadata-location": path})

    with ThreadPoolExecutor(32) as pool:
        responses = list(pool.map(register, range(32)))
    assert [response.json["metadata"]["table-uuid"] for response in responses if response.status == 200] == uuids
    assert {response.status for response in responses} == {200, 400}


def test_simultaneous_drops_all_succeed(lake):
    names = [lake.create_table(f"db.t{number}").name for number in range(64)]
    with ThreadPoolExecutor(32) as pool:
        list(pool.map(lake.drop, names))


def test_a_restore_warns_if_a_copy_has_taken_the_uuid_of_its_table(lake, s3, run):
    table, copy = lake.create_table("db.t"), f"s3://{lake.bucket}/copy"
    run("snapshot", "create", lake.bucket, "--name", "one")
    lake.drop("db.t")
    s3.put_object(Bucket=lake.bucket, Key="copy/v1.metadata.json", Body=json.dumps(table.metadata | {"location": copy}))
    lake.call("POST", "namespaces/db/register", {"name": "copy", "metadata-location": f"{copy}/v1.metadata.json"})
    run("table", "restore", lake.bucket, "db.t", "--to", "one", "--dry-run", said="two tables have the UUID")


def test_an_encrypted_warehouse_is_restored_to_a_time_between_two_drops(lake, s3, run):
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(Bucket=lake.bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    for name in ["db.a", "db.b"]:
        lake.create_table(name)
    lake.drop("db.a")
    run("snapshot", "create", lake.bucket, "--name", "one")
    lake.drop("db.b")
    run("restore", lake.bucket, "--to", "one", "--yes")
    assert lake.call("GET", "namespaces/db/tables")["identifiers"] == [identifier("db.b")]


def test_locations_do_not_overlap(lake, refused):
    root = f"s3://{lake.bucket}"
    lake.create_table("db.t", location=f"{root}/a/b")
    for suffix in ("", "2/x", "/a", "/a/b/", "/a/b/c", "/x/../a", "/x//y", "/tables", "/tables/x", f"/{PREFIX}x"):
        refused(400, "POST", "namespaces/db/tables", {"name": "u", "schema": SCHEMA, "location": root + suffix})
    nested = [staged_commit(name, str(uuid.uuid4()), root + suffix) for name, suffix in (("db.u", "/x/y"), ("db.v", "/x"))]
    refused(400, "POST", "transactions/commit", {"table-changes": nested}, says="overlaps")
    assert lake.create_table("db.u", location=f"{root}/a/b2").folder == "a/b2/"


def test_a_dropped_table_can_be_registered_while_its_files_exist(lake, refused):
    table = lake.create_table("db.t", properties={"write.metadata.compression-codec": "gzip", "gc.enabled": "false"}).append(1)
    registration = {"name": "u", "metadata-location": table.loaded["metadata-location"]}
    assert json.loads(gzip.decompress(table.read(registration["metadata-location"]))) == table.metadata
    refused(400, "POST", "namespaces/db/register", registration, says="overlaps")
    lake.drop("db.t")
    lake.call("POST", "namespaces/db/register", registration)
    assert lake.load("db.u").append(2).amounts() == [1, 2]
    lake.drop("db.u")
    table.file_request("DELETE", table.data_files()[0]).checked()
    refused(400, "POST", "namespaces/db/register", registration, says="does not exist")


def test_damage_fails_only_its_table_and_registering_repairs_it(lake, refused, s3):
    table, record = lake.create_table("db.t").append(1), {"Bucket": lake.bucket, "Key": f"{PREFIX}tables/db/t.json"}
    registration = {"name": "t", "metadata-location": table.loaded["metadata-location"], "overwrite": True}
    table.file_request("PUT", table.append(2).loaded["metadata-location"], b"{}").checked()
    refused(400, "GET", table.path, says="changed after its commit")
    lake.call("POST", "namespaces/db/register", registration)
    assert lake.load("db.t").amounts() == [1]
    s3.put_object(**record, Body=b"{")
    refused(400, "GET", table.path, says=record["Key"])
    assert lake.create_table("db.other").append(3).amounts() == [3]
    s3.delete_object(**record)
    lake.call("POST", "namespaces/db/register", registration)
    assert lake.load("db.t").amounts() == [1]


def test_metadata_files_that_leave_the_log_are_deleted_on_request(lake, s3):
    properties = {"write.metadata.delete-after-commit.enabled": "true", "write.metadata.previous-versions-max": "2"}
    table = lake.create_table("db.t", properties=properties)
    for number in range(5):
        table.commit(update("set-properties", updates={"number": str(number)}))
    kept = [entry["metadata-file"] for entry in table.metadata["metadata-log"]] + [table.loaded["metadata-location"]]
    assert len(kept) == 3 and list(contents(s3, lake.bucket, table.folder)) == [key_of(path) for path in kept]


@pytest.mark.parametrize("is_chosen", [False, True])
def test_a_purge_deletes_all_files_and_an_empty_catalog_is_removed(lake, s3, is_chosen):
    table = lake.create_table("db.t", location=f"s3://{lake.bucket}/t" if is_chosen else None)
    lake.create_view("db.view")
    lake.create_table("db.staged", stage_create=True)
    s3.put_object(Bucket=lake.bucket, Key="t2/neighbor", Body=b"")
    with ThreadPoolExecutor(8) as pool:
        files = list(pool.map(lambda number: table.write(f"data/{number}", b"x"), range(1010)))
    table.commit(table.stage_files(files))
    lake.call("POST", "tables/rename", {"source": identifier("db.t"), "destination": identifier("db.u")})
    lake.drop("db.u", purge=True)
    lake.call("DELETE", table_path("db.view", "views"))
    lake.call("DELETE", "namespaces/db")
    wait_until(lambda: list(contents(s3, lake.bucket)) == ["t2/neighbor"], what="the purge")


@pytest.mark.parametrize("seed", range(3))
def test_a_purge_in_a_chosen_location_deletes_exactly_the_referenced_files(lake, s3, seed):
    generator = random.Random(seed)
    for name in ["export.csv", "data/other.parquet", "metadata/v1.metadata.json", "other/data/0.parquet"]:
        s3.put_object(Bucket=lake.bucket, Key=f"raw/{name}", Body=b"foreign")
    table = lake.create_table("db.t", location=f"s3://{lake.bucket}/raw")
    for step in range(8):
        files = [table.write(f"{generator.choice(['data', 'imported'])}/{step}-{number}", b"x") for number in range(2)]
        change = table.stage_files([*files, "s3://elsewhere/raw/export.csv"], replace=generator.random() < 0.3)
        if generator.random() < 0.7:
            table.commit(change)
    others = stored_keys(s3, lake.bucket) - (referenced_keys(s3, lake.bucket) - {"raw/export.csv"})
    lake.drop("db.t", purge=True)
    assert stored_keys(s3, lake.bucket) == others


def test_a_purge_keeps_the_files_of_an_unreadable_manifest(lake, s3):
    table = lake.create_table("db.t", location=f"s3://{lake.bucket}/raw").append(1)
    kept = [table.manifests()[0]["manifest_path"], *table.data_files()]
    table.append(2).file_request("PUT", kept[0], b"damaged").checked()
    lake.drop("db.t", purge=True)
    assert stored_keys(s3, lake.bucket) == set(map(key_of, kept)) and not contents(s3, lake.bucket, f"{PREFIX}locations/")


def test_nothing_deletes_the_files_of_a_table_without_garbage_collection(lake, s3, run):
    brief = {"write.metadata.delete-after-commit.enabled": "true", "write.metadata.previous-versions-max": "1"}
    table = lake.create_table("db.t", properties=brief | {"gc.enabled": "false"})
    first = key_of(table.loaded["metadata-location"])
    files = contents(s3, lake.bucket, table.append(1).append(2).folder)
    lake.drop("db.t", purge=True)
    run("table", "maintain", lake.bucket, "run", "--orphan-age", "0s")
    assert lake.request("GET", table.path).status == 404
    assert first in files and contents(s3, lake.bucket, table.folder) == files
