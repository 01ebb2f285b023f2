"""MinIO's admin protocol, through minio-py."""

import json
import time

import pytest
from minio import MinioAdmin
from minio.credentials import StaticProvider
from minio.crypto import encrypt
from minio.error import MinioAdminException

from support.errors import code
from support.identities import Identity, allow, policy
from support.signed import send
from support.stonecrop import ACCESS_KEY, SECRET_KEY

SECRET = "secret-of-a-user"
EVERYWHERE = "arn:aws:s3:::*"
READING = json.loads(policy(allow("s3:GetObject", EVERYWHERE)))


def admin_of(server, access_key=ACCESS_KEY, secret_key=SECRET, **options):
    credentials = StaticProvider(access_key, SECRET_KEY if access_key == ACCESS_KEY else secret_key)
    return MinioAdmin(endpoint=server.host, credentials=credentials, secure=False, **options)


def refusal(call, *arguments, **options):
    with pytest.raises(MinioAdminException) as raised:
        call(*arguments, **options)
    return json.loads(raised.value._body)["Code"]


def rights(server, key, bucket, secret=SECRET):
    s3 = Identity(server, key, secret).s3
    return "".join(letter for letter, call in [("r", s3.get_object), ("w", s3.put_object)] if code(call, Bucket=bucket, Key="a") is None)


def raw(server, method, route, document=None, who=None):
    body = b"" if document is None else encrypt(json.dumps(document).encode(), who.secret_key if who else SECRET_KEY)
    return send(server, method, f"/minio/admin/v4/{route}", body, who=who, region="")


def add_key(server, user, key, who=None, **more):
    return raw(server, "PUT", "add-service-account", {"targetUser": user, "accessKey": key, "secretKey": SECRET, **more}, who).status


def after(seconds):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + seconds))
