"""Signs and sends requests that boto3 has no operation for."""

import functools
import http.client
from collections.abc import Callable, Mapping, Sequence
from typing import Any
from urllib.parse import urlsplit

from botocore.auth import S3SigV4Auth, S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from support.stonecrop import ACCESS_KEY, REGION, SECRET_KEY

ROOT_KEYS = ACCESS_KEY, SECRET_KEY


class OrderOfMinio(S3SigV4Auth):
    """Signs the values of a repeated parameter in their given order, as minio-go does."""

    def canonical_query_string(self, request: AWSRequest) -> str:
        pairs = [pair.partition("=") for pair in urlsplit(request.url).query.split("&") if pair]
        return "&".join(f"{name}={value}" for name, _, value in sorted(pairs, key=lambda pair: pair[0]))


def sign(
    method: str,
    url: str,
    body: bytes | str | None = None,
    headers: Mapping[str, str] | None = None,
    keys: Sequence[str | None] = ROOT_KEYS,
    service: str = "s3",
    region: str = REGION,
    signer: Callable[..., Any] = S3SigV4Auth,
    context: Mapping[str, object] | None = None,
) -> AWSRequest:
    """Returns the signed request. `keys` may end with a session token, and `context` holds the options of botocore's signer."""
    request = AWSRequest(method, url, data=body, headers=dict(headers or {}))
    request.context.update(context or {})
    signer(Credentials(*keys), service, region).add_auth(request)
    return request


def presign(method: str, url: str, keys: Sequence[str | None] = ROOT_KEYS, expires: int = 3600) -> str:
    return sign(method, url, keys=keys, signer=functools.partial(S3SigV4QueryAuth, expires=expires)).url


def keys_of(who: Any) -> tuple[str, str, str | None]:
    return who.access_key, who.secret_key, who.token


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
    request = sign(method, server.endpoint + path, body, headers, keys_of(who) if who else ROOT_KEYS, region=region, signer=signer)
    connection = http.client.HTTPConnection(urlsplit(server.endpoint).netloc, timeout=60)
    connection.request(method, path, body if sent_body is None else sent_body, dict(request.headers) | {"Connection": "close"})
    return connection.getresponse()
