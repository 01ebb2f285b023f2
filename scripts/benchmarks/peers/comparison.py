"""Runs the rounds. The servers take turns for each group of rows, because the speed of a disk drifts."""

import contextlib
import dataclasses
import json
import pathlib
import sys

from support import measure

from ..harness import page_cache, stores
from ..harness.deployment import FAILURES, Deployment, Layout, Server
from ..harness.rounds import in_turns
from . import limits, report
from .results import OURS, Results, Series
from .rows import Group, Row
from .stonecrop_server import Stonecrop
from .workload import Workload


class Comparison:
    def __init__(self, servers: list[Server], groups: list[Group], layout: Layout, directory: str, seconds: float) -> None:
        self.servers, self.groups, self.layout, self.directory, self.seconds = servers, groups, layout, directory, seconds
        file_system = page_cache.file_system(directory)
        self.results = Results(
            conditions=f"{measure.machine()}.\nNodes: {layout.nodes} with {layout.disks} directories each on {file_system}.",
            nodes=layout.nodes,
            is_tmpfs=file_system == "tmpfs",
            servers={server.name: "not started" for server in servers},
            rows={row.id: {server.name: Series() for server in servers} for group in groups for row in group.rows},
            builds=[server.name for server in servers if isinstance(server, Stonecrop) and server.name != OURS],
        )

    def run(self, rounds: int, json_path: pathlib.Path | None) -> Results:
        self.results.conditions += f" Rounds: {rounds} with `--seconds {self.seconds:g}`."
        for round in range(rounds):
            print(f"Round {round + 1} of {rounds}", file=sys.stderr)
            page_cache.sync(pathlib.Path(self.directory))
            self.results.hardware.append(limits.measure_hardware(self.directory, self.seconds, self.results.is_tmpfs))
            for group in self.groups:
                # The order alternates, so that no server always gets the disk's burst allowance.
                for server in in_turns(round, self.servers):
                    if group.feature in server.features:
                        self.run_group(server, group)
                    if json_path:
                        json_path.write_text(json.dumps(dataclasses.asdict(self.results), indent=1) + "\n")
        return self.results

    def run_group(self, server: Server, group: Group) -> None:
        with stores.scratch(self.directory) as root, contextlib.ExitStack() as stack:
            try:
                deployment = Deployment(root, self.layout, group.feature, server.keys)
                stack.callback(deployment.stop, server.stop_signal)
                self.results.servers[server.name] = server.start(deployment)
                workload = Workload(deployment, self.seconds, isinstance(server, Stonecrop))
                workload.prepare()
            # An unknown version of a peer may respond in a format that cannot be parsed.
            except (*FAILURES, LookupError, ValueError) as error:
                for row in group.rows:
                    self.record_failure(server, row, error)
                return
            for row in group.rows:
                self.run_row(server, row, workload)

    def run_row(self, server: Server, row: Row, workload: Workload) -> None:
        try:
            sample = workload.measure(row)
        except FAILURES as error:
            self.record_failure(server, row, error)
            return
        self.results.rows[row.id][server.name].samples.append(sample)
        progress(server, row, f"{report.figures(Series([sample]))} ({sample.operations} in {sample.seconds:.1f} s)")

    def record_failure(self, server: Server, row: Row, error: Exception) -> None:
        reason = " ".join(str(error).split())
        self.results.rows[row.id][server.name].failures.append(reason)
        progress(server, row, f"FAILED: {reason}")


def progress(server: Server, row: Row, text: str) -> None:
    print(f"{row.id:15} {server.name:10} {text}", file=sys.stderr)
