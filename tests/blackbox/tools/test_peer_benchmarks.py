"""The verdicts, limits and table of `scripts/bench peers`, with made-up figures."""

import pytest
from benchmarks.peers import limits, report, rows
from benchmarks.peers.limits import Limit
from benchmarks.peers.results import OURS, Results, Sample, Series
from benchmarks.peers.verdict import DASH, verdict

HARDWARE = {"disk write": 480, "disk read": 1600, "loopback": 2400, "MD5": 240, "SHA-256": 16}
FAILED = Series(failures=["connection refused"])


def series(rate, cpu_us, p99_ms=1, **more):
    return Series([Sample(rate, 1, rate * cpu_us / 1e6, p99_ms, **more)])


@pytest.mark.parametrize(
    ("peers", "limit", "is_tmpfs", "expected"),
    [
        ({"minio": series(50, 200), "garage": series(100, 100)}, None, False, "met"),
        ({"minio": series(50, 200), "garage": Series(), "before": series(900, 1)}, None, False, "met"),
        ({"minio": series(51, 200)}, None, False, "missed"),
        ({"minio": series(50, 199)}, None, False, "missed"),
        ({"minio": series(50, 200), "seaweedfs": series(101, 200)}, None, False, "missed"),
        ({"minio": series(50, 200), "garage": series(50, 99)}, None, False, "missed"),
        ({"minio": series(90, 100)}, 120, False, "at the limit"),
        ({"minio": series(90, 100)}, 121, False, "missed"),
        ({"minio": series(90, 100)}, 120, True, "missed"),
        ({"minio": series(90, 200)}, 120, True, "at the limit"),
        ({"minio": series(50, 200), "garage": FAILED}, None, False, "incomplete"),
        ({"garage": series(50, 200)}, None, False, "incomplete"),
        ({"minio": series(50, 200), OURS: FAILED}, None, False, "missed"),
        ({"before": series(50, 200)}, None, False, DASH),
    ],
)
def test_verdict_follows_the_goal(peers, limit, is_tmpfs, expected):
    assert verdict({OURS: series(100, 100)} | peers, limit and Limit(limit, "MD5"), is_tmpfs) == expected


@pytest.mark.parametrize(
    ("row", "nodes", "expected"),
    [
        ("put-16m", 1, Limit(20, "disk write")),
        ("put-signed", 1, Limit(2, "SHA-256")),
        ("get-16m-cold", 1, Limit(100, "disk read")),
        ("get-16m-cold", 4, Limit(150 / 1.75, "loopback")),
        ("get-16m-hot", 1, Limit(150, "loopback")),
        ("range-cold", 1, Limit(25600, "disk read")),
        ("list", 1, None),
    ],
)
def test_lowest_limit_uses_the_best_sample_of_each_resource(row, nodes, expected):
    assert limits.lowest(rows.ROWS[row], [dict.fromkeys(HARDWARE, 1), HARDWARE], nodes) == expected


def test_cold_rows_are_among_the_first_two_reads_of_their_objects():
    for group in rows.GROUPS:
        for position, row in enumerate(group.rows):
            earlier = [other.cache for other in group.rows[:position] if other.objects == row.objects and not other.is_upload]
            assert row.cache != "cold" or earlier in ([], ["cold"])
            assert row.cache != "first" or not earlier


def test_report_shows_ratios_missing_features_and_failures():
    figures = {
        "put-4k": {OURS: series(1000, 100, written_bytes=3000 * 4096, peak_mib=70), "minio": series(100, 400), "garage": FAILED},
        "mixed": {OURS: series(1999, 100), "minio": series(1000, 300, 5), "garage": series(1000, 100, 2)},
        "put-tls": {OURS: series(20, 100), "minio": series(16, 150), "garage": Series()},
        "get-tls": {OURS: FAILED, "minio": series(16, 150), "garage": Series()},
    }
    results = Results("", 1, False, dict.fromkeys([OURS, "minio", "garage"], "1.0"), figures, [HARDWARE])
    assert list(report.table(results)) == [
        "| work, clients | operations/s | CPU µs | p99 ms | minio | garage | limit, operations/s | distance | goal |",
        "|---|---|---|---|---|---|---|---|---|",
        "| PUT 4 KiB, 16 | 1000 | 100 | 1 | 10, 4.00 | failed | 81920 (disk write) | 81.9 | incomplete |",
        "| Mixed 64 KiB, 16 | 1999 | 100 | 1 | 1.99, 3.00, p99 5.00 | 1.99, 1.00, p99 2.00 | – | – | missed |",
        "| PUT 16 MiB, TLS, 4 | 20 | 100 | 1 | 1.25, 1.50 | – | 20 (disk write) | 1 | at the limit |",
        "| GET 16 MiB, TLS, cold, 4 | failed | – | – | 16/s, CPU 150 µs, p99 1 ms | – | – | – | missed |",
    ]
    text = report.render(results)
    assert "Peak memory: 70 MiB. PUT 4 KiB writes 3.0 bytes per byte stored." in text
    assert "**garage failed** in `put-4k`: connection refused" in text


@pytest.mark.parametrize(
    ("ours", "failures", "expected"),
    [
        ([90, 182, 356], [], "0.90 (0.88 to 0.93) | worse"),
        ([110, 222, 436], [], "1.10 (1.08 to 1.13) | better"),
        ([70, 220, 360], [], "0.88 (0.50 to 1.55) | within noise"),
        ([90, 180], [], "– | needs 3 rounds"),
        ([90, 182, 356], ["timeout"], "– | failed"),
    ],
)
def test_builds_are_compared_round_by_round_while_the_machine_drifts(ours, failures, expected):
    rounds = lambda counts: [Sample(count, 1, 1, 1) for count in counts]
    row = {OURS: Series(rounds(ours), failures), "before": Series(rounds([100, 200, 400]))}
    results = Results("", 1, False, dict.fromkeys(row, "1.0"), {"list": row}, [HARDWARE], ["before"])
    assert f"| `list` | {expected} | {expected} |" in report.render(results)
