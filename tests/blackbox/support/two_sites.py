"""What tests of replication and backup share: random changes, all that a client sees of a bucket, and a link that can be cut."""

import contextlib
import hashlib
import random
import shutil
import socket
import socketserver
import struct
import threading

from botocore.exceptions import ClientError

from support.commands import Commands
from support.stonecrop import ACCESS_KEY, SECRET_KEY, admin, body, wait_until

SHOWN = "ETag LastModified ContentType CacheControl Metadata StorageClass ChecksumCRC32 ChecksumSHA256 ChecksumCRC64NVME".split()
SHOWN += "ServerSideEncryption ObjectLockMode ObjectLockRetainUntilDate ObjectLockLegalHoldStatus".split()


def commands(folder, endpoint):
    folder.mkdir(parents=True)
    return Commands(folder, endpoint)


def add_site(run, name, url, *flags, keys=(ACCESS_KEY, SECRET_KEY), **options):
    return run("site", "add", name, url, "--every", "1s", *flags, standard_input="\n".join(keys).encode(), **options)


def copy_disk(server, source, target):
    server.stop()
    shutil.rmtree(server.root / target, ignore_errors=True)
    shutil.copytree(server.root / source, server.root / target)
    server.start()
    if server.root / target in server.disks:
        # The restored files count as a copy, which would not replicate.
        assert admin(server.admin_port, "metadata", "claim", "--yes").returncode == 0


def digest(run, bucket):
    return run.json("digest", bucket)[0]["digest"]


def interrupt(link, after, victim):
    """Cuts the link `after` more bytes, kills and starts the server of `victim`, if any, and mends the link."""
    link.cut(after=after)
    wait_until(lambda: link.limit <= link.count)
    if victim:
        victim.server.kill()
        victim.server.start()
    link.mend()


def release_message(holder):
    """`Export::Release(holder, None)` as docs/formats/canonical.md has it."""
    groups = [holder >> shift & 0x7F for shift in range(0, holder.bit_length(), 7)]
    covered = bytes([1, 3, *(group | 0x80 for group in groups[:-1]), groups[-1], 0])
    return covered + short_blake3(covered)[:16]


def short_blake3(data):
    """BLAKE3 of at most one block."""
    iv = [0x6A09E667, 0xBB67AE85, 0x3C6EF372, 0xA54FF53A, 0x510E527F, 0x9B05688C, 0x1F83D9AB, 0x5BE0CD19]
    words, state = struct.unpack("<16I", data.ljust(64, b"\0")), [*iv, *iv[:4], 0, 0, len(data), 0b1011]
    quarters = [(0, 4, 8, 12), (1, 5, 9, 13), (2, 6, 10, 14), (3, 7, 11, 15), (0, 5, 10, 15), (1, 6, 11, 12), (2, 7, 8, 13), (3, 4, 9, 14)]
    for _ in range(7):
        for (a, b, c, d), first, second in zip(quarters, words[::2], words[1::2]):
            for total, term, mixed, word, bits in [(a, b, d, first, 16), (c, d, b, 0, 12), (a, b, d, second, 8), (c, d, b, 0, 7)]:
                state[total] = state[total] + state[term] + word & 0xFFFFFFFF
                value = state[mixed] ^ state[total]
                state[mixed] = (value >> bits | value << 32 - bits) & 0xFFFFFFFF
        words = [words[index] for index in (2, 6, 3, 10, 7, 0, 4, 13, 1, 11, 12, 5, 9, 14, 15, 8)]
    return struct.pack("<8I", *(low ^ high for low, high in zip(state, state[8:])))


def versions(s3, bucket):
    pages = s3.get_paginator("list_object_versions").paginate(Bucket=bucket)
    return [version for page in pages for version in page.get("Versions", []) + page.get("DeleteMarkers", [])]


def observe(s3, bucket):
    """All versions in their order, with bytes, tags and annotations, by plain S3 requests alone."""
    found = versions(s3, bucket)
    for version in (version for version in found if "Size" in version):
        named = {"Bucket": bucket, "Key": version["Key"], "VersionId": version["VersionId"]}
        got = s3.get_object(**named, ChecksumMode="ENABLED")
        version["seen"] = [hashlib.md5(got["Body"].read()).hexdigest(), *map(got.get, SHOWN)]
        version["tags"] = got.get("TagCount") and s3.get_object_tagging(**named)["TagSet"]
        # The list repeats the key, and boto3 reads no XML with control characters.
        listed = s3.list_object_annotations(**named).get("Annotations", []) if version["Key"].isprintable() else []
        names = [annotation["AnnotationName"] for annotation in listed]
        version["notes"] = {name: hash(s3.get_object_annotation(**named, AnnotationName=name)["AnnotationPayload"].read()) for name in names}
    return found


class RandomChanges:
    """Everything that changes the versions of a bucket, on few keys so that changes meet."""

    def __init__(self, s3, bucket, seed):
        self.s3, self.bucket, self.dice = s3, bucket, random.Random(seed)

    def step(self):
        kinds = [self.put] * 4 + [self.remove] * 3 + [self.delete, self.tag, self.annotate, self.strip, self.copy, self.rename, self.append, self.upload]
        try:
            self.dice.choice([*kinds, self.switch])({"Bucket": self.bucket, "Key": self.key()})
        except ClientError as error:
            if 500 <= error.response["ResponseMetadata"]["HTTPStatusCode"]:
                raise

    def key(self):
        return self.dice.choice(["a", "a/b", "ü +%"])

    def body(self):
        return body(self.dice.choice([0, 10, 10, 20_000, 300_000]), self.dice.random())

    def version(self, named):
        chosen = self.dice.choice(versions(self.s3, self.bucket) or [{}])
        return named | {name: chosen[name] for name in ("Key", "VersionId") if chosen}

    def details(self):
        return self.dice.choice([{}, {"ServerSideEncryption": "AES256"}, {"Metadata": {"a": "b"}, "Tagging": "c=d", "StorageClass": "STANDARD_IA"}])

    def put(self, named):
        self.s3.put_object(**named, Body=self.body(), ChecksumAlgorithm=self.dice.choice(["CRC32", "SHA256"]), **self.details())

    def delete(self, named):
        self.s3.delete_object(**named)

    def remove(self, named):
        self.s3.delete_object(**self.version(named))

    def tag(self, named):
        self.s3.put_object_tagging(**self.version(named), Tagging={"TagSet": [{"Key": "n", "Value": self.dice.choice("12")}]})

    def annotate(self, named):
        self.s3.put_object_annotation(**self.version(named), AnnotationName=self.dice.choice("xy"), AnnotationPayload=self.body().hex() + ".")

    def strip(self, named):
        self.s3.delete_object_annotation(**self.version(named), AnnotationName=self.dice.choice("xy"))

    def copy(self, named):
        self.s3.copy_object(**named, CopySource=self.version(named))

    def rename(self, named):
        self.s3.rename_object(**named, RenameSource=f"{self.bucket}/a")

    def append(self, named):
        self.s3.put_object(**named, Body=self.body(), WriteOffsetBytes=self.s3.head_object(**named)["ContentLength"])

    def upload(self, named):
        named["UploadId"] = self.s3.create_multipart_upload(**named, **self.details())["UploadId"]
        part = {"PartNumber": 3, "ETag": self.s3.upload_part(**named, PartNumber=3, Body=self.body())["ETag"]}
        self.s3.complete_multipart_upload(**named, MultipartUpload={"Parts": [part]})

    def switch(self, _):
        self.s3.put_bucket_versioning(Bucket=self.bucket, VersioningConfiguration={"Status": self.dice.choice(["Enabled", "Enabled", "Suspended"])})


class Link(socketserver.ThreadingTCPServer):
    """Forwards connections to `address`, counts the bytes of both directions, and forwards none beyond `limit`."""

    daemon_threads, request_queue_size = True, 128

    def __init__(self, address):
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.address, self.count, self.limit = address, 0, float("inf")
        self.on_connection = lambda: None
        self.endpoint = f"http://127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def cut(self, after=0):
        self.limit = self.count + after

    def mend(self):
        self.limit = float("inf")

    def finish_request(self, near, _):
        self.on_connection()
        with contextlib.suppress(OSError), socket.create_connection(self.address) as far:
            threading.Thread(target=self.forward, args=[far, near], daemon=True).start()
            self.forward(near, far)

    def forward(self, source, target):
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while (chunk := source.recv(1 << 16)) and self.count < self.limit:
                self.count += len(chunk)
                target.sendall(chunk)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)
