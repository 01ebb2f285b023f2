"""Measures how long the clients of the other nodes wait when the leader of three nodes stops or crashes."""

import signal
import statistics
import time

from .testbed import Figure, Testbed, repeating

REPETITIONS = 3


class Handover:
    def __init__(self, testbed: Testbed) -> None:
        self.cluster = testbed.start(testbed.deployment(nodes=3, disks=2))

    def relative_pause(self) -> Figure:
        stop = statistics.median(self.pause_seconds(signal.SIGTERM) for _ in range(REPETITIONS))
        crash = statistics.median(self.pause_seconds(signal.SIGKILL) for _ in range(REPETITIONS))
        return Figure(stop / crash, {"s after SIGTERM": stop, "s after SIGKILL": crash})

    def pause_seconds(self, stop_signal: signal.Signals) -> float:
        """Returns the latency of the slowest request. The requests that wait for a new leader are awaited."""
        cluster = self.cluster
        leader, *followers = cluster.leader_first()
        with repeating(cluster.head_small, followers, 0.04) as reads, repeating(cluster.put_small, followers, 0.04) as writes:
            time.sleep(0.3)
            cluster.stop_node(leader, stop_signal)
            time.sleep(1)
        cluster.start_node(leader)
        # The other nodes need time to reconnect.
        time.sleep(2)
        return max(reads + writes)
