"""The proxies that people put in front of the server, where they are installed: TLS ends there, and they replace `Host`."""

import json
import shutil
import socket
import subprocess

import boto3
import pytest
import urllib3
from botocore.exceptions import ClientError

from support.stonecrop import ACCESS_KEY, REGION, SECRET_KEY, free_port, wait_until
from support.tls import issue

# Where the proxies ask from, so that clients of this machine have another address than they.
PROXY = "127.0.0.9"

NGINX = """
daemon off;
master_process off;
pid {directory}/pid;
error_log {directory}/error.log;
events {{}}
http {{
    access_log off;
    client_body_temp_path {directory}/bodies;
    proxy_temp_path {directory}/answers;
    fastcgi_temp_path {directory}/unused;
    uwsgi_temp_path {directory}/unused;
    scgi_temp_path {directory}/unused;
    server {{
        listen 127.0.0.1:{port} ssl;
        ssl_certificate {directory}/public.crt;
        ssl_certificate_key {directory}/private.key;
        client_max_body_size 0;
        proxy_request_buffering off;
        proxy_http_version 1.1;
        location / {{
            proxy_pass http://{server};
            proxy_bind {source};
            proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
            proxy_set_header X-Forwarded-Proto $scheme;
            proxy_set_header X-Forwarded-Host $http_host;
            proxy_set_header Forwarded "";
        }}
    }}
}}
"""

HAPROXY = """
defaults
    mode http
    timeout connect 10s
    timeout client 60s
    timeout server 60s
frontend clients
    bind 127.0.0.1:{port} ssl crt {directory}/both.pem
    http-request set-header Forwarded 'for="%[src]:%[src_port]";proto=https;host="%[req.hdr(host)]"'
    http-request del-header X-Forwarded- -m beg
    http-request set-header Host store.internal
    default_backend store
backend store
    server one {server} source {source}
"""


@pytest.fixture(params=["nginx", "haproxy"])
def proxied(request, tmp_path, make_server):
    """A server, the address of a proxy before it, and the proxy's certificate."""
    program = shutil.which(request.param) or shutil.which(request.param, path="/usr/sbin")
    if not program:
        pytest.skip(f"{request.param} is not installed")
    server = make_server(flags=["--trusted-proxies", PROXY, "--website-domain", "sites.example"]).start()
    directory, port = tmp_path / "proxy", free_port()
    certificate = issue(directory, "proxy")
    (directory / "both.pem").write_text(certificate.read_text() + (directory / "private.key").read_text())
    template, flags = (NGINX, ["-e", "stderr", "-c"]) if request.param == "nginx" else (HAPROXY, ["-db", "-f"])
    (directory / "config").write_text(template.format(directory=directory, port=port, server=server.host, source=PROXY))
    with open(directory / "log", "wb") as log:
        proxy = subprocess.Popen([program, *flags, directory / "config"], stdout=log, stderr=log)

    def answers():
        assert proxy.poll() is None, (directory / "log").read_text()
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    try:
        wait_until(answers, 30, "the proxy")
        yield server, f"https://127.0.0.1:{port}", str(certificate)
    finally:
        proxy.terminate()
        proxy.wait(30)


def policy(effect, action, condition):
    statement = {"Effect": effect, "Principal": "*", "Action": action, "Resource": "arn:aws:s3:::kept/*", "Condition": condition}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def test_signatures_policies_logs_and_locations_hold_behind_a_proxy(proxied):
    server, endpoint, certificate = proxied
    keys = {"aws_access_key_id": ACCESS_KEY, "aws_secret_access_key": SECRET_KEY}
    s3 = boto3.client("s3", endpoint_url=endpoint, region_name=REGION, verify=certificate, **keys)
    direct = server.client()
    s3.create_bucket(Bucket="kept")
    body = bytes(range(256)) * 20_000
    s3.put_object(Bucket="kept", Key="a", Body=body)

    s3.put_bucket_policy(Bucket="kept", Policy=policy("Deny", "s3:GetObject", {"Bool": {"aws:SecureTransport": "false"}}))
    assert s3.get_object(Bucket="kept", Key="a")["Body"].read() == body
    with pytest.raises(ClientError, match="AccessDenied"):
        direct.get_object(Bucket="kept", Key="a")

    # Whatever clients invent of their own.
    browser = urllib3.PoolManager(ca_certs=certificate)
    invented = {"X-Forwarded-For": "203.0.113.9", "Forwarded": "for=203.0.113.9;host=evil", "X-Forwarded-Host": "evil"}
    for address, status in [("203.0.113.9", 403), (PROXY, 403), ("127.0.0.1", 200)]:
        s3.put_bucket_policy(Bucket="kept", Policy=policy("Allow", "s3:GetObject", {"IpAddress": {"aws:SourceIp": address}}))
        assert browser.request("GET", f"{endpoint}/kept/a", headers=invented).status == status, address

    upload = s3.create_multipart_upload(Bucket="kept", Key="b")["UploadId"]
    part = s3.upload_part(Bucket="kept", Key="b", UploadId=upload, PartNumber=1, Body=b"2")
    parts = {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}
    done = s3.complete_multipart_upload(Bucket="kept", Key="b", UploadId=upload, MultipartUpload=parts)
    assert done["Location"] == f"{endpoint}/kept/b"

    moved = {"IndexDocument": {"Suffix": "index.html"}, "RoutingRules": [{"Redirect": {"ReplaceKeyWith": "new"}}]}
    s3.put_bucket_website(Bucket="kept", WebsiteConfiguration=moved)
    answer = browser.request("GET", f"{endpoint}/old", headers={"Host": "kept.sites.example", **invented}, redirect=False)
    assert answer.headers["Location"] == "https://kept.sites.example/new"

    asked = {json.loads(line).get("remote") for line in server.log().splitlines()}
    assert "127.0.0.1" in asked and PROXY not in asked, asked
