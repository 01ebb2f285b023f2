"""How the client reaches a store: virtual-hosted addressing and forward proxies."""

import base64
import contextlib
import json
import ssl
import urllib.parse
from http.client import HTTPConnection

import pytest

from support.commands import Commands
from support.gateway import Gateway, refusal
from support.stonecrop import ACCESS_KEY, SECRET_KEY
from support.tls import SecureServer, issue
from support.two_sites import add_site

LOGIN = "Basic " + base64.b64encode(b"ann:p@ss").decode()
# This spelling of 127.0.0.1 counts as a host name, so it is not exempt from proxies.
NAME = "127.1"


def require_login(request):
    return None if request.headers["proxy-authorization"] == LOGIN else (407, {}, b"")


def test_virtual_hosted_addressing(make_server, tmp_path):
    with Gateway(make_server(flags=["--domain", "s3.localhost"]).start()) as store:
        host = f"s3.localhost:{store.server_port}"
        run = Commands(tmp_path, f"http://{host}")
        (tmp_path / "config").write_text("[default]\ns3 =\n  addressing_style = virtual\n")
        alias = {"url": f"http://{host}", "accessKey": ACCESS_KEY, "secretKey": SECRET_KEY, "path": "off"}
        (tmp_path / "config.json").write_text(json.dumps({"aliases": {"far": alias}}))
        run("mb", "s3://photos", AWS_CONFIG_FILE="config")
        run("put", "far/photos/a +ü", standard_input=b"hello", MC_CONFIG_DIR=".")
        link = urllib.parse.urlsplit(run("share", "s3://photos/a +ü", AWS_S3_ADDRESSING_STYLE="virtual").strip())
        with contextlib.closing(HTTPConnection(store.host)) as browser:
            browser.request("GET", f"{link.path}?{link.query}", headers={"host": link.netloc})
            assert browser.getresponse().read() == b"hello"
        assert {seen.headers["host"] for seen in store.seen} == {f"photos.{host}"}
        store.rule = lambda request: refusal(403, "SecondLevelDomainForbidden") if request.headers["host"] == host else None
        assert "a +ü" in run("ls", "s3://photos")
        run("ls", "s3://photos", code=1, said="SecondLevelDomainForbidden", AWS_S3_ADDRESSING_STYLE="path")


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_https_is_tunnelled_and_verified(tmp_path, request, scheme):
    certificate = issue(tmp_path / "certificates", "store.test")
    server = SecureServer(tmp_path / "server", flags=["--certs-dir", str(certificate.parent)]).start()
    request.addfinalizer(server.kill)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, certificate.with_name("private.key"))
    with Gateway(server, tls if scheme == "https" else None) as proxy:
        proxy.before_body, run = require_login, Commands(tmp_path, "https://store.test")
        run.environment |= {"HTTPS_PROXY": f"{scheme}://ann:p%40ss@{proxy.host}", "AWS_CA_BUNDLE": str(certificate)}
        run("mb", "s3://photos")
        assert "photos" in run("ls")
        assert {(seen.method, seen.path) for seen in proxy.seen} == {("CONNECT", "store.test:443")}
        run("ls", "--endpoint", "https://other.test", code=1, said="certificate")
        run("ls", code=1, said="proxy authorization required", HTTPS_PROXY=proxy.endpoint)
        run("ls", code=1, said="HTTPS_PROXY must be", HTTPS_PROXY=f"socks5://{proxy.host}")


@pytest.mark.one_process  # NAME reaches only a server on loopback.
def test_http_is_forwarded_unless_the_host_is_exempt(run, server, bucket):
    with Gateway(server) as proxy:
        proxy.rule, url = require_login, f"http://{NAME}:{server.port}"
        run.environment["http_proxy"] = f"ann:p%40ss@{proxy.host}"
        run("put", f"s3://{bucket}/key", standard_input=b"hello")
        run("ls", "--endpoint", url, NO_PROXY=f"other.test, {NAME}")
        assert not proxy.seen
        assert run("cat", f"s3://{bucket}/key", "--endpoint", url) == "hello"
        assert proxy.seen[-1].path == f"{url}/{bucket}/key"


@pytest.mark.one_process  # NAME reaches only a server on loopback.
def test_a_server_gives_the_proxy_the_address_that_it_has_checked(make_server, server, bucket, tmp_path):
    with Gateway(server) as proxy:
        here = make_server(environment={"http_proxy": proxy.endpoint, "no_proxy": "other.test"}).start()
        run, url = Commands(tmp_path, here.endpoint), f"http://{NAME}:{server.port}"
        run.environment |= {"STONECROP_SOURCE_ACCESS_KEY": ACCESS_KEY, "STONECROP_SOURCE_SECRET_KEY": SECRET_KEY}
        (tmp_path / "tier").write_text(f'access_key = "{ACCESS_KEY}"\nsecret_key = "{SECRET_KEY}"\n')
        admin = "admin", "--endpoint", f"http://127.0.0.1:{here.admin_port}"
        for connect in [
            lambda: add_site(run, "far", url),
            lambda: run(*admin, "class", "set", "GLACIER_IR", "--tier", f"{url}/{bucket}/cold", "--credentials-file", "tier", "--yes"),
            lambda: run(*admin, "bucket", "shadow", "moved", "--from", f"{url}/{bucket}"),
        ]:
            proxy.seen.clear()
            connect()
            assert {(seen.method, seen.path) for seen in proxy.seen} == {("CONNECT", server.host)}
