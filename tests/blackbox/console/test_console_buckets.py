"""Rules, forks, restores and shared folders in the console, in a real browser. boto3 checks the results."""

import json
import os
import pathlib
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError
from support.browser import HOSTILE, MARKUP, client
from support.console_pages import question
from support.stonecrop import ACCESS_KEY, SECRET_KEY, Server, admin, binary


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("console-buckets")).start()
    yield server
    server.stop()


@pytest.fixture(scope="module")
def s3(own):
    return own.client()


@pytest.fixture
def tab(open_tab, own):
    return open_tab(own).log_in()


@pytest.fixture
def command(own, tmp_path):
    keys = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
    variables = {"HOME": str(tmp_path), "AWS_ENDPOINT_URL": own.endpoint, "STONECROP_BACKUP_KEY_FILE": "vault.key", **keys}
    return lambda *words: subprocess.check_output([binary(), *words], env=variables, cwd=tmp_path, text=True)


def put(s3, bucket, objects):
    for key, text in objects.items():
        s3.put_object(Bucket=bucket, Key=key, Body=text)


def contents(s3, bucket):
    keys = [one["Key"] for one in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]
    return {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read().decode() for key in keys}


def lifecycle(s3, bucket):
    return s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"]


def test_logs_expire_after_30_days(tab, s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    put(s3, bucket, {"logs/a": "", "b": ""})
    tab.go("settings", bucket=bucket)
    tab.audit("settings")
    tab.follow("Lifecycle rules")
    tab.follow("Add rule")
    assert "needs an action" in tab.attempt("Save rule")
    tab.fill({"Folder or key prefix": "/logs/*", "Expire objects after": "30"})
    prompt = question(tab, "Save rule")
    assert "No object has this prefix" in prompt and "Versioning is on" in prompt
    tab.submit("Save rule", {"Folder or key prefix": "logs/"}, confirm=True)
    tab.sees("expire after 30 days")
    tab.audit("lifecycle")
    assert lifecycle(s3, bucket)[0]["Expiration"] == {"Days": 30}
    assert ["Expiration" in s3.head_object(Bucket=bucket, Key=key) for key in ("logs/a", "b")] == [True, False]
    tab.submit("Disable")
    assert lifecycle(s3, bucket)[0]["Status"] == "Disabled"
    tab.submit("Enable", confirm=True)
    assert lifecycle(s3, bucket)[0]["Status"] == "Enabled"
    tab.submit("Delete", confirm=True)
    pytest.raises(ClientError, lifecycle, s3, bucket)


def test_an_edit_keeps_all_other_fields(tab, own, s3, bucket):
    admin(own.admin_port, "class", "set", "GLACIER_IR", "--yes").check_returncode()
    conditions = {"Prefix": " a\n\u202e/", "Tags": [{"Key": "a", "Value": ""}], "ObjectSizeGreaterThan": 5}
    rule = {
        "ID": MARKUP + "\u202e",
        "Status": "Disabled",
        "Filter": {"And": conditions},
        "Expiration": {"Date": "2091-01-01"},
        "Transitions": [{"Date": "2090-01-01", "StorageClass": "GLACIER_IR"}],
        "NoncurrentVersionTransitions": [{"NoncurrentDays": 40, "NewerNoncurrentVersions": 2, "StorageClass": "GLACIER_IR"}],
    }
    legacy = {"ID": "old", "Status": "Disabled", "Prefix": "x/", "Expiration": {"Days": 1}}
    size = {"TransitionDefaultMinimumObjectSize": "varies_by_storage_class"}
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule, legacy]}, **size)
    expected = lifecycle(s3, bucket)
    tab.go("lifecycle", bucket=bucket)
    tab.check_hostile()
    tab.follow("Edit")
    tab.audit("lifecycle-rule")
    assert "Fill in both" in tab.attempt("Save rule", {"Tag value": "2"})
    tab.submit("Save rule", {"Expire noncurrent versions after": "90", "Tag name": "b"})
    expected[0]["NoncurrentVersionExpiration"] = {"NoncurrentDays": 90}
    expected[0]["Filter"]["And"]["Tags"].append({"Key": "b", "Value": "2"})
    assert lifecycle(s3, bucket) == expected
    tab.follow("Edit")
    tab.page.get_by_label("Tag name").nth(1).fill("")
    assert "Fill in both" in tab.attempt("Save rule")
    tab.follow("Cancel")
    tab.follow("JSON")
    tab.check_hostile()
    tab.submit("Save all rules", confirm=True)
    assert lifecycle(s3, bucket)[0] == expected[0]
    assert size.items() <= s3.get_bucket_lifecycle_configuration(Bucket=bucket).items()


def test_pasted_rules_are_not_widened(tab, s3, bucket):
    def pasted(**fields):
        return {"Rules": json.dumps({"Rules": [{"Status": "Enabled", "Expiration": {"Days": 1}} | fields]})}

    tab.go("lifecycle", bucket=bucket, view="json")
    for incomplete in [{"Tag": {}}, {"And": {"Tags": []}}, {"And": {"Prefix": "a", "Tags": [{}]}}]:
        assert "empty Tag or And" in tab.attempt("Save all rules", pasted(Filter=incomplete))
    assert "Choose one" in tab.attempt("Save all rules", pasted(Expiration={"Days": 1, "Date": "2090-01-01"}))
    tab.fill(pasted(Expiration={"Date": "2090-01-02 00:00:00"}))
    assert "Scope: the whole bucket" in question(tab, "Save all rules")
    tab.submit("Save all rules", confirm=True)
    assert lifecycle(s3, bucket)[0]["Expiration"]["Date"].isoformat() == "2090-01-02T00:00:00+00:00"


def test_cors_rules_and_stale_forms(tab, s3, bucket):
    def rules():
        return s3.get_bucket_cors(Bucket=bucket)["CORSRules"]

    def replace(*rules):
        s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": rules})

    tab.go("cors", bucket=bucket, rule="new")
    assert "not an origin" in tab.attempt("Save rule", {"Allowed origins": "a.example"})
    tab.audit("cors-rule")
    tab.submit("Save rule", {"Allowed origins": "https://a.example/, https://b.example", "PUT": True, "Exposed": "ETag"})
    origins = ["https://a.example", "https://b.example"]
    first = {"AllowedOrigins": origins, "AllowedMethods": ["GET", "HEAD", "PUT"], "ExposeHeaders": ["ETag"]}
    assert rules() == [first]
    other = {"ID": MARKUP, "AllowedOrigins": ["*"], "AllowedMethods": ["GET"]}
    tab.follow("Edit")
    replace(other, first)
    tab.submit("Save rule", {"Preflight": "60"})
    assert rules() == [other, first | {"MaxAgeSeconds": 60}]
    tab.check_hostile()
    tab.audit("cors")
    replace(first)
    assert "have changed" in tab.attempt("Delete")
    tab.follow("JSON")
    replace(first, first)
    assert "have changed" in tab.attempt("Save all rules")
    tab.page.reload()
    assert "unknown field `Origins`" in tab.attempt("Save all rules", {"Rules": '[{"Origins": ["*"]}]'})
    tab.audit("rules-json")
    tab.submit("Save all rules", {"Rules": json.dumps({"CORSRules": [other | {"MaxAgeSeconds": 30.0}]})}, confirm=True)
    assert rules() == [other | {"MaxAgeSeconds": 30}]


def test_settings_without_effect_have_no_card(tab, own, s3, bucket):
    tab.go("settings", bucket=bucket)
    for title in ["Acceleration", "Requester pays", "Storage class", "Website"]:
        assert title not in tab.main.inner_text()
    s3.put_bucket_request_payment(Bucket=bucket, RequestPaymentConfiguration={"Payer": "Requester"})
    admin(own.admin_port, "class", "set", "INTELLIGENT_TIERING", "--yes").check_returncode()
    tab.page.reload()
    tab.submit("Save", {"Default storage class": "Intelligent tiering"}, tab.card("Storage class"))
    assert "INTELLIGENT" in str(s3.get_bucket_default_storage_class(Bucket=bucket))
    tab.submit("Save", {"Require other accounts": "Off"}, tab.card("Requester pays"))
    assert s3.get_bucket_request_payment(Bucket=bucket)["Payer"] == "BucketOwner"


def test_a_fork_is_merged_only_without_open_conflicts(tab, s3, bucket):
    put(s3, bucket, {"both": "base", "gone": "base"})
    tab.go("forks", bucket=bucket)
    tab.dialog("New fork", "Create", {"Name": "staging"})
    put(s3, "staging", {"both": "fork", HOSTILE: "new"})
    s3.delete_object(Bucket="staging", Key="gone")
    tab.follow("Forks")
    tab.audit("forks")
    tab.follow("Preview merge")
    tab.sees("1 added, 1 replaced, 1 deleted")
    put(s3, bucket, {"both": "target"})
    assert "Nothing was merged" in tab.attempt("Merge")
    assert contents(s3, bucket) == {"both": "target", "gone": "base"}
    tab.go("forks", bucket=bucket)
    tab.follow("Preview merge")
    tab.sees("Both buckets have changed 1 key")
    tab.check_hostile()
    tab.audit("merge")
    tab.submit("Update preview", {"In a conflict": f"{bucket} wins"})
    tab.submit("Merge", confirm=True)
    assert contents(s3, bucket) == {"both": "target", HOSTILE: "new"}
    tab.follow("Compare and restore")
    tab.submit("Restore", confirm=True)
    assert contents(s3, bucket) == {"both": "target", "gone": "base"}
    tab.go("forks", bucket="staging")
    tab.submit("Delete this fork", confirm=True)
    pytest.raises(ClientError, s3.head_bucket, Bucket="staging")


@pytest.mark.nightly
def test_a_merge_checks_all_pages_first(tab, s3, bucket, command, tmp_path):
    (tmp_path / "files").mkdir()
    for number in range(1010):
        (tmp_path / f"files/{number:04}").write_text("x")
    command("fork", bucket, "many")
    command("sync", "./files/", "s3://many/")
    tab.go("merge", bucket=bucket, **{"from": "many"})
    tab.check_size()
    put(s3, bucket, {"1009": "target"})
    assert "Nothing was merged" in tab.attempt("Merge")
    assert contents(s3, bucket) == {"1009": "target"}
    tab.submit("Update preview", {"In a conflict": "many wins"})
    tab.submit("Merge", confirm=True)
    tab.sees("1,009 added, 1 replaced")
    assert [one["Size"] for one in s3.list_objects_v2(Bucket=bucket, StartAfter="0998")["Contents"]] == [1] * 11


def test_a_restore_by_age_and_a_pinned_snapshot(tab, s3, bucket, command):
    put(s3, bucket, {"a": "old"})
    command("backup", "init", "./vault")
    command("backup", "run", "./vault", bucket)
    put(s3, bucket, {"a": "new", "b": "new"})
    tab.go("time", bucket=bucket)
    tab.submit("Preview")
    tab.sees("No snapshot is that old")
    tab.sees("Replication or backup base")
    assert "held-" not in tab.main.inner_text()
    tab.audit("time")
    tab.submit("Preview", {"Go back by": "0"})
    assert "brings back 0 objects, reverts 1 and deletes 1" in question(tab, "Restore")
    tab.submit("Restore", confirm=True)
    assert contents(s3, bucket) == {"a": "old"}
    tab.submit("Use this example")
    assert "daily:30" in command("snapshot", "schedule", bucket)
    pin = re.search(r"held-\S+", command("snapshot", "list", bucket))[0]
    tab.go("objects", bucket=f"{bucket}--at-{pin}")
    assert "held-" not in tab.main.inner_text()
    tab.follow("Compare and restore")
    assert "delete the pinned snapshot?" in question(tab, "Delete")
    tab.dialog("Expiry", "Save", {"Days until": "90"}, confirm=True)
    tab.sees("Replication or backup base")


def test_a_recipient_uses_a_shared_folder_until_sharing_ends(tab, open_tab, own, s3, bucket, tmp_path):
    folder = "Ann's ü+*/"
    objects = {f"{folder}a b+.txt": "a", f"{folder}sub/<img id=planted>": "b", "Ann's ü+2/secret": "c"}
    put(s3, bucket, objects)
    denial = {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{bucket}/x"}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [denial]}))
    tab.go("share-folder", bucket=bucket, prefix=folder)
    tab.audit("share-folder")
    tab.submit("Share publicly", confirm=True)
    tab.audit("shared-folder")

    recipient, link = open_tab(own), tab.snippet("Link to send")
    recipient.page.goto(link)
    with recipient.page.expect_download() as download:
        recipient.page.get_by_role("link", name="a b+.txt").click()
    assert download.value.path().read_text() == "a"
    recipient.follow("sub/")
    recipient.sees("<img id=planted>")
    # The page has no assets, so it is below the minimum size of a console page.
    recipient.check_size = lambda: None
    recipient.audit("download-page")
    for path in ["", "Ann's ü%2B2/secret"]:
        assert recipient.page.goto(f"{own.endpoint}/{bucket}/{path}").status == 403
    path = f"{pathlib.Path(sys.executable).parent}:{os.environ['PATH']}"
    variables = {"PATH": path, "HOME": str(tmp_path), "AWS_EC2_METADATA_DISABLED": "true"}
    subprocess.run(["sh", "-c", tab.snippet("Download everything")], env=variables, cwd=tmp_path, check=True)
    assert (tmp_path / "sub/<img id=planted>").read_text() == "b"

    tab.go("share-folder", bucket=bucket, prefix=folder + HOSTILE)
    tab.sees("gives anonymous users access")
    tab.check_hostile()
    tab.go("access", bucket=bucket)
    tab.follow(folder)
    tab.submit("Stop sharing")
    tab.sees("Sharing has ended")
    assert recipient.page.goto(link.replace("_shared.html", "a%20b%2B.txt?uncached")).status == 403
    assert json.loads(s3.get_bucket_policy(Bucket=bucket)["Policy"])["Statement"] == [denial]
    assert contents(s3, bucket) == objects


def test_a_share_that_cannot_work_changes_nothing(tab, s3, bucket):
    put(s3, bucket, {"a/_shared.html": "mine"})
    tab.go("share-folder", bucket=bucket, prefix="a/")
    for switch, reason in [("BlockPublicPolicy", "may not"), ("RestrictPublicBuckets", "refused"), ("BlockPublicAcls", "Another object")]:
        s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={switch: True})
        assert reason in tab.attempt("Share publicly", confirm=True)
        pytest.raises(ClientError, s3.get_bucket_policy, Bucket=bucket)
    denial = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
    denial["Condition"] = {"StringEquals": {"aws:PrincipalType": "Anonymous"}}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": denial}))
    tab.submit("Share publicly", {"Add a download page": False}, confirm=True)
    tab.sees("cannot download “a/_shared.html”")
    tab.submit("Stop sharing")
    assert contents(s3, bucket) == {"a/_shared.html": "mine"}


def test_a_reader_of_rules_gets_no_forms(open_tab, own, s3, bucket):
    iam = client(own, "iam")
    iam.create_user(UserName="reader")
    allowed = {"Effect": "Allow", "Action": ["s3:ListBucket", "s3:GetBucketCORS"], "Resource": f"arn:aws:s3:::{bucket}"}
    iam.put_user_policy(UserName="reader", PolicyName="p", PolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [allowed]}))
    key = iam.create_access_key(UserName="reader")["AccessKey"]
    s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": [{"AllowedOrigins": ["*"], "AllowedMethods": ["GET"]}]})
    tab = open_tab(own).log_in(key["AccessKeyId"], key["SecretAccessKey"])
    tab.go("settings", bucket=bucket)
    assert tab.main.locator("h2").all_inner_texts() == ["CORS"]
    assert tab.main.locator(".tabs a").all_inner_texts() == ["Objects", "Settings"]
    tab.follow("CORS rules")
    tab.sees("Allow GET from any origin")
    assert tab.main.locator("button, .button").all_inner_texts() == ["JSON"]


def test_emptying_stops_at_a_lock_without_uncovering_a_version(tab, s3):
    s3.create_bucket(Bucket="emptied", ObjectLockEnabledForBucket=True)
    held = s3.put_object(Bucket="emptied", Key="a", ObjectLockLegalHoldStatus="ON", ChecksumAlgorithm="CRC32")["VersionId"]
    # The versions of this key fill more than one step.
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda _: s3.delete_object(Bucket="emptied", Key="a"), range(260)))
    s3.put_object(Bucket="emptied", Key="b/c")
    tab.go("settings", bucket="emptied")
    assert "name of this bucket" in tab.attempt("Empty bucket", {"bucket to empty": "other"})
    tab.fill({"bucket to empty": "emptied"})
    tab.press("Empty bucket")
    tab.sees("Deleted 259 versions. Stopped at “a”")
    assert [item["Key"] for item in s3.list_objects_v2(Bucket="emptied")["Contents"]] == ["b/c"]

    s3.put_object_legal_hold(Bucket="emptied", Key="a", VersionId=held, LegalHold={"Status": "OFF"})
    tab.go("settings", bucket="emptied")
    tab.submit("Empty bucket", {"bucket to empty": "emptied"})
    tab.sees("Deleted 3 versions.")
    s3.delete_bucket(Bucket="emptied")


def test_lists_explain_their_entries_and_fit_a_phone(tab, s3, command):
    s3.create_bucket(Bucket="listed")
    s3.put_object(Bucket="listed", Key="first.txt")
    command("fork", "listed", "listed-too")
    tab.go("buckets", search="listed")
    assert ["Fork" in row for row in tab.main.locator("tbody tr").all_inner_texts()] == [False, True]
    tab.go("policies")
    tab.sees("Administration requires consoleAdmin")
    tab.go("backups")
    assert "--all" in tab.snippet("Back up all buckets")
    tab.page.set_viewport_size({"width": 375, "height": 667})
    tab.go("objects", bucket="listed")
    assert tab.main.get_by_role("link", name="first.txt").bounding_box()["y"] < 420
