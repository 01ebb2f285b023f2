"""Measures the slowdown of requests while hundreds of slow clients are connected.

CLIENTS clients download a large object and the same number upload one, each at RATE KiB/s. Small and large requests of
other clients are measured before, during and after these transfers. Exits with 1 if the p99 of any request type is more
than twice its baseline, or if a slow transfer is aborted.

Each phase writes new keys. With --overwrite, the later phases replace the objects of the first, so they also run beside
garbage collection and compaction. `--clients 0 --overwrite` measures the effect of that work alone.
"""

import itertools
import os
import socket
import threading
import time
import urllib.parse
from collections.abc import Callable
from typing import Any

from support import stonecrop
from support.measure import KIB, MIB

from .harness import stores
from .harness.load import BUCKET
from .harness.markdown import print_head, print_row
from .harness.options import Options, Parser

BIG = 256 * MIB
RATIO_MAX = 2.0
# Below this, what differs is the scheduler.
NOISE_MILLISECONDS = 5.0
KINDS = [("put", 1 * KIB, 16), ("get", 1 * KIB, 16), ("put", 1 * MIB, 4), ("get", 1 * MIB, 4), ("put", 16 * MIB, 1)]
# Each client moves some bytes so often.
TICK_SECONDS = 0.5
# Clients of the world do not move in step: in each part of a tick another share of them does.
TICK_PARTS = 50

Figures = dict[tuple[str, int], tuple[float, float]]


class SlowClients:
    """Transfers that go on in a thread until they are stopped, all at the same slow rate."""

    def __init__(self, server: stonecrop.Server, count: int, rate: int) -> None:
        self.server, self.step = server, int(rate * TICK_SECONDS)
        self.broken = 0
        self.stopping = threading.Event()
        s3 = server.client(signature_version="s3v4")
        get = s3.generate_presigned_url("get_object", {"Bucket": BUCKET, "Key": "big"})
        puts = [s3.generate_presigned_url("put_object", {"Bucket": BUCKET, "Key": f"slow-{number}"}) for number in range(count)]
        self.readers = [self.open(self.head("GET", get)) for _ in range(count)]
        self.writers = [self.open(self.head("PUT", url, f"Content-Length: {BIG}\r\n")) for url in puts]
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def head(self, method: str, url: str, headers: str = "") -> bytes:
        parts = urllib.parse.urlsplit(url)
        return f"{method} {parts.path}?{parts.query} HTTP/1.1\r\nHost: {self.server.host}\r\n{headers}\r\n".encode()

    def open(self, head: bytes) -> socket.socket:
        client = socket.socket()
        # The system would take megabytes for a slow reader otherwise.
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16 * KIB)
        client.connect(self.server.address)
        client.sendall(head)
        client.setblocking(False)
        return client

    def run(self) -> None:
        chunk = bytes(self.step)
        begun = time.monotonic()
        for part in itertools.count():
            for reader in self.readers[part % TICK_PARTS :: TICK_PARTS]:
                self.attempt(self.receive, reader)
            for writer in self.writers[part % TICK_PARTS :: TICK_PARTS]:
                self.attempt(writer.send, chunk)
            next_part = begun + (part + 1) * TICK_SECONDS / TICK_PARTS
            if self.stopping.wait(max(0.0, next_part - time.monotonic())):
                return

    def attempt(self, transfer: Callable[[Any], object], what: object) -> None:
        try:
            transfer(what)
        except BlockingIOError:
            pass
        except OSError:
            self.broken += 1

    def receive(self, reader: socket.socket) -> None:
        if not reader.recv(self.step):
            raise ConnectionResetError

    def stop(self) -> None:
        self.stopping.set()
        self.thread.join()
        for client in self.readers + self.writers:
            client.close()


def phase(store: stores.Store, name: str, prefix: str, count: int) -> Figures:
    """p50 and p99 of each kind of request, in milliseconds."""
    figures: Figures = {}
    for operation, size, concurrency in KINDS:
        requests = max(20, min(count, count * 64 * KIB // size))
        report = store.load(operation, size, requests, concurrency=concurrency, prefix=f"{prefix}-{size}")
        figures[operation, size] = (report["p50_milliseconds"], report["p99_milliseconds"])
    print(f"{name}: memory {store.memory_mib():.0f} MiB", flush=True)
    return figures


def print_table(phases: list[Figures]) -> None:
    print_head("request", "without: p50, p99 ms", "beside them", "after them", "p99 beside : without")
    for kind in phases[0]:
        cells = [f"{figures[kind][0]:.1f}, {figures[kind][1]:.1f}" for figures in phases]
        print_row(f"{kind[0].upper()} {kind[1] // KIB} KiB", *cells, f"{phases[1][kind][1] / phases[0][kind][1]:.2f}")


def add_options(parser: Parser) -> None:
    parser.add_argument("--clients", type=int, default=500, help="number of slow clients per direction (%(default)s)")
    parser.add_number("--rate", 16, "rate of each slow client in KiB/s")
    parser.add_number("--count", 10_000, "small requests per request type and phase")
    parser.add_number("--disks", 6, "number of directories")
    parser.add_argument("--warm-up", type=float, default=10, help="seconds of slow transfers before others are measured (%(default)s)")
    parser.add_flag("--overwrite", "write the same keys in all phases")


def run(options: Options) -> bool:
    prefixes = ["before"] * 3 if options.overwrite else ["before", "beside", "after"]
    with stores.store(options, disks=options.disks) as store:
        store.load("create-bucket")
        store.s3.put_object(Bucket=BUCKET, Key="big", Body=os.urandom(BIG))
        phases = [phase(store, "without", prefixes[0], options.count)]
        slow = SlowClients(store.server, options.clients, options.rate * KIB)
        time.sleep(options.warm_up)
        phases.append(phase(store, f"beside {options.clients} slow transfers each way", prefixes[1], options.count))
        broken = slow.broken
        slow.stop()
        time.sleep(2)
        phases.append(phase(store, "after them", prefixes[2], options.count))
    print()
    print_table(phases)
    before, beside = phases[0], phases[1]
    slower = [kind for kind in before if max(NOISE_MILLISECONDS, RATIO_MAX * before[kind][1]) < beside[kind][1]]
    print(f"\nslow transfers that broke off: {broken}; more than {RATIO_MAX} times as slow: {slower or 'nothing'}")
    return not slower and not broken
