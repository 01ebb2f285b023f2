"""Benchmarks of throughput, latency, CPU time and memory."""

import concurrent.futures
import time
from collections.abc import Callable, Iterator, Sequence

from support.measure import GIB, KIB, MIB

from ..harness.load import Report, Stopwatch
from ..harness.rounds import alternate, in_turns
from .testbed import Bench, Figure, Store, median_ratio, ratio

# Object size, operations in a round, and concurrent clients.
LOADS = {"4 KiB": (4 * KIB, 8000, 32), "64 KiB": (64 * KIB, 3000, 16), "1 MiB": (MIB, 400, 8)}
# The parts of one load. The speed of a shared machine drifts within seconds, so short turns give both stores the same conditions.
TURNS = 8


def compare_requests(name: str, rounds: list[tuple[Report, Report]], bound: float) -> Iterator[Figure]:
    """Compares throughput and CPU time. The bound of the CPU time is the reciprocal of `bound`."""
    rates = [(measured["rate"], reference["rate"]) for measured, reference in rounds]
    yield median_ratio(f"{name}: throughput", rates, "requests/s", ">=", bound)
    cost = lambda report: 1e6 * report["cpu_seconds"] / report["operations"]
    costs = [(cost(measured), cost(reference)) for measured, reference in rounds]
    yield median_ratio(f"{name}: CPU time", costs, "µs a request", "<=", 1 / bound)


def total(reports: Sequence[Report]) -> Report:
    sums = {field: sum(report[field] for report in reports) for field in ("operations", "seconds", "cpu_seconds")}
    return sums | {"rate": sums["operations"] / sums["seconds"]}


def load_in_turns(stores: tuple[Store, Store], operation: str, size: int, count: int, clients: int) -> tuple[Report, Report]:
    """Sends `count` requests to each of two stores, which take turns."""

    def load(store: Store, turn: int) -> Callable[[], Report]:
        return lambda: store.load(operation, size, count // TURNS, concurrency=clients, prefix=f"{size}-{turn}")

    first, second = zip(*(alternate(turn, load(stores[0], turn), load(stores[1], turn)) for turn in range(TURNS)), strict=True)
    return total(first), total(second)


def requests(bench: Bench) -> Iterator[Figure]:
    """PUT and GET against an older release, and GET of rewritten objects against others"""
    results: dict[str, list[tuple[Report, Report]]] = {}
    for number in range(bench.options.rounds):
        # The order of starts and turns favours one store by up to 5%, so the releases swap places in each round.
        binaries = in_turns(number, [bench.options.older, None])
        with bench.store("4+2", binary=binaries[0]) as first, bench.store("4+2", binary=binaries[1]) as second:
            for name, (size, count, clients) in LOADS.items():
                for operation in ("put", "get"):
                    reports = load_in_turns((first, second), operation, size, bench.scaled(count, count // 50), clients)
                    old, new = in_turns(number, reports)
                    results.setdefault(f"{operation.upper()} {name} / older release", []).append((new, old))
    for name, rounds in results.items():
        yield from compare_requests(name, rounds, 0.97)
    yield from compare_requests("GET 64 KiB, rewritten / not rewritten", rewritten_reads(bench), 0.9)


def rewritten_reads(bench: Bench) -> list[tuple[Report, Report]]:
    """Reads each object once, from a store in which half of the objects were rewritten."""
    count, rounds = bench.scaled(1500, 40), range(bench.options.rounds)
    with bench.store("1+0") as store:
        load = lambda operation, prefix: store.load(operation, 64 * KIB, count, concurrency=16, prefix=prefix)
        for number in rounds:
            load("put", f"old{number}")
        store.rewrite("4+2")
        for number in rounds:
            load("put", f"new{number}")
        # The restart empties the caches, which would favour the later objects.
        store.server.restart()
        return [alternate(number, lambda: load("get", f"old{number}"), lambda: load("get", f"new{number}")) for number in rounds]


def rewrite_cost(bench: Bench, count: int) -> Report:
    """Rewrites `count` objects of 1 MiB from 1+0 to 4+2, in a process that has done nothing else."""
    with bench.store("1+0") as store:
        store.load("put", MIB, count)
        store.server.restart()
        store.reset_peak()
        watch = Stopwatch(store.pid)
        store.rewrite("4+2")
        return vars(watch.read()) | {"memory": store.peak_mib()}


def cost(bench: Bench) -> Iterator[Figure]:
    """CPU time of a rewrite against that of requests, and its growth with the number of objects"""
    count = bench.scaled(2560, 80)
    with bench.store("4+2") as store:
        put, get = (store.load(operation, MIB, count)["cpu_seconds"] for operation in ("put", "get"))
    # The first GET counts twice, because a second one would involve the read cache.
    reference = put + 2 * get
    few, many = rewrite_cost(bench, count // 10), rewrite_cost(bench, count)
    gib = count * MIB / GIB
    yield ratio("CPU time of a rewrite / one PUT and two GETs", (many["cpu_seconds"] / gib, reference / gib), "s a GiB", "<=", 1.2)
    name = f"{count} / {count // 10} objects"
    yield ratio(f"{name}: duration", (many["seconds"], few["seconds"]), "s", "<=", 12)
    yield ratio(f"{name}: CPU time", (many["cpu_seconds"], few["cpu_seconds"]), "s", "<=", 12)
    yield ratio(f"{name}: peak memory", (many["memory"], few["memory"]), "MiB", "<=", 1.2)


def clients(bench: Bench) -> Iterator[Figure]:
    """concurrent PUTs and GETs of 64 KiB during a rewrite, against the same while it is paused"""
    # A failed request ends `stonecrop bench`, and with it this benchmark.
    count, seconds = bench.scaled(4000, 50), bench.scaled(3, 1)
    with bench.store("1+1") as store:
        store.load("put", MIB, bench.scaled(2048, 128), prefix="bulk")
        store.load("put", 64 * KIB, count, prefix="get")
        store.run("admin", "rebalance", "pause")
        store.set_class("--erasure", "4+2")
        # Later reads may be served from the read cache. This one keeps the first round from being the only cold one.
        store.load("get", 64 * KIB, count, prefix="get")
        rounds, idle_rounds = [], 0
        for number in range(bench.scaled(3, 1)):
            before = store.metric("rewritten_bytes_total")
            paused = mixed_load(store, count, seconds, f"paused{number}")
            store.run("admin", "rebalance", "resume")
            rounds.append((mixed_load(store, count, seconds, f"running{number}"), paused))
            idle_rounds += store.metric("rewritten_bytes_total") == before or store.progress()["bytes_left"] == 0
            store.run("admin", "rebalance", "pause")
            # Writes that the rewriter has begun are finished first.
            time.sleep(0.5)
        rewritten = store.metric("rewritten_bytes_total")
    yield Figure("rounds without a rewrite throughout", idle_rounds, "=", 0, f"{rewritten / MIB:.0f} MiB rewritten")
    for operation in ("put", "get"):
        pairs = lambda field: [(running[operation][field], paused[operation][field]) for running, paused in rounds]
        yield median_ratio(f"{operation.upper()} running / paused: throughput", pairs("rate"), "requests/s", ">=", 0.6)
        yield median_ratio(f"{operation.upper()} running / paused: p99", pairs("p99_milliseconds"), "ms", "<=", 3)


def mixed_load(store: Store, count: int, seconds: int, put_prefix: str) -> dict[str, Report]:
    load = lambda operation, prefix: store.load(operation, 64 * KIB, count, seconds=seconds, concurrency=4, prefix=prefix)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        put, get = pool.submit(load, "put", put_prefix), pool.submit(load, "get", "get")
        return {"put": put.result(), "get": get.result()}
