"""Certificates that an ACME server issues: Pebble, that of the makers of Let's Encrypt, where it is installed."""

import contextlib
import json
import os
import shutil
import socket
import ssl
import subprocess

import pytest

from support.jobs import job
from support.stonecrop import free_port, wait_until
from support.tls import SecureServer, issue, secure_client, shown

NAMES = ["s3.example.com", "photos.example.org"]


class Authority:
    """Pebble, and a DNS server that leads all names to this machine. It forgets everything when it ends."""

    def __init__(self, directory, seconds):
        if not shutil.which("pebble"):
            pytest.skip("pebble is not installed")
        self.directory, self.seconds, self.port = directory, seconds, free_port()
        self.certificate = issue(directory, "acme")
        self.url = f"https://127.0.0.1:{self.port}/dir"

    @contextlib.contextmanager
    def running(self, server):
        """Looks at names by the port of `server`."""
        management, dns, dns_management = (f"127.0.0.1:{free_port()}" for _ in range(3))
        settings = {
            "listenAddress": f"127.0.0.1:{self.port}", "managementListenAddress": management,
            "certificate": str(self.certificate), "privateKey": str(self.directory / "private.key"),
            "tlsPort": server.port, "httpPort": 1, "certificateValidityPeriod": self.seconds,
        }  # fmt: skip
        (self.directory / "config.json").write_text(json.dumps({"pebble": settings}))
        names = ["pebble-challtestsrv", "-defaultIPv6", "", "-dns01", dns, "-management", dns_management]
        names += ["-http01", "", "-https01", "", "-tlsalpn01", ""]
        pebble = ["pebble", "-strict", "-config", str(self.directory / "config.json"), "-dnsserver", dns]
        environment = {**os.environ, "PEBBLE_VA_NOSLEEP": "1"}
        with open(self.directory / "log", "ab") as log:
            processes = [subprocess.Popen(command, env=environment, stdout=log, stderr=log) for command in (names, pebble)]
        try:
            wait_until(lambda: is_open(self.port), 30, "the ACME server")
            yield
        finally:
            for process in processes:
                process.terminate()
                process.wait(30)


def is_open(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def make(tmp_path, authority):
    flags = [flag for name in NAMES for flag in ("--tls-acme", name)]
    flags += ["--tls-acme-directory", authority.url, "--tls-acme-email", "ann@example.com"]
    return SecureServer(tmp_path / "server", disks=2, flags=flags, environment={"SSL_CERT_FILE": str(authority.certificate)})


def names_in(certificate, tmp_path):
    (tmp_path / "shown.pem").write_text(certificate)
    told = subprocess.run(["openssl", "x509", "-noout", "-ext", "subjectAltName", "-issuer", "-in", tmp_path / "shown.pem"], capture_output=True, text=True)
    return told.stdout


@pytest.mark.filterwarnings("ignore:Unverified HTTPS request")
def test_a_certificate_is_issued_kept_and_renewed_though_the_authority_is_away_at_times(tmp_path):
    authority = Authority(tmp_path / "acme", seconds=60)
    server = make(tmp_path, authority).start()
    try:
        wait_until(lambda: "cannot obtain a new certificate" in server.log(), 30, "a word in the log")
        own = shown(server)
        assert "s3.example.com" in names_in(own, tmp_path) and "Pebble" not in names_in(own, tmp_path)
        with authority.running(server):
            wait_until(lambda: shown(server) != own, 60, "the first certificate")
            first = shown(server, NAMES[1])
            assert all(name in names_in(first, tmp_path) for name in [*NAMES, "Pebble"])
        kept = [disk / name for disk in server.disks for name in ("acme-account.json", "acme-certificate.pem")]
        assert [path.stat().st_mode & 0o777 for path in kept] == [0o600] * 4
        account = kept[0].read_text()
        server.restart()
        wait_until(lambda: shown(server) == first, 10, "the certificate that was kept")
        # Its renewal is due after 40 seconds.
        attempts = server.log().count("cannot obtain a new certificate")
        wait_until(lambda: attempts < server.log().count("cannot obtain a new certificate"), 60, "an attempt to renew it")
        assert shown(server) == first
        with authority.running(server):
            wait_until(lambda: shown(server) != first, 90, "the second certificate")
        assert kept[0].read_text() == account
        secure_client(server, False).create_bucket(Bucket="bucket")
    finally:
        server.stop()


def test_another_directory_issues_another_certificate(tmp_path):
    staging, production = (Authority(tmp_path / name, seconds=90 * 86400) for name in ("staging", "production"))
    server, certificates = make(tmp_path, staging), []
    for authority in (staging, production):
        server.flags[server.flags.index("--tls-acme-directory") + 1] = authority.url
        server.environment["SSL_CERT_FILE"] = str(authority.certificate)
        with authority.running(server):
            server.start()
            try:
                wait_until(lambda: server.log().count("serving a new certificate") > len(certificates), 60, "a certificate")
                certificates.append(shown(server))
            finally:
                server.stop()
    assert certificates[0] != certificates[1] and production.url in (server.disks[0] / "acme-account.json").read_text()


@pytest.mark.nightly
def test_a_certificate_that_cannot_be_stored_is_served_and_stored_later(tmp_path):
    authority = Authority(tmp_path / "acme", seconds=90 * 86400)
    server = make(tmp_path, authority).start()
    try:
        obstacles = [disk / "acme-certificate.pem.new" for disk in server.disks]
        for obstacle in obstacles:
            obstacle.mkdir()
        with authority.running(server):
            wait_until(lambda: "cannot store" in (job(server, "certificates")["last_error"] or ""), 90, "the failure of the job")
        obstacles[1].rmdir()
        wait_until(lambda: job(server, "certificates")["failures"] == 0, 60, "the success of the job")
        assert shown(server) in (server.disks[1] / "acme-certificate.pem").read_text()
    finally:
        server.stop()


def test_a_clock_that_is_ahead_does_not_make_the_server_ask_again_and_again(tmp_path):
    # For such a clock a certificate is over as soon as it is issued.
    authority = Authority(tmp_path / "acme", seconds=5)
    server = make(tmp_path, authority)
    with authority.running(server):
        server.start()
        try:
            wait_until(lambda: "the clock of this machine must be wrong" in server.log(), 60, "a word in the log")
            first = shown(server)
            assert "Pebble" in names_in(first, tmp_path)
            wait_until(lambda: shown(server) != first, 60, "the next attempt")
            assert server.log().count("the clock of this machine must be wrong") <= 2
            # Nobody else is shown what is for the ACME server.
            context = ssl._create_unverified_context()
            context.set_alpn_protocols(["acme-tls/1"])
            with socket.create_connection(server.address) as plain, pytest.raises(ssl.SSLError):
                context.wrap_socket(plain, server_hostname=NAMES[0])
        finally:
            server.stop()
