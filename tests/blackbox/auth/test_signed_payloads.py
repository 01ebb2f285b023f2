"""The signed SHA-256 of large bodies, which the server's hash workers check instead of the connection."""

import base64
import concurrent.futures
import hashlib

import pytest

from support.raw_requests import send, signed
from support.stonecrop import body

KIB = 1024
# The smallest size that the workers check, a size within one stripe, and several stripes with a remainder.
SIZES = [32 * KIB + 1, 300 * KIB, 5 * KIB * KIB + 7]
MISMATCH = (400, "XAmzContentSHA256Mismatch")


def put(server, path, sent, declared, headers=None):
    """Sends the body `sent` with the signature of the body `declared`. Returns the status and the error code."""
    return send(server, "PUT", path, sent, signed(server, "PUT", path, declared, headers))[:2]


def flipped(content, position):
    changed = bytearray(content)
    changed[position] ^= 1
    return bytes(changed)


def checksum(content):
    return base64.b64encode(hashlib.sha256(content).digest()).decode()


@pytest.mark.parametrize("headers", [{}, {"x-amz-server-side-encryption": "AES256"}], ids=["plain", "encrypted"])
@pytest.mark.parametrize("size", SIZES)
def test_a_changed_byte_is_refused_and_the_previous_object_stays(server, bucket, size, headers):
    old, new = body(size, 1), body(size, 2)
    assert put(server, f"/{bucket}/key", old, old, headers) == (200, None)
    for position in (0, size // 2, -1):
        assert put(server, f"/{bucket}/key", flipped(new, position), new, headers) == MISMATCH
    assert server.client().get_object(Bucket=bucket, Key="key")["Body"].read() == old


def test_a_changed_part_or_append_is_refused(server, bucket):
    s3, content = server.client(), body(SIZES[1])
    upload = s3.create_multipart_upload(Bucket=bucket, Key="parts")["UploadId"]
    assert put(server, f"/{bucket}/parts?partNumber=1&uploadId={upload}", flipped(content, -1), content) == MISMATCH
    assert "Parts" not in s3.list_parts(Bucket=bucket, Key="parts", UploadId=upload)
    s3.abort_multipart_upload(Bucket=bucket, Key="parts", UploadId=upload)

    s3.put_object(Bucket=bucket, Key="log", Body=b"start")
    assert put(server, f"/{bucket}/log", flipped(content, -1), content, {"x-amz-write-offset-bytes": "5"}) == MISMATCH
    assert s3.get_object(Bucket=bucket, Key="log")["Body"].read() == b"start"


def test_the_signature_and_a_sha256_checksum_are_both_checked(server, bucket):
    content, path = body(SIZES[1]), f"/{bucket}/key"
    other = flipped(content, 0)
    assert put(server, path, content, content, {"x-amz-checksum-sha256": checksum(other)}) == (400, "BadDigest")
    assert put(server, path, other, content, {"x-amz-checksum-sha256": checksum(other)}) == MISMATCH
    assert put(server, path, content, content, {"x-amz-checksum-sha256": checksum(content)}) == (200, None)
    assert server.client().head_object(Bucket=bucket, Key="key", ChecksumMode="ENABLED")["ChecksumSHA256"] == checksum(content)


def test_concurrent_uploads_are_judged_separately(server, bucket):
    contents = [body(KIB * KIB + 1001 * number, number) for number in range(18)]

    def upload(number):
        content = contents[number]
        return put(server, f"/{bucket}/{number}", flipped(content, -1) if number % 3 == 0 else content, content)

    with concurrent.futures.ThreadPoolExecutor(len(contents)) as threads:
        results = list(threads.map(upload, range(len(contents))))
    assert results == [MISMATCH, (200, None), (200, None)] * 6
    etags = {int(entry["Key"]): entry["ETag"] for entry in server.client().list_objects_v2(Bucket=bucket)["Contents"]}
    assert etags == {number: f'"{hashlib.md5(content).hexdigest()}"' for number, content in enumerate(contents) if number % 3}
