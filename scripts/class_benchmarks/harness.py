"""The servers, options and results that all benchmarks of storage classes use."""

import contextlib
import dataclasses
import json
import os
import pathlib
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

from support import measure
from support.mounts import CAN_MOUNT, MountedServer
from support.stonecrop import Server, admin, wait_until
from support.two_sites import commands

# The default bucket of `stonecrop bench`.
BUCKET = "stonecrop-bench"
REWRITE_SECONDS_MAX = 600
POLL_SECONDS = 0.25

T = TypeVar("T")


@dataclasses.dataclass(frozen=True)
class Figure:
    """A measured value and its bound."""

    name: str
    value: float
    relation: str
    bound: float
    detail: str = ""

    @property
    def is_met(self) -> bool:
        return {"<=": self.value <= self.bound, ">=": self.value >= self.bound, "=": self.value == self.bound}[self.relation]


class Store:
    """A running server with the bucket `BUCKET`."""

    def __init__(self, server: Server) -> None:
        self.server, self.s3 = server, server.client()
        self.run = commands(server.root / "user", server.endpoint)
        self.run.environment["STONECROP_ADMIN_URL"] = f"http://127.0.0.1:{server.admin_port}"
        self.s3.create_bucket(Bucket=BUCKET)

    @property
    def pid(self) -> int:
        return self.server.process.pid

    def load(self, operation: str, size: int, count: int, *flags: object, prefix: str = "load") -> dict[str, float]:
        """Runs `stonecrop bench`. Adds `rate` in operations per second, and the server's `cpu_seconds`, to its report."""
        before = measure.cpu_seconds(self.pid)
        report = measure.load(self.server.endpoint, operation, "--size", size, "--count", count, "--prefix", prefix, *flags)
        # A short load can end within one clock tick.
        cpu_seconds = max(measure.cpu_seconds(self.pid) - before, 1 / measure.TICKS)
        return report | {"rate": report["operations"] / report["seconds"], "cpu_seconds": cpu_seconds}

    def get(self, key: str, **arguments: str) -> bytes:
        return self.s3.get_object(Bucket=BUCKET, Key=key, **arguments)["Body"].read()

    def set_class(self, *flags: str, name: str = "STANDARD") -> None:
        self.run("admin", "class", "set", name, *flags, "--yes")

    def progress(self) -> dict[str, Any]:
        """Returns the state of the rewrite. Unlike `class list`, `info` does not start a count of the write index."""
        # The exit code reflects the health status.
        return json.loads(admin(self.server.admin_port, "info", "--json").stdout)["rewrite"]

    def await_rewrite(self, seconds: float = REWRITE_SECONDS_MAX) -> bool:
        """Returns whether the rewrite finishes within `seconds`."""
        deadline = time.monotonic() + seconds
        while not self.progress()["finished"]:
            if deadline <= time.monotonic():
                return False
            time.sleep(POLL_SECONDS)
        return True

    def finish_rewrite(self) -> None:
        if not self.await_rewrite():
            raise SystemExit(f"the rewrite did not finish within {REWRITE_SECONDS_MAX} s: {self.progress()}")

    def rewrite(self, profile: str) -> None:
        self.set_class("--erasure", profile)
        self.finish_rewrite()

    def metric(self, name: str) -> float:
        """Returns the sum of a metric's series. A counter is absent until its first increment."""
        return self.server.metrics().get(f"stonecrop_{name}", 0)

    def shard_bytes(self) -> float:
        """Returns the live bytes of all disks, once the shards that follow a write's acknowledgement are placed."""
        wait_until(self.server.repair_queue_is_empty, what="an empty repair queue")
        return self.server.metrics()["stonecrop_disk_shard_bytes"]

    def io_bytes(self, field: str) -> int:
        """Returns the bytes that the process has read (`rchar`) or written (`wchar`), also those of metadata."""
        lines = pathlib.Path(f"/proc/{self.pid}/io").read_text().splitlines()
        return int(dict(line.split(": ") for line in lines)[field])

    def disk_paths(self) -> list[pathlib.Path]:
        """Returns the storage directories as the server's mount namespace has them."""
        return [pathlib.Path(f"/proc/{self.pid}/root{disk}") for disk in self.server.disks]

    def used_bytes(self) -> int:
        """Returns the used space of all disks, each of which must be a file system of its own."""
        return sum((space.f_blocks - space.f_bfree) * space.f_frsize for space in map(os.statvfs, self.disk_paths()))


@dataclasses.dataclass(frozen=True)
class Bench:
    """The options of a run."""

    is_quick: bool
    older: str | None
    rounds: int
    awaits_sweep: bool
    directory: str | None

    def scaled(self, full: int, quick: int) -> int:
        return quick if self.is_quick else full

    @contextlib.contextmanager
    def root(self) -> Iterator[pathlib.Path]:
        with tempfile.TemporaryDirectory(prefix="stonecrop-bench-", dir=self.directory) as directory:
            yield pathlib.Path(directory).resolve()

    @contextlib.contextmanager
    def store(self, profile: str, disks: int = 6, binary: str | None = None) -> Iterator[Store]:
        """Runs a new store whose disks are directories."""
        with self.root() as root:
            server = Server(root, disks=disks, flags=server_flags(profile), binary=binary)
            try:
                yield Store(server.start())
            finally:
                server.kill()

    @contextlib.contextmanager
    def mounted_store(self, profile: str, disk_size: int, disks: int = 6, spares: int = 0) -> Iterator[Store]:
        """Runs a new store on tmpfs mounts of `disk_size` bytes. The `spares` further mounts are not in use yet."""
        if not CAN_MOUNT:
            raise SystemExit("this benchmark mounts small file systems, but `unshare --mount` fails on this machine")
        with self.root() as root:
            server = MountedServer(root, mount_options=f"size={disk_size}", disks=disks + spares, flags=server_flags(profile))
            del server.disks[disks:]
            try:
                yield Store(server.start())
            finally:
                server.end()


def server_flags(profile: str) -> list[str]:
    return ["--log", "warn", "--erasure", profile]


def ratio(name: str, values: tuple[float, float], unit: str, relation: str, bound: float) -> Figure:
    """Returns the figure for a measured value divided by its reference."""
    measured, reference = values
    return Figure(name, measured / reference, relation, bound, f"{measured:.5g} / {reference:.5g} {unit}")


def median_ratio(name: str, rounds: list[tuple[float, float]], unit: str, relation: str, bound: float) -> Figure:
    """Returns the figure for the median of the rounds' ratios. Its details are the medians of both values, and the range."""
    ratios = [measured / reference for measured, reference in rounds]
    measured, reference = map(statistics.median, zip(*rounds, strict=True))
    detail = f"{measured:.5g} and {reference:.5g} {unit}; rounds {min(ratios):.2f} to {max(ratios):.2f}"
    return Figure(name, statistics.median(ratios), relation, bound, detail)


def alternate(number: int, measured: Callable[[], T], reference: Callable[[], T]) -> tuple[T, T]:
    """Returns the results of both functions. The `number` of the round decides which of them runs first."""
    if number % 2:
        return measured(), reference()
    first = reference()
    return measured(), first
