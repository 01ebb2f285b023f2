"""Stores that several releases have written in turn, or that were killed midway. scripts/compatibility/keep-histories archives them."""

import contextlib
import datetime
import hashlib
import json
import os
import pathlib
import time
from collections.abc import Iterator
from typing import Any
from unittest.mock import patch

from support.errors import code
from support.identities import Identity, admin
from support.kept_sites import Site
from support.kept_store import NODE_ADDRESS, RELEASES, KeptStore
from support.machine_clock import machine_clock
from support.snapshots import read

HISTORIES = RELEASES / "histories"
# `home` stores this address of its tier or partner. See `addresses_held`.
REMOTE_ADDRESS = "127.66.88.13:9002"
# The number of disks of each node.
LAYOUTS = {
    "chain": [4], "passes": [4], "three-0.6": [2, 2, 2], "three-0.7": [2, 2, 2], "unfinished": [4], "rolled-back": [4], "classes": [4],
    "keys": [1], "access": [1], "work": [1],
}
# More than may fail in a pass of a pair, and more than one batch of a purge.
BULK_COUNT = 1100
# The history `access` is recorded at this time, and opened before its sessions expire.
ACCESS_TIME = datetime.datetime(2027, 1, 1, tzinfo=datetime.UTC)
# The users in the Helm chart's values, and their policies. Each name says what happens to the user under release 0.7.
CHART_USERS = {"reader": "readonly", "operator": "consoleAdmin"} | dict.fromkeys(
    ["writer", "detached", "keyless", "rotated", "disabled", "deleted"], "readwrite"
)


class History(KeptStore):
    """The stores of the history `name` below `root`. Clients use `home`. `remote` is its tier or its partner."""

    def __init__(self, root: pathlib.Path, name: str) -> None:
        self.root, self.name = root, name
        self.members = [Site(root / f"node{number}") for number in range(1, len(LAYOUTS[name]) + 1)]
        for number, (node, count) in enumerate(zip(self.members, LAYOUTS[name]), 1):
            node.disks = [node.root / f"disk{disk}" for disk in range(1, count + 1)]
            node.flags += ["--node-address", NODE_ADDRESS.format(number)] if len(self.members) > 1 else []
        self.home, self.nodes = self.members[0], list(self.members)
        if name == "keys":
            self.home.flags += ["--key-file", str(root / "keys.toml")]
        if name in ("classes", "work"):
            self.remote = Site(root / "remote", REMOTE_ADDRESS)
            self.nodes.insert(0, self.remote)

    def other_paths(self) -> list[pathlib.Path]:
        return [*self.root.glob("keys.toml"), *self.root.glob("vault*"), *self.root.glob("vault/**/*")]

    def admin(self, *words: str) -> Any:
        """Runs an admin command that must succeed, and returns its JSON."""
        done = admin(self.home, *words, "--json")
        assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
        return json.loads(done.stdout or "null")

    def level(self) -> int:
        return int(self.admin("upgrade", "status")["level"])

    def pool_sizes(self) -> dict[str, int]:
        """The bytes that each class stores."""
        return {entry["name"]: entry["pool"]["bytes"] for entry in self.admin("class", "list")["classes"]}

    def provision(self, policies: dict[str, str], **more: str) -> None:
        """Gives the next start a plan like that of the Helm chart, with rate limits."""
        users = [
            {"name": name, "keys": [{"access_key": name, "secret_key": f"secret-of-{name}"}], "policies": [policy]}
            for name, policy in policies.items()
        ]
        buckets = [{"name": "guarded", "access": "none"}, {"name": "published", "access": "download"}]
        limits = [{"key": name, "read_requests": 1000} for name in ("reader", "writer")]
        (self.root / "plan.json").write_text(json.dumps({"buckets": buckets, "users": users, "limits": limits, **more}))
        self.home.flags = ["--provision", str(self.root / "plan.json")]


def versions(site: Site, bucket: str, prefix: str = "") -> list[dict[str, Any]]:
    """All versions and delete markers below a prefix."""
    listing = site.s3.get_paginator("list_object_versions").paginate(Bucket=bucket, Prefix=prefix).build_full_result()
    return [*listing.get("Versions", []), *listing.get("DeleteMarkers", [])]


def bucket_contents(site: Site, bucket: str) -> dict[str, str]:
    """The SHA-256 of each version, by key and version id. Empty objects only add bulk, and are left out."""

    def digest(version: dict[str, Any]) -> str:
        if "Size" not in version:
            return "delete marker"
        return hashlib.sha256(read(site.s3, bucket, version["Key"], VersionId=version["VersionId"])).hexdigest()

    return {f"{version['Key']} {version['VersionId']}": digest(version) for version in versions(site, bucket) if version.get("Size") != 0}


def contents(site: Site) -> dict[str, dict[str, str]]:
    """The contents of all buckets, and of their snapshots whose names start with `kept`."""
    buckets = [entry["Name"] for entry in site.s3.list_buckets()["Buckets"]]
    snapshots = [entry["Name"] for bucket in buckets for entry in site.s3.list_buckets(Prefix=f"{bucket}--at-kept")["Buckets"]]
    return {name: bucket_contents(site, name) for name in [*buckets, *snapshots]}


def rights(site: Site, credentials: dict[str, list[str]]) -> dict[str, str]:
    """Whether each of the named credentials may read (`r`) and write (`w`) in the bucket `guarded`."""

    def letters(s3: Any) -> str:
        refusals = {"r": code(s3.get_object, Bucket="guarded", Key="a"), "w": code(s3.put_object, Bucket="guarded", Key="empty")}
        return "".join(letter for letter, refusal in refusals.items() if refusal is None)

    return {name: letters(Identity(site, *keys).s3) for name, keys in credentials.items()}


@contextlib.contextmanager
def clock_at(site: Site, start: datetime.datetime) -> Iterator[None]:
    """Runs the server, the admin commands and boto3's signatures on a clock that shows `start` now."""
    ahead = int(start.timestamp() - time.time())
    environment = machine_clock(site.root, ahead)
    site.environment |= environment
    now = lambda **_: datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=ahead)
    with patch("botocore.auth.get_current_datetime", now), patch("botocore.crt.auth.get_current_datetime", now):
        with patch.dict(os.environ, environment):
            yield
