"""The enforcement of rate limits. Rates are checked only from above, so that a slow machine cannot fail a test."""

import contextlib
import http.client
import io
import json
import signal
import socket
import tarfile
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import boto3
import botocore.config
import pytest
from botocore.exceptions import ClientError

from support.browser import client
from support.cluster import AllNodes
from support.commands import Commands
from support.console_pages import Visitor
from support.forgery import HTTP, request
from support.operators import Signer, allow
from support.raw_requests import next_status
from support.stonecrop import REGION, admin, body, wait_until
from support.warehouse import Warehouse


def policy(**statement):
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})


def new_key(server, actions="s3:*"):
    iam, name = client(server, "iam"), uuid.uuid4().hex
    iam.create_user(UserName=name)
    iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=policy(Action=actions, Resource="*"))
    return iam.create_access_key(UserName=name)["AccessKey"]


def connect(server, key, service="s3"):
    keys = {"aws_access_key_id": key["AccessKeyId"], "aws_secret_access_key": key["SecretAccessKey"]}
    config = botocore.config.Config(REGION, signature_version="s3v4" if service == "s3" else None, retries={"total_max_attempts": 1})
    return boto3.client(service, endpoint_url=server.endpoint, aws_session_token=key.get("SessionToken"), config=config, **keys)


def limit(server, *words):
    done = admin(server.admin_port, "limit", *words)
    assert done.returncode == 0, done.stderr


def status(call, **arguments):
    try:
        return call(**arguments)["ResponseMetadata"]["HTTPStatusCode"]
    except ClientError as error:
        return error.response["ResponseMetadata"]["HTTPStatusCode"]


def until_throttled(s3, bucket="data"):
    wait_until(lambda: any(status(s3.head_bucket, Bucket=bucket) == 503 for _ in range(50)), what="a rejection")


@pytest.fixture
def store(make_server):
    server = make_server().start()
    server.client().create_bucket(Bucket="data")
    return server


@contextlib.contextmanager
def begun(server, url, size):
    """Sends the head of a PUT, and yields the connection as a file."""
    with socket.create_connection(server.address, timeout=60) as connection, connection.makefile("rwb", buffering=0) as file:
        target = url.removeprefix(server.endpoint)
        file.write(f"PUT {target} HTTP/1.1\r\nhost: {server.host}\r\ncontent-length: {size}\r\nexpect: 100-continue\r\n\r\n".encode())
        yield file


@pytest.mark.basic
def test_a_write_over_the_limit_is_refused_before_its_body_also_after_a_restart(store):
    key = new_key(store)
    limit(store, "set", "--key", key["AccessKeyId"], "--write-requests", "1")
    s3 = connect(store.restart(), key)
    url = s3.generate_presigned_url("put_object", {"Bucket": "data", "Key": "a"})

    def refusal():
        with begun(store, url, 9) as reader:
            return b"503" in reader.readline() and (http.client.parse_headers(reader), reader.read())

    headers, content = wait_until(refusal)
    assert headers["retry-after"] == "1" and store.metrics()["stonecrop_s3_throttled_requests_total"] == 1
    assert b"<Code>SlowDown</Code>" in content and b"access key has reached its limit of write requests" in content
    assert {status(s3.head_object, Bucket="data", Key="a") for _ in range(10)} == {404}
    assert {status(store.client().put_object, Bucket="data", Key="b") for _ in range(10)} == {200}


def test_a_small_rejected_write_keeps_its_connection_and_its_body_is_not_a_request(store):
    limit(store, "set", "--bucket", "data", "--write-requests", "1")
    url = store.client(signature_version="s3v4").generate_presigned_url("put_object", {"Bucket": "data", "Key": "a"})
    content = b"GET / HTTP/1.1\r\nhost: a\r\n\r\n"

    def put(missing=0):
        head = f"PUT {url.removeprefix(store.endpoint)} HTTP/1.1\r\nhost: {store.host}\r\ncontent-length: {len(content) + missing}\r\n"
        connection.sendall(head.encode() + b"x-amz-meta-unsigned: a\r\n" * missing + b"\r\n" + content)
        response = http.client.HTTPResponse(connection)
        response.begin()
        response.read()
        assert response.will_close == bool(missing)
        return response.status

    with socket.create_connection(store.address, timeout=60) as connection:
        wait_until(lambda: put() == 503)
        assert {put() for _ in range(10)} <= {200, 503}
        assert put(missing=1) == 403


def test_sessions_count_against_the_key_that_started_them(store):
    key, trust = new_key(store, ["s3:*", "sts:*"]), policy(Action="sts:AssumeRole", Principal={"AWS": "*"})
    role = client(store, "iam").create_role(RoleName="job", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    session = connect(store, key, "sts").get_session_token()["Credentials"]
    chained = connect(store, session, "sts").assume_role(RoleArn=role, RoleSessionName="job")["Credentials"]
    limit(store, "set", "--key", key["AccessKeyId"], "--read-requests", "1")
    until_throttled(connect(store, session))
    until_throttled(connect(store, chained))


@pytest.mark.parametrize("subject", [("--bucket", "data"), ("--account", "root")])
def test_denied_requests_do_not_use_a_shared_limit(store, subject):
    owner, stranger = store.client(), connect(store, new_key(store, "s3:ListAllMyBuckets"))
    owner.create_bucket(Bucket="data--at-first")
    limit(store, "set", *subject, "--read-requests", "1", "--write-requests", "1")
    until_throttled(owner, "data--at-first")
    deletion = {"Bucket": "data", "Delete": {"Objects": [{"Key": "a"}]}}
    for _ in range(10):
        assert status(stranger.put_object, Bucket="data", Key="a") == 403
        assert status(stranger.put_bucket_tagging, Bucket="data", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]}) == 403
        assert stranger.delete_objects(**deletion)["Errors"][0]["Code"] == "AccessDenied"
    assert status(owner.put_object, Bucket="data", Key="a") == 200
    wait_until(lambda: status(owner.delete_objects, **deletion) == 503)


def test_a_copy_of_a_denied_source_does_not_use_a_shared_limit(store):
    store.client().put_object(Bucket="data", Key="a")
    limit(store, "set", "--bucket", "data", "--write-requests", "1")
    writer = connect(store.restart(), new_key(store, "s3:PutObject"))
    assert {status(writer.copy_object, Bucket="data", Key="b", CopySource="data/a") for _ in range(10)} == {403}
    assert status(writer.put_object, Bucket="data", Key="b") == 200


def test_a_request_that_object_lock_refuses_uses_a_shared_limit(store):
    store.client().create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    version = store.client().put_object(Bucket="locked", Key="a", ObjectLockLegalHoldStatus="ON")["VersionId"]
    limit(store, "set", "--bucket", "locked", "--write-requests", "1")
    s3 = connect(store.restart(), new_key(store))
    assert {status(s3.delete_object, Bucket="locked", Key="a", VersionId=version) for _ in range(30)} == {403, 503}


def test_the_client_outlasts_a_request_limit(store, tmp_path):
    (tmp_path / "files").mkdir()
    for number in range(50):
        (tmp_path / f"files/{number}").write_text(str(number))
    limit(store, "set", "--bucket", "data", "--write-requests", "5")
    Commands(tmp_path, store.restart().endpoint)("sync", tmp_path / "files", "s3://data")
    assert store.client().list_objects_v2(Bucket="data")["KeyCount"] == 50
    assert store.metrics()["stonecrop_s3_throttled_requests_total"] > 0


def test_transfers_are_paced_and_arrive_whole(store):
    @contextlib.contextmanager
    def lasting_a_second():
        started = time.monotonic()
        yield
        assert time.monotonic() - started > 1

    limit(store, "set", "--bucket", "data", "--read-bytes", "1MiB", "--write-bytes", "1MiB")
    s3, bodies = store.restart().client(), {str(size): body(size) for size in (0, 9000, 300_000, 2_000_000)}
    with lasting_a_second(), ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda name: s3.put_object(Bucket="data", Key=name, Body=bodies[name]), bodies))
    with lasting_a_second(), ThreadPoolExecutor(4) as pool:
        assert list(pool.map(lambda name: s3.get_object(Bucket="data", Key=name)["Body"].read(), bodies)) == list(bodies.values())


def test_copies_queries_and_catalog_bodies_are_paced(store):
    rows, s3 = (b"x" * 999 + b"\n") * 40, store.client()
    for bucket, rate in {"source": "read", "target": "write", "scanned": "read", "lake": "write"}.items():
        s3.create_bucket(Bucket=bucket)
        s3.put_object(Bucket=bucket, Key="rows", Body=rows)
        limit(store, "set", "--bucket", bucket, f"--{rate}-bytes", "16KiB")
    upload = s3.create_multipart_upload(Bucket="target", Key="a")["UploadId"]
    s3 = store.restart().client()
    formats = {"InputSerialization": {"CSV": {}}, "OutputSerialization": {"CSV": {}}, "ExpressionType": "SQL"}
    query = {"Bucket": "scanned", "Key": "rows", "Expression": "select count(*) from s3object", **formats}
    calls = [
        lambda: s3.copy_object(Bucket="data", Key="a", CopySource="source/rows"),
        lambda: s3.upload_part_copy(Bucket="target", Key="a", UploadId=upload, PartNumber=1, CopySource="lake/rows"),
        lambda: list(s3.select_object_content(**query)["Payload"]),
        lambda: Warehouse(store, "lake").request("POST", "namespaces", b'{"namespace": ["db"]}'.ljust(len(rows))).checked(),
    ]

    def seconds(call):
        started = time.monotonic()
        call()
        return time.monotonic() - started

    with ThreadPoolExecutor(4) as pool:
        assert [duration > 1 for duration in pool.map(seconds, calls)] == [True] * 4
    assert s3.get_object(Bucket="data", Key="a")["Body"].read() == rows


def test_an_edit_of_metadata_is_not_paced(store):
    store.client().put_object(Bucket="data", Key="a", Body=bytes(2 << 20))
    limit(store, "set", "--bucket", "data", "--write-bytes", "16KiB")
    s3, started = store.restart().client(), time.monotonic()
    s3.copy_object(Bucket="data", Key="a", CopySource="data/a", MetadataDirective="REPLACE", Metadata={"state": "new"})
    assert time.monotonic() - started < 30
    assert s3.head_object(Bucket="data", Key="a")["Metadata"] == {"state": "new"}


def test_identity_calls_are_limited_except_for_the_root_key(store):
    def account_info(signer):
        url, headers, _ = request(store, "GET", "/minio/admin/v3/accountinfo", b"", "signed", "header", *signer.keys)
        return HTTP.request("GET", url, headers=headers)

    root = Signer(store)
    user = root.new_user(allow("iam:*", "admin:*"))
    limit(store, "set", "--account", "root", "--read-requests", "1")
    for call in (account_info, lambda signer: signer.iam("GetCallerIdentity"), lambda signer: signer.iam("ListUsers")):
        wait_until(lambda call=call: any("x-stonecrop-throttled" in call(user).headers for _ in range(5)), what="a rejection")
        assert {call(root).status for _ in range(5)} == {200}
    assert user.keys[0] in str(user.admin(f"key list {user.user}"))
    user.admin("limit delete --account root")


def test_the_console_outlasts_a_request_limit(store):
    limit(store, "set", "--bucket", "data", "--write-requests", "4")
    visitor = Visitor(store.restart()).log_in()
    for number in range(6):
        url = f"{visitor.url}/console/upload?bucket=data&key=old/{number}"
        assert HTTP.request("PUT", url, body=b"text", headers=visitor.headers | {"x-console-token": visitor.token}).status == 200
    assert visitor.ask("POST", "objects?bucket=data", do="rename", folder="old/", name="new").status < 400
    assert [one["Size"] for one in store.client().list_objects_v2(Bucket="data", Prefix="new")["Contents"]] == [4] * 6


def test_only_the_key_with_many_connections_queues(store):
    key, other = new_key(store), store.client()
    target = connect(store, key).generate_presigned_url("head_bucket", {"Bucket": "data"}).removeprefix(store.endpoint)

    def has_queued():
        other.head_bucket(Bucket="data")
        with contextlib.ExitStack() as stack:
            connections = [stack.enter_context(socket.create_connection(store.address, timeout=60)) for _ in range(200)]
            # The server must find all requests at once, however slow this client is.
            store.process.send_signal(signal.SIGSTOP)
            try:
                for connection in connections:
                    connection.sendall(f"HEAD {target} HTTP/1.1\r\nhost: {store.host}\r\n\r\n".encode())
            finally:
                store.process.send_signal(signal.SIGCONT)
            assert {next_status(stack.enter_context(one.makefile("rb"))) for one in connections} == {200}
        return store.metrics()["stonecrop_queued_requests_per_second"] > 0

    wait_until(has_queued, what="a queued request")
    throttled = json.loads(admin(store.admin_port, "limit", "status", "--json").stdout)["throttled"]
    assert [(one["key"], one["rejected_requests"]) for one in throttled] == [(key["AccessKeyId"], 0)]


def test_requests_that_are_authorized_after_their_body_do_not_share_one_token(store):
    store.client().put_object(Bucket="data", Key="a")
    limit(store, "set", "--bucket", "data", "--write-requests", "1")
    s3, tags = connect(store.restart(), new_key(store)), b"<Tagging><TagSet/></Tagging>"
    url = s3.generate_presigned_url("get_object_tagging", {"Bucket": "data", "Key": "a"}, HttpMethod="PUT")
    with contextlib.ExitStack() as stack:
        uploads = [stack.enter_context(begun(store, url, len(tags))) for _ in range(30)]
        assert {next_status(upload) for upload in uploads} == {100}
        assert {upload.write(tags) and next_status(upload) for upload in uploads} == {200, 503}


def test_paced_queries_leave_room_for_others_and_paced_downloads_finish_at_shutdown(store):
    key, rows = new_key(store), (b"x" * 999 + b"\n") * 2000
    store.client().put_object(Bucket="data", Key="rows", Body=rows)
    limit(store, "set", "--key", key["AccessKeyId"], "--read-bytes", "32KiB")
    s3 = connect(store.restart(), key)

    def select(s3):
        formats = {"InputSerialization": {"CSV": {}}, "OutputSerialization": {"CSV": {}}, "ExpressionType": "SQL"}
        events = s3.select_object_content(Bucket="data", Key="rows", Expression="select * from s3object", **formats)["Payload"]
        return b"".join(event["Records"]["Payload"] for event in events if "Records" in event)

    with ThreadPoolExecutor(9) as pool:
        paced = [pool.submit(select, s3) for _ in range(8)] + [pool.submit(s3.get_object(Bucket="data", Key="rows")["Body"].read)]
        try:
            wait_until(lambda: store.metrics()["stonecrop_s3_requests_in_progress"] >= 9)
            assert select(store.client()) == rows and not any(one.done() for one in paced)
        finally:
            store.stop()
        assert all(one.result() == rows for one in paced)


@pytest.mark.nightly
def test_paced_archives_yield_their_memory(store):
    def upload(s3, size):
        archive, entry = io.BytesIO(), tarfile.TarInfo("entry")
        entry.size = size
        with tarfile.open(fileobj=archive, mode="w") as writer:
            writer.addfile(entry, io.BytesIO(bytes(size)))
        s3.put_object(Bucket="data", Key="a.tar", Body=archive.getvalue(), Metadata={"snowball-auto-extract": "true"})

    key = new_key(store)
    limit(store, "set", "--key", key["AccessKeyId"], "--write-bytes", "4MiB")
    s3 = connect(store.restart(), key)
    with ThreadPoolExecutor(4) as pool:
        paced = [pool.submit(upload, s3, 60 << 20) for _ in range(4)]
        wait_until(lambda: store.metrics()["stonecrop_paced_bytes_per_second"] > 0)
        while not any(one.done() for one in paced):
            upload(store.client(), 8 << 20)
        assert any(one.done() and one.exception() for one in paced)
        store.kill()


def test_the_nodes_divide_a_limit(cluster):
    nodes = AllNodes(cluster)
    key, clients = new_key(nodes), []
    for _ in range(4):
        nodes.turn()
        clients.append(connect(nodes, key))
    limit(nodes, "set", "--key", key["AccessKeyId"], "--read-requests", "8")
    try:
        for s3 in clients:
            until_throttled(s3, "missing")
        started, admitted = time.monotonic(), 0
        while time.monotonic() < started + 6:
            admitted += sum(status(s3.head_bucket, Bucket="missing") == 404 for s3 in clients)
        assert 0 < admitted < 2 * 8 * (time.monotonic() - started)
    finally:
        limit(nodes, "delete", "--key", key["AccessKeyId"])
