"""MinIO's events: ListenBucketNotification, and events for reads."""

import json
from types import SimpleNamespace
from urllib.parse import urlencode

import pytest
import urllib3

from support.identities import Identity, allow, deny
from support.receiver import persistent_receiver
from support.signed import OrderOfMinio, presign, send
from support.stonecrop import ACCESS_KEY, SECRET_KEY, wait_until

pytestmark = pytest.mark.first_answer  # These clients do not outlast the failure of their node.

CREATED, REMOVED, ACCESSED = "s3:ObjectCreated:*", "s3:ObjectRemoved:*", "s3:ObjectAccessed:*"


def listen(server, bucket, events=(CREATED,), who=None, **parameters):
    query = urlencode({"events": events, "ping": 1} | parameters, doseq=True)
    return send(server, "GET", f"/{bucket}?{query}", who=who, signer=OrderOfMinio)


def records(response, count):
    """Reads until `count` events have arrived. Each idle second has an empty line of records."""
    found = []
    for _ in range(count + 30):
        found += json.loads(response.readline())["Records"] or []
        if len(found) == count:
            return found
    raise AssertionError(f"only these events have arrived: {found}")


def outline(found):
    return [(record["eventName"].removeprefix("s3:"), record["s3"]["object"]["key"]) for record in found]


def test_a_listener_gets_the_selected_events_in_order(server, s3, bucket):
    s3.put_object(Bucket=bucket, Key="in/earlier.jpg")
    with listen(server, bucket, [CREATED, REMOVED, ACCESSED, "s3:BucketRemoved:*", "s3:Replication:*"], prefix="in/", suffix=".jpg") as response:
        assert response.status == 200
        for key in ("out/a.jpg", "in/a.png", "in/a b.jpg"):
            s3.put_object(Bucket=bucket, Key=key, Body=b"text", ContentType="image/jpeg", Metadata={"color": "red"})
        s3.delete_object(Bucket=bucket, Key="in/earlier.jpg")
        created, _ = found = records(response, 2)
        assert outline(found) == [("ObjectCreated:Put", "in/a b.jpg"), ("ObjectRemoved:Delete", "in/earlier.jpg")]
        assert created["s3"]["object"]["userMetadata"] == {"X-Amz-Meta-Color": "red", "content-type": "image/jpeg"}
        assert (created["eventSource"], created["userIdentity"]["principalId"]) == ("minio:s3", ACCESS_KEY)
        s3.get_object(Bucket=bucket, Key="in/a b.jpg")["Body"].read()
        assert outline(records(response, 1)) == [("ObjectAccessed:Get", "in/a b.jpg")]


def test_a_listener_gets_the_events_of_every_node(cluster):
    first, second, third = cluster.nodes[:3]
    cluster.client(first).create_bucket(Bucket="listened")
    with listen(SimpleNamespace(endpoint=cluster.client(second).meta.endpoint_url), "listened", [CREATED, ACCESSED]) as response:
        cluster.client(first).put_object(Bucket="listened", Key="key")
        cluster.client(third).head_object(Bucket="listened", Key="key")
        assert outline(records(response, 2)) == [("ObjectCreated:Put", "key"), ("ObjectAccessed:Head", "key")]


@pytest.mark.parametrize(
    "parameters", [{"events": ["s3:Nothing"]}, {"events": [""]}, {"ping": 0}, {"ping": "x"}, {"prefix": ["a", "b"]}, {"prefix": "a*b"}]
)
def test_a_listener_with_bad_parameters_is_refused(server, bucket, parameters):
    assert listen(server, bucket, **parameters).status == 400


def test_a_listener_learns_only_what_its_policy_allows(server, s3, bucket):
    root = Identity(server, ACCESS_KEY, SECRET_KEY)
    assert listen(server, bucket, who=root.user(f"{bucket}-reader", allow(["s3:ListBucket", "s3:GetObject"]))).status == 403
    assert listen(server, bucket, who=root.user(f"{bucket}-blind", allow("s3:*"), deny("s3:ListBucket"))).status == 403
    user = root.user(bucket, allow("s3:ListenBucketNotification"), allow("s3:GetObject", f"arn:aws:s3:::{bucket}/open"))
    with listen(server, bucket, who=user) as response:
        for key in ("open", "closed"):
            s3.put_object(Bucket=bucket, Key=key, Metadata={"owner": "ann"})
        assert ["ann" in json.dumps(record["s3"]["object"]) for record in records(response, 2)] == [True, False]
        root.iam.delete_user_policy(UserName=bucket, PolicyName="own")
        wait_until(lambda: not response.readline(), what="the end of the response")


def test_a_listener_gets_no_metadata_of_an_object_that_is_gone_or_noncurrent(server, s3, bucket):
    secret = deny("s3:GetObject", Condition={"StringEquals": {"s3:ExistingObjectTag/secret": "yes"}})
    user = Identity(server, ACCESS_KEY, SECRET_KEY).user(bucket, allow(["s3:List*", "s3:GetObject"]), secret)
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    old = s3.put_object(Bucket=bucket, Key="kept", Metadata={"owner": "ann"})["VersionId"]
    s3.put_object(Bucket=bucket, Key="kept")
    with listen(server, bucket, [CREATED, ACCESSED], who=user) as response:
        s3.put_object(Bucket=bucket, Key="gone", Metadata={"owner": "ann"}, Tagging="secret=yes")
        s3.delete_object(Bucket=bucket, Key="gone")
        s3.head_object(Bucket=bucket, Key="kept", VersionId=old)
        assert "X-Amz-Meta-Owner" not in json.dumps(records(response, 2))


def test_a_presigned_url_cannot_listen(server, bucket):
    url = presign("GET", f"{server.endpoint}/{bucket}?{urlencode({'events': CREATED})}")
    assert b"presigned URL cannot listen" in urllib3.request("GET", url, timeout=30).data


def test_a_listener_does_not_delay_a_shutdown(make_server):
    server = make_server().start()
    server.client().create_bucket(Bucket="listened")
    with listen(server, "listened", ping="") as response:
        assert response.read(1) == b" "
        server.stop()
        assert response.read().strip() == b""
    assert "shutdown timeout expired" not in server.log()


def test_a_listener_outlasts_the_retention_of_its_queue_but_not_its_bucket(make_server):
    """With days of one second, the queue keeps its events for eight seconds."""
    server = make_server(flags=["--lifecycle-day", "1"]).start()
    s3 = server.client()
    s3.create_bucket(Bucket="listened")
    with listen(server, "listened") as response:
        s3.put_object(Bucket="listened", Key="first")
        assert outline(records(response, 1)) == [("ObjectCreated:Put", "first")]
        assert [json.loads(response.readline()) for _ in range(15)] == [{"Records": None}] * 15
        s3.put_object(Bucket="listened", Key="later")
        assert outline(records(response, 1)) == [("ObjectCreated:Put", "later")]
        s3.delete_objects(Bucket="listened", Delete={"Objects": [{"Key": "first"}, {"Key": "later"}]})
        s3.delete_bucket(Bucket="listened")
        wait_until(lambda: not response.readline(), what="the end of the response")


def test_reads_reach_a_target_but_not_the_change_feed(make_server):
    with persistent_receiver() as hook:
        variables = {"MINIO_NOTIFY_WEBHOOK_ENABLE_APP": "on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_APP": f"{hook.url}/in"}
        server = make_server(environment=variables).start()
        s3, name = server.client(), {"Bucket": "read", "Key": "key"}
        s3.create_bucket(Bucket="read", ObjectLockEnabledForBucket=True)
        lock = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": "2999-01-01", "ObjectLockLegalHoldStatus": "ON"}
        version = s3.put_object(**name, Body=b"text", **lock)["VersionId"]
        rule = {"QueueArn": "arn:minio:sqs::APP:webhook", "Events": [CREATED, REMOVED, ACCESSED]}
        s3.put_bucket_notification_configuration(Bucket="read", NotificationConfiguration={"QueueConfigurations": [rule]})
        assert send(server, "GET", "/read?stonecrop-changes").status == 200
        for read in (s3.get_object, s3.head_object, s3.get_object_retention, s3.get_object_legal_hold):
            read(**name)
        s3.get_object_attributes(**name, ObjectAttributes=["ETag"])
        wait_until(lambda: len(hook.messages("/in")) == 5, what="five events")
        found = [message["Records"][0] for message in hook.messages("/in")]
    kinds = ["Get", "Head", "GetRetention", "GetLegalHold", "Attributes"]
    assert outline(found) == [(f"ObjectAccessed:{kind}", "key") for kind in kinds]
    assert {(record["s3"]["object"]["versionId"], record["s3"]["object"]["size"]) for record in found} == {(version, 4)}
    assert json.load(send(server, "GET", "/read?stonecrop-changes"))["changes"] == []
