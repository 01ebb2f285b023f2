"""A process that emulates one hard disk as a FUSE file: `drive.py IMAGE MOUNT_POINT`.

Each line on standard input is `timed` or `instant`, and selects whether requests take their modelled time. The response is a line
with the counters since the previous line. The process ends with its input. The message formats are those of linux/fuse.h.
"""

import contextlib
import ctypes
import dataclasses
import errno
import json
import os
import select
import stat
import struct
import sys
import time

BYTES_PER_SECOND, SEEK_SECONDS, FLUSH_SECONDS = 200e6, 0.008, 0.004
# Later requests make up for at most this much oversleeping.
CREDIT_SECONDS_MAX = 0.02

FORGET, GETATTR, OPEN, READ, WRITE, RELEASE, FSYNC, FLUSH, INIT, INTERRUPT = 2, 3, 14, 15, 16, 18, 20, 25, 26, 36
BIG_WRITES, MAX_PAGES, OPEN_DIRECT_IO = 1 << 5, 1 << 22, 1
MNT_DETACH = 2
TRANSFER_SIZE_MAX, PAGE_SIZE = 1024**2, 4096
IN_HEADER = struct.Struct("=4xIQ24x")  # opcode, request ID
TRANSFER_IN = struct.Struct("=8xQI20x")  # offset, size
OUT_HEADER = struct.Struct("=IiQ")  # length, error, request ID
INIT_OUT = struct.Struct("=II4xI4xI4xH34x")  # major and minor version, flags, bytes and pages per request
ATTR_OUT = struct.Struct("=Q8xQQ44xII20x")  # seconds of validity, inode, size, mode, links
OPEN_OUT = struct.Struct("=8xI4x")  # flags
WRITE_OUT = struct.Struct("=I4x")  # size


@dataclasses.dataclass
class Counters:
    busy_seconds: float = 0
    seeks: int = 0
    read_bytes: int = 0
    written_bytes: int = 0


class Model:
    """Accounts for the time of a disk with one head, no cache and no command queue."""

    def __init__(self) -> None:
        self.counters = Counters()
        self.position = 0
        self.is_dirty = False

    def read(self, offset: int, size: int) -> None:
        self.counters.read_bytes += size
        self.transfer(offset, size)

    def write(self, offset: int, size: int) -> None:
        self.counters.written_bytes += size
        self.is_dirty = True
        self.transfer(offset, size)

    def flush(self) -> None:
        if self.is_dirty:
            self.counters.busy_seconds += FLUSH_SECONDS
        self.is_dirty = False

    def transfer(self, offset: int, size: int) -> None:
        """The head passes over a gap in front of it if that is faster than a seek."""
        approach_seconds = (offset - self.position) / BYTES_PER_SECOND
        if not 0 <= approach_seconds <= SEEK_SECONDS:
            approach_seconds = SEEK_SECONDS
            self.counters.seeks += 1
        self.counters.busy_seconds += approach_seconds + size / BYTES_PER_SECOND
        self.position = offset + size


class Drive:
    def __init__(self, image: int, fuse: int) -> None:
        self.image, self.fuse = image, fuse
        self.model = Model()
        self.buffer = memoryview(bytearray(TRANSFER_SIZE_MAX + PAGE_SIZE))
        self.is_timed = False
        self.credit_seconds = 0.0

    def serve(self) -> None:
        while True:
            if sys.stdin not in select.select([sys.stdin, self.fuse], [], [])[0]:
                # The kernel withdraws the request of a process that was killed.
                with contextlib.suppress(BlockingIOError, FileNotFoundError):
                    self.serve_request()
            elif command := sys.stdin.readline():
                self.is_timed = command == "timed\n"
                print(json.dumps(dataclasses.asdict(self.model.counters)), flush=True)
                self.model.counters = Counters()
            else:
                return

    def serve_request(self) -> None:
        begun, busy_before = time.monotonic(), self.model.counters.busy_seconds
        length = os.readv(self.fuse, [self.buffer])
        opcode, id = IN_HEADER.unpack_from(self.buffer)
        if opcode in (FORGET, INTERRUPT):
            return
        try:
            code, body = 0, self.execute(opcode, self.buffer[IN_HEADER.size : length])
        except OSError as error:
            code, body = error.errno or errno.EIO, b""
        if self.is_timed:
            due = begun + self.model.counters.busy_seconds - busy_before - self.credit_seconds
            if 0 < (seconds := due - time.monotonic()):
                time.sleep(seconds)
            self.credit_seconds = min(time.monotonic() - due, CREDIT_SECONDS_MAX)
        os.writev(self.fuse, [OUT_HEADER.pack(OUT_HEADER.size + len(body), -code, id), body])

    def execute(self, opcode: int, arguments: memoryview) -> bytes:
        if opcode == READ:
            offset, size = TRANSFER_IN.unpack_from(arguments)
            self.model.read(offset, size)
            return os.pread(self.image, size, offset)
        if opcode == WRITE:
            offset, size = TRANSFER_IN.unpack_from(arguments)
            self.model.write(offset, size)
            return WRITE_OUT.pack(os.pwrite(self.image, arguments[TRANSFER_IN.size :], offset))
        if opcode == FSYNC:
            self.model.flush()
            return b""
        if opcode == INIT:
            return INIT_OUT.pack(7, 31, BIG_WRITES | MAX_PAGES, TRANSFER_SIZE_MAX, TRANSFER_SIZE_MAX // PAGE_SIZE)
        if opcode == GETATTR:
            return ATTR_OUT.pack(3600, 1, os.fstat(self.image).st_size, stat.S_IFREG | 0o600, 1)
        if opcode == OPEN:
            return OPEN_OUT.pack(OPEN_DIRECT_IO)
        if opcode in (FLUSH, RELEASE):
            return b""
        raise OSError(errno.ENOSYS, "unsupported request")


def main(image_path: str, mount_point: str) -> None:
    libc, target = ctypes.CDLL(None, use_errno=True), os.fsencode(mount_point)
    image, fuse = os.open(image_path, os.O_RDWR), os.open("/dev/fuse", os.O_RDWR | os.O_NONBLOCK)
    options = f"fd={fuse},rootmode={stat.S_IFREG:o},user_id=0,group_id=0,allow_other"
    if libc.mount(b"stonecrop-bench", target, b"fuse", ctypes.c_ulong(0), options.encode()):
        sys.exit(f"Cannot mount a FUSE file: {os.strerror(ctypes.get_errno())}")
    try:
        Drive(image, fuse).serve()
    finally:
        # The exit of the last process in the namespace unmounts ext4, which would wait forever on an open FUSE connection.
        os.close(fuse)
        libc.umount2(target, MNT_DETACH)


if __name__ == "__main__":
    main(*sys.argv[1:])
