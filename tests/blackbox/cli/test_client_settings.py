"""The native commands for the settings of buckets and objects. boto3 verifies their effects."""

import datetime
import json

import pytest
import urllib3

from support.commands import Commands
from support.http_mock import Handler, Mock
from support.stonecrop import admin

EXPIRE = '"ID": "a", "Status": "Enabled", "Expiration": {"Days": 1}'
TAG = {"Key": "k", "Value": "v"}


@pytest.fixture
def run(new, tmp_path):
    return Commands(tmp_path, new.endpoint)


@pytest.fixture
def s3(new):
    return new.client()


@pytest.fixture
def other_service(run):
    """Directs the commands to a service that answers each GET with `response`, and records the bodies of PUTs."""

    class Service(Handler):
        def do_GET(self):
            status, body = service.response
            self.reply(status, body.encode())

        def do_PUT(self):
            service.written.append(self.read().decode())
            self.reply(200)

    with Mock(Service, written=[]) as service:
        run.environment["AWS_ENDPOINT_URL"] = service.url
        yield service


def rules(s3, bucket):
    return s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"]


def tags(s3, bucket, key, **version):
    return {tag["Key"]: tag["Value"] for tag in s3.get_object_tagging(Bucket=bucket, Key=key, **version)["TagSet"]}


def test_a_lifecycle_edit_changes_only_what_its_flags_name(run, new, s3, bucket):
    for name in ("STANDARD_IA", "GLACIER"):
        assert admin(new.admin_port, "class", "set", name, "--yes").returncode == 0
    transitions = [{"Days": 30, "StorageClass": "STANDARD_IA"}, {"Days": 90, "StorageClass": "GLACIER"}]
    old = {"ID": "old", "Status": "Enabled", "Filter": {"Tag": TAG}, "Transitions": transitions}
    minimum = {"TransitionDefaultMinimumObjectSize": "varies_by_storage_class"}
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [old]}, **minimum)
    create = ["lifecycle", "create", bucket, "--prefix", " <ü>&\r/", "--larger", "1KiB", "--expire-days", "3"]
    [created] = run.json(*create)
    assert run.json(*create) == [created]
    run("lifecycle", "set", bucket, "old", "--prefix", "p/", "--disable")
    run("lifecycle", "set", bucket, created["id"], "--unset", "larger,expire", "--abort-uploads-days", "2")
    run("lifecycle", "set", bucket, "old", "--transition-days", "40", code=2, said="several transitions")
    abort = {"AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 2}}
    expected = [
        old | {"Status": "Disabled", "Filter": {"And": {"Prefix": "p/", "Tags": [TAG]}}},
        {"ID": created["id"], "Status": "Enabled", "Filter": {"Prefix": " <ü>&\r/"}} | abort,
    ]
    assert rules(s3, bucket) == expected
    assert "move after 90 days to GLACIER" in run("lifecycle", "list", bucket)
    exported = run("lifecycle", "export", bucket)
    assert json.loads(exported) == {"Rules": expected} | minimum

    for rule in expected:
        run("lifecycle", "delete", bucket, rule["ID"])
    run("lifecycle", "delete", bucket, "old", code=1, said="not found")
    run("lifecycle", "import", bucket, "-", "--dry-run", standard_input=exported.encode())
    assert run.json("lifecycle", "list", bucket) == []
    run("lifecycle", "import", bucket, "-", standard_input=exported.encode("utf-16"))
    assert run("lifecycle", "export", bucket) == exported


def test_lifecycle_flags_that_would_expire_too_much_are_rejected(run, bucket):
    for flags in ["--prefix= --expire-days=1", "--expire-date=2020-01-01", "--expire-days=0", "--smaller=0 --expire-days=1"]:
        run("lifecycle", "create", bucket, *flags.split(), code=2)
    run("lifecycle", "create", f"s3://{bucket}/folder", "--expire-days=1", code=2, said="without a key")
    assert run.json("lifecycle", "list", bucket) == []


@pytest.mark.parametrize(("fields", "said"), [
    ('"Filtre": {"Prefix": "a"}', "unknown field `Filtre`"),
    ('"Filter": {"Suffix": ".log"}', "unknown field `Suffix`"),
    ('"Filter": {"Prefix": "a"}, "Filter": {}', "Filter is repeated"),
    ('"Filter": {"Prefix": "a"}, "filter": {}', "Filter is repeated"),
    ('"Filter": {"Prefix": null}', "must be a string"),
    ('"Filter": {"Prefix": []}', "must be a string"),
    ('"Filter": "logs/"', "must be an object"),
    ('"Filter": {"Prefix": "a"}, "Prefix": "b"', "only one prefix"),
    ('"Filter": {"Tag": {"Value": "v"}}', "must have a key"),
    ('"Filter": {"ObjectSizeLessThan": 0}', "smaller than 0"),
    ('"NoncurrentVersionExpiration": {"NoncurrentDays": 1.5}', "whole number"),
])
def test_a_lifecycle_file_with_a_mistake_changes_nothing(run, bucket, fields, said):
    run("lifecycle", "import", bucket, "-", standard_input=f'{{"Rules": [{{{EXPIRE}, {fields}}}]}}'.encode(), code=1, said=said)
    assert run.json("lifecycle", "list", bucket) == []


@pytest.mark.parametrize(("fields", "expected"), [
    ('"Prefix": "a", "Filter": {}', {"Prefix": "a"}),
    ('"filter": {"prefix": " "}', {"Prefix": " "}),
    ('"Filter": {"Prefix": "a", "Tag": {"Key": "k", "Value": "v"}}', {"And": {"Prefix": "a", "Tags": [TAG]}}),
    ('"Filter": {"And": {}, "Prefix": "a", "Tag": {}}, "Transition": {"Date": "0001-01-01T00:00:00Z"}', {"Prefix": "a"}),
])
def test_every_condition_of_a_lifecycle_file_is_kept(run, s3, bucket, fields, expected):
    run("lifecycle", "import", bucket, "-", standard_input=f'{{"Rules": [{{{EXPIRE}, {fields}}}]}}'.encode())
    assert [rule["Filter"] for rule in rules(s3, bucket)] == [expected]


@pytest.mark.parametrize(("root", "content", "line"), [
    ("LifecycleConfiguration", "<Rule><ID>a</ID><Filter>{}</Filter></Rule>", "lifecycle set logs a --prefix p --expire-days 1"),
    ("NotificationConfiguration", "{}", "notification create logs app:webhook"),
    ("CORSConfiguration", "<CORSRule>{}</CORSRule>", "cors create logs --origin *"),
    ("ServerSideEncryptionConfiguration", "<Rule>{}</Rule>", "encryption set logs"),
])
def test_an_edit_loses_nothing_that_it_cannot_read(run, other_service, root, content, line):
    for other_service.response in [(404, "<html>no route</html>"), (200, "<html>log in</html>")]:
        run(*line.split(), code=1)
    assert other_service.written == []
    unknown = "<Future><Field>a &amp; b</Field></Future>"
    other_service.response = 200, f"<{root}>{content.format(unknown)}</{root}>"
    run(*line.split())
    assert unknown in other_service.written[0]


def test_tags_are_set_on_exactly_the_selected_versions(run, s3, bucket):
    assert run.json("versioning", "status", bucket)[0]["versioning"] == "off"
    run("versioning", "set", bucket, "enabled")
    first = s3.put_object(Bucket=bucket, Key="d/ü ?", Tagging="old=1")["VersionId"]
    many = [f"d/{number:02}" for number in range(20)]
    for key in [*many, "d2", "d/gone"]:
        s3.put_object(Bucket=bucket, Key=key)
    s3.delete_object(Bucket=bucket, Key="d/gone")
    then = s3.list_objects(Bucket=bucket, Prefix="d2")["Contents"][0]["LastModified"].isoformat()
    s3.put_object(Bucket=bucket, Key="d/ü ?2")
    second = s3.put_object(Bucket=bucket, Key="d/ü ?")["VersionId"]
    name = f"s3://{bucket}/d/ü ?"

    assert [line["key"] for line in run.json("tag", "set", "-r", f"{bucket}/d", "a=b=c")] == [*many, "d/ü ?", "d/ü ?2"]
    assert (tags(s3, bucket, "d/19"), tags(s3, bucket, "d2")) == ({"a": "b=c"}, {})
    assert [line["versionId"] for line in run.json("tag", "set", "--versions", name, "new=2")] == [second, first]
    for time, version in [(then, first), ("2200-01-01", second)]:
        assert [line["versionId"] for line in run.json("tag", "list", "--rewind", time, name)] == [version]
    assert tags(s3, bucket, "d/ü ?", VersionId=first) == {"old": "1", "new": "2"}
    run("tag", "delete", name, "--version-id", first, "old")
    assert tags(s3, bucket, "d/ü ?", VersionId=first) == {"new": "2"}
    run("tag", "list", "--versions", f"{bucket}/d", code=1, said="no objects")
    run("tag", "set", bucket, "a=b")
    run("tag", "set", bucket, "--replace", "k=v")
    assert s3.get_bucket_tagging(Bucket=bucket)["TagSet"] == [TAG]


def test_locks_need_explicit_consent_and_one_refusal_does_not_stop_the_others(run, s3, bucket):
    run("versioning", "set", bucket, "enabled")
    run("retention", "set", bucket, "governance", "1y", code=1, said="--enable-lock")
    run("retention", "delete", bucket, code=1, said="not enabled")
    assert run.json("retention", "set", bucket, "governance", "1y", "--enable-lock")[0]["years"] == 1
    s3.put_object(Bucket=bucket, Key="a")
    run("retention", "delete", bucket)
    s3.put_object(Bucket=bucket, Key="b")
    run("retention", "set", f"{bucket}/b", "compliance", "1d", code=2, said="--yes")
    assert [line["status"] for line in run.json("retention", "set", "-r", bucket, "governance", "2d", code=1)] == ["error", "success"]
    until = s3.get_object_retention(Bucket=bucket, Key="b")["Retention"]["RetainUntilDate"]
    assert round((until - datetime.datetime.now(datetime.UTC)) / datetime.timedelta(hours=1)) == 48
    run("retention", "delete", f"{bucket}/a", code=1)
    run("retention", "delete", f"{bucket}/a", "--bypass")
    assert [line["mode"] for line in run.json("retention", "status", "-r", bucket)] == [None, "GOVERNANCE"]
    run("legal-hold", "set", f"{bucket}/a", "on")
    assert s3.get_object_legal_hold(Bucket=bucket, Key="a")["LegalHold"]["Status"] == "ON"
    assert [line["legalHold"] for line in run.json("legal-hold", "status", "-r", bucket)] == [True, False]
    run("legal-hold", "status", f"{bucket}/missing", code=1, said="no such object")


def test_cors_rules_are_added_deleted_and_imported(run, s3, bucket):
    for flags in ["--origin *", "--origin *", "--id app --origin https://a.example --method put --expose ETag --max-age 60"]:
        run("cors", "create", bucket, *flags.split())
    assert [line["id"] for line in run.json("cors", "list", bucket)] == ["1", "app"]
    run("cors", "delete", bucket, "1")
    [exported] = run.json("cors", "export", bucket)
    run("cors", "delete", bucket, "app")
    assert "no rules" in run("cors", "list", bucket)
    run("cors", "import", bucket, "-", standard_input=json.dumps(exported["CORSRules"]).encode())
    assert s3.get_bucket_cors(Bucket=bucket)["CORSRules"] == [
        {"ID": "app", "AllowedOrigins": ["https://a.example"], "AllowedMethods": ["PUT"], "ExposeHeaders": ["ETag"], "MaxAgeSeconds": 60},
    ]


def test_default_encryption_is_set_and_deleted(make_server, tmp_path):
    server = make_server(environment={"MINIO_KMS_SECRET_KEY": f"key:{'A' * 42}E="}).start()
    run = Commands(tmp_path, server.endpoint)
    run("mb", "s3://records")
    assert run.json("encryption", "set", "records", "--key", "key") == run.json("encryption", "status", "records")
    assert server.client().put_object(Bucket="records", Key="a")["ServerSideEncryption"] == "aws:kms"
    assert "no default encryption" in run("encryption", "delete", "records")


def test_an_imported_policy_opens_the_listed_links(run, s3, bucket):
    for key in ("open/ü ?", "secret"):
        s3.put_object(Bucket=bucket, Key=key)
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/open/*"}
    policy = {"Version": "2012-10-17", "Statement": [statement]}
    run("bucket-policy", "import", bucket, "-", standard_input=json.dumps(policy).encode("utf-8-sig"))
    assert run.json("bucket-policy", "export", bucket) == [policy]
    [link] = run("bucket-policy", "links", bucket).splitlines()
    assert urllib3.request("GET", link).status == 200
    run("bucket-policy", "delete", bucket)
    assert urllib3.request("GET", link).status == 403


def test_watch_survives_a_restart_and_ends_with_the_bucket(make_server, tmp_path):
    server = make_server().start()
    s3 = server.client()
    s3.create_bucket(Bucket="photos")
    watch = Commands(tmp_path, server.endpoint).start("watch", "photos/raw/", "--suffix", ".jpg", "--json")
    keys = ["other.jpg", "raw/a.png", "raw/ü +%2F.jpg"]
    try:
        assert b"watching" in watch.stderr.readline()
        for key in keys:
            s3.put_object(Bucket="photos", Key=key, Body=b"abc")
        assert json.loads(watch.stdout.readline()).items() >= {"event": "s3:ObjectCreated:Put", "key": keys[2], "size": 3}.items()
        server.stop()
        server.start()
        assert b"interrupted" in watch.stderr.readline() and b"reconnected" in watch.stderr.readline()
        for key in keys:
            s3.delete_object(Bucket="photos", Key=key)
        assert json.loads(watch.stdout.readline())["event"] == "s3:ObjectRemoved:Delete"
        s3.delete_bucket(Bucket="photos")
        assert watch.wait(60) == 1
    finally:
        watch.kill()


def test_watch_fails_on_a_service_without_event_streams(run, other_service):
    other_service.response = 200, "<ListBucketResult/>"
    run("watch", "photos", code=1, said="not an event stream")
