"""Counts the round trips of small requests on three distant nodes."""

import statistics

from ...harness.deployment import Failure
from ...harness.load import timed
from ..rows import Objects
from .router import Router
from .testbed import SMALL_SIZE, Figure, Testbed, in_threads

ROUND_TRIP_MS = 100
SERIAL_PUTS = 15
WRITTEN = Objects("written", SMALL_SIZE, 120, clients=8)
READ = Objects("read", SMALL_SIZE, 40, clients=8)


class Latency:
    def __init__(self, testbed: Testbed) -> None:
        deployment = testbed.deployment(nodes=3, disks=2)
        router = Router(deployment, testbed.cleanup)
        self.cluster = testbed.start(deployment)
        router.round_trip_seconds = ROUND_TRIP_MS / 1000
        # This load also lets TCP and the server adapt to the delay.
        self.round_trips("put", READ, self.cluster.nodes)
        self.nodes = self.cluster.leader_first()

    def put_at_leader(self) -> Figure:
        return self.serial_puts(self.nodes[0])

    def put_at_follower(self) -> Figure:
        return self.serial_puts(self.nodes[1])

    def concurrent_puts(self) -> Figure:
        return self.at_all_nodes("put", WRITTEN, passes=1)

    def concurrent_gets(self) -> Figure:
        return self.at_all_nodes("get", READ, passes=6)

    def serial_puts(self, node: int) -> Figure:
        """Returns the minimum, which a busy machine distorts least."""
        trips = [1000 * timed(self.cluster.put_small, node) / ROUND_TRIP_MS for _ in range(SERIAL_PUTS)]
        self.check_leader()
        return Figure(min(trips), {"at the median": statistics.median(trips)})

    def at_all_nodes(self, operation: str, objects: Objects, passes: int) -> Figure:
        leader, *followers = self.round_trips(operation, objects, self.nodes, passes)
        self.check_leader()
        return Figure(statistics.mean(followers), {"at the leader": leader, "at the slower follower": max(followers)})

    def round_trips(self, operation: str, objects: Objects, nodes: list[int], passes: int = 1) -> list[float]:
        """Loads the nodes concurrently, and returns the median of each."""
        reports = in_threads(lambda node: self.cluster.load(operation, objects, node, passes), nodes)
        return [report["p50_milliseconds"] / ROUND_TRIP_MS for report in reports]

    def check_leader(self) -> None:
        before, self.nodes = self.nodes, self.cluster.leader_first()
        if before != self.nodes:
            raise Failure("the leader changed during the measurement")
