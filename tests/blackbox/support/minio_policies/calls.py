"""Generates S3 requests. No request changes the decision about a later one."""

from dataclasses import dataclass, field
from random import Random
from urllib.parse import quote

FOLDERS = ["", "pub/", "é/"]
# The objects of each folder, with their tags. Only `scratch` is modified.
OBJECTS = {"plain": "", "tagged": "team=red&cost=1", "scratch": ""}
# Stands for the version ID of the addressed object, which differs between the stores.
VERSION = "VERSION"
UNTIL = "2100-01-01T00:00:00Z"
TAGS = "<Tagging><TagSet><Tag><Key>team</Key><Value>red</Value></Tag></TagSet></Tagging>"
SETTINGS = """location policy policyStatus acl cors website accelerate requestPayment logging lifecycle encryption tagging versioning
    object-lock notification replication uploads""".split()
UPLOAD_HEADERS = [
    {}, {}, {"x-amz-tagging": "team=red"}, {"x-amz-tagging": "team=blue&cost=2"}, {"x-amz-acl": "private"}, {"x-amz-acl": "public-read"},
    {"x-amz-storage-class": "STANDARD"}, {"x-amz-object-lock-legal-hold": "ON"},
    {"x-amz-object-lock-mode": "GOVERNANCE", "x-amz-object-lock-retain-until-date": UNTIL},
]  # fmt: skip


@dataclass
class Call:
    method: str
    path: str
    query: dict[str, str] = field(default_factory=dict)
    headers: dict[str, str] = field(default_factory=dict)
    body: str | bytes = ""
    is_presigned: bool = False


def on_bucket(random: Random, bucket: str, user: str) -> Call:
    pick = random.choice
    offered = {"prefix": pick(["", "pub/", "pub/p", f"home/{user or 'nobody'}/"]), "delimiter": "/", "max-keys": pick(["1", "5", "20"])}
    listing = {name: value for name, value in offered.items() if random.random() < 0.6}
    changes = [
        Call("PUT", bucket, {"tagging": ""}, body=TAGS),
        Call("PUT", bucket, {"versioning": ""}, body="<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"),
        Call("PUT", bucket, {"acl": ""}, {"x-amz-acl": "private"}),
        Call("PUT", bucket, {"policy": ""}, body="{"),
        Call("DELETE", bucket),
        *(Call("DELETE", bucket, {name: ""}) for name in ("lifecycle", "encryption", "tagging", "cors")),
    ]
    of_users = [Call("GET", ""), pick([Call("PUT", bucket), Call("HEAD", "data-absent")])]
    return pick([
        Call("GET", bucket, listing), Call("GET", bucket, listing | {"list-type": "2"}), Call("GET", bucket, listing | {"versions": ""}),
        Call("HEAD", bucket), *(Call("GET", bucket, {pick(SETTINGS): ""}) for _ in range(3)), pick(changes), *(of_users if user else []),
    ])  # fmt: skip


def on_object(random: Random, bucket: str, user: str) -> Call:
    pick = random.choice
    folder, anywhere = f"{bucket}/{pick(FOLDERS)}", pick([*FOLDERS, f"home/{user or 'nobody'}/"])
    stored, plain, scratch, new = folder + pick(["plain", "tagged"]), f"{folder}plain", f"{folder}scratch", f"{bucket}/{anywhere}new"
    version, upload = pick([{}, {"versionId": VERSION}]), {"uploadId": "absent"}
    source = {"x-amz-copy-source": pick(["", "/"]) + quote(plain)}
    deletion = f"<Delete><Object><Key>{anywhere}deleted</Key>{pick(['', '<VersionId>null</VersionId>'])}</Object></Delete>"
    retention = f"<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>{UNTIL}</RetainUntilDate></Retention>"
    reads = [
        Call("GET", stored, version),
        Call("HEAD", stored, version),
        Call(pick(["GET", "HEAD"]), f"{bucket}/{anywhere}{pick(['absent', '']) if anywhere else 'absent'}"),
        Call("GET", stored, version | {"tagging": ""}),
        Call("GET", stored, version | {pick(["acl", "retention", "legal-hold"]): ""}),
        Call("GET", plain, version | {"attributes": ""}, {"x-amz-object-attributes": "ETag"}),
    ]
    writes = [
        *(Call("PUT", new, {}, pick(UPLOAD_HEADERS), "text") for _ in range(2)),
        Call("PUT", new, {}, source | pick([{}, {"x-amz-metadata-directive": "REPLACE"}])),
        Call("POST", new, {"uploads": ""}, pick(UPLOAD_HEADERS)),
        Call("PUT", new, upload | {"partNumber": "1"}, pick([{}, source])),
        Call(pick(["GET", "DELETE"]), new, upload),
        Call("DELETE", f"{bucket}/{anywhere}deleted", pick([{}, {"versionId": "null"}])),
        Call("POST", bucket, {"delete": ""}, body=deletion),
        Call("PUT", scratch, version | {"tagging": ""}, body=TAGS),
        Call("DELETE", plain, version | {"tagging": ""}),
        Call("PUT", scratch, {"acl": ""}, {"x-amz-acl": "private"}),
        Call("PUT", scratch, version | {"legal-hold": ""}, body="<LegalHold><Status>ON</Status></LegalHold>"),
        Call("PUT", scratch, version | {"retention": ""}, body=retention),
    ]
    return pick(pick([reads, writes]))


def call(random: Random, bucket: str, user: str) -> Call:
    """Returns a request of `user`, whose name is empty for an anonymous caller."""
    made = (on_bucket if random.random() < 0.4 else on_object)(random, bucket, user)
    made.headers = made.headers | random.choice([{}, {"referer": "http://a.test/"}]) | random.choice([{}, {"user-agent": "tool/1"}])
    made.is_presigned = made.method == "GET" and random.random() < 0.15
    return made
