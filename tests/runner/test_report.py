"""The summary, and the list of allowed skips."""

import pytest

from testing.report import AllowedSkips, Report, Result


def allowed(tmp_path, text):
    (tmp_path / "skips.txt").write_bytes(text.encode())
    return AllowedSkips(tmp_path / "skips.txt")


@pytest.mark.parametrize("name, reason, is_allowed", [
    ("a.py::test[one]", "no mounts here", True),
    ("a.py::test[one]", "rclone is not installed", False),
    ("a.py::test[two]", "no mounts here", False),
    ("a.py::testo", "no mounts here", False),
])
def test_only_a_listed_skip_with_its_listed_reason_passes(tmp_path, name, reason, is_allowed):
    report = Report(allowed(tmp_path, "\ufeff# comment\r\n\r\n a.py::*[one] | no mounts* \r\n"))
    report.add(Result(name, "skipped", detail=reason))
    assert report.has_failed != is_allowed
    assert report.summary().endswith("0 passed, 0 failed, 1 skipped" if is_allowed else "0 passed, 1 failed, 0 skipped")
    assert name in report.summary()


def test_a_line_without_a_reason_is_refused_with_its_number(tmp_path):
    with pytest.raises(ValueError, match="skips.txt:2: expected"):
        allowed(tmp_path, "a | b\nc\n")


def test_a_failed_stage_never_ends_with_zero_failures():
    report = Report(None)
    report.add_stage("clippy", "failed", 1, 1)
    assert report.summary().endswith("  clippy\n\n0 passed, 1 failed, 0 skipped")


def test_the_twenty_slowest_tests_are_listed():
    report = Report(None)
    for seconds in range(30):
        report.add(Result(f"test-{seconds}", "passed", seconds))
    assert [word for word in report.summary().split() if word.startswith("test-")] == [f"test-{it}" for it in range(29, 9, -1)]
