"""Measures the setup and teardown of the pytest plugin, and checks that a run leaves nothing behind.

It installs the wheel and its dependencies into an empty virtual environment outside the checkout.
"""

import contextlib
import json
import os
import statistics
import subprocess
import sys
from pathlib import Path

from .harness import stores
from .harness.options import Options, Parser

CONFTEST = """
import collections, json, os, pathlib, pytest

seconds = collections.defaultdict(lambda: collections.defaultdict(float))

def pytest_runtest_logreport(report):
    if report.when != "call":
        seconds[getattr(report, "worker_id", "")][report.nodeid] += report.duration

def pytest_terminal_summary():
    if "PYTEST_XDIST_WORKER" not in os.environ:
        pathlib.Path("seconds.json").write_text(json.dumps([list(tests.values()) for tests in seconds.values()]))

@pytest.fixture(scope="session", autouse=True)
def only_the_seed_remains(stonecrop_server):
    s3 = stonecrop_server.client()
    names = lambda prefix: [bucket["Name"] for bucket in s3.list_buckets(Prefix=prefix)["Buckets"]]
    [seed] = names("deleted_")
    yield
    assert (names(""), names("deleted_"), names(f"{seed}--at-")) == ([], [seed], [f"{seed}--at-seed"])
"""

TESTS = """
import pytest

@pytest.mark.parametrize("number", range(TESTS))
def test_fork(stonecrop, number):
    s3, bucket = stonecrop.s3, stonecrop.bucket
    if number == TESTS - 1:
        assert sum(page["KeyCount"] for page in s3.get_paginator("list_objects_v2").paginate(Bucket=bucket)) == OBJECTS
    for key in {"0", str(number * 7919 % OBJECTS)}:
        assert s3.get_object(Bucket=bucket, Key=key)["Body"].read() == key[-2:].zfill(2).encode()
        s3.put_object(Bucket=bucket, Key=key, Body=b"changed")
    s3.put_object(Bucket=bucket, Key="new", Body=bytes(20000), IfNoneMatch="*")
"""


def prepare(work: Path, options: Options) -> None:
    subprocess.run([sys.executable, "-m", "venv", work / "venv"], check=True)
    subprocess.run([work / "venv/bin/pip", "install", "--quiet", "--disable-pip-version-check", options.wheel, "pytest-xdist"], check=True)
    for folder in ("tmp", "seed/objects"):
        (work / folder).mkdir(parents=True)
    for number in range(options.objects):
        # Hard links are much faster to create and delete than files with data.
        if number < 100:
            (work / f"seed/objects/{number}").write_text(f"{number:02}")
        else:
            (work / f"seed/objects/{number}").hardlink_to(work / f"seed/objects/{number % 100}")
    (work / "pytest.ini").write_text("[pytest]\nstonecrop_seed = seed\n")
    (work / "conftest.py").write_text(CONFTEST)
    (work / "test_forks.py").write_text(f"TESTS, OBJECTS = {options.tests}, {options.objects}\n{TESTS}")


def leftovers(work: Path) -> list[str]:
    found = [str(path) for path in (work / "tmp").iterdir()]
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (process / "exe").readlink().is_relative_to(work):
                found.append(f"process {process.name}")
    return found


def add_options(parser: Parser) -> None:
    parser.add_argument("wheel", type=Path, help="such as dist/stonecrop-*.whl")
    parser.add_number("--tests", 1000, "number of tests")
    parser.add_number("--objects", 100_000, "objects in each fork")
    parser.add_argument("--workers", type=int, default=0, help="pytest-xdist workers (0)")
    parser.add_number("--limit", 20.0, "limit of the mean and the 99th percentile, in milliseconds")


def check_options(parser: Parser, options: Options) -> None:
    if options.tests <= max(1, options.workers):
        parser.error("there must be more tests than workers")


def run(options: Options) -> bool:
    with stores.scratch(options.directory) as work:
        prepare(work, options)
        command = ["venv/bin/pytest", "-qx", f"-n{options.workers}", "--basetemp=pytest", "test_forks.py"]
        if subprocess.run(command, cwd=work, env={"PATH": os.defpath, "HOME": str(work), "TMPDIR": f"{work}/tmp"}).returncode:
            sys.exit("FAILED: the tests")
        if left := leftovers(work):
            sys.exit(f"FAILED: left behind {', '.join(left)}")
        workers = json.loads((work / "seconds.json").read_text())
    times = sorted(1000 * seconds for tests in workers for seconds in tests[1:])
    mean, p99 = statistics.mean(times), times[len(times) * 99 // 100]
    print("no bucket, snapshot, process or file is left")
    print(f"first test, which starts and seeds the server: {max(tests[0] for tests in workers):.1f} s")
    print(f"setup and teardown of the other {len(times)}: mean {mean:.1f} ms, p99 {p99:.1f} ms, maximum {times[-1]:.1f} ms")
    if options.limit <= max(mean, p99):
        sys.exit(f"FAILED: the limit is {options.limit} ms")
    return True
