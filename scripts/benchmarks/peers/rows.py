"""The workloads, which are the rows of the table."""

import dataclasses
from typing import Literal

from support.measure import GIB, KIB, MIB

from ..harness.deployment import Feature

SECONDS_DEFAULT = 3
PART_SIZE, RANGE_SIZE = 8 * MIB, 64 * KIB
# With three copies, the objects of one group then take about 10 GiB at most.
SET_SIZE_MAX = 2 * GIB


@dataclasses.dataclass(frozen=True)
class Objects:
    """A set of objects that is written once. Several rows of a group may read it."""

    prefix: str
    size: int
    count: int
    clients: int
    operation: str = "put"
    payload: str = "unsigned"
    # Peers that would need minutes for `count` objects write for this multiple of --seconds instead.
    peer_duration: int | None = None
    is_scaled: bool = True

    def scaled_count(self, seconds: float) -> int:
        count = round(self.count * seconds / SECONDS_DEFAULT) if self.is_scaled else self.count
        return max(1, min(count, SET_SIZE_MAX // self.size))


@dataclasses.dataclass(frozen=True)
class Row:
    """One measured workload."""

    id: str
    title: str
    objects: Objects
    operation: str
    clients: int
    cache: Literal["cold", "first", "hot"] | None = None
    is_second_read: bool = False

    @property
    def is_upload(self) -> bool:
        return self.operation == self.objects.operation


@dataclasses.dataclass(frozen=True)
class Group:
    """Rows that run in order on one freshly started server."""

    rows: list[Row]
    feature: Feature = "plain"


def upload(id: str, title: str, objects: Objects) -> Row:
    return Row(id, title, objects, objects.operation, objects.clients)


def encrypted(feature: Feature, name: str) -> Group:
    objects = Objects(feature, 16 * MIB, 64, clients=4)
    read = Row(f"get-{feature}", f"GET 16 MiB, {name}, cold", objects, "get", 4, "cold")
    return Group([upload(f"put-{feature}", f"PUT 16 MiB, {name}", objects), read], feature)


# Stonecrop flushes its metadata after 32 MiB (`overlay_bytes_min`), which is less than 8192 of these objects.
SMALL = Objects("small", 4 * KIB, 40_000, clients=16, peer_duration=2)
SERIAL = Objects("serial", 4 * KIB, 24_000, clients=1, peer_duration=1)
PAGE = Objects("page", 4 * KIB, 1000, clients=16, is_scaled=False)
MEDIUM = Objects("medium", 64 * KIB, 2400, clients=16)
MEBIBYTE = Objects("mebibyte", MIB, 768, clients=8)
LARGE = Objects("large", 16 * MIB, 96, clients=4)
UNREAD = Objects("unread", 16 * MIB, 48, clients=4)
SIGNED = Objects("signed", 8 * MIB, 48, clients=1, payload="signed")
PARTS = Objects("parts", 64 * MIB, 24, clients=4, operation="multipart")

# Stonecrop caches a shard at its second read. Only the first two reads of a set can therefore be cold.
GROUPS = [
    Group([
        upload("put-4k", "PUT 4 KiB", SMALL),
        Row("get-4k-hot", "GET 4 KiB, hot", PAGE, "get", 16, "hot"),
        Row("list", "LIST 1000 keys", PAGE, "list", 4),
        Row("delete", "DELETE 4 KiB", SMALL, "delete", 8),
    ]),
    Group([upload("put-4k-1", "PUT 4 KiB", SERIAL)]),
    Group([
        Row("get-64k-cold", "GET 64 KiB, cold", MEDIUM, "get", 16, "cold"),
        Row("mixed", "Mixed 64 KiB", MEDIUM, "mixed", 16),
        upload("put-1m", "PUT 1 MiB", MEBIBYTE),
        Row("get-1m-first", "GET 1 MiB, first read", MEBIBYTE, "get", 8, "first"),
    ]),
    Group([
        upload("put-16m", "PUT 16 MiB", LARGE),
        Row("get-16m-cold", "GET 16 MiB, cold", LARGE, "get", 4, "cold"),
        Row("get-16m-cold-1", "GET 16 MiB, cold", UNREAD, "get", 1, "cold"),
        Row("get-16m-second", "GET 16 MiB, cold, second read", LARGE, "get", 1, "cold", is_second_read=True),
        Row("get-16m-hot", "GET 16 MiB, hot", LARGE, "get", 4, "hot"),
    ]),
    Group([
        upload("put-signed", "PUT 8 MiB, signed payload", SIGNED),
        upload("multipart", "Multipart 64 MiB in parts of 8 MiB", PARTS),
        Row("range-cold", "GET 64 KiB of 64 MiB, cold", PARTS, "range", 16, "cold"),
    ]),
    encrypted("tls", "TLS"),
    encrypted("sse", "SSE-S3"),
]  # fmt: skip
ROWS = {row.id: row for group in GROUPS for row in group.rows}


def select(ids: list[str]) -> list[Group]:
    """Returns the groups that contain these rows, without their other rows."""
    groups = [Group([row for row in group.rows if row.id in ids], group.feature) for group in GROUPS]
    return [group for group in groups if group.rows]
