"""Replicates a bucket, overwrites scattered keys, and measures the traffic and the time until the replica is verified.

Exits with 1 if this takes more than 30 s, or if the traffic exceeds 1.2 times the changed bodies plus 2 KiB per change.
"""

import concurrent.futures
import random
import time

from support.commands import Commands
from support.stonecrop import body
from support.two_sites import Link, add_site

from .harness import stores
from .harness.load import BUCKET
from .harness.options import Options, Parser


def until_proven(run: Commands, link: Link, what: str) -> tuple[float, int]:
    """Mends the link, and returns the seconds and bytes that it takes from then on."""
    link.mend()
    begun, before = time.monotonic(), link.count
    # Adding the site anew ends the pause after the rounds that have failed.
    add_site(run, "far", link.endpoint)
    while b"proven" not in run.start("replicate", "status", BUCKET).communicate()[0]:
        time.sleep(max(1.0, (time.monotonic() - begun) / 30))
    seconds, sent = time.monotonic() - begun, link.count - before
    print(f"{what}: proven after {seconds:.1f} s, {sent:,} bytes on the link", flush=True)
    return seconds, sent


def bench(source: stores.Store, link: Link, objects: int, changes: int, size: int, flags: list[str]) -> bool:
    s3, run = source.s3, source.run
    s3.create_bucket(Bucket=BUCKET)
    source.load("put", 16, objects, prefix="key", concurrency=256)
    add_site(run, "far", link.endpoint)
    run("replicate", BUCKET, "far", *flags)
    until_proven(run, link, f"{objects:,} objects")
    link.cut()
    keys = [f"key/{number:08}" for number in random.Random(1).sample(range(objects), changes)]
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda key: s3.put_object(Bucket=BUCKET, Key=key, Body=body(size, key)), keys))
    seconds, sent = until_proven(run, link, f"{changes:,} changes of {size} bytes")
    print(f"{sent / changes - size:.0f} bytes a change besides its body")
    run("replicate", BUCKET, "far", *flags)
    until_proven(run, link, "comparison from the beginning")
    return seconds <= 30 and sent <= changes * (1.2 * size + 2048)


def add_options(parser: Parser) -> None:
    parser.add_number("--objects", 10_000_000, "objects in the bucket")
    parser.add_number("--changes", 10_000, "objects to overwrite")
    parser.add_argument("--size", type=int, default=1024, help="bytes of each new body (%(default)s)")
    parser.add_flag("--two-way", "replicate in both directions")


def run(options: Options) -> bool:
    with stores.store(options) as source, stores.store(options) as target, Link(target.server.address) as link:
        flags = ["--two-way", "--last-writer-wins"] * options.two_way
        return bench(source, link, options.objects, options.changes, options.size, flags)
