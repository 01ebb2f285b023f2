"""`stonecrop import`, and the headers of replicas that it writes with. With MINIO=path the old store is a MinIO."""

import json

import pytest
from botocore import UNSIGNED
from botocore.exceptions import ClientError

from support.migration import imported, run, start, versions
from support.minio_exports import archive, iam, policy, secret, statement
from support.old_store import HOSTILE, MIB, fill_with_everything, seen
from support.stonecrop import ACCESS_KEY, body, s3_client, wait_until


@pytest.mark.basic
def test_versions_and_settings_arrive_as_they_were(old, new):
    theirs, ours, bucket = old.client(), new.client(), "everything"
    fill_with_everything(theirs, bucket)
    rules = [{"ID": "old", "Status": "Enabled", "Filter": {"Prefix": "logs/"}, "Expiration": {"Days": 30}}]
    theirs.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": rules})
    theirs.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": [{"Key": "team", "Value": "a"}]})
    theirs.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy(statement("Allow", "s3:GetObject", f"{bucket}/*", Principal="*"))))

    table = run(new, "import", f"{old.endpoint}/{bucket}", "--dry-run", code=1)
    assert "\x1b" not in table and "\u202e" not in table and "/line\\nbreak" in table and "?lifecycle" in table
    assert all(line.startswith("missing     s3://") for line in table.splitlines()[1:-2])
    assert bucket not in str(ours.list_buckets())

    assert imported(new, old, "--bucket", bucket, "--verify")[0] == {}
    assert versions(ours, bucket) == versions(theirs, bucket)
    for key in ["detailed", "large", "encrypted", "back", *HOSTILE]:
        assert seen(ours, bucket, key) == seen(theirs, bucket, key)
    assert ours.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"] == rules
    assert "s3:GetObject" in ours.get_bucket_policy(Bucket=bucket)["Policy"]
    assert "COMPLIANCE" in str(ours.get_object_lock_configuration(Bucket=bucket))

    theirs.put_object_tagging(Bucket=bucket, Key="detailed", Tagging={"TagSet": [{"Key": "later", "Value": "1"}]})
    theirs.put_object_legal_hold(Bucket=bucket, Key="detailed", LegalHold={"Status": "OFF"})
    differences, summary = imported(new, old, "--bucket", bucket, "--verify", code=1)
    assert summary["copied"] == 0 and "tagging, legal-hold" in differences[f"s3://{bucket}/detailed"]
    imported(new, old, "--bucket", bucket, "--verify", "--exact")
    assert seen(ours, bucket, "detailed") == seen(theirs, bucket, "detailed")


@pytest.mark.parametrize("versioning", [None, "Enabled", "Suspended"])
def test_what_was_written_here_stays_unless_the_import_is_exact(old, new, old_bucket, versioning):
    theirs, ours, bucket = old.client(), new.client(), old_bucket
    for status in ("Enabled", versioning):
        if versioning:
            theirs.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})
        theirs.put_object(Bucket=bucket, Key="both", Body=str(status))
    imported(new, old, "--bucket", bucket)
    theirs.put_object(Bucket=bucket, Key="both", Body=b"older")
    for key in ("own", "both"):
        ours.put_object(Bucket=bucket, Key=key, Body=b"newer")
    for flags in ([], ["--exact", "--dry-run"]):
        assert set(imported(new, old, "--bucket", bucket, *flags, code=1)[0]) == {f"s3://{bucket}/both", f"s3://{bucket}/own"}
        assert ours.get_object(Bucket=bucket, Key="both")["Body"].read() == b"newer"
    imported(new, old, "--bucket", bucket, "--exact", "--allow-changed-target")
    assert versions(ours, bucket) == versions(theirs, bucket)


def test_a_killed_import_goes_on_with_the_parts_that_have_arrived(old, new, old_bucket):
    ours, name = new.client(), {"Bucket": old_bucket, "Key": "large"}
    old.client().put_object(**name, Body=body(48 * MIB))
    ours.create_bucket(Bucket=old_bucket)
    process = start(new, "import", old.endpoint, "--bucket", old_bucket, "--rate", "4MiB")
    try:
        (upload,) = wait_until(lambda: ours.list_multipart_uploads(Bucket=old_bucket).get("Uploads"))
        wait_until(lambda: ours.list_parts(**name, UploadId=upload["UploadId"]).get("Parts"))
    finally:
        process.kill()
        process.communicate()
    assert versions(ours, old_bucket) == {}
    assert 16 * MIB <= imported(new, old, "--bucket", old_bucket)[1]["resumed"]
    assert seen(ours, old_bucket, "large") == seen(old.client(), old_bucket, "large")


def rights(server, access_key, bucket):
    """What a key may do, of reading `ann/a`, its version and `other`, and writing."""
    s3, may = s3_client(server.endpoint, access_key, secret(access_key)), []
    asked = {"home": {"Key": "ann/a"}, "version": {"Key": "ann/a", "VersionId": "null"}, "other": {"Key": "other"}, "write": {"Key": "new"}}
    for what, name in asked.items():
        try:
            (s3.put_object if what == "write" else s3.head_object)(Bucket=bucket, **name)
            may.append(what)
        except ClientError as error:
            assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 403
    return " ".join(may)


def test_identities_keep_their_secrets_and_gain_no_rights(old, new, old_bucket, tmp_path):
    everything, ldap = statement("Allow", "s3:*"), {"Condition": {"StringEquals": {"ldap:user": ["x"]}}}
    policies = {
        "all": policy({"Effect": "Allow", "Action": ["admin:*"]}, everything),
        "home": policy(statement("Allow", "s3:GetObject", "*/${aws:username}/*")),
        "write": policy(statement("Allow", "s3:PutObject"), statement("Allow", "s3:GetObject", **ldap)),
        "blind": policy(statement("Deny", "s3:GetObject")),
        "strange": policy(statement("Deny", "s3:GetObject s3:Teleport")),
        "taken": policy(statement("Allow", "s3:ListBucket")),
    }
    users = {"ann": "home", "bob": "all,blind", "cyd": "all,strange", "dan": "all", "eve": "taken", "Fay": "all", "fay": "", "gus": "all"}
    groups = {"writers": ("write", ["ann"]), "former": ("blind", ["gus"])}
    accounts = {
        "as-ann": {"parent": "ann"}, "as-dan": {"parent": "dan"}, "as-root": {"parent": ACCESS_KEY}, "as-ldap": {"parent": "uid=x"},
        "limited": {"parent": "ann", "sessionPolicy": policy(statement("Allow", "s3:GetObject"))},
        "as-gus": {"parent": "gus"}, "expired": {"parent": "ann", "expiration": "2020-01-01T00:00:00+01:00"},
    }  # fmt: skip
    (tmp_path / "iam.zip").write_bytes(archive(iam(policies, users, groups, accounts, disabled=["dan", "former"]), "utf-16"))
    (tmp_path / "wide.json").write_text(json.dumps(policy(everything)))
    run(new, "admin", "policy", "create", "taken", tmp_path / "wide.json")
    for key in ("ann/a", "other"):
        old.client().put_object(Bucket=old_bucket, Key=key)
    flags = ["--bucket", old_bucket, "--iam", tmp_path / "iam.zip"]

    assert "key ann" in imported(new, old, *flags, "--dry-run", code=1)[0] and "ann" not in run(new, "admin", "user", "list")
    differences = imported(new, old, *flags, code=1)[0]
    left_out = {f"{kind} {name}" for kind in ("user", "key") for name in ("cyd", "eve", "fay")}
    assert set(differences) == left_out | {"policy strange", "policy taken", "key as-ldap"}
    assert imported(new, old, *flags, code=1)[0] == differences and "s3:Teleport" in differences["policy strange"]
    everything = "home version other write"
    expected = {"ann": "home version write", "as-ann": "home version write", "limited": "home version", "bob": "write"}
    expected |= {"as-root": everything, "Fay": everything}
    assert {key: may for key in [*users, *accounts] if (may := rights(new, key, old_bucket))} == expected
    assert "secret-of" not in str(differences) + new.log()


def test_a_denial_covers_what_it_covers_in_minio(old, new, old_bucket, tmp_path):
    everything, objects = statement("Allow", "s3:*"), f"{old_bucket}/*"
    policies = {
        "denied": policy(everything, statement("Deny", "s3:*", objects)),
        "excepted": policy({"Effect": "Allow", "Action": ["s3:*"], "NotResource": [f"arn:aws:s3:::{objects}"]}),
        "implied": policy(everything, statement("Deny", "s3:GetObjectVersion s3:PutBucketPolicy s3:ListBucket", objects)),
    }
    (tmp_path / "iam.zip").write_bytes(archive(iam(policies, {name: name for name in policies}, {}, {})))
    old.client().put_object(Bucket=old_bucket, Key="key")
    # The keys that other tests have imported are extra.
    start(new, "import", old.endpoint, "--bucket", old_bucket, "--iam", tmp_path / "iam.zip").communicate()
    for name in policies:
        s3 = s3_client(new.endpoint, name, secret(name))
        for call, more in [(s3.list_objects_v2, {}), (s3.put_bucket_acl, {"ACL": "public-read"}), (s3.get_object, {"Key": "key"})]:
            pytest.raises(ClientError, call, Bucket=old_bucket, **more).match("AccessDenied")


def test_a_denial_in_a_bucket_policy_covers_versions(old, new, old_bucket):
    objects = f"{old_bucket}/*"
    statements = [statement("Allow", "s3:*", objects, Principal="*"), statement("Deny", "s3:GetObject", objects, Principal="*")]
    old.client().put_bucket_policy(Bucket=old_bucket, Policy=json.dumps(policy(*statements)))
    imported(new, old, "--bucket", old_bucket)
    new.client().put_object(Bucket=old_bucket, Key="key")
    anybody = new.client(signature_version=UNSIGNED)
    pytest.raises(ClientError, anybody.get_object, Bucket=old_bucket, Key="key", VersionId="null").match("AccessDenied")


def test_settings_come_from_an_export_and_what_is_passed_over_is_told(old, new, old_bucket, tmp_path):
    rule = "<ID>a</ID><Status>Enabled</Status><Filter/><Expiration><Days>9</Days></Expiration>"
    rule += "<DelMarkerExpiration><Days>9</Days></DelMarkerExpiration>"
    files = {
        "quota.json": {"quota": 5000, "size": 0, "quotatype": "hard"},
        "tagging.xml": "<Tagging>\r\n<TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>",
        "lifecycle.xml": f"<LifecycleConfiguration><Rule>{rule}</Rule></LifecycleConfiguration>",
        "policy.json": policy(statement("Allow", "s3:ListBucket", "another", Principal="*")),
    }
    (tmp_path / "buckets.zip").write_bytes(archive({f"export/{old_bucket}/{name}": own for name, own in files.items()}, "utf-8-sig"))
    differences, _ = imported(new, old, "--bucket", old_bucket, "--bucket-metadata", tmp_path / "buckets.zip", code=1)
    assert set(differences) == {f"s3://{old_bucket}?lifecycle", f"s3://{old_bucket}?policy"}
    assert new.client().get_bucket_tagging(Bucket=old_bucket)["TagSet"] == [{"Key": "a", "Value": "b"}]
    assert json.loads(run(new, "admin", "bucket", "quota", old_bucket, "--json"))["quota"]["bytes"] == 5000


def test_a_refused_rule_is_reported_by_each_import_and_only_an_exact_one_adds_a_lifecycle_rule(old, new, old_bucket, tmp_path):
    def take(actions, *flags, code):
        rules = "".join(f"<Rule><ID>{name}</ID><Status>Enabled</Status>{action}</Rule>" for name, action in actions.items())
        files = {f"export/{old_bucket}/lifecycle.xml": f"<LifecycleConfiguration>{rules}</LifecycleConfiguration>"}
        (tmp_path / "buckets.zip").write_bytes(archive(files))
        differences, _ = imported(new, old, "--bucket", old_bucket, "--bucket-metadata", tmp_path / "buckets.zip", *flags, code=code)
        return str(differences), [rule["ID"] for rule in new.client().get_bucket_lifecycle_configuration(Bucket=old_bucket)["Rules"]]

    transition = "<Transition><Days>1</Days><StorageClass>WARM</StorageClass></Transition>"
    expiry = "<Expiration><Days>9</Days></Expiration>"
    for _ in range(2):
        differences, kept = take({"warm": transition, "expire": expiry}, code=1)
        assert "<ID>warm</ID>" in differences and kept == ["expire"]
    valid = {"warm": expiry.replace("9", "8"), "expire": expiry}
    assert take(valid, code=1)[1] == ["expire"]
    assert take(valid, "--exact", "--yes", "--allow-empty-source", code=0)[1] == ["warm", "expire"]


def test_bad_input_changes_nothing_and_repeats_no_secret(old, new, old_bucket, tmp_path):
    wrong = archive(iam({}, {}, {}, {}) | {"iam-assets/users.json": {"ann": "secret-of-ann"}})
    for content, said in [
        (b"", "not a valid ZIP"),
        (wrong[:-30], "not a valid ZIP"),
        (archive({}), "does not contain iam-assets"),
        (wrong, "line 1"),
    ]:
        (tmp_path / "iam.zip").write_bytes(content)
        printed = run(new, "import", old.endpoint, "--iam", tmp_path / "iam.zip", code=1)
        assert said in printed and "secret-of" not in printed
    assert "secret-of" not in run(new, "import", f"http://ann:secret-of-ann@{old.host}", code=2)
    assert "are the same store" in run(new, "import", new.endpoint, code=2)
    assert "no such bucket" in run(new, "import", old.endpoint, "--bucket", "nothing", code=1)
    assert old_bucket not in str(new.client().list_buckets())


def test_only_who_may_replicate_sets_dates(new):
    root, name = new.client(), {"Bucket": "replicas", "Key": "key"}
    root.create_bucket(Bucket="replicas")
    root.put_bucket_policy(Bucket="replicas", Policy=json.dumps(policy(statement("Allow", "s3:PutObject", "replicas/*", Principal="*"))))

    def put(s3, date, **more):
        headers = {"X-Minio-Source-Mtime": date, "X-Minio-Source-Etag": "abc-2"} | more
        s3.meta.events.register("before-call", lambda params, **_: params["headers"].update(headers))
        return s3.put_object(**name)["ETag"], root.list_objects_v2(Bucket="replicas")["Contents"][0]["LastModified"].isoformat()

    date = "2001-02-03T05:05:06.123456789+01:00"
    assert put(new.client(), date) == ('"abc-2"', "2001-02-03T04:05:06.123000+00:00")
    etag, modified = put(new.client(signature_version=UNSIGNED), date)
    assert etag != '"abc-2"' and "2020" < modified
    with pytest.raises(ClientError, match="AccessDenied"):
        put(new.client(signature_version=UNSIGNED), date, **{"X-Minio-Source-Replication-Request": "true"})
    for wrong in ("yesterday", "2999-01-01T00:00:00Z"):
        with pytest.raises(ClientError, match="InvalidArgument"):
            put(new.client(), wrong)
