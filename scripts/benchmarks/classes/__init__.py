"""Measures rewriting, compression, tiers and bundles against their bounds.

Each ratio compares two measurements of the same run. Exits with 1 if a bound is missed or a request fails. All
benchmarks take about ten minutes with a release build on two idle cores. `profiles` and `peak` mount tmpfs in a
private namespace, and need up to 6 GiB of memory. `compression` needs the program `lz4`.
"""

import os
import sys
import time
import traceback

from ..harness.markdown import print_head, print_row
from ..harness.options import Options, Parser
from . import bundles, compression, space, speed, tier
from .testbed import Bench

FUNCTIONS = [speed.requests, speed.cost, speed.clients, space.profiles, space.written, space.peak, compression.compression, tier.tier]
FUNCTIONS += [bundles.bundles]
BENCHMARKS = {function.__name__: function for function in FUNCTIONS}


def add_options(parser: Parser) -> None:
    parser.epilog = "benchmarks:\n" + "\n".join(f"  {name:13}{function.__doc__}" for name, function in BENCHMARKS.items())
    parser.add_argument("benchmarks", nargs="+", choices=["all", *BENCHMARKS], metavar="BENCHMARK", help="`all`, or one of those below")
    parser.add_argument("--older", metavar="BINARY", help="the release that `requests` and `bundles` compare with")
    parser.add_argument("--rounds", type=int, help="alternating rounds of `requests` and `compression` (default: 8, or 2 with --quick)")
    parser.add_flag("--quick", "use tiny sizes, which only show that the benchmarks run")
    parser.add_flag("--await-sweep", "let `tier` wait 20 minutes until a sweep deletes what crashes left")


def check_options(parser: Parser, options: Options) -> None:
    if "all" in options.benchmarks:
        options.benchmarks = list(BENCHMARKS)
    if {"requests", "bundles"} & set(options.benchmarks) and not (options.older and os.access(options.older, os.X_OK)):
        parser.error("`requests` and `bundles` need --older with the path of an executable")
    if options.rounds is not None and (options.rounds < 2 or options.rounds % 2):
        parser.error(f"--rounds must be positive and even, so that each side is first equally often, not {options.rounds}")
    options.rounds = options.rounds or (2 if options.quick else 8)


def run_benchmark(name: str, bench: Bench) -> bool:
    """Prints the figures of one benchmark, and returns whether all bounds are met."""
    is_met, started = True, time.monotonic()
    try:
        for figure in BENCHMARKS[name](bench):
            cells = [name, figure.name, f"{figure.value:.4g}", f"{figure.relation} {figure.bound:.4g}"]
            print_row(*cells, "met" if figure.is_met else "MISSED", figure.detail)
            is_met &= figure.is_met
    except (Exception, SystemExit) as error:
        # An exit with a number is the result of a signal. After any other error, the remaining benchmarks still run.
        if isinstance(error, SystemExit) and isinstance(error.code, int):
            raise
        traceback.print_exc()
        print_row(name, "runs without an error", "", "", "MISSED", "see standard error")
        is_met = False
    print(f"{name} took {time.monotonic() - started:.0f} s", file=sys.stderr)
    return is_met


def run(options: Options) -> bool:
    print_head("benchmark", "figure", "measured", "bound", "result", "details")
    return all([run_benchmark(name, Bench(options)) for name in options.benchmarks])
