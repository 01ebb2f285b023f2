"""`stonecrop bench`: the objects that its loads store and read, and the flags that it refuses. Nothing is timed."""

import pytest
from support import measure
from support.measure import KIB, MIB

# The load generator does not retry, so it cannot run against a cluster with injected faults.
pytestmark = pytest.mark.one_process


@pytest.fixture
def bench(server, bucket):
    return lambda operation, *flags: measure.load(server.endpoint, operation, "--bucket", bucket, *flags)


def stored(s3, bucket):
    keys = [entry["Key"] for entry in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]
    return {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read() for key in keys}


def distinct_blocks(bodies):
    return len({body[start : start + 4 * KIB] for body in bodies for start in range(0, len(body), 4 * KIB)})


@pytest.mark.parametrize("payload", ["unsigned", "signed"])
def test_bodies_differ_in_every_block_and_between_runs(bench, s3, bucket, payload):
    for prefix in "ab":
        bench("put", "--payload", payload, "--prefix", prefix, "--size", 16 * KIB, "--count", 5, "--concurrency", 2)
    objects = stored(s3, bucket)
    assert {key: len(body) for key, body in objects.items()} == {f"{prefix}/{n:08}": 16 * KIB for prefix in "ab" for n in range(5)}
    assert distinct_blocks(objects.values()) == 40


def test_md5_bodies_differ_only_at_their_end(bench, s3, bucket):
    bench("put", "--payload", "md5", "--size", 16 * KIB, "--count", 3)
    bodies = set(stored(s3, bucket).values())
    assert (len(bodies), len({body[:-8] for body in bodies})) == (3, 1)


def test_signed_parts_differ_in_every_block(bench, s3, bucket):
    size = 5 * MIB + 8 * KIB
    bench("multipart", "--payload", "signed", "--size", size, "--part-size", 5 * MIB, "--count", 1)
    assert s3.head_object(Bucket=bucket, Key="load/00000000")["ETag"].endswith('-2"')
    assert distinct_blocks(stored(s3, bucket).values()) == size // (4 * KIB)


@pytest.mark.parametrize(
    ("words", "size"),
    [(["get"], 100_000), (["range"], 64 * KIB), (["range", "--range-size", 1000], 1000), (["range", "--range-size", 100_000], 100_000)],
)
def test_reads_start_over_after_the_last_object(bench, words, size):
    bench("put", "--size", 100_000, "--count", 2)
    report = bench(*words, "--size", 100_000, "--objects", 2, "--count", 9)
    assert (report["operations"], report["bytes"]) == (9, 9 * size)


def test_mixed_load_deletes_only_its_own_objects(bench, s3, bucket):
    bench("put", "--count", 3)
    before = stored(s3, bucket)
    report = bench("mixed", "--payload", "unsigned", "--objects", 3, "--count", 40, "--concurrency", 1)
    after = stored(s3, bucket)
    gets, puts, deletes = 18, 6, 4
    assert before.items() <= after.items()
    assert len(after) == len(before) + puts - deletes
    assert report["bytes"] == (gets + puts) * 4 * KIB


@pytest.mark.parametrize(
    ("command", "message"),
    [
        ("get --payload signed", "--payload applies only to"),
        ("put --payload crc32", "invalid value 'crc32'"),
        ("put --objects 1", "--objects applies only to"),
        ("delete --objects 1", "--objects applies only to"),
        ("get --objects 0", "invalid value '0'"),
        ("get --range-size 1", "--range-size applies only to"),
        ("range --range-size 0", "invalid value '0'"),
        ("range --size 10 --range-size 11", "--range-size exceeds --size"),
        ("range", "--range-size exceeds --size"),
    ],
)
def test_invalid_flags_are_refused(bench, s3, bucket, command, message):
    with pytest.raises(SystemExit, match=message):
        bench(*command.split())
    assert not stored(s3, bucket)
