"""An import widens no right, deletes nothing without evidence, and reports what it leaves. With MINIO=path the old store is a MinIO."""

import json
import re

import boto3
import botocore.config
import pytest
import urllib3
from botocore import UNSIGNED
from botocore.exceptions import ClientError

from support.gateway import Gateway, refusal
from support.migration import imported, run, shadow, versions
from support.minio_exports import archive, iam, policy, secret, statement
from support.minio_policies.store import Store
from support.old_store import MINIO
from support.other_store import other_store
from support.stonecrop import ACCESS_KEY, REGION, SECRET_KEY, s3_client

EVERYTHING = statement("Allow", "s3:*")


def when(operator, key, *values):
    return {"Condition": {operator: {key: list(values)}}}


def is_allowed(call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 403, error
        return False
    return True


@pytest.fixture
def admin(new):
    """An IAM client that accepts the short access keys of MinIO."""
    config = botocore.config.Config(parameter_validation=False)
    keys = {"aws_access_key_id": ACCESS_KEY, "aws_secret_access_key": SECRET_KEY}
    return boto3.client("iam", REGION, endpoint_url=new.endpoint, config=config, **keys)


@pytest.fixture
def take(admin, old, new, old_bucket, tmp_path):
    """Imports the bucket with users who have one policy each, and returns the differences. Deletes the users' keys afterwards."""
    old.client().put_object(Bucket=old_bucket, Key="secret/key")

    def take(users, accounts=None, bucket_policy=None, code=1):
        policies = {name: policy(*statements) for name, statements in users.items()}
        (tmp_path / "iam.zip").write_bytes(archive(iam(policies, {name: name for name in users}, {}, accounts or {})))
        flags = ["--bucket", old_bucket, "--iam", tmp_path / "iam.zip"]
        if bucket_policy:
            (tmp_path / "buckets.zip").write_bytes(archive({f"export/{old_bucket}/policy.json": policy(*bucket_policy)}))
            flags += ["--bucket-metadata", tmp_path / "buckets.zip", "--exact"]
        return imported(new, old, *flags, code=code)[0]

    yield take
    for user in admin.list_users()["Users"]:
        for key in admin.list_access_keys(UserName=user["UserName"])["AccessKeyMetadata"]:
            admin.delete_access_key(UserName=user["UserName"], AccessKeyId=key["AccessKeyId"])


def client_of(server, name):
    return s3_client(server.endpoint, name, secret(name))


def test_an_imported_user_cannot_publish_by_an_acl(new, old_bucket, take):
    take({"writer": [EVERYTHING, statement("Deny", "s3:PutBucketPolicy", old_bucket)]}, code=0)
    writer, name = client_of(new, "writer"), {"Bucket": old_bucket, "Key": "own"}
    writer.put_object(**name, ACL="public-read")
    assert not is_allowed(writer.delete_public_access_block, Bucket=old_bucket)
    assert not is_allowed(new.client(signature_version=UNSIGNED).get_object, **name)


def test_a_policy_that_an_earlier_release_translated_is_reported_until_it_is_replaced(admin, new, old_bucket, take):
    own = [statement("Allow", "s3:ListBucket s3:GetObject", f"{old_bucket}/*")]
    arn = admin.create_policy(PolicyName="early", PolicyDocument=json.dumps(policy(*own)))["Policy"]["Arn"]
    admin.create_user(UserName="early")
    admin.attach_user_policy(UserName="early", PolicyArn=arn)
    differences = take({"early": own})
    assert set(differences) == {"policy early", "key early"} and "Amazon's dialect" in differences["policy early"]
    assert Store(new.host).accepts_policy("early", policy(own[0] | {"Action": ["s3:GetObject", "s3:ListBucket"]}))
    take({"early": own}, code=0)
    assert is_allowed(client_of(new, "early").list_objects_v2, Bucket=old_bucket)


def test_a_service_account_is_a_key_of_its_parent(admin, take):
    job = {"parent": "owner", "name": "job", "description": "nightly", "sessionPolicy": policy(statement("Allow", "s3:GetObject"))}
    for _ in range(2):
        take({"owner": [EVERYTHING]}, {"job": job}, code=0)
    assert [key["AccessKeyId"] for key in admin.list_access_keys(UserName="owner")["AccessKeyMetadata"]] == ["owner", "job"]
    for change in ({"name": "other"}, {"description": ""}):
        assert set(take({"owner": [EVERYTHING]}, {"job": job | change})) == {"key job"}


def test_conditions_and_actions_keep_their_meaning(new, old_bucket, take):
    name = {"Bucket": old_bucket, "Key": "secret/key"}
    take({
        "copier": [EVERYTHING, statement("Deny", "s3:PutObject", **when("StringLike", "s3:x-amz-copy-source", f"/{old_bucket}/secret/*"))],
        "direct": [EVERYTHING, statement("Deny", "s3:GetObject", **when("StringEquals", "aws:Referer", ""))],
        "linked": [statement("Allow", "s3:GetObject", **when("StringNotEquals", "aws:Referer", ""))],
        "current": [EVERYTHING, statement("Deny", "s3:DeleteObject", **when("StringEquals", "s3:versionid", ""))],
        "purger": [statement("Allow", "s3:DeleteObjectVersion s3:GetObject")],
        "cleaner": [statement("Allow", "s3:DeleteObjectVersion"), statement("Allow", "s3:DeleteObject")],
        "sweeper": [statement("Allow", "s3:DeleteObjectVersion"), statement("Allow", "s3:DeleteObject", "other/*")],
    }, code=0)  # fmt: skip
    assert not is_allowed(client_of(new, "current").delete_object, **name)
    assert not is_allowed(client_of(new, "sweeper").delete_object, **name, VersionId="null")
    assert is_allowed(client_of(new, "cleaner").delete_object, Bucket=old_bucket, Key="none", VersionId="null")
    copier = client_of(new, "copier")
    assert is_allowed(copier.put_object, Bucket=old_bucket, Key="copy")
    assert not is_allowed(copier.copy_object, Bucket=old_bucket, Key="copy", CopySource=f"/{old_bucket}/secret/key")
    assert not is_allowed(client_of(new, "purger").delete_object, **name, VersionId="null")
    for s3 in (client_of(new, "direct"), client_of(new, "linked")):
        assert not is_allowed(s3.get_object, **name)
        s3.meta.events.register("before-call", lambda params, **_: params["headers"].update(Referer="http://site.test/"))
        assert is_allowed(s3.get_object, **name)


def test_a_bucket_policy_gives_users_nothing_that_it_denies_to_anonymous_callers(new, old_bucket, take):
    def read(effect, principal="*", **more):
        return statement(effect, "s3:GetObject", f"{old_bucket}/*", Principal={"AWS": [principal]}, **more)

    for statements in (
        [read("Allow", **when("StringEquals", "aws:username", "reader"))],
        [read("Allow"), read("Deny", **when("StringEquals", "aws:principaltype", "Anonymous"))],
        [read("Allow"), read("Deny")],
        [read("Allow", "arn:aws:iam::000000000000:user/reader")],
    ):
        take({"reader": [statement("Allow", "s3:ListBucket")]}, bucket_policy=statements, code=0)
        assert not is_allowed(client_of(new, "reader").get_object, Bucket=old_bucket, Key="secret/key")
    take(
        {"reader": [statement("Allow", "s3:ListBucket")]},
        bucket_policy=[read("Allow", **when("StringLike", "aws:Referer", "", "http://a/*"))],
        code=0,
    )
    statuses = [
        urllib3.request("GET", f"{new.endpoint}/{old_bucket}/secret/key", headers=sent).status for sent in ({}, {"Referer": "http://b/"})
    ]
    assert statuses == [200, 403]


def test_an_active_key_that_no_import_has_recorded_is_reported(admin, take):
    admin.create_user(UserName="native")
    admin.create_access_key(UserName="native")
    take({"stayer": [EVERYTHING]}, code=0)
    key = admin.create_access_key(UserName="stayer")["AccessKey"]["AccessKeyId"]
    differences = take({"stayer": [EVERYTHING]})
    assert set(differences) == {f"key {key}"} and differences[f"key {key}"].startswith("extra")
    admin.update_access_key(UserName="stayer", AccessKeyId=key, Status="Inactive")
    take({"stayer": [EVERYTHING]}, code=0)


def test_a_bucket_that_was_removed_between_two_imports_is_named(make_server):
    old, new = make_server().start(), make_server().start()
    for bucket in ("stays", "leaves"):
        old.client().create_bucket(Bucket=bucket)
    imported(new, old, "--exact")
    old.client().delete_bucket(Bucket="leaves")
    assert "s3://leaves does not exist in the migration source" in run(new, "import", old.endpoint)
    assert imported(new, old, "--exact", code=1)[0] == {"s3://leaves": "extra: the bucket is kept in the target"}
    imported(new, old, "--exact", "--bucket", "stays")


def test_the_policies_of_foreign_users_and_groups_are_reported(old, new, old_bucket, tmp_path):
    mapping = {"version": 1, "policy": "own"}
    files = iam({"own": policy(EVERYTHING)}, {}, {}, {})
    files |= {"iam-assets/group_mappings.json": {"cn=staff": mapping}, "iam-assets/user_mappings.json": {"uid=ann": mapping}}
    (tmp_path / "iam.zip").write_bytes(archive(files))
    differences = imported(new, old, "--bucket", old_bucket, "--iam", tmp_path / "iam.zip", code=1)[0]
    assert all("another identity provider" in differences[subject] for subject in ("group cn=staff", "user uid=ann"))


def test_a_refused_bucket_does_not_stop_the_others(make_server):
    old, new = make_server().start(), make_server().start()
    for bucket in ("closed", "open"):
        old.client().create_bucket(Bucket=bucket)
        old.client().put_object(Bucket=bucket, Key="key")
    denial = statement("Deny", "s3:ListBucket", "closed", Principal="*")
    new.client().create_bucket(Bucket="closed")
    new.client().put_bucket_policy(Bucket="closed", Policy=json.dumps(policy(denial)))
    differences, summary = imported(new, old, "--exact", code=1)
    assert list(differences) == ["s3://closed"] and differences["s3://closed"].startswith("missing: the bucket is not imported")
    assert summary["same"] == 1
    mistaken = run(new, "import", old.endpoint, code=1, AWS_SECRET_ACCESS_KEY="wrong")
    assert "secret key does not match" in mistaken and "not imported" not in mistaken


def test_an_exact_import_of_an_empty_bucket_deletes_only_on_request(old, new, old_bucket):
    new.client().create_bucket(Bucket=old_bucket)
    new.client().put_object(Bucket=old_bucket, Key="key")
    words = ["import", old.endpoint, "--bucket", old_bucket, "--exact"]
    assert "--allow-empty-source" in run(new, *words, code=1) and versions(new.client(), old_bucket)
    run(new, *words, "--allow-empty-source", "--allow-changed-target")
    assert not versions(new.client(), old_bucket)


def test_a_later_legal_hold_is_noticed_without_verify(old, new):
    name = {"Bucket": "evidence", "Key": "key"}
    old.client().create_bucket(Bucket="evidence", ObjectLockEnabledForBucket=True)
    old.client().put_object(**name, Tagging="a=b")
    assert "--verify" in run(new, "import", f"{old.endpoint}/evidence")
    old.client().put_object_legal_hold(**name, LegalHold={"Status": "ON"})
    assert "legal-hold" in imported(new, old, "--bucket", "evidence", code=1)[0]["s3://evidence/key"]
    imported(new, old, "--bucket", "evidence", "--exact")
    assert new.client().head_object(**name)["ObjectLockLegalHoldStatus"] == "ON"
    assert new.client().get_object_tagging(**name)["TagSet"] == [{"Key": "a", "Value": "b"}]


def test_an_exact_import_replaces_the_tags_and_locks_of_clients_only_on_request(old, new):
    name, words = {"Bucket": "exhibits", "Key": "key"}, ["import", f"{old.endpoint}/exhibits", "--exact", "--verify"]
    old.client().create_bucket(Bucket="exhibits", ObjectLockEnabledForBucket=True)
    old.client().put_object(**name)
    assert "replaced" not in run(new, *words)
    new.client().put_object_legal_hold(**name, LegalHold={"Status": "ON"})
    new.client().put_object_tagging(**name, Tagging={"TagSet": [{"Key": "case", "Value": "7"}]})
    assert "--allow-changed-target" in run(new, *words, code=1)
    assert new.client().head_object(**name)["ObjectLockLegalHoldStatus"] == "ON"
    printed = run(new, *words, "--allow-changed-target")
    for detail, former in (("tagging", "case=7"), ("legal-hold", "ON")):
        assert re.search(f"s3://exhibits/key: replaced the {detail} of the version from .*, which was {former}", printed), printed
    assert "replaced" not in run(new, *words)


@pytest.mark.skipif(bool(MINIO), reason="the proxy does not relay chunked responses")
def test_copies_without_a_usable_digest_are_counted(old, new, old_bucket):
    old.client().put_object(Bucket=old_bucket, Key="key", Body=b"text")
    with other_store(old) as proxy:
        words = ["import", f"http://127.0.0.1:{proxy.server_port}/{old_bucket}", "--opaque-etags", "--json"]
        assert json.loads(run(new, *words).splitlines()[-1])["unverified"] == 1


def test_a_bucket_that_cannot_be_listed_does_not_stop_the_others(old, new, old_bucket):
    old.client().create_bucket(Bucket="denied")
    old.client().put_object(Bucket=old_bucket, Key="key")
    with Gateway(old) as source:
        source.rule = lambda it: refusal(403, "AccessDenied") if it.path.startswith("/denied?") and "encoding-type" in it.path else None
        rows, summary = imported(new, source, "--bucket", "denied", "--bucket", old_bucket, code=1)
    assert list(rows) == ["s3://denied"] and summary["copied"] == 1


def test_a_default_kms_key_that_the_target_lacks_is_reported(old, new, old_bucket, make_server):
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "key"}}
    old.client().put_bucket_encryption(Bucket=old_bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    assert "KMS key" in imported(new, old, "--bucket", old_bucket, code=1)[0][f"s3://{old_bucket}?encryption"]
    prepared = make_server(environment={"MINIO_KMS_SECRET_KEY": f"key:{'B' * 42}A="}).start()
    imported(prepared, old, "--bucket", old_bucket)
    assert "Uploads" not in prepared.client().list_multipart_uploads(Bucket=old_bucket)


def test_the_root_user_is_recognized_in_a_profile(old, new, old_bucket, tmp_path):
    (tmp_path / "iam.zip").write_bytes(archive(iam({}, {}, {}, {"of-profile": {"parent": ACCESS_KEY}})))
    (tmp_path / "config").write_text(f"[profile old]\naws_access_key_id = {ACCESS_KEY}\naws_secret_access_key = {SECRET_KEY}")
    source = {"STONECROP_SOURCE_ACCESS_KEY": "", "STONECROP_SOURCE_SECRET_KEY": "", "STONECROP_SOURCE_PROFILE": "old"}
    run(new, "import", f"{old.endpoint}/{old_bucket}", "--iam", tmp_path / "iam.zip", AWS_CONFIG_FILE=str(tmp_path / "config"), **source)
    assert is_allowed(client_of(new, "of-profile").head_bucket, Bucket=old_bucket)


def test_a_folder_object_is_copied_although_minio_refuses_its_listed_etag(old, new, old_bucket):
    old.client().put_object(Bucket=old_bucket, Key="reports/", ServerSideEncryption="AES256")
    with Gateway(old) as source:
        source.rule = lambda it: refusal(412, "PreconditionFailed") if "if-match" in it.headers else None
        assert imported(new, source, "--bucket", old_bucket, "--verify")[1]["copied"] == 1


@pytest.mark.skipif(bool(MINIO), reason="MinIO serves SSE-KMS objects to anonymous readers")
@pytest.mark.parametrize("method", ["import", "shadow"])
def test_a_migration_opens_no_kms_object_to_anonymous_readers(old, new, old_bucket, method):
    sizes = {"small": 1, "proxied": 9 << 20}
    for key, size in sizes.items():
        old.client().put_object(Bucket=old_bucket, Key=key, Body=bytes(size), ServerSideEncryption="aws:kms")
    if method == "import":
        imported(new, old, "--bucket", old_bucket)
    else:
        shadow(new, old_bucket, "--from", f"{old.endpoint}/{old_bucket}", "--paused")
    run(new, "public", f"s3://{old_bucket}", "download")
    for key, size in sizes.items():
        assert urllib3.request("GET", f"{new.endpoint}/{old_bucket}/{key}").status == 400
        found = new.client().get_object(Bucket=old_bucket, Key=key)
        assert (found["ServerSideEncryption"], len(found["Body"].read())) == ("aws:kms", size)


def test_an_import_after_the_switch_undoes_no_change_of_the_clients(old, new, old_bucket):
    for key in ("deleted", "kept"):
        old.client().put_object(Bucket=old_bucket, Key=key)
        assert "would refuse" not in run(new, "import", f"{old.endpoint}/{old_bucket}", "--dry-run", code=1)
        imported(new, old, "--bucket", old_bucket)
    new.client().delete_object(Bucket=old_bucket, Key="deleted")
    new.client().put_object(Bucket=old_bucket, Key="written")
    words = ["import", f"{old.endpoint}/{old_bucket}"]
    assert "would refuse" not in run(new, *words, "--dry-run", "--allow-changed-target", code=1)
    assert "would refuse" in run(new, *words, "--dry-run", code=1)
    for flags in ([], ["--exact", "--yes"], ["--follow"]):
        assert "--allow-changed-target" in run(new, *words, *flags, code=1)
        assert set(versions(new.client(), old_bucket)) == {"kept", "written"}
    run(new, *words, "--exact", "--allow-changed-target")
    assert set(versions(new.client(), old_bucket)) == {"deleted", "kept"}


def test_a_repeated_import_restores_deleted_buckets_settings_and_keys_only_on_request(admin, old, new, old_bucket, tmp_path):
    other, user = f"{old_bucket}-2", f"u-{old_bucket}"[:20]
    old.client().create_bucket(Bucket=other)
    old.client().put_bucket_tagging(Bucket=old_bucket, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    (tmp_path / "iam.zip").write_bytes(archive(iam({}, {user: None}, {}, {})))
    words = ["import", old.endpoint, "--bucket", old_bucket, "--bucket", other, "--iam", tmp_path / "iam.zip"]
    for _ in range(2):
        assert "added" not in run(new, *words)
    new.client().delete_bucket(Bucket=other)
    new.client().delete_bucket_tagging(Bucket=old_bucket)
    admin.delete_access_key(UserName=user, AccessKeyId=user)
    for flags in ([], ["--exact", "--yes", "--allow-empty-source"]):
        differences = imported(new, old, *words[2:], *flags, code=1)[0]
        assert set(differences) == {f"s3://{other}", f"s3://{old_bucket}?tagging", f"key {user}"}
        assert all("--allow-changed-target" in text for text in differences.values())
    printed = run(new, *words, "--allow-changed-target")
    admin.delete_access_key(UserName=user, AccessKeyId=user)
    old.client().delete_bucket(Bucket=other)
    for subject in (f"s3://{other}", f"s3://{old_bucket}?tagging", f"key {user}"):
        assert f"added {subject} to the target" in printed


def test_an_exact_import_follows_a_setting_until_the_target_changes_it(old, new, old_bucket):
    def tag(server, value):
        server.client().put_bucket_tagging(Bucket=old_bucket, Tagging={"TagSet": [{"Key": "a", "Value": value}]})

    old.client().put_object(Bucket=old_bucket, Key="key")
    for server, value, code in ((old, "first", 0), (old, "second", 0), (new, "local", 1)):
        tag(server, value)
        imported(new, old, "--bucket", old_bucket, "--exact", code=code)
        assert new.client().get_bucket_tagging(Bucket=old_bucket)["TagSet"] == [{"Key": "a", "Value": value}]


def test_a_bucket_that_was_deleted_and_created_again_is_not_filled(old, new, old_bucket):
    old.client().put_object(Bucket=old_bucket, Key="key")
    imported(new, old, "--bucket", old_bucket)
    new.client().delete_object(Bucket=old_bucket, Key="key")
    new.client().delete_bucket(Bucket=old_bucket)
    new.client().create_bucket(Bucket=old_bucket)
    assert "--allow-changed-target" in run(new, "import", f"{old.endpoint}/{old_bucket}", code=1)
    assert imported(new, old, "--bucket", old_bucket, "--allow-changed-target")[1]["copied"] == 1


@pytest.mark.skipif(bool(MINIO), reason="the source's users are created through IAM")
@pytest.mark.parametrize("action", ["GetObjectRetention", "GetObjectLegalHold", "GetObjectVersionTagging"])
def test_a_migration_fails_if_its_key_may_not_read_locks_or_tags(old, new, action):
    bucket = f"without-{action.lower()}"
    old.client().create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    old.client().put_object(Bucket=bucket, Key="key", Tagging="a=b", ObjectLockLegalHoldStatus="ON")
    users = boto3.client("iam", REGION, endpoint_url=old.endpoint, aws_access_key_id=ACCESS_KEY, aws_secret_access_key=SECRET_KEY)
    users.create_user(UserName=bucket)
    users.put_user_policy(
        UserName=bucket, PolicyName="own", PolicyDocument=json.dumps(policy(EVERYTHING, statement("Deny", f"s3:{action}")))
    )
    key = users.create_access_key(UserName=bucket)["AccessKey"]
    source = {"STONECROP_SOURCE_ACCESS_KEY": key["AccessKeyId"], "STONECROP_SOURCE_SECRET_KEY": key["SecretAccessKey"]}
    for words in (["admin", "bucket", "shadow", bucket, "--from"], ["import"]):
        assert f"s3:{action}" in run(new, *words, f"{old.endpoint}/{bucket}", code=1, **source)
    assert not versions(new.client(), bucket)


@pytest.mark.skipif(bool(MINIO), reason="the proxy does not relay chunked responses")
def test_a_retention_is_kept_although_it_has_expired_by_the_local_clock(old, new):
    def backdate(request):
        status, headers, content = request.forward()
        if "x-amz-object-lock-mode" in headers:
            headers["x-amz-object-lock-retain-until-date"] = "2001-01-01T00:00:00Z"
        return status, headers, content

    old.client().create_bucket(Bucket="expired", ObjectLockEnabledForBucket=True)
    sizes = {"small": 1, "large": 17 << 20}
    for key, size in sizes.items():
        old.client().put_object(
            Bucket="expired", Key=key, Body=bytes(size), ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate="2100-01-01"
        )
    with Gateway(old) as source:
        source.rule = backdate
        imported(new, source, "--bucket", "expired")
    assert all(new.client().head_object(Bucket="expired", Key=key)["ObjectLockRetainUntilDate"].year == 2001 for key in sizes)


def test_silo_confirms_the_members_of_its_exported_groups(admin, old, new, old_bucket, take, tmp_path):
    files = iam({}, {"former": None, "member": None}, {"silo": ("", ["former", "member"])}, {})
    files["iam-assets/groups.json"]["silo"]["revokedBefore"] = "0001-01-01T00:00:00Z"
    (tmp_path / "iam.zip").write_bytes(archive(files))
    words = ["--bucket", old_bucket, "--iam", tmp_path / "iam.zip"]
    assert "only a running Silo" in run(new, "import", old.endpoint, *words, code=1)
    with Gateway(old) as source:
        source.rule = lambda it: (200, {}, b'{"members": ["member"]}') if it.path.endswith("/group?group=silo") else None
        imported(new, source, *words)
    assert [user["UserName"] for user in admin.get_group(GroupName="silo")["Users"]] == ["member"]


@pytest.mark.skipif(bool(MINIO), reason="MinIO has no public access block")
def test_the_block_of_the_source_is_added_to_that_of_the_new_bucket(old, new, old_bucket):
    old.client().put_public_access_block(Bucket=old_bucket, PublicAccessBlockConfiguration={"RestrictPublicBuckets": True})
    imported(new, old, "--bucket", old_bucket, code=0)
    block = new.client().get_public_access_block(Bucket=old_bucket)["PublicAccessBlockConfiguration"]
    assert {name for name in block if block[name]} == {"RestrictPublicBuckets", "IgnorePublicAcls"}


@pytest.mark.skipif(bool(MINIO), reason="MinIO has no ACLs and no annotations")
def test_acls_and_annotations_are_reported_until_the_target_has_them(old, new, old_bucket):
    def describe(s3):
        s3.put_bucket_acl(Bucket=old_bucket, ACL="public-read")
        s3.put_object_acl(Bucket=old_bucket, Key="open", ACL="public-read")
        s3.put_object_annotation(Bucket=old_bucket, Key="noted", AnnotationName="note", AnnotationPayload=b"text")

    for key in ("open", "noted", "plain"):
        old.client().put_object(Bucket=old_bucket, Key=key)
    describe(old.client())
    omitted = {f"s3://{old_bucket}{rest}" for rest in ("?acl", "/open?acl", "/noted?annotation")}
    for flags in ([], ["--dry-run", "--verify"]):
        assert set(imported(new, old, "--bucket", old_bucket, *flags, code=1)[0]) == omitted
    describe(new.client())
    imported(new, old, "--bucket", old_bucket, "--verify")


def test_an_import_refuses_a_bucket_with_objects_of_unknown_origin(old, new, old_bucket):
    words, warning = ["import", f"{old.endpoint}/{old_bucket}"], "no record of an import"
    new.client().create_bucket(Bucket=old_bucket)
    for server in (old, new):
        server.client().put_object(Bucket=old_bucket, Key="written", Body=server.endpoint)
    # A run that changes nothing must not take the clients' objects for imported ones.
    assert warning not in run(new, *words, code=1)
    old.client().put_object(Bucket=old_bucket, Key="deleted")
    for flags in (["--dry-run"], [], ["--exact"]):
        assert warning in run(new, *words, *flags, code=1)
    assert set(versions(new.client(), old_bucket)) == {"written"}
    run(new, *words, "--allow-changed-target", code=1)
    assert set(versions(new.client(), old_bucket)) == {"written", "deleted"}


def test_a_first_import_joins_unrelated_objects_and_a_later_one_deletes_them_only_on_request(old, new, old_bucket):
    words = ["import", f"{old.endpoint}/{old_bucket}"]
    new.client().create_bucket(Bucket=old_bucket)
    new.client().put_object(Bucket=old_bucket, Key="own")
    for key in ("first", "second"):
        old.client().put_object(Bucket=old_bucket, Key=key)
        assert "--allow-changed-target" in run(new, *words, "--exact", code=1)
        assert "--allow-changed-target" not in run(new, *words, code=1)
    assert set(versions(new.client(), old_bucket)) == {"first", "own", "second"}
    run(new, *words, "--exact", "--allow-changed-target")
    old.client().delete_object(Bucket=old_bucket, Key="first")
    run(new, *words, "--exact")
    assert set(versions(new.client(), old_bucket)) == {"second"}


@pytest.mark.skipif(bool(MINIO), reason="MinIO's SSE-KMS becomes SSE-S3")
def test_an_imported_kms_object_gets_the_default_of_its_bucket(old, new, old_bucket):
    name, rule = {"Bucket": old_bucket, "Key": "key"}, {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms:dsse"}}
    old.client().put_bucket_encryption(Bucket=old_bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    old.client().put_object(**name)
    imported(new, old, "--bucket", old_bucket)
    assert new.client().head_object(**name)["ServerSideEncryption"] == "aws:kms:dsse"
