"""Measures the write amplification of many slow uploads to one node with twelve disks."""

import contextlib
import http.client
import os
import time
from collections.abc import Iterator

from support.measure import KIB, MIB

from ...harness import usage
from ...harness.deployment import Failure
from ...harness.load import BUCKET
from .testbed import Figure, Testbed, in_threads

CLIENTS, OBJECT_SIZE, CHUNK_SIZE, BYTES_PER_SECOND = 48, 8 * MIB, 128 * KIB, 2 * MIB
# The clients start at equal intervals within this time.
RAMP_SECONDS = 2
ERASURE_OVERHEAD = 12 / 8


class SlowUploads:
    def __init__(self, testbed: Testbed) -> None:
        self.cluster = testbed.start(testbed.deployment(nodes=1, disks=12))

    def amplification(self) -> Figure:
        before = self.written_bytes()
        slowest = max(in_threads(self.upload, range(CLIENTS)))
        self.cluster.workload.settle()
        ratio = (self.written_bytes() - before) / (CLIENTS * OBJECT_SIZE)
        if ratio < ERASURE_OVERHEAD:
            raise Failure(f"only {ratio:.3f} bytes were written per byte, which is too little for all shards")
        return Figure(ratio, {"MiB/s for the slowest client": OBJECT_SIZE / MIB / slowest})

    def written_bytes(self) -> int:
        """Counts the bytes of write calls, which do not depend on the file system."""
        return sum(usage.io_counter(pid, "wchar") for pid in self.cluster.workload.pids())

    def upload(self, number: int) -> float:
        """Returns the duration in seconds. The load generator cannot limit the rate of a body."""
        deployment = self.cluster.deployment
        url = self.cluster.clients[1].generate_presigned_url("put_object", {"Bucket": BUCKET, "Key": f"slow/{number}"})
        time.sleep(RAMP_SECONDS * number / CLIENTS)
        begun = time.monotonic()
        with contextlib.closing(http.client.HTTPConnection(deployment.address(1), timeout=60)) as connection:
            connection.request("PUT", url.removeprefix(deployment.endpoint), paced_body(), {"Content-Length": str(OBJECT_SIZE)})
            response = connection.getresponse()
            if response.status != 200:
                raise Failure(f"PUT returned {response.status}: {response.read(300).decode(errors='replace')}")
        return time.monotonic() - begun


def paced_body() -> Iterator[bytes]:
    for _ in range(OBJECT_SIZE // CHUNK_SIZE):
        due = time.monotonic() + CHUNK_SIZE / BYTES_PER_SECOND
        yield os.urandom(CHUNK_SIZE)
        time.sleep(max(0, due - time.monotonic()))
