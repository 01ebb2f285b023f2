"""A history while it is recorded, and the evidence of its state on the disks."""

import os
import pathlib
import re
import struct
from typing import Any

from support.kept_history import History
from support.kept_sites import Site

type Manifest = dict[str, Any]

# The numbers of variants of `meta::Command`.
RAISE_LEVEL, GATHER_MANIFESTS, INDEX_HANDOFFS = 34, 37, 73
# More than any history writes into one segment. The rest is preallocated.
LOG_SIZE_MAX = 2 << 20
# The start of a log record of the type "entry", with its kind, its index and its payload's start (docs/formats/metadata-log.md).
LOG_ENTRY = re.compile(rb"SCLR.{8}\x01(.).{18}(.{8}).{16}(?=(.{8}))", re.DOTALL)


class Missed(Exception):
    """A kill came too early or too late."""


class Recording(History):
    """A history whose servers and commands can change their release."""

    def __init__(self, root: pathlib.Path, name: str, binaries: pathlib.Path) -> None:
        super().__init__(root, name)
        self.binaries = binaries

    def use(self, release: str) -> "Recording":
        """Stops all servers. Later servers and commands run `release`."""
        self.stop()
        os.environ["STONECROP_BINARY"] = str(self.binaries / release)
        return self

    def upgrade(self, release: str) -> None:
        """Starts all servers with `release`, and finishes the upgrade of `home`."""
        self.use(release).start()
        self.admin("upgrade", "finish")


def logged_commands(site: Site) -> dict[int, int | None]:
    """The first command of each entry in a node's log, by the entry's index."""
    commands: dict[int, int | None] = {}
    for segment in sorted(site.disks[0].glob("meta/log/*.segment")):
        with segment.open("rb") as file:
            for kind, index, payload in LOG_ENTRY.findall(file.read(LOG_SIZE_MAX)):
                # A batch starts with six bytes of time, and the number of its commands (docs/formats/raft-entries.md).
                commands[int.from_bytes(index, "little")] = payload[7] if kind == b"\x01" and payload[6] else None
    return commands


def flushed_level(site: Site) -> int:
    """The highest feature level in a node's root records (docs/formats/root-record.md)."""
    return max(int(struct.unpack_from("<H", root.read_bytes(), 8)[0]) for disk in site.disks for root in disk.glob("meta/root.[01]"))


def has_shard(disk: pathlib.Path, text: bytes) -> bool:
    """Whether a disk has an uncompressed data shard that contains `text`."""
    return any(text in extent.read_bytes() for extent in disk.glob("extents/*.extent"))
