"""Derives the physical limit of each row from the throughput of the hardware."""

import dataclasses
import sys

from support.measure import MIB

from ..harness import hardware
from .rows import LARGE, RANGE_SIZE, Row

# Bytes stored per byte of an object, at both 4+2 and 8+4.
EXPANSION = 1.5


@dataclasses.dataclass(frozen=True, order=True)
class Limit:
    """The operations per second that one resource allows."""

    rate: float
    resource: str


def measure_hardware(directory: str, seconds: float, is_tmpfs: bool) -> dict[str, float]:
    """Returns MiB/s by resource.

    A virtual disk may be rate-limited with a burst allowance, so the test writes as many bytes as the largest row.
    """
    size = LARGE.scaled_count(seconds) * LARGE.size
    rates = {"loopback": hardware.loopback_rate(size // 6), "MD5": hardware.hash_rate("md5"), "SHA-256": hardware.hash_rate("sha256")}
    if not is_tmpfs:
        try:
            rates["disk write"], rates["disk read"] = hardware.disk_rates(directory, int(EXPANSION * size))
        except OSError as error:
            print(f"Cannot measure the disk with direct I/O: {error}", file=sys.stderr)
    return rates


def lowest(row: Row, samples: list[dict[str, float]], nodes: int) -> Limit | None:
    """Returns the lowest limit of a row. Each resource counts with its best sample, so a slow sample excuses no row."""
    remote = (nodes - 1) / nodes
    if row.is_upload:
        # The number of cores does not limit the number of hash streams, which can run in vector lanes.
        costs = {"disk write": EXPANSION, "loopback": 1 + EXPANSION * remote, "MD5": 1 / row.clients}
        if row.objects.payload == "signed":
            costs["SHA-256"] = 1 / row.clients
    elif row.cache == "cold":
        costs = {"disk read": 1, "loopback": 1 + remote}
    else:
        costs = {"loopback": 1} if row.cache else {}
    size = RANGE_SIZE if row.operation == "range" else row.objects.size
    best = {resource: max((sample.get(resource, 0) for sample in samples), default=0) for resource in costs}
    return min((Limit(rate * MIB / size / costs[resource], resource) for resource, rate in best.items() if rate), default=None)
