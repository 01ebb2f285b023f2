"""Warehouses with data, their logins, and their forks and merges."""

import json
import threading
import uuid
from urllib.parse import quote, urlencode

from support.gateway import refusal
from support.snapshots import call
from support.stonecrop import ACCESS_KEY, SECRET_KEY, body, wait_until
from support.warehouse import SCHEMA, Warehouse, identifier, table_path

EXPIRING = {"history.expire.max-snapshot-age-ms": "1"}


def new_lake(side, *names, bucket=None):
    """Returns a warehouse whose tables in `db` have the row 1, also in its snapshot `one`."""
    lake = Warehouse(side.server, bucket or side.bucket())
    lake.create_namespace("db", {"owner": "ann"})
    for name in names:
        lake.create_table(f"db.{name}", properties=EXPIRING).append(1)
    side.s3.create_bucket(Bucket=f"{lake.bucket}--at-one")
    return lake


def fork_of(lake):
    assert call(lake.server, "POST", f"{lake.bucket}?stonecrop-fork&to={lake.bucket}-fork")[0] < 300
    return Warehouse(lake.server, f"{lake.bucket}-fork", vended=True)


def rows(lake, namespace="db"):
    names = [found["name"] for found in lake.call("GET", f"namespaces/{namespace}/tables")["identifiers"]]
    return {name: lake.load(f"{namespace}.{name}").amounts() for name in names}


def rename(lake, old, new):
    lake.call("POST", "tables/rename", {"source": identifier(old), "destination": identifier(new)})


def maintain(lake):
    """Expires snapshots and deletes all unreferenced files. Returns the number of those files."""
    lake.call("POST", "maintenance/runs", {"orphanAgeSeconds": 0})
    wait_until(lambda: not any(map(lake.call("GET", "maintenance").get, ["queued", "running"])), 60)
    run = lake.call("GET", "maintenance")["lastRun"]
    assert not run["failures"]
    return run["deletedFiles"]


def pages(lake, operation, query, keys=(ACCESS_KEY, SECRET_KEY)):
    """Yields the responses of a restore or a merge. Each request is sent when its response is needed."""
    query, cursor = query | {"undo": uuid.uuid4().hex[:12]}, {}
    while True:
        status, body = call(lake.server, "POST", f"{lake.bucket}?stonecrop-{operation}&{urlencode(query | cursor, quote_via=quote)}", keys)
        assert status == 200, body.decode()
        yield (page := json.loads(body))
        if page["next"] is None:
            return
        cursor = {"after": page["next"]} | ({"checked": page["checked"]} if "checked" in page else {})


def outcomes(responses):
    changes = [change for page in responses for change in page["changes"]]
    return {".".join(change["entry"]["name"]) if "entry" in change else change["key"]: change["outcome"] for change in changes}


def merge(fork, lake, **query):
    return outcomes(pages(lake, "merge", {"from": fork.bucket} | query))


def listing(side, lake, prefix=""):
    return side.s3.list_objects_v2(Bucket=lake.bucket, Prefix=prefix).get("Contents", [])


def check_refused(side, fork, lake, said, *flags):
    before = listing(side, lake), side.snapshots(lake.bucket)
    side.run("merge", fork.bucket, lake.bucket, "--yes", *flags, code=1, said=said)
    assert (listing(side, lake), side.snapshots(lake.bucket)) == before


def filled(server, bucket):
    warehouse = Warehouse(server, bucket)
    warehouse.create_namespace("db")
    warehouse.create_table("db.t")
    return warehouse


def reads_and_writes(server, bucket, who, name="db.t"):
    """Returns the statuses of a load and of a commit."""
    client, change = Warehouse(server, bucket, who), {"requirements": [], "updates": [{"action": "set-properties", "updates": {"a": "b"}}]}
    return client.request("GET", table_path(name)).status, client.request("POST", table_path(name), change).status


def oauth(server, headers=None, **form):
    headers = {"Content-Type": "application/x-www-form-urlencoded"} | (headers or {})
    return Warehouse(server, "", None).request("POST", "/oauth/tokens", urlencode(form).encode(), headers)


def login(server, who, **options):
    return oauth(server, grant_type="client_credentials", client_id=who.access_key, client_secret=who.secret_key, **options)


def staged_commit(name, table_uuid, location):
    updates = [
        {"action": "assign-uuid", "uuid": table_uuid},
        {"action": "add-schema", "schema": SCHEMA},
        {"action": "set-current-schema", "schema-id": -1},
        {"action": "add-spec", "spec": {"spec-id": 0, "fields": []}},
        {"action": "set-default-spec", "spec-id": -1},
        {"action": "add-sort-order", "sort-order": {"order-id": 0, "fields": []}},
        {"action": "set-default-sort-order", "sort-order-id": -1},
        {"action": "set-location", "location": location},
    ]
    return {"identifier": identifier(name), "requirements": [{"type": "assert-create"}], "updates": updates}


# A round sends an object of this size in a request of its own.
LARGE = body(2 << 20)


def cut_rounds(side, gateway, bucket):
    """Lets records arrive, but no file. The key `large` sorts between them, so they are sent in separate requests."""
    arrived = threading.Event()

    def rule(request):
        if "stonecrop-receive" in request.path and b".stonecrop/catalog/" in request.body:
            response = request.forward()
            arrived.set()
            return response
        if "stonecrop-version" in request.path or b"PAR1" in request.body:
            arrived.wait(1)
            return refusal(400, "Cut")
        return None

    gateway.rule = rule
    side.s3.put_object(Bucket=bucket, Key="large", Body=LARGE)
