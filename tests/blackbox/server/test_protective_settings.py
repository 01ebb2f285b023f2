"""A setting that asks for protection is applied, or the start is refused. Certificates that operators make are accepted."""

import os
import subprocess

import pytest
import urllib3

from support.migration import run
from support.stonecrop import Server, binary
from support.tls import SecureServer

HTTP = urllib3.PoolManager(retries=False)


@pytest.mark.parametrize(
    ("disk", "environment", "said"),
    [("data", {"MINIO_KMS_AUTO_ENCRYPTION": "on"}, "default encryption"), ("~/data", {}, "starts with ~"), ("$HOME/data", {}, "or $")],
)
def test_the_start_is_refused_before_anything_is_created(tmp_path, disk, environment, said):
    done = subprocess.run([binary(), "server", disk], cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=120)
    assert done.returncode == 2 and said in done.stderr and os.listdir(tmp_path) == []


def test_minios_certificates_and_its_switch_for_the_console_are_applied(tmp_path):
    certificates = tmp_path / ".minio/certs"
    certificates.mkdir(parents=True)
    request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=store -out public.crt -keyout private.key"
    extensions = " -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=critical,CA:TRUE"
    subprocess.run(["openssl", *(request + extensions).split()], cwd=certificates, check=True, capture_output=True)
    home, named = {"HOME": str(tmp_path)}, ["--ca-bundle", certificates / "public.crt"]
    server = SecureServer(tmp_path / "server", environment=home).start()
    try:
        assert "--ca-bundle" in run(server, "ls", code=1)
        run(server, "ls", *named)
        run(server, "ls", "--insecure")
        run(server, "admin", "--endpoint", f"https://127.0.0.1:{server.admin_port}", *named, "info")
        assert "not valid for name" in run(server, "ls", "--endpoint", f"https://localhost:{server.port}", *named, code=1)
        server.stop()
        server = Server(tmp_path / "server", flags=["--certs-dir", "off"], environment=home | {"MINIO_BROWSER": "off"}).start()
        assert "text/html" not in HTTP.request("GET", f"http://127.0.0.1:{server.admin_port}/console/login").headers.get("content-type", "")
        assert "Console: http:" not in server.output()
    finally:
        server.kill()


def test_a_plan_that_is_changed_to_private_closes_the_bucket_or_warns(make_server):
    server = make_server()

    def is_open(access):
        server.flags = ["--create-bucket", f"web:{access}"]
        return HTTP.request("PUT", f"{server.restart().endpoint}/web/key").status == 200

    assert [is_open(access) for access in ("public", "private", "public", "private")] == [True, False, True, False]
    assert "private, but it is public" not in server.log()
    run(server, "public", "s3://web", "upload")
    assert is_open("private") and "private, but it is public" in server.log()
