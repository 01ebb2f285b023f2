"""Disks that are replaced, unplugged or small."""

import json
import os
import time

from botocore.exceptions import ClientError

from support.stonecrop import Server, admin, body

HEALED_WHEN_ZERO = (
    "stonecrop_slots_waiting_for_shards",
    "stonecrop_stripes_waiting_for_repair",
    "stonecrop_shards_lost",
    "stonecrop_shards_damaged",
)


def healed(server):
    """Whether the server says that all disks take part and no shard is missing or damaged."""
    try:
        metrics = server.metrics()
    except TimeoutError:
        return False
    is_whole = all(metrics.get(name) == 0 for name in HEALED_WHEN_ZERO)
    return is_whole and metrics["stonecrop_disks_in_service"] == len(server.disks)


def replaced(server, indices):
    """Whether the empty directories with these indices have become disks and have all their shards."""
    if not all((server.disks[index] / "extents").exists() for index in indices):
        return False
    # A new disk is in service before it is assigned slots. Until then the gauges show no missing shard.
    info = admin(server.admin_port, "info", "--json")
    disks = json.loads(info.stdout)["disks"] if info.returncode == 0 else []
    return sum(disk["state"] == "in" and disk["slots"] > 0 for disk in disks) == len(server.disks) and healed(server)


def away(disk):
    return disk.with_suffix(".away")


def unplug(*disks):
    for disk in disks:
        disk.rename(away(disk))


def plug(*disks):
    for disk in disks:
        away(disk).rename(disk)


NAMESPACE = ["unshare", "--mount", "--propagation", "private", *([] if os.geteuid() == 0 else ["--user", "--map-root-user"])]


class SmallServer(Server):
    """A server whose first disk is a file system of `size_mib`, mounted for this process alone."""

    def __init__(self, root, size_mib, **options):
        super().__init__(root, **options)
        self.size_mib = size_mib

    def command(self):
        self.disks[0].mkdir(exist_ok=True)
        mount = 'mount -t tmpfs -o size="$1"m stonecrop "$2" && shift 2 && exec "$@"'
        return [*NAMESPACE, "sh", "-c", mount, "sh", str(self.size_mib), str(self.disks[0]), *super().command()]

    @property
    def ballast(self):
        """A file on the small file system, seen through the process that has it."""
        return f"/proc/{self.process.pid}/root{self.disks[0]}/ballast"


def fill(s3, size):
    """Writes objects until no more are taken, even after the server had time to tidy up; returns how many were kept."""
    kept = 0
    patience_ends = None
    while patience_ends is None or time.monotonic() < patience_ends:
        try:
            s3.put_object(Bucket="full", Key=f"object-{kept}", Body=body(size, kept))
            kept, patience_ends = kept + 1, None
        except ClientError as refused:
            assert refused.response["Error"]["Code"] == "XMinioStorageFull"
            patience_ends = patience_ends or time.monotonic() + 2
    return kept
