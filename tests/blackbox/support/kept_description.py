"""All that a store answers about what it holds, so that two releases can be compared: see scripts/compatibility/keep-release."""

import hashlib
import json

import boto3
from botocore import UNSIGNED
from botocore.config import Config
from botocore.exceptions import ClientError

from support.encryption import customer
from support.identities import Identity, admin
from support.stonecrop import ACCESS_KEY, REGION, SECRET_KEY

OF_BUCKETS = [
    "get_bucket_abac", "get_bucket_accelerate_configuration", "get_bucket_acl", "get_bucket_cors", "get_bucket_encryption",
    "get_bucket_lifecycle_configuration", "get_bucket_location", "get_bucket_logging", "get_bucket_ownership_controls", "get_bucket_policy",
    "get_bucket_policy_status", "get_bucket_request_payment", "get_bucket_tagging", "get_bucket_versioning", "get_bucket_website",
    "get_object_lock_configuration", "get_public_access_block", "list_multipart_uploads",
]
OF_VERSIONS = ["get_object_acl", "get_object_legal_hold", "get_object_retention", "get_object_tagging", "list_object_annotations"]
ATTRIBUTES = ["ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize"]
# Answers that differ each time.
FLEETING = {"ResponseMetadata", "RoleLastUsed", "PasswordLastUsed"}
# Below it a lifecycle rule is about to end everything; see `kept_contents`.
ENDING = "due/"


def told(call, **arguments):
    """What a call answers, in plain values; the code of a refusal."""
    try:
        answer = call(**arguments)
    except ClientError as error:
        return {"refused": error.response["Error"]["Code"]}
    return {name: digest(value) if hasattr(value, "read") else value for name, value in answer.items() if name not in FLEETING}


def digest(stream):
    return hashlib.sha256(stream.read()).hexdigest()


def describe(server, keys):
    """Everything that the root user is told, and whom of `keys` (names, access and secret keys) the store lets read what."""
    root = Identity(server, ACCESS_KEY, SECRET_KEY)
    buckets = {entry["Name"]: describe_bucket(server, root.s3, entry) for entry in root.s3.list_buckets()["Buckets"]}
    guarded = [name for name in buckets if name.endswith("guarded")]
    described = {
        "buckets": buckets, "identities": describe_identities(root.iam), "accounts": json.loads(admin(server, "account", "list", "--json").stdout),
        "access": {who: {"owns": owned(s3), **{name: readable(s3, name) for name in guarded}} for who, s3 in readers(server, keys).items()},
    }
    return json.loads(json.dumps(described, default=str))


def describe_bucket(server, s3, entry):
    name = entry["Name"]
    described = {"entry": entry, **{question: told(getattr(s3, question), Bucket=name) for question in OF_BUCKETS}}
    uploads = [upload for upload in described["list_multipart_uploads"].pop("Uploads", []) if not upload["Key"].startswith(ENDING)]
    if name.endswith("-logs"):
        # Lines about requests arrive there at any time.
        return described
    if not name.endswith("-rules"):
        described["quota"] = json.loads(admin(server, "bucket", "quota", name, "--json").stdout)
        described["quota"].pop("incomplete_uploads", None)  # The descriptions of earlier releases lack it.
    described["uploads"] = uploads
    described["parts"] = {upload["Key"]: told(s3.list_parts, Bucket=name, Key=upload["Key"], UploadId=upload["UploadId"]) for upload in uploads}
    pages = list(s3.get_paginator("list_object_versions").paginate(Bucket=name, PaginationConfig={"PageSize": 100}))
    described["markers"] = [marker for page in pages for marker in page.get("DeleteMarkers", [])]
    versions = [version for page in pages for version in page.get("Versions", []) if not version["Key"].startswith(ENDING)]
    described["versions"] = [{"entry": version, **describe_version(s3, name, version)} for version in versions]
    if "-past" in name:
        snapshots = [snapshot["Name"] for snapshot in s3.list_buckets(Prefix=f"{name}--at-")["Buckets"]]
        described["snapshots"] = {
            snapshot: [describe_version(s3, snapshot, version) for version in s3.list_object_versions(Bucket=snapshot)["Versions"]]
            for snapshot in snapshots
        }
    return described


def describe_version(s3, bucket, version):
    named = {"Bucket": bucket, "Key": version["Key"], "VersionId": version["VersionId"]}
    opened = customer(7) if version["Key"] == "customer" else {}
    described = {"get_object": told(s3.get_object, **named, **opened, ChecksumMode="ENABLED")}
    if version["Key"].startswith("many/"):
        return described
    described |= {question: told(getattr(s3, question), **named) for question in OF_VERSIONS}
    described["get_object_attributes"] = told(s3.get_object_attributes, **named, **opened, ObjectAttributes=ATTRIBUTES)
    annotations = described["list_object_annotations"].get("Annotations", [])
    names = [annotation["AnnotationName"] for annotation in annotations]
    described["annotations"] = {name: told(s3.get_object_annotation, **named, AnnotationName=name) for name in names}
    return described


def describe_identities(iam):
    """All users, groups, roles, policies and providers, each with what belongs to it."""
    users, groups, roles, policies = (
        iam.get_paginator(f"list_{kind}").paginate(**scope).build_full_result()[kind.title()]
        for kind, scope in {"users": {}, "groups": {}, "roles": {}, "policies": {"Scope": "Local"}}.items()
    )
    described = {}
    for kind, entries in {"user": users, "group": groups, "role": roles}.items():
        for entry in entries:
            name = entry[f"{kind.title()}Name"]
            described[f"{kind} {name}"] = describe_identity(iam, kind, {f"{kind.title()}Name": name})
    for entry in policies:
        arn = entry["Arn"]
        versions = iam.list_policy_versions(PolicyArn=arn)["Versions"]
        documents = [told(iam.get_policy_version, PolicyArn=arn, VersionId=version["VersionId"]) for version in versions]
        described[arn] = {"policy": told(iam.get_policy, PolicyArn=arn), "versions": documents}
    for entry in iam.list_open_id_connect_providers()["OpenIDConnectProviderList"]:
        described[entry["Arn"]] = told(iam.get_open_id_connect_provider, OpenIDConnectProviderArn=entry["Arn"])
    return described


def describe_identity(iam, kind, named):
    described = told(getattr(iam, f"get_{kind}"), **named)
    inline = getattr(iam, f"list_{kind}_policies")(**named)["PolicyNames"]
    described["inline"] = [told(getattr(iam, f"get_{kind}_policy"), **named, PolicyName=policy) for policy in inline]
    described["attached"] = told(getattr(iam, f"list_attached_{kind}_policies"), **named)
    if kind == "user":
        described |= {"groups": told(iam.list_groups_for_user, **named), "keys": told(iam.list_access_keys, **named)}
    return described


def readers(server, keys):
    """Clients of all who have keys, of the roles that they may take, and of somebody without a signature."""
    root = Identity(server, ACCESS_KEY, SECRET_KEY)
    found = {who: Identity(server, *pair) for who, pair in keys.items()}
    for role in root.iam.list_roles()["Roles"]:
        [trusted] = [statement["Principal"]["AWS"] for statement in role["AssumeRolePolicyDocument"]["Statement"]]
        who = trusted.rsplit("/", 1)[1]
        taken = found[who].sts.assume_role(RoleArn=role["Arn"], RoleSessionName="kept")
        found[role["RoleName"]] = found[who].session(taken["Credentials"])
    nobody = boto3.client("s3", endpoint_url=server.endpoint, region_name=REGION, config=Config(signature_version=UNSIGNED))
    return {who: identity.s3 for who, identity in found.items()} | {"nobody": nobody}


def owned(s3):
    """The buckets that somebody is shown, by name."""
    answer = told(s3.list_buckets)
    return {entry["Name"]: entry for entry in answer["Buckets"]} if "Buckets" in answer else answer


def readable(s3, bucket):
    """What each object of the guarded bucket says to somebody who reads it."""
    keys = ["open", *(f"no/{why}" for why in ("user", "group", "managed", "role", "bucket", "boundary"))]
    return {key: told(s3.get_object, Bucket=bucket, Key=key).get("refused", "read") for key in keys}


def differences(expected, found, place=""):
    """Where `found` lacks something of `expected`, in words. Later releases may tell more."""
    if isinstance(expected, dict) and isinstance(found, dict):
        return [line for name, value in expected.items() for line in differences(value, found.get(name), f"{place}/{name}")]
    if isinstance(expected, list) and isinstance(found, list) and len(expected) == len(found):
        return [line for number, pair in enumerate(zip(expected, found)) for line in differences(*pair, f"{place}/{number}")]
    return [] if expected == found else [f"{place}: {str(found)[:200]} instead of {str(expected)[:200]}"]
