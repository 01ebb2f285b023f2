"""The benchmark of compressed pools."""

import random
import shutil
import subprocess
from collections.abc import Iterator

from support.measure import KIB, MIB
from support.stonecrop import ROOT

from ..harness.load import BUCKET
from ..harness.rounds import alternate
from .testbed import Bench, Figure, Store, median_ratio, ratio

# The unit in which shards are checksummed and read.
BLOCK_SIZE = 64 * KIB
# One stripe of 4+2.
OBJECT_SIZE = 2 * MIB


def texts(count: int) -> list[bytes]:
    """Returns `count` distinct, overlapping parts of the repository's source code and manual."""
    paths = sorted([*ROOT.glob("crates/**/*.rs"), *ROOT.glob("docs/**/*.md")])
    text = b"".join(path.read_bytes() for path in paths)
    step = (len(text) - OBJECT_SIZE) // count
    return [text[number * step :][:OBJECT_SIZE] for number in range(count)]


def lz4_size(data: bytes) -> int:
    return len(subprocess.run(["lz4", "-1", "-c"], input=data, capture_output=True, check=True).stdout)


def range_blocks(store: Store, key: str, text: bytes) -> float:
    """Returns the bytes that the server reads for a range of 4 KiB, in blocks."""
    start, before = random.Random(key).randrange(len(text) - 4 * KIB), store.io_bytes("rchar")
    if store.get(key, Range=f"bytes={start}-{start + 4 * KIB - 1}") != text[start : start + 4 * KIB]:
        raise SystemExit(f"the range at {start} of {key} has wrong bytes")
    return (store.io_bytes("rchar") - before) / BLOCK_SIZE


def compression(bench: Bench) -> Iterator[Figure]:
    """size of compressed text, blocks read for a range, and PUTs of bytes that do not compress"""
    if not shutil.which("lz4"):
        raise SystemExit("this benchmark needs the program `lz4`")
    with bench.store("4+2") as compressed, bench.store("4+2") as plain:
        compressed.set_class("--compress")
        compressed.finish_rewrite()
        objects = {f"text{number}": text for number, text in enumerate(texts(bench.scaled(128, 16)))}
        for key, text in objects.items():
            compressed.s3.put_object(Bucket=BUCKET, Key=key, Body=text)
        sizes = compressed.shard_bytes() * 4 / 6 / MIB, sum(map(lz4_size, objects.values())) / MIB
        yield ratio("text without parity / lz4 -1", sizes, "MiB", "<=", 1.15)
        # Each object is read once, so the read cache hides nothing. Rounding removes the alignment of direct I/O.
        blocks = [range_blocks(compressed, key, text) for key, text in objects.items()]
        detail = f"{min(blocks):.2f} to {max(blocks):.2f} times 64 KiB in {len(blocks)} ranges"
        yield Figure("most blocks read for a range of 4 KiB", round(max(blocks)), "<=", 4, detail)
        rounds = []
        for number in range(bench.options.rounds):
            put = lambda store: store.load("put", MIB, bench.scaled(256, 8), prefix=f"random{number}")["rate"]
            rounds.append(alternate(number, lambda: put(compressed), lambda: put(plain)))
        yield median_ratio("PUT of random bytes, compressed / uncompressed", rounds, "MiB/s", ">=", 0.9)
