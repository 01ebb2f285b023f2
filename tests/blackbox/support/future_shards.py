"""Edits a stopped disk so that its shards come from a later intent epoch, as they do after a loss of metadata."""

import pathlib
import re

# See the record header in docs/formats/disk.md.
MAGIC, HEADER_SIZE, INTENT_EPOCH_OFFSET = b"SREC", 80, 56


def crc32c(content: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in content:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


def give_future_shards(disk: pathlib.Path) -> None:
    for extent in disk.glob("extents/*.extent"):
        content = bytearray(extent.read_bytes())
        for start in [match.start() for match in re.finditer(MAGIC, bytes(content))]:
            end = start + HEADER_SIZE - 4
            content[start + INTENT_EPOCH_OFFSET] += 100
            content[end : end + 4] = crc32c(bytes(content[start:end])).to_bytes(4, "little")
        extent.write_bytes(content)
    # Without its saved index, the disk reads the headers again.
    (disk / "extents/checkpoint").unlink()
