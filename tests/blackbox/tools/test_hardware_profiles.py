"""The disk model, goals and options of the profiles of `scripts/bench peers`. No test starts a server or needs root."""

import json
import os
import threading

import pytest
from benchmarks import main
from benchmarks.harness.deployment import Failure
from benchmarks.peers.profiles import cpu, drive, rows, runner
from benchmarks.peers.profiles.table import Table
from benchmarks.peers.profiles.testbed import Figure, repeating
from benchmarks.peers.results import OURS

MB = 10**6


@pytest.mark.parametrize(("offset", "seeks", "milliseconds"), [(MB, 0, 10), (2 * MB, 0, 15), (3 * MB, 1, 18), (MB - 1, 1, 18)])
def test_disk_seeks_unless_the_data_is_shortly_ahead(offset, seeks, milliseconds):
    model = drive.Model()
    model.read(0, MB)
    model.read(offset, MB)
    assert model.counters == drive.Counters(pytest.approx(milliseconds / 1000), seeks, read_bytes=2 * MB)


def test_only_a_flush_after_a_write_takes_time():
    model = drive.Model()
    model.write(0, MB)
    model.flush()
    model.flush()
    assert model.counters == drive.Counters(pytest.approx(0.009), written_bytes=MB)


def test_ceiling_follows_the_busiest_serial_thread():
    figure = cpu.ceiling({cpu.REACTOR: 70, "log": 10, "meta-worker": 20}, parallel={cpu.REACTOR})
    assert (figure.value, figure.details["cores at the ceiling"]) == (50_000, 5)


@pytest.mark.parametrize(
    ("id", "value", "expected"),
    [
        ("trips-leader", 1.1, "met"),
        ("trips-leader", 1.4, "missed"),
        ("trips-put-8", 3.1, "missed"),
        ("hdd-put", 400, "met"),
        ("hdd-put", 399, "missed"),
        ("ceiling-put", 1, None),
    ],
)
def test_verdict_follows_the_goal_until_a_round_fails(id, value, expected):
    table = Table("", [OURS, "minio"], [id])
    table.record(id, OURS, Figure(value, {}))
    assert json.loads(json.dumps(table.document()))["rows"][id]["verdict"] == expected
    assert f"| {value} | – | {rows.ROWS[id].goal or '–'} | {expected or '–'} |" in table.markdown()
    table.record_failure(id, OURS, Failure("503"))
    assert table.has_failures and table.verdict(id) == "failed"


def test_failure_of_a_background_request_fails_the_row():
    sent = threading.Event()

    def request(node):
        sent.set()
        raise Failure("503")

    with pytest.raises(Failure), repeating(request, [1], 0):
        sent.wait()


def test_missing_prerequisites_are_named(monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", os.environ["PATH"])
    with pytest.raises(SystemExit, match="hdd needs .*no-such-program, .*/device"):
        runner.check_prerequisites({"hdd": rows.Profile(print, [], ("no-such-program", str(tmp_path / "device")))})


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("--profile tape", "unknown profile 'tape'"),
        ("--profile hdd --nodes 1", "do not apply to profiles"),
        ("--rows hdd-put,put-4k", "separate runs"),
        ("--profile all --peer other={port}", "only the built-in peer minio"),
    ],
)
def test_options_that_profiles_would_ignore_are_refused(capsys, words, message):
    with pytest.raises(SystemExit):
        main.parse(["peers", *words.split()])
    assert message in capsys.readouterr().err
