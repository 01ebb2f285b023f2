"""The order of the stages in each tier. A failed check or build ends the run; a failed test does not."""

import dataclasses
import os
import random
from collections.abc import Callable, Collection

from . import changes, checks, clients, nightly, rust
from .run import ROOT, Run

TEST_PARTS = ("rust", "clients")
NIGHTLY_PARTS = (*TEST_PARTS, *nightly.PARTS)
# The Rust integration tests of the basic tier: those of `disk`, `store` and `server`. The last also builds the binary.
BASIC_TARGETS = ("engine", "objects", "front_door")


@dataclasses.dataclass(frozen=True)
class Selection:
    """The tests of a tier. The strings are marker expressions of pytest."""

    rust: Callable[[rust.Test], bool]
    one_node: str
    cluster: str
    # The seed of the property tests. It is fixed except in the nightly tier, so that a commit that passes once passes again.
    seed: int


ALL = Selection(lambda test: not test.is_nightly, "not nightly", "on_cluster and not nightly", 1)
REST = dataclasses.replace(
    ALL,
    rust=lambda test: ALL.rust(test) and test.suite.target not in BASIC_TARGETS,
    one_node=f"({ALL.one_node}) and (exclusive or (short and not basic))",
)
NIGHTLY = Selection(lambda test: True, "not older_binary", "not older_binary", random.getrandbits(32))


def step(run: Run, *lanes: Callable[[], object]) -> None:
    """Runs the lanes concurrently, unless the run has already failed."""
    if not run.report.has_failed:
        run.concurrently(*lanes)


def cheap_checks(run: Run) -> None:
    def python() -> None:
        if checks.install_python_tools(run):
            checks.python_lints(run)
            clients.pytest(run, "tests of scripts/test", "tests/runner")

    def source() -> None:
        checks.rust_format(run)
        run.stage("licences", "scripts/release/check-dependencies")
        checks.tidy(run)

    step(run, python, source)


def run_rust_tests(run: Run, suites: Collection[rust.Suite], selection: Selection) -> None:
    # Tidy has already run as a check.
    tests = rust.list_tests(run, [suite for suite in suites if suite.package_directory != checks.TIDY.directory])
    seed = os.environ.get("PROPTEST_RNG_SEED") or str(selection.seed)
    run.report.print(f"The property tests run with PROPTEST_RNG_SEED={seed}.")
    rust.run_tests(run, "Rust tests", list(filter(selection.rust, tests)), PROPTEST_RNG_SEED=seed)


def quick(run: Run, since: str | None) -> None:
    """Runs the static checks, and the Rust tests of the packages that have changed."""
    files = changes.changed_files(ROOT, since)
    packages = [package for package in changes.packages_of(ROOT, files) if package.test_targets()]
    run.report.print(f"Changed packages: {', '.join(package.name for package in packages) or 'none'}")
    if {"Cargo.toml", "Cargo.lock"} & set(files):
        run.report.print("The workspace manifest or its lock file has changed, which can affect every crate. Run `scripts/test all` too.")

    def test_packages() -> None:
        suites = rust.build(run, "build", *changes.cargo_selection(ROOT, packages))
        # Integration tests are selected by name, and two packages may use the same name.
        directories = {package.directory for package in packages}
        if suites:
            run_rust_tests(run, [suite for suite in suites if suite.package_directory in directories], ALL)

    cheap_checks(run)
    step(run, lambda: checks.clippy(run))
    if packages:
        step(run, test_packages)


def basic(run: Run) -> None:
    """Runs the basic tests, which `REST` omits. They need no more than the README's prerequisites."""
    suites: list[rust.Suite] = []
    # With `--workspace`, Cargo resolves the same features as in the other tiers, which therefore reuse this build.
    targets = ["--workspace", *(f"--test={target}" for target in BASIC_TARGETS)]
    step(run, lambda: checks.install_python_tools(run))
    step(run, lambda: suites.extend(rust.build(run, "build", *targets)))
    step(run, lambda: run_rust_tests(run, suites, ALL), lambda: clients.on_one_node(run, f"({ALL.one_node}) and basic"))


def full(run: Run, selection: Selection, parts: Collection[str]) -> None:
    """Runs the static checks, and the tests of `selection` that belong to `parts`."""
    suites: list[rust.Suite] = []

    def test_rust() -> None:
        if "rust" in parts:
            run_rust_tests(run, suites, selection)

    def test_clients() -> None:
        if "clients" in parts:
            clients.on_one_node(run, selection.one_node)
            clients.on_cluster(run, selection.cluster, suites)

    cheap_checks(run)
    if "rust" in parts:
        step(run, lambda: checks.clippy(run))
    if "clients" in parts:
        step(run, lambda: checks.install_javascript_tools(run))
    if {"rust", "clients"} & set(parts):
        step(run, lambda: suites.extend(rust.build(run, "build", "--workspace", "--tests")))
    if run.report.has_failed:
        return
    run.concurrently(test_rust, test_clients)
    if "clients" in parts:
        run.concurrently(lambda: clients.exclusive(run, selection.one_node))
    for name, part in nightly.PARTS.items():
        if name in parts:
            run.concurrently(lambda: part(run))
