"""MinIO's snowball upload: a tar archive whose files become objects."""

import base64
import bz2
import gzip
import hashlib

import pytest
import urllib3

from support.errors import code
from support.identities import Identity, allow, deny
from support.migration import run
from support.signed import send
from support.snowball import EXTRACT, HEADER, archive, extract
from support.stonecrop import ACCESS_KEY, SECRET_KEY, admin, body

pytestmark = pytest.mark.first_answer  # These clients do not outlast the failure of their node.


def contents(s3, bucket):
    keys = [entry["Key"] for entry in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]
    return {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read() for key in keys}


@pytest.mark.parametrize("mode", ["w", "w:gz", "w:bz2"])
def test_the_files_of_an_archive_become_objects(s3, bucket, mode):
    files = {"empty": b"", "deep/" * 40 + "ünï cödé": b"text", "large": body(1_500_000)} | {f"n/{n}": body(300, n) for n in range(40)}
    content = archive({"./": None, "n": None} | files, mode)
    assert extract(s3, bucket, content)["ETag"] == f'"{hashlib.md5(content).hexdigest()}"'
    assert contents(s3, bucket) == files | {"n/": b""}


def test_options_and_headers_apply_to_each_entry(s3, bucket):
    records = {"metadata.X-Amz-Meta-Color": "red", "metadata.Content-Type": "text/plain"}
    options = {"prefix": "/in", "ignore-dirs": "true"}
    content = archive({"a": None, "a/b": b"text"}, **records)
    extract(s3, bucket, content, options, ContentType="application/x-tar", ServerSideEncryption="AES256", Tagging="batch=7")
    assert contents(s3, bucket) == {"in/a/b": b"text"}
    head = s3.head_object(Bucket=bucket, Key="in/a/b")
    assert (head["Metadata"], head["ContentType"], head["ServerSideEncryption"]) == ({"color": "red"}, "text/plain", "AES256")
    assert s3.get_object_tagging(Bucket=bucket, Key="in/a/b")["TagSet"] == [{"Key": "batch", "Value": "7"}]


def test_a_faulty_archive_stores_nothing(server, s3, bucket):
    good = archive({"a": b"first", "z": body(2000)})
    for content, expected in [
        (b"this is no archive" * 100, "InvalidRequest"),
        (good[:3000], "InvalidRequest"),
        (gzip.compress(good)[:-9], "InvalidRequest"),
        (archive({"a": b"", "../out": b""}), "InvalidRequest"),
        (archive({"a": b"", "k" * 1025: b""}), "KeyTooLongError"),
        (archive({"a": b""}, versionId="7"), "NotImplemented"),
        (archive({"a": b""}, **{"metadata.X-Amz-Acl": "public-read"}), "InvalidArgument"),
        (archive({"a": b""}, **{"metadata.X-Amz-Meta-Snowball-Auto-Extract": "true"}), "NotImplemented"),
        (archive({str(n): b"" for n in range(400)}, **{f"metadata.{n:x}": "b" for n in range(700)}), "EntityTooLarge"),
        (bz2.compress(b"") * 4096 + bz2.compress(good), "InvalidRequest"),
        (gzip.compress(archive({"a": bytes(65 << 20)}), 1), "EntityTooLarge"),
    ]:
        assert code(extract, s3, bucket, content) == expected, content[:40]
    assert code(extract, s3, bucket, good, ContentMD5=base64.b64encode(bytes(16)).decode()) == "BadDigest"
    forged = send(server, "PUT", f"/{bucket}/batch.tar", good, HEADER, sent_body=good.replace(b"first", b"other"))
    assert b"XAmzContentSHA256Mismatch" in forged.read()
    assert code(s3.create_multipart_upload, Bucket=bucket, Key="batch.tar", Metadata=EXTRACT) == "NotImplemented"
    url = Identity(server, ACCESS_KEY, SECRET_KEY).s3.generate_presigned_url("put_object", {"Bucket": bucket, "Key": "batch.tar", "Metadata": EXTRACT})
    assert b"through a presigned URL" in urllib3.request("PUT", url, body=good, headers=HEADER).data
    assert contents(s3, bucket) == {}


@pytest.mark.parametrize("compress", [gzip.compress, bz2.compress])
def test_an_archive_can_have_several_streams_and_padding(s3, bucket, compress):
    content = archive({"a": body(2000)})
    extract(s3, bucket, compress(content[:700]) + compress(content[700:]) + bytes(100))
    assert contents(s3, bucket) == {"a": body(2000)}


def test_a_copy_of_a_stored_archive_is_not_extracted(server, s3, bucket, make_server):
    content, source = archive({"config": b"forged"}), {"Bucket": bucket, "Key": "batch.tar"}
    replica = HEADER | {"x-minio-source-mtime": "2020-01-01T00:00:00Z"}
    assert send(server, "PUT", f"/{bucket}/batch.tar", content, replica).status == 200
    assert s3.head_object(**source)["Metadata"] == EXTRACT
    assert code(s3.copy_object, Bucket=bucket, Key="marked", CopySource=source, MetadataDirective="REPLACE", Metadata=EXTRACT) == "NotImplemented"
    other = make_server().start()
    other.client().create_bucket(Bucket="copies")
    run(other, "cp", f"first/{bucket}/batch.tar", "s3://copies/", MC_HOST_first=server.endpoint.replace("//", f"//{ACCESS_KEY}:{SECRET_KEY}@"))
    assert contents(other.client(), "copies") == {"batch.tar": content}


def test_each_entry_is_authorized(server, s3, bucket):
    root = Identity(server, ACCESS_KEY, SECRET_KEY)
    user = root.user(bucket, allow("s3:PutObject", f"arn:aws:s3:::{bucket}/*"), deny("s3:*", f"arn:aws:s3:::{bucket}/secret*"))
    content = archive({"open": b"1", "secret": b"2", "../out": b"3"})
    assert code(extract, root.user(f"{bucket}-none").s3, bucket, content, {"ignore-errors": "true"}) == "AccessDenied"
    assert code(extract, user.s3, bucket, archive({"open": b"1", "secret": b"2"})) == "AccessDenied"
    assert code(extract, user.s3, bucket, archive({"secret": b"2"}), {"ignore-errors": "true"}) == "AccessDenied"
    assert contents(s3, bucket) == {}
    extract(user.s3, bucket, content, {"ignore-errors": "true"})
    assert contents(s3, bucket) == {"open": b"1"}


def test_entries_beyond_the_quota_are_not_skipped(server, s3, bucket):
    assert admin(server.admin_port, "bucket", "quota", bucket, "--objects", "1").returncode == 0
    content = archive({"a": b"1", "b": b"2"})
    assert code(extract, s3, bucket, content, {"ignore-errors": "true"}) == "XMinioAdminBucketQuotaExceeded"


def test_entries_get_the_default_retention(s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}
    s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule})
    extract(s3, bucket, archive({"a": b"text"}))
    assert s3.head_object(Bucket=bucket, Key="a")["ObjectLockMode"] == "GOVERNANCE"
