"""The stages that only the nightly tier has."""

import os
import pathlib
from collections.abc import Callable

from . import checks, clients
from .report import Outcome, Result
from .run import Finished, Run

# The first release, the last one without tables, the last one without node roles, and the previous one.
OLDER_RELEASES = {"0.1": "66881e6", "0.6": "1355549", "0.7": "5fa96318", "0.8": "f11652ba"}
# The releases for the tests with the marker `before_0_7`.
BEFORE_0_7 = ("0.1", "0.6")
# The number of seeds, and the options of `sim`. The first seeds of each mode are also those of the tests in crates/sim.
SWEEPS = [
    (100, "--seed 1000 --seconds 4"),
    (100, "--seed 1 --seconds 3 --past"),
    (300, "--seed 1 --seconds 2 --past --nodes 1"),
    (30, "--seed 1 --seconds 3 --shadow"),
    (60, "--seed 1 --seconds 12 --sites"),
    (60, "--seed 1 --seconds 30 --sites"),
    (30, "--seed 1 --seconds 8 --tables"),
    (10, "--seed 1 --seconds 40"),
    (200, "--seed 1 --careless"),
    (1000, "--seed 1 --seconds 4 --promise"),
    (1000, "--seed 1 --mistakes"),
    (100, "--seed 1 --sick-disks"),
    (100, "--seed 1 --risk"),
    (42, "--seed 1 --seconds 6 --storage"),
    (1, "--seed 1 --nodes 105 --storage"),
    (1, "--seed 1 --first-starts 1"),
]
# The exit code by which a script reports that it could not do its check.
SKIPPED = 77


def run_as_test(run: Run, name: str, *command: str | pathlib.Path, **environment: str) -> None:
    """Reports a command as one test."""
    with run.progress.stage(name):
        finished = run.execute(command, environment)
    outcome = outcome_of(finished)
    detail = finished.output.strip().rpartition("\n")[2] if outcome == "skipped" else finished.output
    run.report.add(Result(name, outcome, finished.seconds, finished.cpu_seconds, detail))
    run.report.add_stage(name, outcome, finished.seconds, finished.cpu_seconds)


def outcome_of(finished: Finished) -> Outcome:
    return "passed" if finished.succeeded else "skipped" if finished.code == SKIPPED else "failed"


def documentation(run: Run) -> None:
    checks.documentation(run)
    run_as_test(run, "documentation tests", "cargo", "test", "--workspace", "--doc", "--locked")


def advisories(run: Run) -> None:
    run_as_test(run, "advisories", "scripts/release/check-dependencies", "advisories")


def sweeps(run: Run) -> None:
    # The probes add faults, and the record of deleted shards.
    build = ["cargo", "build", "--profile=sweep", "--package=sim", "--features=probes", "--locked", "--quiet"]
    if run.stage("release build of sim", *build).succeeded:
        for count, options in SWEEPS:
            run_as_test(run, f"sim --runs {count} {options}", run.target / "sweep/sim", f"--runs={count}", *options.split())


def upgrade_from(run: Run, release: str, older: str) -> None:
    """Upgrades one node and a cluster from an older release, and rolls the upgrade back."""
    newer = str(run.target / "release/stonecrop")
    markers = "older_binary" if release in BEFORE_0_7 else "older_binary and not before_0_7"
    selection, binaries = ["tests/blackbox", "-m", markers], {"STONECROP_BINARY": newer, "STONECROP_OLDER_BINARY": older}
    clients.pytest(run, f"upgrade of one node from {release}", *selection, suffix=f" (from {release})", **binaries)
    for scenario in ("finished", "taken-back", *(() if release in BEFORE_0_7 else ("storage-nodes",))):
        command = ["scripts/compatibility/upgrade", older, "--newer", newer, "--only", scenario, "--seconds", "5"]
        directory = run.work / f"upgrade-{release}-{scenario}"
        run_as_test(run, f"upgrade of a cluster from {release}: {scenario}", *command, STONECROP_CLUSTER_DIR=str(directory))


def upgrade(run: Run) -> None:
    # A deposed leader of 0.6 can send an uncommitted vote, which trips a debug assertion of openraft in a test build.
    if not run.stage("release build", "cargo", "build", "--release", "--package=stonecrop", "--locked", "--quiet").succeeded:
        return
    if older := os.environ.get("STONECROP_OLDER_BINARY"):
        upgrade_from(run, "$STONECROP_OLDER_BINARY", os.path.abspath(older))
        return
    for release, commit in OLDER_RELEASES.items():
        built = run.stage(f"build of release {release}", "scripts/compatibility/build-commit", commit)
        if built.succeeded:
            upgrade_from(run, release, built.output.splitlines()[-1])


PARTS: dict[str, Callable[[Run], None]] = {"documentation": documentation, "advisories": advisories, "sweeps": sweeps, "upgrade": upgrade}
