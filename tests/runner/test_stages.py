"""The execution of pytest and of Rust test executables."""

import threading
import time

from testing import checks, clients, rust, tiers

PYTHON_TESTS = """
import time, pytest

@pytest.fixture
def broken_teardown():
    yield
    raise RuntimeError("in the teardown")

def test_passes(): pass
def test_fails(): assert 1 + 1 == 3
def test_skips(): pytest.skip("no such program")
def test_teardown(broken_teardown): pass
def test_hangs(): time.sleep(600)
"""
MARKED_TESTS = """
from pytest import mark

def test_plain(): pass
@mark.short
def test_short(): pass
@mark.basic
def test_basic(): pass
@mark.exclusive
def test_exclusive(): pass
@mark.basic
@mark.exclusive
def test_both(): pass
@mark.basic
@mark.nightly
def test_nightly(): pass
"""
SLOW_STEPS = ["install_python_tools", "install_javascript_tools", "clippy"]
RUST_TESTS = """#!/bin/sh
case $2 in
    --format=terse) printf '%s: test\\n' passes fails exits hangs nightly::sweep nightly_sweep ;;
    passes) echo "test result: ok. 1 passed; 0 failed" ;;
    fails) echo "assertion failed"; exit 101 ;;
    exits) ;;
    hangs) sleep 600 ;;
esac
"""


def outcomes(run):
    return {result.name.rpartition("::")[2]: result.outcome for result in run.report.results}


def rust_tests(run, tmp_path):
    executable = tmp_path / "tests"
    executable.write_text(RUST_TESTS)
    executable.chmod(0o755)
    return {test.path: test for test in rust.list_tests(run, [rust.Suite(tmp_path, "src", executable)])}


def test_a_stopped_run_has_named_its_failures_and_the_running_test(run, tmp_path, capsys):
    (tmp_path / "test_sample.py").write_text(PYTHON_TESTS)
    stage = threading.Thread(target=clients.pytest, args=[run, "sample", str(tmp_path / "test_sample.py")])
    stage.start()
    results = run.work / "sample.results"
    while stage.is_alive() and not (len(run.report.results) == 4 and "test_hangs" in results.read_text()):
        time.sleep(0.05)
    before_the_stop = capsys.readouterr().out
    run.stop("the test says so")
    stage.join()
    assert "::test_fails" in before_the_stop and "1 + 1" in before_the_stop and "in the teardown" in before_the_stop
    expected = {"test_passes": "passed", "test_skips": "skipped"} | dict.fromkeys(["test_fails", "test_teardown", "test_hangs"], "failed")
    assert outcomes(run) == expected
    assert "test_skips: no such program" in run.report.summary()
    assert run.report.failed_stages == ["sample"]


def test_a_selection_without_tests_fails(run, tmp_path):
    (tmp_path / "test_empty.py").touch()
    clients.pytest(run, "empty", str(tmp_path / "test_empty.py"))
    assert run.report.has_failed


def test_a_rust_test_passes_only_if_it_reports_so(run, tmp_path):
    tests = rust_tests(run, tmp_path)
    rust.run_tests(run, "sample", [tests[name] for name in ("passes", "fails", "exits")])
    assert outcomes(run) == {"passes": "passed", "fails": "failed", "exits": "failed"}
    assert [path for path, test in tests.items() if test.is_nightly] == ["nightly::sweep", "nightly_sweep"]


def test_a_rust_test_that_hangs_is_killed_and_named(run, tmp_path, monkeypatch, capsys):
    hanging = rust_tests(run, tmp_path)["hangs"]
    monkeypatch.setattr(rust, "TEST_SECONDS_MAX", 0.1)
    rust.run_tests(run, "sample", [hanging])
    printed = capsys.readouterr().out
    assert "src::hangs" in printed and "its limit is 0.1 s" in printed and run.report.has_failed


def test_a_failed_check_prevents_the_next_step(run, tmp_path):
    tiers.step(run, lambda: run.stage("check", "false"))
    tiers.step(run, lambda: run.stage("build", "touch", tmp_path / "built"))
    assert run.report.failed_stages == ["check"] and not (tmp_path / "built").exists()


def test_an_exception_in_a_lane_fails_the_run(run):
    run.concurrently(lambda: run.stage("missing", "/no/such/program"))
    assert run.report.has_failed


def test_logs_are_kept_and_data_is_not(run, tmp_path):
    for name in ("a/server.log", "a/disk1/meta/0.log", "b/node1/log", "b/node1/port"):
        (run.work / name).parent.mkdir(parents=True, exist_ok=True)
        (run.work / name).touch()
    clients.keep_logs(run, tmp_path / "kept")
    kept = sorted(str(path.relative_to(tmp_path / "kept")) for path in (tmp_path / "kept").rglob("*") if path.is_file())
    assert kept == ["a/server.log", "b/node1/log"]


def test_the_basic_tier_and_the_rest_run_each_basic_or_short_test_once(run, tmp_path, monkeypatch):
    (tmp_path / "test_sample.py").write_text(MARKED_TESTS)
    names = [*tiers.BASIC_TARGETS, "src", "object_store"]
    suites = [rust.Suite(tmp_path / "crate", name, tmp_path / name) for name in names]
    ran, real_pytest = [], clients.pytest

    def build(_run, _stage, *selection):
        return [suite for suite in suites if "--tests" in selection or f"--test={suite.target}" in selection]

    def sample_pytest(run, stage, _folder, *arguments):
        real_pytest(run, stage, str(tmp_path / "test_sample.py"), "-o", "markers=basic\nshort\nnightly\nexclusive", *arguments[:2])
        (run.work / f"{stage.replace(' ', '-')}.results").unlink()

    monkeypatch.setattr(rust, "build", build)
    monkeypatch.setattr(rust, "list_tests", lambda _, found: [rust.Test(suite, path) for suite in found for path in ("a", "nightly_b")])
    monkeypatch.setattr(rust, "run_tests", lambda _run, _stage, tests, **_: ran.extend(f"{it.suite.target}::{it.path}" for it in tests))
    monkeypatch.setattr(clients, "pytest", sample_pytest)
    for module, name in [(tiers, "cheap_checks"), (clients, "on_cluster"), *((checks, name) for name in SLOW_STEPS)]:
        monkeypatch.setattr(module, name, lambda *_: True)
    tiers.basic(run)
    assert list(outcomes(run)) == ["test_basic"] and len(ran) == len(tiers.BASIC_TARGETS)
    tiers.full(run, tiers.REST, tiers.TEST_PARTS)
    assert sorted(ran) == sorted(f"{name}::a" for name in names)
    assert len(run.report.results) == 4 and not run.report.has_failed
    assert set(outcomes(run)) == {"test_basic", "test_short", "test_exclusive", "test_both"}


def test_progress_names_the_running_stages(run):
    with run.progress.stage("build"), run.progress.stage("tests", lambda: "3 of 9 done"):
        assert run.progress.line().endswith(" build: running; tests: 3 of 9 done")
    assert run.progress.line() == ""
