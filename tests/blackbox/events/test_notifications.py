"""Events, as a webhook and `stonecrop changes` get them."""

import concurrent.futures
import contextlib
import itertools
import json
import random
import subprocess
import sys
import threading
import time

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from support.admin_api import ask
from support.cluster import Cluster
from support.commands import Commands
from support.errors import code
from support.identities import Identity, account, allow
from support.notifications import CHANGES, HOOK, OTHER, configure, drain, new_bucket, records, rule, status, told
from support.receiver import HTTP, Receiver
from support.snapshots import call, write
from support.stonecrop import ACCESS_KEY, REGION, ROOT, SECRET_KEY, Server, admin, binary, body, free_port, wait_until

FAMILIES = ["LifecycleExpiration", "ObjectTagging", "ObjectAcl", "ObjectRetention", "ObjectLegalHold", "ObjectAnnotation", "MultipartUpload"]
ALL = CHANGES + [f"s3:{family}:*" for family in FAMILIES]
TAGS = {"TagSet": [{"Key": "a", "Value": "b"}]}


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    """A server with two webhooks, whose days last two seconds."""
    with Receiver() as hook, Receiver() as other:
        targets = f"hook={hook.url.replace('//', '//hush@')}/in?hush other={other.url}"
        server = Server(tmp_path_factory.mktemp("events"), flags=["--lifecycle-day", "2"], environment={"STONECROP_NOTIFY": targets})
        server.hook, server.other = hook, other
        yield server.start()
        server.stop()


@pytest.mark.basic
def test_records_are_those_of_amazon_or_of_minio_by_the_arn(own):
    s3, bucket = new_bucket(own, rule() | {"Id": "mine"}, rule("arn:minio:sqs::other:webhook", prefix="a/*"))
    put = s3.put_object(Bucket=bucket, Key="a/ü +", Body=b"hello", ContentType="image/png", Metadata={"camera-model": "x"})
    s3.put_object_tagging(Bucket=bucket, Key="a/ü +", Tagging=TAGS)
    drain(own)
    [record], (_, path, headers, _) = records(own.hook, bucket), own.hook.posts[-1]
    assert (path, headers["Authorization"], headers["Content-Type"]) == ("/in?hush", "Bearer hush", "application/json")
    assert record.items() >= {"eventSource": "aws:s3", "awsRegion": REGION, "eventName": "ObjectCreated:Put"}.items()
    assert (record["userIdentity"], record["requestParameters"]) == ({"principalId": ACCESS_KEY}, {"sourceIPAddress": "127.0.0.1"})
    assert record["responseElements"]["x-amz-request-id"] == put["ResponseMetadata"]["RequestId"]
    assert (record["s3"]["configurationId"], record["s3"]["bucket"]["arn"]) == ("mine", f"arn:aws:s3:::{bucket}")
    assert record["s3"]["object"] | {"sequencer": ""} == {"key": "a/%C3%BC+%2B", "size": 5, "eTag": put["ETag"].strip('"'), "sequencer": ""}
    assert told(own.other, bucket) == ["s3:ObjectCreated:Put a/ü +", "s3:ObjectCreated:PutTagging a/ü +"]
    assert own.other.taken()[-1].items() >= {"EventName": "s3:ObjectCreated:PutTagging", "Key": f"{bucket}/a/ü +"}.items()
    expected = {"key": "a%2F%C3%BC+%2B", "contentType": "image/png", "userMetadata": {"X-Amz-Meta-Camera-Model": "x", "content-type": "image/png"}}
    assert records(own.other, bucket)[0]["s3"]["object"].items() >= expected.items()


def test_every_operation_has_its_event_and_its_requester(own):
    s3, bucket = new_bucket(own, rule(events=ALL), ObjectOwnership="ObjectWriter")
    at = lambda key: {"Bucket": bucket, "Key": key}
    s3.put_object(**at("a"), Body=body(100_000))
    assert code(s3.put_object, **at("a"), IfNoneMatch="*") == "PreconditionFailed"
    s3.copy_object(**at("record"), CopySource=at("a"))
    s3.copy_object(**at("bytes"), CopySource=at("a"), ServerSideEncryption="AES256")
    form = s3.generate_presigned_post(bucket, "form")
    assert HTTP.request("POST", form["url"], fields=form["fields"] | {"file": ("f", b"x")}).status == 204
    s3.put_object(**at("form"), Body=b"more", WriteOffsetBytes=1)
    s3.rename_object(**at("renamed"), RenameSource=f"{bucket}/form")
    s3.put_object_tagging(**at("a"), Tagging=TAGS)
    s3.delete_object_tagging(**at("a"))
    s3.put_object_acl(**at("a"), ACL="private")
    first, second = (at("parts") | {"UploadId": s3.create_multipart_upload(**at("parts"))["UploadId"]} for _ in range(2))
    part = s3.upload_part(**first, PartNumber=1, Body=b"x")
    s3.complete_multipart_upload(**first, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]})
    s3.upload_part_copy(**second, PartNumber=1, CopySource=at("a"))
    s3.abort_multipart_upload(**second)
    s3.put_object_annotation(**at("a"), AnnotationName="note", AnnotationPayload=b"text")
    s3.delete_object_annotation(**at("a"), AnnotationName="note")
    s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "bytes"}, {"Key": "never there"}]})
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    marker = s3.delete_object(**at("a"))["VersionId"]
    s3.delete_object(**at("a"), VersionId=marker)
    expiry = {"Status": "Enabled", "Filter": {"Prefix": "record"}, "Expiration": {"Days": 1}, "NoncurrentVersionExpiration": {"NoncurrentDays": 1}}
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [expiry]})
    wait_until(lambda: "LifecycleExpiration:Delete record" in told(own.hook, bucket))
    drain(own)
    assert told(own.hook, bucket)[:21] == [
        "ObjectCreated:Put a", "ObjectCreated:Copy record", "ObjectCreated:Copy bytes", "ObjectCreated:Post form", "ObjectCreated:Put form",
        "ObjectRemoved:Delete form", "ObjectCreated:Copy renamed", "ObjectTagging:Put a", "ObjectTagging:Delete a", "ObjectAcl:Put a",
        "MultipartUpload:PartUploaded parts", "ObjectCreated:CompleteMultipartUpload parts", "MultipartUpload:PartCopied parts",
        "MultipartUpload:Aborted parts", "ObjectAnnotation:Put a", "ObjectAnnotation:Delete a", "ObjectRemoved:Delete bytes",
        "ObjectRemoved:DeleteMarkerCreated a", "ObjectRemoved:Delete a",
        "LifecycleExpiration:DeleteMarkerCreated record", "LifecycleExpiration:Delete record",
    ]  # fmt: skip
    found = records(own.hook, bucket)
    assert [record["userIdentity"]["principalId"] for record in found[:20]] == [ACCESS_KEY] * 19 + ["s3.amazonaws.com"]
    assert [record["s3"]["object"].get("versionId") for record in found[16:19]] == [None, marker, marker]


def test_rules_select_and_bad_ones_change_nothing(own):
    rules = [rule(events=["s3:ObjectCreated:Put"], prefix="in/", Suffix=".jpg"), rule("arn:aws:sqs:us-east-1:1:other", ["s3:ObjectRemoved:*"])]
    s3, bucket = new_bucket(own, *rules)
    for bad in [
        [rule("arn:stonecrop:sqs::hook:kafka")], [rule(own.hook.url)], [rule(events=["s3:ObjectCreated"])], [rule(infix="a")],
        [rule(prefix="a", Prefix="b")], [rule(prefix="a" * 1025)], [rule() | {"Id": "twice"}] * 2, [rule()] * 101,
        [rule("arn:minio:sqs::hook:webhook", prefix="a*b")],
        [rule("arn:minio:sqs::hook:webhook")] * 2,
    ]:  # fmt: skip
        assert code(configure, s3, bucket, *bad) == "InvalidArgument", bad
    assert code(configure, s3, bucket, rule(events=[])) == "MalformedXML"
    assert code(configure, s3, bucket, rule(events=["s3:Replication:*"])) == "NotImplemented"
    kept = s3.get_bucket_notification_configuration(Bucket=bucket)["QueueConfigurations"]
    assert kept == [rules[0] | {"Id": "rule-1"}, rules[1] | {"Id": "rule-2"}]
    write(s3, bucket, {"in/a.jpg": b"", "in/a.png": b"", "out/a.jpg": b""})
    write(s3, bucket, {"in/a.jpg": None})
    configure(s3, bucket)
    write(s3, bucket, {"in/b.jpg": b""})
    drain(own)
    assert (told(own.hook, bucket), told(own.other, bucket)) == (["ObjectCreated:Put in/a.jpg"], ["ObjectRemoved:Delete in/a.jpg"])


def test_a_restore_is_told_key_by_key_before_what_follows_it(own, tmp_path):
    (s3, bucket), run = new_bucket(own), Commands(tmp_path, own.endpoint)
    write(s3, bucket, {"gone": b"1", "same": b"1"})
    s3.create_bucket(Bucket=f"{bucket}--at-good")
    write(s3, bucket, {"gone": None, "new": b"2"})
    configure(s3, bucket, rule())
    assert call(own, "POST", f"{bucket}?stonecrop-restore=&to=good&undo=undo")[0] == 200
    s3.delete_bucket(Bucket=f"{bucket}--at-good")
    write(s3, bucket, {"later": b"3"})
    run("restore", f"{bucket}/new", "--to", "undo", "--yes")
    drain(own)
    assert told(own.hook, bucket) == ["ObjectCreated:Copy gone", "ObjectRemoved:Delete new", "ObjectCreated:Put later", "ObjectCreated:Copy new"]


def test_a_shadow_tells_what_clients_do_and_not_what_it_copies(own):
    (s3, old), (_, bucket) = new_bucket(own), new_bucket(own, rule())
    write(s3, old, {"read": b"1", "deleted": b"1"})
    source = {"from": f"{own.endpoint}/{old}", "access_key": ACCESS_KEY, "secret_key": SECRET_KEY, "pace": {"paused": True}}
    assert ask(own, "PUT", f"/admin/v2/buckets/{bucket}/shadow", source)[0] == 200
    s3.put_object_tagging(Bucket=bucket, Key="read", Tagging=TAGS)
    write(s3, bucket, {"deleted": None})
    drain(own)
    assert told(own.hook, bucket) == ["ObjectRemoved:Delete deleted"]


def test_a_target_that_is_down_for_longer_than_feeds_last_loses_nothing(own, monkeypatch):
    # Feeds are trimmed in the order of their buckets.
    (_, idle), (s3, bucket) = new_bucket(own), new_bucket(own, rule(), rule(OTHER))
    unread, old = (json.loads(call(own, "GET", f"{name}?stonecrop-changes=")[1])["cursor"] for name in (idle, bucket))
    is_expired = lambda name, cursor: b"ExpiredCursor" in call(own, "GET", f"{name}?stonecrop-changes=&after={cursor}")[1]
    monkeypatch.setattr(own.hook, "answer", lambda _: 307)
    write(s3, bucket, {"a": b""})
    wait_until(lambda: is_expired(bucket, old), what="eight days")
    assert is_expired(idle, unread)
    write(s3, bucket, {"a": None})
    s3.delete_bucket(Bucket=bucket)
    wait_until(lambda: own.metrics()["stonecrop_notify_waiting_events"] == 2 == len(told(own.other, bucket)))
    for answer in (admin(own.admin_port, "notify", "status"), admin(own.admin_port, "notify", "test", "hook")):
        assert answer.returncode == 1 and b"redirects are not followed" in answer.stdout and b"hush" not in answer.stdout
    own.kill()
    monkeypatch.undo()
    drain(own.start())
    assert told(own.hook, bucket) == ["ObjectCreated:Put a", "ObjectRemoved:Delete a"]
    assert admin(own.admin_port, "notify", "test", "hook:webhook").returncode == admin(own.admin_port, "notify", "status").returncode == 0
    assert own.hook.taken()[-1]["Event"] == "s3:TestEvent" and "hush" not in own.log() + own.output()


def test_a_silent_target_holds_up_nobody_and_a_refused_event_can_be_discarded(own, monkeypatch):
    (s3, bucket), awake = new_bucket(own, rule(), rule(OTHER)), threading.Event()
    monkeypatch.setattr(own.hook, "answer", lambda text: 200 if awake.wait(240) and "poison" not in text else 400)
    write(s3, bucket, {"a": b"", "poison": b"", "z": b""})
    wait_until(lambda: len(told(own.other, bucket)) == 3)
    awake.set()
    wait_until(lambda: status(own)["hook"].items() >= {"waiting": 1, "error": "400 Bad Request"}.items())
    assert b"unknown or ambiguous" in admin(own.admin_port, "notify", "discard", "hok", "--count", "1").stderr
    assert json.loads(admin(own.admin_port, "notify", "discard", "hook", "--count", "1", "--json").stdout) == {"count": 1}
    drain(own)
    assert told(own.hook, bucket) == ["ObjectCreated:Put a", "ObjectCreated:Put z"]


def test_changes_go_on_behind_a_cursor_and_across_a_restart(make_server, tmp_path):
    server = make_server().start()
    (s3, bucket), run = new_bucket(server), Commands(tmp_path, server.endpoint)
    write(s3, bucket, {"before": b""})
    assert run("changes", bucket, said="started recording the changes") == ""
    write(s3, bucket, {"a/1": b"one", "b/\x1b": b"", "before": None})
    changes = run.json("changes", bucket)
    assert [(change["key"], change["size"]) for change in changes] == [("a/1", 3), ("b/\x1b", 0), ("before", None)]
    assert run.json("changes", f"{bucket}/a/") == changes[:1] and "\x1b" not in run("changes", bucket)
    page = json.loads(call(server, "GET", f"{bucket}?stonecrop-changes=&max-keys=1&after={changes[0]['cursor']}")[1])
    assert page == {"changes": changes[1:2], "cursor": changes[1]["cursor"], "truncated": True, "begun": False}
    for cursor, said in [("ü" * 12, "must be a change feed cursor"), ("0" * 24, "Get a new cursor"), ("F" * 24, "Get a new cursor")]:
        run("changes", bucket, "--after", cursor, code=1, said=said)
    for name, action, expected in [("ann", "s3:*", 403), ("bob", "stonecrop:ReadChanges", 200)]:
        user = Identity(server, ACCESS_KEY, SECRET_KEY).user(name, allow(action))
        assert call(server, "GET", f"{bucket}?stonecrop-changes=", (user.access_key, user.secret_key))[0] == expected
    with run.start("changes", bucket, "--follow", "--json", "--after", changes[1]["cursor"]) as follower, contextlib.ExitStack() as stack:
        stack.callback(follower.kill)
        assert json.loads(follower.stdout.readline()) == changes[2]
        server.kill()
        assert b"retrying" in follower.stderr.readline()
        write(server.start().client(), bucket, {"after": b""})
        assert json.loads(follower.stdout.readline())["key"] == "after"


def write_until(stop, clients, writer):
    """Overwrites a few keys through any node; returns the entity tags that were acknowledged."""
    acknowledged = set()
    for number in itertools.count():
        if stop.wait(0.03):
            return acknowledged
        with contextlib.suppress(BotoCoreError, ClientError):
            put = random.choice(clients).put_object(Bucket="busy", Key=f"key-{number % 7}", Body=f"{writer} {number}")
            acknowledged.add(put["ETag"].strip('"'))


@pytest.mark.nightly
def test_no_event_is_missing_whatever_is_killed(tmp_path):
    """scripts/faults/chaos-sites does the like for an hour."""
    port, journal, stop = free_port(), tmp_path / "journal", threading.Event()
    start_hook = lambda: subprocess.Popen([sys.executable, ROOT / "tests/blackbox/support/webhook.py", str(port), journal])
    cluster = Cluster(tmp_path / "nodes", loopback=True, settings={"STONECROP_NOTIFY": f"hook=http://127.0.0.1:{port}"})
    with contextlib.ExitStack() as stack:
        journal.touch()
        hook = start_hook()
        stack.callback(lambda: hook.kill())
        stack.callback(cluster.run, "down")
        cluster.up(3, 2).client(1).create_bucket(Bucket="busy")
        configure(cluster.client(1), "busy", rule())
        wait_until(lambda: len(cluster.voters()) == 3, 60, "three voters")
        run = Commands(tmp_path, cluster.endpoints[2])
        run("changes", "busy")
        pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor())
        writers = [pool.submit(write_until, stop, [*map(cluster.client, cluster.nodes)], writer) for writer in range(2)]
        stack.callback(stop.set)
        for turn in range(3):
            enough = journal.stat().st_size + random.randrange(10_000, 40_000)
            wait_until(lambda enough=enough: enough < journal.stat().st_size, what="deliveries")
            nodes = [[cluster.leader()], cluster.nodes, [random.choice(cluster.nodes)]][turn]
            if turn % 2:
                hook.kill()
                time.sleep(1)
            cluster.every("kill", nodes=nodes)
            time.sleep(random.uniform(0, 3))
            cluster.every("restart", nodes=nodes)
            hook.kill()
            hook.wait()
            hook = start_hook()
        stop.set()
        acknowledged = set().union(*(writer.result() for writer in writers))
        feed = {change["cursor"]: change for change in run.json("changes", "busy")}
        # A line that a kill has cut was never confirmed.
        read = lambda: [json.loads(line)["Records"][0]["s3"]["object"] for line in journal.read_text().splitlines() if line.endswith("]}")]
        wait_until(lambda: set(feed) <= {event["sequencer"] for event in read()}, what="all events of the feed")
        listed = cluster.client(2).list_objects_v2(Bucket="busy")["Contents"]
    first = list({event["sequencer"]: event for event in read()}.values())
    print(f"{turn + 1} turns, {len(acknowledged)} acknowledged, {len(first)} events, {len(read()) - len(first)} repeated")
    assert acknowledged and acknowledged <= {change["etag"] for change in feed.values()} and len({event["eTag"] for event in first}) == len(first)
    for entry in listed:
        of_key = [(event["sequencer"], event["eTag"]) for event in first if event["key"] == entry["Key"]]
        assert of_key == sorted(of_key) and of_key[-1][1] == entry["ETag"].strip('"')


def test_a_faulty_configuration_file_does_not_show_the_password_of_a_target(tmp_path):
    (tmp_path / "config.toml").write_text('\nnotify = "db=redis://:hush@127.0.0.1/?key=k"\n')
    ended = subprocess.run([binary(), "server", "--config", "config.toml", "disk"], cwd=tmp_path, capture_output=True, text=True, timeout=60)
    assert ended.returncode == 2 and "line 2" in ended.stderr and "hush" not in ended.stderr


def test_another_account_uses_only_allowed_targets_and_keeps_its_rules(make_server, own):
    server = make_server(environment={"STONECROP_NOTIFY": f"hook={own.hook.url} other={own.other.url}"}).start()
    described, tenant = account(server, "tenant")
    tenant.s3.create_bucket(Bucket="theirs")

    def attempts(allowed):
        server.stop()
        server.environment["STONECROP_NOTIFY_ALLOW"] = allowed
        server.start()
        return [code(lambda arn=arn: configure(tenant.s3, "theirs", rule(arn))) for arn in (HOOK, OTHER)]

    assert attempts(f"hook={described['account_id']} other=123456789012") == [None, "AccessDenied"]
    assert attempts("other:webhook=*") == [None, None]
    assert code(lambda: configure(tenant.s3, "theirs", rule(HOOK))) == "AccessDenied"
    for bad in ("hook", "hook=tenant", "missing=*"):
        with pytest.raises(RuntimeError, match="--notify-allow needs"):
            make_server(environment=server.environment | {"STONECROP_NOTIFY_ALLOW": bad}).start()
