"""A server on a NAS or a virtual machine: a private host name, no certificate, and one redundant volume."""

import os
import subprocess
import urllib.parse

import pytest
import urllib3
from botocore.exceptions import ClientError
from playwright.sync_api import expect

from support.console_pages import Visitor
from support.health import fill, info, state
from support.stonecrop import ACCESS_KEY, SECRET_KEY, Server, binary, body, flip_extent_bytes, s3_client, wait_until


@pytest.fixture(scope="module")
def plain(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("nas"), flags=["--plain-http-host", "nas.test"]).start()
    yield server
    server.stop()


def request_token(pool, host):
    form = urllib.parse.urlencode({"grant_type": "client_credentials", "client_id": ACCESS_KEY, "client_secret": SECRET_KEY})
    return pool.request("POST", "/_iceberg/v1/oauth/tokens", body=form, headers={"Host": host})


def failure(url, *words):
    keys = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
    done = subprocess.run([binary(), *words, "--endpoint", url], env=os.environ | keys, capture_output=True, text=True)
    assert done.returncode != 0
    return done.stderr


def test_the_console_works_in_a_context_that_is_not_secure(plain, open_tab, tmp_path):
    s3 = plain.client()
    s3.create_bucket(Bucket="photos")
    tab = open_tab(url=f"http://nas.test:{plain.admin_port}").log_in()
    assert not tab.page.evaluate("isSecureContext")
    # The sizes are at the limits of SHA-256's padding, and of one part.
    files = {str(size): body(size) for size in (0, 55, 56, 64, (16 << 20) + 1)}
    for name, content in files.items():
        (tmp_path / name).write_bytes(content)
    tab.go("objects", bucket="photos")
    tab.page.get_by_label("Upload files").set_input_files([tmp_path / name for name in files])
    tab.sees("Uploaded 5 of 5 files.")
    for name, content in files.items():
        stored = s3.get_object(Bucket="photos", Key=name, ChecksumMode="ENABLED")
        assert stored["ChecksumSHA256"] and stored["Body"].read() == content

    tab.go("backups")
    figure = tab.page.locator("figure").first
    figure.locator("[data-copy]").click()
    tab.main.evaluate("main => main.appendChild(document.createElement('textarea')).focus()")
    tab.page.keyboard.press("Control+V")
    expect(tab.page.locator("textarea").last).to_have_value(figure.locator("pre").text_content())


def test_the_consent_covers_only_the_listed_host(plain):
    refused = Visitor(plain, {"Host": "other.test:9001"}).ask("GET", "login")
    assert refused.status == 403 and b"--plain-http-host other.test " in refused.data
    visitor = Visitor(plain, {"Host": "nas.test", "Origin": "http://nas.test"}).log_in()
    assert visitor.ask("POST", "logout", {"Origin": "http://other.test"}).status == 403
    assert visitor.ask("POST", "logout", token="wrong").status == 403
    pool = urllib3.HTTPConnectionPool(*plain.address)
    assert request_token(pool, "nas.test:9000").json()["access_token"]
    assert "--plain-http-host" in request_token(pool, "other.test").json()["error_description"]


def test_a_generated_certificate_stays_trusted_after_a_restart(make_server, tmp_path):
    server = make_server(flags=["--tls-self-signed", "nas.test"]).spawn()
    certificate, copy = server.disks[0] / "self-signed.crt", tmp_path / "copy.crt"
    wait_until(lambda: f"AWS_CA_BUNDLE={certificate}" in server.output())
    assert [path.stat().st_mode & 0o777 for path in (certificate, certificate.with_name("self-signed-key.pem"))] == [0o644, 0o600]
    copy.write_bytes(certificate.read_bytes())
    server.stop()
    server.spawn()
    wait_until(lambda: server.output().count("AWS_CA_BUNDLE") == 2)
    ports = server.port, server.admin_port
    s3, console = (urllib3.HTTPSConnectionPool("127.0.0.1", port, ca_certs=str(copy), server_hostname="nas.test") for port in ports)
    assert request_token(s3, "nas.test").json()["access_token"]
    assert console.request("GET", "/console/login", headers={"Host": "nas.test"}).status == 200
    variables = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, "AWS_CA_BUNDLE": str(copy)}
    variables["STONECROP_ADMIN_URL"] = server.output().split("STONECROP_ADMIN_URL=")[1].split()[0]
    words = [binary(), "admin", "certificates"]
    assert b" generated " in subprocess.check_output(words, env=os.environ | variables)
    words[2:3] = ["disk", "add", "1", str(tmp_path / "added"), "--yes"]
    subprocess.run(words, env=os.environ | variables, check=True)
    wait_until((tmp_path / "added/self-signed.crt").exists)
    assert (tmp_path / "added/self-signed.crt").read_bytes() == copy.read_bytes()
    assert "accepts only HTTPS" in failure(f"http://127.0.0.1:{server.admin_port}", "admin", "info")
    wait_until(lambda: "plain HTTP to a TLS port" in server.log())


def test_a_wrong_port_or_scheme_is_named(plain):
    with pytest.raises(ClientError, match="address of the console"):
        s3_client(f"http://127.0.0.1:{plain.admin_port}", ACCESS_KEY, SECRET_KEY).list_buckets()
    assert "address of the console" in failure(f"http://127.0.0.1:{plain.admin_port}", "stat", "s3://photos/key")
    assert "does not use TLS" in failure(f"https://{plain.host}", "ls")
    wait_until(lambda: "TLS to a plain HTTP port" in plain.log(), 10)


def test_a_declared_volume_is_healthy_until_it_is_damaged(make_server):
    server = make_server(flags=["--redundant-volumes"]).start()
    verdict, metrics = info(server)["verdict"], server.metrics()
    assert (verdict["state"], verdict["redundant_volumes"], verdict["reads"]["disks"]) == ("healthy", True, 0)
    assert "declared redundant" in verdict["sentence"] and verdict["sentence"] in server.output()
    assert (metrics["stonecrop_verdict"], metrics["stonecrop_redundant_volumes"]) == (0, 1)
    fill(server, count=4)
    server.stop()
    flip_extent_bytes(server.disks[0], 20)
    server.start().scrub()
    wait_until(lambda: state(server) == "lost", 20)
