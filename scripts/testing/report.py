"""Test results: each failure is printed when it happens, and a summary is printed at the end."""

import contextlib
import dataclasses
import fnmatch
import os
import pathlib
import sys
import threading
from typing import Literal

Outcome = Literal["passed", "failed", "skipped"]
SLOWEST_COUNT = 20
LINE_LENGTH_MAX = 2000


@dataclasses.dataclass(frozen=True)
class Result:
    """The result of one test."""

    name: str
    outcome: Outcome
    seconds: float = 0
    cpu_seconds: float = 0
    # The output of a failed test, or the reason for a skip.
    detail: str = ""


class AllowedSkips:
    """The skips that do not fail a run in CI. Each line of the file is `NAME | REASON`, and `*` matches any text."""

    def __init__(self, path: pathlib.Path) -> None:
        self.path = path
        self.patterns: list[tuple[str, str]] = []
        for number, line in enumerate(path.read_text(encoding="utf-8-sig").splitlines(), 1):
            if not line.strip() or line.lstrip().startswith("#"):
                continue
            name, _, reason = (part.strip() for part in line.partition("|"))
            if not name or not reason:
                raise ValueError(f"{path}:{number}: expected `NAME | REASON`")
            # Brackets enclose the parameters of a test. They are not character classes.
            self.patterns.append((name.replace("[", "[[]"), reason.replace("[", "[[]")))

    def allows(self, skip: Result) -> bool:
        matches = fnmatch.fnmatchcase
        return any(matches(skip.name, name) and matches(skip.detail, reason) for name, reason in self.patterns)


class Report:
    """The results of one run. Any thread may add to it."""

    def __init__(self, allowed_skips: AllowedSkips | None) -> None:
        """Every skip is allowed if `allowed_skips` is None."""
        self.allowed_skips = allowed_skips
        self.results: list[Result] = []
        self.failed_stages: list[str] = []
        self.lock = threading.RLock()

    def print(self, text: str) -> None:
        with self.lock:
            try:
                print(text, flush=True)
            except OSError:
                # The reader has ended, as `tee` does on Ctrl-C. The rest of the report goes to standard error.
                os.dup2(sys.stderr.fileno(), sys.stdout.fileno())
                with contextlib.suppress(OSError):
                    print(text, flush=True)

    def add(self, result: Result) -> None:
        if result.outcome == "skipped" and self.allowed_skips and not self.allowed_skips.allows(result):
            detail = f"The test was skipped ({result.detail}), and {self.allowed_skips.path.name} does not list that skip."
            result = dataclasses.replace(result, outcome="failed", detail=detail)
        with self.lock:
            self.results.append(result)
            if result.outcome == "failed":
                # An assertion may quote a whole object body.
                lines = (line if len(line) <= LINE_LENGTH_MAX else f"{line[:LINE_LENGTH_MAX]}..." for line in result.detail.splitlines())
                self.print("\n".join(["", f"FAILED {result.name}", *lines, ""]))

    def add_stage(self, name: str, outcome: Outcome, seconds: float, cpu_seconds: float) -> None:
        with self.lock:
            if outcome == "failed":
                self.failed_stages.append(name)
            self.print(f"== {name}: {outcome} after {seconds:.0f} s, with {cpu_seconds:.0f} s of CPU")

    def having(self, outcome: Outcome) -> list[Result]:
        return [result for result in self.results if result.outcome == outcome]

    @property
    def has_failed(self) -> bool:
        return bool(self.failed_stages or self.having("failed"))

    def summary(self) -> str:
        """Lists the slowest, the skipped and the failed tests. The last line has the counts."""
        passed, failed, skipped = self.having("passed"), self.having("failed"), self.having("skipped")
        slowest = sorted(passed + failed, key=lambda result: -result.seconds)[:SLOWEST_COUNT]
        sections = {
            "Slowest tests (wall time, CPU time)": [f"{it.seconds:6.1f} s {it.cpu_seconds:6.1f} s  {it.name}" for it in slowest],
            "Skipped tests": [f"{it.name}: {it.detail}" for it in skipped],
            "Failed tests": [it.name for it in failed],
            "Failed stages": self.failed_stages,
        }
        text = "".join(f"\n{title}:\n" + "".join(f"  {line}\n" for line in lines) for title, lines in sections.items() if lines)
        # A stage that fails outside of a test counts as a failure, so that a failed run never ends with "0 failed".
        return f"{text}\n{len(passed)} passed, {len(failed) or len(self.failed_stages)} failed, {len(skipped)} skipped"

    def table(self) -> str:
        """Lists every result as tab-separated values, by descending CPU time."""
        results = sorted(self.results, key=lambda result: -result.cpu_seconds)
        rows = (f"{it.cpu_seconds:.2f}\t{it.seconds:.2f}\t{it.outcome}\t{it.name}\n" for it in results)
        return "cpu_seconds\tseconds\toutcome\ttest\n" + "".join(rows)
