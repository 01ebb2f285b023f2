"""A server whose control group allows it as little memory as the manual says that it needs."""

import concurrent.futures
import contextlib
import os
import pathlib
import socket

import pytest
from botocore.exceptions import ClientError

from support.measure import load
from support.stonecrop import PATIENCE, body, wait_until

pytestmark = pytest.mark.exclusive

MIB = 1024**2
MINIMUM = 256 * MIB
# Longer than the 40 seconds that an upload may wait for memory. boto3 also applies `connect_timeout` to each write of a body.
TIMEOUT_SECONDS = 60 * PATIENCE
ROOTS = {"/sys/fs/cgroup/memory": "memory.limit_in_bytes", "/sys/fs/cgroup": "memory.max"}


@pytest.fixture
def group():
    """A control group that kills who takes more than `MINIMUM`."""
    for root, limit in ROOTS.items():
        path = pathlib.Path(root) / f"stonecrop-test-{os.getpid()}"
        try:
            path.mkdir()
        except OSError:
            continue
        if (path / limit).exists():
            (path / limit).write_text(str(MINIMUM))
            yield path
            path.rmdir()
            return
        path.rmdir()
    pytest.skip("only root can limit memory, and not in every container")


def started_in(server, group):
    """Starts `server` as a member of `group`."""
    command = server.command()
    server.command = lambda: ["sh", "-c", f'echo $$ > {group}/cgroup.procs && exec "$@"', "sh", *command]
    return server.start()


def despite_503(request, *arguments, **parameters):
    """Repeats `request` while the server answers 503. A timeout or a closed connection fails the test."""

    def attempt():
        try:
            return request(*arguments, **parameters)
        except ClientError as error:
            if error.response["ResponseMetadata"]["HTTPStatusCode"] != 503:
                raise
        except SystemExit as error:
            # `load` reports a failed request this way.
            if "returned 503" not in str(error):
                raise
        return None

    return wait_until(attempt, 150, "a response other than 503")


# `group` comes first, so that `make_server` kills the server before the group is removed.
def test_a_server_with_little_memory_serves_whatever_comes_at_once(group, make_server):
    server = started_in(make_server(disks=6), group)
    pid = server.process.pid
    s3 = server.client(connect_timeout=TIMEOUT_SECONDS, read_timeout=TIMEOUT_SECONDS, max_pool_connections=32)
    s3.create_bucket(Bucket="small")
    large = body(24 * MIB, 1)

    def put_large(number):
        despite_503(s3.put_object, Bucket="small", Key=f"large-{number}", Body=large)
        assert despite_503(s3.get_object, Bucket="small", Key=f"large-{number}")["Body"].read() == large

    def put_small():
        # Small objects are kept in the metadata: these are as much as all memory.
        for batch in range(16):
            flags = "--bucket", "small", "--size", 16_000, "--prefix", f"bench/{batch}", "--count", 1000, "--concurrency", 32
            despite_503(load, server.endpoint, "put", *flags)

    def list_all():
        pages = s3.get_paginator("list_objects_v2").paginate(Bucket="small", Prefix="bench")
        return sum(page["KeyCount"] for page in pages)

    s3.put_object(Bucket="small", Key="paused", Body=large)
    link = s3.generate_presigned_url("get_object", {"Bucket": "small", "Key": "paused"})
    request = f"GET {link.split(server.host, 1)[1]} HTTP/1.1\r\nHost: {server.host}\r\n\r\n".encode()
    with contextlib.ExitStack() as sockets, concurrent.futures.ThreadPoolExecutor(24) as pool:
        paused = [sockets.enter_context(socket.create_connection(server.address, TIMEOUT_SECONDS)) for _ in range(200)]
        for client in paused:
            client.sendall(request)
        small = pool.submit(put_small)
        for done in [pool.submit(put_large, number) for number in range(24)]:
            done.result()
        small.result()
    assert list_all() == 16_000
    assert server.process.pid == pid and server.process.poll() is None
    server.stop()
