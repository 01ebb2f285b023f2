"""Restores and merges obey denials, check before they change anything, can be undone, and advance the merge base."""

import json
import shlex
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlencode

import pytest

from support.commands import Commands
from support.errors import code
from support.identities import Identity, allow
from support.snapshots import ask, call, contents, forbid, snapshot_names, write
from support.stonecrop import ACCESS_KEY, SECRET_KEY, admin

pytestmark = [pytest.mark.first_answer, pytest.mark.one_process]


def set_quota(server, bucket, *limits):
    assert admin(server.admin_port, "bucket", "quota", bucket, *limits).returncode == 0


@pytest.mark.parametrize(("action", "changed"), [("s3:PutObject", b"new"), ("s3:DeleteObject", None)])
def test_merges_and_restores_obey_a_deny(server, run, s3, bucket, action, changed):
    fork, before = f"{bucket}-fork", {"a/free": b"old", "b/guarded": b"old"}
    write(s3, bucket, before)
    run("fork", bucket, fork)
    write(s3, fork, {"a/free": b"new", "b/guarded": changed})
    run("merge", fork, bucket)
    run("snapshot", "create", bucket, "--name", "merged")
    run("restore", bucket, "--undo", "--yes")
    forbid(s3, bucket, action, "/b/*")
    for words in [("merge", fork, bucket), *[("restore", place, "--to", "merged", "--yes") for place in (bucket, f"{bucket}/b/")]]:
        run(*words, code=1, said=f'{action} on "arn:aws:s3:::{bucket}/b/guarded"')
    for query in [f"merge=&from={fork}", "restore=&to=merged"]:
        assert call(server, "POST", f"{bucket}?stonecrop-{query}&undo=unchecked")[0] == 403
    if changed is None:
        run("rb", f"s3://{bucket}", "--with-objects", "--yes", code=1, said="a policy may deny you the deletion")
    assert contents(s3, bucket) == before
    run("restore", f"{bucket}/a/", "--to", "merged", "--yes")
    assert contents(s3, bucket) == before | {"a/free": b"new"}


def test_a_deny_of_unencrypted_objects_judges_each_merged_object(run, s3, bucket):
    fork = f"{bucket}-fork"
    run("fork", bucket, fork)
    forbid(s3, bucket, "s3:PutObject", "/*", Condition={"StringNotEquals": {"s3:x-amz-server-side-encryption": "AES256"}})
    write(s3, fork, {"encrypted": b"1"}, ServerSideEncryption="AES256")
    run("merge", fork, bucket)
    write(s3, fork, {"plain": b"2"})
    run("merge", fork, bucket, code=1, said=f"{bucket}/plain")
    assert contents(s3, bucket) == {"encrypted": b"1"}


def test_a_deny_of_other_acls_and_storage_classes_admits_a_merge(run, s3, bucket):
    fork = f"{bucket}-fork"
    run("fork", bucket, fork)
    for name, value in [("acl", "private"), ("acl", "bucket-owner-full-control"), ("storage-class", "STANDARD")]:
        forbid(s3, bucket, "s3:PutObject", "/*", Condition={"StringNotEquals": {f"s3:x-amz-{name}": value}})
        write(s3, fork, {value: b"1"})
        run("merge", fork, bucket)
    assert contents(s3, bucket) == contents(s3, fork)


@pytest.mark.parametrize("names_version", [False, True])
def test_a_restore_removes_no_version_that_a_deny_protects(run, s3, bucket, names_version):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    write(s3, bucket, {"key": b"old"})
    run("snapshot", "create", bucket, "--name", "good")
    version = s3.put_object(Bucket=bucket, Key="key", Body=b"new")["VersionId"]
    condition = {"Condition": {"StringEquals": {"s3:VersionId": version}}} if names_version else {}
    forbid(s3, bucket, "s3:DeleteObjectVersion", "/*", **condition)
    assert not run.json("restore", bucket, "--to", "good", "--yes")[0]["atomic"]
    assert contents(s3, bucket) == {"key": b"old"}
    assert s3.get_object(Bucket=bucket, Key="key", VersionId=version)["Body"].read() == b"new"


def test_a_dry_run_needs_no_right_to_restore(server, run, s3, bucket):
    s3.create_bucket(Bucket=f"{bucket}--at-empty")
    write(s3, bucket, {"key": b"1"})
    user = Identity(server, ACCESS_KEY, SECRET_KEY).user(f"{bucket}-user", allow("s3:ListBucketVersions"))
    keys = {"AWS_ACCESS_KEY_ID": user.access_key, "AWS_SECRET_ACCESS_KEY": user.secret_key}
    assert "1 deleted" in run("restore", bucket, "--to", "empty", "--dry-run", said="would be rejected", **keys)


def test_a_deny_on_a_bucket_covers_its_feed_and_digest(server, run, s3, bucket):
    user = Identity(server, ACCESS_KEY, SECRET_KEY).user(f"{bucket}-user", allow("*"))
    keys = {"AWS_ACCESS_KEY_ID": user.access_key, "AWS_SECRET_ACCESS_KEY": user.secret_key}
    for number, (actions, resources, codes) in enumerate([
        ("s3:PutObject", ["/*"], [0, 0, 0]),
        ("s3:*", ["", "/*"], [1, 1, 1]),
        ("s3:ListBucket", [""], [1, 1, 1]),
        ("s3:GetObject", ["/*"], [0, 1, 1]),
    ]):
        forbid(s3, bucket, actions, *resources)
        for words, expected in zip([("changes", bucket), ("digest", bucket), ("fork", bucket, f"{bucket}-{number}")], codes, strict=True):
            run(*words, code=expected, **keys)
    s3.delete_bucket_policy(Bucket=bucket)


def test_a_quota_refuses_before_anything_is_deleted_and_admits_what_fits(server, run, s3, bucket):
    old, new = ({f"d/{name}{number}": name.encode() * 100 for number in range(4)} for name in "az")
    write(s3, bucket, old)
    run("snapshot", "create", bucket, "--name", "old")
    write(s3, bucket, dict.fromkeys(old) | new)
    fork = f"{bucket}-fork"
    run("fork", bucket, fork)
    write(s3, fork, dict.fromkeys(new) | old)
    for limits, excess in [(["--bytes", "399"], "1 bytes"), (["--objects", "2"], "2 objects")]:
        set_quota(server, bucket, *limits)
        run("restore", f"{bucket}/d/", "--to", "old", "--yes", code=1, said=excess)
        run("merge", fork, bucket, "--conflicts", "source", code=1, said=excess)
        assert (contents(s3, bucket), snapshot_names(server, bucket)) == (new, ["old"])
    set_quota(server, bucket, "--bytes", "400", "--objects", "4")
    for words in [("restore", f"{bucket}/d/", "--to", "old", "--yes"), ("merge", fork, bucket)]:
        run(*words)
        assert contents(s3, bucket) == old
        run("restore", f"{bucket}/d/", "--undo", "--yes")
        assert contents(s3, bucket) == new


def test_a_dry_run_adds_up_the_quota_over_its_pages(server, s3, bucket):
    write(s3, bucket, {"a": bytes(10), "b": bytes(10)})
    s3.create_bucket(Bucket=f"{bucket}--at-old")
    write(s3, bucket, {"a": None, "b": None})
    set_quota(server, bucket, "--bytes", "15")
    trial = {"to": "old", "dry-run": "", "max-keys": 1}
    first = ask(server, "POST", bucket, "restore", trial)
    second = urlencode(trial | {"after": first["next"], "checked": first["checked"]})
    status, answer = call(server, "POST", f"{bucket}?stonecrop-restore=&{second}")
    assert status == 400 and b"5 bytes" in answer


@pytest.mark.nightly
def test_commands_check_all_pages_before_the_first_one_deletes(server, run, s3, bucket):
    write(s3, bucket, {"d/z": bytes(100)})
    s3.create_bucket(Bucket=f"{bucket}--at-old")
    write(s3, bucket, {"d/z": None})
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda number: s3.put_object(Bucket=bucket, Key=f"d/{number}", ServerSideEncryption="AES256"), range(1100)))
    set_quota(server, bucket, "--bytes", "50")
    run("restore", f"{bucket}/d/", "--to", "old", "--yes", code=1, said="50 bytes")
    assert snapshot_names(server, bucket) == ["old"]
    s3.create_bucket(Bucket=f"{bucket}--at-full")
    write(s3, bucket, {"d/5": None, "d/999": None})
    usage = {row["bucket"]: row["versions"] for row in run.json("key", "usage") if row["bucket"].split("--at-")[0] == bucket}
    assert usage == {bucket: 1098, f"{bucket}--at-full": 1100}


def test_undo_returns_to_the_state_before_the_first_attempt(server, run, s3, bucket):
    old, new = dict.fromkeys(["d/a", "d/b", "d/c"], b"old"), dict.fromkeys(["d/a", "d/b", "d/c"], b"new")
    write(s3, bucket, old)
    run("snapshot", "create", bucket, "--name", "old")
    write(s3, bucket, new)
    ask(server, "POST", bucket, "restore", {"to": "old", "prefix": "d/", "max-keys": 1, "undo": "first"})
    write(s3, bucket, {"d/between": b"between"})
    run("fork", bucket, f"{bucket}-fork")
    run("merge", f"{bucket}-fork", bucket)
    assert run.json("restore", f"{bucket}/d/", "--to", "old", "--yes")[0]["undo"] == "first"
    assert contents(s3, bucket) == old
    assert contents(s3, f"{bucket}--at-{snapshot_names(server, bucket)[-1]}")["d/between"] == b"between"
    # The undo is interrupted too.
    ask(server, "POST", bucket, "restore", {"to": "first", "prefix": "d/", "max-keys": 1, "undo": "third"})
    run("restore", f"{bucket}/d/", "--undo", "--yes")
    assert contents(s3, bucket) == new
    # The client of an atomic restore cannot know whether a lost request has arrived.
    write(s3, bucket, {"later": b"later"})
    for _ in range(2):
        run("restore", bucket, "--to", "old", "--yes")
    run("restore", bucket, "--undo", "--yes")
    assert contents(s3, bucket) == new | {"later": b"later"}


def test_a_second_merge_copies_only_what_has_changed_since_the_first(server, run, s3, bucket):
    fork = f"{bucket}-fork"
    write(s3, bucket, {"config": b"old"})
    run("fork", bucket, fork)
    write(s3, fork, dict.fromkeys(["config", "customer", "scratch"], b"new"))
    run("snapshot", "create", fork, "--name", "early")
    run("merge", fork, bucket)
    write(s3, bucket, {"customer": None})
    write(s3, fork, {"config": b"old", "scratch": None})
    for source in [fork, fork, f"{fork}--at-early"]:
        run("merge", source, bucket)
        assert contents(s3, bucket) == {"config": b"old"}
    run("fork", bucket, f"{bucket}-copy")
    run("merge", fork, f"{bucket}-copy")
    assert contents(s3, f"{bucket}-copy") == {"config": b"old"}
    taken = snapshot_names(server, fork)
    run("rb", f"s3://{bucket}-copy", "--with-objects", "--yes")
    assert snapshot_names(server, fork) == taken[:-1]
    for name in snapshot_names(server, bucket):
        s3.delete_bucket(Bucket=f"{bucket}--at-{name}")
    run("merge", fork, bucket)
    forked, _, base = snapshot_names(server, fork)
    assert forked == "forked"
    s3.delete_bucket(Bucket=f"{fork}--at-{base}")
    assert run("merge", fork, bucket, code=1) == "conflict  customer\n"
    run("merge", fork, bucket, "--conflicts", "target")
    run("merge", fork, bucket)
    assert contents(s3, bucket) == {"config": b"old"}
    s3.delete_bucket(Bucket=f"{fork}--at-early")
    run("rb", f"s3://{fork}", "--with-objects", "--yes")
    assert s3.list_buckets(Prefix=f"deleted_{fork}_")["Buckets"] == []


def test_a_retired_key_is_reported_and_replaces_no_readable_object(make_server, tmp_path):
    key_file = tmp_path / "keys.toml"
    own = make_server(flags=["--key-file", str(key_file)])
    run = Commands(tmp_path, own.endpoint)
    for name in "old", "new":
        run("key", "create", name, "--key-file", str(key_file))
    s3, old = own.start().client(), {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "old"}
    s3.create_bucket(Bucket="docs")
    write(s3, "docs", {"d/key": b"secret"}, **old)
    write(s3, "docs", {"own": b"own"}, ServerSideEncryption="AES256")
    run("snapshot", "create", "docs", "--name", "monday")
    run("fork", "docs", "staging")
    write(s3, "staging", {"d/other": b"other"}, **old)
    s3.create_multipart_upload(Bucket="staging", Key="upload", **old)
    s3.update_object_encryption(Bucket="docs", Key="d/key", ObjectEncryption={"SSEKMS": {"KMSKeyArn": "arn:aws:kms:us-east-1:123456789012:key/new"}})
    write(s3, "docs", {"d/added": b"added"})
    before = contents(s3, "docs")
    needing = [("docs--at-monday", "snapshot", 1), ("staging", "fork", 3), ("staging--at-forked", "snapshot", 1)]

    def told(rows, count):
        return [(row["bucket"], row["kind"], row[count]) for row in rows]

    usage = run.json("key", "usage", "old")
    assert told(usage, "versions") == needing and not any(row["unreadable"] for row in usage)
    assert told(run.json("key", "usage", "new"), "versions") == [("docs", "bucket", 1)]
    user = Identity(own, ACCESS_KEY, SECRET_KEY).user("user", allow("*"))
    assert call(own, "GET", "?stonecrop-keys=", (user.access_key, user.secret_key))[0] == 403
    own.stop()
    assert own.fsck("--key-file", str(key_file)).returncode == 0

    key_file.write_text("".join(line for line in key_file.read_text().splitlines(keepends=True) if not line.startswith('"old"')))
    checked = own.fsck("--key-file", str(key_file), "--json")
    assert checked.returncode == 1 and told(json.loads(checked.stdout)["missing_keys"], "unreadable") == needing
    checked = own.fsck()
    assert checked.returncode == 0 and "the key old is required but was not checked" in checked.stdout
    s3 = own.start().client()
    assert told(run.json("key", "usage", "old"), "unreadable") == needing
    for words in [("merge", "staging", "docs"), *[("restore", place, "--to", "monday", "--yes") for place in ("docs", "docs/d/")]]:
        run(*words, code=1, said="missing these encryption keys: old")
    assert call(own, "POST", "docs?stonecrop-restore=&to=monday&undo=unchecked")[0] == 400
    assert contents(s3, "docs") == before
    run("restore", "docs", "--to", "monday", "--yes", "--allow-unreadable")
    assert code(s3.get_object, Bucket="docs", Key="d/key") == "KMS.NotFoundException"
    run("restore", "docs", "--undo", "--yes")
    assert contents(s3, "docs") == before
    run("restore", "docs", "--undo", "--yes", code=1, said="missing these encryption keys: old")

    own.stop()
    (own.disks[0] / "encryption-key.toml").unlink()
    checked = own.fsck()
    assert checked.returncode == 1 and "the key (master) is missing: 1 version in the bucket docs" in checked.stdout


def test_the_advice_after_the_merge_of_a_prefix_reverts_only_that_prefix(run, s3, bucket):
    fork = f"{bucket}-fork"
    run("fork", bucket, fork)
    write(s3, fork, {"it's new/a": b"merged", "report-1": b"merged"})
    advice = run("merge", fork, bucket, "--prefix", "it's new/").split("days: stonecrop")[1]
    assert "restore each merged table or key" in run("merge", fork, bucket, "--prefix", "report-")
    run(*shlex.split(advice), "--yes")
    assert contents(s3, bucket) == {"report-1": b"merged"}
