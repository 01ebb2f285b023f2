"""Prepares and measures rows on a running server, with `stonecrop bench` as the load generator."""

import contextlib
import json
from typing import Any

import botocore
import botocore.exceptions
from support import stonecrop
from support.measure import MIB

from ..harness import page_cache, usage
from ..harness.deployment import Deployment, Failure
from ..harness.load import BUCKET
from .results import Sample
from .rows import PART_SIZE, RANGE_SIZE, Objects, Row

HOT_SIZE_MAX, WARMING_PASSES = 256 * MIB, 3
# Stonecrop's read cache fills at this rate, in bytes per second.
WARMING_RATE = 128 * MIB
# With one range per this many bytes of an object, ranges do not overlap and no shard is read a third time.
RANGE_SPACING = MIB


class Workload:
    """The rows of one group on one server."""

    def __init__(self, deployment: Deployment, seconds: float, is_stonecrop: bool) -> None:
        self.deployment, self.seconds, self.is_stonecrop = deployment, seconds, is_stonecrop
        self.s3 = deployment.client()
        self.stored: dict[Objects, int] = {}
        self.already_read: set[Objects] = set()

    def prepare(self) -> None:
        """Creates the bucket, and waits until the server accepts writes and is idle."""
        self.deployment.wait_for("the first write", self.write_probe)
        self.check_authentication()
        if self.deployment.feature == "sse":
            rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
            self.s3.put_bucket_encryption(Bucket=BUCKET, ServerSideEncryptionConfiguration={"Rules": [rule]})
        self.settle()

    def write_probe(self) -> object:
        with contextlib.suppress(self.s3.exceptions.BucketAlreadyOwnedByYou, self.s3.exceptions.BucketAlreadyExists):
            self.s3.create_bucket(Bucket=BUCKET)
        return self.s3.put_object(Bucket=BUCKET, Key="probe", Body=stonecrop.body(MIB))

    def check_authentication(self) -> None:
        with contextlib.suppress(botocore.exceptions.ClientError):
            self.deployment.client(signature_version=botocore.UNSIGNED).head_object(Bucket=BUCKET, Key="probe")
            raise Failure("the server accepts anonymous requests")

    def measure(self, row: Row) -> Sample:
        flags = [] if row.is_upload else self.prepare_row(row)
        before = usage.read(self.pids())
        report = self.upload(row.objects) if row.is_upload else self.load(row.operation, row.objects, row.clients, *flags)
        after = usage.read(self.pids()) if row.operation in ("get", "range", "list") else self.settle()
        self.check_object(row)
        cpu_seconds, written = after.cpu_seconds - before.cpu_seconds, after.written_bytes - before.written_bytes
        return Sample(report["operations"], report["seconds"], cpu_seconds, report["p99_milliseconds"], written, after.peak_mib)

    def prepare_row(self, row: Row) -> list[object]:
        """Brings the objects and the caches into the state that the row needs. Returns the flags of its load."""
        objects = row.objects
        if objects not in self.stored:
            self.upload(objects)
            self.settle()
        count = self.stored[objects]
        if row.is_second_read and objects not in self.already_read:
            self.load("get", objects, objects.clients, "--count", count)
        self.already_read.add(objects)
        if row.cache == "cold":
            page_cache.evict(self.deployment.root)
        if row.operation == "range":
            return ["--range-size", RANGE_SIZE, "--objects", count, "--count", count * objects.size // RANGE_SPACING]
        if row.cache in ("cold", "first"):
            return ["--count", count]
        if row.cache == "hot":
            count = min(count, HOT_SIZE_MAX // objects.size)
            for _ in range(WARMING_PASSES):
                self.load("get", objects, row.clients, "--count", count)
            if seconds := count * objects.size // WARMING_RATE:
                self.load("get", objects, row.clients, "--count", count, "--seconds", seconds)
        return ["--count", count, *self.duration(1), *(["--payload", objects.payload] if row.operation == "mixed" else [])]

    def upload(self, objects: Objects) -> dict[str, Any]:
        flags = ["--payload", objects.payload, "--part-size", PART_SIZE, "--count", objects.scaled_count(self.seconds)]
        if objects.peer_duration and not self.is_stonecrop:
            flags += self.duration(objects.peer_duration)
        report = self.load(objects.operation, objects, objects.clients, *flags)
        self.stored[objects] = report["operations"]
        return report

    def check_object(self, row: Row) -> None:
        """Verifies the size and the encryption of the row's first object."""
        if row.operation == "delete":
            return
        head = self.s3.head_object(Bucket=BUCKET, Key=f"{row.objects.prefix}/00000000")
        if head["ContentLength"] != row.objects.size:
            raise Failure(f"an object has {head['ContentLength']} bytes instead of {row.objects.size}")
        if self.deployment.feature == "sse" and head.get("ServerSideEncryption") != "AES256":
            raise Failure("the server did not apply the bucket's default encryption")

    def duration(self, multiple: int) -> list[object]:
        return ["--seconds", max(1, round(multiple * self.seconds))]

    def load(self, operation: str, objects: Objects, clients: int, *flags: object, node: int = 1) -> dict[str, Any]:
        endpoint = self.deployment.url(self.deployment.address(node))
        command = [stonecrop.binary(), "bench", operation, "--json", "--endpoint", endpoint, "--bucket", BUCKET]
        command += ["--prefix", objects.prefix, "--size", objects.size, "--concurrency", clients]
        report = json.loads(self.deployment.run(*command, *flags))
        if report["operations"] == 0:
            raise Failure("no operation completed")
        return report

    def settle(self) -> usage.Usage:
        """Waits for background work. The sync keeps the kernel's writeback out of the next row."""
        used = usage.read_when_idle(self.pids(), 3 * self.seconds)
        page_cache.sync(self.deployment.root)
        return used

    def pids(self) -> list[int]:
        self.deployment.check_running()
        return usage.members([process.pid for process in self.deployment.processes.values()])
