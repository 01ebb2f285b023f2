"""Brokers receive each event once for each target: neither their deduplication nor their quotas change the count."""

import pathlib
import re
import socketserver
import struct
import tempfile
import threading

from support import brokers
from support.notifications import drain, new_bucket, rule


def test_two_targets_and_two_clusters_share_a_jetstream_stream(make_server):
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        broker = brokers.Nats(pathlib.Path(folder))
        try:
            broker.start()
            broker.subscribe()
            environment = {"STONECROP_NOTIFY": f"one={broker.url} two={broker.url}", "SSL_CERT_FILE": str(broker.certificate)}
            for _ in range(2):
                server = make_server(environment=environment).start()
                s3, bucket = new_bucket(server, rule("arn:minio:sqs::one:nats"), rule("arn:minio:sqs::two:nats"))
                for key in "abc":
                    s3.put_object(Bucket=bucket, Key=key)
                drain(server)
            assert sum("Records" in message for message in broker.messages()) == 2 * 2 * 3
        finally:
            broker.kill()


def text(value):
    return struct.pack(">h", len(value)) + value


class ThrottlingKafka(socketserver.StreamRequestHandler):
    """One broker with one partition. It stores every record, and asks for a pause of 50 ms (KIP-219)."""

    def handle(self):
        while size := self.rfile.read(4):
            request = self.rfile.read(int.from_bytes(size, "big"))
            response = request[4:8] + {0: self.produce, 3: self.metadata, 18: self.api_versions}[request[1]](request)
            self.wfile.write(struct.pack(">i", len(response)) + response)

    def api_versions(self, _):
        """Version 3: no error, Produce 3 and Metadata 4, no throttle time."""
        return struct.pack(">hB hhhB hhhB iB", 0, 3, 0, 3, 3, 0, 3, 4, 4, 0, 0, 0)

    def metadata(self, _):
        broker = struct.pack(">i", 7) + text(b"127.0.0.1") + struct.pack(">ih", self.server.server_address[1], -1)
        partition = struct.pack(">hii ii ii", 0, 0, 7, 1, 7, 1, 7)
        topic = struct.pack(">h", 0) + text(b"events") + struct.pack(">?i", False, 1) + partition
        return struct.pack(">ii", 0, 1) + broker + struct.pack(">hii", -1, 7, 1) + topic

    def produce(self, request):
        self.server.stored += re.findall(rb'"key":"(\w+)"', request)
        return struct.pack(">i", 1) + text(b"events") + struct.pack(">i ihqq i", 1, 0, 0, 0, -1, 50)


def test_a_kafka_quota_does_not_multiply_events(make_server):
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), ThrottlingKafka) as broker:
        broker.stored, broker.daemon_threads = [], True
        threading.Thread(target=broker.serve_forever, daemon=True).start()
        server = make_server(flags=["--notify", f"bus=kafka://127.0.0.1:{broker.server_address[1]}/events"]).start()
        s3, bucket = new_bucket(server, rule("arn:minio:sqs::bus:kafka"))
        for key in "abcde":
            s3.put_object(Bucket=bucket, Key=key)
        drain(server)
        server.stop()
        broker.shutdown()
    assert b"".join(broker.stored) == b"abcde"
