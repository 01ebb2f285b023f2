"""Replicas that lose disks, need keys, or are promoted."""

import datetime
import os
import subprocess
import urllib.error
import urllib.request

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from support.encryption import FakeVaultHandler
from support.errors import code
from support.identities import allow, deny, policy
from support.sites import Side
from support.stonecrop import Server, binary, wait_until
from support.two_sites import add_site, observe

OLDER = os.environ.get("STONECROP_OLDER_BINARY")
COMPLIANCE = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": datetime.datetime(2090, 1, 1)}
KMS = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "photos"}


def is_readable(side, bucket):
    try:
        observe(side.s3, bucket)
    except (BotoCoreError, ClientError):
        return False
    return True


def without_metadata(server):
    """The three of six disks that hold no copy of the metadata: one more than the parity."""
    found = [index for index, disk in enumerate(server.disks) if not (disk / "meta").exists()]
    assert len(found) == 3
    return found


def lose_disks(server, indices=None):
    server.stop()
    for index in without_metadata(server) if indices is None else indices:
        server.blank_disk(index)
    # A server with lost objects answers requests, but does not report itself as ready.
    server.spawn()
    wait_until(lambda: server.health("live") == 200)
    wait_until(lambda: code(server.client().list_buckets) is None)


def with_vault(side):
    side.run.environment["STONECROP_BACKUP_KEY_FILE"] = "vault.key"
    side.run("backup", "init", "vault")
    return side


def linked(make_server, source=(), **target):
    here, there = Side(make_server(**dict(source)).start()), Side(make_server(**target).start())
    add_site(here.run, "tokyo", there.server.endpoint)
    return here, there


class RecreatingHandler(FakeVaultHandler):
    """Uses the key `server.key` under every name."""

    def do_POST(self):
        self.path = f"{self.path.rpartition('/')[0]}/{self.server.key}"
        super().do_POST()


RULES = [{"ID": "old", "Status": "Enabled", "Filter": {"Prefix": ""}, "Expiration": {"Days": 9}}]
LOCK = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}}
BLOCK = {"BlockPublicAcls": True, "IgnorePublicAcls": True, "BlockPublicPolicy": True, "RestrictPublicBuckets": True}


@pytest.fixture(scope="module")
def sites(tmp_path_factory):
    """Two servers that know each other as `home` and `tokyo`. Only the first has the key `photos`."""
    folder = tmp_path_factory.mktemp("settings")
    subprocess.run([binary(), "key", "create", "photos", "--key-file", folder / "keys"], check=True, capture_output=True)
    here, there = Side(Server(folder / "here", flags=["--key-file", folder / "keys"]).start()), Side(Server(folder / "there").start())
    add_site(here.run, "tokyo", there.server.endpoint)
    add_site(there.run, "home", here.server.endpoint)
    yield with_vault(here), there
    for side in (here, there):
        side.server.stop()
        assert "panicked" not in side.server.log()


def visit(side, path):
    try:
        with urllib.request.urlopen(f"{side.server.endpoint}/{path}") as answer:
            return answer.status
    except urllib.error.HTTPError as error:
        return error.code


def publish(side, bucket, but="private"):
    statements = [allow("s3:GetObject", f"arn:aws:s3:::{bucket}/*", Principal="*"), deny("s3:GetObject", f"arn:aws:s3:::{bucket}/{but}", Principal="*")]
    side.s3.put_bucket_policy(Bucket=bucket, Policy=policy(*statements))


def encrypt(side, bucket, **default):
    side.s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [{"ApplyServerSideEncryptionByDefault": default}]})


def rule_status(side, bucket):
    return side.s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"][0]["Status"]


def promote(side, bucket):
    return {entry["setting"]: entry for entry in side.run.json("replicate", "promote", bucket, "--yes")[0]["settings"]}
