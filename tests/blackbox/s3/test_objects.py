"""Objects through boto3: put, get, head, delete, copy, metadata, ranges, conditions, checksums."""

import base64
import datetime
import hashlib
import time
import zlib

import pytest
from botocore.exceptions import ClientError

from support.errors import code_of, status_of
from support.stonecrop import body

MIB = 1024 * 1024
# Around the borders of the inline limit, blocks, shard units and stripes.
SIZES = [0, 1, 16 * 1024 - 1, 16 * 1024, 16 * 1024 + 1, 64 * 1024, 64 * 1024 + 1, 262_143, MIB, MIB + 1, 4 * MIB, 4 * MIB + 1, 9_999_999]
STRANGE_KEYS = [
    "a", "a/b", "a/b/", "/leading", "//", "..", "../../etc/passwd", "./.", "with space", "plus+plus", "percent%2Fencoded",
    "ümläut", "日本語", "emoji 🪨", "tab\there", "new\nline", "quote\"'<&>", "question?mark=1&x", "hash#tag", "back\\slash",
    "trailing ", "~tilde*star", "x" * 1024, "é" * 512,
]


@pytest.mark.basic
@pytest.mark.on_cluster
@pytest.mark.parametrize("size", SIZES)
def test_object_of_any_size_reads_back(s3, bucket, size):
    content = body(size)
    put = s3.put_object(Bucket=bucket, Key="key", Body=content)
    assert put["ETag"] == f'"{hashlib.md5(content).hexdigest()}"'
    got = s3.get_object(Bucket=bucket, Key="key")
    assert got["Body"].read() == content
    assert got["ContentLength"] == size and got["ETag"] == put["ETag"]
    head = s3.head_object(Bucket=bucket, Key="key")
    assert head["ContentLength"] == size and head["ETag"] == put["ETag"]
    assert abs(head["LastModified"].timestamp() - time.time()) < 60


@pytest.mark.basic
@pytest.mark.parametrize("key", STRANGE_KEYS, ids=lambda key: repr(key)[:30])
def test_any_utf8_key_is_a_key_of_its_own(s3, bucket, key):
    s3.put_object(Bucket=bucket, Key=key, Body=key.encode())
    s3.put_object(Bucket=bucket, Key="other", Body=b"other")
    assert s3.get_object(Bucket=bucket, Key=key)["Body"].read() == key.encode()
    listed = s3.list_objects_v2(Bucket=bucket)["Contents"]
    assert sorted(entry["Key"] for entry in listed) == sorted([key, "other"], key=str.encode)
    s3.delete_object(Bucket=bucket, Key=key)
    with pytest.raises(ClientError) as error:
        s3.get_object(Bucket=bucket, Key=key)
    assert code_of(error) == "NoSuchKey"


def test_key_over_1024_bytes_is_refused(s3, bucket):
    with pytest.raises(ClientError) as error:
        s3.put_object(Bucket=bucket, Key="x" * 1025, Body=b"")
    assert code_of(error) == "KeyTooLongError" and status_of(error) == 400


def test_delete_of_a_missing_key_succeeds(s3, bucket):
    assert s3.delete_object(Bucket=bucket, Key="missing")["ResponseMetadata"]["HTTPStatusCode"] == 204


@pytest.mark.on_cluster
def test_overwrite_is_seen_by_every_reader(s3, bucket):
    for number in range(20):
        content = body(number * 7000, seed=number)
        s3.put_object(Bucket=bucket, Key="key", Body=content)
        assert s3.get_object(Bucket=bucket, Key="key")["Body"].read() == content


def test_metadata_and_headers_come_back(s3, bucket):
    s3.put_object(
        Bucket=bucket, Key="key", Body=b"x", ContentType="text/x-test", CacheControl="max-age=5", ContentEncoding="gzip",
        ContentDisposition='attachment; filename="a"', ContentLanguage="de", Expires=datetime.datetime(2030, 1, 2),
        Metadata={"One": "1", "two": "zwei"}, StorageClass="STANDARD",
    )
    head = s3.head_object(Bucket=bucket, Key="key")
    assert head["ContentType"] == "text/x-test" and head["CacheControl"] == "max-age=5"
    assert head["ContentEncoding"] == "gzip" and head["ContentLanguage"] == "de"
    assert head["ContentDisposition"] == 'attachment; filename="a"'
    assert head["Metadata"] == {"one": "1", "two": "zwei"}
    assert "2030" in head["ExpiresString"] if "ExpiresString" in head else head["Expires"].year == 2030
    got = s3.get_object(Bucket=bucket, Key="key", ResponseContentType="image/png", ResponseCacheControl="no-store")
    assert got["ContentType"] == "image/png" and got["CacheControl"] == "no-store"
    plain = s3.put_object(Bucket=bucket, Key="plain", Body=b"x")
    assert plain and s3.head_object(Bucket=bucket, Key="plain")["ContentType"] == "binary/octet-stream"


def test_metadata_over_2_kib_is_refused(s3, bucket):
    s3.put_object(Bucket=bucket, Key="fits", Body=b"", Metadata={"k": "v" * 2047})
    with pytest.raises(ClientError) as error:
        s3.put_object(Bucket=bucket, Key="key", Body=b"", Metadata={"k": "v" * 2048})
    assert code_of(error) == "MetadataTooLarge"


@pytest.mark.on_cluster
@pytest.mark.parametrize("size", [1000, 100_000, 5 * MIB + 17])
def test_ranges(s3, bucket, size):
    content = body(size)
    s3.put_object(Bucket=bucket, Key="key", Body=content)
    cases = {
        "bytes=0-0": (0, 0), "bytes=0-99": (0, 99), f"bytes={size - 1}-": (size - 1, size - 1), "bytes=500-": (500, size - 1),
        "bytes=-1": (size - 1, size - 1), f"bytes=-{size * 2}": (0, size - 1), f"bytes=10-{size * 9}": (10, size - 1),
        f"bytes={size // 2}-{size // 2 + 70}": (size // 2, size // 2 + 70),
    }
    for header, (first, last) in cases.items():
        got = s3.get_object(Bucket=bucket, Key="key", Range=header)
        assert got["Body"].read() == content[first : last + 1], header
        assert got["ContentRange"] == f"bytes {first}-{last}/{size}"
        assert got["ResponseMetadata"]["HTTPStatusCode"] == 206
    for header in [f"bytes={size}-", f"bytes={size + 5}-{size + 9}", "bytes=-0"]:
        with pytest.raises(ClientError) as error:
            s3.get_object(Bucket=bucket, Key="key", Range=header)
        assert status_of(error) == 416 and code_of(error) == "InvalidRange", header
    for header in ["bytes=5-2", "lines=1-2", "bytes=a-b"]:
        got = s3.get_object(Bucket=bucket, Key="key", Range=header)
        assert got["ResponseMetadata"]["HTTPStatusCode"] == 200 and got["Body"].read() == content


def test_conditional_reads(s3, bucket):
    etag = s3.put_object(Bucket=bucket, Key="key", Body=b"x")["ETag"]
    modified = s3.head_object(Bucket=bucket, Key="key")["LastModified"]
    past, future = datetime.datetime(2001, 1, 1), datetime.datetime(2100, 1, 1)
    passing = [{"IfMatch": etag}, {"IfMatch": "*"}, {"IfNoneMatch": '"other"'}, {"IfModifiedSince": past}, {"IfUnmodifiedSince": future}]
    for condition in passing:
        assert s3.get_object(Bucket=bucket, Key="key", **condition)["Body"].read() == b"x", condition
    failing = {412: [{"IfMatch": '"other"'}, {"IfUnmodifiedSince": past}], 304: [{"IfNoneMatch": etag}, {"IfModifiedSince": modified}]}
    for status, conditions in failing.items():
        for condition in conditions:
            for operation in (s3.get_object, s3.head_object):
                with pytest.raises(ClientError) as error:
                    operation(Bucket=bucket, Key="key", **condition)
                assert status_of(error) == status, condition


@pytest.mark.on_cluster
@pytest.mark.first_answer
def test_conditional_writes(s3, bucket):
    etag = s3.put_object(Bucket=bucket, Key="key", Body=b"1", IfNoneMatch="*")["ETag"]
    refused = [({"IfNoneMatch": "*"}, "PreconditionFailed", 412), ({"IfMatch": '"other"'}, "PreconditionFailed", 412)]
    for condition, code, status in refused:
        with pytest.raises(ClientError) as error:
            s3.put_object(Bucket=bucket, Key="key", Body=b"2", **condition)
        assert (code_of(error), status_of(error)) == (code, status)
    with pytest.raises(ClientError) as error:
        s3.put_object(Bucket=bucket, Key="missing", Body=b"2", IfMatch=etag)
    assert (code_of(error), status_of(error)) == ("NoSuchKey", 404)
    s3.put_object(Bucket=bucket, Key="key", Body=b"2", IfMatch=etag)
    with pytest.raises(ClientError) as error:
        s3.delete_object(Bucket=bucket, Key="key", IfMatch=etag)
    assert status_of(error) == 412
    assert s3.get_object(Bucket=bucket, Key="key")["Body"].read() == b"2"


@pytest.mark.on_cluster
@pytest.mark.first_answer
def test_compare_and_swap_counter_counts_each_increment_once(server, bucket):
    import concurrent.futures

    server.client().put_object(Bucket=bucket, Key="counter", Body=b"0")

    def increment(times):
        client, done = server.client(), 0
        while done < times:
            got = client.get_object(Bucket=bucket, Key="counter")
            value = int(got["Body"].read())
            try:
                client.put_object(Bucket=bucket, Key="counter", Body=str(value + 1).encode(), IfMatch=got["ETag"])
                done += 1
            except ClientError as error:
                assert error.response["ResponseMetadata"]["HTTPStatusCode"] in (409, 412)

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(increment, [25] * 4))
    assert server.client().get_object(Bucket=bucket, Key="counter")["Body"].read() == b"100"


@pytest.mark.on_cluster
def test_copy_keeps_or_replaces_metadata(s3, bucket):
    content = body(300_000)
    s3.put_object(Bucket=bucket, Key="source ü", Body=content, Metadata={"a": "1"}, ContentType="text/plain")
    source = {"Bucket": bucket, "Key": "source ü"}
    copied = s3.copy_object(Bucket=bucket, Key="copy", CopySource=source)
    assert copied["CopyObjectResult"]["ETag"] == f'"{hashlib.md5(content).hexdigest()}"'
    got = s3.get_object(Bucket=bucket, Key="copy")
    assert got["Body"].read() == content and got["Metadata"] == {"a": "1"} and got["ContentType"] == "text/plain"
    s3.copy_object(Bucket=bucket, Key="replaced", CopySource=source, MetadataDirective="REPLACE", Metadata={"b": "2"})
    assert s3.head_object(Bucket=bucket, Key="replaced")["Metadata"] == {"b": "2"}
    s3.delete_object(Bucket=bucket, Key="source ü")
    assert s3.get_object(Bucket=bucket, Key="copy")["Body"].read() == content
    with pytest.raises(ClientError) as error:
        s3.copy_object(Bucket=bucket, Key="copy", CopySource={"Bucket": bucket, "Key": "copy"})
    assert code_of(error) == "InvalidRequest"
    with pytest.raises(ClientError) as error:
        s3.copy_object(Bucket=bucket, Key="x", CopySource={"Bucket": bucket, "Key": "missing"})
    assert code_of(error) == "NoSuchKey"
    with pytest.raises(ClientError) as error:
        s3.copy_object(Bucket=bucket, Key="x", CopySource={"Bucket": bucket, "Key": "copy"}, CopySourceIfMatch='"no"')
    assert status_of(error) == 412


# boto3 tries again after BadDigest, and the last attempt may meet a node that is down.
@pytest.mark.first_answer
@pytest.mark.parametrize("algorithm", ["CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256"])
@pytest.mark.parametrize("size", [10, 2_000_000])
def test_checksums_are_checked_stored_and_returned(s3, bucket, algorithm, size):
    content = body(size)
    digests = {"CRC32": lambda: zlib.crc32(content).to_bytes(4, "big"), "SHA1": hashlib.sha1(content).digest, "SHA256": hashlib.sha256(content).digest}
    field = f"Checksum{algorithm}"
    if algorithm in digests:
        value = base64.b64encode(digests[algorithm]()).decode()
        assert s3.put_object(Bucket=bucket, Key="key", Body=content, **{field: value})[field] == value
        with pytest.raises(ClientError) as error:
            s3.put_object(Bucket=bucket, Key="bad", Body=content + b"!", **{field: value})
        assert code_of(error) in ("BadDigest", "XAmzContentChecksumMismatch")
        with pytest.raises(ClientError):
            s3.head_object(Bucket=bucket, Key="bad")
    else:
        s3.put_object(Bucket=bucket, Key="key", Body=content, ChecksumAlgorithm=algorithm)
        value = s3.head_object(Bucket=bucket, Key="key", ChecksumMode="ENABLED")[field]
    got = s3.get_object(Bucket=bucket, Key="key", ChecksumMode="ENABLED")
    assert got[field] == value and got["ChecksumType"] == "FULL_OBJECT" and got["Body"].read() == content
    attributes = s3.get_object_attributes(Bucket=bucket, Key="key", ObjectAttributes=["Checksum", "ETag", "ObjectSize", "StorageClass"])
    assert attributes["Checksum"][field] == value and attributes["ObjectSize"] == size


@pytest.mark.first_answer
def test_wrong_content_md5_stores_nothing(s3, bucket):
    wrong = base64.b64encode(hashlib.md5(b"other").digest()).decode()
    for md5, code in [(wrong, "BadDigest"), ("not base64", "InvalidDigest")]:
        with pytest.raises(ClientError) as error:
            s3.put_object(Bucket=bucket, Key="key", Body=b"content", ContentMD5=md5)
        assert code_of(error) == code
    with pytest.raises(ClientError) as error:
        s3.head_object(Bucket=bucket, Key="key")
    assert status_of(error) == 404


@pytest.mark.on_cluster
def test_delete_objects_reports_each_key(s3, bucket):
    keys = [f"key-{number}" for number in range(1000)]
    for key in keys[:30]:
        s3.put_object(Bucket=bucket, Key=key, Body=b"x")
    answer = s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key} for key in keys]})
    assert sorted(entry["Key"] for entry in answer["Deleted"]) == sorted(keys) and "Errors" not in answer
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0
    with pytest.raises(ClientError) as error:
        s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": str(number)} for number in range(1001)]})
    assert code_of(error) == "MalformedXML"


def test_a_file_name_in_utf_8_is_stored_with_the_object(s3, bucket):
    disposition = 'attachment; filename="Müller 简历.pdf"'
    s3.put_object(Bucket=bucket, Key="put", ContentDisposition=disposition)
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/put", MetadataDirective="REPLACE", ContentDisposition=disposition)
    for key in ("put", "copy"):
        assert s3.head_object(Bucket=bucket, Key=key)["ContentDisposition"].encode("latin-1").decode() == disposition
