"""Fills a store with one of everything that a release keeps, small and well to compress: see scripts/compatibility/keep-release.

`describe` in `kept_description` reads all of it back. Names begin with a word, so that a store can be filled again.
"""

import datetime
import hashlib

from support.encryption import CONTEXT, customer
from support.identities import Identity, account, admin, allow, deny, policy, trust
from support.stonecrop import ACCESS_KEY, SECRET_KEY

# Of the lifecycle rules, in seconds: what they end is over before anybody opens the archive.
ENDING_DAY = 120
LAST = "last"
MIB = 1024 * 1024
PART = 5 * MIB
# Further away than anybody keeps a test.
LOCKED_UNTIL = datetime.datetime(2099, 1, 1, tzinfo=datetime.UTC)
# Empty, the largest that travels inside the metadata, the smallest that is cut into shards, and more than one stripe.
SIZES = [0, 1, 16_384, 16_385, 70_000, MIB + 3, 3 * MIB]
KEYS = ["a", "a/b", "x//y", "/lead", "ünï/😀", "sp ace+plus%25&=?#", "z" * 900]
HEADERS = {
    "CacheControl": "max-age=5", "ContentDisposition": 'attachment; filename="a b"', "ContentEncoding": "identity", "ContentLanguage": "de",
    "ContentType": "text/x", "Expires": datetime.datetime(2040, 5, 6, 7, 8, 9, tzinfo=datetime.UTC), "WebsiteRedirectLocation": "/there",
    "StorageClass": "STANDARD_IA", "Metadata": {"colour": "green", "n": "1"}, "Tagging": "team=ops&empty=",
}
CHECKSUMS = ["CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256"]


def content(name, size):
    """Bytes that differ for each name."""
    line = f"{hashlib.sha256(name.encode()).hexdigest()} {name}\n".encode()
    return (line * (size // len(line) + 1))[:size]


def upload_parts(s3, bucket, key, upload_id, sizes):
    """Uploads parts, and returns them as a completion names them."""
    parts = []
    for number, size in enumerate(sizes, 1):
        body = content(f"{key}/{number}", size)
        answer = s3.upload_part(Bucket=bucket, Key=key, UploadId=upload_id, PartNumber=number, Body=body)
        parts.append({"PartNumber": number, "ETag": answer["ETag"]})
    return parts


def objects(s3, bucket):
    """Objects of all sizes and odd names, with headers, tags, checksums, annotations; copied, renamed, appended, of parts."""
    s3.create_bucket(Bucket=bucket)
    for key, size in zip(KEYS, SIZES):
        s3.put_object(Bucket=bucket, Key=key, Body=content(key, size))
    s3.put_object(Bucket=bucket, Key="headers", Body=b"with headers", **HEADERS)
    for algorithm in CHECKSUMS:
        s3.put_object(Bucket=bucket, Key=f"sum/{algorithm}", Body=content(algorithm, 200), ChecksumAlgorithm=algorithm)
    # More than one page of the tree, and than one answer to a listing by hundreds.
    for number in range(120):
        s3.put_object(Bucket=bucket, Key=f"many/{number:05}", Body=str(number).encode())
    for number in range(0, 120, 10):
        s3.delete_object(Bucket=bucket, Key=f"many/{number:05}")
    s3.copy_object(Bucket=bucket, Key="copy", CopySource={"Bucket": bucket, "Key": KEYS[4]}, Metadata={"by": "copy"}, MetadataDirective="REPLACE")
    s3.put_object(Bucket=bucket, Key="before", Body=content("before", 20_000), Metadata={"was": "before"})
    s3.rename_object(Bucket=bucket, Key="renamed", RenameSource=f"{bucket}/before")
    for number, offset in enumerate([0, 100, 20_100]):
        size = [100, 20_000, 5][number]
        s3.put_object(Bucket=bucket, Key="appended", Body=content(str(number), size), WriteOffsetBytes=offset)
    for name, size in {"small": 50, "lärge": 20_000}.items():
        s3.put_object_annotation(Bucket=bucket, Key="renamed", AnnotationName=name, AnnotationPayload=content("annotation", size))


def uploads(s3, bucket):
    """An upload that is done, and others under way, one without parts."""
    s3.create_bucket(Bucket=bucket)
    whole = s3.create_multipart_upload(Bucket=bucket, Key="done", ContentType="text/x", Metadata={"of": "parts"}, Tagging="a=b")
    parts = upload_parts(s3, bucket, "done", whole["UploadId"], [PART, PART + 1, 1000])
    s3.complete_multipart_upload(Bucket=bucket, Key="done", UploadId=whole["UploadId"], MultipartUpload={"Parts": parts})
    begun = s3.create_multipart_upload(Bucket=bucket, Key="begun", ContentType="text/y", Metadata={"will": "be"})
    upload_parts(s3, bucket, "begun", begun["UploadId"], [PART, 10])
    s3.create_multipart_upload(Bucket=bucket, Key="empty", ChecksumAlgorithm="SHA256")


def versions(s3, bucket):
    """Versions from before, with and after versioning, delete markers, and one deleted for good."""
    s3.create_bucket(Bucket=bucket)
    versioning = lambda status: s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})
    s3.put_object(Bucket=bucket, Key="v", Body=content("null", 17_000))
    versioning("Enabled")
    for number in range(4):
        s3.put_object(Bucket=bucket, Key="v", Body=content(str(number), number * 9_000), Tagging=f"n={number}")
    s3.delete_object(Bucket=bucket, Key="v")
    s3.put_object(Bucket=bucket, Key="hidden", Body=b"below a marker")
    s3.delete_object(Bucket=bucket, Key="hidden")
    gone = s3.put_object(Bucket=bucket, Key="v", Body=b"gone")["VersionId"]
    s3.delete_object(Bucket=bucket, Key="v", VersionId=gone)
    versioning("Suspended")
    s3.put_object(Bucket=bucket, Key="w", Body=b"suspended")


def locks(s3, bucket):
    """Versions under all kinds of lock, one of them by default."""
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    retained = lambda mode: {"ObjectLockMode": mode, "ObjectLockRetainUntilDate": LOCKED_UNTIL}
    s3.put_object(Bucket=bucket, Key="compliance", Body=content("compliance", 17_000), **retained("COMPLIANCE"))
    s3.put_object(Bucket=bucket, Key="governance", Body=b"governance", **retained("GOVERNANCE"))
    s3.put_object(Bucket=bucket, Key="hold", Body=b"hold", ObjectLockLegalHoldStatus="ON")
    rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Years": 90}}
    s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule})
    s3.put_object(Bucket=bucket, Key="default", Body=b"default")


def secrets(s3, bucket):
    """Objects under all kinds of encryption, in the metadata and in shards: their ciphertexts do not compress, so few."""
    s3.create_bucket(Bucket=bucket)
    default = {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "kept"}
    s3.put_bucket_encryption(
        Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [{"ApplyServerSideEncryptionByDefault": default, "BucketKeyEnabled": True}]}
    )
    kinds = {
        "default": {}, "s3": {"ServerSideEncryption": "AES256"}, "customer": customer(7),
        "kms": {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "kept", "SSEKMSEncryptionContext": CONTEXT},
        "dsse": {"ServerSideEncryption": "aws:kms:dsse", "SSEKMSKeyId": "other"},
    }
    for kind, asked in kinds.items():
        s3.put_object(Bucket=bucket, Key=kind, Body=content(kind, 60), **asked)
    s3.put_object(Bucket=bucket, Key="s3/shards", Body=content("shards", 16_385), **kinds["s3"])


def settings(s3, bucket):
    """A bucket with every configuration that there is, and a list of its own for an object."""
    s3.create_bucket(Bucket=bucket, ObjectOwnership="ObjectWriter")
    s3.create_bucket(Bucket=f"{bucket}-logs", GrantWrite="uri=http://acs.amazonaws.com/groups/s3/LogDelivery")
    s3.delete_public_access_block(Bucket=bucket)
    s3.put_object(Bucket=bucket, Key="public", Body=b"for everybody", ACL="public-read")
    s3.put_object(Bucket=bucket, Key="private", Body=b"for nobody else")
    s3.put_bucket_acl(Bucket=bucket, ACL="authenticated-read")
    s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": [{"Key": "team", "Value": "öps"}]})
    s3.put_bucket_abac(Bucket=bucket, AbacStatus={"Status": "Enabled"})
    rules = [{"ID": "c", "AllowedMethods": ["GET", "PUT"], "AllowedOrigins": ["https://*.example"], "AllowedHeaders": ["*"], "MaxAgeSeconds": 5}]
    s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": rules})
    s3.put_bucket_accelerate_configuration(Bucket=bucket, AccelerateConfiguration={"Status": "Suspended"})
    s3.put_bucket_request_payment(Bucket=bucket, RequestPaymentConfiguration={"Payer": "Requester"})
    s3.put_bucket_logging(Bucket=bucket, BucketLoggingStatus={"LoggingEnabled": {"TargetBucket": f"{bucket}-logs", "TargetPrefix": "log/"}})
    s3.put_public_access_block(Bucket=f"{bucket}-logs", PublicAccessBlockConfiguration={"BlockPublicAcls": False, "BlockPublicPolicy": True})
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration={"IndexDocument": {"Suffix": "index.html"}, "ErrorDocument": {"Key": "no"}})


def rules(s3, bucket):
    """Lifecycle rules: what is below `due/` ends soon, nothing else does."""
    s3.create_bucket(Bucket=bucket)
    for key in ("due/object", "off/object", "later/object"):
        s3.put_object(Bucket=bucket, Key=key, Body=content(key, 17_000))
    s3.create_multipart_upload(Bucket=bucket, Key="due/upload")
    rule = lambda name, status, **actions: {"ID": name, "Status": status, "Filter": {"Prefix": f"{name}/"}, **actions}
    ended = {"Expiration": {"Days": 1}, "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 1}}
    far = {"Expiration": {"Date": LOCKED_UNTIL}, "NoncurrentVersionExpiration": {"NoncurrentDays": 9, "NewerNoncurrentVersions": 2}}
    kept = [rule("due", "Enabled", **ended), rule("off", "Disabled", **ended), rule("later", "Enabled", **far)]
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": kept})


def identities(root, name, bucket):
    """Users, groups, roles, policies and a provider, with denials wherever one can stand. Returns keys by the names of their owners."""
    root.s3.create_bucket(Bucket=bucket)
    for key in ("open", "no/user", "no/group", "no/managed", "no/role", "no/bucket", "no/boundary"):
        root.s3.put_object(Bucket=bucket, Key=key, Body=key.encode())
    account = root.sts.get_caller_identity()["Account"]
    arn = lambda key: f"arn:aws:s3:::{bucket}/{key}"
    ann, bob, role = f"{name}ann", f"{name}bob", f"{name}role"
    user = root.user(ann, allow("*"), deny("s3:GetObject", arn("no/user")), Path="/staff/", Tags=[{"Key": "team", "Value": "öps"}])
    other = root.user(bob, allow("s3:*"))
    iam = root.iam
    iam.create_group(GroupName=f"{name}group", Path="/staff/")
    iam.put_group_policy(GroupName=f"{name}group", PolicyName="own", PolicyDocument=policy(deny("s3:GetObject", arn("no/group"))))
    iam.add_user_to_group(GroupName=f"{name}group", UserName=ann)
    managed = iam.create_policy(PolicyName=f"{name}managed", PolicyDocument=policy(allow("s3:*")), Description="two versions")["Policy"]["Arn"]
    iam.create_policy_version(PolicyArn=managed, PolicyDocument=policy(deny("s3:GetObject", arn("no/managed"))), SetAsDefault=True)
    iam.attach_user_policy(UserName=ann, PolicyArn=managed)
    boundary = policy(allow("*"), deny("s3:GetObject", arn("no/boundary")))
    limits = iam.create_policy(PolicyName=f"{name}boundary", PolicyDocument=boundary)["Policy"]["Arn"]
    iam.put_user_permissions_boundary(UserName=bob, PermissionsBoundary=limits)
    iam.create_role(RoleName=role, AssumeRolePolicyDocument=trust({"AWS": f"arn:aws:iam::{account}:user/staff/{ann}"}), MaxSessionDuration=7200)
    iam.put_role_policy(RoleName=role, PolicyName="own", PolicyDocument=policy(allow("s3:*"), deny("s3:GetObject", arn("no/role"))))
    iam.attach_role_policy(RoleName=role, PolicyArn="arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess")
    iam.create_open_id_connect_provider(Url=f"https://{name}.login.example.com", ClientIDList=["app"], ThumbprintList=[])
    closed = root.key(bob)
    iam.update_access_key(UserName=bob, AccessKeyId=closed.access_key, Status="Inactive")
    everybody = {**allow("s3:GetObject", arn("open")), "Principal": "*"}
    nobody = {**deny("s3:GetObject", arn("no/bucket")), "Principal": {"AWS": f"arn:aws:iam::{account}:user/staff/{ann}"}}
    root.s3.put_bucket_policy(Bucket=bucket, Policy=policy(everybody, nobody))
    return {who: [identity.access_key, identity.secret_key] for who, identity in {ann: user, bob: other, f"{bob} closed": closed}.items()}


def fill(server, name):
    """Writes one of everything through `server`, in names that begin with `name`. Returns the keys of users by their names."""
    root = Identity(server, ACCESS_KEY, SECRET_KEY)
    for write in (objects, uploads, versions, locks, secrets, settings):
        write(root.s3, f"{name}{write.__name__}")
    quota = admin(server, "bucket", "quota", f"{name}versions", "--bytes", "1000000", "--objects", "1")
    assert quota.returncode == 0, quota.stderr
    _, other = account(server, f"{name}lab", "--email", f"{name}lab@example.com")
    other.s3.create_bucket(Bucket=f"{name}lab")
    other.s3.put_object(Bucket=f"{name}lab", Key="owned", Body=b"by another account")
    keys = identities(root, name, f"{name}guarded")
    rules(root.s3, f"{name}rules")
    return keys | {f"{name}lab": [other.access_key, other.secret_key]}


def past(s3, bucket):
    """A snapshot, a fork and a copy, each the last to have some shards. Release 0.1 has none of them."""
    s3.create_bucket(Bucket=bucket)
    for key, size in {"small": 100, "large": 70_000}.items():
        s3.put_object(Bucket=bucket, Key=key, Body=content(key, size))
    s3.create_bucket(Bucket=f"{bucket}--at-first")
    s3.put_object(Bucket=bucket, Key="large", Body=content("forked", 70_000))
    s3.create_bucket(Bucket=f"{bucket}-fork", CreateBucketConfiguration={"Tags": [{"Key": "stonecrop:fork-of", "Value": bucket}]})
    s3.put_object(Bucket=bucket, Key="large", Body=content("copied", 70_000))
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/large")
    s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "small"}, {"Key": "large"}]})


def write_last(server):
    """The last writes before a kill, each acknowledged: what must be found of them."""
    root = Identity(server, ACCESS_KEY, SECRET_KEY)
    s3, sizes = root.s3, {"inline": 100, "shards": 17_000, "gone": 70_000}
    s3.create_bucket(Bucket=LAST)
    for key, size in sizes.items():
        s3.put_object(Bucket=LAST, Key=key, Body=content(key, size))
    s3.delete_object(Bucket=LAST, Key="gone")
    user = root.user(LAST, allow("s3:*"), deny("s3:GetObject", f"arn:aws:s3:::{LAST}/shards"))
    digests = {key: hashlib.sha256(content(key, sizes[key])).hexdigest() for key in ("inline", "shards")}
    return {"objects": digests, "key": [user.access_key, user.secret_key], "denied": "shards"}
