"""Measures the throughput of this machine's disk, loopback device and hash functions, in MiB/s."""

import concurrent.futures
import contextlib
import hashlib
import mmap
import os
import socket
import tempfile
import time
from collections.abc import Callable

from support.measure import MIB

FILES, CONNECTIONS = 6, 4
HUGE_PAGE = 2 * MIB


def rate(work: Callable[[int], object], count: int, size: int) -> float:
    """Returns the throughput of `count` threads that move `size` bytes together."""
    begun = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(count) as threads:
        list(threads.map(work, range(count)))
    return size / MIB / (time.monotonic() - begun)


def huge_buffer(size: int) -> mmap.mmap:
    """Returns random bytes in huge pages, if the kernel has them. A disk request then needs few segments."""
    buffer = mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE)
    with contextlib.suppress(OSError):
        buffer.madvise(mmap.MADV_HUGEPAGE)
    buffer.write(os.urandom(size))
    return buffer


def disk_rates(directory: str, size: int) -> tuple[float, float]:
    """Writes about `size` bytes with direct I/O and a sync after each write, then reads them. Returns both rates."""
    batch = 4 * HUGE_PAGE
    offsets = range(0, size // FILES, batch)
    buffers = [huge_buffer(batch) for _ in range(FILES)]
    files: list[int] = []

    def write(number: int) -> None:
        for offset in offsets:
            os.pwrite(files[number], buffers[number], offset)
            os.fdatasync(files[number])

    def read(number: int) -> None:
        for offset in offsets:
            os.preadv(files[number], [buffers[number]], offset)

    with tempfile.TemporaryDirectory(prefix="stonecrop-disk-", dir=directory) as parent, contextlib.ExitStack() as stack:
        for number in range(FILES):
            files.append(os.open(f"{parent}/{number}", os.O_RDWR | os.O_CREAT | os.O_DIRECT))
            stack.callback(os.close, files[-1])
            os.posix_fallocate(files[-1], 0, len(offsets) * batch)
        total = FILES * len(offsets) * batch
        return rate(write, FILES, total), rate(read, FILES, total)


def loopback_rate(size: int) -> float:
    """Sends `size` bytes of memory 16 times over concurrent connections."""
    rounds, hot = 16, memoryview(os.urandom(MIB) * max(1, size // MIB))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        pairs = [(socket.create_connection(listener.getsockname()), listener.accept()[0]) for _ in range(CONNECTIONS)]

    def move(number: int) -> None:
        pair, is_receiver = divmod(number, 2)
        with pairs[pair][is_receiver] as end:
            if is_receiver:
                buffer = bytearray(MIB // 2)
                while end.recv_into(buffer):
                    pass
            else:
                for _ in range(rounds):
                    end.sendall(hot[pair * len(hot) // CONNECTIONS : (pair + 1) * len(hot) // CONNECTIONS])

    return rate(move, 2 * CONNECTIONS, rounds * len(hot))


def hash_rate(name: str) -> float:
    """Hashes one stream. Returns the best of several attempts."""
    data = os.urandom(16 * MIB)
    return max(rate(lambda _: hashlib.new(name, data, usedforsecurity=False), 1, len(data)) for _ in range(5))
