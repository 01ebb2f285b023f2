"""Clients that are slow, pause, or open connections and say nothing: nobody else notices, and neither do they."""

import base64
import hashlib
import os
import resource
import socket
import threading
import time

import pytest

from support.stonecrop import body, wait_until

pytestmark = pytest.mark.exclusive

MIB = 1024**2
DELETE = b"<Delete><Object><Key>a</Key></Object></Delete>"


def opened(server, url, method="GET", headers=""):
    """A connection on which the presigned request `url` was begun."""
    path = url.split(server.host, 1)[1]
    client = socket.create_connection(server.address, 30)
    client.sendall(f"{method} {path} HTTP/1.1\r\nHost: {server.host}\r\n{headers}\r\n".encode())
    return client


def presigned(s3, method, key):
    return s3.generate_presigned_url(method, {"Bucket": "slow", "Key": key})


@pytest.fixture
def slow_server(make_server):
    server = make_server(disks=6, flags=["--body-memory-mib", "32", "--signature-v2"]).start()
    server.client().create_bucket(Bucket="slow")
    return server


def seconds(work):
    started = time.monotonic()
    work()
    return time.monotonic() - started


def send_all(connections, pieces):
    """Sends on all connections side by side."""
    senders = [threading.Thread(target=connection.sendall, args=(piece,)) for connection, piece in zip(connections, pieces)]
    for sender in senders:
        sender.start()
    for sender in senders:
        sender.join()


def test_uploads_that_stop_half_way_leave_the_memory_to_others_and_end_whole(slow_server):
    s3 = slow_server.client()
    # Together they are three times the memory that bodies may use.
    size, count = 3 * MIB + 7, 40
    contents = [body(size, number) for number in range(count)]
    uploads = []
    for number, content in enumerate(contents):
        upload = opened(slow_server, presigned(s3, "put_object", f"slow-{number}"), "PUT", f"Content-Length: {size}\r\n")
        upload.settimeout(60)
        uploads.append(upload)
    send_all(uploads, [content[: 5 * size // 6] for content in contents])
    wait_until(lambda: slow_server.metrics().get("stonecrop_upload_bytes_parked_total", 0) > 0, 90, "bytes on the disks")
    assert seconds(lambda: s3.put_object(Bucket="slow", Key="other", Body=body(12 * MIB, 1))) < 20
    # All at once: whoever sends nothing for a minute is cut off.
    send_all(uploads, [content[5 * size // 6 :] for content in contents])
    for upload in uploads:
        assert upload.recv(100).startswith(b"HTTP/1.1 200")
        upload.close()
    for number, content in enumerate(contents):
        assert s3.get_object(Bucket="slow", Key=f"slow-{number}")["Body"].read() == content


def test_slow_uploads_are_not_spilled_while_the_server_has_memory(make_server):
    server = make_server(disks=6, flags=["--memory", "4GiB", "--signature-v2"]).start()
    s3, content = server.client(), body(2 * MIB)
    s3.create_bucket(Bucket="slow")
    head = f"Content-Length: {len(content)}\r\n"
    uploads = [opened(server, presigned(s3, "put_object", str(number)), "PUT", head) for number in range(36)]
    send_all(uploads, [content[:-1]] * len(uploads))
    time.sleep(1)
    send_all(uploads, [content[-1:]] * len(uploads))
    for upload in uploads:
        with upload:
            assert upload.recv(100).startswith(b"HTTP/1.1 200")
    assert not server.metrics().get("stonecrop_upload_bytes_parked_total")


@pytest.mark.nightly
def test_paused_downloads_go_on_byte_by_byte_where_they_stopped(slow_server):
    s3 = slow_server.client()
    contents = {"plain": body(24 * MIB + 5, 1), "sealed": body(24 * MIB + 5, 2)}
    s3.put_object(Bucket="slow", Key="plain", Body=contents["plain"])
    s3.put_object(Bucket="slow", Key="sealed", Body=contents["sealed"], ServerSideEncryption="AES256")
    downloads = [(name, opened(slow_server, presigned(s3, "get_object", name))) for name in ["plain", "sealed"] * 20]
    taken = [download.recv(300_000) for _, download in downloads]
    time.sleep(1)
    # Others take the memory that the paused ones had.
    for number in range(4):
        assert seconds(lambda: s3.put_object(Bucket="slow", Key="other", Body=body(12 * MIB, number))) < 20
    for (name, download), start in zip(downloads, taken):
        received = bytearray(start)
        while len(received) < len(contents[name]) + received.find(b"\r\n\r\n") + 4:
            chunk = download.recv(MIB)
            assert chunk, f"{name} broke off after {len(received)} bytes"
            received += chunk
        assert received.split(b"\r\n\r\n", 1)[1] == contents[name]
        download.close()


@pytest.mark.nightly
def test_forms_and_documents_of_slow_clients_hold_up_no_others(slow_server):
    s3 = slow_server.client()
    digest = base64.b64encode(hashlib.md5(DELETE).digest()).decode()
    heads = [
        f"POST / HTTP/1.1\r\nHost: {slow_server.host}\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: 200000\r\n\r\n",
        f"POST /slow?delete HTTP/1.1\r\nHost: {slow_server.host}\r\nContent-MD5: {digest}\r\nContent-Length: 100000\r\n\r\n",
    ]
    clients = [socket.create_connection(slow_server.address, 10) for _ in range(300)]
    for number, client in enumerate(clients):
        client.sendall(heads[number % 2].encode() + b" " * 512)
    s3.put_object(Bucket="slow", Key="a", Body=b"x")
    assert seconds(lambda: s3.delete_objects(Bucket="slow", Delete={"Objects": [{"Key": "a"}]})) < 5
    # Who may not delete anything is told so before the body has come.
    assert clients[1].recv(100).startswith(b"HTTP/1.1 403")
    for client in clients:
        client.close()


def test_idle_connections_leave_the_store_its_files_though_the_limit_cannot_be_raised(make_server, monkeypatch):
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    server = make_server(disks=3)
    # Inherited by the server; those of this process are open already.
    monkeypatch.setattr("subprocess.Popen", limited(__import__("subprocess").Popen, 1024))
    server.start()
    assert resource.getrlimit(resource.RLIMIT_NOFILE) == before
    s3 = server.client()
    s3.create_bucket(Bucket="slow")
    clients = []
    for _ in range(900):
        client = socket.socket()
        client.settimeout(1)
        clients.append(client)
        try:
            client.connect(server.address)
        except TimeoutError:
            # The kernel's queue is full, too: nobody gets further than this.
            break
    # The connection that was there first goes on, and writes that need new files succeed.
    for number in range(40):
        s3.put_object(Bucket="slow", Key=f"key-{number}", Body=os.urandom(MIB))
    open_files = len(os.listdir(f"/proc/{server.process.pid}/fd"))
    assert open_files < 900, open_files
    for client in clients:
        client.close()
    s3.put_object(Bucket="slow", Key="after", Body=b"x")


def limited(start, count):
    """Starts processes that may open so many files, and cannot change it."""

    def set_limit():
        resource.setrlimit(resource.RLIMIT_NOFILE, (count, count))

    return lambda *arguments, **options: start(*arguments, preexec_fn=set_limit, **options)


def test_a_paused_download_holds_little_memory_of_the_kernel(slow_server):
    s3 = slow_server.client()
    s3.put_object(Bucket="slow", Key="large", Body=body(12 * MIB))
    with opened(slow_server, presigned(s3, "get_object", "large")) as download:
        ends = [f"0100007F:{port:04X}" for _, port in (download.getpeername(), download.getsockname())]
        sizes = []

        def has_settled():
            with open("/proc/net/tcp") as table:
                sizes.extend(int(row[4][:8], 16) for row in map(str.split, table) if row[1:3] == ends)
            return 10 <= len(sizes) and 0 < sizes[-10] == sizes[-1]

        wait_until(has_settled, 60, "a full send queue")
        assert sizes[-1] < MIB // 2
