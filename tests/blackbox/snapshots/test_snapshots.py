"""Snapshots of buckets through their names: by boto3, the aws CLI and rclone, as any client could."""

import contextlib
import json
import os
import subprocess

import pytest

from support.errors import refused
from support.identities import Identity, allow
from support.kept_store import RELEASES, KeptStore
from support.snapshots import keys, read
from support.stonecrop import ACCESS_KEY, REGION, SECRET_KEY, Server, admin, body, wait_until

MIB = 1024 * 1024


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("snapshots"), disks=6).start()
    yield server
    server.stop()


@pytest.fixture
def client(own):
    return own.client()


@pytest.fixture
def bucket(client, request):
    name = request.node.name.replace("_", "-")[5:45].strip("-")
    client.create_bucket(Bucket=name)
    return name


@pytest.mark.basic
@pytest.mark.on_cluster
def test_a_bucket_is_seen_as_it_was(client, bucket):
    small, large = b"small", body(9 * MIB, 1)
    client.put_object(Bucket=bucket, Key="a/small", Body=small, Metadata={"color": "red"})
    client.put_object(Bucket=bucket, Key="large", Body=large)
    past = f"{bucket}--at-before"
    client.create_bucket(Bucket=past)

    client.put_object(Bucket=bucket, Key="a/small", Body=b"overwritten")
    client.delete_object(Bucket=bucket, Key="large")
    client.put_object(Bucket=bucket, Key="new", Body=b"new")

    assert keys(client, past) == ["a/small", "large"]
    assert read(client, past, "a/small") == small
    assert read(client, past, "large") == large
    assert read(client, past, "large", Range="bytes=5000000-5000009") == large[5_000_000:5_000_010]
    assert client.head_object(Bucket=past, Key="a/small")["Metadata"] == {"color": "red"}
    assert keys(client, bucket) == ["a/small", "new"]
    client.copy_object(Bucket=bucket, Key="large", CopySource={"Bucket": past, "Key": "large"})
    assert read(client, bucket, "large") == large


def test_snapshots_are_listed_where_one_asks_for_them(client, bucket):
    names = [f"{bucket}--at-{name}" for name in ("b", "a", "c-1")]
    for name in names:
        client.create_bucket(Bucket=name)

    def listed(**request):
        return [found["Name"] for found in client.list_buckets(**request)["Buckets"]]

    assert not any("--at-" in name for name in listed())
    assert listed(Prefix=f"{bucket}--at-") == sorted(names)
    assert listed(Prefix=f"{bucket}--at-c") == [f"{bucket}--at-c-1"]
    first = client.list_buckets(Prefix=f"{bucket}--at-", MaxBuckets=2)
    assert [found["Name"] for found in first["Buckets"]] == sorted(names)[:2]
    assert listed(Prefix=f"{bucket}--at-", ContinuationToken=first["ContinuationToken"]) == sorted(names)[2:]
    client.delete_bucket(Bucket=names[0])
    assert listed(Prefix=f"{bucket}--at-") == sorted(names[1:])


@pytest.mark.on_cluster
def test_a_snapshot_never_changes(client, bucket):
    client.put_object(Bucket=bucket, Key="key", Body=b"body")
    past = f"{bucket}--at-x"
    client.create_bucket(Bucket=past)
    not_allowed = (405, "MethodNotAllowed")
    assert refused(client.put_object, Bucket=past, Key="key", Body=b"other") == not_allowed
    assert refused(client.delete_object, Bucket=past, Key="key") == not_allowed
    assert refused(client.delete_objects, Bucket=past, Delete={"Objects": [{"Key": "key"}]}) == not_allowed
    assert refused(client.create_multipart_upload, Bucket=past, Key="key") == not_allowed
    assert refused(client.put_object_tagging, Bucket=past, Key="key", Tagging={"TagSet": []}) == not_allowed
    versioning = {"Status": "Enabled"}
    assert refused(client.put_bucket_versioning, Bucket=past, VersioningConfiguration=versioning) == not_allowed
    assert read(client, past, "key") == b"body"


def test_names_that_no_snapshot_can_have_are_refused(client, bucket):
    taken = f"{bucket}--at-x"
    client.create_bucket(Bucket=taken)
    # Another moment would be lost if this seemed to succeed.
    assert refused(client.create_bucket, Bucket=taken) == (409, "BucketAlreadyOwnedByYou")
    assert refused(client.create_bucket, Bucket="no-such-bucket--at-x") == (404, "NoSuchBucket")
    assert refused(client.create_bucket, Bucket=f"{bucket}--at-x.y") == (400, "InvalidBucketName")
    assert refused(client.create_bucket, Bucket=f"{taken}--at-y") == (405, "MethodNotAllowed")
    assert refused(client.create_bucket, Bucket=f"deleted_{bucket}_1") == (400, "InvalidBucketName")
    client.delete_bucket(Bucket=taken)
    client.delete_bucket(Bucket=bucket)


def test_all_versions_are_as_they_were(client, bucket):
    client.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    first = client.put_object(Bucket=bucket, Key="key", Body=body(MIB, 1))["VersionId"]
    second = client.put_object(Bucket=bucket, Key="key", Body=body(MIB, 2))["VersionId"]
    past = f"{bucket}--at-x"
    client.create_bucket(Bucket=past)
    client.delete_object(Bucket=bucket, Key="key", VersionId=first)
    client.delete_object(Bucket=bucket, Key="key", VersionId=second)

    versions = client.list_object_versions(Bucket=past)["Versions"]
    assert [(found["VersionId"], found["IsLatest"]) for found in versions] == [(second, True), (first, False)]
    assert read(client, past, "key", VersionId=first) == body(MIB, 1)
    assert read(client, past, "key") == body(MIB, 2)


def test_what_is_encrypted_opens_in_the_past(client, bucket):
    client.put_object(Bucket=bucket, Key="large", Body=body(MIB, 3), ServerSideEncryption="AES256")
    client.put_object(Bucket=bucket, Key="small", Body=b"small", ServerSideEncryption="AES256")
    past = f"{bucket}--at-x"
    client.create_bucket(Bucket=past)
    client.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "large"}, {"Key": "small"}]})
    assert read(client, past, "large") == body(MIB, 3)
    assert read(client, past, "small") == b"small"


def test_who_may_write_cannot_delete_the_past(own, client, bucket):
    root = Identity(own, ACCESS_KEY, SECRET_KEY)
    client.put_object(Bucket=bucket, Key="key", Body=b"body")
    past = f"{bucket}--at-x"
    client.create_bucket(Bucket=past)
    everything = [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"]

    writer = root.user("writer", allow("s3:*", everything)).s3
    assert read(writer, past, "key") == b"body"
    assert refused(writer.delete_bucket, Bucket=past) == (403, "AccessDenied")
    assert refused(writer.create_bucket, Bucket=f"{bucket}--at-y") == (403, "AccessDenied")

    reader = root.user("reader", allow(["s3:GetObject", "s3:ListBucket"], everything)).s3
    assert read(reader, bucket, "key") == b"body"
    assert refused(reader.get_object, Bucket=past, Key="key") == (403, "AccessDenied")
    assert refused(reader.list_objects_v2, Bucket=past) == (403, "AccessDenied")

    keeper = root.user("keeper", allow(["stonecrop:CreateSnapshot", "stonecrop:DeleteSnapshot"], everything)).s3
    keeper.create_bucket(Bucket=f"{bucket}--at-y")
    keeper.delete_bucket(Bucket=past)


@pytest.mark.nightly
def test_the_aws_cli_takes_looks_copies_and_deletes(own, client, bucket, tmp_path):
    environment = os.environ | {
        "AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, "AWS_DEFAULT_REGION": REGION,
        "AWS_ENDPOINT_URL": own.endpoint, "AWS_CONFIG_FILE": str(tmp_path / "none"),
    }

    def aws(*words):
        done = subprocess.run(["aws", *words], env=environment, capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, done.stderr
        return done.stdout

    client.put_object(Bucket=bucket, Key="dir/a.jpg", Body=body(MIB, 4))
    past = f"{bucket}--at-before-deploy"
    aws("s3api", "create-bucket", "--bucket", past)
    client.delete_object(Bucket=bucket, Key="dir/a.jpg")
    assert past in aws("s3api", "list-buckets", "--prefix", f"{bucket}--at-")
    assert "dir/a.jpg" in aws("s3", "ls", "--recursive", f"s3://{past}")
    aws("s3", "sync", f"s3://{past}", f"s3://{bucket}")
    assert read(client, bucket, "dir/a.jpg") == body(MIB, 4)
    aws("s3", "rb", f"s3://{past}")


def test_the_space_comes_back_with_the_last_snapshot(tmp_path):
    """What a bucket and its snapshots shared is deleted with the last of them, and nothing sooner."""
    server = Server(tmp_path, disks=6).start()
    client = server.client()
    client.create_bucket(Bucket="photos")
    client.put_object(Bucket="photos", Key="kept", Body=body(3 * MIB, 1))
    for number in range(8):
        client.put_object(Bucket="photos", Key=f"gone-{number}", Body=body(3 * MIB, 2 + number))
    for name in ("one", "two"):
        client.create_bucket(Bucket=f"photos--at-{name}")
    for number in range(8):
        client.put_object(Bucket="photos", Key=f"gone-{number}", Body=b"")

    def reclaim():
        return json.loads(admin(server.admin_port, "reclaim", "--json").stdout)

    assert reclaim() == {"writes": 0}, "two snapshots have them"
    client.delete_bucket(Bucket="photos--at-one")
    assert reclaim() == {"writes": 0}, "the other has them still"
    server.restart()
    client = server.client()
    for number in range(8):
        assert read(client, "photos--at-two", f"gone-{number}") == body(3 * MIB, 2 + number)
    client.delete_bucket(Bucket="photos--at-two")
    assert reclaim() == {"writes": 8}
    # Without snapshots a bucket is as if it never had any: what it drops is free at once.
    client.put_object(Bucket="photos", Key="later", Body=body(3 * MIB, 20))
    client.delete_object(Bucket="photos", Key="later")
    client.delete_object(Bucket="photos", Key="kept")
    assert reclaim() == {"writes": 0}

    def report():
        server.stop()
        report = json.loads(server.fsck("--json").stdout)
        server.start()
        return report

    wait_until(lambda: report()["segments"] == 0 and report()["orphaned_shards"] == 0, what="the space of what nothing names")
    server.stop()


def test_a_store_of_release_0_1_has_snapshots_once_its_upgrade_is_finished(tmp_path):
    [archive] = RELEASES.glob("0.1/six.tar.xz")
    told = json.loads((archive.parent / "six.json").read_text())["told"]
    store = KeptStore(tmp_path, "six", []).unpack(archive)
    try:
        store.start()
        [node] = store.nodes
        client = node.client()
        [bucket] = [name for name in told["buckets"] if name.endswith("-objects")]
        assert refused(client.create_bucket, Bucket=f"{bucket}--at-old") == (501, "NotImplemented")
        assert admin(node.admin_port, "upgrade", "finish").returncode == 0

        def take():
            with contextlib.suppress(client.exceptions.ClientError):
                return client.create_bucket(Bucket=f"{bucket}--at-old")

        wait_until(take, what="the metadata is prepared")
        before = {key: read(client, bucket, key) for key in keys(client, bucket)}
        assert before
        for key in before:
            client.delete_object(Bucket=bucket, Key=key)
        assert {key: read(client, f"{bucket}--at-old", key) for key in before} == before
        client.delete_bucket(Bucket=f"{bucket}--at-old")
        admin(node.admin_port, "reclaim")
        store.stop()
        assert node.fsck().returncode == 0
    finally:
        store.kill()
