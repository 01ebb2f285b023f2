"""Buckets that shadow one of an old store. With MINIO=path that is a MinIO. Races are the simulator's: `sim --shadow`."""

import io
import json
import random

import pytest
from boto3.s3.transfer import TransferConfig
from botocore import UNSIGNED
from botocore.exceptions import ClientError

from support.errors import code
from support.http_mock import Handler, Mock
from support.jobs import job
from support.migration import imported, run, shadow, versions
from support.old_store import HOSTILE, fill_with_everything, seen
from support.other_store import other_store
from support.stonecrop import SECRET_KEY, admin, body, wait_until


def begin(old, new, bucket, keys=()):
    theirs = old.client()
    for key in keys:
        theirs.put_object(Bucket=bucket, Key=key, Body=f"old {key}")
    assert shadow(new, bucket, "--from", f"{old.endpoint}/{bucket}", "--paused")["state"] == "paused"
    return theirs, new.client()


def contents(s3, bucket):
    keys = [one["Key"] for one in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]
    return {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read().decode() for key in keys}


def names(s3, operation, bucket, size, **asked):
    found = []
    for page in s3.get_paginator(operation).paginate(Bucket=bucket, PaginationConfig={"PageSize": size}, **asked):
        entries = [one for kind in ("Contents", "Versions", "CommonPrefixes") for one in page.get(kind, [])]
        assert len(entries) <= size
        found += sorted(one.get("Key") or one["Prefix"] for one in entries)
    return found


@pytest.mark.basic
def test_everything_is_answered_at_once_and_kept(old, new):
    bucket = "everything"
    fill_with_everything(old.client(), bucket)
    theirs, ours = begin(old, new, bucket)
    assert seen(ours, bucket, "large", Range="bytes=7000000-7000100") == seen(theirs, bucket, "large", Range="bytes=7000000-7000100")
    for key in ["detailed", "large", "encrypted", "many/versions", "many/empty", *HOSTILE]:
        assert seen(ours, bucket, key) == seen(theirs, bucket, key)
    for key in ("gone", "no//such/../key"):
        assert code(ours.get_object, Bucket=bucket, Key=key) == "NoSuchKey"
    assert versions(ours, bucket, PaginationConfig={"PageSize": 3}) == versions(theirs, bucket)
    assert code(ours.create_bucket, Bucket=f"{bucket}--at-now") == "InvalidBucketState"
    shadow(new, bucket, "resume", "--wait")
    assert "the migration source is no longer queried" in run(new, "admin", "bucket", "shadow", bucket, "status")
    assert set(imported(new, old, "--bucket", bucket, "--dry-run", "--verify", code=1)[0]) == {f"s3://{bucket}?object-lock"}


def test_writes_see_the_old_objects_and_stay_here(old, new, old_bucket):
    at = {"Bucket": old_bucket}
    theirs, ours = begin(old, new, old_bucket, "deleted replaced created swapped copied renamed appended tagged".split())
    before = versions(theirs, old_bucket)
    assert code(ours.delete_bucket, **at) == "InvalidBucketState"
    ours.delete_objects(**at, Delete={"Objects": [{"Key": "deleted"}]})
    ours.put_object(**at, Key="replaced", Body="new")
    assert code(ours.put_object, **at, Key="created", IfNoneMatch="*") == "PreconditionFailed"
    ours.put_object(**at, Key="swapped", Body="new", IfMatch=before["swapped"][0][1])
    ours.copy_object(**at, Key="copy", CopySource=f"{old_bucket}/copied")
    ours.rename_object(**at, Key="name", RenameSource=f"{old_bucket}/renamed")
    ours.put_object(**at, Key="appended", Body="!", WriteOffsetBytes=12)
    ours.put_object_tagging(**at, Key="tagged", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    expected = {key: f"old {key}" for key in ("created", "copied", "tagged")}
    expected |= {"replaced": "new", "swapped": "new", "copy": "old copied", "name": "old renamed", "appended": "old appended!"}
    assert contents(ours, old_bucket) == expected
    shadow(new, old_bucket, "resume", "--wait")
    assert contents(ours, old_bucket) == expected and seen(ours, old_bucket, "tagged")["tags"] == {"a": "b"}
    assert versions(theirs, old_bucket) == before


def test_listings_show_both_stores_in_pages_of_any_size(old, new, old_bucket):
    dice = random.Random(1)
    everything = [f"{folder}{number:03}" for folder in ("a/", "a-", "b/", "c/d/", "e") for number in range(60)]
    # `a0` is the first name behind the folder `a/`.
    keys = set(dice.sample(everything, 260)) | {"a0", "c/d0", "c/"}
    _, ours = begin(old, new, old_bucket, keys)
    for key in dice.sample(everything, 30):
        ours.put_object(Bucket=old_bucket, Key=key)
        keys.add(key)
    deleted = set(dice.sample(everything, 40)) | {key for key in everything if key.startswith("b/")}
    ours.delete_objects(Bucket=old_bucket, Delete={"Objects": [{"Key": key} for key in deleted]})
    for operation, size in [("list_objects", 13), ("list_objects_v2", 1000), ("list_objects_v2", 100), ("list_object_versions", 17)]:
        folded = {"".join(key.partition("/")[:2]) for key in keys - deleted}
        assert names(ours, operation, old_bucket, size, Delimiter="/") == sorted(folded), operation
        assert names(ours, operation, old_bucket, size) == sorted(keys - deleted), operation


def test_late_writes_to_the_old_store_are_copied_or_reported(old, new, old_bucket):
    theirs, ours = begin(old, new, old_bucket, ["read", HOSTILE[0]])
    contents(ours, old_bucket)
    ours.put_object(Bucket=old_bucket, Key=HOSTILE[0], Body="here")
    for key in ("read", "added", HOSTILE[0]):
        theirs.put_object(Bucket=old_bucket, Key=key, Body="late")
    printed = run(new, "admin", "bucket", "shadow", old_bucket, "resume", "--wait", code=1)
    assert "written in both stores" in printed and "red\\u{1b}" in printed
    assert contents(ours, old_bucket) == {"read": "late", "added": "late", HOSTILE[0]: "here"}


def test_what_cannot_be_kept_is_answered_and_keeps_the_shadow_from_ending(old, new, old_bucket):
    _, ours = begin(old, new, old_bucket, ["key"])
    run(new, "admin", "bucket", "quota", old_bucket, "--bytes", "1")
    assert contents(ours, old_bucket) == {"key": "old key"}
    shadow(new, old_bucket, "resume")
    assert "quota" in wait_until(lambda: shadow(new, old_bucket, code=1)["previous"])["problems"][0]["reason"]
    assert shadow(new, old_bucket, "abandon")["state"] == "abandoned"
    assert contents(ours, old_bucket) == {}


@pytest.mark.nightly
def test_keys_that_cannot_be_copied_keep_the_job_failing_across_pages(old, new, old_bucket):
    begin(old, new, old_bucket, map(str, range(1001)))
    run(new, "admin", "bucket", "quota", old_bucket, "--bytes", "1")
    shadow(new, old_bucket, "resume")
    wait_until(lambda: 3 <= job(new, "shadow-copy")["failures"], 120)
    shadow(new, old_bucket, "abandon")
    wait_until(lambda: job(new, "shadow-copy")["failures"] == 0)


def upload_in_parts(s3, bucket, mebibytes):
    content = b"".join(body(1 << 20, seed) for seed in range(mebibytes))
    s3.upload_fileobj(io.BytesIO(content), bucket, "parts", Config=TransferConfig(multipart_threshold=5 << 20, multipart_chunksize=5 << 20))
    return content


@pytest.mark.parametrize("mebibytes", [6, pytest.param(257, marks=pytest.mark.nightly)])
def test_an_object_that_does_not_match_its_multipart_etag_is_not_kept(old, new, old_bucket, mebibytes):
    content = upload_in_parts(old.client(), old_bucket, mebibytes)
    with other_store(old) as proxy:
        proxy.corrupts = True
        shadow(new, old_bucket, "--from", f"http://127.0.0.1:{proxy.server_port}/{old_bucket}")
        first_pass = wait_until(lambda: json.loads(admin(new.admin_port, "bucket", "shadow", old_bucket, "--json").stdout)["previous"])
        assert first_pass["failed"] == 1 and "does not match" in first_pass["problems"][0]["reason"]
        proxy.corrupts = False
        # The background copy retries every five seconds. The first request may join a retry that has read corrupt bytes.
        try:
            new.client().get_object(Bucket=old_bucket, Key="parts", PartNumber=1)
        except ClientError as error:
            assert error.response["Error"]["Code"] == "ServiceUnavailable"
        assert new.client().get_object(Bucket=old_bucket, Key="parts", PartNumber=1)["ContentLength"]
    assert new.client().get_object(Bucket=old_bucket, Key="parts")["Body"].read() == content


def test_etags_are_not_compared_if_they_are_declared_opaque(old, make_server, old_bucket):
    new = make_server(flags=["--shadow-opaque-etags"]).start()
    upload_in_parts(old.client(), old_bucket, 6)
    with other_store(old) as proxy:
        proxy.corrupts = True
        assert shadow(new, old_bucket, "--from", f"http://127.0.0.1:{proxy.server_port}/{old_bucket}", "--wait")["state"] == "complete"


def test_an_old_store_that_is_away_is_no_empty_one(make_server):
    away, own = make_server().start(), make_server().start()
    away.client().create_bucket(Bucket="photos")
    _, ours = begin(away, own, "photos", ["kept", "deleted", "other"])
    ours.get_object(Bucket="photos", Key="kept")["Body"].read()
    ours.delete_object(Bucket="photos", Key="deleted")
    away.kill()
    own.kill()
    assert not any(SECRET_KEY.encode() in path.read_bytes() for path in own.disks[0].glob("meta/**/*") if path.is_file())
    ours = own.start().client()
    assert ours.get_object(Bucket="photos", Key="kept")["Body"].read() == b"old kept"
    assert code(ours.get_object, Bucket="photos", Key="other") == "ServiceUnavailable"
    assert code(ours.list_objects_v2, Bucket="photos") == "ServiceUnavailable"
    # Had the old store been asked, this would be unavailable, too.
    assert code(own.client(signature_version=UNSIGNED).get_object, Bucket="photos", Key="other") == "AccessDenied"
    shadow(own, "photos", "resume")
    assert "cannot connect" in wait_until(lambda: shadow(own, "photos", code=1)["error"])
    away.start()
    shadow(own, "photos", "--wait")
    away.kill()
    assert set(contents(ours, "photos")) == {"kept", "other"}


def test_loops_filled_buckets_and_other_keys_than_the_root_s_are_refused(new):
    def attempt(bucket, source, code=1, **variables):
        return run(new, "admin", "bucket", "shadow", bucket, "--from", f"{new.endpoint}/{source}", "--paused", code=code, **variables)

    for bucket in ("first", "filled"):
        new.client().create_bucket(Bucket=bucket)
    new.client().put_object(Bucket="filled", Key="key")
    assert "loop" in attempt("first", "first")
    attempt("second", "first", code=0)
    assert "loop" in attempt("first", "second")
    assert "already shadows a different source bucket" in attempt("second", "filled")
    assert "empty" in attempt("filled", "first")
    assert "NoSuchBucket" in attempt("third", "nothing")
    assert "SignatureDoesNotMatch" in attempt("third", "first", STONECROP_SOURCE_SECRET_KEY="another-secret")
    other = json.loads(run(new, "admin", "account", "create", "other", "--json"))
    assert "AccessDenied" in attempt("third", "first", AWS_ACCESS_KEY_ID=other["access_key"], AWS_SECRET_ACCESS_KEY=other["secret_key"])
    assert "third" not in str(new.client().list_buckets())


def test_no_redirection_is_followed(new):
    asked = []

    class Redirecting(Handler):
        def do_GET(self):
            asked.append(self.path)
            self.reply(307, headers={"Location": "/elsewhere"})

    with Mock(Redirecting) as mock:
        printed = run(new, "admin", "bucket", "shadow", "moved", "--from", f"{mock.url}/moved", code=1)
    assert "307" in printed and asked == ["/moved?versioning"]


def test_status_counts_while_a_page_is_copied(old, new, old_bucket):
    theirs = old.client()
    for number in range(99):
        theirs.put_object(Bucket=old_bucket, Key=f"{number:03}", Body=b"x" * 20_000)
    shadow(new, old_bucket, "--from", f"{old.endpoint}/{old_bucket}", "--rate", "64KiB")
    wait_until(lambda: 0 < shadow(new, old_bucket, "resume")["current"]["copied"] < 99)
    shadow(new, old_bucket, "--rate", "1GiB")
    assert shadow(new, old_bucket, "--wait")["previous"]["keys"] == 99
