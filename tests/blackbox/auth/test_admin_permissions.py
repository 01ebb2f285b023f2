"""Admin actions in the admin API, metrics, the IAM API, the command line and the console."""

import json
import re

import pytest

from support.forgery import HTTP
from support.operators import Signer, allow, outcome, policy
from support.stonecrop import ACCESS_KEY, SECRET_KEY, Server

V1 = {
    "GET info": "ServerInfo", "GET accounts": "ConfigUpdate", "POST account/0/remove": "ConfigUpdate",
    "POST disk/none/drain": "Decommission", "POST node/9/remove": "Decommission", "POST node/9/add-disk/00": "ConfigUpdate",
    "GET bucket/kept/quota": "GetBucketQuota", "POST bucket/kept/quota/none/none": "SetBucketQuota", "POST heal/start": "Heal",
    "POST scrub/start": "Heal", "POST rebalance/resume": "Rebalance", "POST upgrade/finish": "ServerUpdate",
}  # fmt: skip


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("permissions"), disks=2).start()
    server.client().create_bucket(Bucket="kept")
    yield Signer(server)
    server.stop()


def routes(root):
    for path, item in root.send("GET", "/admin/v2/openapi.json").json()["paths"].items():
        if not path.endswith(("/openapi.json", "/permissions")):
            yield from ((method.upper(), re.sub("{.*?}", "999", path), one["x-permissions"]) for method, one in item.items())
    for route, action in V1.items():
        yield *route.replace(" ", " /admin/v1/").split(), [f"admin:{action}"]
    yield "POST", "/admin/v1/token", ["root"]


def test_each_route_requires_its_documented_permission(make_server):
    root = Signer(make_server().start())
    user, reserved = root.new_user(), []
    for method, path, needed in routes(root):
        actions = [action for action in needed if action != "root"]
        root.grant(user, allow("*", "admin:*"), *[allow(action, Effect="Deny") for action in actions])
        refused = user.send(method, path)
        assert refused.status == 403 and needed[0].encode() in refused.data, (path, refused.data)
        reserved += [] if actions else [path]
        for action in actions:
            root.grant(user, allow(action))
            assert user.send(method, path).status in (200, 400, 404, 409), (method, path, action)
    own = ["accounts/999/keys", "ca-rotation", "join-tokens", "master-key", "minio-volume", "minio-volume/free", "plans", "root-secret"]
    assert reserved == [*(f"/admin/v2/{route}" for route in own), "/admin/v1/token"]


def test_read_only_operators_change_nothing(root):
    user = root.new_user(allow("admin:ServerInfo", "admin:DataUsageInfo", "admin:Get*", "admin:List*"))
    passed = [path for method, path, _ in routes(root) if method != "GET" and user.send(method, path).status != 403]
    assert passed == ["/admin/v2/rewrite/count"]


@pytest.mark.parametrize(
    ("statements", "status"),
    [
        ([allow("*", "a*:*", "*:ServerInfo")], 403),
        ([{"Effect": "Allow", "NotAction": "s3:*", "Resource": "*"}], 403),
        ([allow("admin:*"), allow("*", Effect="Deny")], 403),
        ([allow("admin:Server*", Resource="arn:aws:s3:::*")], 200),
        ([allow("admin:*", Condition={"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}})], 200),
        ([allow("admin:*", Condition={"NotIpAddress": {"aws:SourceIp": "127.0.0.0/8"}})], 403),
        ([allow("admin:*", Condition={"Bool": {"aws:SecureTransport": "true"}})], 403),
        ([allow("admin:*", Condition={"DateGreaterThan": {"aws:CurrentTime": "2020-01-01T00:00:00Z"}})], 200),
    ],
)
def test_only_explicit_grants_whose_conditions_hold_apply(root, statements, status):
    user = root.new_user(*statements)
    assert user.send("GET", "/admin/v2/cluster").status == user.send("HEAD", "/admin/v1/info").status == status


@pytest.mark.parametrize(("operator", "status"), [("IpAddress", 200), ("NotIpAddress", 403)])
def test_conditions_apply_in_the_dialect_of_minio(root, operator, status):
    statement = {"Effect": "Allow", "Action": ["admin:*"], "Condition": {operator: {"aws:SourceIp": "127.0.0.0/8"}}}
    assert root.iam("CreatePolicy", PolicyName=operator, PolicyDocument=policy(statement), PolicyDialect="MinIO").status == 200
    user = root.new_user()
    root.admin(f"policy attach {operator} --user {user.user}")
    assert user.send("GET", "/admin/v2/cluster").status == user.iam("ListUsers").status == status


def test_other_accounts_have_no_admin_permissions(root):
    account = root.admin("account create tenant")
    owner = Signer(root.server, account["access_key"], account["secret_key"])
    for caller in (owner, owner.new_user(allow("admin:*"))):
        assert "does not belong to the account root" in caller.refusal("info")
        assert caller.send("GET", "/admin/v2/permissions").json() == {"root": False, "actions": []}


def test_a_condition_limits_the_lifetime_of_new_keys(root):
    user = root.new_user(allow("admin:CreateServiceAccount", Condition={"NumericLessThan": {"svc:DurationSeconds": 100}}))
    assert [user.iam("CreateAccessKey", DurationSeconds=seconds).status for seconds in (99, 100, "")] == [200, 403, 403]


def test_a_tier_needs_its_own_permission(root):
    tier = {"tier": {"url": f"{root.server.endpoint}/kept", "access_key": ACCESS_KEY, "secret_key": SECRET_KEY}}
    refused = root.new_user(allow("admin:ConfigUpdate")).send("PUT", "/admin/v2/classes/GLACIER", json.dumps(tier).encode())
    assert refused.status == 403 and b"admin:SetTier" in refused.data


def test_the_command_line_works_with_sessions(root):
    user = root.new_user(allow("admin:*"))
    assert user.session().admin("user list")["users"]
    assert "long-term" in user.session().refusal("metrics-token")
    assert "AccessDenied" in root.session().refusal("user list")
    for caller in (user, root):
        narrow = caller.session(Policy=policy(allow("admin:ServerInfo")))
        assert narrow.admin("info")["nodes"]
        assert "AccessDenied: this request requires admin:Heal" in narrow.refusal("heal stop")
        assert "root user" in caller.session(Policy=policy(allow("admin:*"))).refusal("token")
    assert narrow.admin(f"user list --access-key {ACCESS_KEY} --secret-key {SECRET_KEY}"), "the token belongs to another key"


def test_a_metrics_token_follows_its_key_and_permission(root):
    user = root.new_user(allow("admin:Prometheus", Condition={"IpAddress": {"aws:SourceIp": "127.0.0.1"}}))
    token = user.admin("metrics-token")["token"]
    urls = [f"{root.server.endpoint}/minio/v2/metrics/cluster", f"http://127.0.0.1:{root.server.admin_port}/metrics/buckets"]

    def scrape(token):
        return {HTTP.request("GET", url, headers={"Authorization": f"Bearer {token}"}).status for url in urls}

    assert (scrape(token), scrape(token[:-4])) == ({200}, {403})
    root.grant(user, allow("admin:ServerInfo"))
    assert scrape(token) == {403}
    root.grant(user, allow("admin:Prometheus"))
    root.admin(f"key disable {user.user} {user.keys[0]}")
    assert scrape(token) == {403}


def test_each_identity_command_needs_its_admin_action(root, tmp_path):
    (tmp_path / "p").write_text(policy(allow("s3:*")))
    user = root.new_user()
    for line, action in {
        "user create ann": "CreateUser", "user list": "ListUsers", "user disable ann": "EnableUser",
        "key create ann --id ann": "CreateUser", "key create ann --id service": "CreateServiceAccount",
        "key update ann ann --expires-in 1d": "CreateUser", "key update ann service --expires-in 1d": "UpdateServiceAccount",
        "key list ann": "ListServiceAccounts", "key remove ann service": "RemoveServiceAccount", "key remove ann ann": "DeleteUser",
        "group create all": "AddUserToGroup", "group disable all": "EnableGroup", "group show all": "GetGroup",
        f"policy create p {tmp_path}/p": "CreatePolicy", f"policy update p {tmp_path}/p": "CreatePolicy",
        "policy remove p": "DeletePolicy", "group remove all": "AddUserToGroup", "user remove ann": "DeleteUser",
    }.items():  # fmt: skip
        root.grant(user, allow("admin:*"), allow(f"admin:{action}", Effect="Deny"))
        assert f"admin:{action}" in user.refusal(line)
        root.grant(user, allow(f"admin:{action}", "admin:ListUserPolicies"))
        user.admin(line)


def test_admin_actions_do_not_exceed_those_of_minio_or_override_a_deny(root):
    user = root.new_user(allow("admin:*"), allow("iam:DeleteUser", Effect="Deny"))
    iam = user.client("iam")
    assert outcome(iam.list_roles) == "AccessDenied"
    assert outcome(iam.update_user, UserName=user.user, NewUserName="other") == "AccessDenied"
    assert outcome(iam.create_user, UserName="tagged", Tags=[{"Key": "a", "Value": "b"}]) == "AccessDenied"
    assert "explicit deny" in user.refusal(f"user remove {user.user}")
    assert user.admin(f"key list {user.user}")["keys"], "a refused removal deletes no key"
    root.grant(user, allow("admin:CreatePolicy"))
    assert outcome(iam.put_user_policy, UserName=user.user, PolicyName="p", PolicyDocument=policy(allow("*"))) == "AccessDenied"


def test_the_console_offers_what_the_permissions_allow(root, open_tab):
    user = root.new_user(allow("s3:*"))
    tab = open_tab(root.server).log_in(*user.keys)

    def menu():
        tab.go("")
        return tab.page.locator("#menu p:text('Operations') ~ a").all_inner_texts()

    def buttons(page, **about):
        assert tab.go(page, **about).ok
        return tab.main.get_by_role("button").all_inner_texts()

    assert menu() == []
    root.grant(user, allow("admin:ServerInfo"))
    assert menu() == ["Nodes and disks", "Storage classes", "Background work", "Certificates"]
    disk = root.admin("info")["disks"][0]["id"]
    for page in ("nodes", "node", "disk", "classes", "class", "work"):
        assert buttons(page, node=1, disk=disk, **{"class": "GLACIER"}) == [], page
    assert tab.go("trace").status == 403
    tab.sees("admin:ServerTrace")
    root.grant(user, allow("admin:Rebalance"))
    assert menu() == ["Background work"] and buttons("work") == ["Pause rebalancing"]
    tab.submit("Pause rebalancing")
    assert root.admin("rebalance status")["paused"]
    root.grant(user, allow("admin:*"))
    assert len(menu()) == 7 and buttons("nodes") == [] and buttons("node", node=1) == ["Add a disk", "Drain", "Remove"]
