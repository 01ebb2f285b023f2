"""Two sites of a release with events, replication and a backup repository. scripts/compatibility/keep-release archives them.

The site `home` runs all links and pairs. The site `tokyo` is their target. Both are killed with work pending: events are undelivered, and
each site has changes that the other has not received.
"""

import hashlib
import json
import os
import pathlib
import subprocess
from typing import Any

import urllib3

from support.kept_store import KeptStore
from support.machine_clock import machine_clock
from support.signed import sign
from support.stonecrop import ACCESS_KEY, SECRET_KEY, Server, binary, wait_until

ARCHIVE_NAME = "sites"
# `home` stores this address, so only one copy of the archive runs on a machine at a time. See `addresses_held`.
TOKYO_ADDRESS = "127.66.88.11:9002"
# The bucket at `home`, and the site and flags of its replication. The site `plain` is `tokyo`, used as a generic S3 service.
LINKS = {
    "exact": ["tokyo"],
    "keeping": ["tokyo", "--keep-deleted"],
    "current": ["plain"],
    "paired": ["tokyo", "--two-way"],
    "unversioned": ["tokyo", "--two-way", "--last-writer-wins"],
}
PAIRS = ["paired", "unversioned"]
EVENTS = "events"
# One notification target for each record format.
TARGETS = {"amazon": "arn:stonecrop:sqs::amazon:webhook", "minio": "arn:minio:sqs::minio:webhook"}
# The smallest object that is stored in shards.
SHARDED_SIZE = 16_385


class Site(Server):
    """A server with one disk, optionally at a fixed address."""

    def __init__(self, root: pathlib.Path, fixed_address: str | None = None) -> None:
        super().__init__(root)
        self.fixed_address = fixed_address
        # Without a time service the server does not trust the time since the archive was made.
        # Feeds and pinned snapshots therefore do not expire, however old the archive is.
        self.environment |= machine_clock(root, is_kept=False)
        self.s3 = self.client()

    @property
    def host(self) -> str:
        return self.fixed_address or super().host

    def command(self) -> list[str]:
        words = super().command()
        words[words.index("--address") + 1] = self.host
        return words

    def run(self, *words: str, standard_input: str = "") -> str:
        """Runs a command against this site, in the directory that has the backup repository. The command must succeed."""
        environment = {
            "HOME": str(self.root), "PATH": os.defpath, "AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
            "AWS_ENDPOINT_URL": self.endpoint, "STONECROP_ADMIN_URL": f"http://127.0.0.1:{self.admin_port}",
            "STONECROP_BACKUP_KEY_FILE": "vault.key",
        }
        command = [binary().resolve(), *words]
        done = subprocess.run(command, cwd=self.root.parent, env=environment, input=standard_input, capture_output=True, text=True)
        assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
        return done.stdout

    def get_json(self, path: str) -> Any:
        """Sends a signed GET for an extension of the S3 API."""
        request = sign("GET", f"{self.endpoint}/{path}")
        with urllib3.PoolManager(retries=False) as pool:
            response = pool.request("GET", request.url, headers=dict(request.headers))
        assert response.status == 200, response.data
        return json.loads(response.data)

    def put(self, bucket: str, key: str, size: int = 100, **options: Any) -> None:
        """Writes an object whose content depends on the site and the key."""
        self.s3.put_object(Bucket=bucket, Key=key, Body=(f"{self.root.name} {key}\n".encode() * size)[:size], **options)

    def objects(self, bucket: str) -> dict[str, str]:
        """The SHA-256 of each current object, without the marker of plain replication."""
        keys = {entry["Key"] for entry in self.s3.list_objects_v2(Bucket=bucket).get("Contents", [])} - {".stonecrop-replica"}
        return {key: hashlib.sha256(self.s3.get_object(Bucket=bucket, Key=key)["Body"].read()).hexdigest() for key in sorted(keys)}

    def versions(self, bucket: str) -> list[list[str]]:
        """Key, version id, date and ETag of each version and delete marker."""
        listing = self.s3.list_object_versions(Bucket=bucket)
        found = listing.get("Versions", []) + listing.get("DeleteMarkers", [])
        return [[entry["Key"], entry["VersionId"], entry["LastModified"].isoformat(), entry.get("ETag", "")] for entry in found]

    def contents(self) -> dict[str, Any]:
        return {bucket: {"objects": self.objects(bucket), "versions": self.versions(bucket)} for bucket in LINKS}

    def changes(self, after: str = "") -> list[dict[str, Any]]:
        return self.get_json(f"{EVENTS}?{after and f'after={after}&'}stonecrop-changes=")["changes"]

    def conflicts(self) -> Any:
        return self.get_json("unversioned?conflicts=&stonecrop-replication=")


class KeptSites(KeptStore):
    """Both sites and the backup repository below `root`. `home` sends its events to `webhook_url`."""

    def __init__(self, root: pathlib.Path, webhook_url: str) -> None:
        self.root = root
        self.home, self.tokyo = Site(root / "home"), Site(root / "tokyo", TOKYO_ADDRESS)
        self.home.flags += [f"--notify={name}={webhook_url}/{name}" for name in TARGETS]
        self.nodes = [self.tokyo, self.home]

    def other_paths(self) -> list[pathlib.Path]:
        return [self.root / "vault.key", self.root / "vault", *(self.root / "vault").rglob("*")]

    def wait_for_replication(self) -> None:
        for bucket in LINKS:
            wait_until(lambda: self.state(bucket) in ("proven", "compared"), what=f"the replication of {bucket}")

    def state(self, bucket: str) -> str:
        return self.home.get_json(f"{bucket}?stonecrop-replication=")["targets"][0]["state"]

    def fill(self) -> dict[str, Any]:
        """Fills two new sites and kills them. Returns the manifest: the state that the release itself reported."""
        self.start()
        manifest: dict[str, Any] = {"key": self.create_user()}
        self.create_links()
        self.home.run("backup", "init", "vault")
        self.home.run("backup", "run", "vault", "--all", "--with-secrets")
        self.create_conflict()
        self.home.run("backup", "run", "vault", "--all", "--with-secrets")
        manifest |= {"backup": self.home.contents(), "conflicts": self.home.conflicts()}
        self.tokyo.stop()
        manifest["changes"] = self.queue_events()
        for bucket in LINKS:
            self.home.put(bucket, "pending at home", SHARDED_SIZE if bucket == "exact" else 100)
            self.delete(self.home, bucket, "deleted at home")
        manifest["home"] = self.home.contents()
        self.home.kill()
        self.tokyo.start()
        for bucket in PAIRS:
            self.tokyo.put(bucket, "pending at tokyo")
            self.delete(self.tokyo, bucket, "deleted at tokyo")
        manifest["tokyo"] = self.tokyo.contents()
        self.tokyo.kill()
        return manifest

    @staticmethod
    def delete(site: Site, bucket: str, key: str) -> None:
        """Deletes the only version of `key` permanently. A pair needs its stored base to replicate such a deletion."""
        [version] = site.s3.list_object_versions(Bucket=bucket, Prefix=key)["Versions"]
        site.s3.delete_object(Bucket=bucket, Key=key, VersionId=version["VersionId"])

    def create_user(self) -> list[str]:
        """Creates a user with read access. Identity replication and the backup both copy it."""
        self.home.run("admin", "user", "create", "ann")
        self.home.run("admin", "policy", "attach", "AmazonS3ReadOnlyAccess", "--user", "ann")
        key = json.loads(self.home.run("admin", "key", "create", "ann", "--json"))
        return [key["access_key"], key["secret_key"]]

    def create_links(self) -> None:
        for name, flag in {"tokyo": "--identities", "plain": "--plain"}.items():
            options = [flag, "--every", "1s", "--hold", "3650d"]
            self.home.run("site", "add", name, self.tokyo.endpoint, *options, standard_input=f"{ACCESS_KEY}\n{SECRET_KEY}")
        self.tokyo.s3.create_bucket(Bucket="current")
        for bucket, words in LINKS.items():
            self.home.s3.create_bucket(Bucket=bucket)
            if bucket not in ("current", "unversioned"):
                self.home.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
            for key in ("deleted at home", "deleted at tokyo", "overwritten", "overwritten"):
                self.home.put(bucket, key)
            self.home.put(bucket, "encrypted", ServerSideEncryption="AES256")
            self.home.run("replicate", bucket, *words)
        self.home.put("paired", "sharded", SHARDED_SIZE)
        self.wait_for_replication()

    def create_conflict(self) -> None:
        """Writes one key at both sites while they cannot reach each other, then lets them merge."""
        self.tokyo.stop()
        self.home.put("unversioned", "conflict")
        self.home.stop()
        self.tokyo.start()
        for bucket in PAIRS:
            self.tokyo.put(bucket, "conflict")
        self.home.start()
        self.wait_for_replication()

    def queue_events(self) -> list[dict[str, Any]]:
        """Causes events that the unreachable webhook cannot confirm. Returns them as the change feed lists them."""
        s3 = self.home.s3
        s3.create_bucket(Bucket=EVENTS)
        s3.put_bucket_versioning(Bucket=EVENTS, VersioningConfiguration={"Status": "Enabled"})
        rules = [{"Id": name, "QueueArn": arn, "Events": ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"]} for name, arn in TARGETS.items()]
        s3.put_bucket_notification_configuration(Bucket=EVENTS, NotificationConfiguration={"QueueConfigurations": rules})
        # The first read starts the feed.
        self.home.changes()
        self.home.put(EVENTS, "red flower ü.jpg")
        s3.copy_object(Bucket=EVENTS, Key="copy", CopySource={"Bucket": EVENTS, "Key": "red flower ü.jpg"})
        self.delete(self.home, EVENTS, "copy")
        s3.delete_object(Bucket=EVENTS, Key="red flower ü.jpg")
        return self.home.changes()
