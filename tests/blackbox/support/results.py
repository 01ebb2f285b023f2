"""A pytest plugin that appends a line of JSON to a file when a test starts and when it ends. scripts/test follows that file."""

import contextlib
import json
import os
import pathlib

import pytest


def pytest_addoption(parser):
    parser.addoption("--results", metavar="FILE", help="append the start and the result of each test to FILE")


def pytest_configure(config):
    # The workers of xdist send their reports to the controller, which is the only writer.
    if config.getoption("results") and not hasattr(config, "workerinput"):
        config.pluginmanager.register(ResultWriter(config.getoption("results")))


def cpu_seconds(pid):
    """The CPU time of a process and its descendants. It omits the nodes of a cluster, which are daemons, and is 0 without /proc."""
    ticks, children = 0, []
    with contextlib.suppress(OSError):
        ticks = sum(map(int, pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]))
        for listed in pathlib.Path(f"/proc/{pid}/task").glob("*/children"):
            children += listed.read_text().split()
    return ticks / os.sysconf("SC_CLK_TCK") + sum(map(cpu_seconds, children))


CPU_AT_START = pytest.StashKey[float]()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item):
    item.stash[CPU_AT_START] = cpu_seconds(os.getpid())


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    report = yield
    if call.when == "teardown":
        report.cpu_seconds = max(0, cpu_seconds(os.getpid()) - item.stash[CPU_AT_START])
    return report


class ResultWriter:
    """Combines the setup, the call and the teardown of a test into one result."""

    def __init__(self, path):
        self.path = path
        self.phases = {}

    def write(self, **fields):
        with open(self.path, "a") as file:
            file.write(json.dumps(fields) + "\n")

    def pytest_runtest_logstart(self, nodeid):
        self.write(name=nodeid, outcome="started")

    def pytest_runtest_logreport(self, report):
        self.phases.setdefault(report.nodeid, []).append(report)
        # The phase is "???" if the worker has crashed.
        if report.when not in ("setup", "call"):
            phases = self.phases.pop(report.nodeid)
            times = {"seconds": sum(phase.duration for phase in phases), "cpu_seconds": getattr(report, "cpu_seconds", 0)}
            self.write(name=report.nodeid, **outcome_of(phases), **times)

    def pytest_collectreport(self, report):
        if not report.passed:
            self.write(name=report.nodeid, **outcome_of([report]))


def outcome_of(phases):
    if failed := [phase for phase in phases if phase.failed]:
        captured = [f"--- {title}\n{text}" for title, text in phases[-1].sections]
        return {"outcome": "failed", "detail": "\n".join([*(phase.longreprtext for phase in failed), *captured])}
    for phase in phases:
        if phase.skipped:
            reason = f"expected failure: {phase.wasxfail}" if hasattr(phase, "wasxfail") else phase.longrepr[2]
            return {"outcome": "skipped", "detail": reason.removeprefix("Skipped: ")}
    return {"outcome": "passed"}
