"""Benchmarks of the space that a rewrite needs and leaves, and of the bytes that it writes."""

import concurrent.futures
import contextlib
import itertools
import json
import signal
import time
from collections.abc import Callable, Iterator

from botocore.exceptions import ClientError
from support.measure import GIB, KIB, MIB
from support.stonecrop import body, wait_until
from support.two_sites import add_site, digest

from ..harness.load import BUCKET
from .testbed import REWRITE_SECONDS_MAX, Bench, Figure, Store, ratio

PROFILES = ["1+1", "4+2", "8+4", "2+2"]
# The disks that the widest profile needs.
DISKS = 12
# A small file system has this many extents (crates/storage/disk/src/config.rs).
EXTENTS_OF_DISK = 64
KILL_SECONDS = 5


def settled(size: Callable[[], int]) -> int:
    """Returns `size` once it has been constant for two seconds, which lets compaction finish."""
    value, since = size(), time.monotonic()
    while time.monotonic() < since + 2:
        time.sleep(0.2)
        if (now := size()) != value:
            value, since = now, time.monotonic()
    return value


def extent_bytes(store: Store) -> int:
    total = 0
    for extent in (extent for disk in store.disk_paths() for extent in disk.glob("extents/*.extent")):
        with contextlib.suppress(FileNotFoundError):
            total += extent.stat().st_blocks * 512
    return total


def is_replicated(store: Store) -> bool:
    return b"proven" in store.run.start("replicate", "status", BUCKET).communicate()[0]


def fill_with_history(store: Store, versions: list[bytes]) -> list[str]:
    """Takes a snapshot after each of `versions`, most of which overwrite an earlier one. Returns all buckets."""
    for number, version in enumerate(versions):
        store.s3.put_object(Bucket=BUCKET, Key=f"key{number % 7}", Body=version)
        store.run("snapshot", "create", BUCKET, "--name", f"s{number}")
    store.run("fork", BUCKET, "fork")
    return [BUCKET, "fork", *(f"{BUCKET}--at-s{number}" for number in range(len(versions)))]


def fresh_sizes(bench: Bench, profile: str, disk_size: int, bodies: list[bytes]) -> tuple[float, int]:
    """Returns the live shard bytes and the extent bytes of a new store with `bodies`."""
    with bench.mounted_store(profile, disk_size, DISKS) as store:
        for number, data in enumerate(bodies):
            store.s3.put_object(Bucket=BUCKET, Key=f"key{number}", Body=data)
        return store.shard_bytes(), extent_bytes(store)


def profiles(bench: Bench) -> Iterator[Figure]:
    """1+0, 1+1, 4+2, 8+4, 2+2 in turn, with 100 snapshots, a fork, a replica and a paused download"""
    disk_size, scale = bench.scaled(512 * MIB, 256 * MIB), bench.scaled(8, 1)
    sizes = itertools.cycle([20 * KIB, 128 * KIB, 300 * KIB + 1, 1300 * KIB])
    versions = [body(scale * next(sizes), number) for number in range(bench.scaled(100, 12))]
    # The object is larger than the socket buffers and the server's read-ahead together.
    large = body(bench.scaled(64, 32) * MIB)
    fresh = {profile: fresh_sizes(bench, profile, disk_size, [large, *versions]) for profile in PROFILES}
    with bench.mounted_store("1+0", disk_size, DISKS) as store, bench.store("1+0", disks=1) as site:
        store.s3.put_object(Bucket=BUCKET, Key="large", Body=large)
        buckets = fill_with_history(store, versions)
        add_site(store.run, "site", site.server.endpoint)
        store.run("replicate", BUCKET, "site", "--to", "replica")
        wait_until(lambda: is_replicated(store), what="the replication")
        digests, sent = [digest(store.run, bucket) for bucket in buckets], store.server.metrics()["stonecrop_replication_sent_bytes_total"]
        download = store.s3.get_object(Bucket=BUCKET, Key="large")["Body"]
        received = download.read(MIB)
        for profile, (shards, extents) in fresh.items():
            store.rewrite(profile)
            yield ratio(f"{profile}: live shards / fresh store", (store.shard_bytes() / MIB, shards / MIB), "MiB", "<=", 1.01)
            beyond_one = settled(lambda: extent_bytes(store)) - DISKS * disk_size // EXTENTS_OF_DISK
            yield ratio(f"{profile}: extents less one a disk / fresh store", (beyond_one / MIB, extents / MIB), "MiB", "<=", 1.15)
            # Some progress keeps the server from closing the connection as stalled.
            received += download.read(4 * MIB)
        yield Figure("paused downloads with wrong bytes", received + download.read() != large, "=", 0)
        changed = sum(digest(store.run, bucket) != before for bucket, before in zip(buckets, digests))
        yield Figure("changed digests", changed, "=", 0, f"of {len(buckets)} buckets and snapshots")
        wait_until(lambda: is_replicated(store), what="the replication")
        yield Figure("object bytes sent to the site", store.metric("replication_sent_bytes_total") - sent, "=", 0, f"{sent:.0f} before")


def written(bench: Bench) -> Iterator[Figure]:
    """bytes that the server writes during a rewrite, also if it is killed every five seconds"""
    with bench.store("1+0") as store:
        store.load("put", MIB, bench.scaled(1024, 64))
        before = store.io_bytes("wchar")
        store.rewrite("4+2")
        total = store.io_bytes("wchar") - before
        yield ratio("bytes written / new layouts", (total / MIB, store.shard_bytes() / MIB), "MiB", "<=", 1.1)
    with bench.store("1+0") as store:
        count = bench.scaled(2048, 128)
        store.load("put", MIB, count)
        total, kills = -store.io_bytes("wchar"), 0
        # The rate ensures a kill even on a fast machine.
        store.set_class("--erasure", "4+2", "--rate", f"{count // (2 * KILL_SECONDS)}MiB")
        while not store.await_rewrite(KILL_SECONDS):
            if REWRITE_SECONDS_MAX < kills * KILL_SECONDS:
                raise SystemExit(f"the rewrite did not finish despite {kills} restarts: {store.progress()}")
            store.server.process.send_signal(signal.SIGSTOP)
            total, kills = total + store.io_bytes("wchar"), kills + 1
            store.server.kill()
            store.server.start()
        total += store.io_bytes("wchar")
        # The live bytes of the disks would include the orphans of the kills.
        layouts = json.loads(store.run("admin", "class", "list", "--json"))["classes"][0]["pool"]["stored_bytes"]
        yield ratio(f"with {kills} kills: bytes written / new layouts", (total / MIB, layouts / MIB), "MiB", "<=", 1.25)


def peak_figure(store: Store, old: str, new: str) -> Figure:
    before = peak = settled(store.used_bytes)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        rewrite = pool.submit(store.rewrite, new)
        while not rewrite.done():
            peak = max(peak, store.used_bytes())
            time.sleep(0.02)
        rewrite.result()
    larger = max(before, settled(store.used_bytes))
    return ratio(f"{old} to {new}: peak space / larger of before and after", (peak / MIB, larger / MIB), "MiB", "<=", 1.2)


def fill_up(store: Store) -> int:
    """Writes objects of 1 MiB until the store is full, and returns their number."""
    count = 0
    try:
        while True:
            store.s3.put_object(Bucket=BUCKET, Key=f"key{count}", Body=body(MIB, count))
            count += 1
    except ClientError as error:
        if error.response["Error"]["Code"] != "XMinioStorageFull":
            raise
    return count


def peak(bench: Bench) -> Iterator[Figure]:
    """peak space of rewriting 2 GiB on six disks of 1 GiB, and a rewrite from a full disk"""
    disk_size = bench.scaled(GIB, 128 * MIB)
    with bench.mounted_store("1+0", disk_size) as store:
        store.load("put", MIB, 2 * disk_size // MIB)
        # The second change keeps the size, so that any space that is freed late shows.
        for old, new in itertools.pairwise(["1+0", "4+2", "2+1"]):
            yield peak_figure(store, old, new)
    with bench.mounted_store("1+0", disk_size // bench.scaled(2, 1), disks=1, spares=5) as store:
        count = fill_up(store)
        for number in range(2, 7):
            store.run("admin", "disk", "add", "1", str(store.server.root / f"disk{number}"))
        started = time.monotonic()
        store.set_class("--erasure", "4+2")
        is_finished = store.await_rewrite(120)
        detail = f"{count} MiB, {time.monotonic() - started:.0f} s" if is_finished else str(store.progress())
        yield Figure("full first disk: finished rewrites", is_finished, "=", 1, detail)
        wrong = sum(store.get(f"key{number}") != body(MIB, number) for number in range(count))
        yield Figure("full first disk: objects with wrong bytes", wrong, "=", 0)
