"""Locks, schedules, restores, forks, diffs and merges: typed as commands, and looked at through boto3."""

import json
import subprocess
import sys
from datetime import datetime

import pytest

from support.commands import Commands
from support.errors import code
from support.identities import Identity, allow, deny, policy
from support.snapshots import FIRST, LARGE, call, contents, fork_by_tag, read, spoil, write
from support.stonecrop import ACCESS_KEY, ROOT, SECRET_KEY, admin, body, wait_until
from support.terminal import typed

# A command asks one node only.
pytestmark = pytest.mark.first_answer


@pytest.mark.basic
@pytest.mark.on_cluster
def test_a_bucket_is_restored_and_that_is_undone(run, s3, bucket):
    spoiled = spoil(s3, bucket)
    assert "1 added, 2 replaced, 1 deleted" in run("restore", bucket, "--to", "good", "--dry-run")
    run("restore", bucket, "--to", "good", code=2, said="--yes")
    run("restore", bucket, "--to", "bad", "--yes", code=1, said="has no snapshot bad")
    run("restore", bucket, "--to", "2001-01-01 12:00", "--yes", code=1, said="from 2001-01-01 12:00:00 UTC or earlier")
    run("restore", bucket, "--undo", "--yes", code=1, said="from before a restore")
    assert contents(s3, bucket) == spoiled
    [good] = run.json("snapshot", "list", bucket)
    assert run.json("restore", bucket, "--to", good["taken"], "--yes")[0]["atomic"]
    assert contents(s3, bucket) == FIRST
    run("restore", f"s3://{bucket}", "--undo", "--yes")
    assert contents(s3, bucket) == spoiled


def test_a_time_and_a_recovery_prefer_a_snapshot_to_the_working_copy_of_an_inventory(server, run, s3, bucket):
    for name in ["inventory-202612181400", "metadata-inventory-0123456789abcdef0123", "inventory-0123456789ab"]:
        write(s3, bucket, {"key": name.encode()})
        expiry = "" if name == "inventory-202612181400" else "&expire=3600"
        assert call(server, "POST", f"{bucket}?stonecrop-snapshots&name={name}{expiry}")[0] == 200
    assert run.json("restore", bucket, "--to", "2100-01-01 00:00", "--dry-run")[-1]["to"] == "inventory-202612181400"
    run("rb", f"s3://{bucket}", "--with-objects", "--yes")
    run("fork", bucket, bucket, "--deleted")
    assert contents(s3, bucket) == {"key": b"inventory-202612181400"}


def test_no_snapshot_is_ended_unasked_on_a_terminal_or_by_a_dry_run(run, s3, bucket):
    spoiled, snapshot = spoil(s3, bucket), f"s3://{bucket}--at-good"
    for words in [("rb", snapshot), ("snapshot", "expire", bucket, "good", "1s")]:
        done = typed(run, b"n\n", *words)
        assert done.returncode == 1 and "permanently delete" in done.stderr.lower()
    assert run("rb", snapshot, "--dry-run") == f"would remove {snapshot}\n"
    run("rb", f"s3://{bucket}", "--dry-run", code=1, said="not empty")
    for flag in "--force", "--with-objects":
        assert [line["status"] for line in run.json("rb", f"s3://{bucket}", flag, "--dry-run")] == ["would"] * (len(spoiled) + 1)
    assert (contents(s3, bucket), contents(s3, f"{bucket}--at-good")) == (spoiled, FIRST)
    assert "until it is deleted" in run("snapshot", "list", bucket)
    run("rb", snapshot)


def test_a_terminal_is_asked_first(run, s3, bucket):
    spoiled = spoil(s3, bucket)
    for answer, status, expected in [(b"\n", 1, spoiled), (b"yes\n", 0, FIRST)]:
        done = typed(run, answer, "restore", bucket, "--to", f"{bucket}--at-good")
        assert "with 1 added, 2 replaced, 1 deleted?" in done.stderr
        assert (done.returncode, contents(s3, bucket)) == (status, expected)


def test_folders_and_keys_are_restored_alone(run, s3, bucket):
    spoil(s3, bucket)
    assert "end the prefix with a slash" in run("restore", f"{bucket}/a", "--to", "good", "--yes")
    assert "1 added, 1 replaced, 1 deleted" in run("restore", f"{bucket}/a/", "--to", "good", "--yes")
    assert contents(s3, bucket) == FIRST | {"b/ü &+": b"even"}
    run("restore", f"{bucket}/b/ü &+", "--to", "good", "--yes")
    assert contents(s3, bucket) == FIRST


def test_a_bucket_with_object_lock_keeps_all_its_versions(run, s3, bucket):
    locked = f"{bucket}-locked"
    s3.create_bucket(Bucket=locked, ObjectLockEnabledForBucket=True)
    spoil(s3, locked)
    held = s3.put_object(Bucket=locked, Key="held", Body=b"held", ObjectLockLegalHoldStatus="ON")["VersionId"]
    assert not run.json("restore", locked, "--to", "good", "--yes")[0]["atomic"]
    assert contents(s3, locked) == FIRST
    run("rb", f"s3://{locked}", "--with-objects", "--yes", code=1, said="object lock")
    run("fork", locked, f"{bucket}-fork")
    s3.delete_object(Bucket=f"{bucket}-fork", Key="held", VersionId=held)
    assert read(s3, locked, "held", VersionId=held) == b"held"


def test_a_restore_disables_lifecycle_rules_unless_they_are_kept(run, s3, bucket):
    rule = {"ID": "old", "Status": "Enabled", "Filter": {"Prefix": ""}, "Expiration": {"Days": 30}}
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})
    run("snapshot", "create", bucket, "--name", "good")
    for flags, status in [(["--keep-lifecycle"], "Enabled"), ([], "Disabled")]:
        assert ("disabled" in run("restore", bucket, "--to", "good", "--yes", *flags)) == (status == "Disabled")
        assert s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"] == [rule | {"Status": status}]


def test_a_diff_tells_what_has_changed(server, run, s3, bucket):
    spoil(s3, bucket)
    past = f"{bucket}--at-good"
    expected = [("deleted", "a/large"), ("added", "a/new"), ("replaced", "a/small"), ("replaced", "b/ü &+")]
    assert [(found["change"], found["key"]) for found in run.json("diff", "--changes", past, bucket, code=1)] == expected
    assert run("diff", "--changes", f"{past}/b", f"{bucket}/b", code=1) == "replaced  b/ü &+\n"
    assert run("diff", "--changes", past, past) == ""
    page = json.loads(call(server, "GET", f"{bucket}?stonecrop-diff&from={past}&max-keys=1&after=a%2Flarge")[1])
    assert ([found["key"] for found in page["changes"]], page["next"]) == (["a/new"], "a/new")
    s3.create_bucket(Bucket=f"{bucket}-other")
    run("diff", "--changes", past, f"{bucket}-other", code=1, said="not forks or snapshots of the same bucket")


def test_a_list_tells_what_each_snapshot_alone_holds(run, s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    write(s3, bucket, {"covered": LARGE})
    versions = {}
    for name, size in [("one", 50_000), ("two", 70_000)]:
        versions[name] = s3.put_object(Bucket=bucket, Key=name, Body=body(size))["VersionId"]
        run("snapshot", "create", bucket, "--name", name)
    write(s3, bucket, {"covered": None})
    for name, version in versions.items():
        s3.delete_object(Bucket=bucket, Key=name, VersionId=version)

    def listed():
        return [(found["name"], found["objects"], found["frees"]) for found in run.json("snapshot", "list", bucket)]

    assert listed() == [("one", 2, 0), ("two", 3, 70_000)]
    run("snapshot", "delete", bucket, "two", "--dry-run")
    run("snapshot", "delete", bucket, "one", "--yes")
    assert listed() == [("two", 3, 120_000)]


def test_nobody_deletes_a_locked_snapshot(run, s3, bucket):
    run("snapshot", "create", bucket, "--name", "safe", "--lock", "1d", "--yes")
    run("snapshot", "create", bucket)
    run("snapshot", "create", bucket)
    assert code(s3.delete_bucket, Bucket=f"{bucket}--at-safe") == "AccessDenied"
    run("snapshot", "delete", bucket, "safe", "--yes", code=1, said="locked")
    run("snapshot", "lock", bucket, "safe", "1h", "--yes", code=1, said="lock cannot be shortened")
    assert "locked until" in run("snapshot", "lock", bucket, "safe", "2d", "--yes")
    assert run.json("snapshot", "delete", bucket, "--older-than", "1d", "--yes") == []
    assert len(run.json("snapshot", "delete", bucket, "--older-than", "0s", "--yes")) == 2
    assert [found["name"] for found in run.json("snapshot", "list", bucket)] == ["safe"]
    run("rb", f"s3://{bucket}", "--with-objects", "--yes")
    [left] = run.json("snapshot", "list", bucket, "--deleted")
    assert code(s3.delete_bucket, Bucket=left["bucket"]) == "AccessDenied"


def test_a_thief_who_deletes_a_bucket_leaves_its_snapshots(server, run, s3, bucket):
    spoiled, arn = spoil(s3, bucket), f"arn:aws:s3:::{bucket}"
    run("snapshot", "create", bucket, "--name", "brief", "--expire", "1h")
    root = Identity(server, ACCESS_KEY, SECRET_KEY)
    thief = root.user(f"{bucket}-thief", allow("s3:*")).s3
    s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": [{"Key": "class", "Value": "secret"}]})
    s3.put_bucket_abac(Bucket=bucket, AbacStatus={"Status": "Enabled"})
    but_helper = {"StringNotEquals": {"aws:username": [f"{bucket}-helper", f"{bucket}-other"]}}
    thief.put_bucket_policy(Bucket=bucket, Policy=policy(deny("s3:GetObjectVersion", f"{arn}/*", Principal="*", Condition=but_helper)))
    write(thief, bucket, dict.fromkeys(spoiled))
    thief.delete_bucket(Bucket=bucket)
    assert not [found for found in s3.list_buckets()["Buckets"] if f"{bucket}_" in f"{found['Name']}_"]
    thief.create_bucket(Bucket=bucket)
    assert run.json("snapshot", "list", bucket) == []

    good, brief = run.json("snapshot", "list", bucket, "--deleted")
    deleted = good["bucket"].removesuffix("--at-good")
    assert f"s3://{deleted}:" in run("snapshot", "list", "--deleted")
    assert good["expires"] is None
    assert (datetime.fromisoformat(brief["expires"][:19]) - datetime.fromisoformat(brief["taken"][:19])).days == 7
    assert code(thief.delete_bucket, Bucket=good["bucket"]) == code(read, thief, good["bucket"], "a/small") == "AccessDenied"
    helper = root.user(f"{bucket}-helper", allow("*", [arn, f"{arn}/*"]), deny("s3:*", f"{arn}/b/*")).s3
    assert [code(read, helper, good["bucket"], key) for key in ("a/small", "b/same")] == [None, "AccessDenied"]
    other = root.user(f"{bucket}-other", allow("*"), deny("*", Condition={"StringEquals": {"aws:ResourceTag/class": "secret"}})).s3
    assert code(read, other, good["bucket"], "a/small") == "AccessDenied"
    assert code(s3.put_object, Bucket=deleted, Key="key") == "NoSuchBucket"

    assert admin(server.admin_port, "reclaim").returncode == 0
    run("fork", bucket, f"{bucket}-last", "--deleted")
    run("fork", bucket, f"{bucket}-good", "--deleted", "--at", "good")
    run("fork", bucket, f"{bucket}-none", "--deleted", "--at", "bad", code=1, said="has no snapshot bad")
    run("fork", f"{bucket}-good", "f2", code=1, said="The name of the fork is not a valid bucket name")
    assert "will be freed" in run("snapshot", "delete", deleted, "good", "brief", "--yes")
    assert s3.list_buckets(Prefix=deleted)["Buckets"] == []
    assert (contents(s3, f"{bucket}-last"), contents(s3, f"{bucket}-good")) == (spoiled, FIRST)


def test_the_default_schedule_is_for_buckets_that_say_nothing(make_server, tmp_path):
    own = make_server(flags=["--snapshots", "every:1s:1m", "--lifecycle-day", "2"]).start()
    s3, run = own.client(), Commands(tmp_path, own.endpoint)
    run("mb", "s3://empty", "s3://off", "s3://plain")
    run("snapshot", "schedule", "off", "off")
    run("fork", "plain", "fork")
    assert "every:1s:1m" in run("snapshot", "schedule", "plain")

    def is_kept(bucket):
        return any(found["objects"] for found in run.json("snapshot", "list", bucket))

    for bucket in ("fork", "off", "plain"):
        write(s3, bucket, {"key": b"new"})
    wait_until(lambda: is_kept("plain"), what="a snapshot by the default schedule")
    assert not is_kept("off") and not is_kept("fork")
    assert run.json("snapshot", "list", "empty") == []


def test_a_diff_shows_renames(run, s3, bucket):
    spoil(s3, bucket)
    assert run("diff", f"{bucket}--at-good/a/", f"{bucket}/a/", code=1) == "deleted   a/large\nadded     a/new\nreplaced  a/small\n"
    assert run("diff", "--renames", f"{bucket}--at-good/a/", f"{bucket}/a/", code=1) == "renamed   a/large -> a/new\nreplaced  a/small\n"


def test_own_usage_of_a_fork_leaves_out_what_it_has_inherited(run, s3, bucket):
    fork = f"{bucket}-fork"
    write(s3, bucket, {"kept": b"1", "tagged": b"22", "a/replaced": b"333", "a/deleted": b"4444"})
    run("fork", bucket, fork)
    write(s3, fork, {"a/replaced": bytes(10), "a/deleted": None, "new": bytes(100)})
    s3.put_object_tagging(Bucket=fork, Key="tagged", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    assert [(row["size"], row["objects"]) for row in run.json("du", "--own", "--depth", "1", fork)] == [(10, 1), (110, 2)]
    assert [row["size"] for row in run.json("du", "--own", f"{fork}/a")] == [10]
    run("du", "--own", bucket, code=1)


def test_a_schedule_takes_and_deletes_snapshots_and_others_expire(run, s3, bucket):
    def held():
        """What each snapshot has; `None` if one is deleted meanwhile."""
        try:
            return [read(s3, found["bucket"], "key") for found in run.json("snapshot", "list", bucket)]
        except s3.exceptions.NoSuchBucket:
            return None

    write(s3, bucket, {"key": b"0"})
    run("snapshot", "create", bucket, "--name", "brief", "--expire", "1s", "--lock", "2s", "--yes")
    write(s3, bucket, {"key": b"1"})
    run("snapshot", "schedule", bucket, "every:1s:2s")
    assert "every:1s:2s" in run("snapshot", "schedule", bucket)
    wait_until(lambda: held() == [b"1"], what="one expired, and one by the schedule")
    for content, expected in [(b"2", [b"1", b"2"]), (b"3", [b"2", b"3"])]:
        write(s3, bucket, {"key": content})
        wait_until(lambda expected=expected: held() == expected, what=f"snapshots of {expected}")
    run("snapshot", "schedule", bucket, "hourly:1", code=2, said="--yes")
    assert "has no schedule" in run("snapshot", "schedule", bucket, "off")
    name = run.json("snapshot", "list", bucket)[0]["name"]
    assert "until it is deleted" in run("snapshot", "expire", bucket, name, "--never")


@pytest.mark.on_cluster
def test_a_fork_goes_its_own_way_and_outlives_its_source(server, run, s3, bucket):
    spoiled, old, new = spoil(s3, bucket), f"{bucket}-old", f"{bucket}-new"
    run("fork", bucket, old, "--at", "good")
    fork_by_tag(s3, bucket, new)
    assert code(fork_by_tag, s3, bucket, old) == "BucketAlreadyExists"
    write(s3, new, {"a/new": None})
    assert contents(s3, bucket) == spoiled
    s3.delete_bucket(Bucket=f"{bucket}--at-good")
    run("rb", f"s3://{bucket}", f"s3://{new}", "--with-objects", "--yes")
    assert admin(server.admin_port, "reclaim").returncode == 0
    assert contents(s3, old) == FIRST
    run("rb", f"s3://{old}", "--force")
    assert code(s3.list_objects_v2, Bucket=f"{old}--at-forked") == "NoSuchBucket"


def test_what_is_encrypted_opens_in_a_fork_and_when_it_is_merged(run, s3, bucket):
    fork, rule = f"{bucket}-fork", {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    write(s3, bucket, FIRST)
    run("fork", bucket, fork)
    write(s3, fork, {"whole": LARGE})
    s3.put_object(Bucket=fork, Key="a/large", Body=b"more", WriteOffsetBytes=len(LARGE))
    upload = {"Bucket": fork, "Key": "parts", "UploadId": s3.create_multipart_upload(Bucket=fork, Key="parts")["UploadId"]}
    tag = s3.upload_part(**upload, PartNumber=1, Body=LARGE)["ETag"]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": tag}]})
    run("merge", fork, bucket)
    assert contents(s3, bucket) == contents(s3, fork) == FIRST | {"whole": LARGE, "parts": LARGE, "a/large": LARGE + b"more"}
    assert s3.head_object(Bucket=bucket, Key="whole")["ServerSideEncryption"] == "AES256"


def test_a_merge_stops_at_conflicts_until_a_side_wins(run, s3, bucket):
    fork = f"{bucket}-fork"
    write(s3, bucket, dict.fromkeys(["gone", "early", "late", "alike", "theirs"], b"base"))
    run("fork", bucket, fork)
    write(s3, fork, {"early": b"fork", "gone": None, "alike": b"both", "new": LARGE})
    write(s3, bucket, {"early": b"own", "late": b"own", "alike": b"both", "theirs": b"own"})
    write(s3, fork, {"late": b"fork"})
    before = contents(s3, bucket)
    assert "1 added, 0 replaced, 1 deleted, 2 conflicts" in run("merge", fork, bucket, "--dry-run")
    assert run("merge", fork, bucket, code=1, said="nothing was merged") == "conflict  early\nconflict  late\n"
    for side, early, late in [(fork, b"fork", b"fork"), ("target", b"own", b"own"), ("newest", b"own", b"fork")]:
        assert contents(s3, bucket) == before
        run("merge", fork, bucket, "--conflicts", side)
        assert contents(s3, bucket) == {"early": early, "late": late, "alike": b"both", "theirs": b"own", "new": LARGE}
        run("restore", bucket, "--undo", "--yes")
    run("merge", bucket, fork, code=1, said="Only a fork can be merged")


def test_wrong_requests_change_nothing(server, s3, bucket):
    spoiled = spoil(s3, bucket)
    wrong = [
        "restore&to=good", "restore&to=good&undo=u&prefx=a", "restore&to=good&undo=u&key=", "restore&to=good&undo=u&key=a&prefix=b",
        "restore&to=good&undo=u&keep-lifecycle=no", "snapshots&name=A", "snapshots&name=a--at-b", "snapshots&name=20300101t000000z",
        "snapshots&lock=-1", "lock&name=good&seconds=99999999999", "schedule&rules=often", "fork&to=x", "fork&to=one--at-two",
    ]
    assert {query: call(server, "POST", f"{bucket}?stonecrop-{query}")[0] for query in wrong} == dict.fromkeys(wrong, 400)
    assert call(server, "POST", f"{bucket}?stonecrop-restore&to=none&undo=u")[0] == 404
    assert call(server, "POST", f"{bucket}?stonecrop-restore&to=good&undo=good")[0] == 409
    assert call(server, "DELETE", f"{bucket}?stonecrop-schedule")[0] == 405
    assert call(server, "POST", f"{bucket}--at-good?stonecrop-remove")[0] == 405
    assert contents(s3, bucket) == spoiled


def test_all_of_s3_is_no_right_to_the_past_even_with_a_bucket_policy(server, s3, bucket):
    s3.create_bucket(Bucket=f"{bucket}--at-good")
    root = Identity(server, ACCESS_KEY, SECRET_KEY)
    writer = root.user(f"{bucket}-writer", allow("s3:*")).s3
    arn = root.iam.get_user(UserName=f"{bucket}-writer")["User"]["Arn"]
    writer.put_bucket_policy(Bucket=bucket, Policy=policy(allow("*", f"arn:aws:s3:::{bucket}", Principal={"AWS": arn})))
    assert code(writer.delete_bucket, Bucket=f"{bucket}--at-good") == "AccessDenied"
    assert code(fork_by_tag, writer, bucket, f"{bucket}-fork") == "AccessDenied"
    key = root.iam.create_access_key(UserName=f"{bucket}-writer")["AccessKey"]
    credentials = (key["AccessKeyId"], key["SecretAccessKey"])
    assert call(server, "GET", f"{bucket}?stonecrop-snapshots", credentials)[0] == 200
    for name in ["snapshots", "lock", "expiry", "schedule", "restore", "fork", "merge", "remove"]:
        assert call(server, "POST", f"{bucket}?stonecrop-{name}", credentials)[0] == 403, name


def test_only_who_may_read_everything_may_fork(server, bucket):
    root, arn = Identity(server, ACCESS_KEY, SECRET_KEY), f"arn:aws:s3:::{bucket}"
    forking, reading = allow(["stonecrop:ForkBucket", "s3:CreateBucket", "s3:TagResource"]), allow("s3:Get*", f"{arn}/*")
    tagged = {"StringEquals": {"s3:ExistingObjectTag/secret": "yes"}}
    cases = [
        ([reading, deny("s3:*", f"{arn}-other/*"), deny("s3:*", Condition={"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}})], None),
        ([allow("s3:Get*", f"{arn}/public/*")], "AccessDenied"),
        ([allow("s3:Get*", f"{arn}/?")], "AccessDenied"),
        ([reading, deny("s3:GetObject", f"{arn}/secret/*")], "AccessDenied"),
        ([reading, deny("s3:Get*", Condition=tagged)], "AccessDenied"),
        ([{"Effect": "Allow", "Action": "s3:Get*", "NotResource": f"{arn}/secret"}], "AccessDenied"),
    ]
    for number, (statements, expected) in enumerate(cases):
        user = root.user(f"{bucket}-{number}", forking, *statements).s3
        assert code(fork_by_tag, user, bucket, f"{bucket}-fork{number}") == expected, statements


def test_a_copy_shares_the_shards_of_its_source_until_both_are_gone(make_server):
    own = make_server().start()
    s3 = own.client()
    for name in ("one", "two"):
        s3.create_bucket(Bucket=name)
    tag = s3.put_object(Bucket="one", Key="key", Body=LARGE, Metadata={"color": "red"}, Tagging="a=b")["ETag"]
    assert s3.copy_object(Bucket="two", Key="key", CopySource="one/key")["CopyObjectResult"]["ETag"] == tag
    s3.copy_object(Bucket="one", Key="key", CopySource="one/key", MetadataDirective="REPLACE", Metadata={"color": "blue"})
    assert [s3.head_object(Bucket=name, Key="key")["Metadata"]["color"] for name in ("one", "two")] == ["blue", "red"]
    assert s3.get_object_tagging(Bucket="two", Key="key")["TagSet"] == [{"Key": "a", "Value": "b"}]
    own.stop()
    assert json.loads(own.fsck("--json").stdout)["segments"] == 1
    s3 = own.start().client()
    for name, freed in [("one", 0), ("two", 1)]:
        assert read(s3, name, "key") == LARGE
        s3.delete_object(Bucket=name, Key="key")
        assert json.loads(admin(own.admin_port, "reclaim", "--json").stdout) == {"writes": freed}


def test_copied_parts_and_copies_of_multipart_objects_share_shards_too(make_server):
    own = make_server().start()
    s3, piece = own.client(), body(5 << 20)
    s3.create_bucket(Bucket="one")
    s3.put_object(Bucket="one", Key="piece", Body=piece, ChecksumAlgorithm="CRC32")
    upload = {"Bucket": "one", "Key": "twice"}
    upload["UploadId"] = s3.create_multipart_upload(**upload, ChecksumAlgorithm="CRC32", ChecksumType="FULL_OBJECT")["UploadId"]
    parts = []
    for number, more in [(1, {}), (2, {"CopySourceRange": f"bytes=0-{len(piece) - 1}"})]:
        part = s3.upload_part_copy(**upload, PartNumber=number, CopySource="one/piece", **more)["CopyPartResult"]
        parts.append({"PartNumber": number, "ETag": part["ETag"], "ChecksumCRC32": part["ChecksumCRC32"]})
    tag = s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})["ETag"]
    assert s3.copy_object(Bucket="one", Key="copy", CopySource="one/twice")["CopyObjectResult"]["ETag"] == tag
    write(s3, "one", {"piece": None, "twice": None})
    assert json.loads(admin(own.admin_port, "reclaim", "--json").stdout) == {"writes": 0}
    assert contents(s3, "one") == {"copy": piece * 2}
    own.stop()
    checked = own.fsck("--json")
    assert (checked.returncode, json.loads(checked.stdout)["segments"]) == (0, 1)


def test_the_demo_ends_with_empty_disks():
    done = subprocess.run([sys.executable, ROOT / "scripts/tools/demo-time", "--objects", "8"], capture_output=True, text=True, timeout=600)
    assert done.returncode == 0, done.stdout + done.stderr


def test_a_cleanup_by_age_keeps_the_versions_that_a_restore_has_removed(run, s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    run("snapshot", "create", bucket, "--name", "empty")
    write(s3, bucket, {"report": b"newer"})
    assert "keeps the removed versions until you delete it" in run("restore", bucket, "--to", "empty", "--yes")
    run("snapshot", "delete", bucket, "--older-than", "0s", "--yes", said="keeping before-restore-")
    [undo] = run.json("snapshot", "list", bucket)
    assert undo["expires"] is None and read(s3, undo["bucket"], "report") == b"newer"
    run("snapshot", "delete", bucket, undo["name"], "--yes")

    run("fork", bucket, f"{bucket}-fork")
    run("snapshot", "delete", f"{bucket}-fork", "--older-than", "0s", "--yes", said="keeping forked")
