"""`stonecrop backup`: what is restored is compared with what there was, through boto3 and by digests."""

import json
import os
import random
import shutil

import pytest

from support.backups import ONLY_THE_NEWEST, SEEDS, drop_snapshots, flip, packs, run as run, s3 as s3, save
from support.errors import code
from support.identities import Identity, allow, deny, policy
from support.member_tour import CUSTOMER
from support.old_store import MIB, fill_with_everything
from support.snapshots import contents, write
from support.stonecrop import ACCESS_KEY, ROOT, SECRET_KEY, admin, body, wait_until
from support.two_sites import Link, RandomChanges, commands, digest, observe, versions


@pytest.mark.basic
def test_a_cluster_that_is_lost_comes_back_in_an_empty_one(make_server, tmp_path):
    """With the commands of the README."""
    lost = make_server().start()
    s3, run = lost.client(), commands(tmp_path / "user", lost.endpoint)
    fill_with_everything(s3, "all")
    s3.put_object(Bucket="all", Key="public", Body=b"for all to see", ACL="public-read")
    s3.put_bucket_policy(Bucket="all", Policy=policy(deny("s3:GetObjectTorrent", "arn:aws:s3:::all/*", Principal="*")))
    s3.put_bucket_tagging(Bucket="all", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    s3.put_bucket_encryption(Bucket="all", ServerSideEncryptionConfiguration={"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]})
    s3.put_bucket_lifecycle_configuration(Bucket="all", LifecycleConfiguration={"Rules": [{"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 9}}]})
    admin(lost.admin_port, "bucket", "quota", "all", "--bytes", "1000").check_returncode()
    ann = Identity(lost, ACCESS_KEY, SECRET_KEY).user("ann", allow("s3:ListBucket"))
    made = json.loads(admin(lost.admin_port, "account", "create", "tenant", "--json").stdout)
    tenant = Identity(lost, made["access_key"], made["secret_key"])
    tenant.s3.create_bucket(Bucket="theirs")
    write(tenant.s3, "theirs", {"key": b"of the tenant"})

    def everything(server, s3):
        asked = [s3.get_bucket_policy, s3.get_bucket_tagging, s3.get_bucket_encryption, s3.get_object_lock_configuration]
        settings = [ask(Bucket="all") | {"ResponseMetadata": None} for ask in asked]
        theirs, anns = (Identity(server, who.access_key, who.secret_key).s3 for who in (tenant, ann))
        rights = [code(anns.list_objects_v2, Bucket="all"), code(anns.get_object, Bucket="all", Key="back"), code(s3.list_objects_v2, Bucket="theirs")]
        quota = code(s3.put_object, Bucket="all", Key="more", Body=b"more")
        return observe(s3, "all"), observe(theirs, "theirs"), settings, rights, quota, s3.get_object_acl(Bucket="all", Key="public")["Grants"]

    before = everything(lost, s3)
    run("backup", "init", "./vault", "--key-file", "vault.key")
    run("backup", "run", "./vault", "--key-file", "vault.key", "--all")
    lost.kill()
    shutil.rmtree(lost.disks[0])
    stored = b"".join(path.read_bytes() + bytes(path.relative_to(run.folder)) for path in (run.folder / "vault").rglob("*") if path.is_file())
    assert not any(plain in stored for plain in (b"for all to see", b"many/versions", b"theirs", ann.secret_key.encode()))
    assert "0 problems" in run("backup", "verify", "./vault", "--key-file", "vault.key")

    empty = make_server(environment={"STONECROP_SECRET_KEY": "another-root-secret"}).start()
    s3, run.environment["AWS_SECRET_ACCESS_KEY"] = Identity(empty, ACCESS_KEY, "another-root-secret").s3, "another-root-secret"
    for said in ("restored all", "found all"):
        assert said in run("backup", "restore", "./vault", "--key-file", "vault.key", "--endpoint", empty.endpoint)
    assert everything(empty, s3) == before
    assert s3.get_bucket_lifecycle_configuration(Bucket="all")["Rules"][0]["Status"] == "Disabled"
    assert run.json("backup", "run", "./vault", "--key-file", "vault.key", "--all", "--without-secrets", "--endpoint", empty.endpoint)[0]["added"] < 50_000
    empty.stop()
    assert empty.fsck().returncode == 0

    # That last point has no secrets.
    third, run.environment["AWS_SECRET_ACCESS_KEY"] = make_server().start(), SECRET_KEY
    run("backup", "restore", "./vault", "--key-file", "vault.key", "--endpoint", third.endpoint)
    assert Identity(third, ACCESS_KEY, SECRET_KEY).iam.list_access_keys(UserName="ann")["AccessKeyMetadata"] == []


@pytest.mark.parametrize("seed", SEEDS)
def test_every_point_of_any_history_is_restored_as_it_was(run, s3, bucket, seed):
    history, states = RandomChanges(s3, bucket, seed), []
    for _ in range(7):
        for _ in range(history.dice.randrange(16)):
            history.step()
        if history.dice.random() < 0.3:
            drop_snapshots(s3, bucket)
        assert save(run, bucket)["buckets"][bucket]["digest"] == digest(run, bucket)
        states.append(observe(s3, bucket))
    for number, state in enumerate(states, 1):
        run("backup", "restore", "vault", bucket, "--at", str(number), "--into", f"{bucket}-{number}")
        assert observe(s3, f"{bucket}-{number}") == state
    run("backup", "prune", "vault", ONLY_THE_NEWEST)
    run("backup", "verify", "vault", "--read", "100%")
    assert len(run.json("backup", "list", "vault")) <= 2


@pytest.mark.nightly
def test_many_pages_follow_scattered_changes_and_mass_deletions(run, new, s3, bucket):
    run("bench", "put", "--endpoint", new.endpoint, "--bucket", bucket, "--count", "1500", "--size", "10")
    keys, dice, whole = [version["Key"] for version in versions(s3, bucket)], random.Random(1), save(run, bucket)["added"]
    write(s3, bucket, {"a": b"first", keys[124]: None, keys[1000]: b"new", "z": b"last"})
    assert save(run, bucket)["added"] < whole / 2
    drop_snapshots(s3, bucket)
    for gone in (dice.sample(keys, 100), keys[100:700] + keys[900:1450]):
        for start in range(0, len(gone), 600):
            s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key} for key in gone[start : start + 600]]})
        assert save(run, bucket)["buckets"][bucket]["digest"] == digest(run, bucket)
    run("backup", "verify", "vault")
    run("backup", "restore", "vault", bucket, "--into", f"{bucket}-back")
    assert versions(s3, f"{bucket}-back") == versions(s3, bucket)


def test_renames_copies_and_forks_add_no_bytes_and_pruning_frees_them(run, s3, bucket):
    write(s3, bucket, {"large": body(5 * MIB)})
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/large")
    run("fork", bucket, f"{bucket}-fork")
    both = [bucket, f"{bucket}-fork"]
    assert 5 * MIB < save(run, *both)["added"] < 6 * MIB and save(run, *both)["added"] == 0
    s3.rename_object(Bucket=bucket, Key="moved", RenameSource=f"{bucket}/large")
    s3.put_object(Bucket=bucket, Key="sealed", Body=b"secret", **CUSTOMER)
    saved = save(run, *both)
    assert saved["added"] < 10_000 and saved["buckets"][bucket]["skipped"] == 0
    run("backup", "restore", "vault", bucket, "--into", f"{bucket}-back")
    assert s3.get_object(Bucket=f"{bucket}-back", Key="sealed", **CUSTOMER)["Body"].read() == b"secret"
    s3.delete_object(Bucket=f"{bucket}-back", Key="sealed")
    assert contents(s3, f"{bucket}-back") == {"copy": body(5 * MIB), "moved": body(5 * MIB)}

    for name in both:
        write(s3, name, {"large": None, "copy": None, "moved": b"small"})
    wait_until(lambda: save(run, *both, "--without-sse-c")["taken"][:19] != saved["taken"][:19])
    large, of_a_run_under_way = packs(run)[-1], packs(run)[0].with_name(f"{9999:010}-{0:016}")
    of_a_run_under_way.write_bytes(b"")
    assert 5 * MIB < run.json("backup", "prune", "vault", ONLY_THE_NEWEST, "--dry-run")[0]["freed"] and large.exists()
    run("backup", "prune", "vault", ONLY_THE_NEWEST)
    assert not large.exists() and of_a_run_under_way.exists()
    run("backup", "verify", "vault", "--read", "100%")


def test_damage_is_found_restores_the_rest_and_is_outgrown(run, s3, bucket):
    objects = {"a": b"small", "large": body(100_000)}
    write(s3, bucket, objects)
    save(run, bucket)
    data = packs(run)[-1]
    flip(data)
    assert "a sample of 0%" in run("backup", "verify", "vault", "--read", "0%")
    run("backup", "verify", "vault", code=1, said=f"{data.name} is missing or corrupt")
    run("backup", "restore", "vault", bucket, "--into", f"{bucket}-back", code=1, said=f"{bucket}-back/large")
    assert contents(s3, f"{bucket}-back") == {"a": b"small"}
    save(run, bucket, "--full")
    run("backup", "restore", "vault", bucket, "--into", f"{bucket}-back")
    assert contents(s3, f"{bucket}-back") == objects

    for pack in packs(run)[-2:]:
        pack.unlink()
    run("backup", "verify", "vault", code=1, said=f"point 2, {bucket}")
    assert 100_000 < save(run, bucket)["added"]
    flip(run.folder / "vault/points/0000000001")
    run("backup", "prune", "vault", ONLY_THE_NEWEST, code=1, said="points/0000000001")
    assert "point 3" in run("backup", "list", "vault", code=1)


def test_a_repository_in_s3_needs_no_right_to_delete_and_survives_a_killed_run(run, s3, bucket, old, old_bucket):
    keys = (ACCESS_KEY, SECRET_KEY)
    if "MINIO" not in os.environ:
        user = Identity(old, *keys).user("vault", allow(["s3:GetObject", "s3:PutObject", "s3:List*"]))
        keys = (user.access_key, user.secret_key)
    objects, place = {"large": body(5 * MIB), "small": b"small"}, f"far/{old_bucket}/some folder"
    write(s3, bucket, objects)
    with Link(old.address) as link:
        run("alias", "set", "far", link.endpoint, *keys)
        run("backup", "init", place)
        link.cut(after=MIB)
        with run.start("backup", "run", place, bucket, "--every", "1h") as killed:
            wait_until(lambda: link.limit <= link.count)
            killed.kill()
        link.mend()
        assert run("backup", "list", place) == ""
        run("backup", "run", place, bucket)
        assert len(s3.list_buckets(Prefix=f"{bucket}--at-")["Buckets"]) == 1
        run("backup", "verify", place, "--read", "100%")
        run("rb", "--with-objects", "--yes", f"s3://{bucket}")
        run("backup", "restore", place, "--at", "2090-01-01")
    assert contents(s3, bucket) == objects


def test_a_run_without_a_point_is_not_repeated_and_an_overtaken_one_adds_none(run, new, s3, bucket):
    write(s3, bucket, {"large": body(MIB)})
    save(run, bucket)
    (run.folder / "vault/points/0000000001").unlink()
    run("backup", "prune", "vault", ONLY_THE_NEWEST)
    with Link(new.address) as link:
        others = []
        link.on_connection = lambda: others or others.append(save(run, bucket))
        run("backup", "run", "vault", bucket, "--endpoint", link.endpoint, code=1, said="a concurrent backup run finished first")
    assert others[0]["added"] < 10_000 and len(run.json("backup", "list", "vault")) == 1
    assert run.json("backup", "verify", "vault", "--read", "100%")[0]["read"] == MIB


def test_mistakes_lose_nothing(run, s3, bucket):
    write(s3, bucket, {"key": b"saved"})
    assert save(run, bucket, "no-such-bucket", code=1)["failed"] == 1
    save(run, bucket)
    write(s3, bucket, {"key": b"newer"})
    run("backup", "restore", "vault", code=1, said="never replaces")
    assert contents(s3, bucket) == {"key": b"newer"}
    run("backup", "restore", "vault", "--at", "2001-01-01", code=1, said="no such restore point")
    run("backup", "restore", "vault", "--at", "noon", code=2, said="--at requires")
    run("backup", "prune", "vault", "daily:0", code=2, said="rules are")
    run("backup", "init", "vault", "--key-file", "other.key", code=1, said="requires an empty location")
    run("backup", "list", "elsewhere", code=1, said="no repository exists")
    key, other = run.folder / "vault.key", run.folder / "other.key"
    assert key.stat().st_mode & 0o077 == 0 and not other.exists()
    for content, said in [("0" * 64, "does not belong to this repository"), ("password", "64 hexadecimal digits")]:
        other.write_text(content)
        run("backup", "list", "vault", "--key-file", "other.key", code=1, said=said)
    for encoding in ("utf-8-sig", "utf-16"):
        other.write_text(key.read_text(), encoding=encoding, newline="\r\n")
        assert bucket in run("backup", "list", "vault", "--key-file", "other.key")


def test_a_repository_of_format_1_is_restored_for_ever(run, s3):
    (run.folder / "vault.key").write_text("0" * 64)
    run("backup", "restore", str(ROOT / "tests/blackbox/backup-format-1"))
    assert contents(s3, "kept") == {"key": b"second"} and len(versions(s3, "kept")) == 3
