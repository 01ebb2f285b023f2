"""S3 requests that are written to a socket, and a sample request of every operation."""

import datetime
import http.client
import xml.etree.ElementTree

import botocore.session
from botocore.auth import S3SigV4Auth

from support.signed import sign
from support.stonecrop import ACCESS_KEY, REGION, SECRET_KEY


def signed(server, method, path, body=b"", headers=None, key=ACCESS_KEY, secret=SECRET_KEY, region=REGION, payload=None):
    """Headers of a correctly signed request, to be broken by the caller."""

    class Signer(S3SigV4Auth):
        def payload(self, request):
            return payload or super().payload(request)

    headers = (headers or {}) | {"Host": server.host}
    request = sign(method, f"{server.endpoint}{path}", body, headers, (key, secret), region=region, signer=Signer)
    return dict(request.headers.items())


def send(server, method, path, body=b"", headers=None):
    connection = http.client.HTTPConnection(server.host, timeout=60)
    connection.request(method, path, body=body, headers=headers or {})
    answer = connection.getresponse()
    content = answer.read()
    return answer.status, error_code(content), answer, content


def error_code(content):
    try:
        return xml.etree.ElementTree.fromstring(content).findtext("Code")
    except xml.etree.ElementTree.ParseError:
        return None


def ask(server, method, path, body=b"", **options):
    return send(server, method, path, body, signed(server, method, path, body, **options))


def sample(shape, name=""):
    """Something of a shape of botocore's model."""
    if shape.type_name == "structure":
        if getattr(shape, "eventstream", False):
            return {}
        members = shape.required_members or list(shape.members)[:1]
        return {member: sample(shape.members[member], member) for member in members}
    if shape.type_name == "list":
        return [sample(shape.member)]
    if shape.type_name == "map":
        return {"key": sample(shape.value)}
    if shape.type_name in ("integer", "long"):
        return 1
    if shape.type_name in ("float", "double"):
        return 1.0
    if shape.type_name == "boolean":
        return True
    if shape.type_name == "timestamp":
        return datetime.datetime(2030, 1, 1)
    if shape.type_name == "blob":
        return b"forged"
    if getattr(shape, "enum", None):
        return shape.enum[0]
    return "forged"


def every_operation(bucket, upload):
    model = botocore.session.get_session().get_service_model("s3")
    for name in model.operation_names:
        shape = model.operation_model(name).input_shape
        arguments = sample(shape) if shape and shape.required_members else {}
        # A body that says something, so that it is not refused for saying nothing.
        payload = shape and shape.serialization.get("payload")
        if payload:
            arguments.setdefault(payload, sample(shape.members[payload]))
        known = {"Bucket": bucket, "Key": "secret", "UploadId": upload, "CopySource": f"{bucket}/secret", "RenameSource": f"/{bucket}/secret", "VersionId": "null"}
        arguments |= {argument: value for argument, value in known.items() if shape and argument in shape.members and argument in arguments}
        yield name, arguments


def next_status(file):
    line = file.readline()
    http.client.parse_headers(file)
    return int(line.split()[1])
