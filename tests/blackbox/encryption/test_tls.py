"""Clients that speak TLS with the server itself, and what becomes of its certificates."""

import json
import signal
import ssl
import threading
import urllib.error
import urllib.request

import pytest
from botocore.exceptions import ClientError

from support.encryption import FakeVault
from support.identities import trust
from support.jobs import job
from support.stonecrop import Server, admin, s3_client, wait_until
from support.tls import SecureServer, issue, secure_client, shown
from support.web_identity import Issuer


@pytest.fixture
def certificates(tmp_path):
    issue(tmp_path / "certificates", "s3.example.com")
    return tmp_path / "certificates"


@pytest.fixture
def server(tmp_path, certificates):
    server = SecureServer(tmp_path / "server", flags=["--certs-dir", str(certificates)]).start()
    yield server
    server.stop()


@pytest.mark.basic
def test_clients_policies_and_operators_speak_tls(server, certificates):
    certificate = str(certificates / "public.crt")
    s3 = secure_client(server, certificate)
    s3.create_bucket(Bucket="bucket")
    body = bytes(range(256)) * 20_000
    s3.put_object(Bucket="bucket", Key="key", Body=body)
    assert s3.get_object(Bucket="bucket", Key="key")["Body"].read() == body
    insecure = {"Effect": "Deny", "Principal": "*", "Action": "s3:*", "Resource": ["arn:aws:s3:::bucket/*"]}
    insecure["Condition"] = {"Bool": {"aws:SecureTransport": "false"}}
    anybody = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::bucket/*"}
    s3.put_bucket_policy(Bucket="bucket", Policy=json.dumps({"Version": "2012-10-17", "Statement": [insecure, anybody]}))
    context = ssl.create_default_context(cafile=certificate)
    with urllib.request.urlopen(f"{server.endpoint}/bucket/key", context=context, timeout=10) as answer:
        assert answer.read() == body
    url = f"https://127.0.0.1:{server.admin_port}"
    told = admin(server.admin_port, "--endpoint", url, "--ca-bundle", certificate, "info")
    assert told.returncode == 0, told.stderr


def test_who_speaks_plain_http_is_told(server):
    plain = s3_client(f"http://{server.host}", "anybody", "anybody-secret")
    with pytest.raises(ClientError, match="accepts only HTTPS"):
        plain.list_buckets()


@pytest.mark.filterwarnings("ignore:Unverified HTTPS request")
def test_each_name_has_its_certificate_and_renewed_ones_count_without_a_lost_request(server, certificates):
    first = (certificates / "public.crt").read_text()
    other = issue(certificates / "photos", "photos.example.org").read_text()
    server.process.send_signal(signal.SIGHUP)
    wait_until(lambda: shown(server, "photos.example.org") == other, 30, "the second certificate")
    assert shown(server) == shown(server, "unknown.example") == shown(server, "s3.example.com") == first

    stopping, wrong, done = threading.Event(), [], [0]

    def load():
        s3 = secure_client(server, False)
        while not stopping.wait(0.25):
            try:
                # A connection of its own for each, so that there are handshakes all the time.
                s3.list_buckets()
                s3.close()
                done[0] += 1
            except Exception as error:  # whatever it is, the client has lost a request
                wrong.append(error)

    clients = [threading.Thread(target=load) for _ in range(3)]
    for client in clients:
        client.start()
    for _ in range(3):
        renewed = issue(certificates, "s3.example.com").read_text()
        # Without a signal the files are looked at every ten seconds.
        wait_until(lambda renewed=renewed: shown(server) == renewed, 40, "a renewed certificate")
        server.process.send_signal(signal.SIGHUP)
    (certificates / "private.key").write_text("no key")
    server.process.send_signal(signal.SIGHUP)
    wait_until(lambda: "still serving the previous certificates" in server.log(), 30, "a word in the log")
    assert shown(server) == renewed
    server.process.send_signal(signal.SIGHUP)
    wait_until(lambda: 2 <= job(server, "certificates")["failures"], 30, "repeated failures of the job")
    stopping.set()
    for client in clients:
        client.join()
    assert not wrong and 10 < done[0]


@pytest.mark.parametrize("flags, reason", [
    (["--tls-cert", "{}/public.crt"], "--tls-key"),
    (["--tls-cert", "{}/public.crt", "--tls-key", "{}/public.crt"], "no private key"),
    (["--tls-cert", "{}/none", "--tls-key", "{}/private.key"], "cannot read"),
    (["--certs-dir", "{}/photos"], "cannot read"),
])  # fmt: skip
def test_what_is_wrong_with_certificates_is_said_at_the_start(tmp_path, certificates, flags, reason):
    server = Server(tmp_path / "server", flags=[flag.format(certificates) for flag in flags]).spawn()
    assert server.process.wait(30) != 0
    assert reason in server.log()


def test_authorities_beside_the_certificates_vouch_for_whom_the_server_asks(tmp_path, certificates):
    asked = issue(tmp_path / "asked", "asked")
    (certificates / "CAs").mkdir()
    (certificates / "CAs/public.crt").write_text(asked.read_text())
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(asked, tmp_path / "asked/private.key")
    issuer, vault = Issuer(tls), FakeVault(tls)
    (tmp_path / "token").write_text("s.right")
    flags = ["--certs-dir", str(certificates), "--private-issuers", "--kms-vault-address", f"https://127.0.0.1:{vault.server_port}"]
    server = SecureServer(tmp_path / "server", flags=[*flags, "--kms-vault-token-file", str(tmp_path / "token")]).start()
    try:
        s3, iam, sts = (secure_client(server, str(certificates / "public.crt"), service) for service in ("s3", "iam", "sts"))
        s3.create_bucket(Bucket="bucket")
        s3.put_object(Bucket="bucket", Key="key", Body=b"", ServerSideEncryption="aws:kms", SSEKMSKeyId="testkey-1")
        assert vault.asked == ["encrypt"]
        provider = iam.create_open_id_connect_provider(Url=issuer.url, ClientIDList=["app"])["OpenIDConnectProviderArn"]
        document = trust({"Federated": provider}, "sts:AssumeRoleWithWebIdentity")
        role = iam.create_role(RoleName="app", AssumeRolePolicyDocument=document)["Role"]["Arn"]
        taken = sts.assume_role_with_web_identity(RoleArn=role, RoleSessionName="session", WebIdentityToken=issuer.token())
        assert taken["Audience"] == "app"
    finally:
        server.stop()
        issuer.server.shutdown()
        vault.shutdown()
