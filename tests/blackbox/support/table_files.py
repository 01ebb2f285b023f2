"""Finds the files of a warehouse through S3 alone, as a check of the catalog's own traversal."""

import json

from support import manifests

CATALOG = ".stonecrop/catalog/"


def list_keys(s3, bucket, prefix):
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket=bucket, Prefix=prefix)
    return {item["Key"] for page in pages for item in page.get("Contents", [])}


def stored_keys(s3, bucket):
    """Returns all keys but those of the catalog's records."""
    return {key for key in list_keys(s3, bucket, "") if not key.startswith(CATALOG)}


def referenced_keys(s3, bucket):
    """Returns the keys of the files that tables and views reference. Raises an error if a metadata file or a manifest is missing."""
    key_of = lambda path: path.split("/", 3)[3]
    read = lambda key: s3.get_object(Bucket=bucket, Key=key)["Body"].read()
    rows = lambda files: [row for path in files for row in manifests.decode(read(key_of(path)))]
    paths = set()
    for record in list_keys(s3, bucket, CATALOG + "tables/") | list_keys(s3, bucket, CATALOG + "views/"):
        current = json.loads(read(record))["metadata"]
        metadata = json.loads(read(key_of(current)))
        snapshots = metadata.get("snapshots", [])
        lists = {snapshot["manifest-list"] for snapshot in snapshots if "manifest-list" in snapshot}
        listed = {row["manifest_path"] for row in rows(lists)} | {path for snapshot in snapshots for path in snapshot.get("manifests", [])}
        paths |= {current} | lists | listed | {entry["metadata-file"] for entry in metadata.get("metadata-log", [])}
        paths |= {file["statistics-path"] for file in metadata.get("statistics", []) + metadata.get("partition-statistics", [])}
        paths |= {row["data_file"]["file_path"] for row in rows(listed) if row["status"] != manifests.DELETED}
    return set(map(key_of, paths))
