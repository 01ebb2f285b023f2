"""Key policies, disabled users and groups, and policy dialects in the IAM API, the command line and the console."""

import json
import re

import pytest

from support.browser import MARKUP
from support.operators import Signer, allow, outcome, policy
from support.stonecrop import Server, wait_until

READ = policy(allow("s3:ListBucket"))
# Only MinIO's rules let this policy list the bucket.
OBJECTS = policy(allow("s3:*", Resource="arn:aws:s3:::kept/*"))


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("identity-settings"), disks=2).start()
    server.client().create_bucket(Bucket="kept")
    yield Signer(server)
    server.stop()


def access(signer):
    """The outcomes of a listing and of a write."""
    s3 = signer.client("s3")
    return outcome(s3.list_objects_v2, Bucket="kept"), outcome(s3.put_object, Bucket="kept", Key="a")


def test_a_key_is_created_and_changed_with_its_settings(root, tmp_path):
    for name, text in {"read": READ, "secret": "\ufeffchosen-secret\r\n", "next": "another-secret", "empty": "\n"}.items():
        (tmp_path / name).write_text(text)
    user = root.new_user(allow("s3:*")).user
    root.admin(f"key create {user} --id builder --secret-file {tmp_path}/secret --policy {tmp_path}/read --name ci --expires-in 2d")
    key, about = Signer(root.server, "builder", "chosen-secret"), f"{user} builder"
    root.admin(f"key update {about} --description <é>&")
    for flags in (f"--policy {tmp_path}/empty", f"--name other --policy {tmp_path}/next", ""):
        assert root.refusal(f"key update {about} {flags}")
    for taken in ("builder", root.keys[0]):
        assert root.refusal(f"key create {root.new_user().user} --id {taken}")
    assert "NoSuchEntity" in root.refusal(f"key update {root.new_user().user} builder --no-policy")
    shown = root.admin(f"key show {about}")
    assert (shown["name"], shown["description"], shown["policy"]) == ("ci", "<é>&", json.loads(READ)) and shown["expires"]
    assert access(key) == ("served", "AccessDenied")
    root.admin(f"key update {about} --no-policy --no-expiry --name= --secret-file {tmp_path}/next")
    shown = root.admin(f"key show {about}")
    assert (shown["name"], shown["expires"], shown["policy"]) == ("", "", None)
    assert access(key)[0] == "SignatureDoesNotMatch"
    key = Signer(root.server, "builder", "another-secret")
    assert access(key) == ("served", "served")
    root.admin(f"key update {about} --expires-in 1s")
    wait_until(lambda: access(key)[0] == "InvalidAccessKeyId", what="the expiry")


@pytest.mark.parametrize("holder", ["root", "user"])
@pytest.mark.parametrize("actions", [["*"], ["*", "admin:*"]])
def test_a_key_stays_within_its_policy(root, holder, actions):
    owner = root if holder == "root" else root.new_user(allow("*", "admin:*"))
    created = owner.iam("CreateAccessKey", PolicyDocument=policy(allow(*actions), allow("s3:PutObject", Effect="Deny")))
    key = Signer(root.server, *re.findall("<(?:AccessKeyId|SecretAccessKey)>(.*?)<", created.data.decode()))
    assert key.iam("ListAccessKeys").status == 200
    for named in ({}, {"UserName": (owner.user or "").upper()}):
        assert key.iam("CreateAccessKey", **named).status == 403
        assert key.iam("UpdateAccessKey", AccessKeyId=key.keys[0], PolicyDocument="", **named).status == 403
    trust = policy({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": "*"}})
    role = root.client("iam").create_role(RoleName=key.keys[0], AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    issued = key.client("sts").get_session_token()["Credentials"]
    for signer in (key, key.session(), Signer(root.server, issued["AccessKeyId"], issued["SecretAccessKey"], issued["SessionToken"])):
        assert outcome(signer.client("sts").assume_role, RoleArn=role, RoleSessionName="own") == "AccessDenied"
        assert outcome(signer.client("iam").create_access_key) == "AccessDenied"
        assert access(signer) == ("served", "AccessDenied")
    assert outcome(key.session, Policy=policy(allow("*"))) != "served"
    assert key.iam("CreateUser", UserName=f"by-{holder}").status == (200 if "admin:*" in actions else 403)
    assert key.send("POST", "/admin/v2/join-tokens").status == 403


def test_the_permission_to_disable_keys_does_not_replace_secrets(root):
    caller, other = root.new_user(allow("iam:UpdateAccessKey")), root.new_user()
    about = {"UserName": other.user, "AccessKeyId": other.keys[0]}
    for change in ({"SecretAccessKey": "chosen-secret"}, {"PolicyDocument": ""}, {"DurationSeconds": ""}):
        assert caller.iam("UpdateAccessKey", **about, **change).status == 403
    assert caller.iam("UpdateAccessKey", **about, Status="Inactive").status == 200


def test_users_and_groups_are_disabled_and_enabled(root):
    user = root.new_user()
    for line in ("group create team", f"group add-user team {user.user}", "policy attach readwrite --group team"):
        root.admin(line)
    session = user.session()
    for kind, name in {"user": user.user, "group": "team"}.items():
        root.admin(f"{kind} disable {name}")
        assert "served" not in access(user) + access(session)
        assert [one["name"] for one in root.admin(f"{kind} list")[f"{kind}s"] if one["status"] == "Inactive"] == [name]
        root.admin(f"{kind} enable {name}")
        assert access(user) == ("served", "served")


def test_editing_a_policy_keeps_its_dialect(root, tmp_path, open_tab):
    (tmp_path / "p").write_text(OBJECTS)
    user = root.new_user()
    root.admin(f"policy create objects {tmp_path}/p --dialect minio")
    root.admin(f"policy attach objects --user {user.user}")
    root.admin(f"policy update objects {tmp_path}/p")
    assert root.admin("policy show objects") == json.loads(OBJECTS)
    tab = open_tab(root.server).log_in()
    tab.go("policies")
    tab.follow("objects")
    tab.submit("Save policy")
    tab.sees("MinIO's rules")
    assert access(user) == ("served", "served")
    root.admin(f"policy update objects {tmp_path}/p --dialect aws")
    assert access(user) == ("AccessDenied", "served")


def test_a_console_admin_manages_identities_in_the_browser(root, open_tab):
    operator = root.new_user()
    root.admin(f"policy attach consoleAdmin --user {operator.user}")
    tab = open_tab(root.server).log_in(*operator.keys)
    tab.go("policies")
    tab.follow("consoleAdmin")
    tab.sees("administer the cluster")
    tab.go("policy")
    # The name hides a built-in policy.
    tab.submit("Save policy", {"Name": "writeonly", "Policy (JSON)": policy(allow("s3:*"))})
    tab.go("groups")
    tab.dialog("New group", "Create", {"Name": "lab"})
    tab.submit("Attach", {"Policy": "writeonly"})
    tab.go("users")
    tab.dialog("New user", "Create", {"Name": "ann"})
    tab.submit("Add", {"Group": "lab"})
    tab.press("New key")
    tab.page.get_by_text("Restrict the key").click()
    tab.submit("Create", {"Name": "nightly", "Description": MARKUP, "Days": "7", "Restrictions": READ})
    key = Signer(root.server, tab.snippet("Access key"), tab.snippet("Secret key"))
    assert access(key) == ("served", "AccessDenied")
    tab.go("user", user="ann")
    tab.sees("Restricted")
    tab.audit("user-with-restricted-key")
    tab.follow(key.keys[0])
    tab.audit("key")
    tab.submit("Save key", {"Name": "weekly"})
    shown = root.admin(f"key show ann {key.keys[0]}")
    assert (shown["name"], shown["description"], shown["policy"]) == ("weekly", MARKUP, json.loads(READ)) and shown["expires"]
    tab.submit("Save key", {"Policy (JSON)": "", "Never expire": True}, confirm=True)
    tab.sees("does not expire")
    for kind, name in {"group": "lab", "user": "ann"}.items():
        tab.go(kind, **{kind: name})
        tab.submit(f"Disable {kind}", confirm=True)
        assert "served" not in access(key)
        tab.submit(f"Enable {kind}")
        assert access(key) == ("served", "served")
    tab.submit("Delete user", confirm=True)
    assert access(key)[0] == "InvalidAccessKeyId"
