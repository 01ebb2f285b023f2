"""Measures the memory use of a server with default settings: idle, with idle connections, and with one large object.

The object is uploaded in parts of 8 MiB, ten at a time (the default of the aws CLI and boto3), and downloaded in one
GET. Exits with 1 if a limit is exceeded: 64 MiB when idle, 32 MiB more with 256 idle connections, or 300 MiB at the
peak.
"""

import socket

from support.measure import GIB, MIB

from .harness import stores
from .harness.load import Stopwatch
from .harness.markdown import print_head, print_row
from .harness.options import Options, Parser

CONNECTIONS = 256
IDLE_MIB_MAX, CONNECTIONS_MIB_MAX, PEAK_MIB_MAX = 64, 32, 300


class Bounds:
    """Prints what was measured beside its bound, and remembers whether all were kept."""

    def __init__(self):
        self.are_kept = True
        print_head("state", "MiB", "bound MiB")

    def check(self, state, mib, bound):
        self.are_kept &= mib < bound
        print_row(state, f"{mib:.1f}", bound)


def connections_mib(store):
    """What connections cost that have been used once and are kept open."""
    before = store.memory_mib()
    connections = [socket.create_connection(store.server.address) for _ in range(CONNECTIONS)]
    for connection in connections:
        connection.sendall(b"GET /minio/health/live HTTP/1.1\r\nHost: localhost\r\n\r\n")
        assert connection.recv(64 * 1024).startswith(b"HTTP/1.1 200")
    after = store.memory_mib()
    for connection in connections:
        connection.close()
    return after - before


def upload(store, size):
    """One multipart upload by boto3, in parts of 8 MiB and ten threads: its defaults."""
    path = store.server.root / "large"
    with open(path, "wb") as file:
        file.truncate(size)
    store.s3.upload_file(str(path), "large", "load/00000000")
    path.unlink()


def transfer(store, bounds, state, size, move):
    store.reset_peak()
    watch = Stopwatch(store.pid)
    move()
    used, gib = watch.read(), size / GIB
    state = f"{state} of {gib:g} GiB ({gib * 1024 / used.seconds:.0f} MiB/s, {used.cpu_seconds / gib:.2f} CPU-s/GiB), peak"
    bounds.check(state, store.peak_mib(), PEAK_MIB_MAX)


def download(store, size):
    report = store.load("get", count=1, bucket="large", concurrency=1)
    assert report["bytes"] == size, report


def add_options(parser: Parser) -> None:
    parser.add_number("--gib", 5.0, "object size in GiB")


def run(options: Options) -> bool:
    size = int(options.gib * GIB) // MIB * MIB
    with stores.store(options, disks=6) as store:
        bounds = Bounds()
        bounds.check("idle after the start", store.memory_mib(), IDLE_MIB_MAX)
        bounds.check(f"{CONNECTIONS} idle connections, added", connections_mib(store), CONNECTIONS_MIB_MAX)
        store.s3.create_bucket(Bucket="large")
        transfer(store, bounds, "multipart upload", size, lambda: upload(store, size))
        transfer(store, bounds, "download", size, lambda: download(store, size))
        bounds.check("after the load", store.memory_mib(), PEAK_MIB_MAX)
        store.server.stop()
    return bounds.are_kept
