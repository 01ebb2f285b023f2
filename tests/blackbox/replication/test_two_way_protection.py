"""What a pair preserves besides bytes: retention, encryption, version order, clocks, and the result of a restore."""

import datetime
import json
import os
import random
import time

import pytest

from support.errors import code
from support.machine_clock import machine_clock
from support.member_tour import CUSTOMER
from support.pairs import ANY_WINS, here as here, pair, set_expiration, set_quota
from support.sites import SEEDS, Side, link as link, source as source, there as there
from support.snapshots import call, contents, write
from support.stonecrop import wait_until
from support.two_sites import add_site, interrupt, observe, versions


def set_default(side, bucket, mode, days):
    rule = {"DefaultRetention": {"Mode": mode, "Days": days}}
    side.s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule})


def retention(side, bucket, key):
    """The mode, and the remaining days."""
    head = side.s3.head_object(Bucket=bucket, Key=key)
    until = head.get("ObjectLockRetainUntilDate")
    return until and (head["ObjectLockMode"], round((until - datetime.datetime.now(datetime.UTC)) / datetime.timedelta(days=1)))


@pytest.mark.parametrize("is_strict_here", [True, False])
def test_defaults_that_are_set_after_pairing_protect_the_writes_of_the_partner(here, there, is_strict_here):
    bucket = pair(here, here.bucket({"earlier": b"0"}, is_versioned=True))
    strict, lax = (here, there) if is_strict_here else (there, here)
    set_default(strict, bucket, "COMPLIANCE", 30)
    encryption = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    strict.s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [encryption]})
    version = lax.s3.put_object(Bucket=bucket, Key="plain", Body=b"1")["VersionId"]
    here.wait(bucket)
    assert strict.s3.head_object(Bucket=bucket, Key="plain")["ServerSideEncryption"] == "AES256"
    set_default(lax, bucket, "GOVERNANCE", 2)
    write(lax.s3, bucket, {"weaker": b"2"})
    until = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=5)
    lax.s3.put_object(Bucket=bucket, Key="explicit", Body=b"3", ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=until)
    write(strict.s3, bucket, {"own": b"4"})
    assert here.wait(bucket)["twoWay"]["conflicts"] == 0
    expected = {"earlier": None, "explicit": ("GOVERNANCE", 5)} | dict.fromkeys(["plain", "weaker", "own"], ("COMPLIANCE", 30))
    for side in here, there:
        assert {key: retention(side, bucket, key) for key in expected} == expected
        assert code(side.s3.delete_object, Bucket=bucket, Key="plain", VersionId=version, BypassGovernanceRetention=True) == "AccessDenied"


def test_contradicting_default_retentions_are_reported_and_weaken_nothing(here, there):
    bucket = there.bucket(name=here.bucket(is_versioned=True), is_versioned=True)
    set_default(here, bucket, "COMPLIANCE", 2)
    set_default(there, bucket, "GOVERNANCE", 30)
    write(there.s3, bucket, {"key": b"1"})
    here.run("replicate", bucket, "tokyo", "--two-way")
    assert "key" in json.dumps(here.wait(bucket, "failing", saying="same default")["failures"])
    set_default(here, bucket, "COMPLIANCE", 30)
    here.wait(bucket)
    assert retention(there, bucket, "key") == ("COMPLIANCE", 30) and observe(here.s3, bucket) == observe(there.s3, bucket)


def enable_versioning(side, bucket):
    side.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})


def sizes(side, bucket, key):
    return [version["Size"] for version in versions(side.s3, bucket) if version["Key"] == key]


def put_later(side, bucket, key, size, **options):
    """Writes a version whose date is later than that of the write before."""
    time.sleep(0.003)
    return side.s3.put_object(Bucket=bucket, Key=key, Body=b"x" * size, **options)


@pytest.mark.parametrize("seed", SEEDS)
def test_two_histories_with_null_versions_merge_in_the_order_of_their_writes(here, there, seed):
    dice, bucket = random.Random(seed), there.bucket(name=here.bucket())
    # The first two histories are fixed: the other side writes between a null version and its successor.
    histories = [[here, there, here], [there, here, there]]
    histories += [dice.choices([here, there], k=dice.randint(2, 5)) for _ in range(14)]
    for number, history in enumerate(histories):
        put_later(history[0], bucket, f"key-{number}", 0)
    for side in here, there:
        enable_versioning(side, bucket)
    for number, history in enumerate(histories):
        for size, side in enumerate(history[1:], 1):
            put_later(side, bucket, f"key-{number}", size)
    pair(here, bucket)
    for side in here, there:
        for number, history in enumerate(histories):
            assert sizes(side, bucket, f"key-{number}") == list(reversed(range(len(history)))), number


def test_a_null_version_that_moves_up_stays_below_a_version_that_comes_back(here, there, link):
    bucket = here.bucket({"key": b""})
    enable_versioning(here, bucket)
    middle = {"Bucket": bucket, "Key": "key", "VersionId": put_later(here, bucket, "key", 1)["VersionId"]}
    pair(here, bucket)
    link.cut()
    here.s3.delete_object(**middle)
    put_later(here, bucket, "key", 2)
    there.s3.put_object_tagging(**middle, Tagging={"TagSet": [{"Key": "still", "Value": "needed"}]})
    link.mend()
    here.wait(bucket)
    assert sizes(here, bucket, "key") == sizes(there, bucket, "key") == [2, 1, 0]


def test_a_null_version_with_sse_c_hides_no_later_write(here, there):
    bucket = there.bucket(name=here.bucket(is_versioned=True))
    put_later(there, bucket, "key", 1, **CUSTOMER)
    put_later(here, bucket, "key", 2)
    here.run("replicate", bucket, "tokyo", "--two-way")
    here.wait(bucket)
    assert sizes(here, bucket, "key") == sizes(there, bucket, "key") == [2, 1]


def test_version_ids_from_the_future_are_accepted_and_advance_no_other_bucket(make_server, tmp_path):
    wrong, right = Side(make_server().start()), Side(make_server().start())
    for name in "pulled", "pushed", "replica", "saved":
        wrong.bucket(name=name, is_versioned=True)
    # One write under a wrong clock is enough: the log's clock never goes back.
    environment = wrong.server.environment
    wrong.server.environment = environment | machine_clock(tmp_path, ahead_seconds=3650 * 86400)
    wrong.server.restart()
    wrong.run("put", "s3://pulled/key", standard_input=b"1", LD_PRELOAD=wrong.server.environment["LD_PRELOAD"])
    wrong.server.environment = environment
    wrong.server.restart()
    for name in "pushed", "replica", "saved":
        write(wrong.s3, name, {"key": b"1"})
    add_site(right.run, "wrong", wrong.server.endpoint)
    add_site(wrong.run, "right", right.server.endpoint)
    right.run("replicate", right.bucket(name="pulled", is_versioned=True), "wrong", "--two-way")
    wrong.run("replicate", "pushed", "right", "--two-way")
    wrong.run("replicate", "replica", "right")
    for side, name in (right, "pulled"), (wrong, "pushed"), (wrong, "replica"):
        side.wait(name)
    wrong.run("backup", "init", "vault", "--key-file", "vault.key")
    wrong.run("backup", "run", "vault", "--key-file", "vault.key", "saved")
    wrong.run("backup", "restore", "vault", "--key-file", "vault.key", "--endpoint", right.server.endpoint)
    for name in "pulled", "pushed", "replica", "saved":
        assert contents(right.s3, name) == {"key": b"1"}
    issued = right.s3.put_object(Bucket=right.bucket(is_versioned=True), Key="key", Body=b"2")["VersionId"]
    assert int(issued[:12], 16) / 1000 < time.time() + 3600

    for name in "pushed", "saved":
        write(right.s3, name, {"key": b"3"})
    wrong.wait("pushed")
    assert contents(wrong.s3, "pushed") == contents(right.s3, "saved") == {"key": b"3"}


def fill(side, bucket, prefix, count, size):
    side.run("bench", "put", "--endpoint", side.server.endpoint, "--bucket", bucket, "--prefix", prefix, "--count", str(count), "--size", str(size))


def test_conflicts_whose_writes_fail_are_counted_once(here, there):
    bucket = there.bucket(name=here.bucket())
    fill(there, bucket, "both", 110, 1)
    fill(here, bucket, "both", 110, 2)
    set_quota(there, bucket, "--bytes", "110")
    here.run("replicate", bucket, "tokyo", "--two-way", ANY_WINS)
    wait_until(lambda: here.status(bucket)["failed"] == 110)
    set_quota(there, bucket, "--none")
    assert here.wait(bucket)["twoWay"]["conflicts"] == 110
    assert {version["Size"] for version in versions(there.s3, bucket)} == {2}


@pytest.mark.nightly
def test_conflicts_are_counted_once_when_their_pass_does_not_end(here, there):
    bucket = there.bucket(name=here.bucket())
    fill(here, bucket, "both", 120, 1)
    fill(there, bucket, "both", 120, 2)
    fill(here, bucket, "new", 1010, 1)
    set_quota(there, bucket, "--objects", "120")
    here.run("replicate", bucket, "tokyo", "--two-way", ANY_WINS)
    here.wait(bucket, "failing", saying="versions have failed")
    set_quota(there, bucket, "--none")
    assert here.wait(bucket)["twoWay"]["conflicts"] == 120


def small_objects(side, bucket):
    keys = [found["Key"] for found in side.s3.list_objects_v2(Bucket=bucket, Prefix="small/").get("Contents", [])]
    return {key: attempt_read(side, bucket, key) for key in keys}


def attempt_read(side, bucket, key):
    """The body, or `None` if replication has just deleted it."""
    try:
        return side.s3.get_object(Bucket=bucket, Key=key)["Body"].read()
    except side.s3.exceptions.NoSuchKey:
        return None


def change_in_bursts(here, there, link, bucket, expected, bursts, dice):
    """Changes small objects on both sides, and waits for each burst to arrive. Returns the objects."""
    for burst in range(bursts):
        # Each key changes on one side only, so the result is known. The last key is new.
        for number in range(9 + burst):
            key, content = f"small/{number}", dice.choice([None, b"%d" % (burst + 1)])
            write([here, there][(number + dice.randrange(2) * burst) % 2].s3, bucket, {key: content})
            expected[key] = content
        expected = {key: content for key, content in expected.items() if content}
        if burst:
            interrupt(link, after=dice.randrange(500_000), victim=dice.choice([here, there, None]))
        link.mend()
        wait_until(lambda expected=expected: small_objects(here, bucket) == small_objects(there, bucket) == expected, 120)
    return expected


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize(("is_full_here", "bursts"), [(False, 2), *(pytest.param(it, 5, marks=pytest.mark.nightly) for it in (False, True))])
def test_other_changes_travel_both_ways_while_more_than_1000_versions_fail(here, there, link, is_full_here, bursts, seed):
    dice, expected = random.Random(seed), {f"small/{number}": b"0" for number in range(8)}
    bucket = pair(here, here.bucket(expected), ANY_WINS)
    full, sender = (here, there) if is_full_here else (there, here)
    set_quota(full, bucket, "--bytes", "90")
    link.cut()
    fill(sender, bucket, "large", 1010, 100)
    expected = change_in_bursts(here, there, link, bucket, expected, bursts, dice)
    here.wait(bucket, "failing", saying="1010 versions have failed")
    set_quota(full, bucket, "--none")
    here.run("replicate", "status", bucket, "--wait", "3m")
    assert small_objects(full, bucket) == expected and len(versions(full.s3, bucket)) == 1010 + len(expected)


@pytest.mark.nightly
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("overwritten", [0, 1010])
def test_other_changes_travel_while_more_than_1000_versions_fail_in_each_direction(here, there, link, overwritten, seed):
    dice, expected = random.Random(seed), {f"small/{number}": b"0" for number in range(8)}
    bucket, sides = here.bucket(expected), {"ours": here, "theirs": there}
    for prefix in sides if overwritten else ():
        fill(here, bucket, prefix, overwritten, 1)
    pair(here, bucket, ANY_WINS)
    link.cut()
    for prefix, side in sides.items():
        fill(side, bucket, prefix, 1010, 100)
        set_quota(side, bucket, "--bytes", str(1010 * 100 + overwritten + 90))
    expected = change_in_bursts(here, there, link, bucket, expected, 3, dice)
    status = here.wait(bucket, "failing", saying="from the site: 1010 versions have failed")
    assert "to the site: 1010 versions have failed" in status["error"]
    for side in here, there:
        set_quota(side, bucket, "--none")
    here.run("replicate", "status", bucket, "--wait", "3m")
    assert here.status(bucket)["twoWay"]["conflicts"] == 0
    for side in here, there:
        assert small_objects(side, bucket) == expected
        assert sorted(version["Size"] for version in versions(side.s3, bucket)) == [1] * len(expected) + [100] * 2020


def test_a_restore_that_the_rules_of_the_partner_may_undo_is_refused_or_warns(here, there, link):
    bucket = pair(here, here.bucket({"key": b"1"}), ANY_WINS)
    for side in here, there:
        side.run("snapshot", "create", bucket, "--name", "good")
    write(here.s3, bucket, {"key": None})
    restore = ("restore", bucket, "--to", "good", "--yes")
    set_expiration(there, bucket, "Enabled")
    here.run(*restore, code=1, said=f"tokyo/{bucket} is paired with this bucket")
    assert contents(here.s3, bucket) == {}
    assert "warning" not in here.run(*restore, "--keep-lifecycle")
    set_expiration(there, bucket, "Disabled")
    assert "warning" not in here.run(*restore) and contents(here.s3, bucket) == {"key": b"1"}
    assert "warning: Another site has paired" in there.run(*restore)
    link.cut()
    assert f"tokyo/{bucket} could not be checked" in here.run.json(*restore)[-1]["warning"]


def test_a_loser_that_is_locked_before_it_is_replaced_stays(here, there):
    bucket = there.bucket({"key": b"old"})
    here.bucket({"key": b"newer, and too large"}, bucket)
    for side in here, there:
        enable_versioning(side, bucket)
    here.s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"})
    set_quota(there, bucket, "--bytes", "5")
    here.run("replicate", bucket, "tokyo", "--two-way", ANY_WINS)
    wait_until(lambda: (status := here.status(bucket))["failed"] and status["twoWay"]["received"])
    there.s3.put_object_legal_hold(Bucket=bucket, Key="key", LegalHold={"Status": "ON"})
    set_quota(there, bucket, "--none")
    here.wait(bucket)
    assert contents(here.s3, bucket) == contents(there.s3, bucket) == {"key": b"old"}


def test_a_retention_that_has_ended_is_replaced_by_the_default(here, there):
    bucket = there.bucket(name=here.bucket(is_versioned=True), is_versioned=True)
    set_default(here, bucket, "COMPLIANCE", 30)
    there.s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"})
    until = datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=3)
    there.s3.put_object(Bucket=bucket, Key="key", Body=b"1", ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=until)
    wait_until(lambda: until < datetime.datetime.now(datetime.UTC))
    pair(here, bucket)
    assert retention(here, bucket, "key") == ("COMPLIANCE", 30)


def test_no_default_retention_is_dated_by_a_wrong_clock(make_server, tmp_path):
    here, there = Side(make_server().start()), Side(make_server().start())
    add_site(here.run, "tokyo", there.server.endpoint)
    bucket = there.bucket(name=here.bucket({"key": b"1"}, is_versioned=True), is_versioned=True)
    set_default(there, bucket, "COMPLIANCE", 30)
    environment, clock = here.server.environment, machine_clock(tmp_path, ahead_seconds=40 * 86400)
    here.server.environment = environment | clock
    here.server.restart()
    here.run("replicate", bucket, "tokyo", "--two-way", **clock)
    wait_until(lambda: "clocks of the sites differ" in here.run.start("replicate", "status", bucket, **clock).communicate()[0].decode())
    assert versions(there.s3, bucket) == []
    here.server.environment = environment
    here.server.restart()
    here.wait(bucket)
    assert retention(there, bucket, "key") == ("COMPLIANCE", 30)


@pytest.mark.nightly
@pytest.mark.older_binary
@pytest.mark.before_0_7
@pytest.mark.skipif("STONECROP_OLDER_BINARY" not in os.environ, reason="needs an older release")
def test_an_older_leader_does_not_trust_the_base_during_a_return_pass(make_server):
    here, there = Side(make_server(binary=os.environ["STONECROP_OLDER_BINARY"]).start()), Side(make_server().start())
    if call(here.server, "GET", f"{here.bucket()}?stonecrop-replication")[1].count(b"paired") == 0:
        pytest.skip("that release has no pairs")
    older, here.server.binary = here.server.binary, None
    here.server.restart()
    add_site(here.run, "tokyo", there.server.endpoint)
    bucket = there.bucket(name=here.bucket({"small/common": b"1"}))
    for side, prefix in (here, "ours"), (there, "theirs"):
        fill(side, bucket, prefix, 1010, 10)
        set_quota(side, bucket, "--objects", "1012")
    here.run("replicate", bucket, "tokyo", "--two-way", ANY_WINS)
    wait_until(lambda: "from the site: 1009 versions have failed" in json.dumps(here.status(bucket)), 120)
    returning = set(here.snapshots(bucket))
    here.server.binary = older
    here.server.restart()
    for side in here, there:
        set_quota(side, bucket, "--none")
    # A leader that repeated the unfinished pass would keep its snapshot until the other side has had its turn.
    wait_until(lambda: not returning & set(here.snapshots(bucket)))
    assert len(versions(here.s3, bucket)) < 2021
    here.run("replicate", "status", bucket, "--wait", "3m")
    assert len(versions(here.s3, bucket)) == len(versions(there.s3, bucket)) == 2021
