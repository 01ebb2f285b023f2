"""A server with a storage class at a remote tier."""

import json

from support.commands import Commands
from support.errors import refused
from support.stonecrop import ACCESS_KEY, SECRET_KEY, admin, wait_until


class Tiered:
    """A server with the bucket `data`, and a remote store with the bucket `cold`."""

    def __init__(self, server, remote, folder):
        self.server, self.remote, self.s3, self.cold = server, remote, server.client(), remote.client()
        self.s3.create_bucket(Bucket="data")
        self.cold.create_bucket(Bucket="cold")
        self.url = f"{remote.endpoint}/cold/prefix"
        self.credentials = folder / "cold.toml"
        self.run = Commands(folder, server.endpoint)
        self.run.environment["STONECROP_ADMIN_URL"] = f"http://127.0.0.1:{server.admin_port}"

    def tier(self, url=None, secret=SECRET_KEY):
        """Returns the options that name the tier."""
        self.credentials.write_text(f'access_key = "{ACCESS_KEY}"\nsecret_key = "{secret}"\n')
        return "--tier", url or self.url, "--credentials-file", str(self.credentials)

    def define(self, name="GLACIER_IR", url=None):
        self.run("admin", "class", "set", name, *self.tier(url), "--yes", "--wait")

    def change_remote_secret(self, secret):
        environment = self.remote.environment
        environment["STONECROP_PREVIOUS_SECRET_KEY"] = environment["STONECROP_SECRET_KEY"]
        environment["STONECROP_SECRET_KEY"] = environment["MINIO_ROOT_PASSWORD"] = secret
        self.remote.restart()

    def put(self, key, data, name="GLACIER_IR", **more):
        self.s3.put_object(Bucket="data", Key=key, Body=data, StorageClass=name, **more)

    def get(self, key, **more):
        return self.s3.get_object(Bucket="data", Key=key, **more)["Body"].read()

    def refusal(self, key):
        return refused(self.get, key)[0]

    def remote_keys(self):
        """The keys at the tier, without the markers."""
        keys = [entry["Key"] for entry in self.cold.list_objects_v2(Bucket="cold").get("Contents", [])]
        return [key for key in keys if "/-owner/" not in key]

    def classes(self):
        return json.loads(self.run("admin", "class", "list", "--json"))

    def warns_of_missing_data(self):
        return b"data is missing at the tier" in admin(self.server.admin_port, "info").stdout

    def lose_all(self):
        for key in self.remote_keys():
            self.cold.delete_object(Bucket="cold", Key=key)

    def settle(self, remote_count):
        """Waits until all data is in its home pool, and the tier has so many objects."""
        wait_until(lambda: self.classes()["rewrite"]["finished"] and len(self.remote_keys()) == remote_count, what="the rewrite")
