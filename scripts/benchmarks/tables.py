"""Measures the Iceberg catalog of one node with six directories.

rates   Loads and commits on 64 tables with 16 KiB of metadata, beside GET and PUT of 16 KiB. Each commit adds a snapshot
        with a new manifest and data file, which were uploaded before, and expires the oldest snapshot.
scale   The median latency of a load and of a page of 100 names, with --tables tables and with 200.
fork    The time to fork a warehouse with --files committed files of one byte, and to query another of its tables in DuckDB.
sweep   The time and the memory of two requested maintenance runs on a table with --files files of one byte. The first finds that all
        are referenced. The second expires their snapshots and deletes them.
metadata  The time until the inventory table of a bucket with --files objects is complete, and until its journal shows a PUT.

The client sends prepared requests from one thread. Exits with 1 if a figure misses its target.
"""

import contextlib
import dataclasses
import itertools
import json
import os
import random
import re
import selectors
import socket
import statistics
import sys
import time
from collections.abc import Generator, Iterable, Iterator, Sequence
from urllib.parse import quote

from support import measure, stonecrop, warehouse
from support.signed import send, sign

from .harness import stores
from .harness.load import Stopwatch
from .harness.markdown import print_head, print_row
from .harness.options import Options, Parser

CONNECTIONS, METADATA_SIZE, SNAPSHOTS_KEPT = 64, 16 * measure.KIB, 24
FEW_TABLES, PAGE_SIZE, FILES_PER_COMMIT = 200, 100, 10_000
ALL_TABLES = "load of all tables in turn"
CONTENT_LENGTH = re.compile(rb"(?i)\r\ncontent-length: (\d+)")


def converse(connection: socket.socket, requests: Iterable[bytes], latencies: list[float]) -> Generator[bool, None, None]:
    """Sends the requests in order, and yields whenever it waits for data. Any failure ends the benchmark."""
    for request in requests:
        started, response, size = time.perf_counter(), b"", sys.maxsize
        connection.sendall(request)
        while len(response) < size:
            yield True
            response += connection.recv(1 << 16) or sys.exit("the server closed a connection")
            if (end := response.find(b"\r\n\r\n")) >= 0:
                length = CONTENT_LENGTH.search(response, 0, end) or sys.exit(f"no Content-Length: {response[:end]!r}")
                size = end + 4 + int(length[1])
        if not response.startswith(b"HTTP/1.1 200"):
            sys.exit(f"{request[:100]!r}: {response[:1000]!r}")
        latencies.append(time.perf_counter() - started)


def repeated(requests: Iterable[bytes], seconds: float) -> Iterator[bytes]:
    deadline = time.monotonic() + seconds
    yield from itertools.takewhile(lambda _: time.monotonic() < deadline, itertools.cycle(requests))


@dataclasses.dataclass
class Result:
    rate: float
    median_seconds: float
    costs: str


class Bench:
    """A server with the warehouse `lake` and its namespace `db`."""

    def __init__(self, store: stores.Store) -> None:
        store.s3.create_bucket(Bucket="lake")
        server = store.server
        self.store, self.server, self.lake = store, server, warehouse.Warehouse(server, "lake")
        self.lake.create_namespace("db")
        form = f"grant_type=client_credentials&client_id={stonecrop.ACCESS_KEY}&client_secret={stonecrop.SECRET_KEY}".encode()
        anonymous, headers = warehouse.Warehouse(server, "lake", who=None), {"Content-Type": "application/x-www-form-urlencoded"}
        self.token = anonymous.call("POST", "/oauth/tokens", form, headers=headers)["access_token"]

    def encode(self, method: str, path: str, body: bytes, headers: dict[str, str]) -> bytes:
        lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        return f"{method} {path} HTTP/1.1\r\nHost: {self.server.host}\r\nContent-Length: {len(body)}\r\n{lines}\r\n".encode() + body

    def catalog_request(self, path: str, body: object = None, headers: dict[str, str] | None = None) -> bytes:
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"} | (headers or {})
        return self.encode("POST" if body else "GET", f"/_iceberg/v1/lake/{path}", json.dumps(body).encode() if body else b"", headers)

    def object_request(self, method: str, key: str, body: bytes = b"") -> bytes:
        request = sign(method, f"{self.server.endpoint}/lake/{key}", body)
        return self.encode(method, f"/lake/{key}", body, dict(request.headers))

    def run(self, streams: Sequence[Iterable[bytes]]) -> Result:
        """Sends each stream of requests on its own connection."""
        latencies: list[float] = []
        clocks = lambda: (time.monotonic(), measure.cpu_seconds(self.store.pid), time.process_time())
        with selectors.DefaultSelector() as selector, contextlib.ExitStack() as connections:
            before = clocks()
            for stream in streams:
                connection = connections.enter_context(socket.create_connection(self.server.address))
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                if next(conversation := converse(connection, stream, latencies), False):
                    selector.register(connection, selectors.EVENT_READ, conversation)
            while selector.get_map():
                for key, _ in selector.select(120) or sys.exit("no response within 120 s"):
                    if not next(key.data, False):
                        selector.unregister(key.fileobj)
            wall, server, client = ((end - start) / len(latencies) for start, end in zip(before, clocks()))
        return Result(
            1 / wall, statistics.median(latencies), f"CPU per request: server {server * 1e6:.0f} µs, client {client * 1e6:.0f} µs"
        )


@contextlib.contextmanager
def serve(options: Options) -> Iterator[Bench]:
    with stores.store(options, disks=6) as store:
        yield Bench(store)


class PlannedTable(warehouse.Table):
    """A table with prepared requests for a chain of commits, and for the uploads of their files."""

    def __init__(self, bench: Bench, name: str, count: int) -> None:
        created = bench.lake.create_table(name, properties={"write.metadata.previous-versions-max": str(SNAPSHOTS_KEPT)})
        super().__init__(bench.lake, name, created.loaded)
        self.bench = bench
        self.uploads: list[bytes] = []
        self.commits = [bench.catalog_request(self.path, self.plan_commit()) for _ in range(count)]

    def write(self, name: str, content: bytes) -> str:
        self.uploads.append(self.bench.object_request("PUT", self.folder + name, content))
        return f"{self.location}/{name}"

    def plan_commit(self) -> object:
        change, kept = self.stage(1, replace=True), self.metadata.setdefault("snapshots", [])
        kept.append(change["updates"][0]["snapshot"])
        self.metadata.update({"current-snapshot-id": kept[-1]["snapshot-id"], "last-sequence-number": kept[-1]["sequence-number"]})
        if len(kept) > SNAPSHOTS_KEPT:
            change["updates"].append({"action": "remove-snapshots", "snapshot-ids": [kept.pop(0)["snapshot-id"]]})
        return change

    def stored_size(self) -> int:
        return len(self.read(self.warehouse.load(self.name).loaded["metadata-location"]))

    def pad(self) -> None:
        padding = {"action": "set-properties", "updates": {"padding": "x" * (METADATA_SIZE - self.stored_size())}}
        self.warehouse.call("POST", self.path, {"requirements": [], "updates": [padding]})


def row(name: str, figure: str, notes: str, target: str = "", is_met: bool = True) -> bool:
    print_row(name, figure, target if is_met else f"{target} (missed)", notes)
    return is_met


def rate_row(name: str, result: Result, target: int = 0) -> bool:
    return row(name, f"{result.rate:,.0f}/s", result.costs, f"{target:,}/s" if target else "", target <= result.rate)


def rates(options: Options) -> Iterator[bool]:
    with serve(options) as bench:
        timed = lambda requests: bench.run([repeated([request], options.seconds) for request in requests])
        tables = [PlannedTable(bench, f"db.t{number}", SNAPSHOTS_KEPT + options.commits) for number in range(CONNECTIONS)]
        bench.run([table.uploads + table.commits[:SNAPSHOTS_KEPT] for table in tables])
        for table in tables:
            table.pad()
        commits = bench.run([table.commits[SNAPSHOTS_KEPT:] for table in tables])
        assert all(bench.lake.load(table.name).snapshot["snapshot-id"] == table.snapshot["snapshot-id"] for table in tables)
        size = tables[0].stored_size()
        yield rate_row(f"commit, {size:,} bytes of metadata", commits, 500)
        yield rate_row("PUT of that size", timed(bench.object_request("PUT", table.name, os.urandom(size)) for table in tables))
        # The server flushes these writes some seconds later. That work must not count as the cost of reads.
        time.sleep(10)
        yield rate_row("load", timed(bench.catalog_request(table.path) for table in tables), 3000)
        yield rate_row("load with credentials", timed(bench.catalog_request(table.path, None, warehouse.VENDED) for table in tables), 3000)
        yield rate_row("GET of that size", timed(bench.object_request("GET", table.name) for table in tables))


def fill(bench: Bench, count: int) -> dict[str, Iterator[bytes]]:
    """Creates tables, and returns endless requests for all of them and for all pages, in random order."""
    path, names = "namespaces/db/tables", [f"t{number:07}" for number in range(count)]
    creations = (bench.catalog_request(path, {"name": name, "schema": warehouse.SCHEMA}) for name in names)
    rate_row(f"creation of {count:,} tables", bench.run([creations] * CONNECTIONS))
    pages, listed, token = [], [], ""
    while token is not None:
        page = bench.lake.call("GET", path, pageSize=PAGE_SIZE, pageToken=token)
        if len(page["identifiers"]) == PAGE_SIZE:
            pages.append(f"{path}?pageSize={PAGE_SIZE}&pageToken={quote(token, safe='')}")
        listed += [identifier["name"] for identifier in page["identifiers"]]
        token = page.get("next-page-token")
    assert listed == names
    loads = random.Random(1).sample([f"{path}/{name}" for name in names], count)
    random.Random(1).shuffle(pages)
    paths = {f"load of {FEW_TABLES} tables in turn": loads[:FEW_TABLES], ALL_TABLES: loads, "page": pages}
    return {name: map(bench.catalog_request, itertools.cycle(chosen)) for name, chosen in paths.items()}


def scale(options: Options) -> Iterator[bool]:
    with serve(options) as small, serve(options) as large:
        requests = {small: fill(small, FEW_TABLES), large: fill(large, options.tables)}
        for name in requests[small]:
            # One pass brings the metadata into the kernel's cache. Otherwise the ratio would depend on the disk.
            large.run([itertools.islice(requests[large][name], options.tables if name == ALL_TABLES else FEW_TABLES)] * 8)
            # The servers take many short turns, because the placement of threads changes the latency by half.
            turn = lambda bench: bench.run([repeated(requests[bench][name], options.seconds / 30)]).median_seconds
            turns = [(turn(small), turn(large)) for _ in range(50)]
            low, ratio, high = statistics.quantiles(many / few for few, many in turns)
            few, many = map(statistics.median, zip(*turns))
            notes = f"quartiles {low:.2f} and {high:.2f}; {many * 1e6:.0f} µs, against {few * 1e6:.0f} µs with {FEW_TABLES} tables"
            yield row(name, f"{ratio:.2f} times", notes, "1.5 times", ratio <= 1.5)


def large_table(bench: Bench, files: int) -> tuple[warehouse.Table, float]:
    """Returns a table with `files` committed files, and the duration of its commits."""
    # The load generator does not name its objects like an Iceberg writer.
    table, seconds = bench.lake.create_table("db.large", properties={"stonecrop.sweep.enabled": "all"}), 0.0
    bench.store.load("put", 1, files, bucket="lake", prefix=f"{table.folder}data", concurrency=256)
    for first in range(0, files, FILES_PER_COMMIT):
        numbers = range(first, min(first + FILES_PER_COMMIT, files))
        change = table.stage_files([f"{table.location}/data/{number:08}" for number in numbers])
        started = time.monotonic()
        table.commit(change)
        seconds += time.monotonic() - started
    return table, seconds


def fork(options: Options) -> Iterator[bool]:
    with serve(options) as bench:
        bench.lake.create_table("db.queried").append(*range(1000))
        _, seconds = large_table(bench, options.files)
        yield row("files verified by commits", f"{options.files / seconds:,.0f}/s", f"{FILES_PER_COMMIT:,} files per commit")

        with warehouse.duckdb_session(bench.server) as session:
            started = time.monotonic()
            assert send(bench.server, "POST", "/lake?stonecrop-fork&to=fork").status < 300
            forked = time.monotonic() - started
            warehouse.attach(session, bench.server, "fork")
            assert session.sql("SELECT sum(amount) FROM lake.db.queried").fetchall() == [(sum(range(1000)),)]
            seconds = time.monotonic() - started
        name = f"fork of {options.files:,} files, and a query"
        yield row(name, f"{seconds:.3f} s", f"the fork alone: {forked:.3f} s", "1 s", seconds <= 1)


def maintain(bench: Bench, name: str) -> Iterator[bool]:
    memory, watch = bench.store.reset_peak(), Stopwatch(bench.store.pid)
    status = bench.lake.call("POST", "maintenance/runs", {"orphanAgeSeconds": 0})
    while status["queued"] or status["running"]:
        time.sleep(0.1)
        status = bench.lake.call("GET", "maintenance")
    used, growth, run = watch.read(), bench.store.peak_mib() - memory, status["lastRun"]
    assert not run["failedTables"], run
    notes = f"{run['deletedFiles']:,} files deleted; server CPU {used.cpu_seconds:.1f} s"
    yield row(name, f"{used.seconds:.1f} s", notes, "60 s", used.seconds <= 60)
    yield row("growth of the server's peak memory", f"{growth:.0f} MiB", f"from {memory:.0f} MiB", "256 MiB", growth <= 256)


def sweep(options: Options) -> Iterator[bool]:
    with serve(options) as bench:
        table, _ = large_table(bench, options.files)
        yield from maintain(bench, f"sweep of {options.files:,} referenced files")
        change = table.stage(7, replace=True)
        change["updates"].append({"action": "set-properties", "updates": {"history.expire.max-snapshot-age-ms": "0"}})
        table.commit(change)
        yield from maintain(bench, f"sweep of {options.files:,} unreferenced files")
        assert options.files < bench.lake.call("GET", "maintenance")["lastRun"]["deletedFiles"]
        assert bench.store.s3.list_objects_v2(Bucket="lake", Prefix=f"{table.folder}data/")["KeyCount"] == 1
        assert bench.lake.load(table.name).amounts() == [7]


def metadata(options: Options) -> Iterator[bool]:
    with serve(options) as bench:
        store, s3 = bench.store, bench.store.s3
        s3.create_bucket(Bucket="photos")
        store.load("put", 1, options.files, bucket="photos", concurrency=256)
        memory, watch = store.reset_peak(), Stopwatch(store.pid)
        journal, inventory = {"RecordExpiration": {"Expiration": "DISABLED"}}, {"ConfigurationState": "ENABLED"}
        wanted = {"JournalTableConfiguration": journal, "InventoryTableConfiguration": inventory}
        s3.create_bucket_metadata_configuration(Bucket="photos", MetadataConfiguration=wanted)
        lake = warehouse.Warehouse(bench.server, s3.list_buckets(Prefix="tables-")["Buckets"][0]["Name"])
        stonecrop.wait_until(lambda: lake.load("b_photos.inventory").snapshot, 3600)
        used, growth = watch.read(), store.peak_mib() - memory
        size = sum(file["Size"] for file in s3.list_objects_v2(Bucket=lake.bucket)["Contents"]) / measure.MIB
        notes = f"server CPU {used.cpu_seconds:.1f} s; peak memory +{growth:.0f} MiB; {size:.1f} MiB of files"
        yield row(f"first inventory of {options.files:,} objects", f"{used.seconds:.1f} s", notes, "60 s", used.seconds <= 60)
        with warehouse.duckdb(bench.server, lake.bucket) as session:
            assert session.sql("SELECT count(*), count(DISTINCT key) FROM lake.b_photos.inventory").fetchall() == [(options.files,) * 2]

        started = time.monotonic()
        s3.put_object(Bucket="photos", Key="new", Body=b"")
        stonecrop.wait_until(lambda: lake.load("b_photos.journal").snapshot, 3600)
        seconds = time.monotonic() - started
        yield row("delay of the journal", f"{seconds:.0f} s", "one PUT, at any point of the interval", "120 s", seconds <= 120)


PARTS = {"rates": rates, "scale": scale, "fork": fork, "sweep": sweep, "metadata": metadata}


def add_options(parser: Parser) -> None:
    parser.add_argument("--only", choices=PARTS, action="append")
    parser.add_number("--seconds", 3.0, "duration of a timed load")
    parser.add_number("--commits", 50, "measured commits per table")
    parser.add_number("--tables", 100_000, "number of tables")
    parser.add_number("--files", 1_000_000, "number of files")


def check_options(parser: Parser, options: Options) -> None:
    if options.tables < FEW_TABLES:
        parser.error(f"--tables must be at least {FEW_TABLES}")


def run(options: Options) -> bool:
    print_head("measurement", "result", "target", "notes")
    return all([is_met for part in options.only or PARTS for is_met in PARTS[part](options)])
