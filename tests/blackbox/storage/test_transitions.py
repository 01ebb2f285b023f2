"""Lifecycle transitions, the archive classes, and copies between storage classes. `test_tiers.py` covers remote tiers."""

import datetime
import itertools
import json

import pytest

from support.commands import Commands
from support.errors import refused
from support.lifecycle import configure, put, rule
from support.notifications import HOOK, drain, told
from support.receiver import Receiver
from support.stonecrop import Server, admin, body, wait_until
from support.two_sites import add_site, digest

LARGE = body(128 * 1024)
DEFINED = {"STANDARD_IA": "3+1", "GLACIER_IR": "2+1", "GLACIER": "1+1"}
NUMBERS = itertools.count()


def define(server, name, profile):
    done = admin(server.admin_port, "class", "set", name, "--erasure", profile, "--yes")
    assert done.returncode == 0, done.stderr


@pytest.fixture(scope="module")
def classed(tmp_path_factory):
    """A server with the classes `DEFINED` and a webhook, whose days last two seconds."""
    with Receiver() as hook:
        flags = ["--lifecycle-day", "2", "--notify", f"hook={hook.url}"]
        server = Server(tmp_path_factory.mktemp("transitions"), disks=4, flags=flags).start()
        server.hook = hook
        try:
            for name, profile in DEFINED.items():
                define(server, name, profile)
            yield server
        finally:
            server.stop()
        assert server.fsck().returncode == 0


class Bucket:
    """A new bucket of a server."""

    def __init__(self, server, **options):
        self.s3, self.name = server.client(), f"transitions-{next(NUMBERS)}"
        self.s3.create_bucket(Bucket=self.name, **options)

    def put(self, key, content=LARGE, **more):
        return put(self.s3, self.name, key, content, **more)

    def head(self, key):
        return self.s3.head_object(Bucket=self.name, Key=key)

    def read(self, key):
        return self.s3.get_object(Bucket=self.name, Key=key)["Body"].read()

    def configure(self, *rules):
        configure(self.s3, self.name, *rules)

    def copy(self, source, key, **more):
        self.s3.copy_object(Bucket=self.name, Key=key, CopySource=f"{self.name}/{source}", **more)

    def classes(self):
        """Returns the classes of all versions, ordered by key and then from the newest to the oldest."""
        return [version["StorageClass"] for version in self.s3.list_object_versions(Bucket=self.name)["Versions"]]

    def wait_for(self, *classes):
        wait_until(lambda: self.classes() == list(classes), what=f"the classes {classes}")


def to(name, days=0):
    return {"Days": days, "StorageClass": name}


def bytes_in_pool(server, name):
    listed = json.loads(admin(server.admin_port, "class", "list", "--json").stdout)
    return next(one["pool"]["bytes"] for one in listed["classes"] if one["name"] == name)


def test_rules_with_transitions_are_returned_as_they_were_put(classed):
    bucket, date = Bucket(classed), datetime.datetime(2090, 1, 1, tzinfo=datetime.timezone.utc)
    noncurrent = {"NoncurrentDays": 3, "NewerNoncurrentVersions": 2, "StorageClass": "GLACIER"}
    rules = [
        rule("days", Transitions=[to("STANDARD_IA"), to("GLACIER", 90)], Expiration={"Days": 91}),
        rule("date", Transitions=[{"Date": date, "StorageClass": "GLACIER_IR"}]),
        rule("noncurrent", status="Disabled", NoncurrentVersionTransitions=[noncurrent]),
    ]
    bucket.configure(*rules)
    assert bucket.s3.get_bucket_lifecycle_configuration(Bucket=bucket.name)["Rules"] == rules


def test_undefined_classes_are_refused_and_forks_accept_transitions(classed, tmp_path):
    bucket = Bucket(classed)
    for status in ("Enabled", "Disabled"):
        undefined = rule(status=status, Transitions=[to("ONEZONE_IA")])
        assert refused(lambda: bucket.configure(undefined)) == (400, "InvalidStorageClass")
    assert refused(bucket.put, key="key", StorageClass="DEEP_ARCHIVE") == (400, "InvalidStorageClass")

    moving, fork = rule(Transitions=[to("GLACIER")]), f"{bucket.name}-fork"
    bucket.configure(moving)
    Commands(tmp_path, classed.endpoint)("fork", bucket.name, fork)
    assert refused(bucket.s3.get_bucket_lifecycle_configuration, Bucket=fork) == (404, "NoSuchLifecycleConfiguration")
    configure(bucket.s3, fork, moving)
    put(bucket.s3, fork, "key", LARGE)
    wait_until(lambda: bucket.s3.head_object(Bucket=fork, Key="key").get("StorageClass") == "GLACIER", what="the transition")


@pytest.mark.basic
def test_a_transition_moves_the_data_and_changes_only_the_class(classed, tmp_path):
    bucket, run = Bucket(classed, ObjectLockEnabledForBucket=True), Commands(tmp_path, classed.endpoint)
    bucket.put("large", ObjectLockLegalHoldStatus="ON", ServerSideEncryption="AES256")
    bucket.put("small", LARGE[1:])
    snapshot = f"{bucket.name}--at-before"
    bucket.s3.create_bucket(Bucket=snapshot)
    head, digested = bucket.head("large"), digest(run, bucket.name)

    bucket.configure(rule(Transitions=[to("STANDARD_IA"), to("GLACIER_IR", 1)]))
    bucket.wait_for("GLACIER_IR", "STANDARD")
    wait_until(lambda: len(LARGE) <= bytes_in_pool(classed, "GLACIER_IR"), what="the rewrite")

    moved = bucket.head("large")
    assert moved == head | {"StorageClass": "GLACIER_IR", "ResponseMetadata": moved["ResponseMetadata"]}
    attributes = bucket.s3.get_object_attributes(Bucket=bucket.name, Key="large", ObjectAttributes=["StorageClass"])
    listed = bucket.s3.list_objects_v2(Bucket=bucket.name)["Contents"][0]
    assert attributes["StorageClass"] == listed["StorageClass"] == "GLACIER_IR"
    assert (bucket.read("large"), digest(run, bucket.name)) == (LARGE, digested)
    kept = bucket.s3.get_object(Bucket=snapshot, Key="large")
    assert (kept["Body"].read(), kept.get("StorageClass")) == (LARGE, "GLACIER_IR")


def test_small_objects_move_if_the_filter_or_the_default_admits_them(classed):
    bucket = Bucket(classed)
    for key in ("archived", "filtered", "kept"):
        bucket.put(key, b"small")
    rules = [
        rule("archived", Prefix="archived", Transitions=[to("GLACIER", 1)]),
        rule("filtered", Filter={"And": {"Prefix": "filtered", "ObjectSizeGreaterThan": 1}}, Transitions=[to("STANDARD_IA", 1)]),
        rule("kept", Prefix="kept", Transitions=[to("STANDARD_IA")]),
    ]
    default = {"TransitionDefaultMinimumObjectSize": "varies_by_storage_class"}
    bucket.s3.put_bucket_lifecycle_configuration(Bucket=bucket.name, LifecycleConfiguration={"Rules": rules}, **default)
    bucket.wait_for("GLACIER", "STANDARD_IA", "STANDARD")
    assert bucket.read("archived") == b"small"


def test_noncurrent_versions_move_once_enough_newer_ones_exist(classed):
    bucket = Bucket(classed, ObjectLockEnabledForBucket=True)
    transition = {"NoncurrentDays": 0, "NewerNoncurrentVersions": 1, "StorageClass": "STANDARD_IA"}
    bucket.configure(rule(NoncurrentVersionTransitions=[transition]))
    bucket.put("key", StorageClass="GLACIER")
    for _ in range(3):
        bucket.put("key")
    bucket.wait_for("STANDARD", "STANDARD", "STANDARD_IA", "GLACIER")


def test_a_transition_changes_the_class_of_no_copy(classed):
    bucket = Bucket(classed)
    bucket.put("move/shared")
    bucket.copy("move/shared", "stay/shared")
    bucket.configure(rule(Prefix="move/", Transitions=[to("STANDARD_IA")]))
    bucket.wait_for("STANDARD_IA", "STANDARD")
    bucket.copy("move/shared", "stay/later")
    assert bucket.classes() == ["STANDARD_IA", "STANDARD", "STANDARD"]
    assert {bucket.read(key) for key in ("move/shared", "stay/later", "stay/shared")} == {LARGE}


def test_an_archive_class_is_shown_however_the_object_was_written(classed):
    bucket = Bucket(classed)
    bucket.put("put", StorageClass="GLACIER")
    bucket.copy("put", "copy", StorageClass="GLACIER")
    named = {"Bucket": bucket.name, "Key": "parts"}
    named["UploadId"] = bucket.s3.create_multipart_upload(**named, StorageClass="GLACIER")["UploadId"]
    part = bucket.s3.upload_part(**named, PartNumber=1, Body=LARGE)
    assert bucket.s3.list_parts(**named)["StorageClass"] == "GLACIER"
    bucket.s3.complete_multipart_upload(**named, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]})
    bucket.copy("put", "standard")
    assert bucket.classes() == ["GLACIER", "GLACIER", "GLACIER", "STANDARD"]
    assert {bucket.read(key) for key in ("copy", "parts", "put", "standard")} == {LARGE}


def test_a_replica_receives_no_transition_and_no_archive_class(classed, make_server, tmp_path):
    bucket, site, run = Bucket(classed), make_server().start(), Commands(tmp_path, classed.endpoint)
    bucket.put("archived", StorageClass="GLACIER")
    bucket.put("moved", StorageClass="STANDARD_IA")
    bucket.configure(rule(Transitions=[to("GLACIER_IR")]))
    bucket.wait_for("GLACIER", "GLACIER_IR")
    add_site(run, "there", site.endpoint)
    run("replicate", bucket.name, "there")
    status = run("replicate", "status", bucket.name, "--wait", "3m")
    assert "identical, proven" in status and "GLACIER_IR is not defined" in status
    listed = site.client().list_objects_v2(Bucket=bucket.name)["Contents"]
    assert [entry["StorageClass"] for entry in listed] == ["STANDARD", "STANDARD_IA"]
    bucket.s3.delete_bucket_replication(Bucket=bucket.name)


def test_a_restore_is_accepted_and_then_shown_until_it_ends(classed):
    bucket = Bucket(classed)
    bucket.put("large", StorageClass="GLACIER")
    bucket.put("small", b"inline", StorageClass="GLACIER")
    bucket.put("warm", StorageClass="GLACIER_IR")

    def restore(key, **request):
        return bucket.s3.restore_object(Bucket=bucket.name, Key=key, RestoreRequest=request)["ResponseMetadata"]["HTTPStatusCode"]

    assert "Restore" not in bucket.head("large")
    assert refused(restore, key="large") == (400, "MalformedXML")
    assert refused(restore, key="warm", Days=1) == (403, "InvalidObjectState")
    assert [restore("large", Days=1000), restore("large", Days=2000), restore("small", Days=1)] == [202, 200, 200]
    assert bucket.head("large")["Restore"].startswith('ongoing-request="false", expiry-date="')
    assert bucket.s3.get_object(Bucket=bucket.name, Key="small")["Restore"] == 'ongoing-request="false"'
    for listing, entries in [(bucket.s3.list_objects_v2, "Contents"), (bucket.s3.list_object_versions, "Versions")]:
        assert not any("RestoreStatus" in entry for entry in listing(Bucket=bucket.name)[entries])
        listed = listing(Bucket=bucket.name, OptionalObjectAttributes=["RestoreStatus"])[entries]
        large, small, warm = (entry.get("RestoreStatus") for entry in listed)
        assert 3999 < (large.pop("RestoreExpiryDate") - listed[0]["LastModified"]).total_seconds()
        assert (large, small, warm) == ({"IsRestoreInProgress": False}, {"IsRestoreInProgress": False}, None)

    assert restore("large", Days=1) == 200
    wait_until(lambda: "Restore" not in bucket.head("large"), what="the end of the restore")


def test_transitions_and_restores_are_sent_as_events(classed):
    bucket = Bucket(classed)
    rules = [{"QueueArn": HOOK, "Events": ["s3:LifecycleTransition", "s3:ObjectRestore:*"]}]
    bucket.s3.put_bucket_notification_configuration(Bucket=bucket.name, NotificationConfiguration={"QueueConfigurations": rules})
    bucket.put("key")
    bucket.configure(rule(Transitions=[to("GLACIER")]))
    bucket.wait_for("GLACIER")
    bucket.s3.restore_object(Bucket=bucket.name, Key="key", RestoreRequest={"Days": 1})
    drain(classed)
    assert told(classed.hook, bucket.name) == ["LifecycleTransition key", "ObjectRestore:Post key", "ObjectRestore:Completed key"]
