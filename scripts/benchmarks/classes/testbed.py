"""The servers, options and results that all benchmarks of storage classes use."""

import contextlib
import dataclasses
import os
import pathlib
import statistics
import time
from collections.abc import Iterator
from typing import Any

from support.stonecrop import Server, wait_until

from ..harness import stores, usage
from ..harness.load import BUCKET
from ..harness.options import Options

REWRITE_SECONDS_MAX = 600
POLL_SECONDS = 0.25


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


class Store(stores.Store):
    """A running server with the bucket `BUCKET`."""

    def __init__(self, server: Server) -> None:
        super().__init__(server)
        self.s3.create_bucket(Bucket=BUCKET)

    def get(self, key: str, **arguments: str) -> bytes:
        return self.s3.get_object(Bucket=BUCKET, Key=key, **arguments)["Body"].read()

    def set_class(self, *flags: str, name: str = "STANDARD") -> None:
        self.run("admin", "class", "set", name, *flags, "--yes")

    def progress(self) -> dict[str, Any]:
        """Returns the state of the rewrite. Unlike `class list`, `info` does not start a count of the write index."""
        return self.info()["rewrite"]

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

    def shard_bytes(self) -> float:
        """Returns the live bytes of all disks, once the shards that follow a write's acknowledgement are placed."""
        wait_until(self.server.repair_queue_is_empty, what="an empty repair queue")
        return self.server.metrics()["stonecrop_disk_shard_bytes"]

    def io_bytes(self, field: str) -> int:
        """Returns the bytes that the process has read (`rchar`) or written (`wchar`), also those of metadata."""
        return usage.io_counter(self.pid, field)

    def disk_paths(self) -> list[pathlib.Path]:
        """Returns the storage directories as the server's mount namespace has them."""
        return [pathlib.Path(f"/proc/{self.pid}/root{disk}") for disk in self.server.disks]

    def used_bytes(self) -> int:
        """Returns the used space of all disks, each of which must be a file system of its own."""
        return sum((space.f_blocks - space.f_bfree) * space.f_frsize for space in map(os.statvfs, self.disk_paths()))


@dataclasses.dataclass(frozen=True)
class Bench:
    """The options of a run."""

    options: Options

    def scaled(self, full: int, quick: int) -> int:
        return quick if self.options.quick else full

    @contextlib.contextmanager
    def store(self, profile: str, *flags: str, disks: int = 6, binary: str | None = None) -> Iterator[Store]:
        with stores.store(self.options, "--erasure", profile, *flags, disks=disks, binary=binary) as started:
            yield Store(started.server)

    @contextlib.contextmanager
    def mounted_store(self, profile: str, disk_size: int, disks: int = 6, spares: int = 0) -> Iterator[Store]:
        with stores.mounted_store(self.options, "--erasure", profile, disk_size=disk_size, disks=disks, spares=spares) as started:
            yield Store(started.server)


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
