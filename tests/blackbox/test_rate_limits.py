"""The enforcement of rate limits. Rates are checked only from above, so that a slow machine cannot fail a test."""

import contextlib
import http.client
import json
import socket
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import boto3
import botocore.config
import pytest
from botocore.exceptions import ClientError

from browser import client
from cluster import AllNodes
from stonecrop import REGION, admin, body, wait_until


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


def test_a_write_over_the_limit_is_refused_before_its_body_also_after_a_restart(store):
    key = new_key(store)
    limit(store, "set", "--key", key["AccessKeyId"], "--write-requests", "1")
    s3 = connect(store.restart(), key)
    target = s3.generate_presigned_url("put_object", {"Bucket": "data", "Key": "a"}).removeprefix(store.endpoint)

    def refusal():
        with socket.create_connection(store.address) as connection, connection.makefile("rb") as reader:
            connection.sendall(f"PUT {target} HTTP/1.1\r\nhost: {store.host}\r\ncontent-length: 9\r\nexpect: 100-continue\r\n\r\n".encode())
            return b"503" in reader.readline() and (http.client.parse_headers(reader), reader.read())

    headers, content = wait_until(refusal)
    assert headers["retry-after"] == "1"
    assert b"<Code>SlowDown</Code>" in content and b"access key has reached its limit of write requests" in content
    assert {status(s3.head_object, Bucket="data", Key="a") for _ in range(10)} == {404}
    assert {status(store.client().put_object, Bucket="data", Key="b") for _ in range(10)} == {200}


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
