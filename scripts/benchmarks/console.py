"""Measures the response time of console pages with 10,000 buckets and a bucket of a million keys.

--directory is required. The first run fills the store in DIR, and later runs reuse it. Times are measured from the request
to the last byte of the page. Exits with 1 if the median time of a page exceeds 50 ms, or if a page with its assets
exceeds 100 KiB.

--zip instead stores 10,000 objects of 5 GiB in all in DIR, and downloads them as one zip file. It exits with 1 if a file
differs from its object, or if the server's peak memory exceeds 256 MiB. It needs 15 GiB of space.
"""

import hashlib
import http.client
import os
import pathlib
import re
import shutil
import statistics
import sys
import tempfile
import time
import urllib.parse
import zipfile
from concurrent.futures import ThreadPoolExecutor

from support import stonecrop
from support.measure import GIB, MIB

from .harness import stores
from .harness.markdown import print_head, print_row
from .harness.options import Options, Parser
from .harness.stores import Store

BUCKETS, KEYS = 10_000, 1_000_000
MILLISECONDS_MAX, SIZE_MAX = 50, 100 << 10
ZIP_OBJECTS, ZIP_SIZE, ZIP_MEMORY_MIB_MAX = 10_000, 5 << 30, 256
FOLDER = "objects?bucket=big&prefix=load/"
PAGES = [
    "", "buckets", "buckets?after=bucket-09000", "buckets?search=bucket-05", "connect", "objects?bucket=big", FOLDER,
    f"{FOLDER}&after=load/00900000", f"{FOLDER}&search=005", f"{FOLDER}&deleted=yes", "object?bucket=big&key=load/00500000",
    "time?bucket=big", "changes?bucket=big&snapshot=full", "objects?bucket=big--at-full&prefix=load/", "access?bucket=big",
    "settings?bucket=big", "document?bucket=big&setting=acl", "users", "groups", "policies", "policy", "keys", "nodes",
    "node?node=1", "work", "trace", "certificates", "accounts", "classes", "roles", "replication", "notifications", "backups", "shadows",
    f"{FOLDER}&sort=size", "unfinished?bucket=big", "forks?bucket=big", "bucket-replication?bucket=big", "events?bucket=big",
    "lifecycle?bucket=big", "cors?bucket=big",
]


def fill(store: Store) -> None:
    s3 = store.s3
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda name: s3.create_bucket(Bucket=name), ["big", *(f"bucket-{n:05}" for n in range(1, BUCKETS))]))
    store.load("put", 16, KEYS, bucket="big", concurrency=128)


def take_snapshot(store: Store) -> None:
    s3 = store.s3
    if s3.list_buckets(Prefix="big--at-")["Buckets"]:
        return
    s3.create_bucket(Bucket="big--at-full")
    for number in range(0, KEYS, KEYS // 20):
        s3.put_object(Bucket="big", Key=f"load/{number:08}", Body=os.urandom(16))


class Console:
    """One connection, logged in as root."""

    def __init__(self, port: int) -> None:
        self.connection = http.client.HTTPConnection("127.0.0.1", port)
        self.headers = {"Origin": f"http://127.0.0.1:{port}"}
        [token] = re.findall(rb'name="token" value="(\w+)"', self.ask("login"))
        self.ask("login", urllib.parse.urlencode({"token": token, "name": stonecrop.ACCESS_KEY, "secret": stonecrop.SECRET_KEY}))

    def ask(self, page: str, form: str | None = None) -> bytes:
        self.connection.request("POST" if form else "GET", f"/console/{page}", form, self.headers)
        answer = self.connection.getresponse()
        if answer.status != (303 if form else 200):
            sys.exit(f"/console/{page} answers {answer.status}")
        if cookie := answer.getheader("Set-Cookie"):
            self.headers["Cookie"] = cookie.split(";")[0]
        return answer.read()

    def measure(self, page: str, rounds: int) -> bool:
        """Prints the row of a page, and returns whether it is within the limits."""
        times = []
        for _ in range(rounds):
            begun = time.perf_counter()
            content = self.ask(page)
            times.append(1000 * (time.perf_counter() - begun))
        size = len(content) + sum(len(self.ask(asset)) for asset in set(re.findall(r'assets/[^"]+', content.decode())))
        median = statistics.median(times)
        print_row(f"`/{page}`", f"{times[0]:.1f}", f"{median:.1f}", f"{max(times):.1f}", f"{size / 1024:.0f}")
        return median < MILLISECONDS_MAX and size < SIZE_MAX


def measure_zip(store: Store) -> bool:
    """Prints the figures of one large zip file, and returns whether it is correct and within the memory limit."""
    store.s3.create_bucket(Bucket="zip")
    store.load("put", ZIP_SIZE // ZIP_OBJECTS + 1, ZIP_OBJECTS, bucket="zip")
    pages = store.s3.get_paginator("list_objects_v2").paginate(Bucket="zip")
    stored = {one["Key"]: one["ETag"].strip('"') for page in pages for one in page["Contents"]}
    console, before = Console(store.server.admin_port), store.reset_peak()
    with tempfile.TemporaryFile(dir=store.server.root) as file:
        console.connection.request("GET", "/console/zip?bucket=zip", headers=console.headers)
        shutil.copyfileobj(console.connection.getresponse(), file, MIB)
        peak = store.peak_mib()
        print(f"{file.tell() / GIB:.2f} GiB; server memory: {before:.0f} MiB before, at most {peak:.0f} MiB during the download")
        with zipfile.ZipFile(file) as archive:
            found = {name: hashlib.md5(archive.read(name), usedforsecurity=False).hexdigest() for name in archive.namelist()}
    print(f"{len(found.items() & stored.items())} of {len(stored)} files match their ETags")
    return found == stored and peak <= ZIP_MEMORY_MIB_MAX


def measure_pages(store: Store, options: Options) -> bool:
    if not (store.server.root / "filled").exists():
        fill(store)
        (store.server.root / "filled").touch()
    if options.fill_only:
        return True
    take_snapshot(store)
    console = Console(store.server.admin_port)
    print_head("page", "first, ms", "median, ms", "slowest, ms", "KiB with assets")
    return all([console.measure(page, options.rounds) for page in PAGES])


def add_options(parser: Parser) -> None:
    parser.add_number("--rounds", 30, "requests for each page")
    parser.add_flag("--fill-only", "fill the store, and measure nothing")
    parser.add_flag("--zip", "measure the download of a zip file instead")


def check_options(parser: Parser, options: Options) -> None:
    if not options.directory:
        parser.error("--directory must name the directory that keeps the store")


def run(options: Options) -> bool:
    with stores.store(options, root=pathlib.Path(options.directory)) as store:
        is_met = measure_zip(store) if options.zip else measure_pages(store, options)
        store.server.stop()
    return is_met
