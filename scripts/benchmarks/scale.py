"""Measures requests, starts and garbage collection as one bucket grows.

A single node with one disk is stopped, filled directly in its metadata (benches/benches/fill.rs), and started again for
each count. The objects have inline bodies of 32 bytes. Requests use random keys of the whole bucket. Their cost is the
CPU time of the server, and their latency is the median that the Python client sees. PUTs overwrite objects after a
snapshot, and the diff lists those changes. Garbage collection is timed from the deletion of that snapshot.
"""

import concurrent.futures
import json
import os
import random
import statistics
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable

from support.measure import MIB
from support.stonecrop import ROOT

from .harness import stores
from .harness.load import Stopwatch, timed
from .harness.markdown import print_head, print_row
from .harness.options import Options, Parser, positive
from .harness.stores import Store

BUCKET = "scale"
CLIENTS = 8
# One page is listed for this many GETs.
GETS_PER_LIST = 5
COLLECTED = '"garbage collection finished"'
COLLECTION_SECONDS_MAX = 6 * 3600

Row = dict[str, str]


def build_filler() -> str:
    """Compiles the filler and returns its path."""
    command = ["cargo", "bench", "--package=benches", "--bench=fill", "--no-run", "--message-format=json-render-diagnostics"]
    lines = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()
    return next(str(message["executable"]) for message in map(json.loads, lines) if message.get("executable"))


def requests(store: Store, name: str, keys: list[str], request: Callable[[str], object]) -> Row:
    """Makes one request for each key."""
    watch = Stopwatch(store.pid)
    with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
        latencies = list(pool.map(lambda key: timed(request, key), keys))
    cpu = watch.read().cpu_seconds
    return {f"{name}, CPU µs": f"{cpu * 1e6 / len(keys):.0f}", f"{name}, ms": f"{statistics.median(latencies) * 1e3:.1f}"}


def collect_garbage(store: Store) -> Row:
    """Deletes the snapshot, and waits for a whole scan. `reclaim` itself waits only 20 seconds."""
    server = store.server
    finished, watch = server.log().count(COLLECTED), Stopwatch(store.pid)
    store.run("snapshot", "delete", "--yes", BUCKET, "before")
    store.run("reclaim")
    while server.log().count(COLLECTED) == finished:
        if not server.pids() or COLLECTION_SECONDS_MAX < watch.read().seconds:
            raise SystemExit(f"garbage collection did not finish:\n{server.log()[-4000:]}")
        time.sleep(0.1)
    used = watch.read()
    return {"garbage collection, s": f"{used.seconds:.2f}", "garbage collection, CPU s": f"{used.cpu_seconds:.2f}"}


def measure_store(store: Store, count: int, request_count: int) -> Row:
    """Starts the stopped server, whose bucket has `count` objects, measures it and stops it."""
    row = {"start, s": f"{timed(store.start):.2f}"}
    client, chance = store.server.client(signature_version="s3v4"), random.Random(count)

    def keys(wanted: int) -> list[str]:
        return [f"fill/{number:010}" for number in chance.sample(range(count), min(count, max(1, wanted)))]

    def list_after(key: str) -> None:
        # boto3 would take many times longer to parse a page than the server takes to produce it.
        with urllib.request.urlopen(client.generate_presigned_url("list_objects_v2", {"Bucket": BUCKET, "StartAfter": key})) as response:
            response.read()

    row |= requests(store, "GET", keys(request_count), lambda key: client.get_object(Bucket=BUCKET, Key=key)["Body"].read())
    row |= requests(store, "LIST of 1000", keys(request_count // GETS_PER_LIST), list_after)
    # Only the snapshot will reference the shards of this object, so garbage collection has something to find.
    client.put_object(Bucket=BUCKET, Key="garbage", Body=os.urandom(MIB))
    row["snapshot, ms"] = f"{timed(lambda: store.run('snapshot', 'create', BUCKET, '--name', 'before')) * 1e3:.0f}"
    client.delete_object(Bucket=BUCKET, Key="garbage")
    changed = keys(request_count)
    row |= requests(store, "PUT", changed, lambda key: client.put_object(Bucket=BUCKET, Key=key, Body=os.urandom(32)))
    started = time.monotonic()
    differences = store.run("diff", "--changes", f"s3://{BUCKET}--at-before", f"s3://{BUCKET}", code=1)
    row["diff of the PUTs, ms"] = f"{(time.monotonic() - started) * 1e3:.0f}"
    if differences.count("fill/") != len(changed):
        raise SystemExit(f"the diff has {differences.count('fill/')} of {len(changed)} changes")
    row |= collect_garbage(store)
    row["peak memory, MiB"] = f"{store.peak_mib():.0f}"
    row["metadata, MiB"] = f"{store.metric('metadata_bytes') / MIB:.0f}"
    store.server.stop()
    return row


def add_options(parser: Parser) -> None:
    parser.add_argument("--counts", type=positive(int), nargs="+", default=[10**6, 10**7, 10**8], help="numbers of objects")
    parser.add_number("--requests", 5000, "number of GETs, and of PUTs, at each count")
    parser.add_argument("--filler", help="the compiled benchmark target `fill` (default: compile it)")


def run(options: Options) -> bool:
    filler = options.filler or build_filler()
    rows: dict[int, Row] = {}
    # The end of garbage collection is logged at the level `info`.
    with stores.store(options, log="info") as store:
        store.s3.create_bucket(Bucket=BUCKET)
        store.server.stop()
        for count in sorted(set(options.counts)):
            subprocess.run([filler, BUCKET, str(max(rows, default=0)), str(count), *store.server.disks], check=True)
            rows[count] = measure_store(store, count, options.requests)
            print(f"{count} objects: {rows[count]}", file=sys.stderr, flush=True)
    print_head("objects", *(f"{count:,}" for count in rows))
    for name in rows[min(rows)]:
        print_row(name, *(row[name] for row in rows.values()))
    return True
