"""Iceberg tables in the console, in a real browser. Clients of the catalog check the claims of the pages."""

import html
import re

import pytest

from support.browser import HOSTILE, MARKUP
from support.commands import Commands
from support.console_pages import Visitor, forms, place, question, tabs
from support.operators import Signer, allow
from support.stonecrop import ACCESS_KEY, SECRET_KEY, Server, wait_until
from support.two_sites import add_site
from support.warehouse import ORPHAN, Warehouse, duckdb, duckdb_session, key_of, scan, table_path


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("console-tables")).start()
    yield server
    server.stop()
    assert "panicked" not in server.log()


@pytest.fixture(scope="module")
def s3(own):
    return own.client()


@pytest.fixture
def run(own, tmp_path):
    return Commands(tmp_path, own.endpoint)


@pytest.fixture
def tab(open_tab, own):
    return open_tab(own).log_in()


@pytest.fixture
def lake(own, bucket):
    warehouse = Warehouse(own, bucket)
    warehouse.create_namespace("shop")
    return warehouse


def field(number, name, kind="long", **more):
    return {"id": number, "name": name, "type": kind, "required": False} | more


def struct(*fields):
    return {"type": "struct", "fields": list(fields)}


def append(table, *amounts, **summary):
    change = table.stage(*amounts)
    change["updates"][0]["snapshot"]["summary"] |= {f"total-{name.replace('_', '-')}": str(value) for name, value in summary.items()}
    return table.commit(change)


def tag(table, *names):
    update = {"action": "set-snapshot-ref", "type": "tag", "snapshot-id": table.snapshot["snapshot-id"]}
    return table.commit({"requirements": [], "updates": [update | {"ref-name": name} for name in names]})


def rows(within):
    return within.locator("tbody tr").evaluate_all("all => all.map(row => [...row.cells].map(cell => cell.textContent))")


def pages(tab):
    """Returns the rows of this page and of each following one."""
    found = [rows(tab.main)]
    while tab.main.locator("[rel=next]").count():
        tab.check_size()
        tab.follow("Next page")
        found.append(rows(tab.main))
    return found


def labelled(tab, labels):
    return dict(tab.main.locator(labels).evaluate_all("all => all.map(one => [one.textContent, one.nextSibling.textContent])"))


def figures(tab):
    """The totals of the open table, without the time limit for counting its files."""
    tab.go("table", **place(tab) | {"wait": "true"})
    return labelled(tab, ".figure h2")


def buttons(tab):
    return tab.main.locator("a.button").all_inner_texts()


def test_a_table_and_a_view_are_described(tab, lake, run):
    items = {"type": "list", "element-id": 6, "element-required": True, "element": struct(field(7, "price", "decimal(9, 2)"))}
    labels = {"type": "map", "key-id": 8, "key": "string", "value-id": 9, "value": "string", "value-required": False}
    columns = [field(1, "amount", required=True, doc="In cents"), field(2, "at", "timestamp")]
    columns += [field(3, "items", items), field(4, "labels", labels), field(5, "to", struct(field(10, "city", "string")))]
    spec = {"fields": [{"source-id": 2, "name": "day", "transform": "day"}]}
    order = {"order-id": 1, "fields": [{"source-id": 10, "transform": "identity", "direction": "desc", "null-order": "nulls-last"}]}
    table = lake.create_table("shop.orders", schema=struct(*columns), partition_spec=spec, write_order=order, properties={"owner": "ann"})
    ids = [str(append(table, 1, records=1000 * step, files_size=step << 20).snapshot["snapshot-id"]) for step in range(1, 12)]
    tag(table, "audited")
    lake.create_view("shop.large", "SELECT amount\nFROM orders WHERE amount > 5")
    lake.create_namespace("shop.archive")
    run("fork", lake.bucket, fork := f"{lake.bucket}-fork")
    table.append(2)

    tab.go("objects", bucket=fork)
    tab.follow("Tables")
    tab.follow("shop")
    assert rows(tab.main) == [["archive", "Namespace"], ["orders", "Table"], ["large", "View"]]
    tab.follow("orders")
    files = {"Data files": "11", "Small files": "11", "Delete files": "0"}
    assert figures(tab) == {"Rows": "11,000", "Size": "11.0 MiB", "Snapshots": "11"} | files
    assert {"Partitioning": "day(at)", "Sort order": "to.city desc", "Location": table.location}.items() < labelled(tab, "dt").items()
    assert rows(tab.card("Schema"))[2:8] == [
        ["items", "list", "No"], ["element level 2", "struct", "Yes"], ["price level 3", "decimal(9, 2)", "No"],
        ["labels", "map", "No"], ["key level 2", "string", "Yes"], ["value level 2", "string", "No"],
    ]
    assert rows(tab.card("Branches and tags")) == [["audited", "tag", ids[-1]], ["main", "branch", ids[-1]]]
    assert ["owner", "ann"] in rows(tab.card("Properties"))
    assert [row[1] for row in rows(tab.card("Iceberg snapshots"))] == ids[:0:-1]
    tab.sees(f"The paths name the original bucket, {lake.bucket}.")
    tab.audit("table")
    tab.follow("Show more")
    assert [row[1] for row in rows(tab.main)] == ids[::-1]
    tab.follow("Browse files")
    assert place(tab) == {"bucket": fork, "prefix": table.folder}
    tab.go("view", bucket=fork, name="shop.large")
    assert tab.snippet("SQL (spark)") == "SELECT amount\nFROM orders WHERE amount > 5"


@pytest.mark.parametrize("signs", [False, pytest.param(True, marks=pytest.mark.nightly)])
def test_the_client_settings_work(make_server, signs):
    server = make_server(flags=["--public-url", "http://store.test:9000"] if signs else []).start()
    server.client().create_bucket(Bucket="1st.lake")
    page = Visitor(server).log_in().ask("GET", "tables?bucket=1st.lake").data.decode()
    assert "No tables." in page and "<details open>" in page and ("oauth" in page) != signs
    if signs:
        # The catalog would send clients to its public URL.
        server = make_server().start()
        server.client().create_bucket(Bucket="1st.lake")
    page = page.replace("store.test:9000", server.host).replace("ACCESS_KEY", ACCESS_KEY).replace("SECRET_KEY", SECRET_KEY)
    python, sql, spark = map(html.unescape, re.findall(r"(?s)<pre>(.*?)</pre>", page))
    with duckdb_session(server) as session:
        session.execute(sql).execute("CREATE SCHEMA lake_1st_lake.db").execute("CREATE TABLE lake_1st_lake.db.t AS SELECT 7 AS a")
    exec(python, names := {})
    assert scan(names["catalog"].load_table("db.t")) == [(7,)]
    assert f"spark.sql.catalog.lake_1st_lake.uri={server.endpoint}/_iceberg" in spark.splitlines()


@pytest.mark.nightly
def test_long_lists_are_paginated(own, tab, lake, bucket, run, s3):
    run("fork", bucket, f"{bucket}-fork")
    lake = Warehouse(own, f"{bucket}-fork", vended=True)
    names = [f"{number:02}{'&' * 200}" for number in range(45)]
    for name, create in zip(names, [lake.create_namespace] * 15 + [lake.create_table] * 15 + [lake.create_view] * 15):
        create(f"shop.{name}")
    tab.go("tables", bucket=lake.bucket, namespace="shop")
    listed = pages(tab)
    assert 1 < len(listed) and all(listed) and [row[0][:3] for page in listed for row in page] == [name[:3] for name in names]

    s3.put_object(Bucket=lake.bucket, Key="!first", Body=b"")
    tab.go("merge", bucket=bucket, **{"from": lake.bucket})
    assert sorted(row[0][:7] for page in pages(tab) for row in page) == ["!first", *(f"shop.{name[:2]}" for name in names)]

    lake.create_table("shop.wide", schema=struct(*(field(number, f"c{number}") for number in range(1, 600))))
    tab.go("table", bucket=lake.bucket, name="shop.wide")
    tab.follow("Show more")
    assert [row[0] for page in pages(tab) for row in page] == [f"c{number}" for number in range(1, 600)]


def test_names_and_metadata_stay_text(tab, lake, s3):
    name, texts = f" {MARKUP}\u202e.a/+%41 ", [f"{number}{HOSTILE}" + '"' * 600 for number in range(12)]
    lake.create_namespace((name,))
    schema = struct(*(field(number, text, doc=text) for number, text in enumerate(texts, 1)))
    table = lake.create_table((name, name), schema=schema, properties=dict(zip(texts, texts)))
    tag(append(table, 1, records=HOSTILE), *texts)
    s3.create_bucket(Bucket=f"{lake.bucket}--at-monday")
    table.append(2)
    tab.go("tables", bucket=f"{lake.bucket}--at-monday")
    for link in ["id=planted", "id=planted", "Restore table"]:
        with tab.page.expect_navigation() as navigation:
            tab.main.get_by_role("link", name=link).last.click()
        assert navigation.value.ok
        tab.check_hostile()
    tab.submit("Restore", confirm=True)
    tab.check_hostile()
    assert lake.load((name, name)).amounts() == [1]
    lake.create_view("shop.odd", HOSTILE)
    tab.go("view", bucket=lake.bucket, name="shop.odd")
    tab.check_hostile()
    lake.create_view("shop.long", '"' * 20_000)
    tab.go("view", bucket=lake.bucket, name="shop.long")
    tab.sees("too long for this page")


def test_a_dropped_table_is_restored_after_a_preview_and_a_confirmation(tab, lake, s3):
    table, other = append(lake.create_table("shop.orders"), 1, 2, records=2), lake.create_table("shop.other")
    s3.create_bucket(Bucket=f"{lake.bucket}--at-monday")
    other.append(5)
    lake.drop("shop.orders", purge=True)
    wait_until(lambda: not any(table.folder in one["Key"] for one in s3.list_objects_v2(Bucket=lake.bucket)["Contents"]))
    tab.go("tables", bucket=lake.bucket, namespace="shop")
    tab.submit("Browse")
    tab.follow("orders")
    tab.follow("Restore table")
    assert ["State", "Does not exist", "Exists"] in rows(tab.main) and ["Rows", "–", "2"] in rows(tab.main)
    assert "recreates the table shop.orders and brings back 5 files" in question(tab, "Restore")
    assert lake.request("GET", table.path).status == 404
    tab.submit("Restore", confirm=True)
    assert place(tab) == {"bucket": lake.bucket, "name": "shop.orders"}
    assert [lake.load(name).amounts() for name in ("shop.orders", "shop.other")] == [[1, 2], [5]]

    tab.go("table-restore", bucket=lake.bucket, name="shop.other", snapshot="monday")
    tab.submit("Restore", confirm=True)
    assert lake.load("shop.other").amounts() == []
    undo = re.search(r"restore the same name from the snapshot (\S+)\.", tab.main.get_by_role("status").inner_text())[1]
    tab.go("table-restore", bucket=lake.bucket, name="shop.other", snapshot=undo)
    tab.submit("Restore", confirm=True)
    assert lake.load("shop.other").amounts() == [5]
    assert forms(tab, "table-restore", bucket=lake.bucket, name="shop.other", snapshot=undo) == set()


@pytest.mark.nightly
def test_a_damaged_table_shows_the_reason_and_is_restored(tab, lake, s3):
    table = append(lake.create_table("shop.orders"), 1, records=1)
    s3.create_bucket(Bucket=f"{lake.bucket}--at-monday")
    s3.delete_object(Bucket=lake.bucket, Key=key_of(table.snapshot["manifest-list"]))
    assert tab.go("table", bucket=lake.bucket, name="shop.orders").ok
    assert {"Rows": "1", "Small files": "–"}.items() < figures(tab).items()
    tab.sees("The files cannot be counted")
    s3.put_object(Bucket=lake.bucket, Key=key_of(table.loaded["metadata-location"]), Body=b"{")
    assert tab.page.reload().status == 400
    tab.sees("changed after its commit")
    tab.follow("Restore table")
    tab.submit("Preview")
    tab.submit("Restore", confirm=True)
    assert lake.load("shop.orders").amounts() == [1]


@pytest.mark.nightly
def test_a_view_is_restored_and_delete_files_are_counted(own, tab, lake, s3):
    lake.create_view("shop.large", "SELECT 1")
    s3.create_bucket(Bucket=f"{lake.bucket}--at-monday")
    lake.call("DELETE", table_path("shop.large", "views"))
    with duckdb(own, lake.bucket) as session:
        session.execute("CREATE TABLE lake.shop.large AS FROM range(3)").execute("DELETE FROM lake.shop.large WHERE range = 1")
    tab.go("table", bucket=lake.bucket, name="shop.large")
    assert {"Rows": "3", "Data files": "1", "Delete files": "1"}.items() < figures(tab).items()
    assert re.fullmatch(r"[1-9][\d.]* (B|KiB)", figures(tab)["Size"])
    tab.sees("Includes deleted rows")
    tab.go("view", bucket=f"{lake.bucket}--at-monday", name="shop.large")
    tab.follow("Restore view")
    assert "drops the table shop.large and recreates the view shop.large" in question(tab, "Restore")
    tab.submit("Restore", confirm=True)
    assert tab.snippet("SQL (spark)") == "SELECT 1"


def test_maintenance_is_previewed_run_and_scheduled(tab, lake):
    table = lake.create_table("shop.orders").append(1)
    orphan = table.write(f"data/<img id=planted>/{ORPHAN}", b"12345")
    tab.go("tables", bucket=lake.bucket)
    tab.follow("Maintenance")
    assert "required" in tab.attempt("Save", {"Minimum age": ""})
    tab.submit("Save", {"Minimum age": "0", "Time between": "1.5"})
    assert lake.call("GET", "maintenance")["settings"] == {"enabled": False, "orphanAgeSeconds": 0, "intervalSeconds": 5400}
    wait_until(lambda: lake.call("GET", "maintenance/plan")["tables"])
    tab.follow("Dry run")
    tab.sees("would expire 0 Iceberg snapshots and delete 1 file (5 B)")
    tab.check_hostile()
    assert "older than 0 seconds" in question(tab, "Run now") and table.read(orphan)
    tab.submit("Run now", confirm=True)
    wait_until(lambda: lake.call("GET", "maintenance")["lastRun"])
    tab.page.reload()
    assert labelled(tab, "dt")["Deleted files"] == "1 (5 B)"
    assert table.file_request("GET", orphan).status == 404 and table.amounts() == [1]
    tab.submit("Save", {"Run on a schedule": True}, confirm=True)
    assert lake.call("GET", "maintenance")["settings"]["enabled"]


def test_a_restore_without_changes_shows_its_warning(tab, lake, s3):
    table = lake.create_table("shop.orders").append(1)
    s3.create_bucket(Bucket=f"{lake.bucket}--at-monday")
    s3.put_object_tagging(Bucket=lake.bucket, Key=key_of(table.data_files()[0]), Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    tab.go("table-restore", bucket=lake.bucket, name="shop.orders", snapshot="monday")
    tab.sees("There is nothing to restore. Warning: table files such as")


def test_a_merge_names_its_tables(own, tab, lake, run):
    table = lake.create_table("shop.orders")
    run("fork", lake.bucket, f"{lake.bucket}-fork")
    fork = Warehouse(own, f"{lake.bucket}-fork", vended=True)
    fork.load("shop.orders").append(1)
    table.append(2)
    assert forms(tab, "merge", bucket=lake.bucket, **{"from": fork.bucket}) == set()
    assert [row[:2] for row in rows(tab.main)] == [["shop.orders table", "Conflict"]]
    tab.submit("Update preview", {"In a conflict": f"{fork.bucket} wins"})
    summary = "1 replaced, 0 deleted, 0 kept (including 1 change of tables, views or namespaces, with 4 files)"
    tab.sees(summary)
    tab.submit("Merge", confirm=True)
    tab.sees(summary)
    assert lake.load("shop.orders").amounts() == [1]


def test_users_see_and_do_only_what_their_policies_allow(own, open_tab, lake, s3):
    table = lake.create_table("shop.orders")
    lake.create_namespace("staff")
    lake.create_table("staff.pay")
    s3.create_bucket(Bucket=f"{lake.bucket}--at-monday")
    table.append(1)
    root, arn = Signer(own), f"arn:aws:s3tables:*:*:bucket/{lake.bucket}"
    user = root.new_user(allow("s3:*"), allow("s3tables:*", Resource=f"{arn}-other"))
    tab = open_tab(own).log_in(*user.keys)
    assert tab.go("table", bucket=lake.bucket, name="shop.orders").status == 403 and "Tables" not in tabs(tab)

    root.grant(user, allow("s3tables:List*", Resource=arn))
    tab.go("tables", bucket=lake.bucket, namespace="shop")
    assert rows(tab.main) == [["orders", "Table"]] and tab.main.locator("td a, a.button, select").count() == 0

    root.grant(user, allow("s3tables:*", Resource=[arn, f"{arn}/table/*"], Condition={"StringEquals": {"s3tables:namespace": "shop"}}))
    tab.go("tables", bucket=lake.bucket)
    tab.submit("Open", {"Namespace to open": "shop"})
    tab.follow("orders")
    assert labelled(tab, "dt")["Location"] == table.location and buttons(tab) == []
    assert tab.go("table", bucket=lake.bucket, name="staff.pay").status == 403

    root.grant(user, allow("s3tables:Get*", "s3tables:List*", "s3:List*"))
    assert forms(tab, "table-maintenance", bucket=lake.bucket) == set() and buttons(tab) == []
    form = {"token": tab.page.locator("body").get_attribute("data-token"), "confirmed": "yes", "age": "1", "interval": "1"}
    for page, action in [("table-maintenance", "save"), ("table-maintenance", "run"), ("table-restore", "restore")]:
        address = tab.address(page, bucket=lake.bucket, name="shop.orders", snapshot="monday")
        send = "async ([to, form]) => (await fetch(to, {method: 'POST', body: new URLSearchParams(form)})).text()"
        assert "not authorized" in tab.page.evaluate(send, [address, form | {"do": action}])
    assert lake.load("shop.orders").amounts() == [1]


@pytest.mark.nightly
def test_a_replica_shows_its_tables(own, tab, lake, run):
    append(lake.create_table("shop.orders"), 1, records=1)
    add_site(run, "far", own.endpoint)
    run("replicate", lake.bucket, "far", "--to", "replica")
    wait_until(lambda: Warehouse(own, "replica", vended=True).request("GET", table_path("shop.orders")).status == 200)
    tab.go("tables", bucket="replica", namespace="shop")
    tab.follow("orders")
    assert {"Rows": "1", "Data files": "1"}.items() < figures(tab).items()
    assert buttons(tab) == ["Browse files"] and forms(tab, "table-maintenance", bucket="replica") == set()


@pytest.mark.nightly
def test_a_long_history_is_cut(tab, lake):
    table = lake.create_table("shop.orders").append(1)
    first = table.snapshot
    later = [first | {"snapshot-id": step, "sequence-number": step} for step in range(2, 1003)]
    table.commit({"requirements": [], "updates": [{"action": "add-snapshot", "snapshot": one} for one in later]})
    tab.go("table", bucket=lake.bucket, name="shop.orders")
    assert figures(tab)["Snapshots"] == "1,002"
    tab.follow("Show more")
    assert [int(row[1]) for page in pages(tab) for row in page] == list(range(1002, 2, -1))
    tab.sees("Only the 1,000 latest")


@pytest.mark.nightly
def test_the_pages_are_accessible_and_fit_a_phone(own, tab, bucket, s3, run):
    tab.go("tables", bucket=bucket)
    tab.audit("tables-empty")
    lake = Warehouse(own, bucket)
    for name in ["shop", "shop.archive"]:
        lake.create_namespace(name)
    table = append(lake.create_table("shop.orders", properties={"history.expire.max-snapshot-age-ms": "1"}), 1, records=1, files_size=900)
    lake.create_view("shop.large", "SELECT amount\nFROM orders WHERE amount > 5")
    s3.delete_object(Bucket=bucket, Key=key_of(lake.create_table("shop.broken").loaded["metadata-location"]))
    lake.call("POST", "maintenance", {"orphanAgeSeconds": 0})
    lake.call("POST", "maintenance/runs", {})
    wait_until(lambda: lake.call("GET", "maintenance")["lastRun"])
    s3.create_bucket(Bucket=f"{bucket}--at-monday")
    run("fork", bucket, f"{bucket}-fork")
    Warehouse(own, f"{bucket}-fork", vended=True).create_table("shop.returns").append(1)
    append(table, 2, records=2, files_size=1800)
    for name, page, parameters in [
        ("tables", "tables", {"namespace": "shop"}),
        ("view", "view", {"name": "shop.large", "bucket": f"{bucket}--at-monday"}),
        ("table-damaged", "table", {"name": "shop.broken"}),
        ("table-maintenance", "table-maintenance", {"dry-run": "true"}),
        ("table-restore", "table-restore", {"name": "shop.orders", "snapshot": "monday"}),
        ("table-merge", "merge", {"from": f"{bucket}-fork"}),
    ]:
        tab.go(page, **{"bucket": bucket} | parameters)
        tab.audit(name)
