"""GetPart: the bytes of one part, before and after its upload is completed."""

import hashlib

import pytest

from support.errors import code
from support.identities import Identity, allow, policy
from support.multipart import MIB, complete, upload
from support.stonecrop import body

PARTS = {1: body(5 * MIB, 1), 2: body(5 * MIB + 7, 2), 3: b"the last"}


def part(s3, bucket, upload_id, number, **more):
    return s3.get_part(Bucket=bucket, Key="key", UploadId=upload_id, PartNumber=number, **more)


@pytest.mark.parametrize("encryption", [{}, {"ServerSideEncryption": "AES256"}])
def test_parts_read_back_in_progress_and_completed(s3, bucket, encryption):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    upload_id, done = upload(s3, bucket, "key", PARTS, ChecksumAlgorithm="CRC32", StorageClass="STANDARD_IA", **encryption)

    def check(status):
        for number, content in PARTS.items():
            answer = part(s3, bucket, upload_id, number, ChecksumMode="ENABLED")
            assert answer["Body"].read() == content
            assert (answer["MultipartUploadStatus"], answer["StorageClass"], answer["ContentLength"]) == (status, "STANDARD_IA", len(content))
            assert answer["ChecksumCRC32"] and answer.get("ServerSideEncryption") == encryption.get("ServerSideEncryption")
        answer = part(s3, bucket, upload_id, 2, Range=f"bytes={5 * MIB - 3}-")
        assert answer["Body"].read() == PARTS[2][-10:] and answer["ResponseMetadata"]["HTTPStatusCode"] == 206
        assert answer["ContentRange"] == f"bytes {5 * MIB - 3}-{5 * MIB + 6}/{5 * MIB + 7}"
        assert code(part, s3, bucket, upload_id, 4) == "NoSuchPart"
        assert code(part, s3, bucket, upload_id, 0) == "InvalidArgument"
        assert code(part, s3, bucket, upload_id, 3, Range="bytes=8-") == "InvalidRange"

    check("IN_PROGRESS")
    assert part(s3, bucket, upload_id, 3)["ETag"] == f'"{hashlib.md5(PARTS[3]).hexdigest()}"'
    version = complete(s3, bucket, "key", upload_id, done)["VersionId"]
    check("COMPLETED")
    # What is put over it is another object, whose bytes the upload never had.
    s3.put_object(Bucket=bucket, Key="key", Body=b"new")
    assert part(s3, bucket, upload_id, 3)["VersionId"] == version
    s3.delete_object(Bucket=bucket, Key="key", VersionId=version)
    assert code(part, s3, bucket, upload_id, 3) == "NoSuchUpload"


def test_parts_of_what_was_overwritten_aborted_or_never_begun_are_not_there(s3, bucket):
    upload_id, done = upload(s3, bucket, "key", {1: b"old"})
    complete(s3, bucket, "key", upload_id, done)
    assert part(s3, bucket, upload_id, 1)["Body"].read() == b"old"
    s3.put_object(Bucket=bucket, Key="key", Body=b"new")
    assert code(part, s3, bucket, upload_id, 1) == "NoSuchUpload"
    upload_id, _ = upload(s3, bucket, "key", {1: b"old"})
    assert code(s3.get_part, Bucket=bucket, Key="other", UploadId=upload_id, PartNumber=1) == "NoSuchUpload"
    s3.abort_multipart_upload(Bucket=bucket, Key="key", UploadId=upload_id)
    assert code(part, s3, bucket, upload_id, 1) == "NoSuchUpload"
    assert code(part, s3, bucket, "never", 1) == "NoSuchUpload"


def test_customer_keys_are_not_supported(s3, bucket):
    key = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
    upload_id = s3.create_multipart_upload(Bucket=bucket, Key="key", **key)["UploadId"]
    s3.upload_part(Bucket=bucket, Key="key", UploadId=upload_id, PartNumber=1, Body=b"secret", **key)
    assert code(part, s3, bucket, upload_id, 1) == "InvalidRequest"


def test_unfinished_uploads_need_a_permission_of_their_own(make_server):
    server = make_server().start()
    root = Identity(server, server.environment["STONECROP_ACCESS_KEY"], server.environment["STONECROP_SECRET_KEY"])
    s3 = root.client("s3")
    s3.create_bucket(Bucket="bucket")
    root.iam.create_user(UserName="ann")
    key = root.iam.create_access_key(UserName="ann")["AccessKey"]
    ann = Identity(server, key["AccessKeyId"], key["SecretAccessKey"]).client("s3")

    def allowed(*actions):
        root.iam.put_user_policy(UserName="ann", PolicyName="own", PolicyDocument=policy(allow(list(actions))))

    upload_id, done = upload(s3, "bucket", "key", {1: b"part"}, Tagging="color=red")
    for actions, expected in [
        (["s3:GetObject"], "AccessDenied"),
        (["s3:GetIncompleteUpload"], "AccessDenied"),
        (["s3:GetObject", "s3:GetIncompleteUpload"], None),
    ]:
        allowed(*actions)
        assert code(part, ann, "bucket", upload_id, 1) == expected, actions
    complete(s3, "bucket", "key", upload_id, done)
    allowed("s3:GetObject")
    assert part(ann, "bucket", upload_id, 1)["Body"].read() == b"part"
    # The tags of the object decide as in GetObject.
    red = {"StringEquals": {"s3:ExistingObjectTag/color": "red"}}
    refusal = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::bucket/*", "Condition": red}
    s3.put_bucket_policy(Bucket="bucket", Policy=policy(refusal))
    assert code(part, ann, "bucket", upload_id, 1) == "AccessDenied"
    s3.delete_bucket_policy(Bucket="bucket")
    s3.put_bucket_versioning(Bucket="bucket", VersioningConfiguration={"Status": "Enabled"})
    assert code(part, ann, "bucket", upload_id, 1) == "AccessDenied"
    allowed("s3:GetObjectVersion")
    assert part(ann, "bucket", upload_id, 1)["Body"].read() == b"part"
