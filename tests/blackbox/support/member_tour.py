"""Requests that together have answers with everything that answers can have."""

import base64
import datetime
import hashlib
import json

import botocore
from botocore.exceptions import ClientError

from support.checksums import ALGORITHMS, value_of
from support.member_world import BODIES, EVERYBODY, LATER, MIB, UNSENDABLE
from support.members import Table, model
from support.stonecrop import admin

KMS = {"ServerSideEncryption": "aws:kms", "SSEKMSEncryptionContext": base64.b64encode(b'{"a":"b"}').decode(), "BucketKeyEnabled": True}
CUSTOMER_KEY = base64.b64encode(bytes(32)).decode()
CUSTOMER = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": CUSTOMER_KEY, "SSECustomerKeyMD5": base64.b64encode(hashlib.md5(bytes(32)).digest()).decode()}
RULES = {
    "Rules": [
        {"ID": "days", "Status": "Enabled", "Filter": {"Prefix": ""}, "Expiration": {"Days": 3}, "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 2}},
        {"ID": "date", "Status": "Enabled", "Filter": {"Tag": {"Key": "a", "Value": "b"}}, "Expiration": {"Date": datetime.datetime(2090, 1, 1)}},
        {"ID": "markers", "Status": "Enabled", "Prefix": "m", "Expiration": {"ExpiredObjectDeleteMarker": True}},
        {"ID": "above", "Status": "Enabled", "Filter": {"ObjectSizeGreaterThan": 5}, "Expiration": {"Days": 9}},
        {"ID": "below", "Status": "Enabled", "Filter": {"ObjectSizeLessThan": 5}, "Expiration": {"Days": 9}},
        *BODIES["PutBucketLifecycleConfiguration"]()["Rules"],
    ]
}


def summed(algorithm, content):
    """A checksum of some bytes, as an argument."""
    return {f"Checksum{algorithm}": value_of(algorithm, content)}


def tour(world):
    everything_once(world)
    configurations(world)
    inventories(world)
    objects(world)
    uploads(world)
    listings(world)
    archives(world)
    others(world)


def everything_once(world):
    table = Table.read("s3")
    for name in model("s3").operation_names:
        if table.operation(name).verb == "answered" and hasattr(world.s3, botocore.xform_name(name)):
            world.try_out(name, world.good(name))


def configurations(world):
    """Each configuration as it was set, on a bucket of its own."""
    for operation in BODIES:
        if "Bucket" in operation or operation == "PutPublicAccessBlock":
            arguments = world.good(operation)
            try:
                world.call(operation, **arguments)
                world.call(operation.replace("Put", "Get", 1), Bucket=arguments["Bucket"])
            except (ClientError, *UNSENDABLE):
                pass  # What does not work, the other tests tell.
    s3, bucket = world.s3, world.new_bucket()
    s3.get_bucket_policy_status(Bucket=bucket)
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration=RULES)
    s3.get_bucket_lifecycle_configuration(Bucket=bucket)
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration={"RedirectAllRequestsTo": {"HostName": "h", "Protocol": "https"}})
    s3.get_bucket_website(Bucket=bucket)
    redirect = {"Redirect": {"ReplaceKeyPrefixWith": "x"}}
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration={"IndexDocument": {"Suffix": "i"}, "RoutingRules": [redirect]})
    s3.get_bucket_website(Bucket=bucket)
    s3.put_bucket_logging(Bucket=bucket, BucketLoggingStatus={"LoggingEnabled": {"TargetBucket": world.logs(), "TargetPrefix": "", "TargetObjectKeyFormat": {"SimplePrefix": {}}}})
    s3.get_bucket_logging(Bucket=bucket)
    lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Years": 1}}}
    locked = world.new_bucket(ObjectLockEnabledForBucket=True)
    s3.put_object_lock_configuration(Bucket=locked, ObjectLockConfiguration=lock)
    s3.get_object_lock_configuration(Bucket=locked)
    s3.get_bucket_location(Bucket=world.new_bucket(CreateBucketConfiguration={"LocationConstraint": "us-east-1"}))


def inventories(world):
    """More than a page of them."""
    s3, bucket, inventory = world.s3, world.new_bucket(), BODIES["PutBucketInventoryConfiguration"]()
    inventory["Destination"]["S3BucketDestination"]["Encryption"] = {"SSES3": {}}
    names = [f"{number:03}" for number in range(101)]
    for name in names:
        s3.put_bucket_inventory_configuration(Bucket=bucket, Id=name, InventoryConfiguration=inventory | {"Id": name})
    first = s3.list_bucket_inventory_configurations(Bucket=bucket)
    second = s3.list_bucket_inventory_configurations(Bucket=bucket, ContinuationToken=first["NextContinuationToken"])
    assert [found["Id"] for page in (first, second) for found in page["InventoryConfigurationList"]] == names


def objects(world):
    """Objects with all that objects can have."""
    s3, bucket = world.s3, world.new_bucket(ObjectLockEnabledForBucket=True)
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration=RULES)
    named = {"Bucket": bucket, "Key": "key"}
    for algorithm in ALGORITHMS:
        s3.put_object(**named, Body=b"content", **summed(algorithm, b"content"))
        for look in (s3.get_object, s3.head_object):
            look(**named, ChecksumMode="ENABLED")
        s3.get_object_attributes(**named, ObjectAttributes=["Checksum", "ETag", "ObjectSize", "StorageClass"])
        s3.put_object_annotation(**named, AnnotationName="note", AnnotationPayload=b"text", **summed(algorithm, b"text"))
        s3.get_object_annotation(**named, AnnotationName="note", ChecksumMode="ENABLED")
        s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/key", ChecksumAlgorithm=algorithm)
    s3.list_object_annotations(**named, AnnotationPrefix="n")
    s3.put_object_annotation(**named, AnnotationName="other", AnnotationPayload=b"text")
    token = s3.list_object_annotations(**named, MaxAnnotationResults=1)["NextContinuationToken"]
    s3.list_object_annotations(**named, ContinuationToken=token)
    s3.delete_object_annotation(**named, AnnotationName="other")
    s3.put_object(
        **named, Body=b"content", CacheControl="a", ContentDisposition="b", ContentEncoding="c", ContentLanguage="d", Expires=LATER, WebsiteRedirectLocation="/e",
        Metadata={"a": "b"}, StorageClass="STANDARD_IA", Tagging="a=b", ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=LATER, ObjectLockLegalHoldStatus="ON", **KMS,
    )  # fmt: skip
    for look in (s3.get_object, s3.head_object):
        look(**named, Range="bytes=0-1")
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/key", **KMS)
    s3.put_object(Bucket=bucket, Key="secret", Body=b"content", **CUSTOMER)
    for look in (s3.get_object, s3.head_object):
        look(Bucket=bucket, Key="secret", **CUSTOMER)
    source = {f"CopySource{name}": value for name, value in CUSTOMER.items()}
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/secret", **source, **CUSTOMER)
    s3.put_object_annotation(**named, AnnotationName="note", AnnotationPayload=b"text")
    s3.get_object_tagging(**named)
    s3.put_object_tagging(**named, Tagging={"TagSet": []})
    s3.delete_object_tagging(**named)
    s3.delete_object(Bucket=bucket, Key="copy")
    s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "copy"}]})
    version = s3.head_object(**named)["VersionId"]
    s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "key", "VersionId": version}, {"Key": "secret", "VersionId": "null"}]})
    grants = {"GrantRead": f"uri={EVERYBODY}", "GrantFullControl": f"id={world.owner}"}
    s3.put_object_acl(**named, **grants)
    s3.get_object_acl(**named)
    s3.put_bucket_acl(Bucket=bucket, **grants)
    s3.get_bucket_acl(Bucket=bucket)
    s3.put_object(Bucket=world.bucket, Key="grown", Body=b"a")
    s3.put_object(Bucket=world.bucket, Key="grown", Body=b"b", WriteOffsetBytes=1)


def uploads(world):
    s3, bucket = world.s3, world.new_bucket()
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration=RULES)
    s3.put_object(Bucket=bucket, Key="source", Body=b"a" * MIB * 5)
    for algorithm in ALGORITHMS:
        for more in [{}, {**KMS, "StorageClass": "STANDARD_IA"}, CUSTOMER] if algorithm == "CRC32" else [{}]:
            named = {"Bucket": bucket, "Key": f"parts-{algorithm}"}
            customer = more if more is CUSTOMER else {}
            upload = {**named, "UploadId": s3.create_multipart_upload(**named, ChecksumAlgorithm=algorithm, **more)["UploadId"], **customer}
            parts = [s3.upload_part_copy(**upload, PartNumber=1, CopySource=f"{bucket}/source")["CopyPartResult"]]
            parts.append(s3.upload_part(**upload, PartNumber=2, Body=b"part", **summed(algorithm, b"part")))
            s3.list_parts(**upload, MaxParts=1)
            s3.list_parts(**upload, PartNumberMarker=1)
            s3.list_multipart_uploads(Bucket=bucket)
            member = f"Checksum{algorithm}"
            listed = [{"PartNumber": number, "ETag": part["ETag"], member: part[member]} for number, part in enumerate(parts, 1)]
            s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": listed})
            if more is not CUSTOMER:
                s3.get_part(**upload, PartNumber=1, Range="bytes=0-1", ChecksumMode="ENABLED")
                s3.get_part(**upload, PartNumber=2, ChecksumMode="ENABLED")
            for look in (s3.get_object, s3.head_object):
                look(**named, PartNumber=1, ChecksumMode="ENABLED", **customer)
            s3.get_object_attributes(**named, ObjectAttributes=["ObjectParts", "Checksum"], MaxParts=1, **customer)
            s3.get_object_attributes(**named, ObjectAttributes=["ObjectParts"], PartNumberMarker=1, **customer)


def listings(world):
    """Pages of listings, and what follows them."""
    s3, bucket = world.s3, world.new_bucket()
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for key in ("a/1", "b", "b", "c", "d"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"content")
    s3.delete_object(Bucket=bucket, Key="d")
    more = {"Bucket": bucket, "Delimiter": "/", "EncodingType": "url"}
    s3.list_objects(**more, MaxKeys=1)
    s3.list_objects(**more, Marker="a")
    s3.list_objects(Bucket=bucket, Prefix="a")
    token = s3.list_objects_v2(**more, MaxKeys=1, StartAfter="a")["NextContinuationToken"]
    s3.list_objects_v2(**more, ContinuationToken=token, FetchOwner=True)
    s3.list_objects_v2(Bucket=bucket, Prefix="a")
    s3.list_object_versions(**more, Prefix="")
    s3.list_object_versions(Bucket=bucket, Prefix="b")
    page = s3.list_object_versions(Bucket=bucket, MaxKeys=2)
    s3.list_object_versions(Bucket=bucket, KeyMarker=page["NextKeyMarker"], VersionIdMarker=page["NextVersionIdMarker"])
    for key in ("a/1", "b", "c"):
        s3.create_multipart_upload(Bucket=bucket, Key=key)
    s3.list_multipart_uploads(**more)
    s3.list_multipart_uploads(Bucket=bucket, Prefix="b")
    page = s3.list_multipart_uploads(Bucket=bucket, MaxUploads=1)
    s3.list_multipart_uploads(Bucket=bucket, KeyMarker=page["NextKeyMarker"], UploadIdMarker=page["NextUploadIdMarker"])
    s3.list_buckets(Prefix="members", MaxBuckets=1)


def archives(world):
    """Lifecycle rules with transitions, and a restored object."""
    assert admin(world.server.admin_port, "class", "set", "GLACIER", "--yes").returncode == 0
    s3, bucket = world.s3, world.new_bucket()
    noncurrent = [{"NoncurrentDays": 1, "NewerNoncurrentVersions": 1, "StorageClass": "GLACIER"}]
    rule = {"Status": "Enabled", "Filter": {}, "NoncurrentVersionTransitions": noncurrent}
    rules = [rule | {"Transitions": [time | {"StorageClass": "GLACIER"}]} for time in ({"Days": 1}, {"Date": LATER})]
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": rules})
    s3.get_bucket_lifecycle_configuration(Bucket=bucket)
    named = {"Bucket": bucket, "Key": "key"}
    s3.put_object(**named, Body=b"a" * MIB, StorageClass="GLACIER")
    s3.restore_object(**named, RestoreRequest={"Days": 1})
    for look in (s3.get_object, s3.head_object):
        look(**named)
    for listing in (s3.list_objects, s3.list_objects_v2, s3.list_object_versions):
        listing(Bucket=bucket, OptionalObjectAttributes=["RestoreStatus"])


def others(world):
    """IAM, STS and S3 Control."""
    iam, sts = world.iam, world.sts
    account = sts.get_caller_identity()["Account"]
    tags, everything = [{"Key": "a", "Value": "b"}], json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]})
    policy = iam.create_policy(PolicyName="all", PolicyDocument=everything, Description="d", Tags=tags)["Policy"]["Arn"]
    iam.create_user(UserName="ann", Tags=tags, PermissionsBoundary=policy)
    trusted = {"Effect": "Allow", "Principal": {"AWS": f"arn:aws:iam::{account}:user/ann"}, "Action": ["sts:AssumeRole", "sts:SetSourceIdentity"]}
    trust = json.dumps({"Version": "2012-10-17", "Statement": [trusted]})
    role = iam.create_role(RoleName="role", AssumeRolePolicyDocument=trust, Description="d", Tags=tags, PermissionsBoundary=policy)["Role"]["Arn"]
    iam.create_group(GroupName="group")
    iam.add_user_to_group(GroupName="group", UserName="ann")
    for kind in ("user", "role", "group"):
        named = {f"{kind.title()}Name": {"user": "ann"}.get(kind, kind)}
        for method, more in [
            ("put_{}_policy", {"PolicyName": "own", "PolicyDocument": everything}), ("get_{}_policy", {"PolicyName": "own"}), ("list_{}_policies", {}),
            ("put_{}_policy", {"PolicyName": "second", "PolicyDocument": everything}), ("list_{}_policies", {"MaxItems": 1}),
            ("attach_{}_policy", {"PolicyArn": policy}), ("attach_{}_policy", {"PolicyArn": "arn:aws:iam::aws:policy/ReadOnlyAccess"}),
            ("list_attached_{}_policies", {"MaxItems": 1}), ("get_{}", {}), ("list_{}s", {"MaxItems": 1}),
        ]:  # fmt: skip
            getattr(iam, method.format(kind))(**(named if not method.endswith("{}s") else {}), **more)
    second = {"user": ("create_user", {"UserName": "bob"}), "role": ("create_role", {"RoleName": "role2", "AssumeRolePolicyDocument": trust}), "group": ("create_group", {"GroupName": "group2"})}
    for kind, (method, arguments) in second.items():
        getattr(iam, method)(**arguments)
        getattr(iam, f"list_{kind}s")(MaxItems=1)
    for group in ("group", "group2"):
        for user in ("ann", "bob"):
            iam.add_user_to_group(GroupName=group, UserName=user)
    iam.get_group(GroupName="group", MaxItems=1)
    iam.list_groups_for_user(UserName="ann", MaxItems=1)
    key = iam.create_access_key(UserName="ann")["AccessKey"]
    iam.create_access_key(UserName="ann")
    iam.list_access_keys(UserName="ann", MaxItems=1)
    iam.create_policy_version(PolicyArn=policy, PolicyDocument=everything)
    iam.list_policy_versions(PolicyArn=policy, MaxItems=1)
    iam.get_policy_version(PolicyArn=policy, VersionId="v1")
    iam.get_policy(PolicyArn=policy)
    iam.list_policies(MaxItems=1)
    iam.list_entities_for_policy(PolicyArn=policy)
    iam.list_entities_for_policy(PolicyArn=policy, MaxItems=1)
    for call, arguments in ((iam.tag_user, {"UserName": "ann"}), (iam.tag_role, {"RoleName": "role"})):
        call(**arguments, Tags=[{"Key": "c", "Value": "d"}])
    iam.list_user_tags(UserName="ann", MaxItems=1)
    iam.list_role_tags(RoleName="role", MaxItems=1)
    iam.update_role_description(RoleName="role", Description="e")
    iam.get_account_summary()
    provider = iam.create_open_id_connect_provider(Url="https://issuer.example.com", ClientIDList=["app"], ThumbprintList=["a" * 40], Tags=tags)["OpenIDConnectProviderArn"]
    iam.get_open_id_connect_provider(OpenIDConnectProviderArn=provider)
    iam.list_open_id_connect_providers()
    ann = world.client("sts", key["AccessKeyId"], key["SecretAccessKey"])
    ann.get_session_token()
    ann.assume_role(RoleArn=role, RoleSessionName="session", SourceIdentity="ann")
    iam.get_access_key_last_used(AccessKeyId=key["AccessKeyId"])
    bucket = {"AccountId": account, "ResourceArn": f"arn:aws:s3:::{world.bucket}"}
    world.control.tag_resource(**bucket, Tags=tags)
    world.control.list_tags_for_resource(**bucket)
    for method in ("list_mfa_devices", "list_ssh_public_keys", "list_signing_certificates", "list_service_specific_credentials"):
        getattr(iam, method)(UserName="ann")
    iam.list_virtual_mfa_devices()
    iam.list_instance_profiles_for_role(RoleName="role")
