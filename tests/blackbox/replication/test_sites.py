"""Replication between two servers: typed as commands, and looked at through boto3 on both sides."""

import datetime
import json
import random
import time

import pytest
from botocore.exceptions import ClientError

from support.errors import code
from support.http_mock import Handler, Mock
from support.identities import Identity, allow
from support.machine_clock import machine_clock
from support.member_tour import CUSTOMER
from support.old_store import MIB, fill_with_everything, seen
from support.sites import SEEDS, Side, link as link, source as source, there as there
from support.snapshots import call, contents, write
from support.stonecrop import ACCESS_KEY, Server, admin, body, wait_until
from support.two_sites import RandomChanges, add_site, commands, copy_disk, digest, interrupt, observe, versions


@pytest.fixture
def here(source, link):
    """The source, whose only site is `tokyo`."""
    add_site(source.run, "tokyo", link.endpoint)
    yield source
    for bucket in source.s3.list_buckets()["Buckets"]:
        source.s3.delete_bucket_replication(Bucket=bucket["Name"])
    source.run("site", "remove", "tokyo")


@pytest.mark.basic
def test_all_that_a_version_has_arrives_and_is_proven(here, there, link):
    fill_with_everything(here.s3, "all")
    here.s3.put_object(Bucket="all", Key="whole", Body=body(3 * MIB), ServerSideEncryption="AES256", ACL="public-read")
    here.run("replicate", "all", "tokyo", "--to", "copy")
    assert "all -> tokyo/copy: identical, proven" in here.run("replicate", "status", "all", "--wait", "3m")
    assert here.status("all")["last"]["digest"] == digest(here.run, "all") == digest(there.run, "copy")
    assert there.s3.head_object(Bucket="copy", Key="large", PartNumber=2)["ContentLength"] == 6 * MIB
    assert len(there.s3.get_object_acl(Bucket="copy", Key="whole")["Grants"]) == 1

    # Locked versions change in place, without their bytes.
    before, whole = link.count, {"Bucket": "all", "Key": "whole"}
    here.s3.put_object_tagging(**whole, Tagging={"TagSet": [{"Key": "new", "Value": "tag"}]})
    here.s3.put_object_annotation(**whole, AnnotationName="note", AnnotationPayload=b"text")
    here.s3.put_object_retention(**whole, Retention={"Mode": "COMPLIANCE", "RetainUntilDate": datetime.datetime(2090, 1, 1)})
    held = {"Bucket": "all", "Key": "detailed", "VersionId": here.s3.head_object(Bucket="all", Key="detailed")["VersionId"]}
    here.s3.put_object_legal_hold(**held, LegalHold={"Status": "OFF"})
    here.s3.delete_object(**held, BypassGovernanceRetention=True)
    here.wait("all")
    assert observe(there.s3, "copy") == observe(here.s3, "all") and link.count - before < 2 * MIB
    wait_until(lambda: len(here.snapshots("all")) == len(there.snapshots("copy")) == 1)

    # Not even another source ends a retention in compliance mode.
    other = here.bucket()
    here.run("replicate", other, "tokyo", "--to", "copy", "--overwrite", "--yes")
    here.wait(other, "failing", saying="whole")
    assert list(contents(there.s3, "copy")) == ["whole"]
    here.wait("all", "failing", saying="replica of another bucket")


@pytest.mark.parametrize("seed", SEEDS)
def test_status_never_says_more_than_is_true(here, there, link, seed):
    dice, histories = random.Random(seed), [RandomChanges(here.s3, here.bucket(), f"{seed}/{number}") for number in range(3)]
    digests = {history.bucket: {digest(here.run, history.bucket)} for history in histories}

    def check(bucket):
        status = here.status(bucket)
        assert status["failed"] == 0 and "differs" not in (status["error"] or ""), status
        assert status["last"] is None or status["last"]["digest"] in digests[bucket]
        if status["state"] != "proven":
            return False
        # A change and its undoing may both be on their way: then the status does not last.
        try:
            is_same = observe(there.s3, bucket) == observe(here.s3, bucket)
        except ClientError:
            is_same = False
        assert is_same or here.status(bucket) != status
        return is_same

    for bucket in digests:
        here.run("replicate", bucket, "tokyo")
    for _ in range(4):
        for history in histories * dice.randint(1, 8):
            history.step()
            digests[history.bucket].add(digest(here.run, history.bucket))
            check(history.bucket)
        interrupt(link, after=dice.randrange(60_000), victim=dice.choice([here, there, None]))
        for bucket in digests:
            wait_until(lambda: check(bucket))  # noqa: B023


@pytest.mark.nightly
def test_a_comparison_from_the_beginning_sends_only_what_differs(here, there):
    bucket = here.bucket()
    here.run("bench", "put", "--endpoint", here.server.endpoint, "--bucket", bucket, "--count", "1100", "--size", "1000")
    here.run("replicate", bucket, "tokyo")
    here.wait(bucket)
    here.run("replicate", "stop", bucket, "tokyo")
    wait_until(lambda: not here.snapshots(bucket))
    write(here.s3, bucket, {"a": b"first", versions(here.s3, bucket)[999]["Key"]: None, "z": b"last"})
    before = here.server.metrics()["stonecrop_replication_sent_bytes_total"]
    here.run("replicate", bucket, "tokyo")
    assert here.wait(bucket)["last"]["versions"] == 1101
    assert here.server.metrics()["stonecrop_replication_sent_bytes_total"] - before == len(b"firstlast")
    assert versions(there.s3, bucket) == versions(here.s3, bucket)


def test_a_target_with_other_objects_is_taken_only_on_request_and_keeps_them(here, there):
    bucket = there.bucket({"theirs": b"precious", "both": b"theirs"}, here.bucket({"both": b"ours"}))
    here.run("replicate", bucket, "tokyo", code=1, said="the target is not empty")
    here.run("replicate", bucket, "tokyo", "--overwrite", code=2, said="--yes")
    assert "is not replicated" in here.run("replicate", "status", bucket, code=1)
    here.run("replicate", bucket, "tokyo", "--overwrite", "--yes")
    here.wait(bucket)
    assert contents(there.s3, bucket) == {"both": b"ours"}
    assert contents(there.s3, there.snapshots(bucket)[0]) == {"theirs": b"precious", "both": b"theirs"}

    here.run("rb", "--with-objects", "--yes", f"s3://{bucket}")
    wait_until(lambda: bucket not in here.run("snapshot", "list", "--deleted"))
    here.run("replicate", here.bucket(name=bucket), "tokyo", code=1, said="replica of another bucket")
    assert contents(there.s3, bucket) == {"both": b"ours"}


def test_a_replica_is_read_only_until_it_is_promoted_and_then_goes_back(here, there):
    bucket = here.bucket({"key": b"one"}, is_versioned=True)
    here.run("replicate", bucket, "tokyo")
    here.wait(bucket)
    named, rule = {"Bucket": bucket, "Key": "key"}, {"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1}}
    assert {
        *(code(change, **named) for change in (there.s3.put_object, there.s3.delete_object, there.s3.create_multipart_upload)),
        code(there.s3.put_object_annotation, **named, AnnotationName="a", AnnotationPayload=b"b"),
        code(there.s3.copy_object, Bucket=bucket, Key="copy", CopySource=named),
        code(there.s3.put_bucket_lifecycle_configuration, Bucket=bucket, LifecycleConfiguration={"Rules": [rule]}),
    } == {"InvalidBucketState"}
    there.run("fork", bucket, f"{bucket}-fork")
    write(there.s3, f"{bucket}-fork", {"key": b"forked"})

    there.run("replicate", "promote", bucket, "--yes")
    write(there.s3, bucket, {"key": b"two"})
    write(here.s3, bucket, {"key": None})
    assert here.wait(bucket, "failing", saying="promoted")["pending"]["versions"] == 1
    add_site(there.run, "home", here.server.endpoint)
    there.run("replicate", bucket, "home", "--overwrite", "--yes")
    there.wait(bucket)
    assert contents(here.s3, bucket) == {"key": b"two"} and observe(here.s3, bucket) == observe(there.s3, bucket)
    there.run("replicate", "stop", bucket, "home")


def test_old_copies_of_disks_are_noticed_on_both_sides(make_server):
    here, there = Side(make_server().start()), Side(make_server().start())

    add_site(here.run, "tokyo", there.server.endpoint)
    bucket = here.bucket({"old": b"1"})
    here.run("replicate", bucket, "tokyo")
    here.wait(bucket)
    copy_disk(here.server, "disk1", "copy")
    copy_disk(there.server, "disk1", "copy")
    write(here.s3, bucket, {"old": None, "new": b"2"})
    here.wait(bucket)
    copy_disk(there.server, "copy", "disk1")
    here.wait(bucket)
    assert contents(there.s3, bucket) == {"new": b"2"}
    copy_disk(here.server, "copy", "disk1")
    write(here.s3, bucket, {"other": b"3"})
    wait_until(lambda: 2 <= here.server.metrics()["stonecrop_replication_failed_rounds_total"])
    here.wait(bucket, "failing", saying="restored from an old copy")
    assert contents(there.s3, bucket) == {"new": b"2"}


def test_sites_may_differ_in_their_clocks(make_server, tmp_path):
    here = Side(make_server(environment=machine_clock(tmp_path, ahead_seconds=600)).start())
    there = Side(make_server(environment=machine_clock(here.server.root, ahead_seconds=-600)).start())
    add_site(here.run, "tokyo", there.server.endpoint)
    bucket = here.bucket({"key": b"1"}, is_versioned=True)
    here.run("replicate", bucket, "tokyo")
    here.wait(bucket)
    there.run("replicate", "promote", bucket, "--yes")
    for content in (b"22", b"333"):
        write(there.s3, bucket, {"key": content})
    assert [version["Size"] for version in versions(there.s3, bucket)] == [3, 2, 1]


def test_rules_of_s3_select_keys_and_delete_nothing(here, there):
    bucket = here.bucket({"in/null": b"0", "in/marked": b"0", "out": b"0"})
    rule = {"ID": "in", "Priority": 1, "Status": "Enabled", "Filter": {"Prefix": "in/"}, "DeleteMarkerReplication": {"Status": "Disabled"}}

    def configure(arn):
        configuration = {"Role": "role", "Rules": [rule | {"Destination": {"Bucket": arn}}]}
        return code(here.s3.put_bucket_replication, Bucket=bucket, ReplicationConfiguration=configuration)

    assert configure(f"arn:aws:s3:::{bucket}") == "InvalidRequest"
    here.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    assert [configure(arn) for arn in (bucket, f"arn:minio:replication::oslo:{bucket}", f"arn:aws:s3:::{bucket}")] == ["InvalidArgument", "InvalidRequest", None]
    rules = here.s3.get_bucket_replication(Bucket=bucket)["ReplicationConfiguration"]["Rules"]
    assert rules == [rule | {"Destination": {"Bucket": f"arn:stonecrop:replication::tokyo:{bucket}"}}]
    here.wait(bucket)
    here.s3.delete_object(Bucket=bucket, Key="in/null", VersionId="null")
    write(here.s3, bucket, {"in/null": b"later", "in/marked": None})
    assert not here.wait(bucket)["exact"]
    assert contents(there.s3, bucket) == {"in/null": b"later", "in/marked": b"0"} and len(versions(there.s3, bucket)) == 3
    here.run("replicate", bucket, "tokyo", code=1, said="may have kept versions that were deleted")
    here.run("site", "remove", "tokyo", code=1, said=bucket)
    here.s3.delete_bucket_replication(Bucket=bucket)
    assert code(here.s3.get_bucket_replication, Bucket=bucket) == "ReplicationConfigurationNotFoundError"


def test_what_cannot_be_sent_is_told_and_holds_up_nothing(here, there):
    bucket = there.bucket(name=here.bucket({"large": body(3 * MIB), "small": b"fits"}))
    admin(there.server.admin_port, "bucket", "quota", bucket, "--bytes", "1000").check_returncode()
    here.run("replicate", bucket, "tokyo")
    assert here.wait(bucket, "failing", saying="large")["failed"] == 1 and contents(there.s3, bucket) == {"small": b"fits"}
    admin(there.server.admin_port, "bucket", "quota", bucket, "--bytes", "1GiB").check_returncode()
    here.wait(bucket)


def test_a_promoted_replica_serves_sse_c_objects_and_a_plain_target_omits_them(here, there):
    bucket = here.bucket({"plain": b"1"})
    here.s3.put_object(Bucket=bucket, Key="sealed", Body=body(3 * MIB), **CUSTOMER)
    add_site(here.run, "plain", there.server.endpoint, "--plain")
    here.run("replicate", bucket, "plain", "--to", f"{bucket}-plain")
    assert here.wait(bucket, "incomplete")["last"]["skipped"] == 1
    assert "excluding 1 version encrypted with SSE-C" in here.run("replicate", "status", bucket, code=1)
    assert set(contents(there.s3, f"{bucket}-plain")) == {".stonecrop-replica", "plain"}
    here.run("replicate", "stop", bucket, "plain")
    here.run("site", "remove", "plain")
    here.run("replicate", bucket, "tokyo")
    here.wait(bucket)
    assert there.run.json("replicate", "promote", bucket, "--yes")[0]["warnings"] == []
    assert there.s3.get_object(Bucket=bucket, Key="sealed", **CUSTOMER)["Body"].read() == body(3 * MIB)


def test_any_s3_service_gets_current_objects_and_keeps_those_of_others(here, old, old_bucket):
    other, bucket = old.client(), here.bucket({"a +ü": b"1", "gone": b"2", "both": b"ours", "large": body(9 * MIB), "empty": b""}, is_versioned=True)
    write(other, old_bucket, {"theirs": b"precious", "both": b"theirs"})
    assert "plain S3" in add_site(here.run, "tokyo", old.endpoint, *["--plain"] * (type(old) is Server))
    here.run("replicate", bucket, "tokyo", "--to", old_bucket)
    assert here.wait(bucket, "failing", saying="another client")["failed"] == 1
    write(here.s3, bucket, {"both": None, "gone": None})
    here.wait(bucket, "compared")
    here.s3.put_object(Bucket=bucket, Key="a +ü", Body=b"1", Tagging="a=b", Metadata={"who": "ann"}, ContentType="text/x")
    write(here.s3, bucket, {"empty": None})
    assert "proven" not in here.run("replicate", "status", bucket, "--wait", "3m")
    found, detailed = contents(other, old_bucket), seen(other, old_bucket, "a +ü")
    assert found.pop(".stonecrop-replica") and found == contents(here.s3, bucket) | {"theirs": b"precious", "both": b"theirs"}
    assert (detailed["tags"], detailed["metadata"]["who"], detailed["ContentType"]) == ({"a": "b"}, "ann", "text/x")


def test_a_limit_slows_the_link(here, link):
    hour = datetime.datetime.now(datetime.timezone.utc).hour
    limits = [f"{(hour - 1) % 24}:00-{(hour + 2) % 24}:00=100KB/s", f"{(hour + 2) % 24}:00-{(hour - 1) % 24}:00=1GB/s", "1GB/s"]
    add_site(here.run, "tokyo", link.endpoint, *(f"--limit={limit}" for limit in limits))
    bucket, begun = here.bucket({"key": body(400_000)}), time.monotonic()
    here.run("replicate", bucket, "tokyo")
    here.wait(bucket)
    assert 3 <= time.monotonic() - begun


def test_identities_follow_and_replace_none_of_the_site(here, there, link):
    ann, own = here.root.user("ann", allow("s3:ListAllMyBuckets")), there.root.user("own", allow("s3:ListAllMyBuckets"))
    travelled = Identity(there.server, ann.access_key, ann.secret_key).s3
    there.root.iam.create_user(UserName="ann")
    add_site(here.run, "tokyo", link.endpoint, "--identities", code=1, said="ann differs on the target")
    assert code(travelled.list_buckets) == "InvalidAccessKeyId"
    there.root.iam.delete_user(UserName="ann")
    assert "has all identities" in here.run("site", "list")
    assert (code(travelled.list_buckets), code(travelled.create_bucket, Bucket="anns")) == (None, "AccessDenied")
    here.root.iam.delete_access_key(UserName="ann", AccessKeyId=ann.access_key)
    wait_until(lambda: code(travelled.list_buckets) == "InvalidAccessKeyId")
    assert code(own.s3.list_buckets) is None


def test_each_side_needs_its_permissions(here, there, link):
    bucket, app = here.bucket({"key": b"1"}), here.root.user("app", allow("s3:*"))
    asked = [("GET", "?stonecrop-sites"), ("POST", "?stonecrop-sites&remove=tokyo"), ("POST", "?stonecrop-cluster")]
    asked += [("POST", f"{bucket}?stonecrop-{name}") for name in ("export", "receive", "version", "replication&site=tokyo")]
    assert {call(here.server, *request, (app.access_key, app.secret_key))[0] for request in asked} == {403}
    assert {call(here.server, *request)[0] for request in asked[2:-1]} == {400}

    site = there.root.user("site", allow(["s3:CreateBucket", "stonecrop:ExportBucket", "stonecrop:ReceiveReplica"]))
    add_site(here.run, "tokyo", link.endpoint, keys=(site.access_key, site.secret_key))
    here.run("replicate", bucket, "tokyo")
    here.wait(bucket)
    taken = there.bucket({"theirs": b"1"}, here.bucket())
    here.run("replicate", taken, "tokyo", "--overwrite", "--yes")
    here.wait(taken, "failing", saying="stonecrop:RestoreBucket")
    assert site.secret_key not in here.run("site", "list", "--json") + here.server.log()


def test_bad_sites_are_refused(here, there, link):
    class Redirect(Handler):
        def do_GET(self):
            self.reply(307, headers={"Location": link.endpoint + self.path})

    with Mock(Redirect) as redirecting:
        add_site(here.run, "bad", redirecting.url, code=1, said="307")
    add_site(here.run, "Bad/name", link.endpoint, code=1, said="a site name must have")
    add_site(here.run, "bad", f"http://user:hidden@{there.server.host}", code=1, said="must be http(s)://HOST:PORT")
    add_site(here.run, "bad", link.endpoint, keys=(ACCESS_KEY, "wrong"), code=1, said="SignatureDoesNotMatch")
    add_site(here.run, "bad", link.endpoint, "--limit", "1KB/s", code=1, said="at least 64KiB/s")
    add_site(here.run, "bad", link.endpoint, "--limit", "25:00-1=1GB/s", code=2, said="22:00-06:00")
    here.run("replicate", here.bucket(), "bad", code=1, said='site "bad" does not exist')
    add_site(here.run, "tokyo", here.server.endpoint)
    here.run("replicate", here.bucket(), "tokyo", code=1, said="to itself")


def test_what_a_replica_receives_is_in_its_change_feed(here, there):
    def feed(after=""):
        return json.loads(call(there.server, "GET", f"{bucket}?stonecrop-changes={after and '&after=' + after}")[1])

    bucket = here.bucket(is_versioned=True)
    here.run("replicate", bucket, "tokyo")
    here.wait(bucket)
    begin, key = feed()["cursor"], {"Bucket": bucket, "Key": "a"}
    version = here.s3.put_object(**key, Body=b"1")["VersionId"]
    here.wait(bucket)
    here.s3.put_object_tagging(**key, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    here.wait(bucket)
    here.s3.delete_object(**key, VersionId=version)
    here.wait(bucket)
    told = [(change["event"], change["version"]) for change in feed(begin)["changes"]]
    assert told == [(name, version) for name in ("ObjectCreated:Put", "ObjectTagging:Put", "ObjectRemoved:Delete")]


def test_sessions_are_no_operators_and_users_choose_no_other_target(here, tmp_path):
    session, run = here.root.client("sts").get_session_token()["Credentials"], commands(tmp_path / "session", here.server.endpoint)
    run.environment |= {"AWS_ACCESS_KEY_ID": session["AccessKeyId"], "AWS_SECRET_ACCESS_KEY": session["SecretAccessKey"], "AWS_SESSION_TOKEN": session["SessionToken"]}
    bucket = here.bucket()
    run("site", "list", code=1)
    run("replicate", bucket, "tokyo", "--to", "other", code=1)
    run("replicate", bucket, "tokyo")


def test_a_rule_for_a_prefix_does_not_delete_what_the_target_has_kept(here, there):
    bucket = here.bucket({"in/key": b"1"}, is_versioned=True)
    here.run("replicate", bucket, "tokyo", "--keep-deleted")
    here.wait(bucket)
    here.s3.delete_object(Bucket=bucket, Key="in/key", VersionId=versions(here.s3, bucket)[0]["VersionId"])
    on = "<Status>Enabled</Status>"
    rule = f"{on}<Priority>1</Priority><Filter><Prefix>in/</Prefix></Filter><Destination><Bucket>arn:aws:s3:::{bucket}</Bucket></Destination>"
    rule += f"<DeleteMarkerReplication>{on}</DeleteMarkerReplication><DeleteReplication>{on}</DeleteReplication>"
    document = f"<ReplicationConfiguration><Role></Role><Rule>{rule}</Rule></ReplicationConfiguration>"
    # boto3 does not know MinIO's DeleteReplication.
    s3 = here.server.client()
    s3.meta.events.register_first("before-call.s3.PutBucketReplication", lambda params, **_: params.update(body=document.encode()))
    s3.put_bucket_replication(Bucket=bucket, ReplicationConfiguration={"Role": "", "Rules": []})
    here.wait(bucket, "failing", saying="may have kept")
    assert contents(there.s3, bucket) == {"in/key": b"1"}


def test_a_default_retention_of_the_target_is_not_passed_over_in_silence(here, there):
    bucket, rule = here.bucket({"key": b"1"}, is_versioned=True), {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}
    there.s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    there.s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule})
    here.run("replicate", bucket, "tokyo")
    here.wait(bucket, "failing", saying="default retention")
