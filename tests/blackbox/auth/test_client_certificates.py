"""Clients that prove with a certificate who they are."""

import datetime
import ssl
import subprocess
import urllib.error
import urllib.request
import xml.etree.ElementTree

import boto3
import pytest
from botocore.exceptions import ClientError

from support.identities import allow, policy
from support.stonecrop import REGION
from support.tls import SecureServer, issue, secure_client

STS = "{https://sts.amazonaws.com/doc/2011-06-15/}"


class Clients:
    """An authority, and certificates of it that last a day."""

    def __init__(self, directory):
        directory.mkdir()
        self.directory = directory
        make = "openssl req -x509 -newkey rsa:2048 -nodes -days 9 -subj /CN=clients -keyout ca.key -out ca.crt"
        subprocess.run(make.split(), cwd=directory, check=True, capture_output=True)
        (directory / "client").write_text("extendedKeyUsage=clientAuth\n")

    def issue(self, name):
        request = f"openssl req -newkey rsa:2048 -nodes -subj /O=team/CN={name} -keyout {name}.key -out {name}.csr"
        sign = f"openssl x509 -req -in {name}.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 1 -extfile client -out {name}.crt"
        for command in (request, sign):
            subprocess.run(command.split(), cwd=self.directory, check=True, capture_output=True)
        return self.directory / f"{name}.crt", self.directory / f"{name}.key"


@pytest.fixture
def clients(tmp_path):
    return Clients(tmp_path / "clients")


@pytest.fixture
def make(tmp_path, clients):
    """Makes servers that know the authority."""
    issue(tmp_path / "certificates", "s3.example.com")
    made = []

    def make(*flags):
        flags = ["--certs-dir", str(tmp_path / "certificates"), "--tls-client-ca", str(clients.directory / "ca.crt"), *flags]
        made.append(SecureServer(tmp_path / f"server{len(made)}", flags=flags).start())
        return made[-1]

    yield make
    for server in made:
        server.stop()


def assume(server, certificate, seconds=3600, more=""):
    """What the server answers to the holder of `certificate`: credentials, or an error code."""
    context = ssl._create_unverified_context()
    if certificate:
        context.load_cert_chain(*certificate)
    url = f"{server.endpoint}/?Action=AssumeRoleWithCertificate&Version=2011-06-15&DurationSeconds={seconds}{more}"
    try:
        with urllib.request.urlopen(urllib.request.Request(url, method="POST"), context=context, timeout=30) as answer:
            credentials = xml.etree.ElementTree.parse(answer).find(f".//{STS}Credentials")
            return {element.tag.removeprefix(STS): element.text for element in credentials}
    except urllib.error.HTTPError as error:
        return next(element.text for element in xml.etree.ElementTree.parse(error).iter() if element.tag.endswith("Code"))


def sign_in(server, credentials, service="s3"):
    keys = [credentials[name] for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")]
    return boto3.client(service, REGION, None, True, False, server.endpoint, *keys)


def expiry(certificate):
    told = subprocess.run(["openssl", "x509", "-noout", "-enddate", "-in", certificate[0]], capture_output=True, text=True, check=True).stdout
    end = datetime.datetime.strptime(told.strip(), "notAfter=%b %d %H:%M:%S %Y GMT")
    return end.replace(tzinfo=datetime.UTC)


@pytest.mark.filterwarnings("ignore:Unverified HTTPS request")
def test_a_certificate_stands_for_the_policy_that_it_names(make, clients):
    server = make()
    root, iam = secure_client(server, False), secure_client(server, False, "iam")
    root.create_bucket(Bucket="bucket")
    root.put_object(Bucket="bucket", Key="key", Body=b"1")
    arn = iam.create_policy(PolicyName="Backup", PolicyDocument=policy(allow("s3:GetObject", "arn:aws:s3:::bucket/*")))["Policy"]["Arn"]
    certificate = clients.issue("backup")
    assert assume(server, certificate, more=f"&PolicyArns.member.1.arn={arn}") == "ValidationError"
    credentials = assume(server, certificate, 604_800)
    assert datetime.datetime.fromisoformat(credentials["Expiration"]) == expiry(certificate)
    s3 = sign_in(server, credentials)
    assert s3.get_object(Bucket="bucket", Key="key")["Body"].read() == b"1"
    for refused in (lambda: s3.put_object(Bucket="bucket", Key="key", Body=b"2"), lambda: sign_in(server, credentials, "iam").list_users()):
        with pytest.raises(ClientError, match="AccessDenied"):
            refused()
    assert sign_in(server, credentials, "sts").get_caller_identity()["Arn"].endswith(":federated-user/Backup")

    assert assume(server, None) == "AccessDenied"
    assert assume(server, clients.issue("nobody")) == "NoSuchEntity"
    assert assume(server, certificate, 60) == "ValidationError"
    other = issue(clients.directory / "other", "backup"), clients.directory / "other/private.key"
    with pytest.raises(OSError):
        assume(server, other)

    iam.delete_policy(PolicyArn=arn)
    iam.create_policy(PolicyName="Backup", PolicyDocument=policy(allow("s3:*")))
    with pytest.raises(ClientError, match="InvalidToken"):
        s3.get_object(Bucket="bucket", Key="key")


def test_the_certificate_of_a_proxy_says_nothing_of_who_is_behind_it(make, clients):
    assert assume(make("--trusted-proxies", "127.0.0.1"), clients.issue("backup")) == "AccessDenied"
