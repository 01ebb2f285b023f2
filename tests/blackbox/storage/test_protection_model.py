"""After any history of disk changes, restores, merges, promotions and backups, each object is readable and has its
protection, or the status says otherwise."""

import itertools
import json
import random
import subprocess

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from support.identities import allow, deny, policy
from support.replicas import LOCK, encrypt, visit, with_vault
from support.sites import Side
from support.snapshots import contents, write
from support.stonecrop import admin, binary, body, wait_until
from support.two_sites import add_site

BUCKET = "docs"
KEYS = ["public/a", "public/secret", "private/b", "private/c"]
QUOTA = 1 << 30


def succeeds(side, *words):
    process = side.run.start(*words)
    error = process.communicate(timeout=240)[1].decode()
    assert process.returncode in (0, 1), (words, error)
    return process.returncode == 0


def ask(side, *words):
    done = admin(side.server.admin_port, *map(str, words), "--json")
    assert done.returncode == 0, done
    return json.JSONDecoder().raw_decode(done.stdout.decode())[0]


def is_damaged(side):
    return ask(side, "info")["verdict"]["state"] in ("lost", "unavailable")


def start(side):
    """Does not wait for readiness, which a store with lost objects may not reach."""
    side.server.spawn()
    wait_until(lambda: admin(side.server.admin_port, "info").returncode == 0, what="the start")


class History:
    """One bucket at two sites. Clients use `primary`. `expected` holds the current objects."""

    def __init__(self, make_server, folder, seed):
        self.dice, self.numbers, self.key_file = random.Random(seed), itertools.count(), folder / "keys"
        subprocess.run([binary(), "key", "create", "other", "--key-file", self.key_file], check=True, capture_output=True)
        self.without_key = self.key_file.read_text()
        subprocess.run([binary(), "key", "create", "docs", "--key-file", self.key_file], check=True, capture_output=True)
        self.primary, self.replica = (with_vault(Side(make_server(6, flags=["--key-file", self.key_file]).start())) for _ in range(2))
        add_site(self.primary.run, "other", self.replica.server.endpoint)
        add_site(self.replica.run, "other", self.primary.server.endpoint)
        self.expected, self.snapshots, self.is_locked = {}, {}, seed % 2 == 1
        self.create_bucket()
        self.settings = self.read_settings()
        self.primary.run("replicate", BUCKET, "other")

    def create_bucket(self):
        s3, arn = self.primary.s3, f"arn:aws:s3:::{BUCKET}/public/"
        s3.create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=self.is_locked)
        if self.is_locked:
            s3.put_object_lock_configuration(Bucket=BUCKET, ObjectLockConfiguration=LOCK)
        statements = allow("s3:GetObject", f"{arn}*", Principal="*"), deny("s3:GetObjectTagging", f"{arn}secret", Principal="*")
        s3.put_bucket_policy(Bucket=BUCKET, Policy=policy(*statements))
        encrypt(self.primary, BUCKET, SSEAlgorithm="aws:kms", KMSMasterKeyID="docs")
        ask(self.primary, "bucket", "quota", BUCKET, "--bytes", QUOTA)

    def read_settings(self):
        s3 = self.primary.s3
        lock = self.is_locked and s3.get_object_lock_configuration(Bucket=BUCKET)["ObjectLockConfiguration"]
        encryption = s3.get_bucket_encryption(Bucket=BUCKET)["ServerSideEncryptionConfiguration"]
        return lock, encryption, json.loads(s3.get_bucket_policy(Bucket=BUCKET)["Policy"]), ask(self.primary, "bucket", "quota", BUCKET)["quota"]

    def unreadable(self):
        """Checks all objects that can be read, and returns the keys of the others."""
        s3, keys = self.primary.s3, set()
        assert {found["Key"] for found in s3.list_objects_v2(Bucket=BUCKET).get("Contents", [])} == set(self.expected)
        for key, content in self.expected.items():
            try:
                found = s3.get_object(Bucket=BUCKET, Key=key)
                assert (found["Body"].read(), found["ServerSideEncryption"]) == (content, "aws:kms"), key
            except (BotoCoreError, ClientError):
                keys.add(key)
                continue
            assert found.get("ObjectLockMode") == ("GOVERNANCE" if self.is_locked else None), key
            # The policy admits anonymous readers of `public/`, and SSE-KMS then refuses them.
            assert visit(self.primary, f"{BUCKET}/{key}") == (400 if key.startswith("public/") else 403), key
        return keys

    def check(self):
        assert self.read_settings() == self.settings
        if self.unreadable():
            wait_until(lambda: is_damaged(self.primary), what="the status to report unreadable objects")

    def changes(self):
        sizes = [None, 10, 40_000, 40_000]
        return {key: size and body(size, next(self.numbers)) for key, size in zip(self.dice.sample(KEYS, 2), self.dice.sample(sizes, 2))}

    def apply(self, bucket, changes):
        write(self.primary.s3, bucket, changes)
        self.expected = {key: content for key, content in (self.expected | changes).items() if content}

    def put(self):
        self.apply(BUCKET, self.changes())

    def snapshot(self):
        name = f"s{next(self.numbers)}"
        self.primary.run("snapshot", "create", BUCKET, "--name", name)
        self.snapshots[name] = self.expected

    def restore(self):
        if self.snapshots:
            name = self.dice.choice(sorted(self.snapshots))
            lost, before = self.unreadable(), self.expected
            if succeeds(self.primary, "restore", BUCKET, "--to", name, "--yes"):
                self.expected = self.snapshots[name]
                assert all(key in lost and self.expected[key] == before[key] for key in self.unreadable())
            else:
                self.primary.run("restore", BUCKET, "--to", name, "--yes", code=1, said="unreadable objects")
                with pytest.raises((BotoCoreError, ClientError)):
                    contents(self.primary.s3, f"{BUCKET}--at-{name}")

    def merge(self):
        fork = f"fork-{next(self.numbers)}"
        self.primary.run("fork", BUCKET, fork)
        for _ in range(2):
            self.apply(fork, self.changes())
            self.primary.run("merge", fork, BUCKET)

    def crash(self):
        side = self.dice.choice([self.primary, self.replica])
        side.server.kill()
        start(side)

    def replace_disk(self):
        side = self.primary
        if is_damaged(side):
            return
        disks = [disk for disk in ask(side, "info")["disks"] if disk["state"] != "removed"]
        old, new = self.dice.choice(sorted(disks, key=lambda disk: disk["path"])), side.server.root / f"added{next(self.numbers)}"
        for words in (["add", 1, new], ["drain", old["id"], "--wait"], ["remove", old["id"]]):
            ask(side, "disk", *words)
        side.server.disks = [disk for disk in side.server.disks if str(disk) != old["path"]] + [new]

    def lose_disks(self):
        """Loses one disk more than the parity, and restores from a backup that was made before."""
        side, was_readable = self.primary, not self.unreadable()
        is_saved = succeeds(side, "backup", "run", "vault", BUCKET)
        assert is_saved or is_damaged(side)
        wait_until(lambda: is_damaged(side) or not ask(side, "info")["verdict"]["missing"], what="the end of the rebuild")
        side.server.stop()
        for index in sorted(range(6), key=lambda index: (side.server.disks[index] / "meta").exists())[:3]:
            side.server.blank_disk(index)
        start(side)
        self.check()
        is_restored = succeeds(side, "backup", "restore", "vault", BUCKET)
        assert is_restored == is_saved
        assert not (self.unreadable() and (is_restored or was_readable))

    def lose_key(self):
        side, with_key = self.primary, self.key_file.read_text()
        self.key_file.write_text(self.without_key)
        side.server.stop()
        start(side)
        assert self.unreadable() == set(self.expected)
        if self.expected:
            assert any(row["bucket"] == BUCKET and row["unreadable"] for row in side.run.json("key", "usage", "docs"))
        self.key_file.write_text(with_key)
        side.server.stop()
        start(side)

    def copy_from_backup(self):
        copy = f"copy-{next(self.numbers)}"
        if succeeds(self.primary, "backup", "run", "vault", BUCKET, *self.dice.choice([[], ["--full"]])):
            self.primary.run("backup", "restore", "vault", BUCKET, "--into", copy)
            assert contents(self.primary.s3, copy) == self.expected
        else:
            assert is_damaged(self.primary)

    def fail_over(self):
        """Promotes the replica if it is proven, and replicates back to the former primary."""
        patience = "10s" if is_damaged(self.primary) else "3m"
        if not succeeds(self.primary, "replicate", "status", BUCKET, "--wait", patience):
            assert is_damaged(self.primary), self.primary.status(BUCKET)
            return
        self.replica.run("replicate", "promote", BUCKET, "--yes")
        self.primary.run("replicate", "stop", BUCKET, "other")
        self.primary, self.replica, self.snapshots = self.replica, self.primary, {}
        assert not self.unreadable()
        self.primary.run("replicate", BUCKET, "other", "--overwrite", "--yes")


@pytest.mark.nightly
@pytest.mark.parametrize("seed", range(4))
def test_objects_stay_readable_and_protected_or_the_status_says_otherwise(make_server, tmp_path, seed):
    history = History(make_server, tmp_path, seed)
    steps = ["snapshot", "restore", "merge", "crash", "replace_disk", "lose_disks", "lose_key", "copy_from_backup", "fail_over"]
    for step in ["put", *history.dice.sample(steps * 2 + ["put"] * 6, 2 * len(steps) + 6)]:
        print(step)
        getattr(history, step)()
        history.check()
