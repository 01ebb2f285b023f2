"""Rust tests. Each test runs in its own process, so that it has a timeout, a CPU time and an immediate result."""

import concurrent.futures
import contextlib
import dataclasses
import json
import pathlib
import time
from collections.abc import Iterable, Mapping, Sequence

from .report import Result
from .run import CORE_COUNT, Run

TEST_SECONDS_MAX = 900
# The prefix of a test function or module that only the nightly tier runs.
NIGHTLY_PREFIX = "nightly"


@dataclasses.dataclass(frozen=True)
class Suite:
    """A test executable."""

    package_directory: pathlib.Path
    # The name of an integration test, or "src" for unit tests.
    target: str
    executable: pathlib.Path

    @property
    def name(self) -> str:
        return f"{self.package_directory.name}/{self.target}"


@dataclasses.dataclass(frozen=True)
class Test:
    suite: Suite
    path: str

    @property
    def is_nightly(self) -> bool:
        return any(part.split("_")[0] == NIGHTLY_PREFIX for part in self.path.split("::"))


def build(run: Run, stage: str, *selection: str) -> list[Suite]:
    """Compiles the selected tests, and the binaries that they need. Returns no suite if the build fails."""
    log = run.work / f"{stage}.output"

    def compiled() -> str:
        with contextlib.suppress(FileNotFoundError):
            return f"{log.read_bytes().count(b'compiler-artifact')} crates compiled"
        return "running"

    command = ["cargo", "test", *selection, "--locked", "--no-run", "--quiet", "--message-format=json-render-diagnostics"]
    with run.progress.stage(stage, compiled):
        finished = run.execute(command, log=log)
    lines = finished.output.splitlines()
    is_message = lambda line: line.startswith('{"reason":')
    run.conclude(stage, dataclasses.replace(finished, output="\n".join(line for line in lines if not is_message(line))))
    if not finished.succeeded:
        return []
    return [
        Suite(
            pathlib.Path(message["manifest_path"]).parent,
            message["target"]["name"] if message["target"]["kind"] == ["test"] else "src",
            pathlib.Path(message["executable"]),
        )
        for message in map(json.loads, filter(is_message, lines))
        if message.get("executable") and message["profile"]["test"]
    ]


def list_tests(run: Run, suites: Iterable[Suite]) -> list[Test]:
    tests = []
    for suite in sorted(suites, key=lambda suite: suite.name):
        listed = run.execute([suite.executable, "--list", "--format=terse"], timeout=TEST_SECONDS_MAX)
        if not listed.succeeded:
            run.conclude(f"list of {suite.name}", listed)
        tests += [Test(suite, line.removesuffix(": test")) for line in listed.output.splitlines() if line.endswith(": test")]
    return tests


def run_test(run: Run, test: Test, name: str, environment: Mapping[str, str]) -> Result:
    directory = test.suite.package_directory
    environment = {"CARGO_MANIFEST_DIR": str(directory), **environment}
    finished = run.execute([test.suite.executable, "--exact", test.path, "--nocapture"], environment, directory, TEST_SECONDS_MAX)
    times = finished.seconds, finished.cpu_seconds
    if finished.succeeded and "test result: ok. 1 passed" in finished.output:
        return Result(name, "passed", *times)
    if finished.succeeded and "test result: ok. 0 passed; 0 failed; 1 ignored" in finished.output:
        return Result(name, "skipped", *times, "the test has the attribute `ignore`")
    return Result(name, "failed", *times, f"{finished.output}\nThe exit code was {finished.code}.")


def run_tests(run: Run, stage: str, tests: Sequence[Test], suffix: str = "", **environment: str) -> None:
    """Runs the tests on all cores. `suffix` distinguishes the results of a second run of the same tests."""
    started = time.monotonic()
    results: list[Result] = []

    def run_and_report(test: Test) -> None:
        with run.cores:
            result = run_test(run, test, f"{test.suite.name}::{test.path}{suffix}", environment)
        run.report.add(result)
        results.append(result)

    with (
        run.progress.stage(stage, lambda: f"{len(results)} of {len(tests)} done"),
        concurrent.futures.ThreadPoolExecutor(CORE_COUNT) as pool,
    ):
        list(pool.map(run_and_report, tests))
    has_failed = any(result.outcome == "failed" for result in results)
    cpu_seconds = sum(result.cpu_seconds for result in results)
    run.report.add_stage(stage, "failed" if has_failed else "passed", time.monotonic() - started, cpu_seconds)
