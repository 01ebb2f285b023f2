"""An OpenID Connect issuer, and requests to STS."""

import base64
import json
import re
import time
import urllib.parse

import boto3
import botocore
import botocore.config
import rsa
import urllib3

from support.http_mock import Handler, Mock
from support.keys import rsa_keys
from support.stonecrop import REGION


def encode(data):
    data = data if isinstance(data, bytes) else json.dumps(data).encode()
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def number(value):
    return encode(value.to_bytes((value.bit_length() + 7) // 8, "big"))


class Issuer:
    """Answers discovery and keys, and signs tokens."""

    def __init__(self, tls=None):
        self.public, self.private = rsa_keys(2048)
        self.key_id, self.asked, self.pretends = "first", 0, None
        issuer = self

        class Documents(Handler):
            def do_GET(self):
                issuer.asked += 1
                documents = {
                    "/realm/.well-known/openid-configuration": {"issuer": issuer.pretends or issuer.url, "jwks_uri": issuer.url + "/keys"},
                    "/realm/keys": {"keys": [issuer.key()]},
                }
                found = documents.get(self.path)
                if found is None:
                    self.reply(302, headers={"Location": issuer.url + "/keys"})
                else:
                    self.reply(200, json.dumps(found).encode())

        self.server = Mock(Documents, tls)
        self.host, self.url = f"{self.server.host}/realm", f"{self.server.url}/realm"

    def key(self):
        return {"kty": "RSA", "use": "sig", "alg": "RS256", "kid": self.key_id, "n": number(self.public.n), "e": number(self.public.e)}

    def token(self, header=None, private=None, digest="SHA-256", **claims):
        now = int(time.time())
        claims = {"iss": self.url, "aud": "app", "sub": "ann", "iat": now, "exp": now + 300, **claims}
        claims = {name: value for name, value in claims.items() if value is not None}
        signed = f"{encode(header or {'alg': 'RS256', 'kid': self.key_id})}.{encode(claims)}"
        return f"{signed}.{encode(rsa.sign(signed.encode(), private or self.private, digest))}"


def assume(root, role, token, **more):
    sts = boto3.client("sts", endpoint_url=root.server.endpoint, region_name=REGION, config=botocore.config.Config(signature_version=botocore.UNSIGNED))
    return sts.assume_role_with_web_identity(RoleArn=role, RoleSessionName="session", WebIdentityToken=token, **more)


HTTP = urllib3.PoolManager(retries=False)


def sts(server, action, headers=None, **parameters):
    """The keys, or the code of the refusal. The parameters are in the query, as MinIO's SDK for Python sends them."""
    query = urllib.parse.urlencode({"Action": action, "Version": "2011-06-15"} | parameters)
    answer = HTTP.request("POST", f"{server.endpoint}/?{query}", headers=headers).data.decode()
    return re.findall("<(?:Code|AccessKeyId|SecretAccessKey|SessionToken)>(.*?)<", answer)
