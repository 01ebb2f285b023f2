"""The Deny statements of another site, in a policy that a client or a plan manages."""

import hashlib
import json
from pathlib import Path

import pytest

from support.errors import code
from support.identities import account, allow, deny, policy
from support.replicas import OLDER, promote, visit, with_vault
from support.sites import Side
from support.stonecrop import Server, admin
from support.two_sites import add_site

pytestmark = [pytest.mark.first_answer, pytest.mark.one_process]

DENIAL = policy(deny("s3:GetObject", "arn:aws:s3:::payroll/secret", Principal="*"))
GRANT = allow("s3:GetObject", "arn:aws:s3:::payroll/*", Principal="*")


@pytest.fixture
def there(make_server):
    return Side(make_server().start())


@pytest.fixture
def here(make_server, there):
    here = Side(make_server().start())
    add_site(here.run, "tokyo", there.server.endpoint)
    return here


def replicate(here):
    here.bucket({"open": b"1", "secret": b"2"}, "payroll")
    here.s3.put_bucket_policy(Bucket="payroll", Policy=DENIAL)
    here.run("replicate", "payroll", "tokyo")
    here.wait("payroll")
    here.run("replicate", "pause", "payroll", "tokyo")


def is_denied(side):
    return code(side.s3.get_object, Bucket="payroll", Key="secret") == "AccessDenied"


def test_a_replica_returns_the_policy_that_was_set(here, there):
    replicate(here)
    local = json.dumps(json.loads(policy(GRANT)), indent=2)
    there.s3.put_bucket_policy(Bucket="payroll", Policy=local)
    assert there.s3.get_bucket_policy(Bucket="payroll")["Policy"] == local and is_denied(there)
    there.s3.delete_bucket_policy(Bucket="payroll")
    assert code(there.s3.get_bucket_policy, Bucket="payroll") == "NoSuchBucketPolicy" and is_denied(there)
    there.s3.put_bucket_policy(Bucket="payroll", Policy=local)

    # The console saves a policy only if it is still the one that it has shown.
    def add_condition(request, **_):
        request.headers["x-stonecrop-replaces"] = hashlib.md5(local.encode()).hexdigest()

    console = there.server.client()
    console.meta.events.register("before-sign.s3.PutBucketPolicy", add_condition)
    assert [code(console.put_bucket_policy, Bucket="payroll", Policy=policy(GRANT)) for _ in range(2)] == [None, "PreconditionFailed"]
    promote(there, "payroll")
    assert "payroll/secret" in there.s3.get_bucket_policy(Bucket="payroll")["Policy"] and is_denied(there)


def test_a_plan_revokes_its_policy_at_a_replica_and_keeps_the_denials(here, there):
    def restart(access):
        there.server.flags = ["--create-bucket", f"payroll:{access}"]
        there.server.restart()

    restart("download")
    replicate(here)
    for access, status in ("public", 200), ("private", 403):
        restart(access)
        assert visit(there, "payroll/open") == status and is_denied(there)


@pytest.mark.parametrize("is_shared", [False, True], ids=["inherited", "shared"])
def test_an_applied_plan_keeps_the_denials_that_have_no_mark(here: Side, there: Side, tmp_path: Path, is_shared: bool) -> None:
    replicate(here)
    if is_shared:
        there.s3.put_bucket_policy(Bucket="payroll", Policy=policy(*json.loads(DENIAL)["Statement"], GRANT))
    file = tmp_path / "plan.json"
    file.write_text(json.dumps({"buckets": [{"name": "payroll", "access": "download"}]}))
    admin(there.server.admin_port, "apply", str(file)).check_returncode()
    assert [visit(there, f"payroll/{key}") for key in ("open", "secret")] == [200, 403]


@pytest.mark.nightly
@pytest.mark.older_binary
@pytest.mark.skipif(OLDER is None, reason="STONECROP_OLDER_BINARY names no earlier release")
def test_an_older_server_gets_no_copy_without_its_denials(here: Side, tmp_path: Path) -> None:
    replicate(here)
    with_vault(here).run("backup", "run", "vault", "payroll")
    older = Server(tmp_path / "older", binary=OLDER).start()
    try:
        here.run("backup", "restore", "vault", "payroll", "--into", "copy", "--endpoint", older.endpoint, code=1)
        assert code(older.client().head_object, Bucket="copy", Key="secret") == "404"
    finally:
        older.stop()


@pytest.mark.parametrize("flags", [(), ("--two-way", "--last-writer-wins")], ids=["replica", "partner"])
def test_a_limited_key_carries_the_tags_of_a_denial_or_exposes_nothing(here: Side, there: Side, flags: tuple[str, ...]) -> None:
    refusal = "the same tags" if flags else "explicit deny"
    for name, actions, state, saying in ("wide", "s3:*", "proven", ""), ("narrow", "s3:Get*", "failing", refusal):
        key = there.root.user(name, allow([actions, "s3:List*", "s3:CreateBucket", "stonecrop:*"]))
        add_site(here.run, name, there.server.endpoint, keys=(key.access_key, key.secret_key))
        here.bucket({"secret": b"2"}, name)
        here.s3.put_bucket_tagging(Bucket=name, Tagging={"TagSet": [{"Key": "class", "Value": "secret"}]})
        here.s3.put_bucket_abac(Bucket=name, AbacStatus={"Status": "Enabled"})
        condition = {"StringEquals": {"aws:ResourceTag/class": "secret"}}
        denial = deny("s3:GetObject", f"arn:aws:s3:::{name}/secret", Principal="*", Condition=condition)
        here.s3.put_bucket_policy(Bucket=name, Policy=policy(denial))
        here.run("replicate", name, name, *flags)
        here.wait(name, state, saying)
        expected = "NoSuchKey" if flags and state == "failing" else "AccessDenied"
        assert code(there.s3.get_object, Bucket=name, Key="secret") == expected


@pytest.mark.nightly
@pytest.mark.older_binary
@pytest.mark.skipif(OLDER is None, reason="STONECROP_OLDER_BINARY names no earlier release")
@pytest.mark.parametrize("flags", [(), ("--two-way", "--last-writer-wins")], ids=["replica", "partner"])
def test_an_older_server_gets_objects_only_with_their_abac_tags(here: Side, tmp_path: Path, flags: tuple[str, ...]) -> None:
    def enable_abac(side: Side) -> None:
        side.s3.put_bucket_tagging(Bucket="payroll", Tagging={"TagSet": [{"Key": "class", "Value": "secret"}]})
        side.s3.put_bucket_abac(Bucket="payroll", AbacStatus={"Status": "Enabled"})

    older = Side(Server(tmp_path / "older", binary=OLDER).start())
    try:
        add_site(here.run, "older", older.server.endpoint)
        here.bucket({"secret": b"2"}, "payroll")
        enable_abac(here)
        here.run("replicate", "payroll", "older", *flags)
        here.wait("payroll", "failing", "release 0.8")
        assert code(older.s3.head_object, Bucket="payroll", Key="secret") == "404"
        enable_abac(older)
        here.wait("payroll")
    finally:
        older.server.stop()


@pytest.mark.nightly
@pytest.mark.older_binary
@pytest.mark.skipif(OLDER is None, reason="STONECROP_OLDER_BINARY names no earlier release")
def test_an_older_partner_without_a_policy_gets_no_denied_objects(here: Side, tmp_path: Path) -> None:
    older = Side(Server(tmp_path / "older", binary=OLDER).start())
    try:
        add_site(here.run, "older", older.server.endpoint)
        here.bucket({"secret": b"2"}, "payroll")
        here.s3.put_bucket_policy(Bucket="payroll", Policy=DENIAL)
        here.run("replicate", "payroll", "older", "--two-way", "--last-writer-wins")
        here.wait("payroll", "failing", "release 0.8")
        assert code(older.s3.head_object, Bucket="payroll", Key="secret") == "404"
        older.s3.put_bucket_policy(Bucket="payroll", Policy=DENIAL)
        here.wait("payroll")
    finally:
        older.server.stop()


@pytest.mark.parametrize("flags", [(), ("--two-way", "--last-writer-wins")], ids=["replica", "partner"])
def test_a_limited_key_carries_an_object_that_another_account_shares(here: Side, there: Side, flags: tuple[str, ...]) -> None:
    key = there.root.user("site", allow(["s3:*", "stonecrop:*"]))
    add_site(here.run, "limited", there.server.endpoint, keys=(key.access_key, key.secret_key))
    here.bucket({"open": b"1"}, "payroll")
    other = account(here.server, "other")[1].s3
    here.s3.put_bucket_acl(Bucket="payroll", GrantWrite=f'id="{other.list_buckets()["Owner"]["ID"]}"')
    for name in "given", "revoked":
        other.put_object(Bucket="payroll", Key=name, Body=b"2", ACL="bucket-owner-full-control")
    here.run("replicate", "payroll", "limited", *flags)
    here.wait("payroll")
    other.put_object_acl(Bucket="payroll", Key="revoked", ACL="private")
    here.s3.put_object(Bucket="payroll", Key="later", Body=b"3")
    here.wait("payroll")
    assert [code(key.s3.get_object, Bucket="payroll", Key=name) for name in ("given", "revoked")] == [None, "AccessDenied"]
    assert len(key.s3.get_object_acl(Bucket="payroll", Key="given")["Grants"]) == 1, "the key grants nothing to other accounts"
    if not flags:
        promote(there, "payroll")
    for side in here, there:
        side.s3.put_bucket_policy(Bucket="payroll", Policy=policy(GRANT))
    assert [visit(side, f"payroll/{name}") for side in (here, there) for name in ("open", "given")] == [200, 403] * 2


def test_a_plan_does_not_open_a_closed_replica(here: Side, there: Side, tmp_path: Path) -> None:
    for side, value in (here, "secret"), (there, "open"):
        side.bucket({"secret": b"2"} if side is here else {}, "payroll")
        side.s3.put_bucket_tagging(Bucket="payroll", Tagging={"TagSet": [{"Key": "class", "Value": value}]})
    here.s3.put_bucket_abac(Bucket="payroll", AbacStatus={"Status": "Enabled"})
    here.run("replicate", "payroll", "tokyo")
    here.wait("payroll", "incomplete")
    here.run("replicate", "pause", "payroll", "tokyo")
    file = tmp_path / "plan.json"
    file.write_text(json.dumps({"buckets": [{"name": "payroll", "access": "download"}]}))
    applied = admin(there.server.admin_port, "apply", str(file))
    assert visit(there, "payroll/secret") == 403 and is_denied(there)
    assert applied.returncode == 1 and b"the replica is closed" in applied.stdout + applied.stderr


def fork_with_a_private_object(side: Side) -> None:
    side.bucket({"open": b"1"}, "origin")
    side.s3.put_bucket_policy(Bucket="origin", Policy=policy(allow("s3:PutObject", "arn:aws:s3:::origin/*", Principal="*")))
    account(side.server, "other")[1].s3.put_object(Bucket="origin", Key="theirs", Body=b"2")
    side.run("fork", "origin", "fork")


def withholds_the_private_object(side: Side) -> bool:
    ann = side.root.user("ann", allow("s3:*")).s3
    return [code(ann.get_object, Bucket="fork", Key=key) for key in ("open", "theirs")] == [None, "AccessDenied"]


@pytest.mark.parametrize("is_overwritten", [False, True])
def test_the_promoted_replica_of_a_fork_withholds_private_objects(here: Side, there: Side, is_overwritten: bool) -> None:
    fork_with_a_private_object(here)
    here.run("replicate", "fork", "tokyo")
    here.wait("fork")
    if is_overwritten:
        here.run("replicate", "fork", "tokyo", "--overwrite", "--yes")
        here.wait("fork")
    promote(there, "fork")
    assert withholds_the_private_object(there)


def test_the_restored_backup_of_a_fork_withholds_private_objects(here: Side, there: Side, tmp_path: Path) -> None:
    fork_with_a_private_object(here)
    repository, key = str(tmp_path / "vault"), ("--key-file", str(tmp_path / "key"))
    here.run("backup", "init", repository, *key)
    here.run("backup", "run", repository, "fork", *key)
    there.run("backup", "restore", repository, "fork", *key)
    assert withholds_the_private_object(there)
    # A fork of the copy cannot take the objects over, not even in its backup.
    there.run("fork", "fork", "child")
    there.s3.put_bucket_ownership_controls(Bucket="child", OwnershipControls={"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]})
    there.run("backup", "run", repository, "child", *key)
    here.run("backup", "restore", repository, "child", *key)
    assert code(here.s3.get_object, Bucket="child", Key="theirs") == "AccessDenied"
    there.s3.put_bucket_ownership_controls(Bucket="fork", OwnershipControls={"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]})
    assert there.s3.get_object(Bucket="fork", Key="theirs")["Body"].read() == b"2"


def test_an_empty_coordinator_gets_the_denials_of_its_partner(here, there):
    there.bucket({"open": b"1", "secret": b"2"}, "remote")
    there.s3.put_bucket_policy(Bucket="remote", Policy=policy(GRANT, *json.loads(DENIAL)["Statement"]).replace("payroll", "remote"))
    pairing = "replicate", here.bucket(name="payroll"), "tokyo", "--two-way", "--to", "remote"
    here.run(*pairing, code=1, said="without versioning")
    assert code(here.s3.get_bucket_policy, Bucket="payroll") == "NoSuchBucketPolicy"
    here.run(*pairing, "--last-writer-wins")
    here.wait("payroll")
    assert is_denied(here) and visit(here, "payroll/open") == 403


def test_an_empty_coordinator_gets_the_origins_of_its_partner(here, there):
    there.bucket({"open": b"1", "secret": b"2"}, "origin")
    there.run("fork", "origin", "remote")
    there.s3.put_bucket_policy(Bucket="origin", Policy=DENIAL.replace("payroll", "origin"))
    pairing = "replicate", here.bucket(name="payroll"), "tokyo", "--two-way", "--to", "remote"
    here.run(*pairing, code=1, said="without versioning")
    assert code(here.s3.get_object, Bucket="payroll", Key="secret") == "NoSuchKey"
    here.run(*pairing, "--last-writer-wins")
    here.wait("payroll")
    assert is_denied(here) and here.s3.get_object(Bucket="payroll", Key="open")["Body"].read() == b"1"
