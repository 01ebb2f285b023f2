"""The profiles, with their rows and goals."""

import dataclasses
from collections.abc import Callable
from typing import Any

from .cpu import Cpu
from .handover import Handover
from .hard_disks import HardDisks
from .latency import Latency
from .slow_syncs import SlowSyncs
from .slow_uploads import SlowUploads
from .testbed import Figure, Testbed

# A count of waits is a latency divided by the injected delay. The server's own work may add this much to a whole number.
PROCESSING_ALLOWANCE = 0.25


@dataclasses.dataclass(frozen=True)
class Goal:
    bound: float
    is_minimum: bool = False
    allowance: float = 0

    def is_met(self, value: float) -> bool:
        return self.bound <= value if self.is_minimum else value <= self.bound + self.allowance

    def __str__(self) -> str:
        return f"{'≥' if self.is_minimum else '≤'} {self.bound:g}" + (f" (+{self.allowance:g})" if self.allowance else "")


@dataclasses.dataclass(frozen=True)
class Row:
    id: str
    title: str
    # A method of the object that the profile's `start` returns.
    measure: Callable[[Any], Figure]
    goal: Goal | None = None
    includes_peers: bool = True


@dataclasses.dataclass(frozen=True)
class Profile:
    """Rows that run in order on the same emulated hardware."""

    start: Callable[[Testbed], object]
    rows: list[Row]
    # Programs, and files by their absolute path.
    prerequisites: tuple[str, ...] = ()


def waits(count: int) -> Goal:
    return Goal(count, allowance=PROCESSING_ALLOWANCE)


def at_least(bound: float) -> Goal:
    return Goal(bound, is_minimum=True)


def stonecrop_row(id: str, title: str, measure: Callable[[Any], Figure], goal: Goal | None = None) -> Row:
    return Row(id, title, measure, goal, includes_peers=False)


PROFILES = {
    "latency": Profile(Latency, [
        Row("trips-leader", "round trips of a 4 KiB PUT, one client, at the leader", Latency.put_at_leader, waits(1)),
        Row("trips-follower", "round trips of a 4 KiB PUT, one client, at a follower", Latency.put_at_follower, waits(2)),
        Row("trips-put-8", "round trips of a 4 KiB PUT, 8 clients per node, at a follower", Latency.concurrent_puts, Goal(3)),
        Row("trips-get-8", "round trips of a 4 KiB GET, 8 clients per node, at a follower", Latency.concurrent_gets, Goal(2.5)),
    ], ("/dev/net/tun", "unshare", "nsenter")),
    "syncs": Profile(SlowSyncs, [
        stonecrop_row("syncs-put", "syncs in series for a 4 KiB PUT", SlowSyncs.put, waits(1)),
        stonecrop_row("syncs-head", "syncs in series for a HEAD beside writers", SlowSyncs.head_beside_writers, waits(0)),
    ], ("strace",)),
    "handover": Profile(Handover, [
        stonecrop_row("handover", "pause when the leader is stopped, relative to a crash", Handover.relative_pause, Goal(0.1)),
    ]),
    "hdd": Profile(HardDisks, [
        Row("hdd-seeks", "seeks for one PUT of 16 MiB on six hard disks", HardDisks.seeks_of_put, Goal(18)),
        Row("hdd-put", "PUTs of 16 MiB, 8 clients, MiB/s (the disks allow 760)", HardDisks.puts, at_least(400)),
        Row("hdd-get", "cold GETs of 16 MiB, 32 clients, MiB/s (the disks allow 1140)", HardDisks.cold_gets, at_least(450)),
        stonecrop_row("hdd-rebuild", "rebuild of a hard disk, MiB/s (it allows 190)", HardDisks.rebuild, at_least(120)),
    ], ("/dev/fuse", "/dev/loop-control", "mkfs.ext4", "umount")),
    "slow-uploads": Profile(SlowUploads, [
        Row("slow-uploads", "bytes written per byte at 8+4, 48 clients at 2 MiB/s", SlowUploads.amplification, Goal(1.55)),
    ], ("/proc/self/io",)),
    "cpu": Profile(Cpu, [
        stonecrop_row("ceiling-put", "computed ceiling of one node, 4 KiB PUTs per second", Cpu.put_ceiling),
        stonecrop_row("ceiling-get", "computed ceiling of one node, 4 KiB GETs per second", Cpu.get_ceiling),
        stonecrop_row("cpu-12-nodes", "CPU time of a 4 KiB PUT on 12 nodes, relative to one node", Cpu.cluster_cost, Goal(5)),
    ], ("/proc/self/schedstat",)),
}  # fmt: skip
ROWS = {row.id: row for profile in PROFILES.values() for row in profile.rows}
