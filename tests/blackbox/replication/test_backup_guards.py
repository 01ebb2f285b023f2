"""Schedules, damage and mistakes do not displace or expose a backup, and the commands report what has happened."""

import json
import os
import random
import shutil

import pytest

from support.backups import ONLY_THE_NEWEST, SEEDS, drop_snapshots, packs, run as run, s3 as s3, save, user_with_vault
from support.health import wait_for_warning, warnings
from support.old_store import MIB
from support.replicas import lose_disks
from support.snapshots import contents, write
from support.stonecrop import body, free_port, wait_until
from support.two_sites import Link, commands


def points(run):
    return [point["point"] for point in run.json("backup", "list", "vault")]


def next_second(run, *words):
    """Adds points until the newest one is the only one that `ONLY_THE_NEWEST` keeps."""
    taken = run.json("backup", "list", "vault")[-1]["taken"][:19]
    wait_until(lambda: save(run, *words)["taken"][:19] != taken)


def test_runs_during_a_recovery_do_not_displace_the_backup(make_server, tmp_path):
    lost, empty = make_server().start(), make_server().start()
    run, s3, objects = user_with_vault(lost, tmp_path), empty.client(), {"a": b"small", "large": body(100_000)}
    for name in ("docs", "photos"):
        run("mb", f"s3://{name}")
        write(lost.client(), name, objects)
    save(run, "--all")
    run.environment["AWS_ENDPOINT_URL"] = empty.endpoint

    def is_refused(bucket, selection="--all"):
        run("backup", "run", "vault", selection, code=1, said=f"lacks the data of {bucket}")

    is_refused("docs")
    run("backup", "restore", "vault", "docs")
    save(run, "docs")
    is_refused("photos")
    run("mb", "s3://photos")
    write(s3, "photos", {"written by an application": b"new"})
    is_refused("photos"), is_refused("photos", "photos")
    write(s3, "photos", {"written by an application": None})
    pack = packs(run)[-1]
    pack.rename(tmp_path / "away")
    run("backup", "restore", "vault", "photos", code=1, said="restore again with --at 1")
    (tmp_path / "away").rename(pack)
    is_refused("photos")
    assert points(run) == [1, 2]
    errors = [line["error"] for line in run.json("backup", "run", "vault", "--all", "--allow-missing", code=1) if "error" in line]
    assert errors == ["photos: the bucket was not saved, because its restore is incomplete"]
    run("backup", "restore", "vault", code=1, said="could not read all data")
    assert contents(s3, "photos") == objects
    save(run, "--all")

    for name in ("docs", "photos"):
        run("rb", "--with-objects", "--yes", f"s3://{name}")
    is_refused("docs")
    save(run, "--all", "--allow-missing")
    run("backup", "restore", "vault", code=1, said="restore point 5 contains no buckets, but restore point 4 does")


def test_a_bucket_is_recognized_without_its_snapshot_and_its_objects(run, s3, bucket):
    write(s3, bucket, {"key": b"old"})
    save(run, bucket)
    drop_snapshots(s3, bucket)
    write(s3, bucket, {"key": None})
    assert save(run, bucket)["buckets"][bucket]["versions"] == 0


def test_a_run_writes_nothing_into_the_place_of_an_unmounted_repository(run, new, s3, bucket):
    write(s3, bucket, {"key": b"saved"})
    vault, away = run.folder / "vault", run.folder / "away"
    with Link(new.address) as link:
        link.on_connection = lambda: away.exists() or (vault.rename(away), vault.mkdir())
        run("backup", "run", "vault", bucket, "--endpoint", link.endpoint, code=1, said="was removed or replaced")
    assert list(vault.iterdir()) == []


def test_a_schedule_follows_rotating_repositories(run, s3, bucket):
    write(s3, bucket, {"key": b"saved"})
    run("backup", "init", "second")
    (run.folder / "mounted").symlink_to("vault")
    (run.folder / "next").symlink_to("second")
    with run.start("backup", "run", "mounted", bucket, "--every", "1s", "--json") as process:
        try:
            assert json.loads(process.stdout.readline())["point"] == 1
            (run.folder / "next").replace(run.folder / "mounted")
            wait_until(lambda: (run.folder / "second/points/0000000001").exists())
        finally:
            process.kill()
    run("backup", "verify", "second", "--read", "100%")


@pytest.mark.parametrize("seed", SEEDS)
def test_pruning_a_damaged_repository_leaves_only_restorable_points_or_deletes_nothing(run, s3, bucket, seed):
    dice, vault, intact = random.Random(seed), run.folder / "vault", run.folder / "intact"
    for number in range(4):
        write(s3, bucket, {dice.choice("abc"): body(dice.choice([100, 50_000, 300_000]), number)})
        save(run, bucket, *dice.choice([[], ["--full"]]))
    next_second(run, bucket)
    shutil.copytree(vault, intact)
    outcomes = set()
    for pack in packs(run):
        shutil.rmtree(vault)
        shutil.copytree(intact, vault)
        pack.unlink() if dice.random() < 0.5 else os.truncate(pack, dice.randrange(pack.stat().st_size // 2))
        before = set(vault.rglob("*"))
        with run.start("backup", "prune", "vault", ONLY_THE_NEWEST) as process:
            said = process.communicate()[1].decode()
        outcomes.add(process.returncode)
        if process.returncode == 0:
            run("backup", "verify", "vault", "--read", "100%")
        else:
            assert "nothing was deleted" in said and set(vault.rglob("*")) == before, (seed, said)
    assert 1 in outcomes


@pytest.mark.parametrize("length", [0, 40_000])
def test_a_run_replaces_a_truncated_file(run, s3, bucket, length):
    objects = {"key": body(50_000)}
    write(s3, bucket, objects)
    save(run, bucket)
    os.truncate(packs(run)[-1], length)
    save(run, bucket)
    run("backup", "restore", "vault", bucket, "--into", f"{bucket}-back")
    assert contents(s3, f"{bucket}-back") == objects


def test_objects_in_the_folders_of_the_repository_are_saved_and_never_pruned(run, s3, bucket):
    place, pack = f"s3://{bucket}", f"{1:010}-{0:016}"
    run("backup", "init", place)
    keys = ["points/2026.csv", "points/1", "packs/0000000001.zip", f"packs/ab/{pack}", f"packs/00/{pack}.txt", f"bodies/{pack}"]
    objects = dict.fromkeys(keys, b"mine")
    write(s3, bucket, objects)
    run("backup", "run", place, bucket)
    run("backup", "prune", place, ONLY_THE_NEWEST)
    run("backup", "restore", place, bucket, "--into", f"{bucket}-back")
    assert contents(s3, f"{bucket}-back") == objects and objects.items() <= contents(s3, bucket).items()


def test_pruning_a_versioned_bucket_keeps_the_versions_and_says_so(run, s3, bucket):
    store, place = f"{bucket}-store", f"s3://{bucket}-store/vault"
    s3.create_bucket(Bucket=store, ObjectLockEnabledForBucket=True)
    run("backup", "init", place)
    write(s3, bucket, {"key": body(50_000)})
    run("backup", "run", place, bucket)
    write(s3, bucket, {"key": None})
    wait_until(lambda: run("backup", "run", place, bucket) and 1 in run.json("backup", "prune", place, ONLY_THE_NEWEST, "--dry-run")[0]["removed"])
    assert "noncurrent versions" in run("backup", "prune", place, ONLY_THE_NEWEST, "--dry-run")
    [pruned] = run.json("backup", "prune", place, ONLY_THE_NEWEST)
    assert pruned["freed"] == 0 and 50_000 < pruned["noncurrent"]
    assert any(50_000 < version["Size"] for version in s3.list_object_versions(Bucket=store)["Versions"])
    run("backup", "locate", place, f"{bucket}/key", said="noncurrent versions")


def test_a_restore_turns_off_no_switch_of_a_public_access_block(run, s3, bucket):
    write(s3, bucket, {"key": b"secret"})
    save(run, bucket)
    write(s3, bucket, {"key": None})
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={"BlockPublicPolicy": True})
    run("backup", "restore", "vault", bucket)
    block = s3.get_public_access_block(Bucket=bucket)["PublicAccessBlockConfiguration"]
    assert {name for name in block if block[name]} == {"BlockPublicPolicy", "IgnorePublicAcls"}


def test_a_restore_fills_no_bucket_that_is_more_public_than_its_backup(run, s3, bucket):
    objects, other = {"key": b"secret"}, f"{bucket}-open"
    write(s3, bucket, objects)
    save(run, bucket)
    write(s3, bucket, {"key": None})
    s3.create_bucket(Bucket=other, ACL="public-read")
    s3.delete_public_access_block(Bucket=other)
    run("public", f"s3://{bucket}", "download")
    for name, flags in ((bucket, []), (other, ["--into", other])):
        run("backup", "restore", "vault", bucket, *flags, code=1, said="may make the objects public")
        assert contents(s3, name) == {}
        run("public", f"s3://{name}", "none")
        run("backup", "restore", "vault", bucket, *flags)
        assert contents(s3, name) == objects

    run("public", f"s3://{bucket}", "download")
    save(run, bucket)
    write(s3, bucket, {"key": None})
    run("backup", "restore", "vault", bucket)
    assert contents(s3, bucket) == objects


def test_a_killed_run_does_not_count_as_a_backup(make_server, tmp_path):
    server = make_server(flags=["--backup-max-age", "1s"]).start()
    run, s3 = user_with_vault(server, tmp_path), server.client()
    s3.create_bucket(Bucket="photos")
    write(s3, "photos", {"large": body(MIB)})
    wait_for_warning(server, "no bucket has a backup")
    with Link(server.address) as link:
        link.cut(after=MIB // 2)
        with run.start("backup", "run", "vault", "photos", "--endpoint", link.endpoint) as killed:
            wait_until(lambda: link.limit <= link.count)
            killed.kill()
    assert s3.list_buckets(Prefix="photos--at-")["Buckets"] != []
    assert "no bucket has a backup" in str(warnings(server.restart()))
    save(run, "photos")
    wait_for_warning(server, "the backup of photos is overdue")


def test_renamed_objects_are_kept_and_repaired_in_a_bucket_that_has_changed(make_server, tmp_path):
    server = make_server(disks=6).start()
    run, s3 = user_with_vault(server, tmp_path), server.client()
    s3.create_bucket(Bucket="photos")
    rules = [{"ID": "old", "Status": "Enabled", "Filter": {"Prefix": ""}, "Expiration": {"Days": 9}}]
    s3.put_bucket_lifecycle_configuration(Bucket="photos", LifecycleConfiguration={"Rules": rules})
    write(s3, "photos", {"large": body(300_000), "small": body(100_000, 1), "replaced": body(100_000, 2)})
    save(run, "photos")
    for source, target in (("large", "moved"), ("small", "replaced")):
        s3.rename_object(Bucket="photos", Key=target, RenameSource=f"photos/{source}")
    objects = contents(s3, "photos")
    lose_disks(server)
    s3 = server.client()

    shutil.copytree(run.folder / "vault", run.folder / "second")
    run("backup", "run", "second", "photos", "--full", code=1, said="moved: cannot be read, so its previous backup is kept")
    run("backup", "restore", "second", "photos", "--into", "copy", code=1, said="could not read all data")
    assert contents(s3, "copy") == objects
    with run.start("backup", "restore", "vault", "photos") as process:
        told, said = map(bytes.decode, process.communicate())
    assert process.returncode == 0 and "repaired 2 versions of photos" in told and "disabled" not in said, said
    assert contents(s3, "photos") == objects


def test_a_restore_names_the_missing_key_of_the_default_encryption(make_server, new, tmp_path):
    keys = tmp_path / "keys.toml"
    commands(tmp_path / "operator", new.endpoint)("key", "create", "payroll", "--key-file", str(keys))
    server = make_server(flags=["--key-file", str(keys)]).start()
    run, s3 = user_with_vault(server, tmp_path), server.client()
    s3.create_bucket(Bucket="sealed")
    default = {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "payroll"}
    s3.put_bucket_encryption(Bucket="sealed", ServerSideEncryptionConfiguration={"Rules": [{"ApplyServerSideEncryptionByDefault": default}]})
    write(s3, "sealed", {"key": b"saved"})
    save(run, "sealed")
    run("backup", "restore", "vault", "--endpoint", new.endpoint, code=1, said="uses the key payroll")
    assert contents(new.client(), "sealed") == {"key": b"saved"}
    assert new.client().head_object(Bucket="sealed", Key="key")["ServerSideEncryption"] == "aws:kms"
    run("rb", "--with-objects", "--yes", "s3://sealed")
    run("backup", "restore", "vault")
    assert s3.head_object(Bucket="sealed", Key="key")["SSEKMSKeyId"].endswith("payroll")


def test_a_repeated_restore_fails_while_the_notification_rules_are_missing(make_server, tmp_path):
    url = f"http://127.0.0.1:{free_port()}"
    server = make_server(environment={"STONECROP_NOTIFY": f"old={url}"}).start()
    run, s3 = user_with_vault(server, tmp_path), server.client()

    def notify(target):
        rule = {"QueueArn": f"arn:stonecrop:sqs::{target}:webhook", "Events": ["s3:ObjectTagging:Put"]}
        s3.put_bucket_notification_configuration(Bucket="docs", NotificationConfiguration={"QueueConfigurations": [rule]})

    s3.create_bucket(Bucket="docs")
    write(s3, "docs", {"key": b"saved"})
    notify("old")
    save(run, "docs")
    run("rb", "--with-objects", "--yes", "s3://docs")
    server.environment = server.environment | {"STONECROP_NOTIFY": f"new={url}"}
    server.restart()
    for said in ("notification rules could not be restored", "lacks the saved notification rules"):
        run("backup", "restore", "vault", "docs", code=1, said=said)
    notify("new")
    assert "found docs" in run("backup", "restore", "vault", "docs")
