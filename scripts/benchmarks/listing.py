"""Compares the cost of listing a page of 1000 keys in a small and in a large bucket.

Fills a bucket with small objects, measures listings, adds more objects, measures again, and restarts the server. Exits
with 1 if a page of the large bucket takes 1.5 times as much CPU time as a page of the small bucket.
"""

from .harness import stores
from .harness.options import Options, Parser

OBJECT_SIZE = 100
PAGES = 1000
ROUNDS = 5
RATIO_MAX = 1.5


def fill(store, prefix, count):
    report = store.load("put", OBJECT_SIZE, count, concurrency=64, prefix=prefix)
    print(f"{count} PUTs of {OBJECT_SIZE} B: {report['rate']:.0f}/s, {report['cpu_seconds'] * 1e6 / count:.0f} µs CPU each", flush=True)


def page_cost(store, prefix):
    """CPU of the server per page, in microseconds: the least of some rounds, the others were disturbed."""
    return min(store.load("list", count=PAGES, concurrency=4, prefix=prefix)["cpu_seconds"] for _ in range(ROUNDS)) * 1e6 / PAGES


def add_options(parser: Parser) -> None:
    parser.add_number("--small", 10_000, "keys of the small bucket")
    parser.add_number("--large", 1_000_000, "keys of the large bucket")


def run(options: Options) -> bool:
    small, large = options.small, options.large
    with stores.store(options, disks=6) as store:
        store.load("create-bucket")
        fill(store, "small", small)
        cost_small = page_cost(store, "small")
        fill(store, "large", large - small)
        memory = store.memory_mib()
        cost_large = page_cost(store, "large")
        ratio = cost_large / cost_small
        print(f"a page of 1000 keys: {cost_small:.0f} µs CPU at {small} keys, {cost_large:.0f} µs at {large}, ratio {ratio:.2f}")
        store.server.stop()
        store.start()
        print(f"at {large} keys: memory {memory:.0f} MiB after the load, {store.memory_mib():.0f} MiB after a restart")
        print(f"start to ready {store.start_seconds:.2f} s")
        store.server.stop()
    return ratio < RATIO_MAX
