"""What a pair preserves besides bytes: retention, encryption, version order, clocks, and the result of a restore."""

import datetime
import json

import pytest

import test_two_way
from test_identities import code
from test_time_travel import write
from test_two_way import pair
from two_sites import observe

here, link, source, there = test_two_way.here, test_two_way.link, test_two_way.source, test_two_way.there


def set_default(side, bucket, mode, days):
    rule = {"DefaultRetention": {"Mode": mode, "Days": days}}
    side.s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule})


def retention(side, bucket, key):
    """The mode, and the remaining days."""
    head = side.s3.head_object(Bucket=bucket, Key=key)
    until = head.get("ObjectLockRetainUntilDate")
    return until and (head["ObjectLockMode"], round((until - datetime.datetime.now(datetime.UTC)) / datetime.timedelta(days=1)))


@pytest.mark.parametrize("is_strict_here", [True, False])
def test_defaults_that_are_set_after_pairing_protect_the_writes_of_the_partner(here, there, is_strict_here):
    bucket = pair(here, here.bucket({"earlier": b"0"}, is_versioned=True))
    strict, lax = (here, there) if is_strict_here else (there, here)
    set_default(strict, bucket, "COMPLIANCE", 30)
    encryption = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    strict.s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [encryption]})
    version = lax.s3.put_object(Bucket=bucket, Key="plain", Body=b"1")["VersionId"]
    here.wait(bucket)
    assert strict.s3.head_object(Bucket=bucket, Key="plain")["ServerSideEncryption"] == "AES256"
    set_default(lax, bucket, "GOVERNANCE", 2)
    write(lax.s3, bucket, {"weaker": b"2"})
    until = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=5)
    lax.s3.put_object(Bucket=bucket, Key="explicit", Body=b"3", ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=until)
    write(strict.s3, bucket, {"own": b"4"})
    assert here.wait(bucket)["twoWay"]["conflicts"] == 0
    expected = {"earlier": None, "explicit": ("GOVERNANCE", 5)} | dict.fromkeys(["plain", "weaker", "own"], ("COMPLIANCE", 30))
    for side in here, there:
        assert {key: retention(side, bucket, key) for key in expected} == expected
        assert code(side.s3.delete_object, Bucket=bucket, Key="plain", VersionId=version, BypassGovernanceRetention=True) == "AccessDenied"


def test_contradicting_default_retentions_are_reported_and_weaken_nothing(here, there):
    bucket = there.bucket(name=here.bucket(is_versioned=True), is_versioned=True)
    set_default(here, bucket, "COMPLIANCE", 2)
    set_default(there, bucket, "GOVERNANCE", 30)
    write(there.s3, bucket, {"key": b"1"})
    here.run("replicate", bucket, "tokyo", "--two-way")
    assert "key" in json.dumps(here.wait(bucket, "failing", saying="same default")["failures"])
    set_default(here, bucket, "COMPLIANCE", 30)
    here.wait(bucket)
    assert retention(there, bucket, "key") == ("COMPLIANCE", 30) and observe(here.s3, bucket) == observe(there.s3, bucket)
