"""PyIceberg, DuckDB and the built-in client use the same Iceberg tables."""

import json
import os
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from support import migration
from support.client_files import keys
from support.errors import code
from support.identities import Identity, allow, deny
from support.signed import send
from support.stonecrop import ACCESS_KEY, SECRET_KEY, wait_until
from support.table_files import CATALOG, list_keys
from support.warehouse import Warehouse, duckdb, insert, key_of, pyiceberg, scan

pytestmark = pytest.mark.first_answer  # These clients do not outlast the failure of their node.


@pytest.fixture
def lake(server, bucket):
    warehouse = Warehouse(server, bucket)
    warehouse.create_namespace("db")
    return warehouse


@pytest.fixture
def catalog(server, lake):
    return pyiceberg(server, lake.bucket)


@pytest.fixture
def duck(server, lake):
    with duckdb(server, lake.bucket, options="PURGE_REQUESTED true") as session:
        yield session


@pytest.fixture
def arrow():
    import pyarrow

    return pyarrow


def rows(catalog, duck, name):
    """Returns the rows of a table, on which both clients must agree."""
    found = scan(catalog.load_table(name))
    assert sorted(duck.execute(f"FROM lake.{name}").fetchall()) == found
    return found


@pytest.mark.basic
def test_both_clients_change_a_table_that_pyiceberg_staged(catalog, duck, arrow):
    from pyiceberg.types import LongType

    first = arrow.table({"id": [1, 2, 3], "city": ["Oslo", "São Paulo", "a/b 100%"]})
    with catalog.create_table_transaction("db.t", first.schema) as staged:
        staged.update_spec().add_identity("city").commit()
        staged.append(first)
        assert not catalog.table_exists("db.t")
    created = catalog.load_table("db.t").current_snapshot().snapshot_id
    duck.execute("INSERT INTO lake.db.t VALUES (4, 'São Paulo'), (5, 'São Paulo'); DELETE FROM lake.db.t WHERE id = 4")
    assert rows(catalog, duck, "db.t") == [(1, "Oslo"), (2, "São Paulo"), (3, "a/b 100%"), (5, "São Paulo")]

    table = catalog.load_table("db.t")
    table.delete("id < 3")
    table.update_schema().add_column("score", LongType()).rename_column("id", "number").commit()
    insert(table, (6, "Oslo", 60))
    catalog.create_namespace("other")
    catalog.rename_table("db.t", "other.u")
    duck.execute("UPDATE lake.other.u SET score = 50 WHERE number = 5")
    assert rows(catalog, duck, "other.u") == [(3, "a/b 100%", None), (5, "São Paulo", 50), (6, "Oslo", 60)]
    assert duck.execute(f"SELECT count(*), min(#1) FROM lake.other.u AT (VERSION => {created})").fetchall() == [(3, 1)]
    assert catalog.list_tables("db") == []


@pytest.mark.on_cluster
def test_both_clients_change_a_table_that_duckdb_staged(catalog, duck):
    duck.execute("CREATE SCHEMA lake.shop; CREATE TABLE lake.shop.t AS SELECT range AS id FROM range(2)")
    duck.execute("ALTER TABLE lake.shop.t ADD COLUMN word VARCHAR")
    insert(catalog.load_table("shop.t"), (2, "two"))
    duck.execute("DELETE FROM lake.shop.t WHERE id = 0; ALTER TABLE lake.shop.t RENAME TO u")
    assert catalog.list_tables("shop") == [("shop", "u")]
    assert rows(catalog, duck, "shop.u") == [(1, None), (2, "two")]


def test_a_transaction_of_duckdb_changes_all_tables_or_none(lake, catalog, duck):
    lake.transact(lake.create_table("db.a").stage(100), lake.create_table("db.b").stage(0))
    transfer = "BEGIN; UPDATE lake.db.a SET amount = amount - 7; UPDATE lake.db.b SET amount = amount + 7"
    duck.execute(f"{transfer}; COMMIT")
    duck.execute(transfer)
    insert(catalog.load_table("db.b"), (1,))
    with pytest.raises(Exception, match="409"):
        duck.execute("COMMIT")
    assert (rows(catalog, duck, "db.a"), rows(catalog, duck, "db.b")) == ([(93,)], [(1,), (7,)])


def test_a_purge_deletes_files_and_a_dropped_table_can_be_registered(lake, catalog, duck, s3, bucket):
    kept, first, second = [lake.create_table(f"db.{name}").append(1) for name in ("kept", "first", "second")]
    catalog.drop_table("db.kept")
    catalog.purge_table("db.first")
    duck.execute("DROP TABLE lake.db.second")
    wait_until(lambda: not any(key.startswith((first.folder, second.folder)) for key in keys(s3, bucket)), what="the purges")
    catalog.register_table("db.again", kept.loaded["metadata-location"])
    assert rows(catalog, duck, "db.again") == [(1,)]


def test_pyiceberg_signs_requests_for_names_that_need_escaping(server, lake, arrow):
    catalog, name = pyiceberg(server, lake.bucket, sigv4=True), ("db", "zürich", "a b+c")
    catalog.create_namespace(name[:2])
    insert(catalog.create_table(name, arrow.schema({"amount": arrow.int64()})), (5,))
    assert catalog.list_namespaces("db") == [name[:2]] and catalog.list_tables(name[:2]) == [name]
    assert lake.load(name).amounts() == [5]


def test_work_in_a_fork_leaves_the_origin_unchanged(server, lake, bucket, run):
    fork = f"{bucket}-fork"
    lake.create_table("db.t").append(1, 2)
    purged = lake.create_table("db.purged").append(3)
    digest = run("digest", bucket)
    run("fork", bucket, fork)
    # This client also has root's keys, with which the same paths would reach the origin.
    catalog = pyiceberg(server, fork, sigv4=True)
    with duckdb(server, fork) as duck:
        insert(catalog.load_table("db.t"), (4,))
        duck.execute("DELETE FROM lake.db.t WHERE amount = 1; CREATE TABLE lake.db.copy AS FROM lake.db.t")
        catalog.purge_table("db.purged")
        s3 = server.client()
        wait_until(lambda: not any(key.startswith(purged.folder) for key in keys(s3, fork)), what="the purge")
        assert run("digest", bucket) == digest
        assert (lake.load("db.t").amounts(), lake.load("db.purged").amounts()) == ([1, 2], [3])
        run("rb", "--with-objects", "--yes", bucket)
        assert rows(catalog, duck, "db.t") == rows(catalog, duck, "db.copy") == [(2,), (4,)]
    assert run("table", "ls", fork, "db").split() == ["table", "db.copy", "table", "db.t"]


def test_a_snapshot_is_a_read_only_warehouse(server, lake, bucket, run, s3):
    table, snapshot = lake.create_table("db.t").append(1), f"{bucket}--at-monday"
    run("snapshot", "create", bucket, "--name", "monday")
    lake.drop("db.t", purge=True)
    wait_until(lambda: not any(key.startswith(table.folder) for key in keys(s3, bucket)), what="the purge")
    with duckdb(server, snapshot) as duck:
        with pytest.raises(Exception, match="read-only"):
            duck.execute("INSERT INTO lake.db.t VALUES (2)")
        assert rows(pyiceberg(server, snapshot), duck, "db.t") == [(1,)]
    shown = run("table", "show", snapshot, "db.t", "--json")
    assert json.loads(shown)["metadataLocation"] == table.loaded["metadata-location"]
    assert "secret" not in shown and "token" not in shown


def test_table_ls_prints_names_that_table_show_accepts(lake, bucket, run):
    lake.create_namespace("db.eu")
    lake.create_namespace("empty")
    lake.create_view("db.v")
    lake.create_table("db.t")
    odd = lake.create_table(("db", "eu", 'v1.2 "ä"+%'))
    quoted = 'db.eu."v1.2 ""ä""+%"'
    expected = ["namespace  db", "table      db.t", "view       db.v", "namespace  db.eu", f"table      {quoted}", "namespace  empty"]
    assert run("table", "ls", bucket).splitlines() == expected
    entry = {"status": "success", "type": "table", "identifier": quoted, "namespace": ["db", "eu"], "name": odd.name[-1]}
    assert run.json("table", "list", f"s3://{bucket}", "db.eu") == [entry]
    details = {"metadata": odd.metadata, "metadataLocation": odd.loaded["metadata-location"]}
    details["files"] = {"dataFiles": 0, "dataBytes": 0, "smallFiles": 0, "smallBelowBytes": 384 << 20, "deleteFiles": 0}
    assert run.json("table", "show", bucket, quoted) == [entry | details]


@pytest.mark.nightly
def test_table_ls_reads_all_pages(lake, bucket, run):
    names = [f"db.t{number:04}" for number in range(1001)]
    with ThreadPoolExecutor(16) as pool:
        list(pool.map(lake.create_table, names))
    assert [entry["identifier"] for entry in run.json("table", "ls", bucket, "db")] == names


def test_table_ls_continues_after_a_denied_namespace(server, lake, bucket, run):
    lake.create_namespace("closed")
    lake.create_table("closed.t")
    lake.create_table("db.t")
    closed = deny("s3tables:ListTables", Condition={"StringEquals": {"s3tables:namespace": "closed"}})
    user = Identity(server, ACCESS_KEY, SECRET_KEY).user(bucket, allow("s3tables:*"), closed)
    listed = run("table", "ls", bucket, code=1, said="ListTables", AWS_ACCESS_KEY_ID=user.access_key, AWS_SECRET_ACCESS_KEY=user.secret_key)
    assert listed.split()[1::2] == ["closed", "db", "db.t"]


def test_table_show_describes_tables_and_views_as_plain_text(lake, catalog, bucket, run, arrow):
    schema = arrow.schema({"city": arrow.string(), "tags": arrow.list_(arrow.struct({"n": arrow.int64()}))})
    table = catalog.create_table("db.t", schema, properties={"red\x1b[31m": "a\nb"})
    table.update_spec().add_identity("city").commit()
    insert(table, ("Oslo", []), ("Oslo", []), ("Rome", []))
    lines = lambda name: {re.sub(" +", " ", line.strip()) for line in run("table", "show", bucket, name).splitlines()}
    assert lines("db.t") >= {
        *("table db.t", f"location {table.location()}", "partitioned by city", "records 3", "data files 2"),
        *("tags list<struct<n: long>> no", f"main branch {table.current_snapshot().snapshot_id}", r"red\u{1b}[31m a\nb"),
    }
    lake.create_view("db.\u202ev", "SELECT 1\nAS amount -- \x1b[2J")
    assert lines("db.\u202ev") >= {r"view db.\u{202e}v", "amount long no", "spark SELECT 1", r"AS amount -- \u{1b}[2J"}
    assert "\u202e" not in run("table", "ls", bucket) + run("table", "ls", bucket, "--json")


def test_the_user_of_a_fork_learns_that_its_paths_name_the_origin(lake, bucket, run):
    lake.create_table("db.t")
    run("fork", bucket, f"{bucket}-fork", said="acts on the original")
    run("table", "show", f"{bucket}-fork", "db.t", said="acts on the original")


def test_table_commands_explain_mistakes(bucket, run):
    assert run("table", "ls", bucket) == ""
    run("table", "ls", "missing-bucket", code=1, said="NoSuchWarehouse")
    run("table", "ls", bucket, "db", code=1, said="NoSuchNamespace")
    run("table", "show", bucket, "db.t", code=1, said="no such table or view: db.t")
    for name, reason in [("t", "NAMESPACE.NAME"), ("db..t", "empty"), ('db."t', "double quote")]:
        run("table", "show", bucket, name, code=2, said=reason)


@pytest.mark.parametrize("is_versioned", [False, True])
def test_rb_force_deletes_the_catalog_or_nothing(server, lake, bucket, run, s3, is_versioned):
    if is_versioned:
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    lake.create_table("db.t").append(1)
    user = Identity(server, ACCESS_KEY, SECRET_KEY).user(bucket, allow("s3:*"))
    run("rb", "--force", bucket, code=1, said="PutCatalog", AWS_ACCESS_KEY_ID=user.access_key, AWS_SECRET_ACCESS_KEY=user.secret_key)
    run("rb", "--force", "--dry-run", bucket)
    assert lake.load("db.t").amounts() == [1]
    run("rb", "--force", bucket)
    assert bucket not in [entry["Name"] for entry in s3.list_buckets()["Buckets"]]


def test_rm_and_sync_keep_the_files_of_a_table_that_remains(server, lake, bucket, run, s3):
    table, other = lake.create_table("db.t", location=f"s3://{bucket}/data/t").append(1), f"{bucket}-other"
    lake.create_table("db.u").append(2)
    orphan, kept = table.write("data/orphan", b""), "location of an Iceberg table"
    run("mb", other)
    s3.put_object(Bucket=other, Key="plain")
    user = Identity(server, ACCESS_KEY, SECRET_KEY).user(bucket, allow("s3:*"))
    as_user = {"AWS_ACCESS_KEY_ID": user.access_key, "AWS_SECRET_ACCESS_KEY": user.secret_key}
    before = list_keys(s3, bucket, "")
    for words, variables in [
        (("sync", "--delete", "--allow-table-files", f"s3://{other}", f"s3://{bucket}"), as_user),
        (("sync", "--delete", "--exclude", "*.json", f"s3://{other}", f"s3://{bucket}"), {}),
        (("sync", "--delete", "--exclude", ".stonecrop/*", f"s3://{other}", f"s3://{bucket}"), {}),
        (("rm", "--recursive", "--force", f"s3://{bucket}"), as_user),
        (("rm", "--recursive", "--force", f"s3://{bucket}/tables/"), {}),
        (("rm", "--force", orphan), {}),
        (("rm", "--recursive", "--force", "--exclude", "*.json", f"s3://{bucket}"), {}),
        (("mv", "--recursive", f"s3://{bucket}/tables/", "./moved/"), {}),
        (("mv", "--recursive", "--exclude", "*.json", f"s3://{bucket}/", "./moved/"), {}),
    ]:
        run(*words, code=1, said=kept, **variables)
    for words in [
        ("rm", "--recursive", "--force", "--include", "*.claim", f"s3://{bucket}/.stonecrop"),
        ("mv", "--recursive", "--exclude", "*.json", f"s3://{bucket}/{CATALOG}", "./moved/"),
        ("sync", "--delete", "--exclude", "*.json", f"s3://{other}", f"s3://{bucket}/{CATALOG}locations/"),
    ]:
        run(*words, code=2, said="a part of the table catalog")
    assert list_keys(s3, bucket, "") == before
    assert send(server, "DELETE", f"/{bucket}/{key_of(orphan)}", headers={"x-stonecrop-keep-tables": "true"}).status == 400
    run("rm", "--allow-table-files", orphan)
    landed = key_of(table.write("in/old", b""))
    run("sync", "--delete", "--allow-table-files", f"s3://{other}", f"s3://{bucket}/data/t/in/")
    assert landed not in list_keys(s3, bucket, "")
    lake.drop("db.t")
    run("rm", "--recursive", f"s3://{bucket}/data/")
    assert not list_keys(s3, bucket, "data/") and lake.load("db.u").amounts() == [2]
    run("rm", "--recursive", "--force", f"s3://{bucket}")
    assert not list_keys(s3, bucket, "")


@pytest.mark.parametrize("command", [("sync", "--delete"), ("mirror", "--overwrite", "--remove")], ids=lambda words: words[0])
def test_a_copy_of_an_idle_bucket_is_a_warehouse(server, lake, bucket, run, command):
    table, copy = lake.create_table("db.t").append(1), f"{bucket}-copy"
    lake.create_table("db.dropped")
    orphan = table.write("data/orphan", b"")
    run("mb", copy)
    run(*command, f"s3://{bucket}", f"s3://{copy}")
    run("rm", "--allow-table-files", orphan)
    table.append(2)
    lake.drop("db.dropped")
    run(*command, f"s3://{bucket}", f"s3://{copy}")
    assert run("table", "ls", copy) == run("table", "ls", bucket)
    assert Warehouse(server, copy, vended=True).load("db.t").append(3).amounts() == [1, 2, 3]


@pytest.mark.parametrize("command", [("sync",), ("mirror",), ("cp", "--recursive")], ids=lambda words: words[0])
def test_a_warehouse_returns_from_a_local_folder(lake, bucket, run, command):
    lake.create_table("db.t").append(1)
    run(*command, f"s3://{bucket}/", "./saved/")
    run("rb", "--force", bucket)
    run("mb", bucket)
    run(*command, "./saved/", f"s3://{bucket}/")
    assert lake.load("db.t").append(2).amounts() == [1, 2]


def test_a_copy_to_a_folder_fails_if_a_name_is_too_long_for_a_file(lake, bucket, run):
    lake.create_table("db." + "表" * 30)
    run("sync", f"s3://{bucket}/", "./saved/", code=1, said=f"{CATALOG}tables/db/%E8%A1%A8")


@pytest.mark.parametrize("command", [("sync", "--delete"), ("mirror", "--remove")], ids=lambda words: words[0])
def test_a_source_without_a_catalog_deletes_tables_only_on_request(lake, bucket, run, s3, command):
    lake.create_table("db.t").append(1)
    (run.folder / "site").mkdir()
    (run.folder / "site/index.html").touch()
    run(*command, "./site", f"s3://{bucket}", code=1, said="pass --allow-table-files")
    assert lake.load("db.t").amounts() == [1]
    run(*command, "--allow-table-files", "./site", f"s3://{bucket}")
    assert list(list_keys(s3, bucket, "")) == ["index.html"]


def test_a_deleting_sync_from_an_older_folder_leaves_whole_tables(lake, bucket, run, s3):
    table = lake.create_table("db.t").append(1)
    run("sync", f"s3://{bucket}", "./saved")
    for file in (run.folder / "saved").rglob("*"):
        os.utime(file, (1e9, 1e9))
    table.append(2)
    run("sync", "--delete", "./saved", f"s3://{bucket}")
    assert lake.load("db.t").amounts() == [1]
    run("mv", "--recursive", f"s3://{bucket}/", "./moved/")
    assert not list_keys(s3, bucket, "")


def test_a_filtered_move_of_a_folder_includes_its_catalog(lake, bucket, run):
    lake.create_table("db.t").append(1)
    run("mv", "--recursive", f"s3://{bucket}/", "./moved/")
    run("mv", "--recursive", "--exclude", "*.tmp", "./moved/", f"s3://{bucket}/")
    assert lake.load("db.t").amounts() == [1]


def test_any_tool_uploads_records_or_learns_that_it_does_not(server, lake, bucket, s3, run):
    lake.create_table("db.t").append(1)
    files = {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read() for key in list_keys(s3, bucket, "")}
    copy, record = f"{bucket}-copy", CATALOG + "warehouse.json"
    run("mb", copy)
    user = Identity(server, ACCESS_KEY, SECRET_KEY).user(bucket, allow("s3:*"))
    assert code(user.s3.put_object, Bucket=copy, Key=record, Body=files[record], ContentType="application/json") == "AccessDenied"
    user.s3.copy_object(Bucket=copy, Key=record, CopySource=f"{bucket}/{record}", MetadataDirective="REPLACE")
    run("table", "ls", copy, code=1, said="lost their content type")
    for key, content in files.items():
        s3.put_object(Bucket=copy, Key=key, Body=content, ContentType="application/json")
    assert Warehouse(server, copy, vended=True).load("db.t").append(2).amounts() == [1, 2]


@pytest.mark.parametrize("is_versioned", [False, True])
def test_import_moves_a_warehouse(server, lake, bucket, s3, new, is_versioned):
    if is_versioned:
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    table = lake.create_table("db.t").append(1)
    lake.create_table("db.dropped")
    migration.imported(new, server, "--bucket", bucket)
    table.append(2)
    lake.drop("db.dropped")
    migration.imported(new, server, "--bucket", bucket, "--exact", "--verify")
    moved = Warehouse(new, bucket).load("db.t").append(3)
    assert moved.amounts() == [1, 2, 3] and key_of(moved.loaded["metadata-location"]) not in keys(s3, bucket)
