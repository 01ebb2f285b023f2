"""MinIO's admin protocol, through minio-py's MinioAdmin. Each change is checked by S3 requests."""

import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import urllib3
from minio import Minio
from minio.crypto import encrypt
from minio.error import S3Error

from support.errors import code
from support.identities import Identity, allow, deny, policy
from support.minio_admin import EVERYWHERE, READING, SECRET, add_key, admin_of, after, raw, refusal, rights
from support.signed import send
from support.stonecrop import ACCESS_KEY, SECRET_KEY, Server, wait_until

pytestmark = pytest.mark.first_answer  # These clients do not outlast the failure of their node.


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    own = Server(tmp_path_factory.mktemp("minio-admin"), 3).start()
    yield own
    own.stop()


@pytest.fixture
def admin(server):
    return admin_of(server)


@pytest.fixture
def user(admin, s3, bucket):
    """A user with `readwrite`, named like a bucket that has the object `a`."""
    s3.put_object(Bucket=bucket, Key="a")
    admin.user_add(bucket, SECRET)
    admin.policy_set("readwrite", user=bucket)
    return bucket


@pytest.mark.basic
def test_a_user_is_disabled_and_removed_with_its_keys_and_sessions(server, admin, user):
    assert add_key(server, user, f"{user}-key") == 200
    caller = Identity(server, user, SECRET)
    session = caller.session(caller.sts.get_session_token()["Credentials"])

    def state():
        return rights(server, user, user), rights(server, f"{user}-key", user), code(session.s3.list_buckets) is None

    admin.user_disable(user)
    assert state() == ("", "", False) and json.loads(admin.user_list())[user]["status"] == "disabled"
    admin.user_enable(user)
    server.restart()
    assert state() == ("rw", "rw", True)
    admin.group_add(user, [user])
    admin.user_remove(user)
    assert refusal(admin.user_info, user) == "XMinioAdminNoSuchUser" and json.loads(admin.group_info(user))["members"] == []
    admin.user_add(user, SECRET)
    admin.policy_set("readonly", user=user)
    assert state() == ("r", "", False)


def test_add_user_accepts_the_fields_of_minios_libraries_and_grants_nothing(server, admin, user):
    name = f"{user}-new"
    for fields in ({"policyName": None, "memberOf": []}, {"policy": "readwrite"}, {"policyName": "readwrite", "memberOf": [user]}):
        assert raw(server, "PUT", f"add-user?accessKey={name}", {"secretKey": SECRET, "status": "enabled"} | fields).status == 200
        assert rights(server, name, user) == ""
    admin.user_remove(name)


def test_a_name_in_another_case_never_changes_an_existing_identity(server, admin, user):
    assert refusal(admin.user_add, user.upper(), "another-secret") == "XMinioAdminInvalidArgument"
    assert refusal(admin.user_remove, user.upper()) == "XMinioAdminNoSuchUser"
    assert refusal(admin.user_add, ACCESS_KEY, SECRET) == "XMinioInvalidIAMCredentials"
    assert [add_key(server, user, taken) for taken in (ACCESS_KEY, user)] == [400, 400]
    assert rights(server, user, user) == "rw"


def test_groups_and_attachments_change_atomically(server, admin, user):
    assert refusal(admin.group_add, user, [user, "nobody"]) == "XMinioAdminNoSuchUser"
    assert refusal(admin.group_info, user) == "XMinioAdminNoSuchGroup"
    admin.group_add(user, [user])
    admin.policy_add(user, policy=json.loads(policy(deny("s3:PutObject", EVERYWHERE))))
    assert refusal(admin.attach_policy, [user, "unknown"], group=user) == "XMinioAdminNoSuchPolicy"
    assert rights(server, user, user) == "rw"
    admin.attach_policy([user], group=user)
    assert refusal(admin.attach_policy, [user], group=user) == "XMinioAdminPolicyChangeAlreadyApplied"
    assert json.loads(admin.get_policy_entities([], [], [user]))["policyMappings"] == [{"policy": user, "users": None, "groups": [user]}]
    admin.group_disable(user)
    assert rights(server, user, user) == ""
    admin.group_enable(user)
    assert rights(server, user, user) == "r"
    assert (refusal(admin.policy_remove, user), refusal(admin.group_remove, user)) == ("XMinioIAMPolicyInUse", "XMinioAdminGroupNotEmpty")
    admin.group_remove(user, [user])
    admin.group_remove(user)
    admin.policy_remove(user)
    assert user not in json.loads(admin.policy_list()) and rights(server, user, user) == "rw"


def test_a_redefined_built_in_policy_applies_to_its_users(server, admin, user):
    admin.policy_set("writeonly", user=user)
    assert rights(server, user, user) == "w" and refusal(admin.policy_remove, "writeonly") == "XMinioIAMActionNotAllowed"
    admin.policy_add("writeonly", policy=READING)
    assert rights(server, user, user) == "r" and refusal(admin.policy_remove, "writeonly") == "XMinioIAMPolicyInUse"
    admin.user_remove(user)
    admin.policy_remove("writeonly")
    assert json.loads(admin.policy_info("writeonly"))["Statement"][0]["Action"] == ["s3:PutObject"]


@pytest.mark.parametrize("of_root", [False, True])
def test_a_key_stays_within_its_policy_until_that_is_removed(server, admin, user, of_root):
    owner, key = ACCESS_KEY if of_root else user, f"{user}-key"
    assert add_key(server, owner, key, policy=READING, name="reader") == 200
    admin.update_service_account(access_key=key, description="nightly")
    shown = json.loads(admin.get_service_account(key))
    assert [shown[field] for field in ("parentUser", "name", "description", "impliedPolicy")] == [owner, "reader", "nightly", False]
    holder, widening = Identity(server, key, SECRET), {"newPolicy": {"Version": "", "Statement": None}}
    assert add_key(server, owner, f"{key}2", holder) == 403
    assert raw(server, "POST", f"update-service-account?accessKey={key}", widening, holder).status == 403
    assert rights(server, key, user) == "r" and code(holder.iam.create_access_key) == "AccessDenied"
    assert raw(server, "POST", f"update-service-account?accessKey={key}", widening).status == 204
    assert rights(server, key, user) == "rw"
    admin.delete_service_account(key)
    assert rights(server, key, user) == "" and refusal(admin.get_service_account, key) == "XMinioInvalidIAMCredentials"


def test_a_key_expires_and_a_policy_can_limit_its_lifetime(server, admin, user):
    too_long = {"NumericGreaterThan": {"svc:DurationSeconds": "3600"}}
    admin.policy_add(user, policy=json.loads(policy({"Effect": "Deny", "Action": "admin:CreateServiceAccount", "Condition": too_long})))
    admin.attach_policy([user], user=user)
    caller, key = Identity(server, user, SECRET), f"{user}-key"
    assert [add_key(server, user, key, caller, expiration=after(seconds)) for seconds in (-5, 7200, 1800)] == [400, 403, 200]
    assert rights(server, key, user) == "rw"
    wait_until(lambda: raw(server, "POST", f"update-service-account?accessKey={key}", {"newExpiration": after(4)}).status == 204)
    wait_until(lambda: rights(server, key, user) == "")


def test_only_the_primary_key_manages_its_user_without_a_permission(server, admin, user):
    key = json.loads(admin_of(server, user).add_service_account())["credentials"]
    assert "/" not in key["secretKey"]
    derived = admin_of(server, key["accessKey"], key["secretKey"])
    assert refusal(derived.add_service_account) == refusal(derived.user_add, user, "another-secret") == "AccessDenied"
    admin.policy_set("consoleAdmin", user=user)
    assert add_key(server, ACCESS_KEY, f"{user}-root", Identity(server, user, SECRET)) == 403
    admin.policy_set("readonly", user=user)
    admin_of(server, user).user_add(user, "another-secret")
    assert (rights(server, user, user), rights(server, user, user, "another-secret")) == ("", "r")


ROUTES = {
    "GET": "user-info list-users group groups info-canned-policy list-canned-policies idp/builtin/policy-entities info-service-account "
    "info-access-key list-service-accounts list-access-keys-bulk get-bucket-quota datausageinfo info storageinfo",
    "PUT": "add-user set-user-status update-group-members set-group-status add-canned-policy set-user-or-group-policy "
    "add-service-account set-bucket-quota",
    "POST": "idp/builtin/policy/attach idp/builtin/policy/detach update-service-account",
    "DELETE": "remove-user remove-canned-policy delete-service-account",
}


def test_each_route_checks_its_permission_before_its_body(server, user):
    assert add_key(server, user, f"{user}-key") == 200
    caller = Identity(server, ACCESS_KEY, SECRET_KEY).user(f"{user}-iam", allow("s3:*"))
    for method, routes in ROUTES.items():
        for route in routes.split():
            response = raw(server, method, f"{route}?accessKey={user}-key&user={user}&users={user}", who=caller)
            assert (route, response.status, json.load(response)["Code"]) == (route, 403, "AccessDenied")


def test_bad_bodies_are_refused_and_key_derivations_take_turns(server, admin):
    def peak():
        return int(Path(f"/proc/{server.pids()[0]}/status").read_text().split("VmHWM:")[1].split()[0]) << 10

    def status(body):
        return send(server, "PUT", "/minio/admin/v3/add-user?accessKey=never", body, region="").status

    foreign, unknown = encrypt(b"{}", "another-password"), encrypt(json.dumps({"secretKey": SECRET, "more": 1}).encode(), SECRET_KEY)
    assert {status(body) for body in (b"", b"{}", foreign, unknown, unknown[:-1], encrypt(b"[]", SECRET_KEY))} == {400}
    before = peak()
    with ThreadPoolExecutor(12) as pool:
        assert set(pool.map(status, [foreign] * 12)) == {400}
    assert peak() - before < 3 * (64 << 20)
    assert refusal(admin.user_info, "never") == "XMinioAdminNoSuchUser"


def test_a_quota_is_enforced_and_the_usage_is_reported(server, admin, s3, user):
    admin.bucket_quota_set(user, 100)
    assert json.loads(admin.bucket_quota_get(user))["size"] == 100
    assert code(s3.put_object, Bucket=user, Key="a", Body=bytes(101)) is not None
    admin.bucket_quota_clear(user)
    s3.put_object(Bucket=user, Key="a", Body=bytes(101))
    assert json.loads(admin.get_data_usage_info())["bucketsUsageInfo"][user] == {"size": 101, "objectsCount": 1}
    assert json.loads(admin.info())["backend"]["onlineDisks"] == len(json.load(raw(server, "GET", "storageinfo"))["Disks"]) == 3
    admin.policy_add(user, policy=json.loads(policy(allow("s3:ListBucket", f"arn:aws:s3:::{user}"))))
    admin.policy_set(user, user=user)
    seen = json.loads(admin_of(server, user).account_info())["Buckets"]
    assert [(entry["name"], entry["access"]) for entry in seen] == [(user, {"read": True, "write": False})]


def test_a_bucket_named_minio_and_the_protocol_work_side_by_side(server, s3):
    s3.create_bucket(Bucket="minio")
    s3.put_object(Bucket="minio", Key="admin/v3/add-user", Body=b"an object")
    regional = admin_of(server, region="us-east-1")
    regional.user_add("beside", SECRET)
    assert "beside" in json.loads(regional.user_list())
    response = raw(server, "POST", "heal/")
    assert response.status == 501 and "`stonecrop admin heal`" in json.load(response)["Message"]
    assert s3.get_object(Bucket="minio", Key="admin/v3/add-user")["Body"].read() == b"an object"


def test_a_minio_client_can_set_and_rewrite_a_bucket_policy_that_only_minio_accepts(server, s3, user):
    client = Minio(endpoint=server.host, access_key=ACCESS_KEY, secret_key=SECRET_KEY, secure=False)
    public = policy(allow(["s3:GetObject", "s3:ListAllMyBuckets", "s3:HeadBucket"], EVERYWHERE, Principal={"AWS": ["*"]}))
    closed = policy(deny("s3:GetObject", f"arn:aws:s3:::{user}/*", Principal="*"))
    assert code(s3.put_bucket_policy, Bucket=user, Policy=public) == "MalformedPolicy"
    marked = json.dumps(json.loads(closed) | {"Dialect": "MinIO"})
    mistyped = public.replace("Allow", "Deny"), public.replace('"Effect"', '"Conditions": {}, "Effect"')
    for without_effect in (marked.replace("GetObject", "GetObjekt"), marked.replace("/*", ""), *mistyped):
        with pytest.raises(S3Error, match="MalformedPolicy"):
            client.set_bucket_policy(user, without_effect)
    for document, anonymous, signed in [(public, 200, "rw"), (closed, 403, "w"), (marked, 403, "rw"), (closed, 403, "rw")]:
        client.set_bucket_policy(user, document)
        statuses = [urllib3.request("GET", server.endpoint + path).status for path in (f"/{user}/a", "/")]
        assert (statuses, rights(server, user, user)) == ([anonymous, 403], signed)


@pytest.mark.parametrize(("correct", "mistaken"), [
    ('"Action": "s3:GetObject"', '"NotAction": "s3:GetObjekt"'),
    ('"Effect"', '"Condition": null, "Effect"'),
    ('"Effect"', '"Effect": "Deny", "Effect"'),
    ('"Statement"', '"Condition": {"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}, "Statement"'),
])
def test_a_mistake_in_a_restriction_does_not_publish_the_bucket(server, user, correct, mistaken):
    client = Minio(endpoint=server.host, access_key=ACCESS_KEY, secret_key=SECRET_KEY, secure=False)
    document = policy(allow("s3:GetObject", f"arn:aws:s3:::{user}/*", Principal="*"))
    with pytest.raises(S3Error, match="MalformedPolicy"):
        client.set_bucket_policy(user, document.replace(correct, mistaken))
    assert urllib3.request("GET", f"{server.endpoint}/{user}/a").status == 403
