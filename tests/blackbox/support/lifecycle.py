"""Lifecycle rules, and a server with short days."""

import re

import pytest


# A "day" of the servers here, in seconds.
DAY = 2


def rule(name="rule", status="Enabled", **actions):
    filtered = {} if "Filter" in actions or "Prefix" in actions else {"Filter": {}}
    return {"ID": name, "Status": status, **filtered, **actions}


def configure(s3, bucket, *rules):
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": list(rules)})


def put(s3, bucket, key, content=b"content", **more):
    return s3.put_object(Bucket=bucket, Key=key, Body=content, **more).get("VersionId")


@pytest.fixture(scope="module")
def fast(tmp_path_factory):
    """A server whose days are short."""
    from support.stonecrop import Server

    server = Server(tmp_path_factory.mktemp("lifecycle"), disks=6, flags=["--lifecycle-day", str(DAY)]).start()
    yield server
    server.stop()


@pytest.fixture
def s3_fast(fast):
    return fast.client()


@pytest.fixture
def fast_bucket(s3_fast, request):
    name = "lifecycle-" + re.sub("[^a-z0-9]+", "-", request.node.name.lower())[:50].strip("-")
    s3_fast.create_bucket(Bucket=name)
    return name
