"""A server with something of everything, good requests for each operation of S3, and what can be seen of what they did."""

import base64
import datetime
import itertools
import json

import boto3
import botocore
import botocore.config
from botocore.exceptions import ClientError

from support.members import inside
from support.stonecrop import ACCESS_KEY, REGION, SECRET_KEY
from support.two_sites import add_site, commands

EVERYBODY = "http://acs.amazonaws.com/groups/global/AllUsers"
# What differs between two answers to the same request.
VOLATILE = {
    "ResponseMetadata", "LastModified", "Initiated", "CreationDate", "UploadId", "VersionId", "Location", "Body", "AnnotationPayload", "Expiration", "AbortDate",
    "DeleteMarkerVersionId", "CopySourceVersionId", "ObjectVersionId",
}  # fmt: skip
LATER = datetime.datetime(2090, 1, 1, tzinfo=datetime.timezone.utc)
MIB = 1024 * 1024


# What boto3 makes of arguments that it cannot send.
UNSENDABLE = (botocore.exceptions.BotoCoreError, KeyError, TypeError, ValueError, AttributeError)


def settled(answer):
    """An answer without what differs each time."""
    if isinstance(answer, dict):
        return {name: settled(value) for name, value in answer.items() if name not in VOLATILE or isinstance(value, dict) and name != "ResponseMetadata"}
    return [settled(entry) for entry in answer] if isinstance(answer, list) else answer


class World:
    def __init__(self, server):
        self.server, self.names, self.seen = server, itertools.count(1), set()
        self.s3, self.control, self.iam, self.sts = (self.client(service, ACCESS_KEY, SECRET_KEY) for service in ("s3", "s3control", "iam", "sts"))
        self.control.meta.events.register("before-sign.s3-control", _without_account)
        self.owner = self.s3.list_buckets()["Owner"]["ID"]
        self.bucket, self.locked = self.new_bucket(), self.new_bucket(ObjectLockEnabledForBucket=True)
        self.s3.put_object(Bucket=self.bucket, Key="key", Body=b"content", Tagging="color=red", Metadata={"a": "b"})
        self.etag = self.s3.head_object(Bucket=self.bucket, Key="key")["ETag"]

    def client(self, service, access_key, secret_key):
        """A client that sends whatever it is told to, and of whose answers it is noted what they have."""
        config = botocore.config.Config(retries={"total_max_attempts": 1}, s3={"addressing_style": "path"}, parameter_validation=False)
        keys = {"aws_access_key_id": access_key, "aws_secret_access_key": secret_key}
        client = boto3.client(service, endpoint_url=self.server.endpoint, region_name=REGION, config=config, **keys)
        client.meta.events.register("after-call", self._note)
        return client

    def _note(self, http_response, parsed, model, **_):
        """Remembers which members an answer had."""
        if http_response.status_code < 300 and model.output_shape is not None:
            self._note_members(model.service_model.service_name, model.name, model.output_shape, parsed)

    def _note_members(self, service, block, shape, found):
        for name, value in found.items():
            if name not in shape.members or value in (None, []):
                continue
            if value == {} and getattr(shape.members[name], "members", {}):
                continue
            self.seen.add((service, block, name))
            below = inside(shape.members[name])
            if below is not None:
                for one in value if isinstance(value, list) else [value]:
                    self._note_members(service, f"{{{below.name}}}", below, one)

    def call(self, operation, **arguments):
        return getattr(self.s3, botocore.xform_name(operation))(**arguments)

    def new_bucket(self, **more):
        name = f"members-{next(self.names)}"
        self.s3.create_bucket(Bucket=name, **more)
        return name

    def upload(self, key="upload", **more):
        return self.s3.create_multipart_upload(Bucket=self.bucket, Key=key, **more)["UploadId"]

    def completion(self):
        """A request to complete an upload of one part."""
        named = {"Bucket": self.bucket, "Key": "upload", "UploadId": self.upload(ChecksumAlgorithm="CRC32", ChecksumType="FULL_OBJECT")}
        part = self.s3.upload_part(**named, PartNumber=1, Body=b"part", ChecksumAlgorithm="CRC32")
        return {**named, "MultipartUpload": {"Parts": [{"PartNumber": 1, "ETag": part["ETag"], "ChecksumCRC32": part["ChecksumCRC32"]}]}}

    def part(self):
        """A request for a part that there is."""
        named = {"Bucket": self.bucket, "Key": "upload", "UploadId": self.upload(ChecksumAlgorithm="CRC32")}
        self.s3.upload_part(**named, PartNumber=1, Body=b"part", ChecksumAlgorithm="CRC32")
        return {**named, "PartNumber": 1}

    def fresh(self, key="fresh", bucket=None, **more):
        """A new object under this key."""
        bucket = bucket or self.bucket
        self.s3.put_object(Bucket=bucket, Key=key, Body=b"content", **more)
        return {"Bucket": bucket, "Key": key}

    def good(self, operation):
        """The arguments of a request that succeeds, if one can, with a body that says all that it can say."""
        named = {"Bucket": self.bucket, "Key": "key"}
        special = {
            "AbortMultipartUpload": lambda: {**named, "Key": "upload", "UploadId": self.upload()},
            "CompleteMultipartUpload": self.completion,
            "CopyObject": lambda: {**self.fresh("copy"), "CopySource": f"{self.bucket}/key", "MetadataDirective": "REPLACE", "TaggingDirective": "REPLACE"},
            "CreateBucket": lambda: {"Bucket": f"members-{next(self.names)}", "CreateBucketConfiguration": {"Tags": [{"Key": "a", "Value": "b"}]}},
            "CreateMultipartUpload": lambda: {**named, "Key": "upload"},
            "DeleteBucket": lambda: {"Bucket": self.new_bucket()},
            "DeleteObject": self.fresh,
            "DeleteObjectAnnotation": lambda: {**self.annotated(), "AnnotationName": "note"},
            "DeleteObjects": lambda: {"Bucket": self.fresh()["Bucket"], "Delete": {"Objects": [{"Key": "fresh"}], "Quiet": False}},
            "GetObjectAnnotation": lambda: {**self.annotated(), "AnnotationName": "note"},
            "GetObjectAttributes": lambda: {**named, "ObjectAttributes": ["ETag", "ObjectSize", "Checksum"]},
            "ListObjectAnnotations": self.annotated,
            "GetPart": self.part,
            "GetBucketInventoryConfiguration": self.inventoried,
            "DeleteBucketInventoryConfiguration": self.inventoried,
            "GetBucketMetadataConfiguration": self.with_metadata_tables,
            "UpdateBucketMetadataJournalTableConfiguration": lambda: {**self.with_metadata_tables(), "JournalTableConfiguration": {"RecordExpiration": WEEK}},
            "UpdateBucketMetadataInventoryTableConfiguration": lambda: {**self.with_metadata_tables(), "InventoryTableConfiguration": INVENTORY_TABLE},
            "CreateBucketMetadataConfiguration": lambda: {"Bucket": self.new_bucket(), "MetadataConfiguration": METADATA_TABLES},
            "ListParts": lambda: {**named, "Key": "upload", "UploadId": self.uploaded()},
            "PutObjectAnnotation": lambda: {**self.fresh(), "AnnotationName": "note", "AnnotationPayload": b"text"},
            "PutObject": lambda: {**named, "Key": "put", "Body": b"content"},
            "RenameObject": lambda: {**self.renamed(), "RenameSource": f"{self.bucket}/old"},
            "UpdateObjectEncryption": self.reencryption,
            "UploadPart": lambda: {**named, "Key": "upload", "UploadId": self.upload(), "PartNumber": 1, "Body": b"part"},
            "UploadPartCopy": lambda: {**named, "Key": "upload", "UploadId": self.upload(), "PartNumber": 1, "CopySource": f"{self.bucket}/key"},
            "GetObjectLockConfiguration": lambda: {"Bucket": self.locked},
            "GetObjectRetention": lambda: self.fresh(bucket=self.locked, ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=LATER),
            "GetObjectLegalHold": lambda: self.fresh(bucket=self.locked, ObjectLockLegalHoldStatus="ON"),
        }
        if operation in special:
            return special[operation]()
        shape = self.s3.meta.service_model.operation_model(operation).input_shape
        arguments = {name: value for name, value in named.items() if shape and name in shape.members}
        if operation in BODIES:
            member = shape.serialization["payload"]
            if "Key" not in arguments:
                # What is configured must not disturb the others.
                arguments["Bucket"] = self.new_bucket(ObjectLockEnabledForBucket=operation == "PutObjectLockConfiguration")
            arguments[member] = BODIES[operation](self, arguments["Bucket"])
        if operation in ("PutObjectRetention", "PutObjectLegalHold"):
            arguments = {**arguments, **self.fresh(bucket=self.locked)}
        if operation.endswith(("AnalyticsConfiguration", "InventoryConfiguration", "MetricsConfiguration", "TieringConfiguration")):
            arguments["Id"] = "one"
        return arguments

    def reencryption(self):
        named = self.fresh(ServerSideEncryption="aws:kms")
        return {**named, "ObjectEncryption": {"SSEKMS": {"KMSKeyArn": self.s3.head_object(**named)["SSEKMSKeyId"]}}}

    def logs(self):
        """A bucket that takes logs."""
        name = self.new_bucket()
        service = {"Effect": "Allow", "Principal": {"Service": "logging.s3.amazonaws.com"}, "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{name}/*"}
        self.s3.put_bucket_policy(Bucket=name, Policy=json.dumps({"Version": "2012-10-17", "Statement": [service]}))
        return name

    def inventoried(self):
        arguments = self.good("PutBucketInventoryConfiguration")
        self.s3.put_bucket_inventory_configuration(**arguments)
        return {"Bucket": arguments["Bucket"], "Id": "one"}

    def with_metadata_tables(self):
        arguments = self.good("CreateBucketMetadataConfiguration")
        self.s3.create_bucket_metadata_configuration(**arguments)
        return {"Bucket": arguments["Bucket"]}

    def replicated(self, bucket):
        """A rule that `bucket` can have. Its site is this server."""
        if not (self.server.root / "user").exists():
            add_site(commands(self.server.root / "user", self.server.endpoint), "own", self.server.endpoint)
        self.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
        return {"Status": "Disabled", "Filter": {"Prefix": "a"}, "Destination": {"Bucket": "arn:aws:s3:::copy"}}

    def annotated(self):
        named = self.fresh()
        self.s3.put_object_annotation(**named, AnnotationName="note", AnnotationPayload=b"text")
        return named

    def renamed(self):
        self.fresh("old")
        return self.fresh("new")

    def uploaded(self):
        upload = self.upload()
        for number in (1, 2):
            self.s3.upload_part(Bucket=self.bucket, Key="upload", UploadId=upload, PartNumber=number, Body=b"part")
        return upload

    def try_out(self, operation, arguments):
        """What a request is answered, and what can be seen afterwards of what it is about; `None` if boto3 cannot send it."""
        try:
            answer = self.call(operation, **arguments)
            if operation == "CreateMultipartUpload":
                self.finish(answer["UploadId"], arguments)
        except ClientError as error:
            return error.response["ResponseMetadata"]["HTTPStatusCode"], error.response["Error"]["Code"]
        except UNSENDABLE:
            return None
        return settled(answer), [self._look(look, arguments) for look in LOOKS.get(operation, ())]

    def finish(self, upload, arguments):
        """Makes an upload an object, in which it shows what the upload was begun with."""
        named = {name: value for name, value in arguments.items() if name in ("Bucket", "Key") or name.startswith("SSECustomer")}
        part = self.s3.upload_part(**named, UploadId=upload, PartNumber=1, Body=b"part")
        self.s3.complete_multipart_upload(**named, UploadId=upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]})

    def _look(self, operation, arguments):
        named = {name: arguments[name] for name in ("Bucket", "Key") if name in arguments and (name == "Bucket" or "Object" in operation)}
        try:
            return settled(self.call(operation, **named, **({"ChecksumMode": "ENABLED"} if operation == "HeadObject" else {})))
        except ClientError as error:
            return error.response["Error"]["Code"]


def _without_account(request, **_):
    """SDKs put the account before the host, where it has no address here."""
    scheme, rest = request.url.split("://", 1)
    account, _, address = rest.partition(".")
    if account.isdigit() and len(account) == 12:
        request.url = f"{scheme}://{address}"


GRANT = {"Grantee": {"Type": "Group", "URI": EVERYBODY}, "Permission": "READ"}
RULE = {
    "ID": "rule", "Status": "Enabled", "Expiration": {"Days": 3}, "NoncurrentVersionExpiration": {"NoncurrentDays": 2, "NewerNoncurrentVersions": 1},
}  # fmt: skip
WEEK, TABLE_ENCRYPTION = {"Expiration": "ENABLED", "Days": 7}, {"EncryptionConfiguration": {"SseAlgorithm": "AES256"}}
INVENTORY_TABLE = {"ConfigurationState": "ENABLED", **TABLE_ENCRYPTION}
METADATA_TABLES = {"JournalTableConfiguration": {"RecordExpiration": WEEK, **TABLE_ENCRYPTION}, "InventoryTableConfiguration": INVENTORY_TABLE}
# Bodies that say all that can be said at once.
BODIES = {
    "PutBucketAbac": lambda *_: {"Status": "Enabled"},
    "PutBucketAccelerateConfiguration": lambda *_: {"Status": "Enabled"},
    "PutBucketAcl": lambda world, _: {"Owner": {"ID": world.owner}, "Grants": [GRANT]},
    "PutObjectAcl": lambda world, _: {"Owner": {"ID": world.owner}, "Grants": [GRANT]},
    "PutBucketCors": lambda *_: {"CORSRules": [{"ID": "one", "AllowedHeaders": ["*"], "AllowedMethods": ["GET"], "AllowedOrigins": ["*"], "ExposeHeaders": ["etag"], "MaxAgeSeconds": 5}]},
    "PutBucketDefaultStorageClass": lambda *_: {"DefaultStorageClass": "INTELLIGENT_TIERING"},
    "PutBucketEncryption": lambda *_: {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "some"}, "BucketKeyEnabled": True, "BlockedEncryptionTypes": {"EncryptionType": ["SSE-C"]}}]},
    "PutBucketInventoryConfiguration": lambda *_: {"Id": "one", "IsEnabled": False, "Destination": {"S3BucketDestination": {"AccountId": "123456789012", "Bucket": "arn:aws:s3:::reports", "Format": "CSV", "Prefix": "d", "Encryption": {"SSEKMS": {"KeyId": "some"}}}}, "Filter": {"Prefix": "a"}, "IncludedObjectVersions": "All", "OptionalFields": ["Size"], "Schedule": {"Frequency": "Daily"}},
    "PutBucketLifecycleConfiguration": lambda *_: {"Rules": [{**RULE, "Filter": {"And": {"Prefix": "a", "Tags": [{"Key": "a", "Value": "b"}], "ObjectSizeGreaterThan": 1, "ObjectSizeLessThan": 9}}}]},
    "PutBucketLogging": lambda world, _: {"LoggingEnabled": {"TargetBucket": world.logs(), "TargetPrefix": "log/", "TargetGrants": [GRANT], "TargetObjectKeyFormat": {"PartitionedPrefix": {"PartitionDateSource": "EventTime"}}}},
    "PutBucketNotificationConfiguration": lambda *_: {f"{kind}Configurations": [{"Id": kind, f"{kind}Arn": "arn:stonecrop:sqs::hook:webhook", "Events": ["s3:ObjectRestore:*"], "Filter": {"Key": {"FilterRules": [{"Name": "prefix", "Value": "a"}]}}}] for kind in ("Topic", "Queue", "LambdaFunction")},
    "PutBucketOwnershipControls": lambda *_: {"Rules": [{"ObjectOwnership": "ObjectWriter"}]},
    "PutBucketPolicy": lambda _, bucket: json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Deny", "Principal": "*", "Action": "s3:GetObjectTorrent", "Resource": f"arn:aws:s3:::{bucket}/*"}]}),
    "PutBucketReplication": lambda world, bucket: {"Role": "role", "Rules": [world.replicated(bucket)]},
    "PutBucketRequestPayment": lambda *_: {"Payer": "Requester"},
    "PutBucketTagging": lambda *_: {"TagSet": [{"Key": "a", "Value": "b"}]},
    "PutBucketVersioning": lambda *_: {"Status": "Enabled"},
    "PutBucketWebsite": lambda *_: {"IndexDocument": {"Suffix": "i"}, "ErrorDocument": {"Key": "e"}, "RoutingRules": [{"Condition": {"KeyPrefixEquals": "a", "HttpErrorCodeReturnedEquals": "404"}, "Redirect": {"HostName": "h", "HttpRedirectCode": "302", "Protocol": "https", "ReplaceKeyWith": "b"}}]},
    "PutObjectLegalHold": lambda *_: {"Status": "ON"},
    "PutObjectLockConfiguration": lambda *_: {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}},
    "PutObjectRetention": lambda *_: {"Mode": "GOVERNANCE", "RetainUntilDate": LATER},
    "PutObjectTagging": lambda *_: {"TagSet": [{"Key": "a", "Value": "b"}]},
    "PutPublicAccessBlock": lambda *_: {"BlockPublicAcls": False, "IgnorePublicAcls": False, "BlockPublicPolicy": False, "RestrictPublicBuckets": False},
    "RestoreObject": lambda *_: {"Days": 1, "GlacierJobParameters": {"Tier": "Bulk"}, "Tier": "Bulk"},
}  # fmt: skip
OBJECT = ("HeadObject", "GetObjectTagging", "GetObjectAcl")
# Where it shows what a request has done.
LOOKS = {
    "PutObject": OBJECT, "CreateMultipartUpload": OBJECT, "UpdateObjectEncryption": ("HeadObject",), "CopyObject": OBJECT, "CompleteMultipartUpload": OBJECT, "PutObjectTagging": OBJECT, "PutObjectAcl": OBJECT, "RenameObject": OBJECT,
    "DeleteObject": OBJECT, "DeleteObjects": ("ListObjectsV2",), "PutObjectAnnotation": ("ListObjectAnnotations",), "DeleteObjectAnnotation": ("ListObjectAnnotations",),
    "PutObjectRetention": ("GetObjectRetention",), "PutObjectLegalHold": ("GetObjectLegalHold",), "PutObjectLockConfiguration": ("GetObjectLockConfiguration",),
    "CreateBucket": ("GetBucketLocation", "GetBucketAcl", "GetBucketOwnershipControls", "GetBucketTagging", "GetObjectLockConfiguration"),
    "PutBucketInventoryConfiguration": ("ListBucketInventoryConfigurations",),
    "PutPublicAccessBlock": ("GetPublicAccessBlock",),
    **{f"PutBucket{name}": (f"GetBucket{name}",) for name in (
        "Abac", "AccelerateConfiguration", "Acl", "Cors", "DefaultStorageClass", "Encryption", "LifecycleConfiguration", "Logging", "OwnershipControls", "Policy",
        "NotificationConfiguration", "Replication", "RequestPayment", "Tagging", "Versioning", "Website",
    )},
}  # fmt: skip
MD5 = base64.b64encode(bytes(16)).decode()
