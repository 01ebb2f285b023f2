"""Formats the results as Markdown."""

import math
from collections.abc import Iterator

from ..harness import markdown, noise
from . import limits
from .results import OURS, Results, Series
from .rows import ROWS, Row
from .verdict import DASH, verdict

LEGEND = """\
A peer's cell has the ratio of operations per second, then of CPU time. Above 1, Stonecrop is better. A dash marks a missing feature.
The distance is the limit divided by Stonecrop's operations per second."""
BUILD_LEGEND = """\
Above 1, Stonecrop is better than the other build. The range is the 95% confidence interval of the ratio over the rounds.
With equal builds, one verdict in 40 is `worse` by chance. Repeat such a row, and any row with a wide range, with more rounds."""


def number(value: float) -> str:
    return f"{value:.0f}" if 100 <= value else f"{value:.3g}"


def ratio(value: float) -> str:
    """Rounds down, so that a ratio below the goal never appears to meet it."""
    digits = 0 if 10 <= value else 2
    return f"{math.floor(value * 10**digits + 1e-9) / 10**digits:.{digits}f}"


def figures(series: Series) -> str:
    return f"{number(series.rate)}/s, CPU {number(series.cpu_us)} µs, p99 {number(series.p99_ms)} ms"


def peer_cell(row: Row, ours: Series, peer: Series) -> str:
    if not peer.samples:
        return "failed" if peer.failures else DASH
    if not ours.samples:
        return figures(peer)
    cell = f"{ratio(ours.rate / peer.rate)}, {ratio(peer.cpu_us / ours.cpu_us)}"
    if row.operation == "mixed":
        cell += f", p99 {ratio(peer.p99_ms / ours.p99_ms)}"
    return f"{cell} ({len(peer.failures)} failed)" if peer.failures else cell


def table(results: Results) -> Iterator[str]:
    peers = [name for name in results.servers if name != OURS]
    yield from markdown.head("work, clients", "operations/s", "CPU µs", "p99 ms", *peers, "limit, operations/s", "distance", "goal")
    for id, series in results.rows.items():
        row, ours = ROWS[id], series[OURS]
        limit = limits.lowest(row, results.hardware, results.nodes)
        cells = [f"{row.title}, {row.clients}"]
        cells += map(number, (ours.rate, ours.cpu_us, ours.p99_ms)) if ours.samples else ["failed", DASH, DASH]
        cells += [peer_cell(row, ours, series[peer]) for peer in peers]
        cells += [f"{number(limit.rate)} ({limit.resource})", number(limit.rate / ours.rate)] if limit and ours.samples else [DASH, DASH]
        yield markdown.row(*cells, verdict(series, limit, results.is_tmpfs))


def change_cells(ratios: list[float]) -> str:
    change = noise.change(ratios)
    return f"{change.ratio:.2f} ({change.low:.2f} to {change.high:.2f}) | {change.verdict}"


def build_table(results: Results, build: str) -> Iterator[str]:
    """Compares each round with the same round of another build, which ran directly before or after it."""
    yield from markdown.head("row", f"operations/s against {build}", "verdict", f"CPU time against {build}", "verdict")
    for id, row in results.rows.items():
        pairs = [(Series([ours]), Series([other])) for ours, other in zip(row[OURS].samples, row[build].samples)]
        has_failed = row[OURS].failures or row[build].failures
        if has_failed or len(pairs) < noise.ROUNDS_MIN:
            rate = cpu = f"{DASH} | failed" if has_failed else f"{DASH} | needs {noise.ROUNDS_MIN} rounds"
        else:
            rate = change_cells([ours.rate / other.rate for ours, other in pairs])
            cpu = change_cells([other.cpu_us / ours.cpu_us for ours, other in pairs])
        yield markdown.row(f"`{id}`", rate, cpu)


def server_notes(results: Results) -> Iterator[str]:
    for name, settings in results.servers.items():
        note = f"* **{name}**: {settings}."
        if peaks := [sample.peak_mib for series in results.rows.values() for sample in series[name].samples]:
            note += f" Peak memory: {max(peaks):.0f} MiB."
        small = results.rows["put-4k"][name].samples if "put-4k" in results.rows else []
        if written := sum(sample.written_bytes for sample in small):
            stored = sum(sample.operations for sample in small) * ROWS["put-4k"].objects.size
            note += f" PUT 4 KiB writes {written / stored:.1f} bytes per byte stored."
        yield note


def hardware_notes(results: Results) -> Iterator[str]:
    for round, rates in enumerate(results.hardware, 1):
        yield f"* Limits in round {round}, MiB/s: {', '.join(f'{resource} {rate:.0f}' for resource, rate in rates.items())}."
    if results.is_tmpfs:
        yield "* On tmpfs, cold reads come from memory, and no limit excuses a CPU ratio."
    else:
        yield "* A virtual disk may be rate-limited with a burst allowance. Repeat the rows at its limit with `--directory /dev/shm`."


def failure_notes(results: Results) -> Iterator[str]:
    for id, row in results.rows.items():
        for name, series in row.items():
            yield from (f"* **{name} failed** in `{id}`: {failure}" for failure in dict.fromkeys(series.failures))


def render(results: Results) -> str:
    notes = [*server_notes(results), *hardware_notes(results), *failure_notes(results)]
    builds = [line for build in results.builds for line in (*build_table(results, build), "", BUILD_LEGEND, "")]
    return "\n".join([results.conditions, "", *table(results), "", LEGEND, "", *builds, *notes])
