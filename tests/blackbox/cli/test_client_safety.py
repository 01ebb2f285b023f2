"""The client checks before it deletes, verifies what it copies, and closes a bucket when it says so."""

import hashlib
import json
import os
import subprocess

import pytest
import urllib3
from boto3.s3.transfer import TransferConfig

from support.client_files import write
from support.commands import Commands
from support.http_mock import Handler, Mock
from support.migration import shadow
from support.other_store import other_store
from support.stonecrop import ACCESS_KEY, SECRET_KEY, binary, body, wait_until

pytestmark = [pytest.mark.first_answer, pytest.mark.one_process]
MIB = 1 << 20
HTTP = urllib3.PoolManager(retries=False)


def keys(s3, bucket):
    return [entry["Key"] for entry in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]


@pytest.mark.parametrize("command", ["sync --delete", "mirror --remove"])
def test_an_empty_source_and_too_many_deletions_are_refused(run, s3, bucket, tmp_path, command):
    command, copy = command.split(), tmp_path / "copy"
    write(copy, {"one": b"1", "two": b"2"})
    run(*command, f"s3://{bucket}/mistyped", "copy", code=1, said="--allow-empty-source")
    s3.put_object(Bucket=bucket, Key="left-out")
    run(*command, "--exclude", "left-out", f"s3://{bucket}", "copy", code=1, said="--allow-empty-source")
    run(*command, "--max-delete", "1", f"s3://{bucket}", "copy", code=1, said="2 files")
    assert sorted(os.listdir(copy)) == ["left-out", "one", "two"]
    run(*command, "--max-delete", "2", f"s3://{bucket}", "copy")
    run(command[0], "--max-delete", "2", f"s3://{bucket}", "copy", code=2)
    assert os.listdir(copy) == ["left-out"]
    (tmp_path / "unmounted").mkdir()
    run(*command, "unmounted", f"s3://{bucket}", code=1)
    assert keys(s3, bucket) == ["left-out"]
    run(*command, "--allow-empty-source", "unmounted", f"s3://{bucket}")
    assert keys(s3, bucket) == []


def test_a_renamed_file_that_cannot_be_copied_keeps_its_old_name(run, s3, bucket, tmp_path):
    write(tmp_path / "folder", {"new-name": b"only copy"})
    too_long = "p" * 1016
    s3.put_object(Bucket=bucket, Key=f"{too_long}/old", Body=b"only copy")
    run("sync", "--delete", "folder", f"s3://{bucket}/{too_long}", code=1, said="nothing is deleted")
    assert f"{too_long}/old" in keys(s3, bucket)


def test_mc_matches_an_exclude_against_the_whole_path(server, s3, bucket, tmp_path):
    (tmp_path / "mc").symlink_to(binary().resolve())
    write(tmp_path / "site", {name: b"text" for name in ("index.html", ".git/config", "app/__pycache__/a.pyc", "app/.env")})
    s3.put_object(Bucket=bucket, Key="uploads-2026/photo")
    excludes = [f"--exclude={pattern}" for pattern in (".*", "*pycache*", "uploads*")]
    alias = {"HOME": tmp_path, "MC_HOST_store": f"http://{ACCESS_KEY}:{SECRET_KEY}@{server.host}"}
    subprocess.run(["./mc", "mirror", "--remove", *excludes, "site", f"store/{bucket}"], cwd=tmp_path, env=alias, check=True)
    assert keys(s3, bucket) == ["app/.env", "index.html", "uploads-2026/photo"]


def test_an_overwrite_within_the_same_second_is_copied(run, s3, bucket, tmp_path):
    file = tmp_path / "copy/key"
    for number in range(8):
        s3.put_object(Bucket=bucket, Key="key", Body=str(number))
        run("sync", f"s3://{bucket}", "copy")
        assert file.read_text() == str(number)

    def is_settled():
        assert run.json("sync", f"s3://{bucket}", "copy")[-1]["copied"] == 0
        return file.stat().st_mtime == s3.head_object(Bucket=bucket, Key="key")["LastModified"].timestamp()

    wait_until(is_settled, what="the date of the object on its file")


def test_rb_force_deletes_nothing_from_a_bucket_that_it_cannot_remove(old, new, old_bucket, tmp_path):
    run, s3 = Commands(tmp_path, new.endpoint), new.client()
    shadow(new, old_bucket, "--from", f"{old.endpoint}/{old_bucket}", "--paused")
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    s3.put_object(Bucket="locked", Key="on-hold", ObjectLockLegalHoldStatus="ON")
    for bucket in (old_bucket, "locked"):
        s3.put_object(Bucket=bucket, Key="free")
        run("rb", "--force", f"s3://{bucket}", code=1)
        assert "free" in keys(s3, bucket)
    s3.put_object_legal_hold(Bucket="locked", Key="on-hold", LegalHold={"Status": "OFF"})
    run("rb", "--force", "s3://locked")


def test_public_none_closes_a_bucket_whatever_opened_it(run, server, s3, bucket):
    def anonymous():
        requests = [("GET", "?list-type=2"), ("GET", "/a/key"), ("PUT", "/a/new")]
        return [HTTP.request(method, f"{server.endpoint}/{bucket}{path}").status for method, path in requests]

    def put_policy(**more):
        statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:*Object", "Resource": f"arn:aws:s3:::{bucket}/*"}
        s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": statement | more}))

    s3.delete_public_access_block(Bucket=bucket)
    s3.put_object(Bucket=bucket, Key="a/key", ACL="public-read")
    s3.put_bucket_acl(Bucket=bucket, ACL="public-read")
    assert "acl:READ" in run("public", f"s3://{bucket}")
    put_policy()
    run("public", f"s3://{bucket}/a/", "none", code=1, said="still public")
    assert anonymous() == [200] * 3
    assert "is private" in run("public", f"s3://{bucket}", "none", said="removed from the bucket policy")
    assert anonymous() == [403] * 3
    put_policy(Condition={"StringLike": {"aws:UserAgent": "*"}})
    run("public", f"s3://{bucket}", "none", code=1, said="aws:UserAgent")


@pytest.mark.parametrize(("size", "part_size"), [(17, 32), (17, 6), (7, 5)])
def test_a_copy_is_verified_by_its_etag_where_the_source_has_no_checksum(run, server, s3, bucket, tmp_path, size, part_size):
    content = body(size * MIB)
    (tmp_path / "original").write_bytes(content)
    parts = TransferConfig(multipart_threshold=part_size * MIB, multipart_chunksize=part_size * MIB)
    s3.upload_file(tmp_path / "original", bucket, "large", Config=parts)
    # Without the proxy, an upload in parts has a composite checksum.
    run("cp", f"s3://{bucket}/large", "direct")
    with other_store(server) as proxy:
        alias = f"http://{ACCESS_KEY}:{SECRET_KEY}@127.0.0.1:{proxy.server_port}"
        for proxy.corrupts in (True, False):
            for target in ("file", f"s3://{bucket}/copy"):
                said = "checksum mismatch" if proxy.corrupts else ""
                run("cp", f"other/{bucket}/large", target, code=int(proxy.corrupts), said=said, MC_HOST_other=alias)
            assert (tmp_path / "file").exists() == ("copy" in keys(s3, bucket)) == (not proxy.corrupts)
    assert hashlib.md5((tmp_path / "file").read_bytes()).digest() == hashlib.md5(content).digest()


class VanishingBucket(Handler):
    """Lists one deleted bucket once. Its last snapshot has expired before the next request."""

    def do_GET(self):
        buckets = "".join(f"<Bucket><Name>{self.server.names.pop()}</Name></Bucket>" for _ in list(self.server.names))
        is_listing = self.path.startswith("/?")
        listing = f"<ListAllMyBucketsResult><Buckets>{buckets}</Buckets></ListAllMyBucketsResult>"
        self.reply(200 if is_listing else 404, (listing if is_listing else "<Error><Code>NoSuchBucket</Code></Error>").encode())


def test_a_deleted_bucket_may_vanish_while_the_snapshots_are_listed(tmp_path):
    with Mock(VanishingBucket, names=["deleted_photos_7"]) as mock:
        assert Commands(tmp_path, mock.url).json("snapshot", "list", "--deleted") == []
