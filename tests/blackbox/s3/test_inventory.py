"""Reports of S3 Inventory, read as their consumers read them."""

import base64
import csv
import gzip
import hashlib
import json
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import unquote_plus

import pytest

from support.commands import Commands
from support.errors import code
from support.identities import Identity, account, allow, policy
from support.inventory import configure
from support.snapshots import call, keys, read, spoil
from support.stonecrop import ACCESS_KEY, SECRET_KEY, wait_until

pytestmark = pytest.mark.first_answer


def rows_of(s3, bucket, manifest_key):
    """The rows of a report, all of whose checksums are right."""
    text = read(s3, bucket, manifest_key)
    assert read(s3, bucket, manifest_key.replace(".json", ".checksum")).decode() == hashlib.md5(text).hexdigest()
    manifest, rows = json.loads(text), []
    assert (manifest["destinationBucket"], manifest["fileFormat"]) == (f"arn:aws:s3:::{bucket}", "CSV")
    for file in manifest["files"]:
        packed = read(s3, bucket, file["key"])
        assert (len(packed), hashlib.md5(packed).hexdigest()) == (file["size"], file["MD5checksum"])
        rows += csv.DictReader(gzip.decompress(packed).decode().splitlines(), manifest["fileSchema"].split(", "))
    assert all(row["Bucket"] == manifest["sourceBucket"] for row in rows)
    return [{**row, "Key": unquote_plus(row["Key"])} for row in rows]


@pytest.mark.basic
def test_a_diff_is_written_as_an_inventory(server, tmp_path, s3, bucket):
    run, reports, good = Commands(tmp_path, server.endpoint), f"{bucket}-reports", f"{bucket}--at-good"

    def diff(first, second, folder):
        [told] = run.json("diff", first, second, "--inventory", f"s3://{reports}/{folder}")
        rows = rows_of(s3, reports, told["manifest"].removeprefix(f"s3://{reports}/"))
        assert told["changes"] == len(rows)
        return rows

    spoil(s3, bucket)
    run("diff", good, bucket, "--inventory", f"s3://{reports}", code=1, said=reports)
    s3.create_bucket(Bucket=reports)
    rows = diff(good, bucket, "d")
    assert [(row["Key"], row["Change"], row["Size"]) for row in rows] == [
        ("a/large", "deleted", "100000"),
        ("a/new", "added", "100000"),
        ("a/small", "replaced", "5"),
        ("b/ü &+", "replaced", "4"),
    ]
    assert rows[2]["ETag"] == hashlib.md5(b"SMALL").hexdigest()
    *_, listed, links = keys(s3, reports)
    assert listed.startswith(f"d/{bucket}/since-{good}/data/")
    assert read(s3, reports, links).decode() == f"s3://{reports}/{listed}\n"
    assert diff(f"{good}/b", f"{bucket}/b", "folder/") == rows[3:]
    assert diff(good, good, "") == []


def admit(s3, **conditions):
    condition = {"StringEquals": {"s3:x-amz-acl": "bucket-owner-full-control"}, **conditions}
    statement = allow("s3:PutObject", "arn:aws:s3:::reports/*", Principal={"Service": "s3.amazonaws.com"}, Condition=condition)
    s3.put_bucket_policy(Bucket="reports", Policy=policy(statement))


def newest(s3, folder):
    """The rows of the last report, unless there is none or its manifest is being replaced."""
    complete = [key for key in keys(s3, "reports") if key.startswith(folder) and key.endswith(".checksum")]
    try:
        return complete and rows_of(s3, "reports", complete[-1].replace(".checksum", ".json"))
    except AssertionError:
        return None


def test_configurations_are_kept_by_id_and_checked(server, s3, bucket):
    with ThreadPoolExecutor(4) as pool:
        made = list(pool.map(lambda name: configure(s3, bucket, name, IsEnabled=False, Filter={"Prefix": " ü<"}), "abcd"))
    s3.delete_bucket_inventory_configuration(Bucket=bucket, Id="a")
    assert code(s3.delete_bucket_inventory_configuration, Bucket=bucket, Id="a") == "NoSuchConfiguration"
    assert code(configure, s3, bucket, "a/b") == code(configure, s3, bucket, Id="other") == "InvalidArgument"
    assert code(configure, s3, bucket, destination={"Format": "ORC"}) == "NotImplemented"
    assert s3.list_bucket_inventory_configurations(Bucket=bucket)["InventoryConfigurationList"] == made[1:]
    assert s3.get_bucket_inventory_configuration(Bucket=bucket, Id="b")["InventoryConfiguration"] == made[1]

    sizes = {"ForAllValues:StringEquals": {"s3:InventoryAccessibleOptionalFields": ["Size"]}}
    user = Identity(server, ACCESS_KEY, SECRET_KEY).user(f"clerk-{bucket}", allow("s3:PutInventoryConfiguration", Condition=sizes)).s3
    configure(user, bucket, IsEnabled=False, OptionalFields=["Size"])
    assert code(configure, user, bucket, OptionalFields=["Size", "ObjectOwner"]) == "AccessDenied"


def test_reports_are_delivered_day_after_day(make_server):
    server = make_server(flags=["--lifecycle-day", "3"]).start()
    s3 = server.client()
    s3.create_bucket(Bucket="photos", ObjectLockEnabledForBucket=True)
    s3.create_bucket(Bucket="reports")
    admit(s3)
    kept = {"ServerSideEncryption": "AES256", "ObjectLockLegalHoldStatus": "ON", "ACL": "public-read"}
    version = s3.put_object(Bucket="photos", Key="a/gone", Body=b"old", **kept)["VersionId"]
    marker = s3.delete_object(Bucket="photos", Key="a/gone")["VersionId"]
    s3.put_object(Bucket="photos", Key='b "ü",', Body=b"")
    fields = s3.meta.service_model.shape_for("InventoryOptionalField").enum
    encrypted = {"Prefix": "d", "Encryption": {"SSES3": {}}}
    configure(s3, "photos", "off", IsEnabled=False)
    configure(s3, "photos", "versions", encrypted, IncludedObjectVersions="All", OptionalFields=fields, Filter={"Prefix": "a/"})
    configure(s3, "photos")

    rows = wait_until(lambda: newest(s3, "d/photos/versions/"))
    columns = ["VersionId", "IsLatest", "IsDeleteMarker", "Size", "EncryptionStatus", "ObjectLockLegalHoldStatus"]
    expected = [[marker, "true", "true", "", "", ""], [version, "false", "false", "3", "SSE-S3", "ON"]]
    assert [[row[name] for name in columns] for row in rows] == expected
    assert {grant["type"] for grant in json.loads(base64.b64decode(rows[1]["ObjectAccessControlList"]))["grants"]} == {"Group", "CanonicalUser"}
    assert s3.head_object(Bucket="reports", Key=keys(s3, "reports")[0])["ServerSideEncryption"] == "AES256"
    assert wait_until(lambda: newest(s3, "photos/all/")) == [{"Bucket": "photos", "Key": 'b "ü",'}]
    s3.put_object(Bucket="photos", Key="c", Body=b"")
    wait_until(lambda: len(newest(s3, "photos/all/") or []) == 2)
    wait_until(lambda: json.loads(call(server, "GET", "photos?stonecrop-snapshots")[1])["snapshots"] == [])
    assert not any("/off/" in key for key in keys(s3, "reports"))


def test_a_parquet_report_has_typed_columns_and_plain_keys(make_server):
    import pyarrow.parquet

    server = make_server(flags=["--lifecycle-day", "3"]).start()
    s3, key = server.client(), 'b "ü", +'
    s3.create_bucket(Bucket="photos", ObjectLockEnabledForBucket=True)
    s3.create_bucket(Bucket="reports")
    admit(s3)
    version = s3.put_object(Bucket="photos", Key=key, Body=b"old")["VersionId"]
    marker = s3.delete_object(Bucket="photos", Key=key)["VersionId"]
    fields = s3.meta.service_model.shape_for("InventoryOptionalField").enum
    configure(s3, "photos", destination={"Format": "Parquet"}, IncludedObjectVersions="All", OptionalFields=fields)
    assert s3.get_bucket_inventory_configuration(Bucket="photos", Id="all")["InventoryConfiguration"]["Destination"]["S3BucketDestination"]["Format"] == "Parquet"

    name = wait_until(lambda: [name for name in keys(s3, "reports") if name.endswith("manifest.json")])[0]
    manifest = json.loads(read(s3, "reports", name))
    assert manifest["fileFormat"] == "Parquet" and "optional int64 last_modified_date (TIMESTAMP(MILLIS,true));" in manifest["fileSchema"]
    [file] = manifest["files"]
    content = read(s3, "reports", file["key"])
    assert (len(content), hashlib.md5(content).hexdigest()) == (file["size"], file["MD5checksum"])
    rows = pyarrow.parquet.read_table(pyarrow.BufferReader(content)).to_pylist()
    columns = ["bucket", "key", "version_id", "is_latest", "is_delete_marker", "size", "e_tag", "is_multipart_uploaded"]
    assert [[row[column] for column in columns] for row in rows] == [
        ["photos", key, marker, True, True, None, None, None],
        ["photos", key, version, False, False, 3, hashlib.md5(b"old").hexdigest(), False],
    ]
    assert rows[1]["last_modified_date"] == s3.list_object_versions(Bucket="photos")["Versions"][0]["LastModified"]


def test_a_destination_takes_reports_only_from_whom_it_names(make_server):
    server = make_server(flags=["--lifecycle-day", "3"]).start()
    s3, (described, other) = server.client(), account(server, "auditors")
    theirs = other.s3
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="a", Body=b"")
    theirs.create_bucket(Bucket="reports")
    admit(theirs)
    configure(s3, "photos", "mistaken", {"AccountId": "123456789012"})
    configure(s3, "photos", "right", {"AccountId": described["account_id"]})
    wait_until(lambda: "does not allow s3.amazonaws.com to write" in server.log())
    assert keys(theirs, "reports") == []
    admit(theirs, ArnLike={"aws:SourceArn": "arn:aws:s3:::photos"})
    assert wait_until(lambda: newest(theirs, "photos/right/")) == [{"Bucket": "photos", "Key": "a"}]
    assert all(key.startswith("photos/right/") for key in keys(theirs, "reports"))
