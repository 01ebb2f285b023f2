"""MinIO's identities together with IAM policies, sessions, imports, sites, backups and feature levels."""

import json
import time
import urllib.request

import pytest

from support.errors import code
from support.identities import Identity, allow, deny, policy
from support.kept_store import RELEASES, KeptStore
from support.migration import imported, run
from support.minio_admin import EVERYWHERE, READING, SECRET, add_key, admin_of, after, raw, refusal, rights
from support.minio_exports import archive, iam, secret
from support.stonecrop import ACCESS_KEY, SECRET_KEY, wait_until
from support.two_sites import add_site, commands

PASSPHRASE = "ein längeres Paßwort " * 8


def with_bucket(server):
    server.client().create_bucket(Bucket="data")
    server.client().put_object(Bucket="data", Key="a")
    return server


@pytest.fixture
def own(make_server):
    """A server with the object `data/a` and the user `ann`, who has `readwrite`."""
    server = with_bucket(make_server().start())
    admin_of(server).user_add("ann", SECRET)
    admin_of(server).policy_set("readwrite", user="ann")
    return server


def test_self_service_needs_a_minio_policy_and_obeys_iam(own):
    root, ann = Identity(own, ACCESS_KEY, SECRET_KEY).iam, Identity(own, "ann", SECRET)
    root.put_user_policy(UserName="ann", PolicyName="own", PolicyDocument=policy(deny("iam:*", "arn:aws:iam::*:user/ann")))
    assert add_key(own, "ann", "key", ann) == 403
    root.delete_user_policy(UserName="ann", PolicyName="own")
    root.put_user_permissions_boundary(UserName="ann", PermissionsBoundary="arn:aws:iam::aws:policy/AmazonS3FullAccess")
    assert add_key(own, "ann", "key", ann) == 403
    root.delete_user_permissions_boundary(UserName="ann")
    assert add_key(own, "ann", "key", ann) == 200
    admin_of(own).policy_set("AmazonS3FullAccess", user="ann")
    assert add_key(own, "ann", "other", ann) == 403
    assert refusal(admin_of(own, "ann").user_add, "ann", "another-secret") == "AccessDenied"


def test_a_session_does_not_outlive_its_service_account(own):
    assert add_key(own, "ann", "key", expiration=after(1000)) == 200
    key = Identity(own, "key", SECRET)
    issued = key.sts.get_session_token()["Credentials"]
    assert issued["Expiration"].timestamp() <= time.time() + 1000 and code(key.session(issued).s3.list_buckets) is None
    admin_of(own).delete_service_account("key")
    assert code(key.session(issued).s3.list_buckets) == "InvalidToken"


def test_a_key_policy_without_statements_allows_nothing(own):
    for key, document in {"empty": {"Statement": []}, "typo": {"Statements": READING["Statement"]}}.items():
        assert (add_key(own, "ann", key, policy=document), rights(own, key, "data")) == (200, "")
    assert raw(own, "POST", "update-service-account?accessKey=empty", {"newPolicy": {"Statement": []}}).status == 204
    assert rights(own, "empty", "data") == "rw"


def test_a_user_with_an_active_key_is_not_reported_as_disabled(own):
    assert add_key(own, "ann", "key") == 200
    for key, status in [("ann", "enabled"), ("key", "disabled")]:
        run(own, "admin", "key", "disable", "ann", key)
        assert json.loads(admin_of(own).user_info("ann"))["status"] == status


def test_the_id_of_an_expired_service_account_is_free(own):
    wait_until(lambda: add_key(own, "ann", "key", expiration=after(4)) == 200)
    wait_until(lambda: rights(own, "key", "data") == "")
    assert [add_key(own, "ann", "key") for _ in range(2)] == [200, 400] and rights(own, "key", "data") == "rw"


def test_a_bucket_is_created_without_its_forbidden_acl(own):
    assert add_key(own, "ann", "key", policy=json.loads(policy(allow("s3:CreateBucket", EVERYWHERE)))) == 200
    Identity(own, "key", SECRET).s3.create_bucket(Bucket="new", ACL="public-read")
    assert [grant["Permission"] for grant in own.client().get_bucket_acl(Bucket="new")["Grants"]] == ["FULL_CONTROL"]


def test_an_import_takes_large_policies_passphrases_and_similar_names(own, make_server, tmp_path):
    large = json.loads(policy(*(allow("s3:PutObject", f"arn:aws:s3:::data{number or ''}/*") for number in range(220))))
    policies = {"ReadOnly": large, "readonly": json.loads(admin_of(own).policy_info("readonly"))}
    accounts = {"key": {"parent": "bob", "secretKey": PASSPHRASE}}
    (tmp_path / "iam.zip").write_bytes(archive(iam(policies, {"bob": "ReadOnly", "cyd+1": "readonly"}, {}, accounts)))
    new = make_server().start()
    for _ in range(2):
        imported(new, own, "--iam", tmp_path / "iam.zip")
    assert (rights(new, "key", "data", PASSPHRASE), rights(new, "cyd+1", "data", secret("cyd+1"))) == ("w", "r")


@pytest.mark.parametrize("way", ["site", "backup"])
def test_restrictions_and_passphrases_reach_another_cluster(own, make_server, tmp_path, way):
    admin, other, command = admin_of(own), make_server().start(), commands(tmp_path / "user", own.endpoint)
    for name in ("a+b@example.org", "off", "member"):
        admin.user_add(name, PASSPHRASE)
        admin.policy_set("readwrite", user=name)
    admin.user_disable("off")
    admin.group_add("former", ["member"])
    admin.group_disable("former")
    assert add_key(own, ACCESS_KEY, "of-root", policy=READING, secretKey=PASSPHRASE) == 200
    if way == "site":
        add_site(command, "other", with_bucket(other).endpoint, "--identities")
    else:
        command("backup", "init", "./vault", "--key-file", "vault.key")
        command("backup", "run", "./vault", "--key-file", "vault.key", "--all", "--with-secrets")
        command("backup", "restore", "./vault", "--key-file", "vault.key", "--endpoint", other.endpoint)
    expected = {"a+b@example.org": "rw", "off": "", "member": "", "of-root": "r"}
    assert {key: rights(other, key, "data", PASSPHRASE) for key in expected} == expected
    link = Identity(other, "a+b@example.org", PASSPHRASE).s3.generate_presigned_url("get_object", {"Bucket": "data", "Key": "a"})
    with urllib.request.urlopen(link) as response:
        assert response.status == 200


def test_identities_that_older_releases_cannot_use_need_level_7(tmp_path):
    store = KeptStore(tmp_path, "one", []).unpack(RELEASES / "level-5/one-killed.tar.xz")
    try:
        store.start()
        (server,) = store.nodes
        admin_of(server).user_add("plain", SECRET)
        keys = [("a+b", {}), ("phrase", {"secretKey": PASSPHRASE}), ("reader", {"policy": READING})]
        assert [add_key(server, "plain", key, **more) for key, more in keys] == [501] * 3
        assert refusal(admin_of(server).policy_set, "readwrite", user="plain") == "NotImplemented"
        run(server, "admin", "upgrade", "finish")
        assert [add_key(server, "plain", key, **more) for key, more in keys] == [200] * 3
    finally:
        store.kill()
