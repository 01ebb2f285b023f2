"""A minimal client for both stores. An SDK would take more time than the servers, and adds headers that policies can test."""

import base64
import hashlib
import hmac
import http.client
import json
import re
import time
from dataclasses import replace
from typing import NamedTuple
from urllib.parse import quote, urlencode

from support.stonecrop import ACCESS_KEY, SECRET_KEY

from .calls import FOLDERS, OBJECTS, VERSION, Call
from .policies import Json

ALLOWED, DENIED = "+", "-"
# Errors that both stores return only after authorization.
AFTER_AUTHORIZATION = re.compile("NoSuchObjectLockConfiguration|MalformedPolicy|BucketNotEmpty|BucketAlreadyOwnedByYou|NotImplemented")


class Keys(NamedTuple):
    access: str
    secret: str
    token: str = ""


class Response(NamedTuple):
    status: int
    version: str
    text: str


ROOT = Keys(ACCESS_KEY, SECRET_KEY)


def encode(query: dict[str, str]) -> str:
    return urlencode(sorted(query.items()), quote_via=quote)


def sign(call: Call, keys: Keys, payload: str) -> None:
    """Adds a Signature Version 4 to `call`."""
    now, algorithm = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), "AWS4-HMAC-SHA256"
    scope = f"{now[:8]}/us-east-1/{'sts' if (call.method, call.path) == ('POST', '') else 's3'}/aws4_request"
    common = {"X-Amz-Date": now} | ({"X-Amz-Security-Token": keys.token} if keys.token else {})
    if not call.is_presigned:
        call.headers |= {name.lower(): value for name, value in common.items()} | {"x-amz-content-sha256": payload}
    names, credential = ";".join(sorted(call.headers)), f"{keys.access}/{scope}"
    if call.is_presigned:
        call.query |= common | {"X-Amz-Algorithm": algorithm, "X-Amz-Credential": credential}
        call.query |= {"X-Amz-Expires": "600", "X-Amz-SignedHeaders": names}
        payload = "UNSIGNED-PAYLOAD"
    headers = "".join(f"{name}:{value}\n" for name, value in sorted(call.headers.items()))
    canonical = "\n".join([call.method, quote(f"/{call.path}"), encode(call.query), headers, names, payload])
    key = f"AWS4{keys.secret}".encode()
    for part in [*scope.split("/"), "\n".join([algorithm, now, scope, hashlib.sha256(canonical.encode()).hexdigest()])]:
        key = hmac.digest(key, part.encode(), "sha256")
    if call.is_presigned:
        call.query["X-Amz-Signature"] = key.hex()
    else:
        call.headers["authorization"] = f"{algorithm} Credential={credential}, SignedHeaders={names}, Signature={key.hex()}"


class Store:
    def __init__(self, host: str) -> None:
        self.host = host
        self.versions: dict[str, str] = {}

    def send(self, call: Call, keys: Keys | None = ROOT) -> Response:
        body = call.body.encode() if isinstance(call.body, str) else call.body
        query = {name: self.versions[call.path] if value == VERSION else value for name, value in call.query.items()}
        digest = {"content-md5": base64.b64encode(hashlib.md5(body).digest()).decode()} if body else {}
        call = replace(call, query=query, headers=call.headers | digest | {"host": self.host})
        if keys:
            sign(call, keys, hashlib.sha256(body).hexdigest())
        connection = http.client.HTTPConnection(self.host, timeout=120)
        try:
            connection.request(call.method, f"/{quote(call.path)}?{encode(call.query)}".rstrip("?"), body or None, call.headers)
            response = connection.getresponse()
            return Response(response.status, response.getheader("x-amz-version-id", ""), response.read().decode())
        finally:
            connection.close()

    def require(self, call: Call, keys: Keys = ROOT) -> Response:
        response = self.send(call, keys)
        assert response.status < 300, (call.path, response)
        return response

    def fill(self, bucket: str) -> None:
        self.require(Call("PUT", bucket, headers={"x-amz-bucket-object-lock-enabled": "true"}))
        for folder in FOLDERS:
            for name, tags in OBJECTS.items():
                path = f"{bucket}/{folder}{name}"
                self.versions[path] = self.require(Call("PUT", path, {}, {"x-amz-tagging": tags} if tags else {}, "text")).version

    def accepts_policy(self, name: str, policy: Json) -> bool:
        return self.send(Call("PUT", "minio/admin/v3/add-canned-policy", {"name": name}, body=json.dumps(policy))).status == 200

    def assume_role(self, keys: Keys, policy: Json | None) -> Keys:
        form = {"Action": "AssumeRole", "Version": "2011-06-15"} | ({"Policy": json.dumps(policy)} if policy else {})
        text = self.require(Call("POST", "", {}, {"content-type": "application/x-www-form-urlencoded"}, encode(form)), keys).text
        return Keys(*(re.findall(f"<{name}>(.*?)<", text)[0] for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")))

    def decide(self, call: Call, keys: Keys | None) -> str:
        """Returns ALLOWED, DENIED or an unexpected error. The decision about ListBuckets is a digest of the visible buckets."""
        status, _, text = self.send(call, keys)
        if re.search("<Code>(AccessDenied|InvalidAccessKeyId|XMinioAccessKeyDisabled)<", text) or (status, text) == (403, ""):
            return DENIED
        if not (status < 300 or status == 404 or AFTER_AUTHORIZATION.search(text)):
            return f"{status}{''.join(re.findall('<Code>(.*?)<', text))}"
        return ALLOWED if call.path else hashlib.sha256(str(re.findall("<Name>(.*?)<", text)).encode()).hexdigest()[:4]
