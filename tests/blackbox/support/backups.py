"""Backup repositories, and the fixtures of their tests."""

import os

import pytest

from support.two_sites import commands

SEEDS = range(int(os.environ.get("STONECROP_TEST_SEEDS", "1")))
ONLY_THE_NEWEST = "every:1s:1s"


@pytest.fixture
def run(new, tmp_path):
    """Commands of a user who has the repository `vault`."""
    run = commands(tmp_path / "user", new.endpoint)
    run.environment["STONECROP_BACKUP_KEY_FILE"] = "vault.key"
    run("backup", "init", "vault")
    return run


@pytest.fixture
def s3(new):
    return new.client()


def save(run, *words, **options):
    return run.json("backup", "run", "vault", *words, **options)[-1]


def packs(run):
    return sorted((run.folder / "vault/packs").glob("*/*"), key=lambda path: path.stat().st_size)


def flip(path):
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 1
    path.write_bytes(content)


def drop_snapshots(s3, bucket):
    for found in s3.list_buckets(Prefix=f"{bucket}--at-")["Buckets"]:
        s3.delete_bucket(Bucket=found["Name"])


def user_with_vault(server, folder, place="vault"):
    run = commands(folder / "user", server.endpoint)
    run.environment["STONECROP_BACKUP_KEY_FILE"] = "vault.key"
    if place.startswith("s3://"):
        run("mb", "s3://ops")
    run("backup", "init", place)
    return run
