"""The sides of a replication link, and their fixtures."""

import itertools
import json
import os

import pytest

from support.identities import Identity
from support.snapshots import call, write
from support.stonecrop import ACCESS_KEY, SECRET_KEY, Server, wait_until
from support.two_sites import Link, commands

SEEDS = range(int(os.environ.get("STONECROP_TEST_SEEDS", "1")))
NUMBERS = itertools.count()


class Side:
    def __init__(self, server):
        self.server, self.s3, self.run = server, server.client(), commands(server.root / "user", server.endpoint)
        self.root = Identity(server, ACCESS_KEY, SECRET_KEY)

    def bucket(self, objects=(), name=None, is_versioned=False):
        name = name or f"bucket-{next(NUMBERS)}"
        self.s3.create_bucket(Bucket=name)
        if is_versioned:
            self.s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
        write(self.s3, name, dict(objects))
        return name

    def status(self, bucket):
        return json.loads(call(self.server, "GET", f"{bucket}?stonecrop-replication")[1])["targets"][0]

    def wait(self, bucket, state="proven", saying=""):
        said = []

        def is_so():
            said.append(self.status(bucket))
            return said[-1]["state"] == state and saying in json.dumps(said[-1])

        try:
            wait_until(is_so, 30)
        finally:
            print(said[-1:])
        return said[-1]

    def snapshots(self, bucket):
        return [found["Name"] for found in self.s3.list_buckets(Prefix=f"{bucket}--at-")["Buckets"]]


def side(folder):
    server = Server(folder, flags=["--log", "warn"]).start()
    yield Side(server)
    server.stop()
    assert server.fsck().returncode == 0 and "panicked" not in server.log()


@pytest.fixture(scope="module")
def there(tmp_path_factory):
    yield from side(tmp_path_factory.mktemp("there"))


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    yield from side(tmp_path_factory.mktemp("here"))


@pytest.fixture
def link(there):
    with Link(there.server.address) as link:
        yield link
