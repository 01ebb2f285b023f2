"""Revoked keys stay revoked at other sites, and denials and settings reach renamed and chained replicas."""

import random

import pytest

from support.errors import code
from support.identities import Identity, allow, deny, policy
from support.replicas import BLOCK, RULES, promote, publish, rule_status, visit
from support.sites import SEEDS, Side
from support.stonecrop import wait_until
from support.two_sites import add_site, copy_disk

pytestmark = [pytest.mark.first_answer, pytest.mark.one_process]


@pytest.fixture
def here(make_server):
    return Side(make_server().start())


@pytest.fixture
def there(make_server):
    return Side(make_server().start())


def send_identities(source, target, name="tokyo", **options):
    return add_site(source.run, name, target.server.endpoint, "--identities", **options)


def works(side, user):
    return code(Identity(side.server, user.access_key, user.secret_key).s3.list_buckets) != "InvalidAccessKeyId"


def revoke(side, name, user):
    side.root.iam.delete_access_key(UserName=name, AccessKeyId=user.access_key)


def test_identities_travel_one_way(here, there):
    ann = here.root.user("ann")
    send_identities(here, there)
    send_identities(there, here, "home", code=1, said="identities replicate in one direction only")
    revoke(here, "ann", ann)
    there.run("site", "list", code=1, said="identities replicate in one direction only")
    assert "has all identities" in here.run("site", "list")
    assert not works(here, ann) and not works(there, ann)

    add_site(here.run, "tokyo", there.server.endpoint, said="keys that are deleted on this cluster stay valid at the site")
    bob = there.root.user("bob")
    assert "has all identities" in there.run("site", "list")
    assert works(here, bob)


def test_a_site_that_is_added_again_loses_the_keys_revoked_meanwhile(here, there):
    ann = here.root.user("ann")
    send_identities(here, there)
    assert "including their access keys" in here.run("site", "remove", "tokyo")
    revoke(here, "ann", ann)
    assert works(there, ann)
    assert "has all identities" in send_identities(here, there, "another-name")
    assert not works(there, ann)


@pytest.mark.parametrize("seed", SEEDS)
def test_after_any_history_the_site_has_its_own_keys_and_the_valid_ones_of_its_source(here, there, seed):
    chance, own, users, valid = random.Random(seed), there.root.user("own"), {}, set()
    send_identities(here, there, "site-0")
    for step in range(5):
        if chance.random() < 0.7:
            here.run("site", "remove", f"site-{step}")
        else:
            add_site(here.run, f"site-{step}", there.server.endpoint)
        for name in chance.sample(sorted(valid), len(valid) // 2):
            revoke(here, name, users[name])
            valid.remove(name)
        for name in (f"user-{step}-{number}" for number in range(chance.randint(1, 3))):
            users[name] = here.root.user(name)
            valid.add(name)
        send_identities(here, there, f"site-{step + 1}")
    assert {name for name, user in users.items() if works(there, user)} == valid and works(there, own)


@pytest.mark.parametrize("names", [["tokyo"], ["tokyo", "alias"]], ids=["one-name", "two-names"])
def test_a_source_on_old_disks_is_refused_until_the_site_is_added_again(here, there, names):
    ann = here.root.user("ann")
    for name in names:
        send_identities(here, there, name)
    disk = here.server.disks[0].name
    copy_disk(here.server, disk, "old")
    revoke(here, "ann", ann)
    wait_until(lambda: not works(there, ann))
    copy_disk(here.server, "old", disk)
    here.run("site", "list", code=1, said="would restore revoked keys")
    for number in range(3):
        here.root.iam.create_group(GroupName=f"unrelated-{number}")
    here.run("site", "list", code=1, said="would restore revoked keys")
    assert not works(there, ann)
    here.run("site", "remove", "tokyo")
    assert "has all identities" in send_identities(here, there)
    assert works(there, ann)
    here.run("site", "list")


def test_a_rollback_is_detected_after_more_changes_than_were_lost(here, there):
    ann = here.root.user("ann")
    send_identities(here, there)
    disk = here.server.disks[0].name
    copy_disk(here.server, disk, "old")
    revoke(here, "ann", ann)
    here.run("site", "list")
    there.server.stop()
    copy_disk(here.server, "old", disk)
    bob = here.root.user("bob", allow("s3:*"))
    there.server.start()
    here.run("site", "list", code=1, said=ann.access_key)
    assert not works(there, ann)
    revoke(here, "ann", ann)
    here.run("site", "remove", "tokyo")
    send_identities(here, there)
    assert works(there, bob) and not works(there, ann)


def test_a_conflict_delays_no_revocation(here, there):
    ann, bob = here.root.user("ann"), here.root.user("bob", allow("s3:*"))
    copy = Identity(there.server, bob.access_key, bob.secret_key).s3
    send_identities(here, there)
    there.root.iam.tag_user(UserName="bob", Tags=[{"Key": "a", "Value": "b"}])
    revoke(here, "ann", ann)
    here.run("site", "list", code=1, said="bob differs on the target")
    assert works(there, bob) and not works(there, ann)
    here.root.iam.put_user_policy(UserName="bob", PolicyName="less", PolicyDocument=policy(deny("s3:GetObject")))
    here.run("site", "list", code=1, said="suspends there: 1")
    assert code(copy.list_buckets) == "AccessDenied"
    here.server.stop()
    there.root.iam.delete_user_policy(UserName="bob", PolicyName="StonecropSiteConflict")
    assert code(copy.list_buckets) is None
    here.server.start()
    here.run("site", "list", code=1, said="suspends there: 1")
    there.root.iam.untag_user(UserName="bob", TagKeys=["a"])
    here.run("site", "list")
    assert code(copy.list_buckets) is None and "less" in there.root.iam.list_user_policies(UserName="bob")["PolicyNames"]

    there.root.iam.update_user(UserName="bob", NewUserName="rob")
    revoke(here, "bob", bob)
    here.run("site", "list")
    there.root.iam.update_user(UserName="rob", NewUserName="robert")
    assert not works(there, bob)


def test_a_refused_creation_gives_no_claim_to_a_later_bucket(here, there):
    site = there.root.user("site", allow(["stonecrop:ExportBucket", "stonecrop:ReceiveReplica"]))
    add_site(here.run, "tokyo", there.server.endpoint, keys=(site.access_key, site.secret_key))
    user, bucket = here.root.user("ann", allow("*")), here.bucket({"a": b"1"})
    here.run("replicate", bucket, "tokyo", AWS_ACCESS_KEY_ID=user.access_key, AWS_SECRET_ACCESS_KEY=user.secret_key)
    here.wait(bucket, "failing", saying="CreateBucket")
    there.bucket(name=bucket)
    here.wait(bucket, "failing", saying="only the root user")


def test_only_root_replicates_into_an_existing_bucket(here, there):
    add_site(here.run, "tokyo", there.server.endpoint)
    user = here.root.user("ann", allow("*"))
    keys = {"AWS_ACCESS_KEY_ID": user.access_key, "AWS_SECRET_ACCESS_KEY": user.secret_key}
    new, taken = here.bucket({"a": b"1"}), there.bucket(name=here.bucket({"a": b"1"}, is_versioned=True))
    here.run("replicate", new, "tokyo", **keys)
    here.run("replicate", taken, "tokyo", code=1, said="only the root user", **keys)
    rules = {"Role": "", "Rules": [{"ID": "all", "Status": "Enabled", "Prefix": "", "Destination": {"Bucket": f"arn:aws:s3:::{taken}"}}]}
    user.s3.put_bucket_replication(Bucket=taken, ReplicationConfiguration=rules)
    here.wait(new)
    here.wait(taken, "failing", saying="only the root user")
    here.run("replicate", new, "tokyo", **keys)
    here.s3.put_bucket_replication(Bucket=taken, ReplicationConfiguration=rules)
    here.wait(taken)


def test_denials_reach_the_replica_or_the_status_says_so(here, there):
    add_site(here.run, "tokyo", there.server.endpoint)
    here.bucket({"open": b"1", "a/secret": b"2"}, "payroll")
    denial = deny("s3:GetObject", "arn:aws:s3:::pay*/secret", Principal="*")
    here.s3.put_bucket_policy(Bucket="payroll", Policy=policy(allow("s3:GetObject", "arn:aws:s3:::payroll*", Principal="*"), denial))
    there.s3.put_public_access_block(Bucket=there.bucket(name="copy"), PublicAccessBlockConfiguration=BLOCK)
    here.run("replicate", "payroll", "tokyo", "--to", "copy")
    here.wait("payroll")
    assert [code(there.s3.get_object, Bucket="copy", Key=key) for key in ("open", "a/secret")] == [None, "AccessDenied"]
    same = deny(["s3:GetObject"], ["arn:aws:s3:::copy/secret", "arn:aws:s3:::copy/*/secret"], Principal="*", Sid="Own")
    there.s3.put_bucket_policy(Bucket="copy", Policy=policy(same))
    assert there.s3.get_bucket_policy(Bucket="copy")["Policy"] == policy(same)
    here.wait("payroll")


def test_a_local_policy_follows_the_denials_of_the_source(here, there):
    add_site(here.run, "tokyo", there.server.endpoint)
    here.bucket({"first": b"1", "second": b"2", "own": b"3"}, "payroll")

    def denying(key):
        return deny("s3:GetObject", f"arn:aws:s3:::payroll/{key}", Principal="*")

    def denied():
        return [key for key in ("first", "second", "own") if code(there.s3.get_object, Bucket="payroll", Key=key)]

    here.s3.put_bucket_policy(Bucket="payroll", Policy=policy(denying("first")))
    here.run("replicate", "payroll", "tokyo")
    here.wait("payroll")
    local = policy(allow("s3:GetObject", "arn:aws:s3:::payroll/*", Principal="*"), denying("own"))
    here.run("replicate", "pause", "payroll", "tokyo")
    there.s3.put_bucket_policy(Bucket="payroll", Policy=local)
    assert denied() == ["first", "own"] and [visit(there, f"payroll/{key}") for key in ("first", "second")] == [403, 200]
    there.s3.delete_bucket_policy(Bucket="payroll")
    assert denied() == ["first"]
    here.run("replicate", "resume", "payroll", "tokyo")
    here.s3.put_bucket_policy(Bucket="payroll", Policy=policy(denying("second")))
    here.wait("payroll")
    assert denied() == ["second"]
    there.s3.put_bucket_policy(Bucket="payroll", Policy=local)
    here.s3.put_bucket_policy(Bucket="payroll", Policy=policy(denying("first")))
    here.wait("payroll")
    assert denied() == ["first", "own"]
    promote(there, "payroll")
    assert denied() == ["first", "own"]
    there.s3.put_bucket_policy(Bucket="payroll", Policy=local)
    assert denied() == ["own"]


@pytest.mark.parametrize("target", ["replica", "replica with a policy", "partner"])
def test_a_received_policy_exempts_no_later_user(here, there, target):
    add_site(here.run, "tokyo", there.server.endpoint)
    root = here.root.sts.get_caller_identity()["Arn"]
    gone, planned = (root.replace(":root", f":user/{name}") for name in ("gone", "planned"))
    here.bucket({"secret": b"1"}, "payroll", is_versioned=True)
    if target == "replica with a policy":
        here.run("replicate", "payroll", "tokyo")
        here.wait("payroll")
        grant = allow("s3:GetObject", "arn:aws:s3:::payroll/*", Principal={"AWS": planned})
        there.s3.put_bucket_policy(Bucket="payroll", Policy=policy(grant))
    denial = deny("s3:GetObject", "arn:aws:s3:::payroll/secret", NotPrincipal={"AWS": [root, gone]})
    here.s3.put_bucket_policy(Bucket="payroll", Policy=policy(denial))
    if target != "replica with a policy":
        here.run("replicate", "payroll", "tokyo", *["--two-way"] * (target == "partner"))
    here.wait("payroll")
    assert (planned if target == "replica with a policy" else gone) in there.s3.get_bucket_policy(Bucket="payroll")["Policy"]
    assert [code(there.root.iam.create_user, UserName=name) for name in ("gone", "planned")] == ["InvalidInput", None]


def test_a_new_partner_gets_the_denials_of_the_bucket_unless_it_has_a_policy(here, there):
    user = there.root.user("site", allow("*"))
    add_site(here.run, "limited", there.server.endpoint, keys=(user.access_key, user.secret_key))
    for bucket, action in ("payroll", "s3:DeleteObject"), ("closed", "s3:*"):
        here.bucket({"secret": b"1"}, bucket, is_versioned=True)
        denial = deny(action, [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"], Principal={"AWS": "*"}, Condition={"StringEquals": {"aws:username": "site"}})
        here.s3.put_bucket_policy(Bucket=bucket, Policy=policy(allow("s3:GetObject", f"arn:aws:s3:::{bucket}/*", Principal="*"), denial))
        here.run("replicate", bucket, "limited", "--two-way", "--to", f"{bucket}-copy")
    here.wait("payroll")
    assert code(user.s3.delete_object, Bucket="payroll-copy", Key="secret") == "AccessDenied"
    assert visit(there, "payroll-copy/secret") == 403
    here.wait("closed", "failing", saying="a policy of its own")
    assert code(there.s3.get_object, Bucket="closed-copy", Key="secret") == "NoSuchKey"
    there.s3.put_bucket_policy(Bucket="closed-copy", Policy=policy(deny("s3:GetObjectTorrent", "arn:aws:s3:::closed-copy/*", Principal="*")))
    here.wait("closed")


def test_any_key_brings_denials_and_the_status_names_those_that_would_refuse_it(here, there):
    user = there.root.user("site", allow(["s3:CreateBucket", "stonecrop:ExportBucket", "stonecrop:ReceiveReplica"]))
    add_site(here.run, "limited", there.server.endpoint, keys=(user.access_key, user.secret_key))
    here.bucket({"secret": b"1"}, "payroll")
    denial = deny("s3:GetObject", "arn:aws:s3:::payroll/secret", Principal="*")
    here.s3.put_bucket_policy(Bucket="payroll", Policy=policy(denial))
    here.run("replicate", "payroll", "limited")
    here.wait("payroll")
    assert code(there.s3.get_object, Bucket="payroll", Key="secret") == "AccessDenied"
    here.s3.put_bucket_policy(Bucket="payroll", Policy=policy(denial, deny("s3:*", "arn:aws:s3:::payroll", Principal="*")))
    here.wait("payroll", "incomplete", saying="take effect only with the promotion")
    assert "lacks Deny statements of the source" in here.run("replicate", "status", "payroll", code=1)
    here.s3.delete_bucket_policy(Bucket="payroll")
    here.wait("payroll")
    assert code(there.s3.get_object, Bucket="payroll", Key="secret") == "AccessDenied", "this key may remove no denial"


@pytest.mark.parametrize("network", ["127.0.0.0/8", "192.0.2.0/24"], ids=["admitted", "refused"])
def test_a_takeover_applies_no_denial_that_refuses_its_own_key(here, there, network):
    user = there.root.user("site", allow("*"))
    add_site(here.run, "limited", there.server.endpoint, keys=(user.access_key, user.secret_key))
    publish(there, there.bucket({"old": b"1"}, "payroll"))
    here.bucket({"open": b"1"}, "payroll")
    resources, condition = ["arn:aws:s3:::payroll", "arn:aws:s3:::payroll/*"], {"NotIpAddress": {"aws:SourceIp": network}}
    here.s3.put_bucket_policy(Bucket="payroll", Policy=policy(deny("s3:*", resources, Principal="*", Condition=condition)))
    here.run("replicate", "payroll", "limited", "--overwrite", "--yes")
    is_deferred = network == "192.0.2.0/24"
    here.wait("payroll", "incomplete" if is_deferred else "proven")
    assert visit(there, "payroll/open") == 403
    assert code(there.s3.get_bucket_policy, Bucket="payroll") == ("NoSuchBucketPolicy" if is_deferred else None)
    promote(there, "payroll")
    assert network in there.s3.get_bucket_policy(Bucket="payroll")["Policy"]


def test_a_replica_forwards_the_settings_of_its_source(here, there):
    add_site(here.run, "tokyo", there.server.endpoint)
    add_site(there.run, "home", here.server.endpoint)
    here.bucket({"open": b"1", "private": b"2"}, "first")
    publish(here, "first")
    here.s3.put_bucket_lifecycle_configuration(Bucket="first", LifecycleConfiguration={"Rules": RULES})
    here.run("snapshot", "schedule", "first", "daily:1")
    here.run("replicate", "first", "tokyo", "--to", "second")
    here.wait("first")
    there.run("snapshot", "schedule", "second", "daily:30")
    there.run("replicate", "second", "home", "--to", "third")
    there.wait("second")
    assert (visit(here, "third/open"), rule_status(here, "third")) == (403, "Disabled")
    assert set(promote(here, "third")) == {"policy", "lifecycle rules", "snapshot schedule"}
    assert (visit(here, "third/open"), visit(here, "third/private"), rule_status(here, "third")) == (200, 403, "Enabled")
    assert "daily:30" in here.run("snapshot", "schedule", "third")
