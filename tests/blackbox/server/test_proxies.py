"""TLS that ends in a proxy in front of the server, as most people have it."""

import json
import os
import select
import socket
import ssl
import subprocess
import threading

import pytest
import urllib3
from botocore.exceptions import ClientError

from support.measure import CREDENTIALS
from support.stonecrop import ACCESS_KEY, SECRET_KEY, binary, s3_client

HTTP = urllib3.PoolManager()

FORWARDED = {"X-Forwarded-Proto": "https", "X-Forwarded-For": "203.0.113.9"}


def through_a_proxy(client):
    """Has requests look as if a proxy on this machine had passed them on."""
    client.meta.events.register("before-send.s3.*", lambda request, **_: request.headers.update(FORWARDED))
    return client


def statement(effect, condition):
    return {"Effect": effect, "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::kept/*", "Condition": condition}


@pytest.mark.parametrize("trusted", [True, False])
def test_the_word_of_a_trusted_proxy_counts_in_policies_logs_and_locations(make_server, trusted):
    server = make_server(flags=["--trusted-proxies", "192.0.2.0/24,127.0.0.1"] if trusted else []).start()
    direct, s3 = server.client(), through_a_proxy(server.client())
    direct.create_bucket(Bucket="kept")
    direct.put_object(Bucket="kept", Key="a", Body=b"1")
    deny = statement("Deny", {"Bool": {"aws:SecureTransport": "false"}})
    direct.put_bucket_policy(Bucket="kept", Policy=json.dumps({"Version": "2012-10-17", "Statement": [deny]}))
    with pytest.raises(ClientError, match="AccessDenied"):
        direct.get_object(Bucket="kept", Key="a")
    if not trusted:
        with pytest.raises(ClientError, match="AccessDenied"):
            s3.get_object(Bucket="kept", Key="a")
        return
    assert s3.get_object(Bucket="kept", Key="a")["Body"].read() == b"1"
    elsewhere = statement("Deny", {"NotIpAddress": {"aws:SourceIp": "203.0.113.0/24"}})
    direct.put_bucket_policy(Bucket="kept", Policy=json.dumps({"Version": "2012-10-17", "Statement": [elsewhere]}))
    assert s3.get_object(Bucket="kept", Key="a")["Body"].read() == b"1"
    with pytest.raises(ClientError, match="AccessDenied"):
        direct.get_object(Bucket="kept", Key="a")
    upload = s3.create_multipart_upload(Bucket="kept", Key="b")["UploadId"]
    part = s3.upload_part(Bucket="kept", Key="b", UploadId=upload, PartNumber=1, Body=b"2")
    parts = {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}
    done = s3.complete_multipart_upload(Bucket="kept", Key="b", UploadId=upload, MultipartUpload=parts)
    assert done["Location"] == f"https://{server.host}/kept/b"
    assert "203.0.113.9" in server.log()


def test_the_host_before_the_proxy_counts_and_contradictions_are_refused(make_server):
    server = make_server(flags=["--trusted-proxies", "127.0.0.1"]).start()
    headers = {"X-Forwarded-Host": "s3.example.com", "X-Forwarded-For": "203.0.113.9", "Forwarded": "for=203.0.113.9;proto=https"}

    def link(endpoint):
        """To all buckets, as one signs it who knows the server by `endpoint`."""
        return s3_client(endpoint, ACCESS_KEY, SECRET_KEY, signature_version="s3v4").generate_presigned_url("list_buckets")

    signed = link("http://s3.example.com")
    for url, expected in [(link(server.endpoint), 403), (signed, 200)]:
        answer = HTTP.request("GET", url.replace("s3.example.com", server.host), headers=headers)
        assert answer.status == expected, answer.data
    for name, value in [("X-Forwarded-For", "203.0.113.8"), ("X-Forwarded-Proto", "http"), ("Forwarded", "203.0.113.9")]:
        answer = HTTP.request("GET", server.endpoint, headers={**headers, name: value})
        assert answer.status == 400 and b"Forwarded" in answer.data, answer.data
    elsewhere = make_server().start()
    answer = HTTP.request("GET", signed.replace("s3.example.com", elsewhere.host), headers=headers)
    assert answer.status == 403 and b"SignatureDoesNotMatch" in answer.data, answer.data


def relay(client, port):
    """Passes on what both ends say until either closes. One thread does both: a TLS connection serves one at a time."""
    with client, socket.create_connection(("127.0.0.1", port)) as server:
        other = {client: server, server: client}
        while True:
            for end in select.select([client, server], [], [])[0]:
                data = end.recv(65536)
                if not data:
                    return
                other[end].sendall(data)


@pytest.fixture
def tls_proxy(tmp_path):
    """Makes proxies with TLS in front of ports of this machine. Their certificate, which vouches for itself, is in the file returned."""
    key, certificate = tmp_path / "key.pem", tmp_path / "certificate.pem"
    request = "openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=proxy -addext subjectAltName=IP:127.0.0.1"
    files = ["-addext", "basicConstraints=critical,CA:FALSE", "-keyout", key, "-out", certificate]
    subprocess.run([*request.split(), *files], check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    listeners = []

    def passes_on(listener, port):
        while True:
            try:
                plain, _ = listener.accept()
            except OSError:
                return
            try:
                client = context.wrap_socket(plain, server_side=True)
            except OSError:
                continue
            threading.Thread(target=relay, args=(client, port), daemon=True).start()

    def make(port):
        listener = socket.create_server(("127.0.0.1", 0))
        listeners.append(listener)
        threading.Thread(target=passes_on, args=(listener, port), daemon=True).start()
        return f"https://127.0.0.1:{listener.getsockname()[1]}", certificate

    yield make
    for listener in listeners:
        listener.shutdown(socket.SHUT_RDWR)
        listener.close()


def test_our_own_commands_speak_tls_to_a_private_authority(make_server, tls_proxy):
    server = make_server().start()
    (s3, certificate), (admin, _) = tls_proxy(server.port), tls_proxy(server.admin_port)
    unset = ("AWS_CA_BUNDLE", "SSL_CERT_FILE", "SSL_CERT_DIR")

    def run(*arguments, **environment):
        base = {name: value for name, value in os.environ.items() if name not in unset}
        environment = {**base, **CREDENTIALS, "AWS_ENDPOINT_URL": s3, "STONECROP_ADMIN_URL": admin, **environment}
        return subprocess.run([binary(), *arguments], env=environment, capture_output=True, text=True, timeout=60)

    for trusted in ({"AWS_CA_BUNDLE": str(certificate)}, {"SSL_CERT_FILE": str(certificate), "AWS_CA_BUNDLE": ""}):
        for command in (["bench", "create-bucket"], ["bench", "put", "--count", "20"], ["admin", "info"]):
            done = run(*command, **trusted)
            assert done.returncode == 0, done.stderr
    assert run("admin", "--ca-bundle", str(certificate), "info").returncode == 0
    refused = run("admin", "info")
    assert refused.returncode == 1 and "certificate" in refused.stderr
    absent = run("admin", "info", AWS_CA_BUNDLE="/nowhere.pem")
    assert absent.returncode == 1 and "/nowhere.pem" in absent.stderr
