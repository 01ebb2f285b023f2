"""Each kind of target against its real server: with and without TLS, with a wrong password, and across a crash."""

import pathlib
import socketserver
import struct
import tempfile
import threading
from urllib.parse import unquote_plus

import pytest

from support import brokers
from support.admin_api import ask
from support.notifications import drain, new_bucket, rule, status
from support.snapshots import write
from support.stonecrop import wait_until

LARGE_BROKERS = [pytest.param(name, marks=pytest.mark.nightly) for name in ("Amqp", "Elasticsearch", "Kafka", "Postgresql")]
# An event exceeds this size only if its key is long.
SIZE_MAX = 1400


@pytest.fixture(params=["Mqtt", "Nats", "Redis", *LARGE_BROKERS])
def broker(request):
    # Not below that of pytest, which other users cannot enter.
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        made = getattr(brokers, request.param)(pathlib.Path(folder))
        try:
            made.start()
            made.subscribe()
            yield made
        finally:
            made.kill()


def objects(messages):
    """Key and size of each event, in the order of first arrival."""
    found = {record["s3"]["object"]["sequencer"]: record["s3"]["object"] for message in messages for record in message.get("Records", [])}
    return [(unquote_plus(event["key"]), event.get("size")) for event in found.values()]


def test_events_arrive_in_order_across_a_crash_of_the_target(broker, make_server):
    targets = f"main={broker.url} plain={broker.plain_url} wrong={broker.url.replace('hush%2F', 'hush')}"
    server = make_server(environment={"STONECROP_NOTIFY": targets, "SSL_CERT_FILE": str(broker.certificate)}).start()
    failure = lambda name: ask(server, "POST", f"/admin/v2/notify/{name}/test")[1]["error"]
    wait_until(lambda: failure("plain") is None, 15, "the broker")
    assert failure("main") is None
    if brokers.LOGIN in broker.url:
        print("with a wrong password:", refusal := failure("wrong"))
        assert refusal and "hush" not in refusal
    kind = type(broker).__name__.lower()
    s3, bucket = new_bucket(server, *(rule(f"arn:minio:sqs::{name}:{kind}") for name in ["main", "plain"][: 2 if broker.rows else 1]))
    odd = "2026-01-01 'ü\"\0" + "x" * 900
    steps = [(odd, 1), ("gone", 1), *((f"key-{size % 3}", size) for size in range(70)), ("gone", None)]
    for number, (key, size) in enumerate(steps):
        write(s3, bucket, {key: None if size is None else bytes(size)})
        if number == 4:
            drain(server)
            broker.kill()
    print("while it is down:", wait_until(lambda: status(server)["main"]["error"]))
    broker.start()
    drain(server)
    by_key = lambda events: sorted(events, key=lambda event: event[0])
    assert by_key(objects(broker.messages())) == by_key(steps) and "hush" not in server.log()
    if broker.rows:
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
        s3.delete_object(Bucket=bucket, Key="key-0", VersionId=s3.put_object(Bucket=bucket, Key="key-0")["VersionId"])
        write(s3, bucket, {"key-1": b"", "key-2": None})
        s3.delete_object(Bucket=bucket, Key="key-1", VersionId="null")
        drain(server)
        assert sorted(objects(broker.rows())) == [(odd, 1), ("key-0", 69), ("key-1", 0)]


def check_large_events_delay_no_others(make_server, url, kind, has_small_event):
    server = make_server(environment={"STONECROP_NOTIFY": f"main={url}"}).start()
    s3, bucket = new_bucket(server, rule(f"arn:stonecrop:sqs::main:{kind}"))
    # With a backoff after each of them, the last event would wait for four minutes.
    write(s3, bucket, {f"{number}{'x' * 1000}": b"" for number in range(20)})
    write(s3, bucket, {"small": b""})
    wait_until(has_small_event, 40, "the small event")


@pytest.mark.parametrize("broker", ["Mqtt", "Nats", pytest.param("Amqp", marks=pytest.mark.nightly)], indirect=True)
def test_events_that_are_too_large_for_a_broker_delay_no_others(broker, make_server):
    broker.limit_size(SIZE_MAX)
    kind = type(broker).__name__.lower()
    check_large_events_delay_no_others(make_server, broker.plain_url, kind, lambda: objects(broker.messages()) == [("small", 0)])


class MockKafka(socketserver.StreamRequestHandler):
    """Answers ApiVersions 3, Metadata 4 and Produce 3 for the topic `t`. Large requests get MESSAGE_TOO_LARGE."""

    def handle(self):
        host, port = self.server.server_address
        while size := int.from_bytes(self.rfile.read(4)):
            request = self.rfile.read(size)
            if request[1] == 18:
                body = struct.pack(">hB3hx3hxix", 0, 3, 0, 3, 3, 3, 4, 4, 0)
            elif request[1] == 3:
                body = struct.pack(">3ih9sih h i", 0, 1, 1, 9, host.encode(), port, -1, -1, 1)
                body += struct.pack(">i hhsx i h4i", 1, 0, 1, b"t", 1, 0, 0, 1, 0, 0)
            else:
                self.server.accepted += request if size <= SIZE_MAX else b""
                body = struct.pack(">ihs i ihqq i", 1, 1, b"t", 1, 0, 0 if size <= SIZE_MAX else 10, 0, -1, 0)
            self.wfile.write((4 + len(body)).to_bytes(4) + request[4:8] + body)


def test_events_that_are_too_large_for_kafka_delay_no_others(make_server):
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), MockKafka) as mock:
        mock.accepted, mock.daemon_threads = b"", True
        threading.Thread(target=mock.serve_forever, daemon=True).start()
        try:
            url = f"kafka://127.0.0.1:{mock.server_address[1]}/t"
            check_large_events_delay_no_others(make_server, url, "kafka", lambda: b"/small" in mock.accepted)
        finally:
            mock.shutdown()
