"""Benchmarks of small objects in bundles, against a release that keeps them in the metadata."""

import contextlib
import json
import random
import time
from collections.abc import Iterator
from typing import Any

from support import measure
from support.cluster import join_token
from support.measure import KIB
from support.stonecrop import Server, admin, free_port, wait_until

from .harness import BUCKET, Bench, Figure, Store, alternate, median_ratio

NODES = 4
DISKS = 4
SIZE = 4 * KIB
CLIENTS = 16
# The parts of one load, in which two clusters take turns.
TURNS = 4
PACKING_SECONDS = 0.6
# The time after which a node has returned the metadata space of packed bodies.
SETTLING_SECONDS = 6


def overview(server: Server) -> dict[str, Any]:
    return dict(json.loads(admin(server.admin_port, "info", "--json").stdout))


class Nodes:
    """A cluster whose first node has the bucket `BUCKET`."""

    def __init__(self, servers: list[Server]) -> None:
        self.servers, self.first = servers, Store(servers[0])

    def cpu_seconds(self) -> float:
        return sum(measure.cpu_seconds(server.process.pid) for server in self.servers)

    def cost(self, operation: str, count: int, prefix: str, size: int = SIZE) -> float:
        """Sends a load to the last node. Returns the CPU time of all nodes, including that of packing."""
        before = self.cpu_seconds()
        flags = ["--size", size, "--count", count, "--prefix", prefix, "--concurrency", CLIENTS]
        measure.load(self.servers[-1].endpoint, operation, *flags)
        # Both releases pause equally long. The packer finishes in that time.
        time.sleep(PACKING_SECONDS)
        cost = self.cpu_seconds() - before
        if 256 * size <= (overview(self.servers[0]).get("small_objects") or {}).get("waiting_bytes", 0):
            raise SystemExit(f"the packer has not finished {PACKING_SECONDS} s after the load")
        return cost

    def raw_bytes(self) -> float:
        """Returns the live bytes of all shards, and the size of the metadata on all mirrors, without the logs."""
        time.sleep(SETTLING_SECONDS)
        metrics = [server.metrics() for server in self.servers]
        return sum(found["stonecrop_disk_shard_bytes"] + 3 * found["stonecrop_metadata_bytes"] for found in metrics)


@contextlib.contextmanager
def cluster(bench: Bench, binary: str | None) -> Iterator[Nodes]:
    """Runs a new cluster with the code 8+4."""
    servers: list[Server] = []
    with contextlib.ExitStack() as stack:
        address = f"127.0.0.1:{free_port()}"
        flags = ["--node-address", address, "--init", "--erasure", "8+4"]
        for _ in range(NODES):
            servers.append(Server(stack.enter_context(bench.root()), disks=DISKS, flags=["--log", "warn", *flags], binary=binary))
            servers[-1].spawn()
            stack.callback(servers[-1].kill)
            wait_until(lambda: "stonecrop1." in servers[0].output(), what="the join token")
            flags = ["--node-address", f"127.0.0.1:{free_port()}", "--join", address, "--token", join_token(servers[0].output_path)]
        for server in servers:
            server.wait_until_ready()
        is_settled = lambda seen: seen["verdict"]["state"] == "healthy" and seen["slots_moving"] == 0
        wait_until(lambda: is_settled(overview(servers[0])), what="a healthy cluster")
        yield Nodes(servers)


def bundles(bench: Bench) -> Iterator[Figure]:
    """PUT and GET of 4 KiB on four nodes against an older release, and the space of small objects"""
    count = bench.scaled(2560, 256)
    costs: dict[str, list[tuple[float, float]]] = {"PUT": [], "first GET": [], "repeated GET": []}
    for number in range(bench.rounds):
        order = 1 if number % 2 else -1
        binaries = [None, bench.older][::order]
        with cluster(bench, binaries[0]) as first, cluster(bench, binaries[1]) as second:
            for name, rounds in costs.items():
                newer, older = costs_in_turns(first, second, name.split()[-1].lower(), count)[::order]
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
