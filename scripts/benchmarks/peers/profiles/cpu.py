"""Measures the CPU time of small requests: in each thread of one node, and summed over twelve nodes."""

import collections
import contextlib
import dataclasses
import os
import pathlib
import time

from ...harness import usage
from ...harness.deployment import Failure
from ..rows import Objects
from .testbed import SMALL_SIZE, Cluster, Figure, Testbed, in_threads

CLIENTS, CLUSTER_PUTS, IDLE_SECONDS = 48, 6000, 4
# This many PUTs include several flushes of the metadata.
WRITTEN = Objects("written", SMALL_SIZE, 24_000, CLIENTS)
READ = Objects("read", SMALL_SIZE, 1000, CLIENTS)
REACTOR, BLOCKING_POOL = "the reactor", "the blocking pool"
REACTOR_THREADS = len(os.sched_getaffinity(0))


class Cpu:
    def __init__(self, testbed: Testbed) -> None:
        self.testbed = testbed
        deployment = testbed.deployment(nodes=1, disks=1)
        # This is the default, except under a CPU quota.
        deployment.environment["TOKIO_WORKER_THREADS"] = str(REACTOR_THREADS)
        self.single = testbed.start(deployment)

    def put_ceiling(self) -> Figure:
        # The blocking pool counts as one thread, because it applies the log entries one after another.
        return ceiling(self.thread_costs("put", WRITTEN, passes=1), parallel={REACTOR})

    def get_ceiling(self) -> Figure:
        self.single.load("put", READ)
        self.single.workload.settle()
        return ceiling(self.thread_costs("get", READ, passes=24), parallel={REACTOR, BLOCKING_POOL})

    def cluster_cost(self) -> Figure:
        one = put_cost(self.testbed.start(self.testbed.deployment(nodes=1, disks=1)))
        twelve = put_cost(self.testbed.start(self.testbed.deployment(nodes=12, disks=1)))
        return Figure(twelve / one, {"µs on one node": one, "µs on 12 nodes": twelve})

    def thread_costs(self, operation: str, objects: Objects, passes: int) -> dict[str, float]:
        """Returns the microseconds per request by the name of the thread or pool."""
        pid = self.single.deployment.processes[1].pid
        before = {thread.id: thread.cpu_us for thread in threads(pid)}
        operations = self.single.load(operation, objects, passes=passes)["operations"]
        self.single.workload.settle()
        costs: dict[str, float] = collections.defaultdict(float)
        for thread in threads(pid):
            costs[thread.name] += (thread.cpu_us - before.get(thread.id, 0)) / operations
        return costs


@dataclasses.dataclass
class Thread:
    id: str
    name: str
    cpu_us: float


def threads(pid: int) -> list[Thread]:
    found = []
    for path in pathlib.Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            nanoseconds = int((path / "schedstat").read_text().split()[0])
            found.append(Thread(path.name, (path / "comm").read_text().split()[0], nanoseconds / 1000))
    # Both pools of Tokio have the same thread name. The reactor starts first, and /proc lists threads in the order of their start.
    for position, thread in enumerate(thread for thread in found if thread.name.startswith("tokio")):
        thread.name = REACTOR if position < REACTOR_THREADS else BLOCKING_POOL
    return found


def ceiling(costs: dict[str, float], parallel: set[str]) -> Figure:
    """Returns the request rate that saturates the busiest serial thread."""
    serial_us, total_us = max(cost for name, cost in costs.items() if name not in parallel), sum(costs.values())
    largest = sorted(costs, key=lambda name: -costs[name])[:5]
    details = {"cores at the ceiling": total_us / serial_us, "µs per request": total_us}
    return Figure(1e6 / serial_us, details | {f"µs in {name}": costs[name] for name in largest})


def put_cost(cluster: Cluster) -> float:
    """Returns the microseconds of all nodes per PUT, without the CPU time that idle nodes use."""
    pids, count = cluster.workload.pids(), len(cluster.nodes)
    objects = Objects("spread", SMALL_SIZE, CLUSTER_PUTS // count, CLIENTS // count)
    at_start = usage.read(pids).cpu_seconds
    time.sleep(IDLE_SECONDS)
    before, begun = usage.read(pids).cpu_seconds, time.monotonic()
    list(in_threads(lambda node: cluster.load("put", objects, node), cluster.nodes))
    seconds = usage.read(pids).cpu_seconds - before - (before - at_start) / IDLE_SECONDS * (time.monotonic() - begun)
    if seconds <= 0:
        raise Failure("the nodes were not idle before the load")
    return seconds * 1e6 / CLUSTER_PUTS
