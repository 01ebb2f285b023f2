"""The settings of a bucket reach its replica and its restored copy, and grant nothing before the operator is told."""

import json

import pytest

from support.backups import flip, packs
from support.errors import code
from support.identities import Identity, allow, deny, policy
from support.replicas import BLOCK, LOCK, RULES, encrypt, promote, publish, rule_status, sites as sites, visit
from support.snapshots import contents, write
from support.stonecrop import admin, body
from support.two_sites import add_site


def protect(side, bucket):
    side.s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=LOCK)
    side.s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": RULES})
    admin(side.server.admin_port, "bucket", "quota", bucket, "--bytes", "1000").check_returncode()


def is_full(side, bucket):
    return code(side.s3.put_object, Bucket=bucket, Key="more", Body=body(2000)) is not None


def test_restrictions_apply_at_once_and_the_rest_at_promotion(sites):
    here, there = sites
    bucket = here.bucket({"open": b"1", "private": b"2"}, is_versioned=True)
    copy = f"{bucket}-copy"
    here.run("replicate", bucket, "tokyo", "--to", copy)
    here.wait(bucket)
    publish(here, bucket)
    protect(here, bucket)
    encrypt(here, bucket, SSEAlgorithm="AES256")
    here.s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    here.run("snapshot", "schedule", bucket, "daily:7")
    assert here.wait(bucket)["notes"] == []
    assert there.s3.get_bucket_tagging(Bucket=copy)["TagSet"] == [{"Key": "a", "Value": "b"}]
    assert (visit(there, f"{copy}/open"), code(there.s3.get_object, Bucket=copy, Key="private")) == (403, "AccessDenied")
    assert rule_status(there, copy) == "Disabled"
    here.s3.delete_bucket_tagging(Bucket=bucket)
    here.wait(bucket)
    assert code(there.s3.get_bucket_tagging, Bucket=copy) == "NoSuchTagSet"

    there.run("replicate", "promote", copy, code=2, said="policy: will be applied (it allows public access)")
    assert visit(there, f"{copy}/open") == 403
    told = promote(there, copy)
    assert {name for name, entry in told.items() if entry["applied"]} == set(told) == {"policy", "quota", "snapshot schedule", "lifecycle rules"}
    assert (visit(there, f"{copy}/open"), visit(there, f"{copy}/private")) == (200, 403)
    write(there.s3, copy, {"new": b"3"})
    found = there.s3.head_object(Bucket=copy, Key="new")
    assert (found["ObjectLockMode"], found["ServerSideEncryption"], "Expiration" in found) == ("GOVERNANCE", "AES256", True)
    assert is_full(there, copy) and "daily:7" in there.run("snapshot", "schedule", copy)
    assert promote(there, copy) == {}


def test_own_and_unusable_settings_are_listed_and_never_weakened(sites):
    here, there = sites
    bucket = there.bucket(name=here.bucket({"open": b"1"}))
    there.s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration=BLOCK)
    there.run("snapshot", "schedule", bucket, "daily:30")
    here.run("snapshot", "schedule", bucket, "daily:1")
    publish(here, bucket)
    encrypt(here, bucket, SSEAlgorithm="aws:kms", KMSMasterKeyID="photos")
    here.run("replicate", bucket, "tokyo")
    assert len(here.wait(bucket)["notes"]) == 4
    told = promote(there, bucket)
    assert {name for name, entry in told.items() if not entry["applied"]} == {"public access block", "policy", "default encryption", "snapshot schedule"}
    assert visit(there, f"{bucket}/open") == 403 and "daily:30" in there.run("snapshot", "schedule", bucket)
    assert there.s3.put_object(Bucket=bucket, Key="new", Body=b"2")["ServerSideEncryption"] == "aws:kms"


def test_the_block_of_a_new_replica_gives_way_to_that_of_its_source(sites):
    here, there = sites
    bucket = there.bucket(name=here.bucket({"open": b"1"}))
    publish(here, bucket)
    here.s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={"RestrictPublicBuckets": True})
    here.run("replicate", bucket, "tokyo")
    assert here.wait(bucket)["notes"] == []
    promote(there, bucket)
    assert visit(there, f"{bucket}/open") == 403


def test_a_failback_brings_the_settings_that_were_changed_meanwhile(sites):
    here, there = sites
    bucket = here.bucket({"a": b"1", "b": b"2"}, is_versioned=True)
    publish(here, bucket, but="a")
    protect(here, bucket)
    here.run("replicate", bucket, "tokyo")
    here.wait(bucket)
    promote(there, bucket)
    publish(there, bucket, but="b")
    there.run("replicate", bucket, "home", "--overwrite", "--yes")
    there.wait(bucket)
    assert rule_status(here, bucket) == "Disabled"
    promote(here, bucket)
    assert (visit(here, f"{bucket}/a"), visit(here, f"{bucket}/b"), rule_status(here, bucket)) == (200, 403, "Enabled")


def test_a_failback_revives_neither_access_nor_rules_that_were_removed_meanwhile(sites):
    here, there = sites
    bucket = here.bucket({"a": b"1"}, is_versioned=True)
    publish(here, bucket)
    protect(here, bucket)
    here.s3.delete_public_access_block(Bucket=bucket)
    here.s3.put_bucket_acl(Bucket=bucket, ACL="public-read")
    here.run("replicate", bucket, "tokyo")
    here.wait(bucket)
    promote(there, bucket)
    there.run("public", f"s3://{bucket}", "none")
    there.s3.delete_bucket_policy(Bucket=bucket)
    there.s3.delete_bucket_lifecycle(Bucket=bucket)
    there.run("replicate", bucket, "home", "--overwrite", "--yes")
    there.wait(bucket)
    assert (visit(here, f"{bucket}/a"), visit(here, bucket)) == (403, 403)
    promote(here, bucket)
    assert (visit(here, f"{bucket}/a"), visit(here, bucket), rule_status(here, bucket)) == (403, 403, "Disabled")


def test_overwriting_an_empty_bucket_ends_its_public_access(sites):
    here, there = sites
    bucket = there.bucket(name=here.bucket({"a": b"private"}))
    publish(there, bucket)
    here.run("replicate", bucket, "tokyo", "--overwrite", "--yes")
    here.wait(bucket)
    assert contents(there.s3, bucket) == {"a": b"private"} and visit(there, f"{bucket}/a") == 403


def test_overwriting_an_own_replica_replaces_its_settings(sites):
    here, there = sites
    bucket = here.bucket({"a": b"private"})
    here.run("replicate", bucket, "tokyo")
    here.wait(bucket)
    publish(there, bucket)
    assert here.run.json("replicate", bucket, "tokyo", "--overwrite", "--yes")[0]["warnings"] == []
    assert here.wait(bucket)["notes"] == [] and visit(there, f"{bucket}/a") == 403


@pytest.mark.parametrize("may_set_policy", [True, False])
def test_a_takeover_replaces_the_settings_that_its_key_may_set_and_lists_the_others(sites, may_set_policy):
    here, there = sites
    bucket = there.bucket({"old": b"1"}, here.bucket({"a": b"private"}))
    actions = ["stonecrop:ExportBucket", "stonecrop:ReceiveReplica", "stonecrop:RestoreBucket", "s3:PutLifecycleConfiguration"]
    user = there.root.user(bucket, allow(actions + ["s3:PutBucketPolicy", "s3:DeleteBucketPolicy"] * may_set_policy))
    add_site(here.run, bucket, there.server.endpoint, keys=(user.access_key, user.secret_key))
    publish(there, bucket)
    there.s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": RULES})
    for side, value in (here, "new"), (there, "old"):
        side.s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": [{"Key": "a", "Value": value}]})
    warnings = here.run.json("replicate", bucket, bucket, "--overwrite", "--yes", said="tags: differs")[0]["warnings"]
    assert "that are not in" in warnings.pop()
    assert [line.partition(":")[0] for line in warnings] == ["tags"] + ["policy"] * (not may_set_policy)
    here.wait(bucket)
    assert visit(there, f"{bucket}/a") == (403 if may_set_policy else 200) and rule_status(there, bucket) == "Disabled"
    assert there.s3.get_bucket_tagging(Bucket=bucket)["TagSet"] == [{"Key": "a", "Value": "old"}]


def test_only_the_root_user_makes_offered_settings_take_effect(sites):
    here, there = sites
    user = there.root.user("site", allow(["s3:CreateBucket", "stonecrop:ExportBucket", "stonecrop:ReceiveReplica"]))
    add_site(here.run, "limited", there.server.endpoint, keys=(user.access_key, user.secret_key))
    bucket = here.bucket({"open": b"1"})
    publish(here, bucket)
    here.run("replicate", bucket, "limited")
    here.wait(bucket)
    told = there.run("replicate", "promote", bucket, "--yes", AWS_ACCESS_KEY_ID=user.access_key, AWS_SECRET_ACCESS_KEY=user.secret_key)
    assert "policy: differs from the source" in told and "Allow" not in there.s3.get_bucket_policy(Bucket=bucket)["Policy"]
    assert promote(there, bucket)["policy"]["applied"] and visit(there, f"{bucket}/open") == 200


def test_a_policy_keeps_minios_dialect_in_a_replica_a_restored_copy_and_a_snapshot(sites):
    here, there = sites
    bucket = here.bucket({"open": b"1", "private": b"2"}, is_versioned=True)
    publish(here, bucket)
    marked = json.loads(here.s3.get_bucket_policy(Bucket=bucket)["Policy"]) | {"Dialect": "MinIO"}
    here.s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(marked))
    here.run("snapshot", "create", bucket, "--name", "then")
    here.s3.get_object(Bucket=f"{bucket}--at-then", Key="private")
    here.run("backup", "run", "vault", bucket)
    here.run("backup", "restore", "vault", bucket, "--endpoint", there.server.endpoint)
    copy = f"{bucket}-copy"
    here.run("replicate", bucket, "tokyo", "--to", copy)
    here.wait(bucket)
    there.s3.get_object(Bucket=copy, Key="private")
    promote(there, copy)
    for name in (bucket, copy):
        assert (visit(there, f"{name}/open"), visit(there, f"{name}/private")) == (200, 403)
        there.s3.get_object(Bucket=name, Key="private")


def test_an_emptied_bucket_is_restored_whatever_its_settings(sites):
    here, _ = sites
    objects = {"large": body(5000)}
    bucket = here.bucket(objects, is_versioned=True)
    here.run("backup", "run", "vault", bucket)
    here.run("rm", "--recursive", "--versions", "--force", f"s3://{bucket}")
    other = here.bucket(is_versioned=True)
    for name, flags in ((bucket, []), (other, ["--into", other])):
        protect(here, name)
        encrypt(here, name, SSEAlgorithm="aws:kms", KMSMasterKeyID="retired")
        assert "proven" in here.run("backup", "restore", "vault", bucket, *flags, said="are disabled")
        assert here.s3.head_object(Bucket=name, Key="large")["ServerSideEncryption"] == "aws:kms"
        assert contents(here.s3, name) == objects and rule_status(here, name) == "Disabled"
        assert here.s3.get_object_lock_configuration(Bucket=name)["ObjectLockConfiguration"] == LOCK
        assert "retired" in json.dumps(here.s3.get_bucket_encryption(Bucket=name)["ServerSideEncryptionConfiguration"])
        here.s3.delete_bucket_encryption(Bucket=name)
        assert is_full(here, name)


def test_an_incomplete_restore_names_its_missing_settings_and_the_promotion_applies_them(sites):
    here, there = sites
    bucket = here.bucket({"large": body(100_000)}, is_versioned=True)
    protect(here, bucket)
    here.run("backup", "run", "vault", bucket)
    flip(packs(here.run)[-1])
    said = "not restored yet: default retention, quota, lifecycle rules"
    here.run("backup", "restore", "vault", bucket, "--endpoint", there.server.endpoint, code=1, said=said)
    assert set(promote(there, bucket)) == {"default retention", "quota", "lifecycle rules"}
    assert there.s3.get_object_lock_configuration(Bucket=bucket)["ObjectLockConfiguration"] == LOCK
    assert is_full(there, bucket) and rule_status(there, bucket) == "Disabled"


def test_any_key_brings_a_changed_denial_and_removes_none(sites):
    here, there = sites
    user = there.root.user("narrow", allow(["s3:CreateBucket", "stonecrop:ExportBucket", "stonecrop:ReceiveReplica"]))
    add_site(here.run, "narrow", there.server.endpoint, keys=(user.access_key, user.secret_key))
    bucket = here.bucket({"first": b"1", "second": b"2", "third": b"3"})
    here.run("replicate", bucket, "narrow")
    for key in ["first", "second"]:
        denial = deny("s3:GetObject", f"arn:aws:s3:::{bucket}/{key}", Principal="*", Sid="Secret")
        here.s3.put_bucket_policy(Bucket=bucket, Policy=policy(denial))
        here.wait(bucket)
    assert [code(there.s3.get_object, Bucket=bucket, Key=key) for key in ["first", "second"]] == ["AccessDenied"] * 2
    assert there.s3.get_object(Bucket=bucket, Key="third")["Body"].read() == b"3"


def test_the_replica_of_a_tenant_reserves_no_name_of_another_account(sites):
    here, there = sites
    made = json.loads(admin(there.server.admin_port, "account", "create", "lodger", "--json").stdout)
    tenant, bucket = Identity(there.server, made["access_key"], made["secret_key"]), here.bucket({"key": b"1"})
    accounts = [who.sts.get_caller_identity()["Account"] for who in (there.root, tenant)]
    exempt = {"AWS": [f"arn:aws:iam::{account}:user/newcomer" for account in accounts]}
    here.s3.put_bucket_policy(Bucket=bucket, Policy=policy(deny("s3:GetObject", f"arn:aws:s3:::{bucket}/closed/*", NotPrincipal=exempt)))
    add_site(here.run, "lodging", there.server.endpoint, keys=(tenant.access_key, tenant.secret_key))
    here.run("replicate", bucket, "lodging")
    here.wait(bucket)
    assert [code(who.iam.create_user, UserName="newcomer") for who in (there.root, tenant)] == [None, "InvalidInput"]
