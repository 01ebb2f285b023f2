"""Lost disks, rotten bytes and kills: what was acknowledged is read back, and repair makes it whole again."""

import itertools
import json
import os
import random

import pytest
from botocore.exceptions import ClientError

from support.disk_faults import healed, replaced
from support.stonecrop import PATIENCE, body, flip_extent_bytes, wait_until

SIZES = [0, 5000, 16_385, 100_000, 1_500_000, 6_000_000]
# Other seeds, as "7 8 9", find what these do not.
ROT_SEEDS = os.environ.get("STONECROP_TEST_SEEDS", "0 1 2").split()
# `scripts/test` takes three pairs, which cover each disk once. The nightly tier takes all 15.
PAIRS = [
    pytest.param(pair, marks=() if pair in [(0, 1), (2, 5), (3, 4)] else pytest.mark.nightly)
    for pair in itertools.combinations(range(6), 2)
]
# boto3 also applies `connect_timeout` to each write of a body.
TIMEOUTS = {"connect_timeout": 60 * PATIENCE, "read_timeout": 60 * PATIENCE}


def fill(server, count=12):
    s3 = server.client(**TIMEOUTS)
    s3.create_bucket(Bucket="kept")
    for number in range(count):
        s3.put_object(Bucket="kept", Key=f"key-{number}", Body=body(SIZES[number % len(SIZES)], number))
    # On a busy machine an object is acknowledged without its last shard, and survives one loss less until that is repaired.
    # The gauges show the last pass of the repair, which may be older than these objects. The admin API reads the repair queue.
    wait_until(lambda: server.repair_queue_is_empty() and healed(server), what="all shards in their places")
    return count


def check(server, count):
    s3 = server.client(**TIMEOUTS)
    for number in range(count):
        got = s3.get_object(Bucket="kept", Key=f"key-{number}")["Body"].read()
        assert got == body(SIZES[number % len(SIZES)], number), f"key-{number}"
    assert s3.list_objects_v2(Bucket="kept")["KeyCount"] == count


def whole(server):
    report = server.fsck("--json")
    result = json.loads(report.stdout)
    assert report.returncode == 0 and result["missing_shards"] == 0 and result["corrupt_shards"] == 0, result


@pytest.mark.basic
@pytest.mark.parametrize("pair", PAIRS, ids=lambda pair: f"{pair[0]}-{pair[1]}")
def test_any_two_of_six_disks_lost_while_running_and_while_stopped(make_server, pair):
    server = make_server(disks=6).start()
    count = fill(server)
    for index in pair:
        server.lose_disk(index)
    check(server, count)
    s3 = server.client(**TIMEOUTS)
    with pytest.raises(ClientError) as refused:
        s3.put_object(Bucket="kept", Key="too few", Body=body(300_000))
    assert refused.value.response["ResponseMetadata"]["HTTPStatusCode"] == 503, "4 of 6 disks are below the write quorum of 5"
    s3.put_object(Bucket="kept", Key="small", Body=b"lives in the metadata")
    s3.delete_object(Bucket="kept", Key="small")
    server.stop()
    server.start()
    check(server, count)
    server.stop()
    for index in pair:
        server.blank_disk(index)
    server.start()
    wait_until(lambda: healed(server), what="repair of the returned directories")
    check(server, count)
    server.stop()
    whole(server)


def test_directories_that_return_empty_while_running_are_repaired(make_server):
    server = make_server(disks=6).start()
    count = fill(server)
    for index in (1, 4):
        server.lose_disk(index)
    check(server, count)
    for index in (1, 4):
        server.blank_disk(index)
    wait_until(lambda: replaced(server, (1, 4)), what="repair")
    check(server, count)
    server.stop()
    whole(server)


@pytest.mark.basic
def test_three_lost_disks_answer_503_for_what_they_held_and_never_wrong_bytes(make_server):
    server = make_server(disks=6).start()
    count = fill(server)
    for index in (0, 2, 5):
        server.lose_disk(index)
    s3 = server.client()
    for number in range(count):
        size = SIZES[number % len(SIZES)]
        try:
            assert s3.get_object(Bucket="kept", Key=f"key-{number}")["Body"].read() == body(size, number)
        except ClientError as error:
            assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 503
            assert size > 16 * 1024, "inline objects live in the metadata, which one mirror keeps alive"
    server.kill()


@pytest.mark.basic
@pytest.mark.parametrize("seed", [ROT_SEEDS[0], *(pytest.param(seed, marks=pytest.mark.nightly) for seed in ROT_SEEDS[1:])])
def test_bit_rot_in_two_disks_is_never_served_and_is_repaired(make_server, seed):
    server = make_server(disks=6, flags=["--scrub-days", "1"]).start()
    count = fill(server, 24)
    server.stop()
    for index in random.Random(seed).sample(range(6), 2):
        assert flip_extent_bytes(server.disks[index], 40, seed=f"{seed}/{index}") == 40
    server.start()
    check(server, count)
    server.scrub()
    wait_until(lambda: "scrubbed all disks" in server.log(), what="the end of the scrub")
    wait_until(lambda: healed(server), what="repair of every rotten shard")
    metrics = server.metrics()
    assert metrics["stonecrop_scrub_findings_total"] > 0 and metrics["stonecrop_shards_repaired_total"] > 0
    check(server, count)
    server.stop()
    whole(server)

    # Nothing is left for another scrub, nor for one after a restart.
    server.start()
    before = server.log().count("scrubbed all disks")
    server.scrub()
    wait_until(lambda: server.log().count("scrubbed all disks") > before, what="the end of the second scrub")
    assert server.metrics().get("stonecrop_scrub_findings_total", 0) == 0, "what is repaired is not reported again"
    check(server, count)
    server.stop()
    whole(server)
