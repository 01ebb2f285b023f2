"""Generates policies in MinIO's dialect. Some are invalid on purpose."""

from random import Random
from typing import Any

Json = dict[str, Any]

BUCKETS = ["data", "data-logs", "site"]
BROAD = "* * * Get* Put* List* Delete* *Object *Object* *Bucket* ???Object *Tagging GetObject PutObject ListBucket DeleteObject".split()
NAMED = """AbortMultipartUpload BypassGovernanceRetention CreateBucket DeleteBucket DeleteBucketCors DeleteObjectTagging
    DeleteObjectVersion DeleteObjectVersionTagging GetBucketCors GetBucketLocation GetBucketNotification GetBucketObjectLockConfiguration
    GetBucketPolicy GetBucketPolicyStatus GetBucketTagging GetBucketVersioning GetEncryptionConfiguration GetLifecycleConfiguration
    GetObjectAttributes GetObjectLegalHold GetObjectRetention GetObjectTagging GetObjectVersion GetObjectVersionAttributes
    GetObjectVersionTagging GetReplicationConfiguration HeadBucket ListAllMyBuckets ListBucketMultipartUploads ListBucketVersions
    ListMultipartUploadParts PutBucketCors PutBucketPolicy PutBucketTagging PutBucketVersioning PutEncryptionConfiguration
    PutLifecycleConfiguration PutObjectLegalHold PutObjectRetention PutObjectTagging PutObjectVersionTagging""".split()
SUFFIXES = ["", "", "*", "*", "/*", "/*", "/*", "/", "/pub/*", "/*d", "/?/*", "/??/*", "/plain", "/home/${aws:username}/*",
            "/home/${aws:userid}", "/home/${ldap:username}*", "/${jwt:sub}*", "/${*}"]  # fmt: skip
STRINGS = {
    "aws:Referer": ["", "http://a.test/", "http://*", "HTTP://A.TEST/"],
    "aws:UserAgent": ["", "tool/1", "tool/?", "${aws:UserAgent}"],
    "aws:username": ["", "user*", "*1", "root", "${aws:userid}"],
    "aws:userid": ["", "user*", "root"],
    "aws:principaltype": ["User", "AssumedRole", "Account", "Anonymous"],
    "aws:groups": ["group*", "*"],
    "ldap:username": ["user*", ""],
    "ldap:user": ["*", ""],
    "jwt:sub": ["*", ""],
    "s3:authType": ["", "REST-HEADER", "REST-QUERY-STRING"],
    "s3:signatureversion": ["", "AWS4-HMAC-SHA256"],
    "s3:prefix": ["", "pub/", "pub/*", "home/${aws:username}/"],
    "s3:delimiter": ["", "/"],
    "s3:versionid": ["", "?*", "null"],
    "s3:x-amz-copy-source": ["/data/*", "data/*", "/site/plain"],
    "s3:x-amz-metadata-directive": ["COPY", "REPLACE", "*"],
    "s3:x-amz-storage-class": ["STANDARD", "S*"],
    "s3:x-amz-server-side-encryption": ["AES256", "none"],
    "s3:object-lock-mode": ["GOVERNANCE", "COMPLIANCE"],
    "s3:object-lock-legal-hold": ["ON", "OFF"],
    "s3:ExistingObjectTag/team": ["red", "blue", "RED"],
    "s3:RequestObjectTag/team": ["red", "b*"],
    "s3:RequestObjectTagKeys": ["team", "cost", "*"],
}
STRING_TESTS = "Equals NotEquals Like NotLike Like NotLike EqualsIgnoreCase NotEqualsIgnoreCase".split()
ORDERS = "Equals NotEquals LessThan LessThanEquals GreaterThan GreaterThanEquals".split()
ODDITIES: list[Json] = [
    {"Action": ["s3:GetObjectAcl"]}, {"Action": ["s3:getobject"]}, {"Action": ["admin:*", "s3:*"]}, {"Action": ["admin:*"]},
    {"Action": ["admin:Get*"]}, {"Action": ["iam:*"]}, {"Action": ["kms:*"]}, {"Action": "*"}, {"Action": "*:*"}, {"Action": []},
    {"Effect": "allow"}, {"Resource": "data"}, {"Resource": "arn:aws:s3:::/data"}, {"Resource": []}, {"Principal": "*"}, {"Note": 1},
    {"Condition": {}}, {"Condition": {"StringEqualsIfExists": {"aws:Referer": "a"}}}, {"Condition": {"Null": {"aws:referer": True}}},
    {"Condition": {"StringEquals": {"aws:Referer": ["a", "a"]}}}, {"Condition": {"Bool": {"aws:Referer": True}}},
]  # fmt: skip


def condition(random: Random) -> Json:
    pick = random.choice
    key = pick(list(STRINGS))
    if random.random() < 0.65:
        quantifier = pick(["", "", "", "ForAllValues:", "ForAnyValue:"])
        return {f"{quantifier}String{pick(STRING_TESTS)}": {key: random.sample(STRINGS[key], pick([1, 2]))}}
    numeric = pick(["s3:max-keys", "s3:max-keys", "aws:EpochTime", "s3:object-lock-remaining-retention-days"])
    others: list[Json] = [
        {"Null": {key: pick([True, "false"])}},
        {"Null": {key: pick(["true", False])}},
        {"Bool": {"aws:SecureTransport": pick(["true", "false", False, "False"])}},
        {pick(["IpAddress", "NotIpAddress"]): {"aws:SourceIp": pick(["127.0.0.1", "127.0.0.0/8", "192.0.2.0/24"])}},
        {f"Numeric{pick([*ORDERS, 'GreaterThanIfExists'])}": {numeric: pick([5, "10"])}},
        {f"Date{pick(ORDERS)}": {pick(["aws:CurrentTime", "s3:object-lock-retain-until-date"]): f"{pick([2001, 2100])}-01-01T00:00:00Z"}},
        {"BinaryEquals": {"aws:UserAgent": "dG9vbC8x"}},
    ]
    return pick(others)


def statement(random: Random, effect: str, buckets: list[str]) -> Json:
    pick = random.choice
    actions = random.sample(BROAD, pick([1, 2, 3])) if random.random() < 0.7 else random.sample(NAMED, 9)
    made: Json = {"Effect": effect}
    if random.random() < 0.45:
        made["Condition"] = condition(random) | (condition(random) if random.random() < 0.2 else {})
        actions = pick([["*"], ["*"], actions[:1], actions])
    made["Action"] = sorted({f"s3:{action}" for action in actions})
    resources = {f"arn:aws:s3:::{pick(buckets)}{pick(SUFFIXES)}" for _ in range(pick([1, 2, 3]))}
    made["NotResource" if random.random() < 0.1 else "Resource"] = sorted(resources)
    return made


def policy(random: Random, buckets: list[str]) -> Json:
    effects = ["Allow"] * random.choice([1, 2, 3]) + ["Deny"] * random.choice([0, 1])
    return {"Version": "2012-10-17", "Statement": [statement(random, effect, buckets) for effect in effects]}


def session_policy(random: Random) -> Json:
    return policy(random, [*BUCKETS, "*", "*", "*", "data*", "*-logs", "????"])


def identity_policy(random: Random) -> Json:
    made = session_policy(random)
    if random.random() < 0.2:
        made["Statement"][-1] |= random.choice(ODDITIES)
    return made


def with_not_action(original: Json) -> Json:
    """MinIO evaluates `NotAction` in a named policy, but can neither export it nor accept it in other policies."""
    *others, last = original["Statement"]
    return original | {"Statement": [*others, {name.replace("Action", "NotAction"): value for name, value in last.items()}]}


def bucket_policy(random: Random, bucket: str) -> Json:
    made = policy(random, [bucket, bucket, bucket, f"{bucket[:2]}*"])
    for one in made["Statement"]:
        one["Principal"] = random.choice(["*", "*", {"AWS": "*"}, {"AWS": ["*"]}, {"AWS": ["user1", "*"]}, {"AWS": ["user*"]}])
    return made
