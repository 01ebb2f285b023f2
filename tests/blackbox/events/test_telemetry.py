"""Audit events and spans, as a receiver gets them."""

import base64
import json
import urllib.parse

import pytest

from support.entrances import Keys, call, call_iam, fields
from support.jobs import job
from support.minio_admin import SECRET, admin_of
from support.receiver import HTTP, Receiver
from support.stonecrop import ACCESS_KEY, SECRET_KEY, admin, wait_until


@pytest.fixture
def receiver():
    with Receiver() as made:
        yield made


def test_events_say_who_did_what_and_hold_no_secret(make_server, receiver):
    own = make_server(flags=["--audit-webhook", f"{receiver.url}/in", "--audit-token", "of-the-hook"]).start()
    s3, key = own.client(signature_version="s3v4"), "k" * 32
    s3.create_bucket(Bucket="photos")
    put = s3.put_object(Bucket="photos", Key='a\n"b', Body=b"hello")
    link = s3.generate_presigned_url("get_object", {"Bucket": "photos", "Key": 'a\n"b'})
    assert HTTP.request("GET", link, headers={"Referer": link, "Cookie": "hush"}).status == 200
    secrets = {"x-amz-server-side-encryption-customer-key": base64.b64encode(key.encode()).decode(), "x-amz-security-token": "hush"}
    HTTP.request("HEAD", f"{own.endpoint}/photos/a?X-Amz-Security-Token=hush&Signature%3Dhush", headers=secrets)
    form = {"Action": "AssumeRoleWithWebIdentity", "WebIdentityToken": "hush"}
    HTTP.request("POST", own.endpoint, fields=form, encode_multipart=False)
    assert HTTP.request("DELETE", f"{own.endpoint}/photos").status == 403
    s3.delete_objects(Bucket="photos", Delete={"Objects": [{"Key": "x"}, {"Key": "y"}]})
    admin(own.admin_port, "user", "create", "ann")
    admin(own.admin_port, "heal", "stop")
    wait_until(lambda: len(receiver.taken()) == 9)

    events = {event["api"]["name"]: event for event in receiver.taken()}
    written = events["PutObject"]
    assert written["api"].items() >= {"bucket": "photos", "object": 'a\n"b', "statusCode": 200, "rx": 5}.items()
    assert written.items() >= {"accessKey": ACCESS_KEY, "remotehost": "127.0.0.1", "requestID": put["ResponseMetadata"]["RequestId"]}.items()
    assert written["requestHeader"]["authorization"] == "*REDACTED*"
    assert events["DeleteBucket"]["error"] == "AccessDenied" and "accessKey" not in events["DeleteBucket"]
    assert events["DeleteObjects"]["api"]["objects"] == [{"objectName": "x"}, {"objectName": "y"}]
    assert events["CreateUser"]["requestQuery"]["UserName"] == "ann"
    assert events["Admin"].items() >= {"requestPath": "/admin/v2/heal/stop", "accessKey": ACCESS_KEY}.items()
    for secret in [*secrets.values(), SECRET_KEY, *urllib.parse.parse_qs(link)["X-Amz-Signature"]]:
        assert secret not in json.dumps(receiver.taken())
    assert {(path, headers["Authorization"]) for _, path, headers, _ in receiver.posts} == {("/in", "Bearer of-the-hook")}


def test_events_name_what_was_changed(make_server, receiver):
    own = make_server(flags=["--audit-webhook", receiver.url]).start()
    own.client().create_bucket(Bucket="photos")
    admin_of(own).user_add("ann", SECRET)
    admin_of(own).attach_policy(["consoleAdmin"], user="ann")
    admin_of(own).bucket_quota_set("photos", 4096)
    admin(own.admin_port, "account", "create", "tenant")
    wait_until(lambda: len(receiver.taken()) == 5)

    events = {event["api"]["name"]: event for event in receiver.taken()}
    [attached] = events["MinioAttachPolicy"]["effects"]
    assert attached["action"] == "iam:AttachUserPolicy" and attached["resource"].endswith(":user/ann")
    assert attached["policy"] == "arn:aws:iam::aws:policy/consoleAdmin"
    assert events["MinioSetBucketQuota"]["effects"] == [{"action": "admin:SetBucketQuota", "resource": "arn:aws:s3:::photos"}]
    assert events["MinioSetBucketQuota"]["values"]["quota"] == 4096
    assert events["Admin"]["values"] == {"name": "tenant"} and events["Admin"]["requester"] == events["CreateBucket"]["requester"]
    assert SECRET not in json.dumps(events)


def test_events_name_new_sessions_and_restored_keys(make_server, receiver):
    own, root = make_server(flags=["--audit-webhook", receiver.url]).start(), Keys(ACCESS_KEY, SECRET_KEY)
    session = Keys(*fields(call_iam(own, root, "GetSessionToken"), "AccessKeyId", "SecretAccessKey", "SessionToken"))
    restore = "POST /photos?stonecrop-restore&to=monday&prefix=a%2F"
    requests = ["PUT /photos", "PUT /photos/a/old", "POST /photos?stonecrop-snapshots&name=monday", "DELETE /photos/a/old"]
    for request in [*requests, "PUT /photos/a/new", f"{restore}&dry-run", f"{restore}&undo=before-restore-000000000001"]:
        call(own, session, *request.split()).checked()
    wait_until(lambda: len(receiver.taken()) == 8)

    started, *_, dry_run, restored = sorted(receiver.taken(), key=lambda event: event["time"])
    assert started["values"] == {"accessKey": restored["accessKey"]} and started["accessKey"] == ACCESS_KEY
    for action, key in [("s3:PutObject", "old"), ("s3:DeleteObject", "new")]:
        effect = {"action": action, "resource": f"arn:aws:s3:::photos/a/{key}"}
        assert effect in restored["effects"] and effect not in dry_run["effects"]


def test_a_full_queue_refuses_requests_and_loses_no_event(make_server, receiver):
    receiver.answer = lambda body: 500
    own = make_server(flags=["--audit-webhook", receiver.url, "--audit-queue-size", "1MiB"]).start()
    served = []

    def is_refused():
        path = f"/photos/{len(served)}{'k' * 900}"
        status = HTTP.request("GET", own.endpoint + path).status
        served.extend([path] * (status != 503))
        return status == 503

    assert any(is_refused() for _ in range(5000))
    wait_until(lambda: b"the audit queue is full" in admin(own.admin_port, "info").stdout)
    ready = HTTP.request("GET", f"{own.endpoint}/-/health/ready")
    assert ready.status == 503 and b"the audit queue is full" in ready.data
    assert own.health("live") == 200
    own.stop()
    receiver.answer = lambda body: 200
    own.start()
    wait_until(lambda: not is_refused())
    wait_until(lambda: HTTP.request("GET", f"{own.endpoint}/-/health/ready").status == 200)
    wait_until(lambda: set(served) <= {event["requestPath"] for event in receiver.taken()})


def test_events_outlast_a_redirect_a_crash_and_a_size_limit(make_server, receiver):
    receiver.answer = lambda body: 307
    own = make_server(disks=2, flags=["--audit-webhook", f"{receiver.url}/hush"]).start()
    paths = [f"/photos/{number:02}" for number in range(20)]
    for path in paths:
        HTTP.request("GET", own.endpoint + path)
    queued = lambda: sum(file.read_text().count("\n") for file in own.root.glob("disk*/audit/*"))
    wait_until(lambda: queued() == 20 and "redirects are not followed" in own.log())
    assert own.metrics()["stonecrop_audit_queue_bytes"] > 0
    page = HTTP.request("GET", f"http://127.0.0.1:{own.admin_port}/metrics").data.decode()
    assert 'stonecrop_audit_events_total counter\nstonecrop_audit_events_total{outcome="dropped"} 0' in page, "what the alert asks for"
    own.kill()
    receiver.answer = lambda body: 413 if body.count("\n") > 3 else 200
    own.start()
    wait_until(lambda: own.metrics().get("stonecrop_audit_queue_bytes") == 0)
    assert sorted({event["requestPath"] for event in receiver.taken()}) == paths
    assert {path for _, path, _, _ in receiver.posts} == {"/hush"} and "hush" not in own.log()
    receiver.answer = lambda body: 503
    HTTP.request("GET", f"{own.endpoint}/last")
    own.stop()
    assert queued() == 1 and own.fsck().returncode == 0


def test_spans_continue_the_callers_trace(make_server, receiver):
    statuses = iter([503])
    receiver.answer = lambda body: next(statuses, 200)
    own = make_server(flags=["--otlp-endpoint", receiver.url, "--otlp-header", "x-key=a%20b", "--otlp-sample", "0"]).start()
    HTTP.request("GET", f"{own.endpoint}/photos/unsampled")
    for flags in ("00", "01"):
        HTTP.request("GET", f"{own.endpoint}/photos/{flags}", headers={"traceparent": f"00-{'a' * 32}-{'b' * 16}-{flags}"})
    [span] = wait_until(receiver.spans)
    assert span.items() >= {"traceId": "a" * 32, "parentSpanId": "b" * 16, "name": "GetObject", "kind": 2}.items()
    assert int(span["startTimeUnixNano"]) < int(span["events"][0]["timeUnixNano"]) <= int(span["endTimeUnixNano"])
    attributes = {attribute["key"]: attribute["value"] for attribute in span["attributes"]}
    assert attributes["aws.s3.key"] == {"stringValue": "01"} and attributes["http.response.status_code"] == {"intValue": "404"}
    assert "status" not in span
    assert [(path, headers["x-key"]) for _, path, headers, _ in receiver.posts] == [("/v1/traces", "a b")] * 2


def test_spans_that_are_refused_are_not_sent_again(make_server, receiver):
    receiver.answer = lambda body: 400 if "ListBuckets" in body else 200
    own = make_server(flags=["--otlp-endpoint", f"{receiver.url}/v1/traces"]).start()
    own.client().list_buckets()
    wait_until(lambda: "spans are dropped" in own.log())
    own.client().create_bucket(Bucket="photos")
    [span] = wait_until(receiver.spans)
    assert len(span["traceId"]) == 32 and "parentSpanId" not in span
    assert [post[:2] for post in receiver.posts] == [(400, "/v1/traces"), (200, "/v1/traces")]
    receiver.reply = b'{"partialSuccess": {"rejectedSpans": "1000"}}'
    own.client().head_bucket(Bucket="photos")
    wait_until(lambda: "rejected all spans" in job(own, "traces")["last_error"])


@pytest.mark.parametrize("flags", [
    "--audit-webhook ftp://127.0.0.1", "--audit-webhook http://ann:hush@127.0.0.1", "--audit-webhook http://127.0.0.1:99999",
    "--audit-token hush", "--audit-queue-size 5 --audit-webhook URL", "--otlp-endpoint localhost", "--otlp-sample 1",
    "--otlp-sample NaN --otlp-endpoint URL", "--otlp-header hush --otlp-endpoint URL",
])
def test_wrong_settings_are_refused_without_their_secrets(make_server, receiver, flags):
    own = make_server(flags=flags.replace("URL", receiver.url).split()).spawn()
    assert own.process.wait(60) == 2
    assert flags.split()[0] in own.log() and "hush" not in own.log()
