"""`locate`, `backup locate` and the warning of `rm --versions`: the places that still hold the data of a key."""

import pytest

from support.identities import Identity, allow
from support.snapshots import write
from support.stonecrop import ACCESS_KEY, SECRET_KEY
from support.two_sites import add_site, commands


@pytest.fixture
def run(new, tmp_path):
    run = commands(tmp_path / "user", new.endpoint)
    run.environment["STONECROP_BACKUP_KEY_FILE"] = "vault.key"
    return run


@pytest.fixture
def s3(new):
    return new.client()


def places(run, name, **options):
    return {(line["kind"], line["bucket"], line["count"]) for line in run.json("locate", name, **options) if "count" in line}


def warning_of_rm(run, *words):
    process = run.start("rm", "--versions", *words)
    warning = process.communicate(timeout=240)[1].decode()
    assert process.returncode == 0, warning
    return warning


def test_versions_uploads_snapshots_and_forks_are_found_also_after_the_bucket_is_deleted(run, s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    run("snapshot", "create", bucket, "--name", "before")
    for content in (b"first", b"second", None):
        write(s3, bucket, {"people/ann ü": content, "people/ann ü.bak": b"another key"})
    run("snapshot", "create", bucket, "--name", "after")
    fork, unrelated = f"{bucket}-fork", f"{bucket}-unrelated"
    run("fork", bucket, fork)
    s3.create_bucket(Bucket=unrelated)
    write(s3, unrelated, {"people/ann ü": b"other data"})
    upload = s3.create_multipart_upload(Bucket=bucket, Key="people/ann ü")
    elsewhere = {("fork", fork, 2), ("snapshot", f"{fork}--at-forked", 2)}
    own = {("bucket", bucket, 2), ("uploads", bucket, 1), ("snapshot", f"{bucket}--at-after", 2)}
    assert places(run, f"s3://{bucket}/people/ann ü") == own | elsewhere
    assert ("bucket", bucket, 5) in places(run, f"{bucket}/people/")

    s3.abort_multipart_upload(Bucket=bucket, Key="people/ann ü", UploadId=upload["UploadId"])
    assert f"data remains in the snapshot {bucket}--at-after: 2 versions" in warning_of_rm(run, f"s3://{bucket}/people/ann ü")
    run("rb", "--with-objects", "--yes", f"s3://{bucket}")
    [(kind, name, count)] = places(run, f"{bucket}/people/ann ü") - elsewhere
    assert (kind, count) == ("snapshot", 2) and name.startswith(f"deleted_{bucket}_") and name.endswith("--at-after")
    run("locate", f"{bucket}-mistyped/key", code=1, said=f"{bucket}-mistyped")


def test_rm_warns_only_of_what_it_has_deleted(run, s3, bucket):
    write(s3, bucket, {"d/old.txt": b"in the snapshot"})
    run("snapshot", "create", bucket, "--name", "monday")
    write(s3, bucket, {"d/new.txt": b"only here", "d/new.log": b"only here"})
    assert warning_of_rm(run, f"s3://{bucket}/d/new.txt") == ""
    assert warning_of_rm(run, "--recursive", "--exclude", "*.txt", f"s3://{bucket}/d") == ""
    assert f"{bucket}--at-monday" in warning_of_rm(run, "--recursive", f"s3://{bucket}/d")


def test_backups_and_replicas_are_named_and_a_repository_is_searched(run, s3, bucket, old):
    run("backup", "init", "vault")
    for change in ({"a": b"1", "d/secret": b"2", "z": b"3"}, {"a": b"4"}, {"d/secret": None}):
        write(s3, bucket, change)
        run("backup", "run", "vault", bucket)
    run("rm", "--versions", f"s3://{bucket}/d/secret", code=1, said="may remain in a backup")
    for name in ("d/secret", "d/"):
        assert [line["point"] for line in run.json("backup", "locate", "vault", f"{bucket}/{name}")[:-1]] == [1, 2]
    assert "found in 0 restore points" in run("backup", "locate", "vault", f"{bucket}/d")
    run("backup", "locate", "vault", "mistyped/key", code=1, said="no restore point contains a bucket")

    add_site(run, "other", old.endpoint)
    run("replicate", bucket, "other")
    assert {"bucket", "pinned-snapshot", "replica", "external-copy"} == {line.get("kind") for line in run.json("locate", f"{bucket}/a")[:-1]}


def test_a_search_that_is_not_permitted_everywhere_fails(run, new, s3, bucket):
    write(s3, bucket, {"key": b"data"})
    user = Identity(new, ACCESS_KEY, SECRET_KEY).user("auditor", allow(["s3:ListBucket*", "s3:Get*"]))
    keys = {"AWS_ACCESS_KEY_ID": user.access_key, "AWS_SECRET_ACCESS_KEY": user.secret_key}
    found = run("locate", f"{bucket}/key", code=1, said="the forks of the bucket cannot be listed", **keys)
    assert f"the bucket {bucket}: 1 version" in found
