"""MinIO's extensions of S3 are implemented or refused. None is ignored."""

import http.client
from xml.etree import ElementTree

import pytest

from support.identities import Identity, allow, deny
from support.signed import OrderOfMinio, send
from support.stonecrop import ACCESS_KEY, SECRET_KEY, wait_until

pytestmark = pytest.mark.first_answer  # These clients do not outlast the failure of their node.

RULE = "<LifecycleConfiguration><Rule><ID>r</ID><Status>Enabled</Status>{}</Rule></LifecycleConfiguration>"
NINE_DAYS = "<Expiration><Days>9</Days></Expiration>"
VERSIONING = "<VersioningConfiguration><Status>Enabled</Status>{}</VersioningConfiguration>"


def put_document(server, bucket, name, text):
    return send(server, "PUT", f"/{bucket}?{name}=", text.encode()).status


def listed(server, path, who=None):
    """Returns the metadata and the tags of each entry of a listing."""
    response = send(server, "GET", path, who=who)
    assert response.status == 200
    entries = [entry for entry in ElementTree.parse(response).getroot() if entry.find("{*}Size") is not None]
    metadata = [{child.tag.split("}")[1]: child.text for child in entry.findall("{*}UserMetadata/*")} for entry in entries]
    return list(zip(metadata, [entry.findtext("{*}UserTags") for entry in entries], strict=True))


@pytest.mark.parametrize(
    ("method", "path", "header"),
    [
        ("GET", "/{}/key/inside", "x-minio-extract"),
        ("GET", "/{}?list-type=2&prefix=key%2F", "x-minio-extract"),
        ("DELETE", "/{}/key", "x-minio-force-delete"),
        ("PUT", "/{}", "x-minio-force-create"),
        ("DELETE", "/{}/key", "x-minio-source-deletemarker"),
        ("HEAD", "/{}/key", "x-minio-source-replication-check"),
        ("HEAD", "/{}/key", "x-minio-check-replication-ready"),
        ("PUT", "/{}/key", "x-minio-source-replication-tagging-timestamp"),
        ("PUT", "/{}/key", "x-minio-replication-server-side-encryption-sealed-key"),
        ("PUT", "/{}/key", "x-minio-meta-color"),
        ("PUT", "/{}/key", "x-minio-internal-compression"),
        ("PUT", "/{}?replication-reset=", None),
        ("GET", "/{}?replication-reset-status=", None),
        ("GET", "/{}?replication-metrics=2", None),
        ("GET", "/{}?replication-check=", None),
        ("GET", "/{}/key?lambdaArn=arn", None),
        ("GET", "/?events=s3%3AObjectCreated%3A%2A", None),
    ],
)
def test_an_unsupported_extension_is_refused_and_changes_nothing(server, s3, bucket, method, path, header):
    s3.put_object(Bucket=bucket, Key="key", Body=b"text")
    assert send(server, method, path.format(bucket), headers={header: "true"} if header else {}).status == 501
    assert s3.get_object(Bucket=bucket, Key="key")["Body"].read() == b"text"


def test_a_forced_deletion_removes_only_an_empty_bucket(server, s3, bucket):
    s3.put_object(Bucket=bucket, Key="key")
    assert send(server, "DELETE", f"/{bucket}", headers={"x-minio-force-delete": "true"}).status == 409
    assert send(server, "DELETE", f"/{bucket}/key", headers={"x-minio-force-delete": "false"}).status == 204
    assert send(server, "DELETE", f"/{bucket}", headers={"x-minio-force-delete": "true"}).status == 204


def test_a_fan_out_form_is_refused(server, bucket):
    fields = {"key": "key", "x-minio-fanout-list": '{"key":"copy"}', "file": "text"}
    form = "".join(f'--b\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n' for name, value in fields.items())
    connection = http.client.HTTPConnection(server.host, timeout=60)
    connection.request("POST", f"/{bucket}", f"{form}--b--\r\n", {"Content-Type": "multipart/form-data; boundary=b"})
    assert connection.getresponse().status == 501


def test_repeated_parameters_may_be_signed_sorted_or_in_their_order(server, bucket):
    path = f"/{bucket}?x=2&list-type=2&x=1"
    assert [send(server, "GET", path, **signer).status for signer in ({}, {"signer": OrderOfMinio})] == [200, 200]


def test_a_listing_shows_the_metadata_and_tags_that_the_caller_may_read(server, s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for key, state in [("a", "old"), ("a", "<new>"), ("b", "hidden")]:
        s3.put_object(Bucket=bucket, Key=key, ContentType="text/plain", Metadata={"my-state": state, "a&b": "c"}, Tagging=f"key={key}")
    old, new, hidden = (
        ({"X-Amz-Meta-My-State": state, "X-Amz-Meta-A_x0026_b": "c", "content-type": "text/plain"}, f"key={key}")
        for key, state in [("a", "old"), ("a", "<new>"), ("b", "hidden")]
    )
    objects = f"/{bucket}?list-type=2&metadata=true"
    assert listed(server, objects) == [new, hidden]
    assert listed(server, f"/{bucket}?versions=&metadata=true") == [new, old, hidden]
    assert listed(server, f"/{bucket}?list-type=2") == [({}, None)] * 2
    by_tag = deny("s3:GetObject", Condition={"StringEquals": {"s3:ExistingObjectTag/key": "b"}})
    user = Identity(server, ACCESS_KEY, SECRET_KEY).user(bucket, allow(["s3:ListBucket", "s3:GetObject"]), by_tag)
    assert listed(server, objects, user) == [(new[0], None), ({}, None)]


@pytest.mark.parametrize(
    ("name", "text", "status"),
    [
        ("lifecycle", "<Filter/><Expiration><Days>9</Days><ExpiredObjectAllVersions>true</ExpiredObjectAllVersions></Expiration>", 501),
        ("lifecycle", "<Filter/><Expiration><Days>9</Days><ExpiredObjectAllVersions>false</ExpiredObjectAllVersions></Expiration>", 200),
        ("lifecycle", f"<Filter/>{NINE_DAYS}<DelMarkerExpiration><Days>1</Days></DelMarkerExpiration>", 501),
        ("lifecycle", f"<Filter><Prefx>tmp/</Prefx></Filter>{NINE_DAYS}", 400),
        ("lifecycle", "<Filter/><NoncurrentVersionExpiration/>", 400),
        ("versioning", "<ExcludedPrefixes><Prefix>tmp/</Prefix></ExcludedPrefixes>", 501),
        ("versioning", "<ExcludeFolders>true</ExcludeFolders>", 501),
        ("versioning", "<ExcludeFolders>false</ExcludeFolders>", 200),
    ],
)
def test_no_element_of_a_configuration_is_dropped(server, bucket, name, text, status):
    assert put_document(server, bucket, name, (RULE if name == "lifecycle" else VERSIONING).format(text)) == status


def test_a_rule_keeps_a_number_of_versions_regardless_of_their_age(make_server):
    server = make_server(flags=["--lifecycle-day", "2"]).start()
    s3, action = server.client(), {"NewerNoncurrentVersions": 2}
    s3.create_bucket(Bucket="counted")
    s3.put_bucket_versioning(Bucket="counted", VersioningConfiguration={"Status": "Enabled"})
    rules = [{"ID": "r", "Status": "Enabled", "Filter": {}, "NoncurrentVersionExpiration": action}]
    s3.put_bucket_lifecycle_configuration(Bucket="counted", LifecycleConfiguration={"Rules": rules})
    server.restart()
    assert s3.get_bucket_lifecycle_configuration(Bucket="counted")["Rules"] == rules
    written = [s3.put_object(Bucket="counted", Key="key")["VersionId"] for _ in range(6)]

    def versions():
        return [version["VersionId"] for version in s3.list_object_versions(Bucket="counted")["Versions"]]

    wait_until(lambda: len(versions()) <= 3, what="the expiration")
    assert versions() == written[:2:-1]
