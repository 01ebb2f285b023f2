"""Collects the figures, judges them by the goals, and formats them as Markdown and JSON."""

import dataclasses
import statistics
import sys
from collections.abc import Iterator

from ...harness import markdown
from ..report import number
from ..results import OURS
from ..verdict import DASH
from .rows import ROWS
from .testbed import Figure


@dataclasses.dataclass
class Cell:
    """All rounds of one row on one server. It is empty if the row does not apply to the server."""

    rounds: list[Figure] = dataclasses.field(default_factory=list)
    failures: list[str] = dataclasses.field(default_factory=list)

    @property
    def value(self) -> float | None:
        return statistics.mean(figure.value for figure in self.rounds) if self.rounds and not self.failures else None

    def __str__(self) -> str:
        return "failed" if self.failures else DASH if self.value is None else number(self.value)


class Table:
    def __init__(self, conditions: str, servers: list[str], ids: list[str]) -> None:
        self.conditions = conditions
        self.versions = dict.fromkeys(servers, "not started")
        self.cells = {id: {server: Cell() for server in servers} for id in ROWS if id in ids}

    def record(self, id: str, server: str, figure: Figure) -> None:
        self.cells[id][server].rounds.append(figure)
        print(f"{id:15} {server:10} {number(figure.value)} ({details(figure)})", file=sys.stderr)

    def record_failure(self, id: str, server: str, error: Exception) -> None:
        reason = " ".join(str(error).split())
        self.cells[id][server].failures.append(reason)
        print(f"{id:15} {server:10} FAILED: {reason}", file=sys.stderr)

    @property
    def has_failures(self) -> bool:
        return any(cell.failures for cells in self.cells.values() for cell in cells.values())

    def verdict(self, id: str) -> str | None:
        ours, goal = self.cells[id][OURS], ROWS[id].goal
        if ours.failures:
            return "failed"
        if goal is None or ours.value is None:
            return None
        return "met" if goal.is_met(ours.value) else "missed"

    def document(self) -> dict[str, object]:
        rows = {}
        for id, cells in self.cells.items():
            goal = ROWS[id].goal
            servers = {server: {"value": cell.value, **dataclasses.asdict(cell)} for server, cell in cells.items()}
            rows[id] = {"title": ROWS[id].title, "goal": goal and dataclasses.asdict(goal), "verdict": self.verdict(id), "servers": servers}
        return {"conditions": self.conditions, "servers": self.versions, "rows": rows}

    def markdown(self) -> str:
        lines = markdown.head("row", "measurement", *self.versions, "goal", "verdict")
        for id, cells in self.cells.items():
            lines.append(markdown.row(f"`{id}`", ROWS[id].title, *cells.values(), ROWS[id].goal or DASH, self.verdict(id) or DASH))
        return "\n".join([self.conditions, "", *lines, "", *self.notes()])

    def notes(self) -> Iterator[str]:
        yield from (f"* **{server}**: {version}." for server, version in self.versions.items())
        for id, cells in self.cells.items():
            for server, cell in cells.items():
                yield from (f"* `{id}`, {server}: {details(figure)}." for figure in cell.rounds)
                yield from (f"* **{server} failed** in `{id}`: {failure}" for failure in dict.fromkeys(cell.failures))


def details(figure: Figure) -> str:
    return ", ".join(f"{number(value)} {name}" for name, value in figure.details.items())
