"""Clients of the Iceberg catalog: raw REST requests, a light writer and reader of real snapshots, PyIceberg and DuckDB.

    lake = Warehouse(server, bucket)
    lake.create_namespace("db")
    first, second = lake.create_table("db.a"), lake.create_table("db.b")
    first.append(100)
    lake.transact(first.stage(-7), second.stage(7))
    assert Warehouse(server, fork, vended=True).load("db.a").amounts() == [-7, 100]

A name is dotted text, or a tuple if a level contains a dot. Large libraries are imported on first use.
"""

import contextlib
import http.client
import importlib.metadata
import io
import json
import os
import secrets
import time
import types
import typing
import uuid
from urllib.parse import quote, urlencode, urlsplit

from botocore.auth import SigV4Auth

from support import manifests
from support.signed import keys_of, send, sign
from support.stonecrop import ACCESS_KEY, REGION, SECRET_KEY

# PyIceberg and PyArrow run in this process, and must not look for an instance metadata service.
os.environ["AWS_EC2_METADATA_DISABLED"] = "true"

ROOT_USER = types.SimpleNamespace(access_key=ACCESS_KEY, secret_key=SECRET_KEY, token=None)
# The name of a data file that maintenance deletes if no table references it.
ORPHAN = "00000-0-0f8fad5b-d9cb-469f-a165-70867728950e.parquet"
SCHEMA = {"type": "struct", "schema-id": 0, "fields": [{"id": 1, "name": "amount", "required": False, "type": "long"}]}
VENDED = {"X-Iceberg-Access-Delegation": "vended-credentials"}


def levels(name):
    return name.split(".") if isinstance(name, str) else list(name)


def identifier(name):
    return {"namespace": levels(name)[:-1], "name": levels(name)[-1]}


def namespace_path(name):
    return "namespaces/" + quote("\x1f".join(levels(name)), safe="")


def table_path(name, kind="tables"):
    return f"{namespace_path(levels(name)[:-1])}/{kind}/{quote(levels(name)[-1], safe='')}"


def key_of(location):
    return location.split("/", 3)[3]


class Response(typing.NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def json(self):
        return json.loads(self.body) if self.body else None

    @property
    def error(self):
        """The status and the error type, such as `(404, "NoSuchTableException")`."""
        return self.status, (self.json or {}).get("error", {}).get("type")

    def checked(self):
        if self.status >= 300:
            raise Refused(self)
        return self


class Refused(AssertionError):
    def __init__(self, response):
        super().__init__(f"{response.status} {response.body[:2000].decode(errors='replace')}")
        self.response, self.status = response, response.status


class Warehouse:
    """The catalog of one bucket. No request is retried.

    `who` has `access_key`, `secret_key` and `token`, or is a bearer token, or is None for anonymous requests.
    With `vended`, files are accessed with table credentials, which snapshots and forks require.
    """

    def __init__(self, server, bucket, who=ROOT_USER, vended=False):
        self.server, self.bucket, self.who, self.vended = server, bucket, who, vended

    def request(self, method, path, body=None, headers=None, service="s3tables", **query):
        """Returns any response. `path` is below the warehouse, or below `/_iceberg/v1` if it starts with a slash. `body` is JSON or bytes."""
        target = "/_iceberg/v1" + (path if path.startswith("/") else f"/{self.bucket}/{path}")
        target += "?" + urlencode(query, quote_via=quote) if query else ""
        data = b"" if body is None else body if isinstance(body, bytes) else json.dumps(body).encode()
        headers = {"Content-Type": "application/json"} | (VENDED if self.vended else {}) | (headers or {})
        url = self.server.endpoint + target
        if isinstance(self.who, str):
            headers["Authorization"] = f"Bearer {self.who}"
        elif self.who:
            headers = dict(sign(method, url, data, headers, keys_of(self.who), service, signer=SigV4Auth).headers)
        with contextlib.closing(http.client.HTTPConnection(urlsplit(url).netloc, timeout=120)) as connection:
            connection.request(method, target, data, headers)
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read())

    def call(self, method, path, body=None, **options):
        """Returns the JSON of a successful response, or raises `Refused`."""
        return self.request(method, path, body, **options).checked().json

    def create_namespace(self, name, properties=None):
        return self.call("POST", "namespaces", {"namespace": levels(name), "properties": properties or {}})

    def create_table(self, name, **members):
        """`members` extend the request. Their underscores become hyphens, as in `stage_create=True`."""
        request = {"name": levels(name)[-1], "schema": SCHEMA} | {key.replace("_", "-"): value for key, value in members.items()}
        return Table(self, name, self.call("POST", f"{namespace_path(levels(name)[:-1])}/tables", request))

    def create_view(self, name, sql="SELECT 1 AS amount"):
        *namespace, last = levels(name)
        version = {"version-id": 1, "schema-id": 0, "timestamp-ms": now_millis(), "summary": {}, "default-namespace": namespace}
        version["representations"] = [{"type": "sql", "sql": sql, "dialect": "spark"}]
        request = {"name": last, "schema": SCHEMA, "view-version": version, "properties": {}}
        return self.call("POST", f"{namespace_path(namespace)}/views", request)

    def load(self, name):
        return Table(self, name, self.call("GET", table_path(name)))

    def drop(self, name, purge=False):
        self.call("DELETE", table_path(name), purgeRequested=json.dumps(purge))

    def transact(self, *changes):
        """Commits results of `Table.stage` atomically. Load the tables again before their next change."""
        self.call("POST", "transactions/commit", {"table-changes": changes})


class Table:
    """A loaded table. `stage` and `amounts` need `SCHEMA` and format version 2."""

    def __init__(self, warehouse, name, loaded):
        self.warehouse, self.name, self.loaded, self.path = warehouse, name, loaded, table_path(name)
        self.location = self.metadata["location"]
        self.folder = key_of(self.location) + "/"

    @property
    def metadata(self):
        return self.loaded["metadata"]

    @property
    def snapshot(self):
        current = self.metadata.get("current-snapshot-id")
        return next((snapshot for snapshot in self.metadata.get("snapshots", []) if snapshot["snapshot-id"] == current), None)

    @property
    def credentials(self):
        """The `who` that accesses the files."""
        if not self.warehouse.vended:
            return self.warehouse.who
        config = self.loaded["config"]
        return types.SimpleNamespace(
            access_key=config["s3.access-key-id"], secret_key=config["s3.secret-access-key"], token=config["s3.session-token"]
        )

    def file_request(self, method, location, content=b""):
        with send(self.warehouse.server, method, "/" + quote(location.split("://", 1)[1]), content, who=self.credentials) as response:
            return Response(response.status, response.headers, response.read())

    def read(self, location):
        return self.file_request("GET", location).checked().body

    def write(self, name, content):
        """Stores a file below the table's location, and returns its path."""
        self.file_request("PUT", f"{self.location}/{name}", content).checked()
        return f"{self.location}/{name}"

    def manifests(self):
        return manifests.decode(self.read(self.snapshot["manifest-list"])) if self.snapshot else []

    def data_files(self):
        entries = [entry for manifest in self.manifests() for entry in manifests.decode(self.read(manifest["manifest_path"]))]
        return [entry["data_file"]["file_path"] for entry in entries if entry["status"] != manifests.DELETED]

    def amounts(self):
        """Reads every file of the current snapshot, and returns the sorted values."""
        import pyarrow.parquet

        files = [pyarrow.parquet.ParquetFile(pyarrow.BufferReader(self.read(path))) for path in self.data_files()]
        return sorted(amount for file in files for amount in file.read(use_threads=False)["amount"].to_pylist())

    def stage(self, *amounts, replace=False):
        """Writes a data file, a manifest and a manifest list, and returns the commit request. `replace` drops the older rows."""
        content = parquet(amounts)
        return self.stage_files([self.write(f"data/{uuid.uuid4()}.parquet", content)], len(amounts), len(content), replace)

    def stage_files(self, paths, rows=1, size=1, replace=False):
        """Like `stage`, for data files that need not exist. Each has `rows` rows and `size` bytes."""
        snapshot_id, sequence = secrets.randbits(62), self.metadata["last-sequence-number"] + 1
        manifest = manifests.manifest(SCHEMA, snapshot_id, paths, rows, size)
        path = self.write(f"metadata/{snapshot_id}-m0.avro", manifest)
        entry = manifests.list_entry(path, len(manifest), snapshot_id, sequence, len(paths), rows * len(paths))
        listing = manifests.manifest_list([entry] + ([] if replace else self.manifests()))
        parent = self.snapshot and self.snapshot["snapshot-id"]
        snapshot = {
            "snapshot-id": snapshot_id,
            "sequence-number": sequence,
            "timestamp-ms": now_millis(),
            "manifest-list": self.write(f"metadata/snap-{snapshot_id}.avro", listing),
            "summary": {"operation": "overwrite" if replace else "append"},
            "schema-id": 0,
        } | ({"parent-snapshot-id": parent} if parent else {})
        return {
            "identifier": identifier(self.name),
            "requirements": [
                {"type": "assert-table-uuid", "uuid": self.metadata["table-uuid"]},
                {"type": "assert-ref-snapshot-id", "ref": "main", "snapshot-id": parent},
            ],
            "updates": [
                {"action": "add-snapshot", "snapshot": snapshot},
                {"action": "set-snapshot-ref", "ref-name": "main", "type": "branch", "snapshot-id": snapshot_id},
            ],
        }

    def commit(self, change):
        self.loaded = self.loaded | self.warehouse.call("POST", self.path, change)
        return self

    def append(self, *amounts):
        return self.commit(self.stage(*amounts))


def now_millis():
    return time.time_ns() // 1_000_000


def parquet(amounts):
    import pyarrow.parquet

    schema, file = pyarrow.schema([pyarrow.field("amount", pyarrow.int64(), metadata={"PARQUET:field_id": "1"})]), io.BytesIO()
    pyarrow.parquet.write_table(pyarrow.table([list(amounts)], schema=schema), file, store_schema=False)
    return file.getvalue()


def pyiceberg(server, bucket, who=ROOT_USER, sigv4=False, **properties):
    """Returns a PyIceberg catalog that logs in by OAuth, or signs its requests. Only the latter has S3 keys of its own."""
    from pyiceberg.catalog.rest import RestCatalog

    uri = f"{server.endpoint}/_iceberg"
    settings = {"uri": uri, "warehouse": bucket, "s3.endpoint": server.endpoint, "s3.region": REGION}
    if sigv4:
        settings |= {"rest.sigv4-enabled": "true", "rest.signing-name": "s3tables", "rest.signing-region": REGION, "client.region": REGION}
        settings |= {"client.access-key-id": who.access_key, "client.secret-access-key": who.secret_key, "client.session-token": who.token}
    else:
        settings |= {"credential": f"{who.access_key}:{who.secret_key}", "oauth2-server-uri": f"{uri}/v1/oauth/tokens"}
    return RestCatalog(bucket, **{name: value for name, value in (settings | properties).items() if value is not None})


def insert(table, *rows):
    """Appends tuples to a PyIceberg table."""
    import pyarrow

    table.append(pyarrow.table(list(zip(*rows)), schema=table.schema().as_arrow()))


def scan(table):
    """Returns the rows of a PyIceberg table as sorted tuples."""
    return sorted(tuple(row.values()) for row in table.scan().to_arrow().to_pylist())


def duckdb_extensions():
    """Returns the installed extension files, dependencies first. DuckDB verifies its makers' signature when it loads one."""
    files = [file for name in ("httpfs", "avro", "iceberg") for file in importlib.metadata.files(f"duckdb-extension-{name}")]
    return [file.locate() for file in files if file.suffix == ".duckdb_extension"]


def duckdb(server, bucket, who=ROOT_USER, options=""):
    """Returns a DuckDB connection in which the warehouse is `lake`. `options` extend ATTACH, as in `PURGE_REQUESTED true`."""
    return attach(duckdb_session(server), server, bucket, who, options)


def duckdb_session(server):
    import duckdb

    disabled = ["autoinstall_known_extensions", "autoload_known_extensions", "allow_community_extensions"]
    connection = duckdb.connect(config=dict.fromkeys(disabled, False) | {"threads": 2})
    for path in duckdb_extensions():
        connection.load_extension(str(path))
    host = urlsplit(server.endpoint).netloc
    # A path without table credentials must not go to Amazon.
    return connection.execute(f"SET s3_endpoint = '{host}'; SET s3_region = '{REGION}'; SET s3_url_style = 'path'; SET s3_use_ssl = false")


def attach(connection, server, bucket, who=ROOT_USER, options=""):
    uri = f"{server.endpoint}/_iceberg"
    login = f"CLIENT_ID '{who.access_key}', CLIENT_SECRET '{who.secret_key}', OAUTH2_SERVER_URI '{uri}/v1/oauth/tokens'"
    return connection.execute(f"ATTACH '{bucket}' AS lake (TYPE iceberg, ENDPOINT '{uri}', {login}{options and ', '}{options})")
