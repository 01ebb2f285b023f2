"""A replica or a restored bucket is called proven only if it can be read, and is repaired from the good copy otherwise."""

import random
import subprocess

import pytest

from support.encryption import FakeVault
from support.member_tour import CUSTOMER
from support.old_store import MIB
from support.replicas import COMPLIANCE, KMS, OLDER, RecreatingHandler, is_readable, linked, lose_disks, with_vault, without_metadata
from support.sites import SEEDS, Side
from support.snapshots import contents, write
from support.stonecrop import Server, binary, body, wait_until
from support.two_sites import RandomChanges, add_site, observe, versions


def key_flags(folder):
    for file, name in (("with", "photos"), ("without", "other")):
        subprocess.run([binary(), "key", "create", name, "--key-file", folder / file], check=True, capture_output=True)
    return ["--key-file", folder / "with"]


def retire_key(server):
    server.stop()
    server.flags[1] = server.flags[1].with_name("without")
    server.start()


def fill_locked(s3, bucket):
    """Versions of every layout, under a retention that nobody can lift."""
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    write(s3, bucket, {"inline": b"small", "plain": body(2 * MIB + 1)}, **COMPLIANCE)
    write(s3, bucket, {"encrypted": body(2 * MIB + 70_000)}, ServerSideEncryption="AES256", **COMPLIANCE)
    s3.put_object_annotation(Bucket=bucket, Key="inline", AnnotationName="note", AnnotationPayload=body(20_000).hex())
    named = {"Bucket": bucket, "Key": "parts"}
    named["UploadId"] = s3.create_multipart_upload(**named, ServerSideEncryption="AES256", **COMPLIANCE)["UploadId"]
    parts = [{"PartNumber": n, "ETag": s3.upload_part(**named, PartNumber=n, Body=body(size))["ETag"]} for n, size in ((1, 5 * MIB), (4, 9))]
    s3.complete_multipart_upload(**named, MultipartUpload={"Parts": parts})


def test_a_restore_repairs_locked_versions_and_their_snapshots_in_place(make_server):
    side = with_vault(Side(make_server(disks=6).start()))
    fill_locked(side.s3, "locked")
    side.s3.create_bucket(Bucket="locked--at-before")
    before = observe(side.s3, "locked")
    side.run("backup", "run", "vault", "locked")
    lose_disks(side.server)
    assert not is_readable(side, "locked")
    assert "repaired 4 versions of locked" in side.run("backup", "restore", "vault", "locked")
    assert observe(side.s3, "locked") == before and contents(side.s3, "locked--at-before") == contents(side.s3, "locked")
    assert "found locked" in side.run("backup", "restore", "vault", "locked")
    side.server.stop()
    assert side.server.fsck().returncode == 0


def test_a_restore_finds_silent_damage_and_keeps_newer_objects(make_server):
    side = with_vault(Side(make_server(disks=6).start()))
    saved = {"old": body(100_000)}
    bucket = side.bucket(saved)
    side.run("backup", "run", "vault", bucket)
    side.server.stop()
    for path in (path for disk in side.server.disks for path in (disk / "extents").rglob("*") if path.is_file()):
        content = path.read_bytes()
        for start in (0, 25_000, 50_000):
            piece = saved["old"][start + 100 : start + 132]
            if piece in content:
                path.write_bytes(content.replace(piece, bytes(32)))
    side.server.start()
    assert "repaired 1 version" in side.run("backup", "restore", "vault", bucket)
    assert contents(side.s3, bucket) == saved

    write(side.s3, bucket, {"unsaved": body(100_000, 1), "small": b"newer"})
    lose_disks(side.server)
    side.run("backup", "restore", "vault", bucket, code=1, said="repaired 1 version; 1 version cannot be read")
    assert len(versions(side.s3, bucket)) == 3
    write(side.s3, bucket, {"unsaved": None})
    assert contents(side.s3, bucket) == saved | {"small": b"newer"}


def test_a_restore_replaces_versions_whose_key_is_missing_unless_they_are_locked(make_server, tmp_path):
    side = with_vault(Side(make_server(flags=key_flags(tmp_path)).start()))
    objects, bucket = {"inline": b"small", "striped": body(50_000)}, side.bucket(is_versioned=True)
    rules = [{"ID": "old", "Status": "Enabled", "Filter": {"Prefix": ""}, "Expiration": {"Days": 9}}]
    side.s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": rules})
    default = {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "photos"}
    side.s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [{"ApplyServerSideEncryptionByDefault": default}]})
    write(side.s3, bucket, objects)
    side.s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    write(side.s3, "locked", {"kept": b"small"}, **KMS, **COMPLIANCE)
    before = versions(side.s3, bucket)
    side.run("backup", "run", "vault", bucket, "locked")
    retire_key(side.server)
    assert "repaired 2 versions" in side.run("backup", "restore", "vault", bucket)
    assert contents(side.s3, bucket) == objects and versions(side.s3, bucket) == before
    assert side.s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"] == rules
    assert side.s3.get_bucket_encryption(Bucket=bucket)["ServerSideEncryptionConfiguration"]["Rules"][0]["ApplyServerSideEncryptionByDefault"] == default
    assert "proven" not in side.run("backup", "restore", "vault", "locked", code=1, said="its encryption key is missing")
    write(side.s3, "locked", {"writable": b"again"})


@pytest.mark.parametrize("seed", SEEDS)
def test_a_proven_replica_is_readable_after_any_history_of_lost_disks(make_server, seed):
    here, there = linked(make_server, disks=6)
    dice, history = random.Random(seed), RandomChanges(here.s3, here.bucket({"fixed": body(50_000)}), seed)
    here.run("replicate", history.bucket, "tokyo")
    for count in (3, dice.randint(1, 3)):
        for _ in range(15):
            history.step()
        here.wait(history.bucket)
        lose_disks(there.server, dice.sample(without_metadata(there.server), count))
        here.wait(history.bucket)
        assert observe(there.s3, history.bucket) == observe(here.s3, history.bucket)


def test_disks_that_are_away_are_reported_and_nothing_is_sent(make_server):
    here, there = linked(make_server, disks=6)
    bucket = here.bucket({"key": body(100_000)})
    here.run("replicate", bucket, "tokyo")
    here.wait(bucket)
    sent = here.server.metrics()["stonecrop_replication_sent_bytes_total"]
    away = [there.server.disks[index] for index in without_metadata(there.server)]
    for disk in away:
        disk.rename(disk.with_suffix(".away"))
    here.wait(bucket, "failing", saying="are unavailable")
    failed = here.server.metrics()["stonecrop_replication_failed_rounds_total"]
    wait_until(lambda: failed < here.server.metrics()["stonecrop_replication_failed_rounds_total"])
    there.server.stop()
    for disk in away:
        disk.with_suffix(".away").rename(disk)
    there.server.start()
    here.wait(bucket)
    assert contents(there.s3, bucket) == {"key": body(100_000)}
    assert here.server.metrics()["stonecrop_replication_sent_bytes_total"] == sent


def test_a_replica_without_its_key_is_failing_until_its_versions_can_be_replaced(make_server, tmp_path):
    here, there = linked(make_server, flags=key_flags(tmp_path))
    # The affected version lies beyond the first page of an inspection.
    bucket = there.bucket(name=here.bucket())
    here.run("bench", "put", "--endpoint", here.server.endpoint, "--bucket", bucket, "--count", "300", "--size", "10")
    here.run("replicate", bucket, "tokyo")
    here.wait(bucket)
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "photos"}}
    there.s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    write(here.s3, bucket, {"~last": b"secret"})
    here.wait(bucket)
    retire_key(there.server)
    here.wait(bucket, "failing", saying="~last")
    there.s3.delete_bucket_encryption(Bucket=bucket)
    here.wait(bucket)
    found = there.s3.get_object(Bucket=bucket, Key="~last")
    assert (found["Body"].read(), found["ServerSideEncryption"]) == (b"secret", "aws:kms")


@pytest.mark.nightly
def test_a_key_service_that_loses_a_key_or_refuses_is_noticed(make_server, tmp_path):
    with FakeVault() as vault:
        vault.RequestHandlerClass, vault.key = RecreatingHandler, "testkey-1"
        (tmp_path / "token").write_text("s.right")
        flags = ["--kms-vault-address", f"http://127.0.0.1:{vault.server_port}", "--kms-vault-token-file", tmp_path / "token", "--sse-s3-key", "key"]
        here, there = linked(make_server, flags=flags)
        bucket = here.bucket()
        write(here.s3, bucket, {"b": b"older"}, ServerSideEncryption="AES256")
        here.run("replicate", bucket, "tokyo")
        here.wait(bucket)
        # The first version of the page has the new key, and the second has the lost one.
        vault.key = "testkey-2"
        write(here.s3, bucket, {"a": b"newer"}, ServerSideEncryption="AES256")
        here.wait(bucket)
        there.server.restart()
        here.wait(bucket)
        assert contents(there.s3, bucket) == {"a": b"newer", "b": b"older"}

        # A refusal is no reason to restore without the default encryption.
        plain, empty = here.bucket({"key": b"1"}), there.bucket()
        rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
        there.s3.put_bucket_encryption(Bucket=empty, ServerSideEncryptionConfiguration={"Rules": [rule]})
        with_vault(here).run("backup", "run", "vault", plain)
    here.run("backup", "restore", "vault", plain, "--into", empty, "--endpoint", there.server.endpoint, code=1)
    assert versions(there.s3, empty) == []


def test_a_failback_repairs_the_old_site(make_server):
    home, tokyo = Side(make_server(disks=6).start()), Side(make_server().start())
    add_site(home.run, "tokyo", tokyo.server.endpoint)
    bucket = home.bucket({"large": body(100_000), "gone": b"1"})
    home.s3.put_object(Bucket=bucket, Key="sealed", Body=body(200_000), **CUSTOMER)
    home.run("replicate", bucket, "tokyo")
    home.wait(bucket)
    tokyo.run("replicate", "promote", bucket, "--yes")
    write(tokyo.s3, bucket, {"gone": None})
    lose_disks(home.server)
    add_site(tokyo.run, "home", home.server.endpoint)
    tokyo.run("replicate", bucket, "home", "--overwrite", "--yes")
    assert tokyo.wait(bucket)["exact"]
    assert [version["Key"] for version in versions(home.s3, bucket)] == ["large", "sealed"]
    assert home.s3.get_object(Bucket=bucket, Key="large")["Body"].read() == body(100_000)
    assert home.s3.get_object(Bucket=bucket, Key="sealed", **CUSTOMER)["Body"].read() == body(200_000)


def test_a_pair_without_a_good_copy_is_not_proven(make_server):
    here, there = linked(make_server, source={"disks": 6}, disks=6)
    bucket = here.bucket({"key": body(100_000)}, is_versioned=True)
    here.run("replicate", bucket, "tokyo", "--two-way")
    here.wait(bucket)

    there.server.stop()
    for side in here, there:
        lose_disks(side.server)
    here.wait(bucket, "failing", saying="the repair has failed")


@pytest.mark.parametrize("seed", SEEDS)
def test_each_side_of_a_pair_is_repaired_from_the_other_after_any_history(make_server, seed):
    here, there = linked(make_server, source={"disks": 6}, disks=6)
    bucket = here.bucket({"small": body(50_000), "large": body(3 * MIB)}, is_versioned=True)
    here.run("replicate", bucket, "tokyo", "--two-way")
    here.wait(bucket)
    for number, side in enumerate([here, there]):
        history = RandomChanges(side.s3, bucket, 2 * seed + number)
        for _ in range(10):
            history.step()
        here.wait(bucket)
        expected = observe(side.s3, bucket)
        lose_disks(side.server)
        assert here.wait(bucket)["twoWay"]["conflicts"] == 0
        assert observe(side.s3, bucket) == expected


@pytest.mark.nightly
@pytest.mark.parametrize("is_lost_here", [True, False])
def test_a_pair_replaces_versions_whose_key_is_missing(make_server, tmp_path, is_lost_here):
    keyed = {"flags": key_flags(tmp_path)}
    here, there = linked(make_server, source=keyed) if is_lost_here else linked(make_server, **keyed)
    objects, side = {"inline": b"small", "striped": body(50_000)}, here if is_lost_here else there
    bucket = there.bucket(name=here.bucket(is_versioned=True), is_versioned=True)
    write(side.s3, bucket, objects, **KMS)
    here.run("replicate", bucket, "tokyo", "--two-way")
    here.wait(bucket)
    before = versions(side.s3, bucket)
    retire_key(side.server)
    assert here.wait(bucket)["twoWay"]["conflicts"] == 0
    assert contents(side.s3, bucket) == objects and versions(side.s3, bucket) == before


def test_a_source_that_has_lost_versions_is_not_proven_and_gets_them_back_from_its_replica(make_server):
    home, tokyo = linked(make_server, source={"disks": 6})
    objects = {"lost": body(100_000), "renamed": body(100_000, 1)}
    bucket = home.bucket(objects)
    home.run("replicate", bucket, "tokyo")
    home.wait(bucket)
    lose_disks(home.server)
    assert home.wait(bucket, "failing", saying="the source has lost")["failed"] == 2
    assert f"stonecrop replicate promote {bucket}" in home.run("replicate", "status", bucket, code=1)
    home.s3.rename_object(Bucket=bucket, Key="new", RenameSource=f"{bucket}/renamed")
    wait_until(lambda: [key for key, _ in home.status(bucket)["failures"]] == ["new", "renamed"])
    assert contents(tokyo.s3, bucket) == objects

    tokyo.run("replicate", "promote", bucket, "--yes")
    add_site(tokyo.run, "home", home.server.endpoint)
    tokyo.run("replicate", bucket, "home", "--to", bucket, "--overwrite", "--yes")
    tokyo.wait(bucket)
    assert contents(home.s3, bucket) == objects


def test_a_target_that_serves_a_newer_kept_version_is_not_proven(make_server):
    here, there = linked(make_server)
    bucket = here.bucket({"a": b"good", "b": b"good"}, is_versioned=True)
    rule = {"Priority": 1, "Status": "Enabled", "Filter": {}, "DeleteMarkerReplication": {"Status": "Enabled"}}
    configuration = {"Role": "", "Rules": [rule | {"Destination": {"Bucket": f"arn:aws:s3:::{bucket}"}}]}
    here.s3.put_bucket_replication(Bucket=bucket, ReplicationConfiguration=configuration)
    here.s3.create_bucket(Bucket=f"{bucket}--at-good")
    write(here.s3, bucket, {"a": b"ransom", "b": None, "note": b"pay"})
    here.wait(bucket)
    here.run("restore", bucket, "--to", "good", "--yes")
    assert here.wait(bucket, "incomplete")["diverged"] == ["a", "b"]
    assert "serves current versions that differ" in here.run("replicate", "status", bucket, code=1)

    here.server.restart()
    write(here.s3, bucket, {"a": b"good", "other": b"new"})
    assert here.wait(bucket, "incomplete")["diverged"] == ["b"]
    write(here.s3, bucket, {"b": b"good"})
    here.wait(bucket)
    assert contents(there.s3, bucket) == contents(here.s3, bucket) | {"note": b"pay"}


@pytest.mark.nightly
@pytest.mark.older_binary
@pytest.mark.before_0_7
@pytest.mark.skipif(OLDER is None, reason="STONECROP_OLDER_BINARY names no earlier release")
def test_an_older_site_is_compared_and_never_proven(make_server, tmp_path):
    here, older = with_vault(Side(make_server().start())), Server(tmp_path / "older", binary=OLDER).start()
    try:
        if "plain" in add_site(here.run, "tokyo", older.endpoint):
            pytest.skip("this release has no sites")
        there, bucket = Side(older), here.bucket({"key": b"1"})
        here.run("replicate", bucket, "tokyo", "--keep-deleted")
        assert "older release" in here.run("replicate", "status", bucket, "--wait", "3m")
        assert here.status(bucket)["state"] == "compared"
        assert "older release" in there.run("replicate", "promote", bucket, "--yes")
        here.run("backup", "run", "vault", bucket)
        restore = "backup", "restore", "vault", bucket, "--endpoint", older.endpoint
        assert not here.run.json(*restore)[-1]["proven"]
        assert contents(there.s3, bucket) == {"key": b"1"}
        here.run(*restore, "--into", "copy", code=1, said="upgrade the server")
    finally:
        older.kill()


def test_replicas_keep_sse_kms_also_at_a_plain_site(make_server):
    here, there = linked(make_server)
    add_site(here.run, "other", there.server.endpoint, "--plain")
    for site, state in (("tokyo", "proven"), ("other", "compared")):
        bucket = there.bucket(name=here.bucket())
        write(here.s3, bucket, {"key": b"secret"}, ServerSideEncryption="aws:kms")
        here.run("replicate", bucket, site)
        here.wait(bucket, state)
        assert there.s3.head_object(Bucket=bucket, Key="key")["ServerSideEncryption"] == "aws:kms"
