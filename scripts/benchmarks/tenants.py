"""Measures the throughput of two keys relative to one, and the latency of the quiet key.

A busy and a quiet client run twice per round, each time on a new server: with the same key, and with two keys. The order
alternates. Every written body is distinct. Each figure is the median of the rounds, with its range. The server runs on
half of the CPUs and the clients on the others, unless --share-cpus is given.

--cpu-against also loads this build and BINARY at the same time with 4 KiB GETs of one key, and compares their CPU time
per request.

Exits with 1 if two keys reach less than 0.9 times the throughput of one, or if the ratio of CPU time exceeds 1.02.
"""

import contextlib
import json
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from support import measure, stonecrop
from support.identities import Identity

from .harness import stores
from .harness.load import flags
from .harness.markdown import print_head, print_row
from .harness.options import Options, Parser
from .harness.rounds import alternate
from .harness.stores import Store

OBJECTS, WARM_UP_SECONDS = 128, 1
LOADS = [("get", 4096), ("put", 4096), ("get", measure.MIB), ("put", measure.MIB)]
COLUMNS = ["one key, requests/s", "two keys, requests/s", "two keys / one key", "quiet p99 with one key, ms", "with two keys, ms"]
CPUS = sorted(os.sched_getaffinity(0))


@contextlib.contextmanager
def serve(options: Options, size: int, binary: str | None = None, log: str = "warn") -> Iterator[Store]:
    """Runs a server that has objects of `size` bytes."""
    half = 0 if options.share_cpus else len(CPUS) // 2
    os.sched_setaffinity(0, CPUS[:half] or CPUS)
    with stores.store(options, log=log, binary=binary) as store:
        os.sched_setaffinity(0, CPUS[half:])
        store.load("create-bucket")
        store.load("put", size, OBJECTS)
        yield store


def new_key(store: Store) -> dict[str, str]:
    iam = Identity(store.server, stonecrop.ACCESS_KEY, stonecrop.SECRET_KEY).client("iam")
    iam.create_user(UserName="quiet")
    policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}]}
    iam.put_user_policy(UserName="quiet", PolicyName="all", PolicyDocument=json.dumps(policy))
    key = iam.create_access_key(UserName="quiet")["AccessKey"]
    return {"AWS_ACCESS_KEY_ID": key["AccessKeyId"], "AWS_SECRET_ACCESS_KEY": key["SecretAccessKey"]}


def run_clients(options: Options, operation: str, size: int, key_count: int) -> tuple[float, float]:
    """Returns the requests per second of both clients together, and the p99 of the quiet one."""

    def shape(connections: int, seconds: int) -> dict[str, Any]:
        prefix = "load" if operation == "get" else os.urandom(4).hex()
        return {"size": size, "count": OBJECTS, "concurrency": connections, "seconds": seconds, "prefix": prefix}

    many, few = options.connections
    with serve(options, size) as store:
        keys = new_key(store) if key_count == 2 else measure.CREDENTIALS
        command = [str(stonecrop.binary()), "bench", operation, "--json", "--endpoint", store.server.endpoint]
        # On the clients' own CPUs, idle priority keeps the busy client from delaying the quiet one.
        priority = [] if options.share_cpus else ["chrt", "--idle", "0"]
        command = priority + command + flags(**shape(many, options.seconds + 120))
        with subprocess.Popen(command, env={**os.environ, **measure.CREDENTIALS}, stdout=subprocess.DEVNULL) as busy:
            try:
                store.load(operation, keys=keys, **shape(few, WARM_UP_SECONDS))
                before, started = store.metric("s3_requests_total"), time.monotonic()
                report = store.load(operation, keys=keys, **shape(few, options.seconds))
                rate = (store.metric("s3_requests_total") - before) / (time.monotonic() - started)
                if busy.poll() is not None:
                    sys.exit("the busy client has failed")
                return rate, report["p99_milliseconds"]
            finally:
                busy.kill()


def measure_round(options: Options, operation: str, size: int, number: int) -> list[float]:
    with_keys = lambda count: lambda: run_clients(options, operation, size, count)
    (two, own_p99), (one, shared_p99) = alternate(number, with_keys(2), with_keys(1))
    return [one, two, two / one, shared_p99, own_p99]


def cpu_round(options: Options, log: str) -> list[float]:
    """Returns the microseconds of CPU time per small GET of both builds, and their ratio."""

    def cost(store: Store, seconds: int) -> float:
        report = store.load("get", count=OBJECTS, concurrency=32, seconds=seconds)
        return 1e6 * report["cpu_seconds"] / report["operations"]

    with (
        serve(options, 4096, log=log) as ours,
        serve(options, 4096, options.cpu_against, log) as theirs,
        ThreadPoolExecutor(2) as pool,
    ):
        # The first run fills the caches. Their cost is the same in both builds, and would move the ratio toward 1.
        list(pool.map(cost, [ours, theirs], [WARM_UP_SECONDS] * 2))
        our_cost, their_cost = pool.map(cost, [ours, theirs], [options.seconds] * 2)
    return [our_cost, their_cost, our_cost / their_cost]


def print_medians(load: str, rounds: list[list[float]]) -> float:
    """Prints the figures of one load, and returns the median of the third, which is the ratio."""
    figures = list(zip(*rounds, strict=True))
    cells = [f"{statistics.median(figure):.2f} ({min(figure):.2f} to {max(figure):.2f})" for figure in figures]
    print_row(load, *cells)
    return float(statistics.median(figures[2]))


def add_options(parser: Parser) -> None:
    parser.add_number("--seconds", 3, "duration of a load")
    parser.add_number("--rounds", 4, "number of rounds")
    parser.add_argument("--connections", type=int, nargs=2, default=[64, 1], metavar=("BUSY", "QUIET"))
    parser.add_flag("--share-cpus", "run the server and the clients on all CPUs")
    parser.add_argument("--only", choices=[f"{operation}-{size}" for operation, size in LOADS], action="append")
    parser.add_argument("--cpu-against", metavar="BINARY")


def run(options: Options) -> bool:
    print_head("load", *COLUMNS)
    is_met = True
    for operation, size in LOADS:
        if options.only and f"{operation}-{size}" not in options.only:
            continue
        rounds = [measure_round(options, operation, size, number) for number in range(options.rounds)]
        is_met &= print_medians(f"{operation.upper()} {size // measure.KIB} KiB", rounds) >= 0.9
    if options.cpu_against:
        print()
        print_head("load", "CPU time of this build, µs", "of the other build, µs", "ratio")
        for log in "info", "warn":
            is_met &= print_medians(f"GET 4 KiB, --log {log}", [cpu_round(options, log) for _ in range(options.rounds)]) <= 1.02
    return is_met
