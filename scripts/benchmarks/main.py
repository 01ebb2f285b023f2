"""Runs one benchmark scenario, and prints its figures as Markdown.

`scripts/bench SCENARIO --help` describes a scenario and its options. The exit status is 1 if a request fails or a figure
misses its bound. Results are noisy: compare only figures of the same run.
"""

import argparse
import importlib
import os
import signal
import sys
from types import ModuleType

from support import measure, stonecrop

from .harness.options import Options, Parser

SCENARIOS = [
    "operations", "cluster", "roles", "peers", "floor", "memory", "listing", "scale", "lifecycle", "tenants", "slow-clients", "classes",
    "sites", "tables", "console", "clients", "minio-volume", "pytest-plugin",
]  # fmt: skip
WITHOUT_BINARY = ("floor", "pytest-plugin")
STOP_SIGNALS = signal.SIGINT, signal.SIGTERM, signal.SIGHUP


def scenario(name: str) -> ModuleType:
    return importlib.import_module(f".{name.replace('-', '_')}", __package__)


def parse(words: list[str]) -> Options:
    if not words or words[0] not in SCENARIOS:
        listing = "scenarios:\n" + "\n".join(f"  {name:15}{str(scenario(name).__doc__).splitlines()[0]}" for name in SCENARIOS)
        overview = Parser("scripts/bench", description=__doc__, epilog=listing, formatter_class=argparse.RawDescriptionHelpFormatter)
        overview.add_argument("scenario", choices=SCENARIOS, metavar="SCENARIO")
        overview.parse_args(words[:1])
    name, module = words[0], scenario(words[0])
    parser = Parser(f"scripts/bench {name}", description=module.__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--directory", metavar="DIR", help="parent of the data directories (default: the system's temporary directory)")
    if name not in WITHOUT_BINARY:
        parser.add_argument("--binary", help="the build to measure (default: $STONECROP_BINARY, or else the release build)")
    module.add_options(parser)
    options = parser.parse_args(words[1:], Options(scenario=name))
    if hasattr(module, "check_options"):
        module.check_options(parser, options)
    if options.directory:
        try:
            os.makedirs(options.directory, exist_ok=True)
        except OSError as error:
            parser.error(f"{options.directory} is not a directory: {error.strerror}")
    return options


def select_binary(chosen: str | None) -> None:
    """Selects the build that is both the measured server and the load generator."""
    measure.use_release_build()
    os.environ["STONECROP_BINARY"] = os.path.abspath(chosen or stonecrop.binary())
    if not stonecrop.binary().is_file():
        sys.exit(f"{stonecrop.binary()} does not exist. Run `cargo build --release -p stonecrop`, or pass --binary.")


def interrupt(received: int, _frame: object) -> None:
    """Exits through an exception, which stops the servers and deletes their data. A second signal must not abort that."""
    for number in STOP_SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    sys.exit(128 + received)


def main(words: list[str]) -> int:
    options = parse(words)
    if options.scenario not in WITHOUT_BINARY:
        select_binary(options.binary)
    for number in STOP_SIGNALS:
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, interrupt)
    # `peers` names the machine in its own report.
    if options.scenario != "peers":
        print(f"{measure.machine()}\n", flush=True)
    return 0 if scenario(options.scenario).run(options) else 1
