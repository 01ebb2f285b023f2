"""Measures the slowdown of requests while lifecycle rules expire 100,000 objects.

Each round fills a bucket with its share of the objects and runs the same small PUTs and GETs in two phases: before the
bucket has an expiration rule, and during expiration. It then waits for expiration to finish. Prints p50 and p99 of each
phase. Exits with 1 if the median p99 with the rule exceeds 1.2 times that without it.
"""

import statistics
import time

from support.measure import KIB

from .harness import stores
from .harness.load import Stopwatch, latency_cells
from .harness.markdown import print_head, print_row
from .harness.options import Options, Parser

RATIO_MAX = 1.2
# A "day" of the server: what was put is due after that.
DAY_SECONDS = 1
# Objects that are read in each phase.
READ_COUNT = 5000


def end_everything(s3, bucket):
    """Has the objects of `bucket` end, all of which are due."""
    rule = {"ID": "end", "Status": "Enabled", "Filter": {"Prefix": ""}, "Expiration": {"Days": 1}}
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})


class Bench:
    def __init__(self, store, seconds):
        self.store, self.seconds, self.turn = store, seconds, 0

    def load(self, operation, count, **more):
        return self.store.load(operation, 4 * KIB, count, **more)

    def expired(self):
        return self.store.metric("lifecycle_expirations_total")

    def await_expirations(self, count):
        deadline = time.monotonic() + 600
        while self.expired() < count:
            assert time.monotonic() < deadline, "nothing ends"
            time.sleep(0.1)

    def phase(self, name, rate):
        """Puts and gets for about so many seconds."""
        self.turn += 1
        start, watch = self.expired(), Stopwatch(self.store.pid)
        count = max(200, int(rate * self.seconds / 2))
        found = {"put": self.load("put", count, concurrency=8, bucket="used", prefix=f"turn{self.turn}")}
        # Reading is faster: what was there before, as often as it takes about as long.
        found["get"] = self.load("get", READ_COUNT, concurrency=8, bucket="used", prefix="read")
        used, ended = watch.read(), self.expired() - start
        cells = [*latency_cells(found["put"]), *latency_cells(found["get"])]
        print_row(name, *cells, f"{ended / used.seconds:.0f}", f"{used.cpu_seconds / used.seconds:.2f}")
        return {kind: found[kind]["p99_milliseconds"] for kind in found}


def compare(store, options):
    s3, bench = store.s3, Bench(store, options.seconds)
    s3.create_bucket(Bucket="used")
    rate = bench.load("put", READ_COUNT, concurrency=8, bucket="used", prefix="read")["rate"]
    print_head("rule", "PUT p50 ms", "PUT p99 ms", "GET p50 ms", "GET p99 ms", "ended/s", "CPUs of the server")
    on, off = [], []
    for number in range(options.rounds):
        s3.create_bucket(Bucket=f"due{number}")
        bench.load("put", options.objects // options.rounds, concurrency=32, bucket=f"due{number}", prefix="old")
        off.append(bench.phase("off", rate))
        ended = bench.expired()
        end_everything(s3, f"due{number}")
        bench.await_expirations(ended + 1)
        on.append(bench.phase("on", rate))
        bench.await_expirations(ended + options.objects // options.rounds)
    ratios = {kind: statistics.median(p99[kind] for p99 in on) / statistics.median(p99[kind] for p99 in off) for kind in ("put", "get")}
    print(f"\n{bench.expired():.0f} objects ended; p99 with the rule : without it, medians: "
          f"{', '.join(f'{kind.upper()} {ratio:.2f}' for kind, ratio in ratios.items())}")  # fmt: skip
    return max(ratios.values()) <= RATIO_MAX


def add_options(parser: Parser) -> None:
    parser.add_number("--objects", 100_000, "objects that expire in all rounds together")
    parser.add_number("--rounds", 4, "number of rounds")
    parser.add_number("--seconds", 8.0, "approximate duration of a phase")


def run(options: Options) -> bool:
    with stores.store(options, "--lifecycle-day", str(DAY_SECONDS), disks=6) as store:
        is_kept = compare(store, options)
        store.server.stop()
    return is_kept
