"""`rm`, `rb`, `cat`, `diff` and `locate` stop before damage, and claim only what they have checked."""

import random
import subprocess

import pytest

from support.client_files import write
from support.identities import Identity, allow
from support.migration import versions
from support.other_store import other_store
from support.stonecrop import ACCESS_KEY, SECRET_KEY, binary
from support.tls import SecureServer, issue

pytestmark = [pytest.mark.first_answer, pytest.mark.one_process]


def mc(home, server, *words, **variables):
    """Returns the exit code of the binary under the name `mc`, whose alias `store` is `server`."""
    alias = server.endpoint.replace("://", f"://{ACCESS_KEY}:{SECRET_KEY}@")
    return subprocess.run(["mc", *words], executable=binary(), env={"HOME": home, "MC_HOST_store": alias} | variables, check=False).returncode


def test_mc_needs_force_to_delete_in_bulk_and_includes_the_named_object(server, s3, bucket, tmp_path):
    for key in ("dir", "dir/a", "dir2"):
        s3.put_object(Bucket=bucket, Key=key)
    assert [mc(tmp_path, server, "rm", flag, f"store/{bucket}/dir") for flag in ("-r", "--versions")] == [1, 1]
    assert len(versions(s3, bucket)) == 3
    assert mc(tmp_path, server, "rm", "-r", "--force", f"store/{bucket}/dir") == 0
    assert list(versions(s3, bucket)) == ["dir2"]


def test_mc_deletes_a_folder_for_a_user_who_may_list_only_that_folder(server, s3, bucket, tmp_path):
    s3.put_object(Bucket=bucket, Key="home/alice/a")
    listing = allow(["s3:ListBucket"]) | {"Condition": {"StringLike": {"s3:prefix": "home/alice/*"}}}
    user = Identity(server, ACCESS_KEY, SECRET_KEY).user("alice", listing, allow(["s3:DeleteObject"]))
    alias = server.endpoint.replace("://", f"://{user.access_key}:{user.secret_key}@")
    assert mc(tmp_path, server, "rm", "-r", "--force", f"store/{bucket}/home/alice", MC_HOST_store=alias) == 0
    assert not versions(s3, bucket)


@pytest.mark.parametrize("seed", range(2))
def test_rm_versions_never_brings_a_deleted_object_back(run, s3, seed):
    bucket, choice = f"markers-{seed}", random.Random(seed)
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    histories = {f"key{number}": choice.choices(["put", "hold", "delete"], k=3) for number in range(10)} | {"last": ["hold", "delete"]}
    for key, steps in histories.items():
        for step in steps:
            if step == "delete":
                s3.delete_object(Bucket=bucket, Key=key)
            else:
                s3.put_object(Bucket=bucket, Key=key, ObjectLockLegalHoldStatus="ON" if step == "hold" else "OFF")
    run("rm", "--versions", "--recursive", "--force", f"s3://{bucket}", code=1)
    left = {key: len(steps) - steps.count("put") for key, steps in histories.items() if "hold" in steps}
    assert {key: len(listed) for key, listed in versions(s3, bucket).items()} == left
    assert all(histories[entry["Key"]][-1] != "delete" for entry in s3.list_objects_v2(Bucket=bucket).get("Contents", []))


def test_rb_force_refuses_locks_that_the_user_cannot_read(run, server, s3):
    s3.create_bucket(Bucket="unreadable", ObjectLockEnabledForBucket=True)
    s3.put_object(Bucket="unreadable", Key="free")
    s3.put_object(Bucket="unreadable", Key="held", ObjectLockLegalHoldStatus="ON")
    user = Identity(server, ACCESS_KEY, SECRET_KEY).user("remover", allow(["s3:List*", "s3:Delete*", "s3:GetBucket*", "s3:GetObjectVersion"]))
    run(
        "rb", "--force", "s3://unreadable", code=1, said="lock of the version cannot be read",
        AWS_ACCESS_KEY_ID=user.access_key, AWS_SECRET_ACCESS_KEY=user.secret_key,
    )
    assert len(versions(s3, "unreadable")) == 2


def test_a_name_that_selects_nothing_is_reported(run, s3, bucket):
    s3.put_object(Bucket=bucket, Key="dir/a")
    run("diff", f"s3://{bucket}/typo", f"s3://{bucket}/other/", code=1, said="no objects found at")
    run("rm", "--versions", f"s3://{bucket}/dir", code=1, said="--recursive")
    run("locate", f"s3://{bucket}/dir", said=f"s3://{bucket}/dir/")
    run("mv", f"s3://{bucket}/dir/a", f"s3:/{bucket}/new/", code=2, said="two slashes")
    run("cp", f"s3://{bucket}-typo/key", ".", code=1, said="no such bucket")
    run("stat", f"s3://{bucket}/dir/a", code=1, said="secret key", AWS_SECRET_ACCESS_KEY="wrong")


def test_cat_and_diff_work_without_checksums(run, server, s3, bucket, tmp_path):
    write(tmp_path / "folder", {"key": b"text"})
    upload = {"Bucket": bucket, "Key": "key"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    etag = s3.upload_part(**upload, PartNumber=1, Body=b"text")["ETag"]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
    with other_store(server) as proxy:
        other = {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{proxy.server_port}"}
        assert run("cat", f"s3://{bucket}/key", **other) == "text"
        assert run("diff", "--checksum", "folder", f"s3://{bucket}", **other) == ""
        proxy.corrupts = True
        assert run("diff", "--checksum", "folder", f"s3://{bucket}", code=1, **other) == "! key\n"
        run("cat", f"s3://{bucket}/key", code=1, said="checksum mismatch", **other)


def test_mc_trusts_what_mc_trusts(tmp_path):
    certificate = issue(tmp_path / "certificates", "s3.example.com")
    server = SecureServer(tmp_path / "server", flags=["--certs-dir", str(certificate.parent)]).start()
    try:
        assert [mc(tmp_path, server, "ls", "store", MC_INSECURE=value) for value in ("false", "true")] == [1, 0]
        write(tmp_path / ".mc/certs/CAs", {"notes": b"no certificate", "store.crt": certificate.read_bytes()})
        assert mc(tmp_path, server, "ls", "store") == 0
    finally:
        server.stop()
