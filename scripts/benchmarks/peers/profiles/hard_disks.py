"""Measures large objects and a rebuild on one node with six emulated hard disks."""

import contextlib
import dataclasses
import signal
import time
from collections.abc import Callable, Iterator

from support.measure import KIB, MIB

from ...harness.deployment import Failure
from ..rows import Objects
from .drive import Counters
from .testbed import Figure, Testbed
from .volume import Volume

WARMING = Objects("warming", MIB, 4, clients=4)
MEDIUM = Objects("medium", 256 * KIB, 256, clients=16)
SERIAL = Objects("serial", 16 * MIB, 8, clients=1)
CONCURRENT = Objects("concurrent", 16 * MIB, 32, clients=8)
READERS, DATA_SHARDS = 32, 4


@dataclasses.dataclass(frozen=True)
class Activity:
    """The work of the disks for `size` bytes of payload."""

    size: int
    seconds: float
    disks: list[Counters]

    @property
    def seeks(self) -> int:
        return sum(disk.seeks for disk in self.disks)

    def rate(self) -> Figure:
        """Returns the MiB/s that would saturate the busiest disk. The speed of this machine affects it little."""
        mib = self.size / MIB
        details = {"MiB/s in elapsed time": mib / self.seconds, "seeks per MiB": self.seeks / mib}
        return Figure(mib / max(disk.busy_seconds for disk in self.disks), details)


class HardDisks:
    def __init__(self, testbed: Testbed) -> None:
        deployment = testbed.deployment(nodes=1, disks=6)
        self.volumes = [Volume(deployment, directory, testbed.cleanup) for directory in deployment.directories(1)]
        self.cluster = testbed.start(deployment)
        self.uploads: dict[Objects, Activity] = {}
        self.upload(WARMING)

    def seeks_of_put(self) -> Figure:
        activity = self.upload(SERIAL)
        rate = activity.rate()
        return Figure(activity.seeks / SERIAL.count, {"MiB/s at saturation": rate.value} | rate.details)

    def puts(self) -> Figure:
        return self.upload(CONCURRENT).rate()

    def cold_gets(self) -> Figure:
        size = self.upload(CONCURRENT).size
        with self.powered_off():
            pass
        activity = self.observe(size, lambda: self.cluster.load("get", dataclasses.replace(CONCURRENT, clients=READERS)))
        if sum(disk.read_bytes for disk in activity.disks) < 0.95 * size:
            raise Failure("the objects were not read from the disks")
        return activity.rate()

    def rebuild(self) -> Figure:
        size = sum(self.upload(objects).size for objects in (WARMING, SERIAL, CONCURRENT, MEDIUM)) // DATA_SHARDS
        self.cluster.admin("heal", "pause")
        with self.powered_off():
            self.volumes[-1].format()
        self.cluster.deployment.wait_for("the new disk", self.is_rebuilding)
        activity = self.observe(size, self.finish_rebuild)
        if activity.disks[-1].written_bytes < size:
            raise Failure("the new disk did not receive all shards during the measurement")
        return activity.rate()

    def is_rebuilding(self) -> bool:
        return 0 < self.cluster.admin("info")["slots_rebuilding"]

    def finish_rebuild(self) -> None:
        self.cluster.admin("heal", "resume")
        self.cluster.deployment.wait_for("the rebuild", lambda: not self.is_rebuilding())

    def upload(self, objects: Objects) -> Activity:
        """Writes each set once. The disks always take their time, because it affects the order of the shards."""
        if objects not in self.uploads:
            self.uploads[objects] = self.observe(objects.size * objects.count, lambda: self.cluster.load("put", objects))
        return self.uploads[objects]

    def observe(self, size: int, work: Callable[[], object]) -> Activity:
        self.cluster.workload.settle()
        for volume in self.volumes:
            volume.switch("timed")
        begun = time.monotonic()
        work()
        return Activity(size, time.monotonic() - begun, [volume.switch("instant") for volume in self.volumes])

    @contextlib.contextmanager
    def powered_off(self) -> Iterator[None]:
        """Stops the server and unmounts the disks, which empties all caches."""
        self.cluster.stop_node(1, signal.SIGTERM)
        for volume in self.volumes:
            volume.unmount()
        yield
        for volume in self.volumes:
            volume.mount()
        self.cluster.start_node(1)
