"""Creates the seeds, and removes the buckets of a test.

A seed is a snapshot of a deleted bucket. It is therefore read-only and absent from ListBuckets, and its name is free for the fork.
"""

import base64
import hashlib
import json
from pathlib import Path
from urllib.parse import quote, unquote_plus
from xml.etree import ElementTree

from .errors import StonecropError
from .process import Process

DEFAULT_BUCKET = "test"
SNAPSHOT = "seed"
DELETED = "deleted_"
NO_HOLD = b"<LegalHold><Status>OFF</Status></LegalHold>"


def names(process: Process, prefix: str = "") -> list[str]:
    listing = ElementTree.fromstring(process.request("GET", f"/?prefix={prefix}" if prefix else "/"))
    return [name.text or "" for name in listing.iterfind("{*}Buckets/{*}Bucket/{*}Name")]


def seed_folders(root: Path) -> list[Path]:
    if not root.is_dir():
        raise StonecropError(f"stonecrop_seed: {root} is not a folder")
    entries = sorted(entry for entry in root.iterdir() if not entry.name.startswith("."))
    for entry in entries:
        if not entry.is_dir():
            raise StonecropError(f"stonecrop_seed: {entry} is in no bucket: move it into a subfolder with the bucket's name")
    return entries


def create_seeds(process: Process, folders: list[Path]) -> dict[str, str]:
    """Turns the folders and the provisioned buckets into seeds. Returns the deleted bucket of each name."""
    provisioned = names(process)
    for folder in folders:
        if folder.name not in provisioned:
            process.request("PUT", f"/{quote(folder.name)}")
        process.upload(folder, folder.name)
    if not folders and not provisioned:
        process.request("PUT", f"/{DEFAULT_BUCKET}")
    for bucket in names(process):
        process.request("PUT", f"/{bucket}--at-{SNAPSHOT}")
        process.request("POST", f"/{bucket}?stonecrop-remove")
    return {deleted.split("_")[1]: deleted for deleted in names(process, DELETED)}


def fork(process: Process, seed: str, bucket: str) -> None:
    process.request("POST", f"/{seed}--at-{SNAPSHOT}?stonecrop-fork&to={bucket}")


def remove_all(process: Process, seeds: set[str]) -> None:
    """Removes all buckets and snapshots except the seeds. Raises StonecropError if only a new server can restore that state."""
    for bucket in names(process):
        try:
            process.request("POST", f"/{bucket}?stonecrop-remove")
        except StonecropError:
            remove_protected(process, bucket)
    deleted = set(names(process, DELETED))
    if seeds - deleted:
        raise StonecropError("the test deleted a seed")
    for bucket in deleted - seeds:
        for snapshot in json.loads(process.request("GET", f"/{bucket}?stonecrop-snapshots"))["snapshots"]:
            process.request("DELETE", f"/{bucket}--at-{snapshot['name']}")


def remove_protected(process: Process, bucket: str) -> None:
    """Removes a bucket that has a denying policy, or object lock and at most one page of versions."""
    process.request("DELETE", f"/{bucket}?policy")
    try:
        process.request("POST", f"/{bucket}?stonecrop-remove")
        return
    except StonecropError:
        page = ElementTree.fromstring(process.request("GET", f"/{bucket}?encoding-type=url&versions"))
        if page.findtext("{*}IsTruncated") == "true":
            raise
    checksum = {"Content-MD5": base64.b64encode(hashlib.md5(NO_HOLD, usedforsecurity=False).digest()).decode()}
    for entry in page.findall("{*}Version") + page.findall("{*}DeleteMarker"):
        key, version = quote(unquote_plus(entry.findtext("{*}Key", ""))), quote(entry.findtext("{*}VersionId", ""), safe="")
        target = f"/{bucket}/{key}?versionId={version}"
        if entry.tag.endswith("Version"):
            process.request("PUT", f"{target}&legal-hold", NO_HOLD, checksum)
        process.request("DELETE", target, headers={"x-amz-bypass-governance-retention": "true"})
    process.request("DELETE", f"/{bucket}")
