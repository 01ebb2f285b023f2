"""Policies in MinIO's dialect: the recorded decisions of a real MinIO, and the features that MinIO lacks."""

import json

import pytest
from botocore import UNSIGNED

from support.browser import client
from support.errors import code
from support.migration import imported, run
from support.minio_exports import archive, iam, policy, secret, statement
from support.minio_policies.store import Store
from support.minio_policies.world import RECORD, Candidates, World
from support.stonecrop import ACCESS_KEY, s3_client

NAME = {"Bucket": "site", "Key": "private/a"}


def denied(call, **arguments):
    assert code(call, **arguments) == "AccessDenied"


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("stride", [8, pytest.param(1, marks=pytest.mark.nightly)], ids=["sample", "all"])
def test_the_decisions_are_those_of_minio(make_server, tmp_path, stride):
    record = json.loads(RECORD.read_text())
    candidates, rejected = Candidates(record["seed"]), record["rejected"].split()
    world = World(candidates, rejected, record["chosen"])
    assert world.digest() == record["digest"], "the generator has changed: run scripts/compatibility/compare-policies --record"
    assert sum(map(len, world.calls)) >= 10_000
    old, new = make_server().start(), make_server().start()
    source, store = old.client(), Store(new.host)
    for bucket in world.bucket_policies:
        source.create_bucket(Bucket=bucket)
        store.fill(bucket)
    (tmp_path / "iam.zip").write_bytes(world.iam_export())
    (tmp_path / "buckets.zip").write_bytes(world.bucket_export())
    imported(new, old, "--no-objects", "--iam", tmp_path / "iam.zip", "--bucket-metadata", tmp_path / "buckets.zip")
    old.kill()
    assert candidates.rejected_by(store) == rejected
    world.callers, world.calls = world.callers[::stride], world.calls[::stride]
    differences = list(world.differences(store, record["decisions"][::stride]))
    assert not differences, "\n".join(differences[:200])


@pytest.fixture
def site(make_server, tmp_path):
    """A server with imported users, and a bucket that anonymous callers can use except for reading `private/`."""
    old, new = make_server().start(), make_server().start()
    old.client().create_bucket(Bucket="site")
    for key in ("private/a", "open"):
        old.client().put_object(Bucket="site", Key=key, Tagging=f"kind={key[:4]}")
    reads = "s3:GetObject s3:PutObject s3:ListBucket"
    tagged = {"StringEquals": {"s3:ExistingObjectTag/kind": "priv"}}
    policies = {
        "star": policy(statement("Allow", "*")),
        "plain": policy(statement("Allow", reads, "site/*")),
        "tagged": policy(statement("Allow", reads), statement("Deny", "s3:GetObject", Condition=tagged)),
    }
    public = policy(statement("Allow", reads, "site*", Principal="*"), statement("Deny", "s3:GetObject", "site/private/*", Principal="*"))
    accounts = {"of-root": {"parent": ACCESS_KEY}}
    (tmp_path / "iam.zip").write_bytes(archive(iam(policies, {name: name for name in policies}, {}, accounts)))
    (tmp_path / "buckets.zip").write_bytes(archive({"site/policy.json": public}))
    imported(new, old, "--iam", tmp_path / "iam.zip", "--bucket-metadata", tmp_path / "buckets.zip")
    new.user = lambda name: s3_client(new.endpoint, name, secret(name))
    new.anybody = new.client(signature_version=UNSIGNED)
    return new


def test_a_bucket_policy_has_minios_rules_only_with_its_mark(site):
    root = site.restart().client()
    root.get_object(**NAME)
    site.user("plain").get_object(**NAME)
    denied(site.anybody.get_object, **NAME)
    document = json.loads(root.get_bucket_policy(Bucket="site")["Policy"])
    assert document.pop("Dialect") == "MinIO"
    root.put_bucket_policy(Bucket="site", Policy=json.dumps(document))
    denied(root.get_object, **NAME)


def test_an_upload_belongs_to_the_bucket_and_gets_no_forbidden_acl(site):
    site.client().delete_public_access_block(Bucket="site")
    for writer in (site.anybody, site.user("plain")):
        writer.put_object(**NAME, ACL="public-read", Body=b"new")
        assert site.user("plain").get_object(**NAME)["Body"].read() == b"new"
        assert "AllUsers" not in str(site.client().get_object_acl(**NAME)["Grants"])


def test_wildcards_and_implied_actions_do_not_reach_features_that_minio_lacks(site):
    for name in ("star", "of-root"):
        denied(client(site, "iam", name, secret(name)).list_roles)
        keys = {"AWS_ACCESS_KEY_ID": name, "AWS_SECRET_ACCESS_KEY": secret(name)}
        assert "stonecrop:CreateSnapshot" in run(site, "snapshot", "create", "site", "--name", "then", code=1, **keys)
    run(site, "snapshot", "create", "site", "--name", "then")
    site.user("star").get_object(Bucket="site--at-then", Key="private/a")
    for s3 in (site.anybody, site.user("plain")):
        denied(s3.get_object, Bucket="site--at-then", Key="open")
        denied(s3.list_object_versions, Bucket="site--at-then")


def test_a_copy_does_not_evade_a_condition_on_stored_tags(site):
    site.user("tagged").copy_object(Bucket="site", Key="copy", CopySource="site/open")
    denied(site.user("tagged").copy_object, Bucket="site", Key="copy", CopySource=NAME)


def test_each_policy_of_a_user_keeps_its_own_rules(site):
    for bucket in ("other", "unseen"):
        site.client().create_bucket(Bucket=bucket)
    amazon = policy(statement("Allow", "s3:*", "other/*"), statement("Deny", "s3:*", "site/*"))
    client(site, "iam").put_user_policy(UserName="plain", PolicyName="amazon", PolicyDocument=json.dumps(amazon))
    s3 = site.user("plain")
    s3.put_object(Bucket="other", Key="key")
    denied(s3.list_objects_v2, Bucket="other")
    s3.list_objects_v2(Bucket="site")
    denied(s3.get_object, **NAME)
    page = s3.list_buckets(MaxBuckets=1)
    assert [bucket["Name"] for bucket in page["Buckets"]] == ["site"] and "ContinuationToken" not in page


def test_the_action_star_keeps_its_resource_in_a_session_policy(site):
    limit = json.dumps(policy(statement("Allow", "*", "site/open")))
    keys = client(site, "sts").assume_role(RoleArn="arn:xxx:xxx:xxx:xxxx", RoleSessionName="any", Policy=limit)["Credentials"]
    s3 = client(site, "s3", keys["AccessKeyId"], keys["SecretAccessKey"], keys["SessionToken"])
    s3.get_object(Bucket="site", Key="open")
    denied(s3.get_object, **NAME)
