"""Buckets, objects, snapshots and identities in the console, in a real browser. boto3 checks what came of it."""

import datetime
import json
import os
import pathlib
import re
import subprocess
import sys
import urllib.request

import pytest
from botocore.exceptions import ClientError
from playwright.sync_api import expect

from support.browser import HOSTILE, MARKUP, client
from support.stonecrop import Server, body, wait_until

PICTURE = b"""<svg xmlns="http://www.w3.org/2000/svg" width="480" height="300"><script>document.title = "ran"</script>
<path d="M0 0h480v300H0z" fill="#cde"/><circle cx="370" cy="80" r="36" fill="#eb3"/>
<path d="M0 300 150 90l110 140 70-70 150 140z" fill="#486"/></svg>"""


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("console"), flags=["--website-domain", "site.localhost"]).start()
    yield server
    server.stop()


@pytest.fixture(scope="module")
def s3(own):
    return own.client()


@pytest.fixture
def tab(open_tab, own):
    return open_tab(own).log_in()


def keys(s3, bucket):
    return [one["Key"] for one in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]


def read(s3, bucket, key):
    return s3.get_object(Bucket=bucket, Key=key)["Body"].read()


def shell(script, folder):
    path = f"{pathlib.Path(sys.executable).parent}:{os.environ['PATH']}"
    subprocess.run(["sh", "-ec", script], cwd=folder, env={"PATH": path, "HOME": str(folder)}, check=True)


def test_from_nothing_to_a_dropped_file_by_what_the_start_prints(make_server, open_tab, tmp_path):
    server = make_server(environment={"STONECROP_ACCESS_KEY": None, "STONECROP_SECRET_KEY": None}).start()
    said = server.output()
    tab = open_tab(url=re.search(r"Console: (\S+)", said)[1])
    tab.log_in(*re.findall(r"AWS_(?:ACCESS_KEY_ID|SECRET_ACCESS_KEY)=(\S+)", said))
    tab.dialog("New bucket", "Create", {"Bucket name": "first"})
    (tmp_path / "it's here.txt").write_text("hello")
    tab.drop(tmp_path / "it's here.txt")
    tab.follow("it's here.txt")
    (tmp_path / "out").mkdir()
    shell("\n".join([*re.findall(r"export .*", said), tab.snippet("aws CLI")]), tmp_path / "out")
    assert (tmp_path / "out/it's here.txt").read_text() == "hello"


@pytest.mark.nightly
def test_folders_and_large_files_are_uploaded_and_replace_nothing_unasked(tab, s3, tmp_path):
    tab.press("New bucket")
    assert "not valid" in tab.attempt("Create", {"Bucket name": "No Good"})
    tab.audit("new-bucket")
    tab.submit("Create", {"Bucket name": "photos"})
    tab.dialog("New folder", "Create", {"Folder name": "2026"})
    files = {"trip/day 1/ü+.txt": b"one", "trip/empty": b"", "film.mp4": body(17 << 20), "alps.svg": PICTURE}
    for name, content in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_bytes(content)
    tab.drop(*tmp_path.iterdir())
    tab.sees("Uploaded 4 of 4 files.")
    tab.sees("17.0 MiB")
    tab.audit("objects")
    assert all(read(s3, "photos", f"2026/{name}") == content for name, content in files.items())
    for name in ["alps.svg", "film.mp4"]:
        s3.put_object(Bucket="photos", Key=f"2026/{name}", Body=b"theirs")
        for answer, count, content in [("Cancel", 0, b"theirs"), ("Confirm", 1, files[name])]:
            tab.page.get_by_label("Upload files").set_input_files(tmp_path / name)
            tab.press(answer, tab.page.locator("#confirm"))
            tab.sees(f"Uploaded {count} of 1 file.")
            assert read(s3, "photos", f"2026/{name}") == content
    assert "Uploads" not in s3.list_multipart_uploads(Bucket="photos")
    tab.page.reload()
    tab.submit("Delete", {"trip/": True, "film.mp4": True}, confirm=True)
    assert keys(s3, "photos") == ["2026/", "2026/alps.svg"]


@pytest.mark.nightly
def test_every_key_is_on_exactly_one_page(tab, s3, bucket):
    names = sorted([f"a{number:03}/" for number in range(105)] + [f"b{number:02}" + "é" * 500 for number in range(20)])
    for name in names:
        s3.put_object(Bucket=bucket, Key=name + "x")
    for deleted in ["", "yes"]:
        tab.go("objects", bucket=bucket, deleted=deleted)
        seen = tab.page.locator("a.entry").all_inner_texts()
        while tab.page.locator("[rel=next]").count() and len(seen) < 200:
            tab.check_size()
            tab.follow("Next page")
            seen += tab.page.locator("a.entry").all_inner_texts()
        assert [name[:5] for name in seen] == [name[:5] for name in names]
    tab.submit("Find", {"Search by prefix": "a10"})
    expect(tab.page.locator("a.entry")).to_have_count(5)


def test_an_object_is_shown_shared_and_described(tab, s3, bucket):
    where = {"Bucket": bucket, "Key": "trip/alps.svg"}
    s3.put_object(**where, Body=PICTURE, ContentType="image/svg+xml", CacheControl="no-cache", ServerSideEncryption="AES256")
    tab.go("object", bucket=bucket, key=where["Key"])
    expect(tab.page.locator("img.preview")).to_have_js_property("naturalWidth", 480)
    tab.submit("Save tags", {"Tag name": "place", "Tag value": "Zürich"})
    tab.dialog("Edit metadata", "Save", {"Metadata name": "camera", "Metadata value": "old"})
    tab.audit("object")
    head = s3.head_object(**where)
    assert (head["Metadata"], head["CacheControl"], head["ServerSideEncryption"]) == ({"camera": "old"}, "no-cache", "AES256")
    assert s3.get_object_tagging(**where)["TagSet"] == [{"Key": "place", "Value": "Zürich"}]
    with tab.page.expect_download() as download:
        tab.main.get_by_role("link", name="Download").click()
    assert (download.value.suggested_filename, download.value.path().read_bytes()) == ("alps.svg", PICTURE)
    tab.dialog("Share", "Create presigned URL", {"Expires after": "1 day"})
    tab.audit("share")
    assert "X-Amz-Expires=86400" in tab.snippet("URL") and urllib.request.urlopen(tab.snippet("URL")).read() == PICTURE
    for encoding in ["utf-8-sig", "utf-16"]:
        s3.put_object(Bucket=bucket, Key="towns.csv", Body='town;note\r\nZürich;"a;""b"""'.encode(encoding))
        tab.go("object", bucket=bucket, key="towns.csv")
        assert tab.page.locator(".preview bdi").all_text_contents() == ["town", "note", "Zürich", 'a;"b"']
    tab.audit("object-table")


@pytest.mark.nightly
def test_versions_are_undeleted_reverted_and_locked(tab, s3):
    tab.dialog("New bucket", "Create", {"Bucket name": "records", "Enable object lock": True})
    where = {"Bucket": "records", "Key": "notes/a.txt"}
    for content in [b"first", b"second"]:
        s3.put_object(**where, Body=content)
    tab.go("object", bucket="records", key="notes/a.txt")
    tab.submit("Delete", confirm=True)
    assert keys(s3, "records") == []
    s3.delete_object(**where)
    tab.follow("Show deleted")
    tab.follow("a.txt")
    tab.audit("object-deleted")
    tab.submit("Undelete")
    tab.sees("second")
    tab.submit("Make current")
    assert read(s3, "records", "notes/a.txt") == b"first"
    day = datetime.date.today() + datetime.timedelta(days=3)
    tab.dialog("Set retention", "Save", {"Retention mode": "Governance", "Last day": str(day)})
    tab.submit("Place legal hold")
    head = s3.head_object(**where)
    assert (head["ObjectLockRetainUntilDate"].date(), head["ObjectLockLegalHoldStatus"]) == (day, "ON")
    assert "lock" in tab.attempt("Remove", confirm=True)
    tab.audit("object-versions")
    tab.submit("Remove legal hold")
    tab.dialog("Set retention", "Save", {"Retention mode": "None", "Bypass": True})
    tab.submit("Remove", confirm=True)
    s3.delete_object(**where)
    tab.go("objects", bucket="records", deleted="yes")
    tab.submit("Undelete", {"Select all": True})
    assert read(s3, "records", "notes/a.txt") == b"second"


@pytest.mark.nightly
def test_the_settings_of_a_bucket(tab, s3, bucket, tmp_path):
    tab.go("settings", bucket=bucket)
    tab.submit("Save tags", {"Tag name": "team", "Tag value": "lab"})
    for title, fields, get, expected in [
        ("Versioning", {"Keep overwritten": "On"}, s3.get_bucket_versioning, "Enabled"),
        ("Encryption", {"Encryption of new": "Server-managed key (SSE-S3)", "Block customer": True},
         s3.get_bucket_encryption, "AES256.*SSE-C"),
        ("Attribute-based access", {"Allow bucket tags": "On"}, s3.get_bucket_abac, "Enabled"),
    ]:
        tab.submit("Save", fields, tab.card(title))
        assert re.search(expected, str(get(Bucket=bucket))), title
    assert s3.get_bucket_tagging(Bucket=bucket)["TagSet"] == [{"Key": "team", "Value": "lab"}]
    tab.submit("Save", {"Size limit": "2", "Unit": "KiB"}, tab.card("Quota"))
    tab.submit("Enable object lock", {"Default mode": "Governance", "Period": "1"}, confirm=True)
    tab.audit("settings")
    tab.follow("Objects")
    for name, size in [("small", 1500), ("large", 3000)]:
        (tmp_path / name).write_bytes(body(size))
    tab.drop(*tmp_path.iterdir())
    tab.sees(re.compile("Uploaded 1 of 2 files.*large: .*quota"))
    assert s3.head_object(Bucket=bucket, Key="small")["ObjectLockMode"] == "GOVERNANCE"
    tab.go("buckets", search=bucket)
    tab.sees(re.compile("1,500 bytes.*Private.*2.0 KiB"))
    tab.audit("buckets")


@pytest.mark.nightly
def test_the_rules_of_a_bucket(tab, s3, bucket):
    tab.go("settings", bucket=bucket)
    tab.follow("Website")
    tab.submit("Save", {"Rules": tab.snippet("Example")})
    tab.audit("document")
    s3.get_bucket_website(Bucket=bucket)
    tab.submit("Remove all", confirm=True)
    pytest.raises(ClientError, s3.get_bucket_website, Bucket=bucket)
    tab.go("document", bucket=bucket, setting="acl")
    tab.submit("Save")
    tab.follow("Settings")
    tab.submit("Delete bucket", confirm=True)
    pytest.raises(ClientError, s3.head_bucket, Bucket=bucket)


@pytest.mark.nightly
def test_the_policy_editor_says_what_a_draft_allows_and_to_whom(tab, own, s3, bucket):
    s3.put_object(Bucket=bucket, Key="key", Body=b"open")
    tab.go("access", bucket=bucket)
    tab.fill({"Policy (JSON)": "{"})
    tab.sees("This is not a valid policy")
    tab.follow("Public downloads")
    tab.sees(f"Anyone, including anonymous users, may download objects. This applies to all objects in {bucket}.")
    tab.submit("Save policy", confirm=True)
    tab.audit("access")
    assert urllib.request.urlopen(f"{own.endpoint}/{bucket}/key").read() == b"open"
    tab.go("buckets", search=bucket)
    tab.sees("Public")
    tab.go("access", bucket=bucket)
    tab.submit("Save", {"Block anonymous": True}, tab.card("Block public access"))
    tab.sees("Private")
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={"RestrictPublicBuckets": True})
    for page in ("buckets", "access"):
        tab.go(page, search=bucket, bucket=bucket)
        tab.sees("May be public")
    tab.submit("Save", {"New objects": "The bucket owner (ACLs disabled)"}, tab.card("Object ownership"))
    tab.sees("Private")
    assert "BucketOwnerEnforced" in str(s3.get_bucket_ownership_controls(Bucket=bucket))


@pytest.mark.nightly
def test_snapshots_are_browsed_compared_and_restored(tab, s3):
    s3.create_bucket(Bucket="invoices")
    for key in ["2025/a.pdf", "2026/b.pdf"]:
        s3.put_object(Bucket="invoices", Key=key, Body=b"old")
    tab.go("time", bucket="invoices")
    tab.dialog("Take a snapshot", "Take", {"Snapshot name": "monday"})
    s3.delete_object(Bucket="invoices", Key="2025/a.pdf")
    for key in ["2026/b.pdf", "ransom.txt"]:
        s3.put_object(Bucket="invoices", Key=key, Body=b"pay up")
    tab.follow("Compare and restore")
    tab.sees(re.compile("a.pdfDeleted.*b.pdfChanged.*ransom.txtAdded"))
    tab.audit("changes")
    tab.follow("2025/a.pdf")
    tab.audit("object-in-snapshot")
    tab.follow("Compare and restore")
    tab.submit("Restore", confirm=True)
    assert (read(s3, "invoices", "2025/a.pdf"), read(s3, "invoices", "2026/b.pdf")) == (b"old", b"pay up")
    tab.go("changes", bucket="invoices", snapshot="monday")
    tab.dialog("Lock", "Save", confirm=True)
    tab.dialog("Expiry", "Save", {"Days": "90"})
    assert tab.attempt("Delete", confirm=True)
    tab.submit("Restore", confirm=True)
    assert keys(s3, "invoices") == ["2025/a.pdf", "2026/b.pdf"] and read(s3, "invoices", "2026/b.pdf") == b"old"
    tab.audit("time")
    tab.follow("Browse")
    tab.sees("ransom.txt")
    tab.follow("Compare and restore")
    tab.dialog("Fork", "Create", {"Name": "evidence"})
    assert "ransom.txt" in keys(s3, "evidence")
    tab.follow("Snapshots")
    tab.submit("Save", {"Rules": "daily:30"})
    expect(tab.page.get_by_label("Rules")).to_have_value("daily:30")


@pytest.mark.nightly
def test_an_application_gets_a_key_for_one_bucket(tab, open_tab, own, s3, bucket, tmp_path):
    s3.create_bucket(Bucket="not-for-it")
    tab.follow("Create access key")
    tab.audit("connect")
    tab.submit("Create access key", {"Application name": "backup", "Bucket": bucket})
    tab.audit("new-key")
    (tmp_path / "a.py").write_text(tab.snippet("boto3"))
    (tmp_path / "conf").write_text(tab.snippet("rclone.conf"))
    shell(f"python a.py\nif command -v rclone; then rclone --config conf copy a.py stonecrop:{bucket}; fi", tmp_path)
    shell(f"{tab.snippet('aws CLI')}\naws s3 cp conf s3://{bucket}", tmp_path)
    variables = dict(line.split("=", 1) for line in tab.snippet("env file").splitlines())
    user = open_tab(own).log_in(variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"])
    user.audit("overview-of-a-user")
    user.follow("conf")
    user.sees("[stonecrop]")
    assert [user.go(page, bucket="not-for-it").status for page in ["objects", "users", "nodes", "trace"]] == [403] * 4
    user.audit("refusal")
    tab.follow("Done")
    tab.follow("bucket")
    tab.submit("Save policy", {"Policy (JSON)": tab.page.get_by_label("Policy (JSON)").input_value().replace(bucket, "not-for-it")})
    assert [user.go("objects", bucket=name).status for name in [bucket, "not-for-it"]] == [403, 200]
    tab.follow("backup")
    tab.submit("Disable")
    user.go("")
    user.sees("Log in")
    tab.submit("Delete user", confirm=True)


@pytest.mark.nightly
def test_users_groups_policies_and_keys(tab, own, bucket):
    iam = client(own, "iam")
    tab.go("policies")
    tab.audit("policies")
    tab.follow("New policy")
    tab.submit("Save policy", {"Name": "readers"})
    draft, policy = tab.page.get_by_label("Policy (JSON)").input_value(), tab.page.url
    for version in range(2, 7):
        tab.submit("Save policy", {"Policy (JSON)": draft.replace("my-bucket", bucket)}, confirm=version == 6)
    tab.go("groups")
    tab.dialog("New group", "Create", {"Name": "lab"})
    tab.submit("Attach", {"Policy": "readers"})
    tab.go("users")
    tab.dialog("New user", "Create", {"Name": "ann"})
    tab.submit("Add", {"Group": "lab"})
    tab.dialog("New key", "Create", {"Days": "7"})
    ann = client(own, "s3", tab.snippet("Access key"), tab.snippet("Secret key"))
    assert keys(ann, bucket) == []
    for page, about in {"users": {}, "groups": {}, "keys": {}, "user": {"user": "ann"}, "group": {"group": "lab"}}.items():
        assert tab.go(page, **about).ok
        tab.audit(page)
    tab.follow("readers")
    assert "Detach" in tab.attempt("Delete policy")
    tab.audit("policy")
    tab.follow("lab")
    tab.submit("Delete group", confirm=True)
    pytest.raises(ClientError, keys, ann, bucket)
    tab.page.goto(policy)
    tab.submit("Delete policy", confirm=True)
    tab.go("user", user="ann")
    tab.submit("Delete", confirm=True)
    assert iam.list_access_keys(UserName="ann")["AccessKeyMetadata"] == []
    assert "readers" not in str(iam.list_policies(Scope="Local"))


def test_hostile_names_stay_text(tab, own, s3, bucket, tmp_path):
    name, iam = HOSTILE.replace("/", ""), client(own, "iam")
    key = f"../{name}/{name}.csv"
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    s3.create_bucket(Bucket=f"{bucket}--at-empty")
    tab.go("trace")
    for one in [key, HOSTILE]:
        s3.put_object(Bucket=bucket, Key=one, Body=HOSTILE.encode(), ContentType=f"text/html;{MARKUP}", Metadata={"a": MARKUP})
    tab.check_hostile()
    statement = {"Effect": "Deny", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/x{HOSTILE}"}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": statement | {"Principal": "*"}}))
    arn = iam.create_policy(PolicyName="odd", PolicyDocument=json.dumps({"Statement": statement}))["Policy"]["Arn"]
    iam.create_user(UserName="odd", Path="/<img/id=planted>/")
    iam.create_group(GroupName="odd", Path="/<img/id=planted>/")
    rule = {"ID": MARKUP + "\u202e", "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 9}}
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})
    for page, about in [
        ("objects", {"prefix": f"../{name}/"}), ("objects", {"prefix": HOSTILE, "search": HOSTILE}), ("access", {}),
        ("changes", {"snapshot": "empty"}), ("changes", {"snapshot": "empty", "key": key}), ("document", {"setting": "lifecycle"}),
        ("policy", {"arn": arn}), ("user", {"user": "odd"}), ("group", {"group": "odd"}), ("user", {"user": HOSTILE}),
        ("object", {"key": HOSTILE}), ("object", {"key": key}),
    ]:
        tab.go(page, bucket=bucket, **about)
        tab.check_hostile()
    tab.dialog("Edit metadata", "Save", {"Metadata name": "b", "Metadata value": "ü\u202eb"})
    tab.sees(r"ü\u{202e}b")
    tab.audit("hostile")
    tab.press("Delete")
    expect(tab.page.locator("#confirm")).to_contain_text("id=planted")
    tab.check_hostile()
    tab.page.keyboard.press("Escape")
    tab.dialog("Share", "Create presigned URL")
    tab.check_hostile()
    headers = tab.context.request.get(tab.address("download", bucket=bucket, key=key)).headers
    assert headers["content-type"] == "application/octet-stream" and headers["content-disposition"].startswith("attachment;")
    assert headers["content-security-policy"].startswith("sandbox;")
    tab.go("objects", bucket=bucket, prefix=f"../{name}/")
    tab.submit("Delete", {"Select all": True}, confirm=True)
    assert key not in keys(s3, bucket)
    (tmp_path / f"{name}.csv").write_text("again")
    tab.drop(tmp_path / f"{name}.csv")
    wait_until(lambda: key in keys(s3, bucket))
    tab.check_hostile()


@pytest.mark.nightly
def test_the_longest_names_leave_pages_small(tab, s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    folder = '"/' * 500
    for number in range(30):
        s3.put_object(Bucket=bucket, Key=f"{folder}{number % 15}", Body=b'"' * 20_000, Metadata={"a": '"' * 2000})
    s3.create_bucket(Bucket=f"{bucket}--at-all")
    for name in [bucket, f"{bucket}--at-all"]:
        for page, about in [("objects", {"prefix": folder, "after": f"{folder}0"}), ("object", {"key": f"{folder}1"})]:
            assert tab.go(page, bucket=name, **about).ok
            tab.check_size()


def test_forms_work_by_keyboard_on_a_phone_without_scripts(open_tab, own, s3, bucket):
    tab = open_tab(own, java_script_enabled=False, viewport={"width": 390, "height": 760})
    tab.go("settings", bucket=bucket)
    for key in ["Tab", "Enter", "Tab", *"root", "Tab", *"rootsecret", "Enter"]:
        tab.page.keyboard.press(key)
    tab.press("Delete bucket")
    tab.sees("Are you sure?")
    s3.head_bucket(Bucket=bucket)
    tab.press("Confirm")
    tab.sees(f"The bucket {bucket} was deleted.")
    tab.press("Menu")
    tab.press("Log out")
    tab.sees("Log in")
