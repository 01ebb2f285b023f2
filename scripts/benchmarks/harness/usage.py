"""Reads the CPU time, disk writes and memory of a server's processes from the kernel."""

import contextlib
import ctypes
import dataclasses
import pathlib
import time

from support import measure

LIBC = ctypes.CDLL(None)
# A server is nearly idle if it uses less than this share of a core for this long. Four idle nodes use about 0.03.
IDLE_SHARE, IDLE_SECONDS = 0.08, 0.4


@dataclasses.dataclass
class Usage:
    """Totals over all processes since their start."""

    cpu_seconds: float = 0
    written_bytes: int = 0
    peak_mib: float = 0


def members(groups: list[int]) -> list[int]:
    """Returns all processes in these process groups."""
    found = []
    for path in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if int((path / "stat").read_text().rsplit(")", 1)[1].split()[2]) in groups:
                found.append(int(path.name))
    return found


def cpu_seconds(pid: int) -> float:
    """Reads the CPU clock of a process. The times in /proc have a resolution of only 10 ms."""
    clock = ctypes.c_int()
    if error := LIBC.clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(error, f"cannot read the CPU time of process {pid}")
    return time.clock_gettime(clock.value)


def io_counter(pid: int, name: str) -> int:
    counters = dict(line.split(": ") for line in pathlib.Path(f"/proc/{pid}/io").read_text().splitlines())
    return int(counters[name])


def read(pids: list[int]) -> Usage:
    total = Usage()
    for pid in pids:
        total.cpu_seconds += cpu_seconds(pid)
        total.peak_mib += measure.memory_mib(pid, "VmHWM")
        # I/O accounting is an optional feature of the kernel.
        with contextlib.suppress(FileNotFoundError):
            total.written_bytes += io_counter(pid, "write_bytes")
    return total


def read_when_idle(pids: list[int], seconds_max: float) -> Usage:
    """Waits for the end of background work. Returns the usage without the final idle interval."""
    deadline, last = time.monotonic() + seconds_max, read(pids)
    while time.monotonic() < deadline:
        time.sleep(IDLE_SECONDS)
        now = read(pids)
        if now.cpu_seconds - last.cpu_seconds < IDLE_SHARE * IDLE_SECONDS and now.written_bytes - last.written_bytes < measure.MIB:
            break
        last = now
    return last
