"""The benchmark of a tier whose store is killed again and again."""

import json
import random
import time
from collections.abc import Iterator

from support.measure import KIB, MIB
from support.stonecrop import ACCESS_KEY, SECRET_KEY, body

from ..harness.load import BUCKET
from .testbed import Bench, Figure, Store

CLASS = "GLACIER_IR"
SIZES = [100 * KIB, MIB, 3 * MIB + 1]
# A sweep keeps unknown objects for two intent epochs of ten minutes.
SWEEP_SECONDS_MAX = 25 * 60


def crash(store: Store, dice: random.Random) -> None:
    """Kills the server while the rewriter is likely to be at work, and starts it again."""
    time.sleep(dice.uniform(0, 0.1))
    store.server.kill()
    store.server.start()


def remote_count(remote: Store) -> int:
    return sum(page["KeyCount"] for page in remote.s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET))


def range_requests(store: Store, key: str, data: bytes) -> float:
    """Returns the number of requests to the tier for a range of 4 KiB."""
    start, before = random.Random(key).randrange(len(data) - 4 * KIB), store.metric("tier_requests_total")
    if store.get(key, Range=f"bytes={start}-{start + 4 * KIB - 1}") != data[start : start + 4 * KIB]:
        raise SystemExit(f"the range at {start} of {key} has wrong bytes")
    return store.metric("tier_requests_total") - before


def sweep_figure(bench: Bench, store: Store, remote: Store, flags: list[str]) -> Figure:
    sweep = lambda: json.loads(store.run("admin", "class", "sweep", *flags, "--json"))["recent"]
    deadline = time.monotonic() + SWEEP_SECONDS_MAX
    while (recent := sweep()) and bench.options.await_sweep and time.monotonic() < deadline:
        time.sleep(30)
    if bench.options.await_sweep or not recent:
        return Figure("objects left at the tier", remote_count(remote), "=", 0)
    detail = f"{recent} are too recent for a sweep; --await-sweep waits for them"
    return Figure("objects left at the tier that no sweep will delete", remote_count(remote) - recent, "=", 0, detail)


def tier(bench: Bench) -> Iterator[Figure]:
    """a tier after 100 kills, `class remove` and `class sweep`"""
    kills, dice, objects = bench.scaled(100, 10), random.Random(1), {}
    with bench.store("2+1", "--quarantine", "0", disks=3) as store, bench.store("1+0", disks=1) as remote:
        credentials = store.server.root / "tier.toml"
        credentials.write_text(f'access_key = "{ACCESS_KEY}"\nsecret_key = "{SECRET_KEY}"\n')
        flags = ["--tier", f"{remote.server.endpoint}/{BUCKET}/tier", "--credentials-file", str(credentials)]
        store.set_class(*flags, name=CLASS)
        # Four fifths of the kills interrupt the way to the tier, and the others the way back.
        for number in range(kills - kills // 5):
            for size in SIZES:
                key = f"{number}-{size}"
                objects[key] = body(size, number)
                store.s3.put_object(Bucket=BUCKET, Key=key, Body=objects[key], StorageClass=CLASS)
            crash(store, dice)
        store.run("admin", "class", "set", CLASS, "--wait")
        # The requests of a probe can fall into one measurement.
        counts = [min(range_requests(store, key, data) for _ in range(2)) for key, data in objects.items()]
        yield Figure("ranges that were not one request", sum(count != 1 for count in counts), "=", 0, f"of {len(counts)}")
        store.run("admin", "class", "remove", CLASS, "--yes")
        for _ in range(kills // 5):
            crash(store, dice)
        store.finish_rewrite()
        yield sweep_figure(bench, store, remote, flags)
        remote.server.kill()
        wrong = sum(store.get(key) != data for key, data in objects.items())
        yield Figure("objects with wrong bytes, without the tier", wrong, "=", 0, f"of {len(objects)}, after {kills} kills")
