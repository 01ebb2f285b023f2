"""Judges a row by the goal: twice MinIO in operations and in CPU time, and not behind SeaweedFS or Garage."""

from .limits import Limit
from .results import OURS, Series

RATIOS_MIN = {"minio": 2, "seaweedfs": 1, "garage": 1}
DISTANCE_MAX = 1.2
DASH = "–"


def verdict(row: dict[str, Series], limit: Limit | None, is_tmpfs: bool) -> str:
    """A row that misses nothing is `incomplete` if MinIO was not measured or a peer of the goal failed."""
    ours = row[OURS]
    if ours.failures:
        return "missed"
    peers = {name: row[name] for name in RATIOS_MIN if name in row}
    if not peers or not ours.samples:
        return DASH
    measured = {name: peer for name, peer in peers.items() if peer.samples}
    meets_rate = all(RATIOS_MIN[name] * peer.rate <= ours.rate for name, peer in measured.items())
    meets_cpu = all(RATIOS_MIN[name] * ours.cpu_us <= peer.cpu_us for name, peer in measured.items())
    if meets_rate and meets_cpu:
        return "met" if "minio" in measured and not any(peer.failures for peer in peers.values()) else "incomplete"
    is_at_limit = limit is not None and limit.rate <= DISTANCE_MAX * ours.rate
    return "at the limit" if is_at_limit and (meets_cpu or not is_tmpfs) else "missed"
