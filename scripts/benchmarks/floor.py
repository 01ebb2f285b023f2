"""Measures the kernel's cost of a PUT and a GET, which is a lower bound for the server.

Sends 1 GiB over one loopback connection in stripes of 2 MiB. Each stripe is written as six shards of 512 KiB to six
preallocated files, with a sync after each, and is then read back. CPU time covers only the serving thread. There is no
hashing, parity or HTTP.

A second table shows the maximum throughput of this machine, with six concurrent files and with four concurrent
connections.
"""

import mmap
import os
import socket
import time

from support.measure import GIB, KIB, MIB

from .harness import stores
from .harness.hardware import disk_rates, loopback_rate
from .harness.markdown import print_head, print_row
from .harness.options import Options, Parser

STRIPE, SHARDS_DATA, SHARDS = 2 * MIB, 4, 6
SHARD = STRIPE // SHARDS_DATA
STEPS = ["receive", "write", "sync", "read", "send"]


class Meter:
    """Adds up CPU time of this thread by step."""

    def __init__(self):
        self.seconds = dict.fromkeys(STEPS, 0.0)

    def run(self, step, work):
        before = time.clock_gettime(time.CLOCK_THREAD_CPUTIME_ID)
        result = work()
        self.seconds[step] += time.clock_gettime(time.CLOCK_THREAD_CPUTIME_ID) - before
        return result


def serve(connection, files, buffer, meter):
    """Takes 1 GiB from the connection onto the files, then sends it back from there."""

    def receive():
        filled = 0
        while filled < STRIPE:
            filled += connection.recv_into(buffer[filled:STRIPE], min(64 * KIB, STRIPE - filled))

    for stripe in range(GIB // STRIPE):
        meter.run("receive", receive)
        for number, file in enumerate(files):
            shard = buffer[number * SHARD : (number + 1) * SHARD]
            meter.run("write", lambda: os.pwrite(file, shard, stripe * SHARD))
            meter.run("sync", lambda: os.fdatasync(file))
    for stripe in range(GIB // STRIPE):
        for number, file in enumerate(files[:SHARDS_DATA]):
            shard = buffer[number * SHARD : (number + 1) * SHARD]
            meter.run("read", lambda: os.preadv(file, [shard], stripe * SHARD))
            meter.run("send", lambda: connection.sendall(shard))


def be_client(port):
    """Sends 1 GiB and takes it back, in a process of its own."""
    client = socket.create_connection(("127.0.0.1", port))
    piece, buffer = os.urandom(MIB), bytearray(MIB)
    for _ in range(GIB // MIB):
        client.sendall(piece)
    received = 0
    while received < GIB:
        received += client.recv_into(buffer)
    os._exit(0)


def measure(directory, flags):
    meter = Meter()
    files = [os.open(f"{directory}/{number}", os.O_RDWR | os.O_CREAT | os.O_TRUNC | flags) for number in range(SHARDS)]
    for file in files:
        os.posix_fallocate(file, 0, GIB // SHARDS_DATA)
        os.fsync(file)
    with socket.create_server(("127.0.0.1", 0)) as listener, mmap.mmap(-1, SHARDS * SHARD) as memory:
        if os.fork() == 0:
            be_client(listener.getsockname()[1])
        connection, _ = listener.accept()
        memory.write(os.urandom(len(memory)))
        with memoryview(memory) as buffer:
            serve(connection, files, buffer, meter)
        connection.close()
        os.wait()
    for file in files:
        os.close(file)
    return meter.seconds


def add_options(parser: Parser) -> None:
    pass


def run(options: Options) -> bool:
    print("CPU-s per GiB of the object\n")
    print_head("files", *STEPS, "PUT", "GET")
    with stores.scratch(options.directory) as directory:
        for name, flags in [("page cache", 0), ("direct", os.O_DIRECT)]:
            seconds = measure(directory, flags)
            put = seconds["receive"] + seconds["write"] + seconds["sync"]
            print_row(name, *(f"{cell:.2f}" for cell in [*seconds.values(), put, seconds["read"] + seconds["send"]]))
        written, read = disk_rates(str(directory), GIB * SHARDS // SHARDS_DATA)
    print("\nMiB/s\n")
    print_head("written", "read", "over loopback")
    print_row(f"{written:.0f}", f"{read:.0f}", f"{loopback_rate(512 * MIB):.0f}")
    return True
