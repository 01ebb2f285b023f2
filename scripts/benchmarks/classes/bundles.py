"""Benchmarks of small objects in bundles, against a release that keeps them in the metadata."""

import contextlib
import random
import time
from collections.abc import Iterator, Sequence

from support.measure import KIB

from ..harness import stores
from ..harness.load import BUCKET, Stopwatch, load
from ..harness.rounds import alternate, in_turns
from .testbed import Bench, Figure, Store, median_ratio

NODES = 4
DISKS = 4
SIZE = 4 * KIB
CLIENTS = 16
# The parts of one load, in which two clusters take turns.
TURNS = 4
PACKING_SECONDS = 0.6
# The time after which a node has returned the metadata space of packed bodies.
SETTLING_SECONDS = 6


class Nodes:
    """A cluster whose first node has the bucket `BUCKET`."""

    def __init__(self, nodes: Sequence[stores.Store]) -> None:
        self.nodes, self.first = nodes, Store(nodes[0].server)

    def cost(self, operation: str, count: int, prefix: str, size: int = SIZE) -> float:
        """Sends a load to the last node. Returns the CPU time of all nodes, including that of packing."""
        watch = Stopwatch(*(node.pid for node in self.nodes))
        load(self.nodes[-1].server.endpoint, operation, size=size, count=count, prefix=prefix, concurrency=CLIENTS)
        # Both releases pause equally long. The packer finishes in that time.
        time.sleep(PACKING_SECONDS)
        cost = watch.read().cpu_seconds
        if 256 * size <= (self.first.info().get("small_objects") or {}).get("waiting_bytes", 0):
            raise SystemExit(f"the packer has not finished {PACKING_SECONDS} s after the load")
        return cost

    def raw_bytes(self) -> float:
        """Returns the live bytes of all shards, and the size of the metadata on all mirrors, without the logs."""
        time.sleep(SETTLING_SECONDS)
        metrics = [node.server.metrics() for node in self.nodes]
        return sum(found["stonecrop_disk_shard_bytes"] + 3 * found["stonecrop_metadata_bytes"] for found in metrics)


@contextlib.contextmanager
def cluster(bench: Bench, binary: str | None) -> Iterator[Nodes]:
    """Runs a new cluster with the code 8+4."""
    with stores.nodes(bench.options, NODES, DISKS, "8+4", binary) as nodes:
        yield Nodes(nodes)


def bundles(bench: Bench) -> Iterator[Figure]:
    """PUT and GET of 4 KiB on four nodes against an older release, and the space of small objects"""
    count = bench.scaled(2560, 256)
    costs: dict[str, list[tuple[float, float]]] = {"PUT": [], "first GET": [], "repeated GET": []}
    for number in range(bench.options.rounds):
        binaries = in_turns(number, [bench.options.older, None])
        with cluster(bench, binaries[0]) as first, cluster(bench, binaries[1]) as second:
            for name, rounds in costs.items():
                older, newer = in_turns(number, costs_in_turns(first, second, name.split()[-1].lower(), count))
                rounds.append((newer, older))
    for (name, rounds), bound in zip(costs.items(), (1.1, 2.1, 1.1), strict=True):
        yield median_ratio(f"{name} / older release: CPU time", rounds, "µs a request", "<=", bound)
    yield from space(bench)


def costs_in_turns(first: Nodes, second: Nodes, operation: str, count: int) -> tuple[float, float]:
    """Returns the CPU time of a request in each cluster, in microseconds."""
    sums = [0.0, 0.0]
    for turn in range(TURNS):
        loads = [lambda nodes=nodes, turn=turn: nodes.cost(operation, count, f"turn-{turn}") for nodes in (first, second)]
        sums = [total + cost for total, cost in zip(sums, alternate(turn, *loads), strict=True)]
    return 1e6 * sums[0] / (TURNS * count), 1e6 * sums[1] / (TURNS * count)


def space(bench: Bench) -> Iterator[Figure]:
    count, size = bench.scaled(16384, 512), 8 * KIB
    with cluster(bench, None) as nodes:
        empty = nodes.raw_bytes()
        nodes.cost("put", count, "load", size)
        yield Figure("raw bytes per byte, 8 KiB", (nodes.raw_bytes() - empty) / (count * size), "<=", 2.5)
        keys = [{"Key": f"load/{number:08}"} for number in random.Random(1).sample(range(count), count // 2)]
        for start in range(0, len(keys), 1000):
            nodes.first.s3.delete_objects(Bucket=BUCKET, Delete={"Objects": keys[start : start + 1000]})
        nodes.first.run("reclaim")
        yield Figure("the same after deleting half", (nodes.raw_bytes() - empty) / (count // 2 * size), "<=", 3.0)
