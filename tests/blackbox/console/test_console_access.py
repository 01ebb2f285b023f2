"""Roles in the console, and what users with few permissions see there. boto3 checks each claim of a page."""

import datetime
import re

import pytest

from support.browser import HOSTILE, MARKUP
from support.console_pages import forms, place, tabs
from support.operators import Signer, allow, outcome, policy
from support.stonecrop import Server, wait_until

BASIC_MENU = ["Overview", "Buckets", "My keys"]
PHOTOS = "arn:aws:s3:::photos"
READ = allow("s3:ListBucket", "s3:GetObject", Resource=[PHOTOS, f"{PHOTOS}/*"])


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("access")).start()
    s3 = server.client()
    for bucket in ("photos", "secrets", "shared"):
        s3.create_bucket(Bucket=bucket)
        s3.put_object(Bucket=bucket, Key="in/a.txt", Body=b"a")
    yield Signer(server)
    server.stop()


def menu(tab):
    return tab.page.locator("#menu a").all_inner_texts()


def folder(prefix):
    listing = allow("s3:ListBucket", Resource=PHOTOS, Condition={"StringLike": {"s3:prefix": f"{prefix}*"}})
    return listing, allow("s3:GetObject", "s3:PutObject", Resource=f"{PHOTOS}/{prefix}*")


def test_a_role_is_created_assumed_changed_and_deleted(root, open_tab):
    iam, ann, bob, tab = root.client("iam"), root.new_user(), root.new_user(), open_tab(root.server).log_in()
    tab.go("roles")
    tab.press("New role")
    assert "nobody" in tab.attempt("Create", {"Role name": "backup", "User name": "nobody"})
    tab.audit("role-new")
    tab.submit("Create", {"User name": ann.user})
    tab.submit("Attach", {"Policy": "AmazonS3ReadOnlyAccess"}, tab.card("Policies"))
    tab.submit("Save settings", {"Description": "Nightly backup", "Maximum session": "4 hours"})
    tab.audit("role")
    assume = {"RoleArn": tab.snippet("Role ARN"), "RoleSessionName": "test", "DurationSeconds": 4 * 3600}
    keys = ann.client("sts").assume_role(**assume)["Credentials"]
    assert keys["Expiration"] - datetime.datetime.now(datetime.UTC) > datetime.timedelta(hours=3)
    s3 = Signer(root.server, keys["AccessKeyId"], keys["SecretAccessKey"], keys["SessionToken"]).client("s3")
    assert outcome(s3.list_objects_v2, Bucket="photos") == "served"
    tab.submit("Detach")
    assert outcome(s3.list_objects_v2, Bucket="photos") == "AccessDenied"

    trust = tab.page.get_by_label("Policy (JSON)").input_value()
    assert tab.attempt("Save trust policy", {"Policy (JSON)": "{"})
    tab.submit("Save trust policy", {"Policy (JSON)": trust.replace(ann.user, bob.user)})
    assert [outcome(user.client("sts").assume_role, **assume) for user in (ann, bob)] == ["AccessDenied", "served"]
    everyone = policy({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": "*"}})
    tab.submit("Save trust policy", {"Policy (JSON)": everyone}, confirm=True)
    assert "bucket" not in tab.card("Explanation").inner_text()

    iam.update_role(RoleName="backup", MaxSessionDuration=5400)
    iam.put_role_policy(RoleName="backup", PolicyName="extra", PolicyDocument=policy(allow("s3:GetObject")))
    tab.page.reload()
    tab.submit("Save settings", {"Description": MARKUP})
    assert iam.get_role(RoleName="backup")["Role"]["MaxSessionDuration"] == 5400
    tab.follow("extra")
    tab.submit("Save policy", {"Policy (JSON)": policy(READ)})
    assert outcome(s3.list_objects_v2, Bucket="photos") == "served"
    tab.go("roles")
    tab.check_hostile()
    tab.audit("roles")
    tab.follow("backup")
    tab.submit("Delete role", confirm=True)
    assert outcome(iam.get_role, RoleName="backup") == "NoSuchEntity"
    assert outcome(s3.list_objects_v2, Bucket="photos") != "served"


@pytest.mark.nightly
def test_each_trust_template_names_its_principal(root, open_tab):
    iam, tab = root.client("iam"), open_tab(root.server).log_in()
    issuer = "https://login.example.test/lab"
    provider = iam.create_open_id_connect_provider(Url=issuer, ClientIDList=["storage"])["OpenIDConnectProviderArn"]
    for name, template, fields, principal in [
        ("own", "This account", {}, {"AWS": root.client("sts").get_caller_identity()["Arn"]}),
        ("other", "Another account", {"User name": "111122223333"}, {"AWS": "arn:aws:iam::111122223333:root"}),
        ("lab", "Users of an OpenID Connect provider", {"User name": issuer, "Client ID": "storage"}, {"Federated": provider}),
    ]:
        tab.go("roles")
        tab.dialog("New role", "Create", {"Role name": name, "Who may": template} | fields)
        (statement,) = iam.get_role(RoleName=name)["Role"]["AssumeRolePolicyDocument"]["Statement"]
        assert statement["Principal"] == principal
    assert statement["Condition"] == {"StringEquals": {"login.example.test/lab:aud": "storage"}}


def test_an_application_gets_a_key_that_opens_its_bucket(root, open_tab):
    tab = open_tab(root.server).log_in()
    tab.follow("Create access key")
    tab.submit("Create access key", {"Application name": "Photo gallery", "Bucket": "photos", "Permissions": "Read only"})
    key = Signer(root.server, tab.snippet("Access key"), tab.snippet("Secret key"))
    assert [outcome(key.client("s3").list_objects_v2, Bucket=name) for name in ("photos", "secrets")] == ["served", "AccessDenied"]
    tab.go("connect", bucket="photos")
    assert "Photo-gallery already exists" in tab.attempt("Create access key", {"Application name": "Photo gallery"})

    tab = open_tab(root.server).log_in(*key.keys)
    assert (place(tab), menu(tab), tabs(tab)) == ({"bucket": "photos"}, BASIC_MENU, ["Objects"])
    tab.audit("one-bucket")
    assert forms(tab, "objects", bucket="photos") == {"zip", "copy"}
    assert forms(tab, "object", bucket="photos", key="in/a.txt") == {"share", "copy"}
    assert forms(tab, "") == set() and not re.search("secrets|Connect", tab.main.inner_text())
    tab.audit("one-bucket-overview")
    tab.follow("photos")


@pytest.mark.nightly
def test_the_login_opens_the_only_bucket_or_folder(root, open_tab):
    tab, user = open_tab(root.server), root.new_user()

    def start(*keys):
        tab.context.clear_cookies()
        return place(tab.log_in(*keys))

    arn = user.client("sts").get_caller_identity()["Arn"]
    grant = allow("s3:ListBucket", Resource="arn:aws:s3:::shared", Principal={"AWS": arn})
    root.client("s3").put_bucket_policy(Bucket="shared", Policy=policy(grant))
    assert start(*user.keys) == {"bucket": "shared"}
    root.client("s3").delete_bucket_policy(Bucket="shared")
    for statements, expected in [
        ([READ, allow("s3:ListAllMyBuckets")], {"bucket": "photos"}),
        (folder("home/${aws:username}/"), {"bucket": "photos", "prefix": f"home/{user.user}/"}),
        (folder("logs/web-"), {"bucket": "photos", "prefix": "logs/", "search": "web-"}),
        ([READ, allow("admin:ServerInfo")], {}),
        ([READ, allow("s3:ListBucket")], {}),
    ]:
        root.grant(user, *statements)
        assert start(*user.keys) == expected, statements
    assert "secrets" not in tab.main.inner_text(), "a wildcard must not list buckets"

    root.grant(user, allow("s3:*"))
    for dialect in ({}, {"PolicyDialect": "MinIO"}):
        created = root.iam("CreateAccessKey", UserName=user.user, PolicyDocument=policy(*folder("in/")), **dialect).data.decode()
        assert start(*re.findall("<(?:AccessKeyId|SecretAccessKey)>(.*?)<", created)) == {"bucket": "photos", "prefix": "in/"}
        assert forms(tab, "objects", **place(tab)) == {"folder", "zip", "copy"}


def test_a_denied_listing_offers_the_folders_and_uploads(root, open_tab, tmp_path):
    user = root.new_user(*folder("in/"), *folder(f"{HOSTILE}/"))
    tab = open_tab(root.server).log_in(*user.keys)
    tab.check_hostile()
    tab.audit("granted-folders")
    tab.follow("photos/in/")
    tab.sees("a.txt")
    root.grant(user, allow("s3:PutObject", Resource=f"{PHOTOS}/drop/*"))
    tab.go("buckets")
    tab.follow("photos/drop/")
    (tmp_path / "report.txt").write_text("report")
    tab.drop(tmp_path / "report.txt")
    wait_until(lambda: outcome(root.client("s3").head_object, Bucket="photos", Key="drop/report.txt") == "served")


def test_the_upload_form_follows_identity_and_bucket_policies(root, open_tab):
    user, owner = root.new_user(READ), root.client("s3")
    tab, s3 = open_tab(root.server).log_in(*user.keys), user.client("s3")
    who = {"Principal": {"AWS": user.client("sts").get_caller_identity()["Arn"]}}

    def put(keys="*", **more):
        return allow("s3:PutObject", Resource=f"{PHOTOS}/{keys}", **more)

    for own, of_bucket, expected in [
        ([], [], False),
        ([put("in/*.jpg")], [], True),
        ([put("out/*")], [], False),
        ([], [put(**who)], True),
        ([put()], [put("in/*", Effect="Deny", **who)], False),
        ([put(), put("in/*.exe", Effect="Deny")], [], True),
        ([put(Condition={"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}})], [], False),
        ([put(), put(Effect="Deny", Condition={"Null": {"s3:if-none-match": "true"}})], [], True),
    ]:
        root.grant(user, READ, *own)
        owner.put_bucket_policy(Bucket="photos", Policy=policy(READ | who, *of_bucket))
        is_served = outcome(s3.put_object, Bucket="photos", Key="in/b.jpg", IfNoneMatch="*") == "served"
        owner.delete_object(Bucket="photos", Key="in/b.jpg")
        tab.go("objects", bucket="photos", prefix="in/")
        assert ("Upload files" in tab.main.inner_text()) == is_served == expected, (own, of_bucket)
    owner.delete_bucket_policy(Bucket="photos")


def test_an_auditor_sees_the_pages_and_no_form_that_changes_them(root, open_tab):
    reads = allow("s3:Get*", "s3:List*", "iam:Get*", "iam:List*")
    user, other = root.new_user(reads), root.new_user()
    tab = open_tab(root.server).log_in(*user.keys)
    assert menu(tab) == ["Overview", "Buckets", "Users", "Groups", "Roles", "Policies", "My keys"]
    offered = {page: forms(tab, page, user=user.user) for page in ("buckets", "users", "user", "groups", "roles", "policy", "keys")}
    for page in ("time", "forks", "bucket-replication", "events", "access", "lifecycle", "cors", "share-folder", "settings"):
        offered[page] = forms(tab, page, bucket="photos")
    assert len(tabs(tab)) == 7
    offered["object"] = forms(tab, "object", bucket="photos", key="in/a.txt") - {"share", "copy"}
    assert {page: names for page, names in offered.items() if names} == {}

    root.grant(user, reads, allow("iam:CreateAccessKey", Resource="arn:aws:iam::*:user/${aws:username}"))
    assert forms(tab, "keys") == forms(tab, "user", user=user.user) == {"create-key"}
    assert forms(tab, "user", user=other.user) == set()
    root.grant(user, allow("admin:ListUsers", "admin:CreateUser"))
    assert forms(tab, "users") == {"create"}
    root.grant(user, allow("admin:ListUsers", "admin:CreateUser"), allow("iam:CreateUser", Effect="Deny"))
    assert forms(tab, "users") == set()


def test_no_link_leads_to_a_page_that_is_always_denied(root, open_tab):
    versions = allow("s3:ListBucketVersions", Resource=PHOTOS)
    user = root.new_user(*folder("in/"), versions | {"Condition": {"StringLike": {"s3:prefix": "in/*"}}})
    tab = open_tab(root.server).log_in(*user.keys)
    assert tabs(tab) == ["Objects"]
    tab.sees("Show deleted")
    root.grant(user, *folder("in/"), versions, allow("iam:List*", "iam:CreateUser"))
    assert tab.go("time", bucket="photos").ok and tabs(tab) == ["Objects", "Snapshots", "Forks"]
    assert "Connect" not in menu(tab)
    for page, name in [("users", user.user), ("policies", "AdministratorAccess")]:
        tab.go(page)
        tab.sees(name)
        assert tab.main.locator("td a").count() == 0


def test_the_routes_of_the_console_are_not_served_to_clients(root):
    assert {root.send("GET", f"/admin/v2/{route}").status for route in ("possible-actions", "granted-folders")} == {404}
