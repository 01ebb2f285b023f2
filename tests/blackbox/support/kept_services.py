"""A store of a release with a tier, an unfinished rewrite, bundles, tables and MinIO's identities. scripts/compatibility/keep-release archives it."""

import json
import pathlib
from typing import Any

from support.kept_sites import SHARDED_SIZE, Site
from support.kept_store import KeptStore
from support.minio_admin import READING, SECRET, add_key, admin_of, rights
from support.stonecrop import ACCESS_KEY, SECRET_KEY
from support.warehouse import Warehouse

ARCHIVE_NAME = "services"
# The store records this address, so only one copy of the archive runs on a machine at a time. See `addresses_held`.
TIER_ADDRESS = "127.66.88.12:9002"
BUCKETS = ["rewritten", "tiered", "small"]
ACCESS_KEYS = ["ann", "ann-reader", "bob", "disabled"]
# The small objects fill one bundle, and leave some waiting.
SMALL_COUNT = 260


class KeptServices(KeptStore):
    """The store `home` with four disks, and the server `tier` that has its tier, below `root`."""

    def __init__(self, root: pathlib.Path) -> None:
        self.root = root
        self.home, self.tier = Site(root / "home"), Site(root / "tier", TIER_ADDRESS)
        self.home.disks = [self.home.root / f"disk{number}" for number in (1, 2, 3, 4)]
        self.nodes = [self.tier, self.home]

    def other_paths(self) -> list[pathlib.Path]:
        return []

    def classes(self) -> Any:
        return json.loads(self.home.run("admin", "class", "list", "--json"))

    def contents(self) -> dict[str, Any]:
        """Everything that clients can observe of the store."""
        return {
            "objects": {bucket: self.home.objects(bucket) for bucket in BUCKETS},
            "rows": Warehouse(self.home, "lake").load("db.sales").amounts(),
            "rights": {key: rights(self.home, key, "guarded") for key in ACCESS_KEYS},
        }

    def fill(self) -> dict[str, Any]:
        """Fills a new store and kills it. Returns the manifest: the state that the release itself reported."""
        self.start()
        for bucket in [*BUCKETS, "lake", "guarded"]:
            self.home.s3.create_bucket(Bucket=bucket)
        self.fill_tier()
        self.fill_bundles()
        self.create_table()
        self.create_identities()
        self.begin_rewrite()
        manifest = self.contents()
        self.kill()
        return manifest

    def fill_tier(self) -> None:
        self.tier.s3.create_bucket(Bucket="cold")
        for key in ("first", "second"):
            self.home.put("tiered", key, SHARDED_SIZE, StorageClass="GLACIER_IR")
        (self.root / "cold.toml").write_text(f'access_key = "{ACCESS_KEY}"\nsecret_key = "{SECRET_KEY}"\n')
        tier = ["--tier", f"{self.tier.endpoint}/cold", "--credentials-file", "cold.toml"]
        self.home.run("admin", "class", "set", "GLACIER_IR", *tier, "--yes", "--wait")

    def fill_bundles(self) -> None:
        for number in range(SMALL_COUNT):
            self.home.put("small", f"{number:03}", 300)
        self.home.run("admin", "bundle")
        self.home.s3.delete_object(Bucket="small", Key="000")

    def create_table(self) -> None:
        lake = Warehouse(self.home, "lake")
        lake.create_namespace("db")
        lake.create_table("db.sales").append(1, 2).append(3)

    def create_identities(self) -> None:
        self.home.put("guarded", "a")
        minio = admin_of(self.home)
        for user in ("ann", "bob", "disabled"):
            minio.user_add(user, SECRET)
        for user in ("ann", "disabled"):
            minio.policy_set("readwrite", user=user)
        minio.user_disable("disabled")
        minio.group_add("writers", ["bob"])
        minio.policy_set("writeonly", group="writers")
        assert add_key(self.home, "ann", "ann-reader", policy=READING) == 200

    def begin_rewrite(self) -> None:
        """Leaves one object that was rewritten once, one that never was, and one in the newest pool."""
        self.home.put("rewritten", "forwarded", SHARDED_SIZE)
        self.home.run("admin", "class", "set", "STANDARD", "--compress", "--wait")
        self.home.put("rewritten", "in the closed pool", SHARDED_SIZE)
        self.home.run("admin", "rebalance", "pause")
        self.home.run("admin", "class", "set", "STANDARD", "--erasure", "3+1", "--yes")
        self.home.put("rewritten", "in the open pool", SHARDED_SIZE)
