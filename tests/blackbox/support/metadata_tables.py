"""A bucket with a journal table and an inventory table."""

import itertools
import json

from support.snapshots import call
from support.stonecrop import wait_until
from support.warehouse import Refused, Warehouse

# An inventory is updated every second, and a replaced snapshot stays readable for as long.
SHORT_DAYS = ["--lifecycle-day", "24"]
FOREVER = {"RecordExpiration": {"Expiration": "DISABLED"}}
ENABLED, DISABLED = {"ConfigurationState": "ENABLED"}, {"ConfigurationState": "DISABLED"}
NUMBERS = itertools.count()


class Watched:
    """A bucket with metadata tables."""

    def __init__(self, server, journal=FOREVER, inventory=ENABLED, is_versioned=False):
        self.server, self.s3, self.bucket = server, server.client(), f"watched.{next(NUMBERS)}"
        self.s3.create_bucket(Bucket=self.bucket)
        if is_versioned:
            self.s3.put_bucket_versioning(Bucket=self.bucket, VersioningConfiguration={"Status": "Enabled"})
        configure(self.s3, self.bucket, journal, inventory)
        destination = self.result()["DestinationResult"]
        self.namespace = destination["TableNamespace"]
        self.lake = Warehouse(server, destination["TableBucketArn"].split("/")[-1], vended=True)

    def put(self, key, body=b"", **more):
        return self.s3.put_object(Bucket=self.bucket, Key=key, Body=body, **more)

    def result(self):
        return self.s3.get_bucket_metadata_configuration(Bucket=self.bucket)["GetBucketMetadataConfigurationResult"]["MetadataConfigurationResult"]

    def status(self, table):
        result = self.result()[f"{table.title()}TableConfigurationResult"]
        return result.get("Error", {}).get("ErrorCode") or result.get("TableStatus")

    def table(self, name):
        return self.lake.load(f"{self.namespace}.{name}")

    def rows(self, name):
        """Returns the rows in order of their sequence numbers, or None if a sweep has overtaken the reader."""
        import pyarrow.parquet

        try:
            table = self.table(name)
            files = [pyarrow.parquet.ParquetFile(pyarrow.BufferReader(table.read(path))) for path in table.data_files()]
        except Refused:
            return None
        return sorted((row for file in files for row in file.read().to_pylist()), key=lambda row: row["sequence_number"])

    def await_rows(self, name, count):
        wait_until(lambda: len(self.rows(name) or []) == count, what=f"{count} rows in the {name}")
        return wait_until(lambda: self.rows(name))

    def await_inventory(self):
        listing = list(self.s3.get_paginator("list_object_versions").paginate(Bucket=self.bucket))
        versions = [version for page in listing for version in page.get("Versions", []) + page.get("DeleteMarkers", [])]
        wanted = sorted((version["Key"], version["VersionId"], version.get("ETag", "").strip('"')) for version in versions)
        found = lambda: sorted((row["key"], row["version_id"] or "null", row["e_tag"] or "") for row in self.rows("inventory") or [])
        wait_until(lambda: found() == wanted, what="an inventory that equals the listing")

    def snapshots(self):
        return json.loads(call(self.server, "GET", f"{self.bucket}?stonecrop-snapshots")[1])["snapshots"]


def configure(s3, bucket, journal=FOREVER, inventory=ENABLED):
    wanted = {"JournalTableConfiguration": journal, "InventoryTableConfiguration": inventory}
    s3.create_bucket_metadata_configuration(Bucket=bucket, MetadataConfiguration=wanted)
