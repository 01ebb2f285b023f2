"""What the console refuses, over plain HTTP."""

import concurrent.futures
import json
import re
import urllib.parse

import pytest

from support.console_pages import Visitor
from support.stonecrop import ACCESS_KEY, ROOT, SECRET_KEY, Server
from support.warehouse import Warehouse

PAGES = ROOT / "crates/api/console/src/pages"


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("guards"), flags=["--trusted-proxies", "127.0.0.1"]).start()
    yield server
    server.stop()


@pytest.mark.basic
def test_a_change_needs_the_origin_and_the_token_of_its_session(own):
    visitor, other, form = Visitor(own).log_in(), Visitor(own).log_in(), {"do": "create", "bucket": "guarded"}
    for headers in [{"Origin": ""}, {"Origin": "null"}, {"Origin": own.endpoint}, {"Host": f"localhost:{own.admin_port}"}]:
        assert visitor.ask("POST", "buckets", headers, **form).status == 403, headers
    for token in ["", other.token]:
        assert visitor.ask("POST", "buckets", token=token, **form).status == 403
    visitor.ask("GET", f"buckets?do=create&bucket=guarded&token={visitor.token}")
    assert "guarded" not in str(own.client().list_buckets())
    assert visitor.ask("POST", "buckets", **form).status == 303
    assert visitor.ask("PUT", "upload?bucket=guarded&key=a").status == 403
    damaged = {"x-console-token": visitor.token, "x-amz-checksum-sha256": "A" * 43 + "="}
    assert visitor.ask("PUT", "upload?bucket=guarded&key=a", damaged).status == 400
    assert visitor.ask("POST", "object?bucket=guarded&key=", do="delete", confirmed="yes").status == 400
    assert own.client().list_objects_v2(Bucket="guarded")["KeyCount"] == 0
    cookie = {"Cookie": visitor.headers["Cookie"]}
    visitor.ask("POST", "", do="log-out")
    assert visitor.ask("GET", "", cookie).status == 303


def test_no_save_undoes_another(own):
    visitor, s3, name = Visitor(own).log_in(), own.client(), {"Bucket": "contested"}
    s3.create_bucket(**name)

    def share(number):
        return visitor.ask("POST", f"share-folder?bucket=contested&prefix={number}/", do="share", confirmed="yes").status

    digest = re.search(rb'name="digest" value="(\w+)"', visitor.ask("GET", "access?bucket=contested").data)[1].decode()
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        statuses = list(pool.map(share, range(8)))
    stored = s3.get_bucket_policy(**name)["Policy"]
    assert 303 in statuses and [f"contested/{number}/*" in stored for number in range(8)] == [status == 303 for status in statuses]
    stale = visitor.ask("POST", "access?bucket=contested", do="save", document="", digest=digest, confirmed="yes")
    assert stale.status == 412 and s3.get_bucket_policy(**name)["Policy"] == stored


def test_wrong_logins_are_refused(own):
    visitor = Visitor(own)
    assert visitor.ask("POST", "login", name=ACCESS_KEY, secret=SECRET_KEY).status == 403, "without a token"
    visitor.ask("GET", "login")
    for name, secret in [(ACCESS_KEY, "wrong"), (ACCESS_KEY, ""), ("nobody", SECRET_KEY), ("a\nb\0ü", "\0"), ("a/b,c", "x")]:
        answer = visitor.ask("POST", "login", name=name, secret=secret)
        assert answer.status == 403 and b"is wrong" in answer.data, name
    assert visitor.ask("POST", "login", name="x" * 20_000).status == 400


def test_beyond_loopback_it_takes_tls_and_policies_see_the_browser(own):
    outside = {"Host": "store.example.com", "Origin": "https://store.example.com", "X-Forwarded-For": "192.0.2.7"}
    for method in ["GET", "POST"]:
        answer = Visitor(own, outside).ask(method, "login", name=ACCESS_KEY, secret=SECRET_KEY)
        assert answer.status == 403 and b"needs TLS" in answer.data and b"password" not in answer.data
    own.client().create_bucket(Bucket="inside")
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::inside"}
    deny["Condition"] = {"IpAddress": {"aws:SourceIp": "192.0.2.7"}, "Bool": {"aws:SecureTransport": "true"}}
    own.client().put_bucket_policy(Bucket="inside", Policy=json.dumps({"Statement": deny}))
    visitors = [Visitor(own), Visitor(own, outside | {"X-Forwarded-Proto": "https"})]
    assert [visitor.log_in().ask("GET", "objects?bucket=inside").status for visitor in visitors] == [200, 403]


def test_no_page_fails_at_odd_parameters(own):
    visitor = Visitor(own).log_in()
    own.client().create_bucket(Bucket="odd")
    pages = [page for table in PAGES.glob("*/routes.rs") for page in re.findall(r'(?m)^    "([a-z-]*)" =>', table.read_text())]
    assert {"merge", "zip", "site", "role", "disk", "table-restore"} < set(pages)
    names = "key prefix search after version snapshot setting user group role arn node disk".split()
    names += "age class conflicts encoding from inline name namespace rule site sort unit view with".split()
    for page in pages:
        for value in ["", "%00", "%FF", "..%2F..", "9" * 30, "%C3%A9" * 130]:
            for bucket in ["odd", value]:
                query = "&".join([f"bucket={bucket}", *(f"{name}={value}" for name in names)])
                assert visitor.ask("GET", f"{page}?{query}").status < 431, (page, bucket, value)  # 431 would reach no page.


def test_the_pages_of_tables_survive_each_odd_parameter_and_guard_their_forms(own):
    visitor, lake = Visitor(own).log_in(), Warehouse(own, "lake")
    own.client().create_bucket(Bucket="lake")
    lake.create_namespace("db")
    lake.create_table("db.t")
    lake.create_view("db.v")
    own.client().create_bucket(Bucket="lake--at-monday")
    for page, valid in {
        "tables": {"namespace": "db", "after": "table."},
        "table": {"name": "db.t", "list": "schema", "after": "0"},
        "view": {"name": "db.v"},
        "table-maintenance": {"dry-run": "true", "after": ""},
        "table-restore": {"name": "db.t", "snapshot": "monday", "kind": "table"},
    }.items():
        valid["bucket"] = "lake"
        assert visitor.ask("GET", f"{page}?{urllib.parse.urlencode(valid)}").status == 200, page
        for name in valid:
            for value in ["", "db", '"', 'db.".."', "db.\0", "db\x1ft", "table.ff", "s3://lake", "9" * 19, "a." * 500 + "a"]:
                answer = visitor.ask("GET", f"{page}?{urllib.parse.urlencode(valid | {name: value})}")
                assert answer.status in (200, 400, 403, 404, 409) and len(answer.data) < 30_000, (page, name, value)

    lake.drop("db.t")
    before = lake.call("GET", "maintenance")
    for page, action in [("table-restore", "restore"), ("table-maintenance", "save"), ("table-maintenance", "run")]:
        address, form = f"{page}?bucket=lake&name=db.t&snapshot=monday", {"do": action, "enabled": "true", "age": 1, "interval": 1}
        assert visitor.ask("POST", address, **form).status == 428
        assert visitor.ask("POST", address, token="", confirmed="yes", **form).status == 403
    # Without a name, the API would restore the whole bucket.
    assert visitor.ask("POST", "table-restore?bucket=lake&snapshot=monday", do="restore", confirmed="yes").status == 400
    assert lake.call("GET", "maintenance") == before and lake.call("GET", "namespaces/db/tables")["identifiers"] == []
