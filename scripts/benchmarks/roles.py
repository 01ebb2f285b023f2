"""Measures how costs grow with the storage nodes, in clusters of real processes on loopback.

`growth` compares two clusters with 3 metadata nodes, which run at the same time: a PUT of 100 bytes, the traffic that it causes on
the storage nodes, and an idle storage node. `rebuild` refills an emptied disk on 6 storage nodes, and on 6 nodes without roles.

Times are CPU times of all nodes, less the idle rate. Each figure is the median of its rounds.
"""

import concurrent.futures
import contextlib
import dataclasses
import statistics
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from support.cluster import Cluster
from support.measure import MIB
from support.stonecrop import wait_until

from .harness import stores, usage
from .harness.load import load
from .harness.markdown import print_head, print_row
from .harness.options import Options, Parser
from .harness.rounds import alternate

METADATA = ["metadata"] * 3
IDLE_SECONDS = 20
PUT_COUNT = 20_000
REBUILD_OBJECTS = 1000
# A PUT that called a storage node would add at least this many bytes to its traffic.
CALL_BYTES_MIN = 10


@dataclasses.dataclass(frozen=True)
class Used:
    """The resources that a cluster has used."""

    seconds: float
    cpu_seconds: float
    storage_cpu_seconds: float
    storage_bytes: float

    def less(self, other: "Used", times: float = 1) -> "Used":
        return Used(*(own - times * theirs for own, theirs in zip(dataclasses.astuple(self), dataclasses.astuple(other))))


class Meter:
    """Measures a running cluster."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.pids = cluster, cluster.refresh()
        self.storage = [node for node in cluster.nodes if node not in cluster.metadata_nodes]

    def traffic(self) -> float:
        names = ("stonecrop_node_sent_bytes_total", "stonecrop_node_received_bytes_total")
        return sum(metrics[name] for metrics in map(self.cluster.metrics, self.storage) for name in names)

    def clocks(self) -> Used:
        times = {node: usage.cpu_seconds(pid) for node, pid in self.pids.items()}
        return Used(time.monotonic(), sum(times.values()), sum(times[node] for node in self.storage), 0)

    def during(self, work: Callable[[], object]) -> Used:
        """Runs `work`. The CPU times omit the requests for the metrics."""
        traffic, start = self.traffic(), self.clocks()
        work()
        used = self.clocks().less(start)
        return dataclasses.replace(used, storage_bytes=self.traffic() - traffic)

    def idle(self) -> Used:
        return self.during(lambda: time.sleep(IDLE_SECONDS))

    def above(self, idle: Used, work: Callable[[], object]) -> Used:
        used = self.during(work)
        return used.less(idle, used.seconds / idle.seconds)


@contextlib.contextmanager
def running(options: Options, roles: Sequence[str], erasure: str) -> Iterator[Meter]:
    """Runs a cluster with two disks in each node that stores shards."""
    settings = {"STONECROP_LOG": "warn", "STONECROP_CLUSTER_ERASURE": erasure, "STONECROP_CLUSTER_ROLES": " ".join(roles)}
    with stores.scratch(options.directory) as root:
        cluster = Cluster(root / "cluster", loopback=True, settings=settings)
        try:
            cluster.up(len(roles), 2)

            def is_settled() -> bool:
                seen = cluster.overview()
                holders = {disk["node"] for disk in seen["disks"] if disk["slots"]}
                return seen["verdict"]["state"] == "healthy" and not seen["slots_moving"] and holders == set(cluster.data_nodes)

            wait_until(is_settled, 300, "a settled cluster")
            load(cluster.endpoints[1], "create-bucket")
            yield Meter(cluster)
        finally:
            cluster.run("down")


def report(name: str, rounds: Sequence[tuple[float, float]], bound: float) -> bool:
    """Prints the figures of the measured cluster and of the reference. Returns whether their ratio is within `bound`."""
    measured, reference = (statistics.median(figures) for figures in zip(*rounds))
    ratio = statistics.median(first / second for first, second in rounds)
    print_row(name, f"{reference:.1f}", f"{measured:.1f}", f"{ratio:.2f}", bound)
    return ratio <= bound


def idle_together(meters: Sequence[Meter]) -> list[Used]:
    with concurrent.futures.ThreadPoolExecutor(len(meters)) as pool:
        return list(pool.map(Meter.idle, meters))


def growth(options: Options) -> bool:
    with running(options, METADATA + ["storage"] * 3, "4+2") as small, running(options, METADATA + ["storage"] * 21, "4+2") as large:
        # The idle rounds come first, because small objects are later packed into bundles. The first round is discarded.
        idle = [idle_together([large, small]) for _ in range(1 + options.rounds)][1:]

        def put(meter: Meter, rest: Used, number: int) -> Used:
            return meter.above(rest, lambda: load(meter.cluster.endpoints[1], "put", count=PUT_COUNT, concurrency=16, size=100, prefix=number))

        # About a minute after their start, the storage nodes call each other in one burst.
        quiet = min(idle, key=lambda pair: pair[0].storage_bytes)
        puts = [alternate(n, partial(put, large, quiet[0], n), partial(put, small, quiet[1], n)) for n in range(options.rounds)]
    per_put = lambda used: used.cpu_seconds * 1e6 / PUT_COUNT
    per_storage = lambda used, meter: used.storage_cpu_seconds * 1e3 / used.seconds / len(meter.storage)
    per_metadata = lambda used: (used.cpu_seconds - used.storage_cpu_seconds) * 1e3 / used.seconds / len(METADATA)
    print_head("", "6 nodes", "24 nodes", "ratio", "bound")
    met = [
        report("PUT of 100 bytes, µs", [(per_put(first), per_put(second)) for first, second in puts], 1.15),
        report("idle storage node, ms per second", [(per_storage(first, large), per_storage(second, small)) for first, second in idle], 1.2),
        # Metadata nodes poll the storage nodes, so this cost may grow as they do.
        report("idle metadata node, ms per second", [(per_metadata(first), per_metadata(second)) for first, second in idle], 21 / 3),
    ]
    traffic = [first.storage_bytes / PUT_COUNT for first, _ in puts]
    print(f"\nBytes that a PUT adds to the traffic of all 21 storage nodes, by round: {', '.join(f'{it:.1f}' for it in traffic)}.")
    print(f"The bound of the first round is {CALL_BYTES_MIN}. Later rounds can include bundles.\n")
    return all(met) and abs(traffic[0]) < CALL_BYTES_MIN


def rebuild_microseconds(meter: Meter, idle: Used) -> float:
    """Empties a disk, and returns the CPU time for each rebuilt shard."""
    cluster, node = meter.cluster, meter.cluster.nodes[-1]
    repaired = lambda: cluster.metrics(node).get("stonecrop_shards_repaired_total", 0)
    cluster.wait_until_whole()
    counts = [repaired()]

    def refill() -> None:
        cluster.run("wipe-disk", node, 1)
        # With 8+4 on 12 disks, each disk has a shard of every object. The requests cost CPU time too, so they are rare.
        while counts[-1] < counts[0] + REBUILD_OBJECTS:
            if 120 < len(counts):
                raise SystemExit(f"{counts[-1] - counts[0]:.0f} of {REBUILD_OBJECTS} shards were rebuilt in two minutes")
            time.sleep(1)
            counts.append(repaired())

    return meter.above(idle, refill).cpu_seconds * 1e6 / REBUILD_OBJECTS


def rebuild(options: Options) -> bool:
    with running(options, ["all"] * 6, "8+4") as plain, running(options, METADATA + ["storage"] * 6, "8+4") as with_roles:
        for meter in (plain, with_roles):
            load(meter.cluster.endpoints[1], "put", count=REBUILD_OBJECTS, concurrency=8, size=MIB)
        works = [partial(rebuild_microseconds, meter, idle) for meter, idle in zip((with_roles, plain), idle_together([with_roles, plain]))]
        rounds = [alternate(number, *works) for number in range(options.rounds)]
    print_head("", "6 nodes without roles", "3 + 6 nodes", "ratio", "bound")
    return report("rebuilt shard of 128 KiB, µs", rounds, 1.2)


def add_options(parser: Parser) -> None:
    parser.add_argument("part", choices=["growth", "rebuild", "all"], nargs="?", default="all")
    parser.add_number("--rounds", 3, "number of rounds")


def run(options: Options) -> bool:
    met = [part(options) for part in (growth, rebuild) if options.part in (part.__name__, "all")]
    return all(met)
