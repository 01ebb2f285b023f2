"""Reports of S3 Inventory, read as their consumers read them."""

import csv
import gzip
import hashlib
import json
from urllib.parse import unquote_plus

import pytest

from test_client import Commands
from test_snapshots import keys, read
from test_time_travel import spoil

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
