"""Times the conversion of a MinIO volume beside `import --verify` from the running MinIO.

MINIO (default: minio on PATH) writes each volume, with distinct bodies.
A row needs twice its size in free space, plus parity. MinIO's files are evicted from the page cache before each copy.
"""

import contextlib
import dataclasses
import json
import os
import shutil
import signal
import statistics
import subprocess
import sys
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path

from support.measure import memory_mib
from support.stonecrop import binary

from .harness import page_cache, stores
from .harness.deployment import Deployment, Layout
from .harness.load import timed
from .harness.markdown import print_head, print_row
from .harness.options import Options, Parser

MINIO = os.environ.get("MINIO", "minio")
USER, PASSWORD = "bench", "bench-secret"
# The number and the size of the objects. All keys of a row are in one directory.
ROWS = {"medium": (1024, 1 << 20), "small": (100_000, 4096), "large": (320, 32 << 20), "million": (1_000_000, 16)}
COLUMNS = ["objects", "conversion, s", "import, s", "ratio", "peak MiB: conversion; import's server", "slowest `live`, ms", "added to a start, ms"]
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


@dataclasses.dataclass
class Start:
    seconds: float = 0
    live_seconds_max: float = 0


def drives(work: Path, name: str, count: int) -> Deployment:
    """Creates directories that MinIO and Stonecrop can serve with the same command line and the same variables."""
    deployment = Deployment(work / name, Layout("127.0.0.1", 1, count), "plain", (USER, PASSWORD))
    keys = {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD, "AWS_ACCESS_KEY_ID": USER, "AWS_SECRET_ACCESS_KEY": PASSWORD}
    settings = {"MINIO_UPDATE": "off", "MINIO_CI_CD": "1", "MINIO_BROWSER": "off"}
    deployment.environment = keys | settings | {"HOME": str(work), "PATH": os.environ["PATH"]}
    return deployment


def responds(deployment: Deployment, check: str) -> bool:
    try:
        with OPENER.open(f"{deployment.endpoint}/minio/health/{check}", timeout=60):
            return True
    except OSError:
        return False


@contextlib.contextmanager
def serving(program: object, deployment: Deployment) -> Iterator[Start]:
    """Starts a server, and waits until it admits clients."""
    console, start, begun = deployment.free_address(), Start(), time.monotonic()
    deployment.admin_urls[1] = deployment.url(console)
    deployment.spawn(1, program, "server", "--address", deployment.address(1), "--console-address", console, *deployment.directories(1))
    try:
        while not responds(deployment, "cluster"):
            deployment.check_running()
            start.live_seconds_max = max(start.live_seconds_max, timed(responds, deployment, "live"))
            time.sleep(min(0.2, (time.monotonic() - begun) / 50))
        start.seconds = time.monotonic() - begun
        yield start
    finally:
        deployment.stop(signal.SIGTERM)


def client(server: Deployment, *words: str) -> str:
    urls = {"AWS_ENDPOINT_URL": server.endpoint, "STONECROP_ADMIN_URL": server.admin_urls[1]}
    done = subprocess.run([binary(), *words], env=server.environment | urls, stdout=subprocess.PIPE, text=True)
    if done.returncode:
        sys.exit(f"`stonecrop {words[0]}` has failed:\n{done.stdout[-2000:]}")
    return done.stdout


def check_copy(server: Deployment, count: int) -> float:
    """Checks the number of objects. Returns the server's peak memory before that check, in MiB."""
    peak = memory_mib(server.processes[1].pid, "VmHWM")
    [bucket] = json.loads(client(server, "admin", "bucket", "list", "--json"))["buckets"]
    if bucket["usage"]["objects"] != count:
        sys.exit(f"the copy has {bucket['usage']['objects']} of {count} objects")
    return peak


def later_start_seconds(deployment: Deployment) -> float:
    seconds = []
    for _ in range(5):
        with serving(binary(), deployment) as start:
            seconds.append(start.seconds)
    return statistics.median(seconds)


def measure(work: Path, count: int, size: int, drive_count: int) -> list[str]:
    volume, plain = drives(work, "volume", drive_count), drives(work, "plain", drive_count)
    with serving(os.path.abspath(shutil.which(MINIO) or MINIO), volume), serving(binary(), plain):
        client(volume, "bench", "create-bucket")
        client(volume, "bench", "put", f"--count={count}", f"--size={size}", "--payload=unsigned")
        client(plain, "alias", "set", "old", volume.endpoint, USER, PASSWORD)
        page_cache.evict(volume.root)
        import_seconds = timed(client, plain, "import", "old", "--verify")
        import_mib = check_copy(plain, count)
    plain_start = later_start_seconds(plain)
    shutil.rmtree(plain.root)
    page_cache.evict(volume.root)
    with serving(binary(), volume) as conversion:
        memory = f"{check_copy(volume, count):.0f}; {import_mib:.0f}"
    added = later_start_seconds(volume) - plain_start
    times = [f"{conversion.seconds:.1f}", f"{import_seconds:.1f}", f"{conversion.seconds / import_seconds:.2f}"]
    return [f"{count:,} of {size:,} bytes", *times, memory, f"{conversion.live_seconds_max * 1000:.0f}", f"{added * 1000:.0f}"]


def add_options(parser: Parser) -> None:
    parser.add_argument("--rows", default="medium,small,large", help=f"measure these of {', '.join(ROWS)} (%(default)s)")
    parser.add_number("--drives", 1, "give both servers this many directories")
    parser.add_number("--scale", 1.0, "multiply the numbers of objects by this factor")


def check_options(parser: Parser, options: Options) -> None:
    options.rows = [ROWS.get(name) or parser.error(f"there is no row {name}") for name in options.rows.split(",")]
    if not shutil.which(MINIO):
        parser.error(f"{MINIO} is not a program: set MINIO")


def run(options: Options) -> bool:
    print_head(*COLUMNS)
    for count, size in options.rows:
        with stores.scratch(options.directory) as work:
            print_row(*measure(work, max(1, round(count * options.scale)), size, options.drives))
    return True
