"""The processes of a run: their environment, their time limits and their logs."""

import contextlib
import dataclasses
import itertools
import os
import pathlib
import signal
import subprocess
import threading
import time
import traceback
from collections.abc import Callable, Iterator, Mapping, Sequence

from .progress import Progress
from .report import Report

ROOT = pathlib.Path(__file__).resolve().parents[2]
CORE_COUNT = os.cpu_count() or 1


class Stopped(Exception):
    """The run was stopped, so no further process starts."""


@dataclasses.dataclass(frozen=True)
class Finished:
    """A process that has ended. The CPU time includes the children that it waited for."""

    code: int
    seconds: float
    cpu_seconds: float
    output: str
    # The reason why the process was killed, or an empty string.
    killed: str

    @property
    def succeeded(self) -> bool:
        return self.code == 0


class Run:
    """One invocation of `scripts/test`. Temporary files are in `work`, and compiled files are in `target`."""

    def __init__(self, work: pathlib.Path, target: pathlib.Path, report: Report, seconds_max: float) -> None:
        self.work = work
        self.target = target
        self.report = report
        self.progress = Progress()
        self.deadline = time.monotonic() + seconds_max
        self.environment = os.environ | {"CARGO_TARGET_DIR": str(target), "STONECROP_BINARY": str(target / "debug/stonecrop")}
        # The Python tools are installed without bytecode. Many containers set this variable, and every call of the aws CLI
        # would then compile its modules again.
        self.environment.pop("PYTHONDONTWRITEBYTECODE", None)
        self.stop_reason = ""
        # The process groups that are running, each with the reason why it was killed.
        self.groups: dict[int, str] = {}
        self.numbers = itertools.count()
        # One permit for each core. A Rust test holds one while it runs.
        self.cores = threading.Semaphore(CORE_COUNT)
        # Reentrant, because a signal handler calls `stop`.
        self.lock = threading.RLock()

    def execute(
        self,
        command: Sequence[str | pathlib.Path],
        environment: Mapping[str, str] = {},
        directory: pathlib.Path = ROOT,
        timeout: float | None = None,
        log: pathlib.Path | None = None,
    ) -> Finished:
        """Runs a command in its own process group. Standard output and standard error are captured together.

        `log` names the file that has the output while the command runs.
        """
        started = time.monotonic()
        log = log or self.work / f"output-{next(self.numbers)}"
        with self.lock, log.open("wb") as output:
            if self.stop_reason:
                raise Stopped
            process = subprocess.Popen(
                command,
                cwd=directory,
                env={**self.environment, **environment},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
            self.groups[process.pid] = ""
        timer = threading.Timer(timeout or threading.TIMEOUT_MAX, self.kill, [process.pid, f"its limit is {timeout} s"])
        timer.start()
        # Unlike `Popen.wait`, `wait4` returns the resource usage.
        _, status, usage = os.wait4(process.pid, 0)
        timer.cancel()
        process.returncode = os.waitstatus_to_exitcode(status)
        with self.lock:
            killed = self.groups.pop(process.pid)
        text = log.read_text(errors="replace")
        log.unlink()
        if killed:
            text += f"\nThe process was killed because {killed}."
        return Finished(process.returncode, time.monotonic() - started, usage.ru_utime + usage.ru_stime, text, killed)

    def stage(self, name: str, *command: str | pathlib.Path, **environment: str) -> Finished:
        """Runs a command as a stage. Its output is printed only if it fails."""
        with self.progress.stage(name):
            finished = self.execute(command, environment)
        self.conclude(name, finished)
        return finished

    def conclude(self, name: str, finished: Finished) -> None:
        """Reports a process as a stage."""
        if not finished.succeeded:
            self.report.print(f"\n{finished.output}")
        self.report.add_stage(name, "passed" if finished.succeeded else "failed", finished.seconds, finished.cpu_seconds)

    @contextlib.contextmanager
    def half_of_cores(self) -> Iterator[None]:
        """Keeps half of the cores free of Rust tests.

        Linux divides the time equally between sessions. All servers of the black-box tests share one, and would miss their deadlines.
        """
        with contextlib.ExitStack() as permits:
            for _ in range(CORE_COUNT // 2):
                permits.enter_context(self.cores)
            yield

    def concurrently(self, *lanes: Callable[[], object]) -> None:
        """Runs each lane in a thread until it ends or the run reaches its deadline."""
        threads = [threading.Thread(target=self.follow, args=[lane]) for lane in lanes]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join(max(0, self.deadline - time.monotonic()))
        if any(thread.is_alive() for thread in threads):
            self.stop("the run reached its time limit ($STONECROP_TEST_MINUTES)")
        for thread in threads:
            thread.join()

    def follow(self, lane: Callable[[], object]) -> None:
        """Runs a lane. An exception fails the run, because the rest of the lane is not tested."""
        try:
            lane()
        except Stopped:
            pass
        except Exception:
            self.report.print(traceback.format_exc())
            self.report.add_stage("scripts/test", "failed", 0, 0)

    def kill(self, group: int, reason: str) -> None:
        with self.lock, contextlib.suppress(ProcessLookupError):
            if group in self.groups:
                self.groups[group] = reason
                os.killpg(group, signal.SIGKILL)

    def stop(self, reason: str) -> None:
        """Kills the running processes and prevents new ones."""
        with self.lock:
            self.stop_reason = self.stop_reason or reason
            groups = list(self.groups)
        for group in groups:
            self.kill(group, reason)
