"""Sends signed requests that boto3 has no operation for."""

import http.client
from collections.abc import Mapping
from typing import Any
from urllib.parse import urlsplit

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from support.stonecrop import ACCESS_KEY, REGION, SECRET_KEY


class OrderOfMinio(S3SigV4Auth):
    """Signs the values of a repeated parameter in their given order, as minio-go does."""

    def canonical_query_string(self, request: AWSRequest) -> str:
        pairs = [pair.partition("=") for pair in urlsplit(request.url).query.split("&") if pair]
        return "&".join(f"{name}={value}" for name, _, value in sorted(pairs, key=lambda pair: pair[0]))


def send(
    server: Any,
    method: str,
    path: str,
    body: bytes = b"",
    headers: Mapping[str, str] | None = None,
    who: Any = None,
    region: str = REGION,
    signer: type[S3SigV4Auth] = S3SigV4Auth,
    sent_body: bytes | None = None,
) -> http.client.HTTPResponse:
    """Returns the open response. `who` signs in place of root, and `sent_body` replaces the body after the signing."""
    request = AWSRequest(method, server.endpoint + path, data=body, headers=dict(headers or {}))
    credentials = Credentials(who.access_key, who.secret_key, who.token) if who else Credentials(ACCESS_KEY, SECRET_KEY)
    signer(credentials, "s3", region).add_auth(request)
    connection = http.client.HTTPConnection(urlsplit(server.endpoint).netloc, timeout=60)
    connection.request(method, path, body if sent_body is None else sent_body, dict(request.headers) | {"Connection": "close"})
    return connection.getresponse()
