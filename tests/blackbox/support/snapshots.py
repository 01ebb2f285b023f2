"""Bucket contents, and the requests for snapshots, forks and restores."""

import json
import urllib.error
import urllib.request
from urllib.parse import urlencode

from support.identities import deny, policy
from support.signed import sign
from support.stonecrop import ACCESS_KEY, SECRET_KEY, body


def read(client, bucket, key, **more):
    return client.get_object(Bucket=bucket, Key=key, **more)["Body"].read()


def keys(client, bucket):
    return [entry["Key"] for entry in client.list_objects_v2(Bucket=bucket).get("Contents", [])]


LARGE = body(100_000)
FIRST = {"a/large": LARGE, "a/small": b"small", "b/same": b"same", "b/ü &+": b"odd"}


def write(s3, bucket, objects, **more):
    for key, content in objects.items():
        if content is None:
            s3.delete_object(Bucket=bucket, Key=key)
        else:
            s3.put_object(Bucket=bucket, Key=key, Body=content, **more)


def contents(s3, bucket):
    return {key: read(s3, bucket, key) for key in keys(s3, bucket)}


def spoil(s3, bucket):
    """Fills a bucket, takes the snapshot `good`, and changes it. Returns what it holds then."""
    write(s3, bucket, FIRST)
    s3.create_bucket(Bucket=f"{bucket}--at-good")
    write(s3, bucket, {"a/large": None, "a/small": b"SMALL", "a/new": LARGE, "b/same": b"same", "b/ü &+": b"even"})
    return contents(s3, bucket)


def call(server, method, path, credentials=(ACCESS_KEY, SECRET_KEY), data=None):
    """The status and the body of the answer to a signed request."""
    request = sign(method, f"{server.endpoint}/{path}", data, keys=credentials)
    try:
        with urllib.request.urlopen(urllib.request.Request(request.url, data, headers=dict(request.headers), method=method)) as answer:
            return answer.status, answer.read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()


def fork_by_tag(s3, source, fork):
    s3.create_bucket(Bucket=fork, CreateBucketConfiguration={"Tags": [{"Key": "stonecrop:fork-of", "Value": source}]})


def ask(server, method, bucket, name, parameters=()):
    """Sends one of Stonecrop's own requests, which must succeed. Parameters that are `None` are left out."""
    query = urlencode({name: value for name, value in dict(parameters).items() if value is not None})
    status, answer = call(server, method, f"{bucket}?stonecrop-{name}=" + (query and f"&{query}"))
    assert status == 200, answer
    return json.loads(answer)


def forbid(s3, bucket, actions, *resources, **more):
    resources = [f"arn:aws:s3:::{bucket}{rest}" for rest in resources]
    s3.put_bucket_policy(Bucket=bucket, Policy=policy(deny(actions, resources, Principal="*", **more)))


def snapshot_names(server, bucket):
    return [found["name"] for found in ask(server, "GET", bucket, "snapshots")["snapshots"]]
