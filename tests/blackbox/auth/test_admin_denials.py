"""An explicit Deny holds in IAM, in MinIO's admin protocol and in the admin API."""

import json
from types import SimpleNamespace

import pytest

from support.admin_api import deny
from support.identities import Identity
from support.minio_admin import SECRET, raw
from support.operators import Signer, allow, policy
from support.signed import send
from support.stonecrop import Server

ANN, TEAM, RULES = (f"arn:aws:iam::*:{name}" for name in ("user/staff/ann", "group/staff/team", "policy/staff/rules"))
READONLY, KEPT = "arn:aws:iam::aws:policy/readonly", "arn:aws:s3:::kept"
DOCUMENT = policy(allow("s3:GetObject", Resource=f"{KEPT}/*"))


@pytest.fixture(scope="module")
def world(tmp_path_factory):
    root = Signer(Server(tmp_path_factory.mktemp("denials"), disks=1).start())
    iam, s3 = root.client("iam"), root.client("s3")
    for bucket in ("kept", "kept-too", "other"):
        s3.create_bucket(Bucket=bucket)
    iam.create_user(UserName="ann", Path="/staff/", Tags=[{"Key": "team", "Value": "pay"}])
    iam.create_group(GroupName="team", Path="/staff/")
    iam.create_policy(PolicyName="rules", Path="/staff/", PolicyDocument=DOCUMENT)
    iam.attach_user_policy(UserName="ann", PolicyArn=READONLY)
    assert root.iam("CreateAccessKey", UserName="ann", AccessKeyId="service").status == 200
    desk = root.new_user()
    yield SimpleNamespace(root=root, desk=desk, keys=Identity(root.server, *desk.keys))
    root.server.stop()


def minio(method, route, body=""):
    return lambda world: send(world.root.server, method, f"/minio/admin/v4/{route}", body.encode(), who=world.keys, region="")


def encrypted(method, route, **document):
    return lambda world: raw(world.root.server, method, route, document, world.keys)


def native(method, route, **document):
    return lambda world: world.desk.send(method, f"/admin/{route}", json.dumps(document).encode() if document else b"")


def iam(action, **parameters):
    return lambda world: world.desk.iam(action, **parameters)


def imported(**identity):
    return native("POST", "v2/imports", name="new", identity=identity)


def members(**change):
    return minio("PUT", "update-group-members", json.dumps({"group": "team"} | change))


OF_RULES = {"ArnLike": {"iam:PolicyARN": RULES}}
REFUSED = [
    (deny("iam:CreateAccessKey", ANN), encrypted("PUT", "add-user?accessKey=ann", secretKey=SECRET, status="enabled")),
    (deny("iam:CreateAccessKey", ANN), encrypted("PUT", "add-service-account", targetUser="ann")),
    (deny("iam:CreateAccessKey", ANN), encrypted("POST", "update-service-account?accessKey=service", newSecretKey=SECRET)),
    (deny("iam:CreateAccessKey", ANN), imported(key={"user": "ANN", "secret_key": SECRET, "active": True})),
    (deny("iam:ListAccessKeys", ANN), minio("GET", "info-service-account?accessKey=service")),
    (deny("iam:ListAccessKeys", ANN), minio("GET", "list-access-keys-bulk?all=true&listType=all")),
    (deny("iam:GetUser", Condition={"StringEquals": {"aws:ResourceTag/team": "pay"}}), minio("GET", "user-info?accessKey=ann")),
    (deny("iam:UpdateUser", ANN), minio("PUT", "set-user-status?accessKey=ann&status=disabled")),
    (deny("iam:AttachUserPolicy", Condition=OF_RULES), encrypted("POST", "idp/builtin/policy/attach", user="ann", policies=["rules"])),
    (deny("iam:AttachUserPolicy", Condition=OF_RULES), imported(user={"policies": ["rules"], "groups": []})),
    (deny("iam:DetachUserPolicy", ANN), minio("PUT", "set-user-or-group-policy?userOrGroup=ann&policyName=")),
    (deny("iam:AttachUserPolicy", ANN), encrypted("POST", "idp/builtin/policy/attach", user="ann", policies=["readonly"])),
    (deny("iam:AttachUserPolicy", ANN), minio("PUT", "set-user-or-group-policy?userOrGroup=ann&policyName=readonly")),
    (deny("iam:DetachUserPolicy", ANN), encrypted("POST", "idp/builtin/policy/detach", user="ann", policies=["rules"])),
    (deny("iam:AddUserToGroup", TEAM), members(members=["ann"])),
    (deny("iam:RemoveUserFromGroup", TEAM), members(members=["ann"], isRemove=True)),
    (deny("iam:DeleteGroup", TEAM), members(isRemove=True)),
    (deny("iam:CreatePolicyVersion", RULES), minio("PUT", "add-canned-policy?name=rules", DOCUMENT)),
    (deny("iam:CreatePolicyVersion", READONLY), minio("PUT", "add-canned-policy?name=readonly", DOCUMENT)),
    (deny("iam:DeletePolicy", RULES), minio("DELETE", "remove-canned-policy?name=rules")),
    (deny("iam:DeleteAccessKey", ANN), minio("DELETE", "delete-service-account?accessKey=service")),
    (deny("iam:DeleteAccessKey", ANN), minio("DELETE", "remove-user?accessKey=ann")),
    (deny("admin:DeleteUser", ANN), minio("DELETE", "remove-user?accessKey=ann")),
    (deny("admin:DeleteUser", ANN), iam("DeleteUser", UserName="ann")),
    (deny("admin:CreateUser"), iam("CreateUser", UserName="new", PermissionsBoundary=READONLY)),
    (deny("admin:EnableUser"), iam("UpdateUser", UserName="ann", Status="Active", NewPath="")),
    (deny("admin:EnableGroup"), iam("UpdateGroup", GroupName="team", Status="Active", NewGroupName="")),
    (deny("admin:DisableUser"), iam("UpdateUser", UserName="ann", Status="Inactive")),
    (deny("admin:DisableUser"), iam("UpdateAccessKey", UserName="ann", AccessKeyId="ann", Status="Inactive")),
    (deny("admin:DisableUser", ANN), minio("PUT", "set-user-status?accessKey=ann&status=disabled")),
    (deny("admin:DisableUser"), encrypted("PUT", "add-user?accessKey=ann", secretKey=SECRET, status="disabled")),
    (deny("admin:DisableGroup"), iam("UpdateGroup", GroupName="team", Status="Inactive")),
    (deny("admin:DisableGroup", TEAM), minio("PUT", "set-group-status?group=team&status=disabled")),
    (deny("admin:DisableGroup"), members(groupStatus="disabled")),
    (deny("admin:RemoveUserFromGroup"), iam("RemoveUserFromGroup", GroupName="team", UserName="ann")),
    (deny("admin:RemoveUserFromGroup", TEAM), members(members=["ann"], isRemove=True)),
    (deny("admin:KMSKeyStatus"), native("GET", "v2/master-key")),
    (deny("admin:ListBatchJobs"), native("GET", "v2/shadows")),
    (deny("admin:SiteReplicationInfo"), native("GET", "v2/replication")),
    (deny("admin:GetBucketTarget"), native("GET", "v2/replication")),
    (deny("admin:CreatePolicy"), imported(policy={"document": DOCUMENT})),
    (deny("admin:AttachUserOrGroupPolicy"), iam("PutUserPolicy", UserName="ann", PolicyName="own", PolicyDocument=DOCUMENT)),
    (deny("admin:SetBucketQuota", KEPT), minio("PUT", "set-bucket-quota?bucket=kept", "{}")),
    (deny("admin:SetBucketQuota", KEPT), native("PUT", "v2/buckets/kept/quota", bytes=1)),
    (deny("admin:GetBucketQuota", KEPT), native("GET", "v1/bucket/kept/quota")),
    (deny("admin:CancelBatchJob", KEPT), native("DELETE", "v2/buckets/kept/shadow")),
    (deny("admin:ConfigUpdate", KEPT), native("DELETE", "v2/limits/bucket/kept")),
]


@pytest.mark.parametrize(("denial", "request_"), REFUSED)
def test_a_deny_refuses_every_request_with_its_effect(world, denial, request_):
    world.root.grant(world.desk, allow("*", "admin:*"), denial)
    response = request_(world)
    body = response.data if hasattr(response, "data") else response.read()
    assert response.status == 403 and denial["Action"][0].encode() in body, body


def test_a_deny_spares_other_targets(world):
    world.root.grant(world.desk, allow("admin:*"), deny("*", [KEPT, TEAM]), deny("iam:AttachUserPolicy", Condition=OF_RULES))
    assert native("PUT", "v2/buckets/other/quota", bytes=1)(world).status == 200
    assert minio("PUT", "set-user-or-group-policy?userOrGroup=ann&policyName=readonly%2Cwriteonly")(world).status == 200


def test_disabling_needs_no_allow_of_its_own_and_its_deny_spares_enabling(world):
    both = ["admin:EnableUser", "admin:EnableGroup"]
    for denial, status in [({"Effect": "Deny", "NotAction": both, "Resource": "*"}, "disabled"), (deny("admin:Disable*"), "enabled")]:
        world.root.grant(world.desk, allow(*both), denial)
        for route in ("set-user-status?accessKey=ann", "set-group-status?group=team"):
            assert minio("PUT", f"{route}&status={status}")(world).status == 200


def test_a_body_without_field_names_is_refused(world):
    assert world.root.send("PUT", "/admin/v2/buckets/other/quota", b"[1,null]").status == 400


def test_no_token_outlasts_a_session_of_the_root_user(world):
    session = world.root.session()
    assert "long-term access key" in session.refusal("token") and "long-term access key" in session.refusal("metrics-token")
    assert session.admin("info")["nodes"]


def test_accountinfo_lists_each_granted_bucket_once(world):
    for statements, expected in [
        ([allow("s3:GetBucketLocation", Resource=KEPT)], ["kept"]),
        ([allow("s3:*", Resource=[f"{KEPT}*", f"{KEPT}-too/*"])], ["kept", "kept-too"]),
        ([allow("s3:*", Resource="arn:*:s3:::*ther")], ["other"]),
    ]:
        world.root.grant(world.desk, *statements)
        assert [bucket["name"] for bucket in json.loads(minio("GET", "accountinfo")(world).read())["Buckets"]] == expected
