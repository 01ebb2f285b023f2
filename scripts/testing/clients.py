"""Black-box tests: pytest drives the real binary with real clients, on one node and on a cluster."""

import concurrent.futures
import json
import os
import pathlib
import re
import shutil
import subprocess
from collections.abc import Sequence

from . import rust
from .report import Result
from .run import CORE_COUNT, ROOT, Finished, Run

# The tests wait for much of their time, so there is one more worker than there are cores.
WORKERS = ["--numprocesses", str(min(CORE_COUNT + 1, 8))]
# Above the ports of the clusters that tests create, and below those of their single servers.
CLUSTER_PORT = "31000"
LOG_PATTERNS = ["*.log", "*.out", "*.history", "log", "out"]


class ResultReader:
    """Reads the file that tests/blackbox/support/results.py appends to, and reports each result."""

    def __init__(self, run: Run, path: pathlib.Path, suffix: str) -> None:
        self.report, self.path, self.suffix = run.report, path, suffix
        self.offset = 0
        self.running: set[str] = set()
        self.finished_count = 0
        self.has_failure = False
        path.touch()

    def read(self) -> None:
        with self.path.open("rb") as file:
            file.seek(self.offset)
            lines = [line for line in file if line.endswith(b"\n")]
        self.offset += sum(map(len, lines))
        for fields in map(json.loads, lines):
            name = fields.pop("name") + self.suffix
            if fields["outcome"] == "started":
                self.running.add(name)
            else:
                self.add(Result(name, **fields))

    def add(self, result: Result) -> None:
        self.running.discard(result.name)
        self.finished_count += 1
        self.has_failure |= result.outcome == "failed"
        self.report.add(result)

    def close(self, finished: Finished) -> None:
        self.read()
        for name in sorted(self.running):
            self.add(Result(name, "failed", detail=f"The test was running when pytest ended: {finished.killed or 'pytest crashed'}."))


def pytest(run: Run, stage: str, *arguments: str, suffix: str = "", **environment: str) -> None:
    """Runs pytest as a stage. `suffix` distinguishes the results of a second run of the same tests."""
    directory = run.work / re.sub(r"\W+", "-", stage)
    reader = ResultReader(run, directory.with_suffix(".results"), suffix)
    command = [".venv/bin/pytest", "-c", "tests/blackbox/pytest.ini", f"--results={reader.path}", f"--basetemp={directory}", *arguments]
    with run.progress.stage(stage, lambda: f"{reader.finished_count} done"), concurrent.futures.ThreadPoolExecutor(1) as pool:
        execution = pool.submit(run.execute, command, environment)
        while concurrent.futures.wait([execution], timeout=1).not_done:
            reader.read()
    finished = execution.result()
    reader.close(finished)
    # Exit code 1 means that tests have failed. Their output is already printed.
    if finished.code == 1 and reader.has_failure:
        run.report.add_stage(stage, "failed", finished.seconds, finished.cpu_seconds)
    else:
        run.conclude(stage, finished)


def on_one_node(run: Run, markers: str) -> None:
    """Runs the tests that `markers` selects and that may share the machine."""
    with run.half_of_cores():
        pytest(run, "clients", "tests/blackbox", "-m", f"({markers}) and not exclusive", *WORKERS, "--dist=worksteal")


def exclusive(run: Run, markers: str) -> None:
    """Runs the tests that load the machine or measure time, one after the other. No other stage may be running."""
    pytest(run, "exclusive tests", "tests/blackbox", "-m", f"({markers}) and exclusive")


def on_cluster(run: Run, markers: str, suites: Sequence[rust.Suite]) -> None:
    """Repeats the `object_store` tests, and the tests that `markers` selects, on four nodes with four disks each."""
    directory, suffix = run.work / "cluster", " (cluster)"
    variables = {"STONECROP_CLUSTER_DIR": str(directory), "STONECROP_CLUSTER_PORT": CLUSTER_PORT}
    started = run.stage("cluster start", "scripts/cluster", "up", "4", "4", **variables)
    if not started.succeeded:
        return
    endpoints = ",".join(re.findall(r"http://\S+", started.output))
    tests = rust.list_tests(run, [suite for suite in suites if suite.target == "object_store"])
    rust.run_tests(run, "object_store on a cluster", tests, suffix, STONECROP_TEST_ENDPOINTS=endpoints)
    # User names are unique only within a file, so each file stays on one worker.
    selection = ["tests/blackbox", "--cluster", str(directory), "-m", f"({markers}) and not exclusive", *WORKERS, "--dist=loadfile"]
    pytest(run, "clients of a cluster", *selection, suffix=suffix, **variables)
    # The nodes must not run beside the exclusive tests. Their directories stay, because they hold the logs.
    for node in range(1, 5):
        stopped = run.execute(["scripts/cluster", "kill", str(node)], variables)
        if not stopped.succeeded:
            run.conclude(f"node {node} runs until the end", stopped)


def keep_logs(run: Run, destination: pathlib.Path) -> None:
    """Copies the server logs that the tests have left. The data directories are not copied."""
    for directory, children, files in os.walk(run.work):
        children[:] = [child for child in children if not re.fullmatch(r"disk\d+", child)]
        for path in (pathlib.Path(directory, file) for file in files):
            if path.is_file() and any(map(path.match, LOG_PATTERNS)):
                copy = destination / path.relative_to(run.work)
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(path, copy)


def remove_clusters(run: Run) -> None:
    """Ends the clusters of failed or killed tests. Their nodes are daemons, so they outlive their test's process group."""
    for pid_file in list(run.work.glob("**/node1/pid")):
        environment = run.environment | {"STONECROP_CLUSTER_DIR": str(pid_file.parents[1])}
        subprocess.run(["scripts/cluster", "down"], cwd=ROOT, env=environment, check=False)
