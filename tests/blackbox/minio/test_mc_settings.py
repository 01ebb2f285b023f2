"""The commands of `mc` for settings. The expected texts and JSON documents are those of MinIO's `mc`."""

import json
import select
import shlex
import socket

import pytest
import urllib3

from support.commands import Commands
from support.mc import Mc
from support.stonecrop import Server, admin

ARN = "arn:minio:sqs::APP:webhook"


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    with socket.create_server(("127.0.0.1", 0)) as hook:
        started = Server(tmp_path_factory.mktemp("store"), environment={
            "MINIO_KMS_SECRET_KEY": f"key:{'A' * 42}E=",
            "MINIO_NOTIFY_WEBHOOK_ENABLE_APP": "on",
            "MINIO_NOTIFY_WEBHOOK_ENDPOINT_APP": f"http://127.0.0.1:{hook.getsockname()[1]}",
        }).start()
        assert admin(started.admin_port, "class", "set", "GLACIER", "--yes").returncode == 0
        yield started
        started.stop()


@pytest.fixture
def s3(store):
    return store.client()


@pytest.fixture
def mc(tmp_path, store, bucket):
    """Runs command lines, in which @ stands for the alias and the bucket."""
    target = f"store/{bucket}"

    def run(line, **options):
        output, _ = Mc(tmp_path, store).run(*shlex.split(line.replace("@", target)), **options)
        output = output.replace(target, "@").removesuffix("\n")
        return json.loads(output) if "--json" in line else output

    return run


def test_ilm_accepts_old_and_new_spellings(mc, s3, bucket):
    assert mc("--json ilm ls @", code=1)["error"]["cause"]["error"]["Code"] == "NoSuchLifecycleConfiguration"
    mc("ilm add --id a --expiry-days 50 --transition-days 1 --storage-class glacier --disable @/logs/")
    other = mc("--json ilm rule add --noncurrent-expire-days 2 --noncurrent-expire-newer 0 @")["id"]
    mc("ilm rule edit --id a --tags 'k=v' --size-gt 1MiB --disable=false @")
    conditions = {"Prefix": "logs/", "Tags": [{"Key": "k", "Value": "v"}], "ObjectSizeGreaterThan": 1 << 20}
    actions = {"Expiration": {"Days": 50}, "Transition": {"Days": 1, "StorageClass": "GLACIER"}}
    expected = [
        {"ID": "a", "Status": "Enabled", "Filter": {"And": conditions}} | actions,
        {"ID": other, "Status": "Enabled", "NoncurrentVersionExpiration": {"NoncurrentDays": 2}},
    ]
    exported = mc("ilm export @")
    assert json.loads(exported) == {"Rules": expected}
    assert "│ a  │ Enabled │ logs/  │ k=v  │             50 │ false" in mc("ilm rule ls @")
    assert mc("--json ilm rule ls --transition @")["config"]["Rules"] == expected[:1]
    mc("ilm rule rm --all @", code=1)
    assert mc("ilm rule rm --all --force @") == "Rules for `@` removed."
    mc("ilm import @/folder", code=1, stdin=exported)
    mc("ilm import @", stdin=exported)
    mc(f"ilm rm --id {other} @")
    assert [rule["Filter"] for rule in s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"]] == [{"And": conditions}]


def test_ilm_restore_waits_for_the_copies(mc, s3, bucket, store, tmp_path):
    s3.put_object(Bucket=bucket, Key="cold/a", StorageClass="GLACIER")
    s3.put_object(Bucket=bucket, Key="warm")
    assert mc("--json ilm restore -r --days 2 @/cold/") == {"status": "success", "restored": 1}
    assert 'ongoing-request="false"' in s3.head_object(Bucket=bucket, Key="cold/a")["Restore"]
    mc("ilm restore @/warm", code=1)
    lines = Commands(tmp_path, store.endpoint).json("lifecycle", "restore", "--wait", f"{bucket}/cold/a")
    assert [line["restore"] for line in lines] == ["requested", "completed"]


def test_event_rules_of_mc_and_of_the_native_client_coexist(mc, s3, bucket, store, tmp_path):
    run = Commands(tmp_path, store.endpoint)
    assert mc(f"event add @ {ARN} --event put --suffix .jpg") == f"Successfully added {ARN}"
    mc(f"event add @ {ARN} --event put --suffix .jpg", code=1)
    mc(f"event add -p @ {ARN} --event put --suffix .jpg")
    run("notification", "create", f"{bucket}/raw/", "APP:webhook", "--id", "raw")
    assert mc(f"event ls @ {ARN}") == f'{ARN}   s3:ObjectCreated:*   Filter: suffix=".jpg"'
    for line in ["event rm @", f"event rm @ {ARN}", "event rm @ --force --suffix .jpg"]:
        mc(line, code=1)
    mc(f"event rm @ {ARN} --event put --suffix .jpg")
    assert [(rule["id"], rule["prefix"]) for rule in run.json("notification", "list", bucket)] == [("raw", "raw/")]
    mc(f"event add @ {ARN}")
    run("notification", "delete", bucket, "raw")
    assert [rule["QueueArn"] for rule in s3.get_bucket_notification_configuration(Bucket=bucket)["QueueConfigurations"]] == [ARN]
    mc("event rm @ --force")
    assert mc("event ls @") == ""


def test_version_encrypt_and_cors(mc, s3, bucket):
    mc("version enable --exclude-folders @", code=1)
    assert mc("version info @") == "@ is un-versioned"
    mc("version suspend @")
    assert mc("--json version info @")["versioning"]["status"] == "Suspended"
    mc("encrypt set sse-kms key @")
    assert mc("encrypt info @") == "Auto encryption 'sse-kms' is enabled with KeyID: key"
    mc("encrypt set SSE-S3 @")
    assert s3.put_object(Bucket=bucket, Key="a")["ServerSideEncryption"] == "AES256"
    mc("encrypt clear @")
    mc("encrypt info @", code=1)
    rule = "<CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>get</AllowedMethod></CORSRule>"
    mc("cors set @ -", stdin=f"<CORSConfiguration>{rule}</CORSConfiguration>")
    mc("cors set @ -", stdin=mc("cors get @"))
    assert mc("--json cors get @")["cors"]["CORSRules"][0]["AllowedMethod"] == ["GET"]
    mc("cors remove @")
    assert mc("--json cors get @") == {"status": "not found"}


def test_tag_retention_and_legalhold(mc, s3, bucket):
    mc("version enable @")
    mc("retention set --default governance 30d @", code=1)
    s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"})
    assert mc("retention set --default GOVERNANCE 30d @") == "Object locking 'GOVERNANCE' is configured for 30DAYS."
    s3.put_object(Bucket=bucket, Key="d/a", Tagging="old=1")
    mc("retention set governance 1d @/d/a", code=1)
    mc("retention set --bypass governance 1d @/d/a")
    assert mc("retention info -r @") == "[     GOVERNANCE     ]  @/d/a"
    mc("retention clear @/d/a")
    assert mc("--json retention info @/d/a")["mode"] == ""
    assert mc("legalhold info @/d/a") == "[  Not set ]  a"
    mc("legalhold set -r @")
    assert mc("legalhold info @/d/a") == "[    ON    ]  a"
    mc("tag set @/d/a 'a=b+c&d=e%2Ff'")
    mc("tag set -r --exclude-folders @ top=1")
    mc("tag set -r --rewind 1d @ yesterday=1")
    assert mc("--json tag list @/d/a")["tagset"] == {"a": "b c", "d": "e/f"}
    mc("tag remove @/d/a")
    assert s3.get_object_tagging(Bucket=bucket, Key="d/a")["TagSet"] == []
    mc("tag list @", code=1)


def test_anonymous_replaces_the_levels_that_minios_mc_has_merged(mc, s3, bucket, store, tmp_path):
    arn, anybody = f"arn:aws:s3:::{bucket}", {"Effect": "Allow", "Principal": {"AWS": ["*"]}}
    actions = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload", "s3:ListMultipartUploadParts"]
    policy = {"Version": "2012-10-17", "Statement": [
        anybody | {"Action": ["s3:ListBucket"], "Resource": [arn], "Condition": {"StringEquals": {"s3:prefix": ["a/", "b/", "c/"]}}},
        anybody | {"Action": actions, "Resource": [f"{arn}/{folder}/*" for folder in "abc"]},
    ]}
    (tmp_path / "policy.json").write_text(json.dumps(policy))
    assert mc("anonymous get-json @") == "{}"
    mc("anonymous set-json policy.json @")
    assert json.loads(mc("anonymous get-json @")) == policy
    assert mc("anonymous set download @/a/") == "Access permission for `@/a/` is set to `download`"
    mc("policy set none @/b/")
    assert mc("anonymous list @").splitlines() == [f"{bucket}/a/* => readonly", f"{bucket}/c/* => readwrite"]
    assert [urllib3.request("PUT", f"{store.endpoint}/{bucket}/{folder}/x").status for folder in "abc"] == [403, 403, 200]
    assert mc("anonymous --recursive links @") == f"{store.endpoint}/{bucket}/c/x"
    assert mc("--json anonymous get @")["permission"] == "custom"
    assert mc("--json anonymous set private @")["permission"] == "private"


def test_watch_prints_the_events_of_mc(s3, bucket, store, tmp_path):
    watch = Mc(tmp_path, store).start("watch", "--json", "--events", "put", f"store/{bucket}")
    try:
        # The command prints nothing when it starts to listen.
        while not select.select([watch.stdout], [], [], 0.2)[0]:
            s3.put_object(Bucket=bucket, Key="a b", Body=b"abc")
        event = json.loads(watch.stdout.readline())["events"]
    finally:
        watch.kill()
    assert (event["type"], event["path"], event["size"]) == ("s3:ObjectCreated:Put", f"{store.endpoint}/{bucket}/a b", 3)


def test_find_runs_no_command_for_archived_objects(mc, s3, bucket):
    s3.put_object(Bucket=bucket, Key="cold", StorageClass="GLACIER")
    s3.put_object(Bucket=bucket, Key="warm")
    printed = mc("find @ --exec '/bin/echo ran-{base}'")
    assert "ran-warm" in printed and "ran-cold" not in printed
