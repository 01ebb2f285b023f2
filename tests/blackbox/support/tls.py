"""Certificates, and a server and a client that speak TLS."""

import socket
import ssl
import subprocess
import urllib.error
import urllib.request

import boto3

from support.stonecrop import ACCESS_KEY, REGION, SECRET_KEY, Server


def issue(directory, name, days=2):
    """A certificate for `name` and this machine that vouches for itself, as `public.crt`, and its key, as `private.key`."""
    directory.mkdir(parents=True, exist_ok=True)
    request = f"openssl req -x509 -newkey rsa:2048 -nodes -days {days} -subj /CN={name}".split()
    names = f"subjectAltName=DNS:{name},DNS:localhost,IP:127.0.0.1"
    fresh = [directory / "public.new", directory / "private.new"]
    extensions = ["-addext", names, "-addext", "basicConstraints=critical,CA:FALSE"]
    subprocess.run([*request, *extensions, "-out", fresh[0], "-keyout", fresh[1]], check=True, capture_output=True)
    fresh[1].rename(directory / "private.key")
    return fresh[0].rename(directory / "public.crt")


class SecureServer(Server):
    """A server that is asked by HTTPS."""

    @property
    def endpoint(self):
        return f"https://{self.host}"

    def health(self, kind):
        context = ssl._create_unverified_context()
        try:
            with urllib.request.urlopen(f"{self.endpoint}/minio/health/{kind}", timeout=5, context=context) as answer:
                return answer.status
        except urllib.error.HTTPError as error:
            return error.code
        except OSError:
            return None


def secure_client(server, verify, service="s3"):
    keys = {"aws_access_key_id": ACCESS_KEY, "aws_secret_access_key": SECRET_KEY}
    return boto3.client(service, endpoint_url=server.endpoint, region_name=REGION, verify=verify, **keys)


def shown(server, name=None):
    """The certificate that the server shows to a client that asks for `name`."""
    context = ssl._create_unverified_context()
    with socket.create_connection(server.address, timeout=10) as plain, context.wrap_socket(plain, server_hostname=name) as client:
        return ssl.DER_cert_to_PEM_cert(client.getpeercert(binary_form=True))
