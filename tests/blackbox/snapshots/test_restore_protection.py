"""Snapshots, restores and merges keep the protection that a bucket has today: ACLs, tags and encryption."""

import pytest

from support.errors import code
from support.identities import Identity, allow, deny
from support.member_tour import CUSTOMER
from support.snapshots import contents, forbid, write
from support.stonecrop import ACCESS_KEY, SECRET_KEY

pytestmark = [pytest.mark.first_answer, pytest.mark.one_process]

SECRET = {"TagSet": [{"Key": "class", "Value": "secret"}]}


@pytest.fixture
def root(server):
    return Identity(server, ACCESS_KEY, SECRET_KEY)


def restore(run, place, *flags):
    return run.json("restore", place, "--to", "good", "--yes", *flags)[0]


def test_a_copy_from_a_snapshot_needs_the_right_to_list_its_source(run, root, s3, bucket):
    write(s3, bucket, {"hr/pay": b"secret", "home/me": b"me"})
    run("snapshot", "create", bucket, "--name", "good")
    at_home = allow("s3:ListBucketVersions", Condition={"StringLike": {"s3:prefix": "home/*"}})
    user = root.user(f"{bucket}-user", allow(["s3:Get*", "s3:PutObject*"]), at_home).s3
    upload = {"UploadId": user.create_multipart_upload(Bucket=bucket, Key="home/x")["UploadId"], "PartNumber": 1}
    for copy, more in [(user.copy_object, {}), (user.upload_part_copy, upload)]:
        assert code(copy, Bucket=bucket, Key="home/x", CopySource=f"{bucket}--at-good/hr/pay", **more) == "AccessDenied"
    user.copy_object(Bucket=bucket, Key="elsewhere", CopySource=f"{bucket}--at-good/home/me")


@pytest.mark.parametrize("successor", [None, b"harmless"])
def test_removing_a_tagged_object_does_not_open_its_snapshot(run, root, s3, bucket, successor):
    write(s3, bucket, {"key": b"secret", "open": b"1"})
    run("snapshot", "create", bucket, "--name", "good")
    s3.put_object_tagging(Bucket=bucket, Key="key", Tagging=SECRET)
    by_tag = deny("s3:GetObject*", Condition={"StringEquals": {"s3:ExistingObjectTag/class": "secret"}})
    user = root.user(f"{bucket}-user", allow("s3:*"), by_tag).s3
    restorer = root.user(f"{bucket}-restorer", allow(["s3:*", "stonecrop:RestoreBucket"]), by_tag).s3
    past = f"{bucket}--at-good"
    assert code(restorer.get_object, Bucket=past, Key="key") == "AccessDenied"
    run("restore", bucket, "--to", "good", "--yes", code=1, said="a tag on which a policy depends")
    assert code(user.get_object, Bucket=bucket, Key="key") == "AccessDenied"
    write(user, bucket, {"key": successor})
    assert [code(user.get_object, Bucket=past, Key=key) for key in ("key", "open")] == ["AccessDenied", None]
    assert restorer.get_object(Bucket=past, Key="key")["Body"].read() == b"secret"


@pytest.mark.parametrize("guard", ["policy", "block"])
def test_a_restore_brings_back_no_forbidden_acl(run, s3, bucket, guard):
    s3.put_bucket_ownership_controls(Bucket=bucket, OwnershipControls={"Rules": [{"ObjectOwnership": "ObjectWriter"}]})
    s3.delete_public_access_block(Bucket=bucket)
    write(s3, bucket, {"key": b"1"}, ACL="public-read")
    run("snapshot", "create", bucket, "--name", "good")
    s3.put_object_acl(Bucket=bucket, Key="key", ACL="private")
    if guard == "policy":
        forbid(s3, bucket, "s3:PutObjectAcl", "/*", Condition={"StringEquals": {"s3:x-amz-acl": "public-read"}})
    else:
        s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={"BlockPublicAcls": True})
    assert not restore(run, bucket)["atomic"]
    assert len(s3.get_object_acl(Bucket=bucket, Key="key")["Grants"]) == 1


def test_a_restore_replaces_no_protected_null_version(run, s3, bucket):
    write(s3, bucket, {"key": b"old"})
    run("snapshot", "create", bucket, "--name", "good")
    write(s3, bucket, {"key": b"new"})
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    forbid(s3, bucket, "s3:DeleteObjectVersion", "/*")
    restore(run, bucket)
    assert contents(s3, bucket) == {"key": b"old"}
    assert s3.get_object(Bucket=bucket, Key="key", VersionId="null")["Body"].read() == b"new"


def test_a_restore_strips_no_protected_tags(run, s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    write(s3, bucket, {"key": b"1"})
    run("snapshot", "create", bucket, "--name", "good")
    forbid(s3, bucket, "s3:DeleteObjectVersionTagging", "/*")
    write(s3, bucket, {"later": b"2"})
    assert restore(run, bucket)["atomic"]
    tags = [{"Key": "reviewed", "Value": "yes"}]
    version = s3.put_object_tagging(Bucket=bucket, Key="key", Tagging={"TagSet": tags})["VersionId"]
    assert not restore(run, bucket)["atomic"]
    assert s3.get_object_tagging(Bucket=bucket, Key="key", VersionId=version)["TagSet"] == tags


def test_unencrypted_objects_need_consent_and_blocked_ones_are_refused(run, s3, bucket):
    fork = f"{bucket}-fork"
    write(s3, bucket, {"old": b"1"})
    run("snapshot", "create", bucket, "--name", "good")
    run("fork", bucket, fork)
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}, "BlockedEncryptionTypes": {"EncryptionType": ["SSE-C"]}}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    write(s3, fork, {"encrypted": b"2"}, ServerSideEncryption="AES256")
    assert run.json("merge", fork, bucket)[0]["warning"] is None
    write(s3, fork, {"plain": b"3"})
    run("merge", fork, bucket, code=1, said="--allow-unencrypted")
    assert "plain" not in contents(s3, bucket)
    run("merge", fork, bucket, "--allow-unencrypted", said="such as plain stay unencrypted")
    write(s3, fork, {"own": b"4"}, **CUSTOMER)
    run("merge", fork, bucket, code=1, said="SSE-C")
    assert set(contents(s3, bucket)) == {"old", "encrypted", "plain"}
    for place in (f"{bucket}/old", bucket):
        write(s3, bucket, {"old": b"new"})
        run("restore", place, "--to", "good", "--yes", "--allow-unreadable", code=1, said="--allow-unencrypted")
        assert contents(s3, bucket)["old"] == b"new"
        assert "such as old stay unencrypted" in restore(run, place, "--allow-unencrypted")["warning"]
