"""Counts the syncs that a request waits for in series, on three nodes whose syncs are slow."""

import statistics
import subprocess
import time

from ...harness.deployment import Failure
from ..rows import Objects
from .testbed import SMALL_SIZE, Figure, Testbed, repeating

SYNC_MS, SYNC_CALLS = 200, "fsync,fdatasync"
SERIAL = Objects("serial", SMALL_SIZE, 9, clients=1)
WRITERS_PER_NODE, READ_SECONDS = 4, 8


class SlowSyncs:
    def __init__(self, testbed: Testbed) -> None:
        self.testbed = testbed
        self.cluster = testbed.start(testbed.deployment(nodes=3, disks=2))
        for node in self.cluster.nodes:
            self.delay_syncs(node)

    def delay_syncs(self, node: int) -> None:
        """Uses the fault injection of strace, which also works for statically linked builds."""
        deployment = self.cluster.deployment
        trace = deployment.root / f"node{node}.trace"
        flags = ["--follow-forks", f"--trace={SYNC_CALLS}", f"--inject={SYNC_CALLS}:delay_enter={SYNC_MS}ms"]
        with open(trace, "wb") as output:
            tracer = subprocess.Popen(["strace", *flags, f"--attach={deployment.processes[node].pid}"], stderr=output)
        self.testbed.cleanup.enter_context(tracer)
        self.testbed.cleanup.callback(tracer.kill)
        has_delayed = lambda: self.cluster.put_small(node) and "DELAYED" in trace.read_text()
        deployment.wait_for("a delayed sync", lambda: tracer.poll() is not None or has_delayed())
        if tracer.poll() is not None:
            raise Failure(f"strace exited: {trace.read_text()[-500:]}")

    def put(self) -> Figure:
        return syncs(*(self.cluster.load("put", SERIAL, node)["p50_milliseconds"] for node in self.cluster.leader_first()[:2]))

    def head_beside_writers(self) -> Figure:
        cluster = self.cluster
        leader, *followers = cluster.leader_first()
        with repeating(cluster.put_small, cluster.nodes * WRITERS_PER_NODE, 0.01):
            time.sleep(1)
            with repeating(cluster.head_small, [leader], 0.3) as near, repeating(cluster.head_small, followers, 0.3) as far:
                time.sleep(READ_SECONDS)
        return syncs(1000 * statistics.median(near), 1000 * statistics.median(far))


def syncs(leader_ms: float, follower_ms: float) -> Figure:
    counts = {"at the leader": leader_ms / SYNC_MS, "at a follower": follower_ms / SYNC_MS}
    return Figure(max(counts.values()), counts)
