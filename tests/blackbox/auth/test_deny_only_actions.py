"""S3 requests obey a Deny of the KMS and replication actions, although they need no Allow of them."""

import json

import pytest

from support.admin_api import deny
from support.encryption import key_file
from support.identities import Identity
from support.minio_policies.store import Store
from support.operators import Signer, allow, outcome, policy
from support.signed import send
from support.stonecrop import REGION, Server
from support.tables import filled, reads_and_writes

KEY, OBJECTS = "arn:aws:kms:*:*:key/testkey-1", "arn:aws:s3:::vault/*"
SSE = {"x-amz-server-side-encryption": "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id": "alias/testkey-1"}
REPLICA = {"x-minio-source-mtime": "2020-01-01T00:00:00Z", "x-minio-source-replication-request": "true", "x-amz-tagging": "a=b"}
READING = {"get", "attributes", "copy from", "rewrap from", "replicate", "load", "commit"}
WRITING = {"put", "default", "copy to", "upload", "part", "append", "annotate", "rewrap to", "commit"}


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    directory = tmp_path_factory.mktemp("keys")
    root = Signer(Server(directory, disks=1, flags=["--key-file", str(key_file(directory))]).start())
    root.s3, root.desk = root.client("s3"), root.new_user()
    root.who = Identity(root.server, *root.desk.keys)
    for bucket in ("vault", "lake"):
        root.s3.create_bucket(Bucket=bucket)
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "testkey-1"}}
    root.s3.put_bucket_encryption(Bucket="lake", ServerSideEncryptionConfiguration={"Rules": [rule]})
    filled(root.server, "lake")
    yield root
    root.server.stop()


def rewrap(name):
    return f"<ObjectEncryption><SSE-KMS><KMSKeyArn>{name}</KMSKeyArn></SSE-KMS></ObjectEncryption>".encode()


def refused(root, who):
    for key, name in [("secret", "testkey-1"), ("other", "testkey-2")]:
        root.s3.put_object(Bucket="vault", Key=key, Body=b"x", ServerSideEncryption="aws:kms", SSEKMSKeyId=name)
    upload = root.s3.create_multipart_upload(Bucket="lake", Key="large")["UploadId"]
    requests = {
        "get": ("GET", "/vault/secret"),
        "head": ("HEAD", "/vault/secret"),
        "attributes": ("GET", "/vault/secret?attributes=", b"", {"x-amz-object-attributes": "ETag"}),
        "copy from": ("PUT", "/vault/new", b"", {"x-amz-copy-source": "vault/secret"}),
        "copy to": ("PUT", "/vault/new", b"", {"x-amz-copy-source": "vault/other"} | SSE),
        "put": ("PUT", "/vault/new", b"x", SSE),
        "default": ("PUT", "/lake/new", b"x"),
        "upload": ("POST", "/vault/new?uploads=", b"", SSE),
        "part": ("PUT", f"/lake/large?partNumber=1&uploadId={upload}", b"x"),
        "append": ("PUT", "/vault/secret", b"x", {"x-amz-write-offset-bytes": "1"}),
        "annotate": ("PUT", "/vault/secret?annotation=&annotationName=note", b"x"),
        "rewrap from": ("PUT", "/vault/secret?encryption=", rewrap("testkey-2")),
        "rewrap to": ("PUT", "/vault/other?encryption=", rewrap("testkey-1")),
        "replica": ("PUT", "/vault/replica", b"x", REPLICA),
        "replicate": ("POST", "/vault?site=missing&stonecrop-replication="),
        "pause": ("POST", "/vault?pause=&site=missing&stonecrop-replication="),
    }
    statuses = {name: send(root.server, *request, who=who).status for name, request in requests.items()}
    statuses["load"], statuses["commit"] = reads_and_writes(root.server, "lake", who)
    assert {name for name, status in statuses.items() if status not in (200, 403)} <= {"replicate", "pause"}, statuses
    return {name for name, status in statuses.items() if status == 403}


NEEDED = [
    *("s3:GetObject", "s3:GetObjectVersion", "s3:*Attributes", "s3:*Tagging", "s3:*Annotation", "s3:List*", "s3:Put*", "s3:Update*"),
    *("s3:ReplicateObject", "s3tables:*", "stonecrop:*"),
]
CONTEXT = "kms:EncryptionContext:aws:s3:arn"
CASES = [
    (deny("kms:*"), READING | WRITING),
    (deny("kms:Decrypt", KEY), READING),
    (deny("kms:GenerateDataKey*", KEY), WRITING),
    (deny("kms:ReEncryptFrom", KEY), {"rewrap from"}),
    (deny("kms:*", Condition={"StringNotEquals": {"kms:ViaService": f"s3.{REGION}.amazonaws.com"}}), set()),
    (deny("kms:*", Condition={"StringNotLike": {CONTEXT: ["arn:aws:s3:::vault/*", "arn:aws:s3:::lake/*"]}}), {"replicate"}),
    (
        deny("kms:Decrypt", Condition={"StringEquals": {CONTEXT: "arn:aws:s3:::vault/secret"}}),
        {"get", "attributes", "copy from", "rewrap from", "replicate"},
    ),
    ({"Effect": "Deny", "NotAction": NEEDED, "Resource": "*"}, set()),
    ({"Effect": "Deny", "Action": "*", "Resource": KEY}, set()),
    (deny("s3:ReplicateTags", OBJECTS), {"replica"}),
    (deny("s3:GetObjectVersionForReplication", OBJECTS), {"replicate"}),
    (deny("s3:InitiateReplication", OBJECTS), {"replicate"}),
    (deny("s3:PauseReplication"), {"pause"}),
]


@pytest.mark.parametrize(("denial", "expected"), CASES)
def test_a_deny_refuses_exactly_the_requests_with_its_effect(root, denial, expected):
    root.grant(root.desk, allow(*NEEDED), denial)
    assert refused(root, root.who) == expected


def test_a_minio_policy_denies_a_forced_removal_but_not_the_use_of_a_key(root):
    user, iam = root.new_user(allow("*")), root.client("iam")
    document = policy({"Effect": "Deny", "Action": ["kms:*"]}, deny("s3:ForceDeleteBucket", "arn:aws:s3:::*"))
    assert Store(root.server.host).accepts_policy("careful", json.loads(document))
    iam.attach_user_policy(UserName=user.user, PolicyArn=iam.list_policies(Scope="Local")["Policies"][0]["Arn"])
    assert outcome(user.client("s3").put_object, Bucket="lake", Key="new") == "served"
    root.s3.create_bucket(Bucket="kept")
    assert send(root.server, "POST", "/kept?stonecrop-remove=", who=Identity(root.server, *user.keys)).status == 403
