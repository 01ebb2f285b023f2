"""Replication deletes no copy that its operator relies on, and warns before a takeover or a promotion loses objects."""

import random

import pytest

from support.errors import code
from support.pairs import set_expiration, set_quota
from support.replicas import OLDER, linked, lose_disks
from support.sites import SEEDS, Side, side
from support.snapshots import contents, write
from support.stonecrop import Server, body, wait_until
from support.two_sites import add_site, versions

BINDING = ".stonecrop-replica"


@pytest.fixture(scope="module")
def there(tmp_path_factory):
    yield from side(tmp_path_factory.mktemp("there"))


@pytest.fixture(scope="module")
def here(tmp_path_factory, there):
    for source in side(tmp_path_factory.mktemp("here")):
        add_site(source.run, "tokyo", there.server.endpoint)
        add_site(source.run, "plain", there.server.endpoint, "--plain")
        yield source


def set_rule(source, bucket, site, prefix=""):
    rule = {"Status": "Enabled", "Priority": 1, "Filter": {"Prefix": prefix}, "DeleteMarkerReplication": {"Status": "Enabled"}}
    rule["Destination"] = {"Bucket": f"arn:stonecrop:replication::{site}:{bucket}"}
    source.s3.put_bucket_replication(Bucket=bucket, ReplicationConfiguration={"Role": "", "Rules": [rule]})


def objects(target, bucket):
    return {key: content for key, content in contents(target.s3, bucket).items() if key != BINDING}


def keys(target, bucket):
    return {version["Key"] for version in versions(target.s3, bucket)} - {BINDING}


@pytest.mark.parametrize("seed", SEEDS)
def test_the_good_copy_of_a_lost_object_survives_any_renames_until_it_is_deleted(make_server, seed):
    damaged, sound = linked(make_server, source={"disks": 6})
    add_site(damaged.run, "plain", sound.server.endpoint, "--plain")
    add_site(sound.run, "home", damaged.server.endpoint)
    two_way = ("--two-way", "--last-writer-wins")
    kinds = {"one-way": (damaged, "tokyo"), "plain": (damaged, "plain"), "sent": (damaged, "tokyo", *two_way), "fetched": (sound, "home", *two_way)}
    lost = {f"lost-{number}": body(100_000 + number, number) for number in range(4)}
    for bucket, (runner, *words) in kinds.items():
        damaged.bucket(lost | {"small": b"1"}, bucket)
        if runner is sound:
            sound.bucket(name=bucket)
        runner.run("replicate", bucket, *words)
    for bucket, (runner, *_) in kinds.items():
        runner.run("replicate", "status", bucket, "--wait", "3m")
    # A pair would repair the objects before they are renamed.
    sound.server.stop()
    lose_disks(damaged.server)
    dice, places = random.Random(seed), {}
    for bucket in kinds:
        places[bucket] = names = list(lost)
        for index in [0, 1, *dice.choices(range(4), k=4)]:
            new = dice.choice(sorted({*lost, "a", "m", "z"} - {*names, f"lost-{index}"}))
            damaged.s3.rename_object(Bucket=bucket, Key=new, RenameSource=f"{bucket}/{names[index]}")
            names[index] = new
        damaged.s3.put_object(Bucket=bucket, Key=names[0], Body=b"more", WriteOffsetBytes=len(lost["lost-0"]))
        # As in the rotation of a log, a readable object takes a vacated name.
        write(damaged.s3, bucket, {min(set(lost) - set(names), default="other"): b"next", "small": None})
    sound.server.start()
    for bucket, (runner, *_) in kinds.items():
        wait_until(lambda: "small" not in keys(sound, bucket) and "only intact copy" in str(runner.status(bucket)["failures"]))
        assert set(lost.values()) <= set(objects(sound, bucket).values()), bucket
        write(damaged.s3, bucket, dict.fromkeys(places[bucket]))
    for bucket, (runner, *_) in kinds.items():
        runner.run("replicate", "status", bucket, "--wait", "3m")
        assert objects(sound, bucket) == objects(damaged, bucket)


def test_a_lost_object_is_not_copied_where_its_good_copy_would_be_unprotected(make_server):
    damaged = Side(make_server(disks=6).start())
    bucket, other = damaged.bucket({"lost": body(100_000)}), damaged.bucket()
    lose_disks(damaged.server)
    assert code(damaged.s3.copy_object, Bucket=other, Key="moved", CopySource=f"{bucket}/lost") == "ServiceUnavailable"
    upload = {"Bucket": bucket, "Key": "joined"}
    upload["UploadId"] = damaged.s3.create_multipart_upload(**upload, ChecksumAlgorithm="CRC32")["UploadId"]
    assert code(damaged.s3.upload_part_copy, **upload, PartNumber=1, CopySource=f"{bucket}/lost") == "ServiceUnavailable"


def test_versions_that_fail_for_other_reasons_hold_no_deletion_back(here, there):
    bucket = here.bucket({"old": body(100_000), "gone": b"1"})
    here.run("replicate", bucket, "tokyo")
    here.wait(bucket)
    set_quota(there, bucket, "--bytes", "150000")
    write(here.s3, bucket, {"too large": body(200_000), "gone": None})
    # The new name fits only once the old one is removed.
    here.s3.rename_object(Bucket=bucket, Key="new", RenameSource=f"{bucket}/old")
    wait_until(lambda: keys(there, bucket) == {"new"})


def test_a_plain_target_keeps_an_object_whose_versions_are_deleted_by_id(here, there):
    bucket = here.bucket({"purged": b"1", "marked": b"2"}, is_versioned=True)
    set_rule(here, bucket, "plain")
    here.wait(bucket, "compared")
    here.s3.delete_object(Bucket=bucket, Key="purged", VersionId=here.s3.head_object(Bucket=bucket, Key="purged")["VersionId"])
    write(here.s3, bucket, {"marked": None})
    here.wait(bucket, "compared")
    assert objects(there, bucket) == {"purged": b"1"}


def test_versioning_is_not_suspended_while_a_target_keeps_versions(here):
    bucket = here.bucket(is_versioned=True)
    suspension = {"Bucket": bucket, "VersioningConfiguration": {"Status": "Suspended"}}
    set_rule(here, bucket, "tokyo")
    assert code(here.s3.put_bucket_versioning, **suspension) == "InvalidBucketState"
    here.s3.delete_bucket_replication(Bucket=bucket)
    here.run("replicate", bucket, "tokyo", "--to", f"{bucket}-exact")
    assert code(here.s3.put_bucket_versioning, **suspension) is None


def test_an_empty_source_does_not_overwrite_a_plain_target(here, there):
    saved = {"a": b"1", "b": b"2", "c": b"3"}
    bucket, rebuilt = here.bucket(saved), here.bucket()
    here.run("replicate", bucket, "plain")
    here.wait(bucket, "compared")
    here.run("replicate", "stop", bucket, "plain")
    takeover = ("replicate", rebuilt, "plain", "--to", bucket, "--overwrite", "--yes")
    here.run(*takeover, code=1, said="the bucket is empty")
    assert here.run.json(*takeover, "--keep-deleted")[0]["warnings"] == []
    here.wait(rebuilt, "compared")
    assert objects(there, bucket) == saved
    write(here.s3, rebuilt, {"a": b"1"})
    here.run(*takeover, said=f"that are not in {rebuilt}: 2.")
    here.wait(rebuilt, "compared")
    assert objects(there, bucket) == {"a": b"1"}


def test_a_pair_is_refused_if_the_rules_of_one_side_would_expire_the_objects_of_the_other(here, there):
    for ruled, full in (here, there), (there, here):
        bucket = ruled.bucket(name=full.bucket({"archive": b"1"}))
        set_expiration(ruled, bucket, "Enabled")
        pairing = ("replicate", bucket, "tokyo", "--two-way", "--last-writer-wins")
        here.run(*pairing, code=1, said=f"{'tokyo/' * (ruled is there)}{bucket} has lifecycle rules")
        set_expiration(full, bucket, "Enabled")
        here.run(*pairing)
    bucket = there.bucket(name=here.bucket({"key": b"1"}))
    set_expiration(here, bucket, "Enabled")
    here.run("replicate", bucket, "tokyo", "--two-way", "--last-writer-wins")


def test_a_failback_counts_the_versions_that_it_removes_and_names_their_snapshot(here, there):
    bucket = here.bucket(is_versioned=True)
    write(here.s3, bucket, {"2026/a": b"1", "2025/b": b"2"})
    set_rule(here, bucket, "tokyo", "2026/")
    here.wait(bucket)
    assert there.run.json("replicate", "promote", bucket, "--yes")[0]["warnings"] == []
    add_site(there.run, "home", here.server.endpoint)
    there.run("replicate", bucket, "home", "--overwrite", "--yes", said=f"versions in home/{bucket} that are not in {bucket}: 1.")
    there.wait(bucket)
    [snapshot] = [name for name in here.snapshots(bucket) if "before-replication" in name]
    here.run("replicate", "promote", bucket, "--yes", said=snapshot.partition("--at-")[2])
    assert contents(here.s3, snapshot)["2025/b"] == b"2"


def test_a_promotion_warns_of_unreadable_versions_and_of_an_unfinished_first_round(make_server):
    source, replica = linked(make_server, disks=6)
    lost, partial = source.bucket({"key": body(100_000)}), replica.bucket(name=source.bucket({"key": b"too large"}))
    set_quota(replica, partial, "--bytes", "5")
    for bucket, state in (lost, "proven"), (partial, "failing"):
        source.run("replicate", bucket, "tokyo")
        source.wait(bucket, state)
    source.server.stop()
    lose_disks(replica.server)
    [warning] = replica.run.json("replicate", "promote", lost, "--yes")[0]["warnings"]
    assert "at least 1 version cannot be read" in warning
    replica.run("replicate", "promote", partial, "--yes", said="no snapshot of a complete replication round")


@pytest.mark.nightly
@pytest.mark.older_binary
@pytest.mark.before_0_7
@pytest.mark.skipif(OLDER is None, reason="STONECROP_OLDER_BINARY names no earlier release")
def test_an_older_target_that_serves_a_deleted_version_is_incomplete(make_server, tmp_path):
    source, older = Side(make_server().start()), Server(tmp_path / "older", binary=OLDER).start()
    try:
        if "plain" in add_site(source.run, "tokyo", older.endpoint):
            pytest.skip("this release has no sites")
        bucket = source.bucket({"key": b"good", "other": b"1"}, is_versioned=True)
        write(source.s3, bucket, {"other": b"2"})
        set_rule(source, bucket, "tokyo")
        ransom = source.s3.put_object(Bucket=bucket, Key="key", Body=b"ransom")["VersionId"]
        source.run("replicate", "status", bucket, "--wait", "3m")
        source.s3.delete_object(Bucket=bucket, Key="key", VersionId=ransom)
        write(source.s3, bucket, {"other": b"3"})
        assert source.wait(bucket, "incomplete")["diverged"] == ["key"]
        write(source.s3, bucket, {"key": b"good"})
        source.run("replicate", "status", bucket, "--wait", "3m")
    finally:
        older.kill()
