"""Two servers that both take writes to a bucket: typed as commands, and looked at through boto3 on both sides."""

import datetime
import itertools
import json
import random

import pytest

from support.errors import code
from support.http_mock import Handler, Mock
from support.identities import allow
from support.machine_clock import machine_clock
from support.member_tour import CUSTOMER
from support.old_store import MIB, fill_with_everything
from support.pairs import ANY_WINS, here as here, pair
from support.sites import SEEDS, Side, link as link, source as source, there as there
from support.snapshots import call, contents, write
from support.stonecrop import admin, body, wait_until
from support.two_sites import RandomChanges, add_site, copy_disk, digest, interrupt, observe, release_message, versions


@pytest.mark.basic
def test_all_that_a_version_has_travels_both_ways_and_no_body_comes_back(here, there, link):
    fill_with_everything(there.s3, "theirs")
    there.s3.put_object(Bucket="theirs", Key="whole", Body=body(9 * MIB), ACL="public-read")
    ours = here.bucket({"own": body(3 * MIB)}, is_versioned=True)
    default = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    here.s3.put_bucket_encryption(Bucket=ours, ServerSideEncryptionConfiguration={"Rules": [default]})
    here.run("replicate", ours, "tokyo", "--two-way", "--to", "theirs")
    # Each status request adds to the count of the link. The command polls less often than `Side.wait`.
    assert f"{ours} <-> tokyo/theirs: identical, proven" in here.run("replicate", "status", ours, "--wait", "3m")
    assert "that another site runs" in there.run("replicate", "status", "theirs", code=1)
    assert digest(here.run, ours) == digest(there.run, "theirs") == here.status(ours)["last"]["digest"]
    assert link.count < here.status(ours)["last"]["bytes"] + MIB
    arrived = here.s3.get_object(Bucket=ours, Key="whole")
    assert (arrived["Body"].read(), arrived["ServerSideEncryption"]) == (body(9 * MIB), "AES256")
    assert here.s3.get_object_lock_configuration(Bucket=ours)["ObjectLockConfiguration"]["ObjectLockEnabled"] == "Enabled"

    # Each side changes another detail of one version.
    link.cut()
    here.s3.put_object_tagging(Bucket=ours, Key="whole", Tagging={"TagSet": [{"Key": "new", "Value": "tag"}]})
    there.s3.put_object_annotation(Bucket="theirs", Key="whole", AnnotationName="note", AnnotationPayload=b"text")
    there.s3.put_object_retention(Bucket="theirs", Key="whole", Retention={"Mode": "COMPLIANCE", "RetainUntilDate": datetime.datetime(2090, 1, 1)})
    link.mend()
    assert here.wait(ours)["twoWay"]["conflicts"] == 0
    for side, bucket, grants in [(here, ours, 1), (there, "theirs", 2)]:
        [found] = [version for version in observe(side.s3, bucket) if version["Key"] == "whole"]
        assert found["tags"] and list(found["notes"]) == ["note"] and "COMPLIANCE" in found["seen"]
        assert len(side.s3.get_object_acl(Bucket=bucket, Key="whole")["Grants"]) == grants
    wait_until(lambda: len(here.snapshots(ours)) + len(there.snapshots("theirs")) == 3)


def test_with_versions_both_writes_stay_and_a_hold_wins_over_a_deletion(here, there, link):
    bucket = here.bucket({"null": b"0"})
    here.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    here.s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"})
    held = {"Bucket": bucket, "Key": "held"}
    held["VersionId"] = here.s3.put_object(**held, Body=b"evidence")["VersionId"]
    pair(here, bucket)
    link.cut()
    write(here.s3, bucket, {"both": b"first", "null": b"1"})
    write(there.s3, bucket, {"both": b"second", "null": None})
    here.s3.delete_object(**held)
    there.s3.put_object_legal_hold(**held, LegalHold={"Status": "ON"})
    link.mend()
    here.wait(bucket)
    assert contents(here.s3, bucket) == {"both": b"second", "held": b"evidence"} and len(versions(here.s3, bucket)) == 6
    assert observe(here.s3, bucket) == observe(there.s3, bucket)
    suspend = {"Bucket": bucket, "VersioningConfiguration": {"Status": "Suspended"}}
    assert code(there.s3.put_bucket_versioning, **suspend) == "InvalidBucketState"


def test_without_versions_the_newer_write_stays_and_the_other_is_listed_and_kept(here, there, link):
    bucket = here.bucket({"both": b"0", "deleted": b"0", "rewritten": b"0"})
    here.run("replicate", bucket, "tokyo", "--two-way", code=1, said=ANY_WINS)
    pair(here, bucket, ANY_WINS)
    link.cut()
    write(there.s3, bucket, {"both": b"older", "deleted": None, "rewritten": None})
    write(here.s3, bucket, {"both": b"newer", "odd\x1b[2J": b"older", "rewritten": b"1"})
    write(there.s3, bucket, {"odd\x1b[2J": b"newer"})
    link.mend()
    here.wait(bucket)
    assert contents(here.s3, bucket) == contents(there.s3, bucket) == {"both": b"newer", "odd\x1b[2J": b"newer", "rewritten": b"1"}
    lost = here.run.json("replicate", "conflicts", bucket)[0]["lost"]
    assert {(found["key"], found["site"]) for found in lost} == {("both", "tokyo"), ("odd\x1b[2J", None)}
    for found in lost:
        assert (there if found["site"] else here).s3.get_object(Bucket=found["snapshot"], Key=found["key"])["Body"].read() == b"older"
    told = here.run("replicate", "conflicts", bucket)
    assert "2 conflicts" in told and "\x1b" not in told and "2 conflicts" in here.run("replicate", "status", bucket)


@pytest.mark.parametrize("seed", SEEDS)
def test_both_sides_end_the_same_after_random_changes_cuts_and_kills(here, there, link, seed):
    dice, buckets = random.Random(seed), [pair(here, here.bucket(is_versioned=True)), pair(here, here.bucket(), ANY_WINS)]
    # The seeds omit the bucket names, which depend on the tests that this worker ran before.
    histories = [RandomChanges(side.s3, bucket, f"{seed}/{number}") for number, (bucket, side) in enumerate(itertools.product(buckets, [here, there]))]
    for _ in range(3):
        for history in histories * dice.randint(3, 8):
            history.step()
        interrupt(link, after=dice.randrange(10_000), victim=dice.choice([here, there, None]))
    for bucket in buckets:
        here.wait(bucket)
        assert observe(here.s3, bucket) == observe(there.s3, bucket)


@pytest.mark.nightly
def test_more_than_a_page_goes_each_way_and_then_only_what_changes(here, there, link):
    bucket = there.bucket(name=here.bucket())
    for side, prefix in [(here, "b"), (there, "a"), (there, "c")]:
        side.run("bench", "put", "--endpoint", side.server.endpoint, "--bucket", bucket, "--prefix", prefix, "--count", "1050", "--size", "10")
    here.run("replicate", bucket, "tokyo", "--two-way", ANY_WINS)
    here.run("replicate", "status", bucket, "--wait", "4m")
    for number, side in enumerate([here, there, here]):
        before = link.count
        write(side.s3, bucket, {versions(side.s3, bucket)[1000 * number]["Key"]: None})
        assert here.wait(bucket)["last"]["versions"] == 3149 - number
    assert link.count - before < 300_000 and digest(here.run, bucket) == digest(there.run, bucket)


def test_what_fails_is_told_holds_up_nothing_and_is_not_taken_for_deleted(here, there):
    bucket = pair(here, here.bucket(), ANY_WINS)
    admin(there.server.admin_port, "bucket", "quota", bucket, "--bytes", "1000").check_returncode()
    write(here.s3, bucket, {"large": body(3 * MIB), "small": b"fits"})
    assert here.wait(bucket, "failing", saying="large")["failed"] == 1
    write(there.s3, bucket, {"theirs": b"1"})
    wait_until(lambda: "theirs" in contents(here.s3, bucket) and "small" in contents(there.s3, bucket))
    here.s3.put_object(Bucket=bucket, Key="sealed", Body=b"secret", **CUSTOMER)
    admin(there.server.admin_port, "bucket", "quota", bucket, "--bytes", "1GiB").check_returncode()
    here.wait(bucket)
    assert there.s3.get_object(Bucket=bucket, Key="sealed", **CUSTOMER)["Body"].read() == b"secret"
    assert len(versions(there.s3, bucket)) == len(versions(here.s3, bucket)) == 4


def test_nothing_is_dropped_that_the_operator_has_not_given_up(here, there):
    bucket = there.bucket({"null": b"theirs", "sealed": b"plain"}, here.bucket({"null": b"ours"}))
    here.s3.put_object(Bucket=bucket, Key="sealed", Body=b"secret", **CUSTOMER)
    here.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    here.run("replicate", bucket, "tokyo", "--two-way")
    wait_until(lambda: here.status(bucket)["failed"] == 4)
    assert ANY_WINS in json.dumps(here.status(bucket))
    assert contents(there.s3, bucket) == {"null": b"theirs", "sealed": b"plain"}
    for key in "null", "sealed":
        here.s3.delete_object(Bucket=bucket, Key=key, VersionId="null")
    here.wait(bucket)
    assert contents(here.s3, bucket) == {"null": b"theirs", "sealed": b"plain"}


@pytest.mark.nightly
def test_too_many_failures_in_both_directions_end_when_their_objects_are_deleted(here, there, link):
    bucket = pair(here, here.bucket({"first": b"1"}), ANY_WINS)
    link.cut()
    for side, prefix in (here, "ours"), (there, "theirs"):
        side.run("bench", "put", "--endpoint", side.server.endpoint, "--bucket", bucket, "--prefix", prefix, "--count", "1010", "--size", "10")
        admin(side.server.admin_port, "bucket", "quota", bucket, "--bytes", "5").check_returncode()
    link.mend()
    wait_until(lambda: "from the site: 1010 versions have failed" in json.dumps(here.status(bucket)), 120)
    write(there.s3, bucket, {"first": None})
    here.run("rm", "--recursive", f"s3://{bucket}/ours/")
    there.run("rm", "--recursive", f"s3://{bucket}/theirs/")
    here.run("replicate", "status", bucket, "--wait", "3m")
    assert contents(here.s3, bucket) == contents(there.s3, bucket) == {}


def test_who_may_only_export_cannot_exchange_the_snapshots_of_a_pair(here, there):
    bucket, user = pair(here, here.bucket(is_versioned=True)), there.root.user("saver", allow("stonecrop:ExportBucket"))
    held = there.snapshots(bucket)[0]
    assert code(there.s3.create_bucket, Bucket=held[:-16] + "0" * 16) == "InvalidBucketName"
    holder, keys = int(held.split("-")[-2], 16), (user.access_key, user.secret_key)
    releases = [release_message(other) for other in (holder, holder ^ 1, holder ^ 1 << 40)]
    assert [call(there.server, "POST", f"{bucket}?stonecrop-export", keys, message)[0] for message in releases] == [403, 403, 200]


def test_old_disks_on_either_side_stop_a_pair_which_then_revives_no_deletion(make_server, tmp_path):
    here, there = Side(make_server(environment=machine_clock(tmp_path, ahead_seconds=600)).start()), Side(make_server().start())
    add_site(here.run, "tokyo", there.server.endpoint)
    bucket = pair(here, here.bucket({"key": b"1", "old-0": b"1", "old-1": b"1"}), ANY_WINS)
    for number, (side, current) in enumerate([(there, "local"), (here, "remote")]):
        copy_disk(side.server, "disk1", "copy")
        write(side.s3, bucket, {f"new-{number}": b"2", f"old-{number}": None})
        here.wait(bucket)
        copy_disk(side.server, "copy", "disk1")
        write(side.s3, bucket, {"late": b"4"})
        here.wait(bucket, "failing", saying="lost its merge base")
        recovery = ["replicate", bucket, "tokyo", "--two-way", ANY_WINS, "--recover-from", current]
        here.run(*recovery, code=2, said="--yes")
        here.run(*recovery, "--yes", said="before-recovery-")
        here.wait(bucket)
        [kept] = [name for name in side.snapshots(bucket) if "before-recovery-" in name]
        assert contents(side.s3, kept)["late"] == b"4"
    # A write that has seen another one replaces it, whatever the clocks say.
    write(there.s3, bucket, {"key": b"3"})
    here.wait(bucket)
    assert contents(here.s3, bucket) == contents(there.s3, bucket) == {"key": b"3", "new-0": b"2", "new-1": b"2"}
    there.run("rb", "--with-objects", "--yes", f"s3://{bucket}")
    here.wait(bucket)
    assert len(contents(there.s3, bucket)) == 3


def test_either_side_ends_a_pair_and_a_replica_becomes_a_partner(here, there):
    bucket = here.bucket({"key": b"1"}, is_versioned=True)
    here.run("replicate", bucket, "tokyo")
    here.wait(bucket)
    here.run("replicate", bucket, "tokyo", "--two-way", code=1, said="one-way replication to this target: stop that")
    here.run("replicate", "stop", bucket, "tokyo")
    here.run("replicate", bucket, "tokyo", "--two-way", code=1, said="is a read-only replica")
    there.run("replicate", "promote", bucket, "--yes")
    pair(here, bucket)
    here.run("replicate", bucket, "tokyo", code=1, said="two-way replication with this target: stop that")
    here.run("replicate", bucket, "tokyo", "--two-way", "--to", "third", code=1, said="only one two-way replication")
    here.run("replicate", here.bucket(is_versioned=True), "tokyo", "--two-way", "--to", bucket, code=1, said="paired with another")
    here.run("site", "remove", "tokyo", code=1, said=bucket)
    assert there.run.json("replicate", "promote", bucket, "--yes")[0]["warnings"] == []
    here.wait(bucket, "failing", saying="promoted")
    pair(here, bucket, "--recover-from", "both", "--yes")
    here.run("replicate", "stop", bucket, "tokyo")
    late = there.s3.put_object(Bucket=bucket, Key="late", Body=b"2")["VersionId"]
    here.run("replicate", bucket, "tokyo", "--two-way", code=1, said="--recover-from")
    there.s3.delete_object(Bucket=bucket, Key="late", VersionId=late)
    for side in here, there:
        assert "is not replicated" in side.run("replicate", "status", bucket, code=1) and contents(side.s3, bucket) == {"key": b"1"}
        side.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Suspended"})
    assert not there.snapshots(bucket)
    here.run("replicate", bucket, "tokyo", "--two-way", code=1, said="suspended")


@pytest.mark.parametrize("flags", [(), ("--two-way", ANY_WINS)], ids=["replica", "partner"])
def test_the_forced_removal_of_a_bucket_sends_no_deletion(here, there, link, flags):
    bucket = here.bucket({"key": b"1"})
    here.run("replicate", bucket, "tokyo", *flags)
    here.wait(bucket)
    for name, actions in ("admin", "s3:*"), ("cleaner", ["s3:List*", "s3:Delete*"]):
        user = here.root.user(f"{name}-{bucket}", allow(actions))
        keys = {"AWS_ACCESS_KEY_ID": user.access_key, "AWS_SECRET_ACCESS_KEY": user.secret_key}
        here.run("rb", "--force", f"s3://{bucket}", code=1, said="would empty its replicas too", **keys)
        assert contents(here.s3, bucket) == {"key": b"1"}
        here.run("rb", "--force", f"s3://{here.bucket({'key': b'1'})}", **keys)
    here.run("rb", "--force", f"s3://{bucket}")
    assert code(here.s3.head_bucket, Bucket=bucket) == "404"
    # The next round ends the replication.
    wait_until(lambda: call(here.server, "POST", "?stonecrop-sites&remove=tokyo")[0] == 204)
    assert contents(there.s3, bucket) == {"key": b"1"}
    add_site(here.run, "tokyo", link.endpoint)


def test_a_bucket_is_not_emptied_while_its_replication_status_fails(source):
    class Failing(Handler):
        def do_DELETE(self):
            self.reply(409, b"<Error><Code>BucketNotEmpty</Code></Error>")

        def do_GET(self):
            self.server.paths.append(self.path)
            self.reply(500 if "stonecrop-replication" in self.path else 404)

    with Mock(Failing, paths=[]) as mock:
        source.run("rb", "--force", "s3://photos", "--endpoint", mock.url, code=1)
    assert "stonecrop-replication" in mock.paths[-1]


def test_a_pair_needs_the_root_user_here_and_the_right_to_replace_all_there(here, there, link):
    bucket, admin_user = here.bucket(is_versioned=True), here.root.user("almighty", allow("*"))
    asked = f"{bucket}?stonecrop-replication&site=tokyo&two-way"
    assert call(here.server, "POST", asked, (admin_user.access_key, admin_user.secret_key))[0] == 403
    assert call(here.server, "POST", f"{asked}&overwrite")[0] == 400
    here.run("replicate", bucket, "tokyo", ANY_WINS, code=2, said="--two-way")
    here.run("replicate", there.bucket(name=here.bucket(), is_versioned=True), "tokyo", "--two-way", ANY_WINS, code=1, said="is versioned")
    site = there.root.user("receiver", allow(["s3:CreateBucket", "stonecrop:ExportBucket", "stonecrop:ReceiveReplica"]))
    add_site(here.run, "tokyo", link.endpoint, keys=(site.access_key, site.secret_key))
    here.run("replicate", bucket, "tokyo", "--two-way")
    here.wait(bucket, "failing", saying="stonecrop:RestoreBucket")
    failed = here.server.metrics()["stonecrop_replication_failed_rounds_total"]
    wait_until(lambda: failed + 2 <= here.server.metrics()["stonecrop_replication_failed_rounds_total"])
    assert len(here.snapshots(bucket)) <= 2
    assert not any(json.loads(call(side.server, "GET", f"{bucket}?stonecrop-replication")[1])["paired"] for side in (here, there))
    site = there.root.user("partner", allow(["s3:GetObjectVersion", "stonecrop:ExportBucket", "stonecrop:ReceiveReplica", "stonecrop:RestoreBucket"]))
    add_site(here.run, "tokyo", link.endpoint, keys=(site.access_key, site.secret_key))
    write(there.s3, bucket, {"key": b"1"})
    here.wait(bucket)
    assert contents(here.s3, bucket) == {"key": b"1"}
