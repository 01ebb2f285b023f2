"""Generates load with `stonecrop bench`, and measures servers meanwhile. The load has its own process, whose CPU time is not counted."""

import dataclasses
import time
from collections.abc import Callable, Mapping

from support import measure
from support.measure import GIB, MIB

Report = dict[str, float]
# The default bucket of `stonecrop bench`.
BUCKET = "stonecrop-bench"
COST_COLUMNS = ["ops/s", "MiB/s", "p50 ms", "p99 ms", "CPU µs/op", "CPU-s/GiB"]


def flags(**values: object) -> list[str]:
    """Turns `part_size=8` into `--part-size=8`. `None` omits a flag."""
    return [f"--{name.replace('_', '-')}={value}" for name, value in values.items() if value is not None]


def load(endpoint: str, operation: str, *, keys: Mapping[str, str] = measure.CREDENTIALS, **values: object) -> Report:
    """Runs one load with the flags `values`. Adds `rate`, in operations per second, to its report."""
    report = measure.load(endpoint, operation, *flags(**values), environment=keys)
    return report | {"rate": report["operations"] / report["seconds"]}


def latency_cells(report: Report) -> list[str]:
    return [f"{report['p50_milliseconds']:.2f}", f"{report['p99_milliseconds']:.2f}"]


def cost_cells(report: Report, count: int, cpu_seconds: float) -> list[str]:
    """Returns the cells of `COST_COLUMNS` for a load of `count` operations."""
    seconds, moved = report["seconds"], report["bytes"]
    rates = [f"{count / seconds:.0f}", f"{moved / MIB / seconds:.0f}" if moved else ""]
    return [*rates, *latency_cells(report), f"{cpu_seconds * 1e6 / count:.0f}", f"{cpu_seconds / (moved / GIB):.2f}" if moved else ""]


def timed(work: Callable[..., object], *arguments: object) -> float:
    started = time.monotonic()
    work(*arguments)
    return time.monotonic() - started


@dataclasses.dataclass(frozen=True)
class Used:
    seconds: float
    cpu_seconds: float


class Stopwatch:
    """Measures the wall time, and the CPU time of some processes, from its creation."""

    def __init__(self, *pids: int) -> None:
        self.pids = pids
        self.start = self.clocks()

    def clocks(self) -> Used:
        return Used(time.monotonic(), sum(map(measure.cpu_seconds, self.pids)))

    def read(self) -> Used:
        now = self.clocks()
        return Used(now.seconds - self.start.seconds, now.cpu_seconds - self.start.cpu_seconds)
