"""Clients that know nothing of snapshots recover from ransomware through bucket names alone: on one node, and on four whose leaders
are killed."""

import os
import subprocess
import sys
import urllib.error
import urllib.request
from datetime import timedelta

import obstore
import pytest
from botocore.exceptions import ClientError

from support.programs import need
from support.snapshots import contents, keys, write
from support.stonecrop import ACCESS_KEY, REGION, SECRET_KEY, body, wait_until

PHOTOS = {"large.jpg": body(300_000), "folder/ü +.jpg": body(70_000, 1), "small.txt": b"small"}
RUINS = {"large.jpg": body(300_016, 2), "PAY.txt": b"Pay us."}


class Boto:
    def __init__(self, s3):
        self.s3 = s3

    def take(self, snapshot):
        self.s3.create_bucket(Bucket=snapshot)

    def list(self, snapshot):
        return "\n".join(keys(self.s3, snapshot))

    def restore(self, snapshot, bucket):
        wanted = keys(self.s3, snapshot)
        for key in wanted:
            self.s3.copy_object(Bucket=bucket, Key=key, CopySource={"Bucket": snapshot, "Key": key})
        write(self.s3, bucket, dict.fromkeys(set(keys(self.s3, bucket)) - set(wanted)))

    def delete(self, snapshot):
        self.s3.delete_bucket(Bucket=snapshot)


class ObjectStore:
    """The crate `object_store`, by its Python binding. It has no calls for buckets, but signs their URLs."""

    def __init__(self, s3):
        settings = {"endpoint": s3.meta.endpoint_url, "region": REGION, "access_key_id": ACCESS_KEY, "secret_access_key": SECRET_KEY}
        self.open = lambda bucket: obstore.store.S3Store(bucket, **settings, client_options={"allow_http": True})

    def ask(self, method, bucket):
        url = obstore.sign(self.open(bucket), method, "", timedelta(minutes=5))
        urllib.request.urlopen(urllib.request.Request(url, method=method), timeout=60).close()

    def take(self, snapshot):
        self.ask("PUT", snapshot)

    def list(self, snapshot):
        return "\n".join(found["path"] for found in self.open(snapshot).list().collect())

    def restore(self, snapshot, bucket):
        source, target, wanted = self.open(snapshot), self.open(bucket), self.list(snapshot).splitlines()
        for key in wanted:
            target.put(key, source.get(key).bytes())
        for key in set(self.list(bucket).splitlines()) - set(wanted):
            target.delete(key)

    def delete(self, snapshot):
        self.ask("DELETE", snapshot)


class Program:
    """A client whose commands for the same steps are `WORDS`."""

    def __init__(self, s3):
        self.endpoint = s3.meta.endpoint_url

    def __getattr__(self, step):
        environment = {
            "PATH": os.environ["PATH"], "LANG": "C.UTF-8", "AWS_ENDPOINT_URL": self.endpoint, "AWS_DEFAULT_REGION": REGION,
            "AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, "RCLONE_CONFIG": os.devnull,
            "RCLONE_S3_PROVIDER": "Other", "RCLONE_S3_ENDPOINT": self.endpoint,
            "RCLONE_S3_ACCESS_KEY_ID": ACCESS_KEY, "RCLONE_S3_SECRET_ACCESS_KEY": SECRET_KEY,
        }
        command = [*self.PROGRAM, *self.WORDS[step].split()]
        return lambda *buckets: subprocess.check_output([*command, *(self.START + name for name in buckets)], env=environment, text=True)


class Aws(Program):
    PROGRAM, START = [sys.executable, "-m", "awscli", "s3"], "s3://"
    WORDS = {"take": "mb", "list": "ls --recursive", "restore": "sync --delete", "delete": "rb"}


class Rclone(Program):
    PROGRAM, START = ["rclone"], ":s3:"
    WORDS = {"take": "mkdir", "list": "ls", "restore": "sync --checksum", "delete": "rmdir"}


@pytest.fixture(params=[Boto, pytest.param(Aws, marks=pytest.mark.nightly), Rclone, ObjectStore])
def tool(request):
    if request.param is Rclone:
        need("rclone")
    return request.param


def recover(tool, bucket, connect):
    """`connect` gives a client for the next steps. A step is repeated until its effect shows, as its answer may be lost."""
    good, bad = f"{bucket}--at-good", f"{bucket}--at-bad"

    def until(has_effect, step, *arguments):
        def attempt():
            try:
                if not has_effect():
                    step(*arguments)
                return has_effect()
            except (ClientError, subprocess.CalledProcessError, urllib.error.HTTPError, obstore.exceptions.BaseError):
                return False

        wait_until(attempt, what=f"the effect of {step.__name__}")

    def snapshots():
        return [found["Name"] for found in s3.list_buckets(Prefix=f"{bucket}--at-")["Buckets"]]

    s3 = connect()
    until(lambda: good in snapshots(), tool(s3).take, good)
    until(lambda: contents(s3, bucket) == RUINS, write, s3, bucket, dict.fromkeys(PHOTOS) | RUINS)
    listed = tool(s3).list(good)
    assert all(key in listed for key in PHOTOS) and "PAY" not in listed
    until(lambda: bad in snapshots(), tool(s3).take, bad)
    s3 = connect()
    for snapshot, expected in [(good, PHOTOS), (bad, RUINS), (good, PHOTOS)]:
        until(lambda expected=expected: contents(s3, bucket) == expected, tool(s3).restore, snapshot, bucket)
    for snapshot in (good, bad):
        until(lambda snapshot=snapshot: snapshot not in snapshots(), tool(s3).delete, snapshot)
    assert contents(s3, bucket) == PHOTOS


@pytest.mark.one_process
def test_on_one_node(tool, s3, bucket):
    write(s3, bucket, PHOTOS)
    recover(tool, bucket, lambda: s3)


@pytest.mark.nightly
def test_on_four_nodes_whose_leaders_are_killed(tool, cluster):
    bucket, killed = f"recovered-by-{tool.__name__.lower()}", []
    cluster.wait_until_whole(polls=2)
    s3 = cluster.client(cluster.leader())
    s3.create_bucket(Bucket=bucket)
    write(s3, bucket, PHOTOS)

    def kill_leader():
        if killed:
            cluster.every("restart", nodes=[killed.pop()])
        cluster.wait_until_whole(polls=2)
        killed.append(cluster.leader())
        cluster.every("kill", nodes=killed)
        return cluster.client(next(node for node in cluster.nodes if node not in killed))

    recover(tool, bucket, kill_leader)
    cluster.every("restart", nodes=killed)
    cluster.wait_until_whole(polls=2)
