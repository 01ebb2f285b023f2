"""Starts Garage. It has no erasure coding, TLS, SSE-S3 or update check, and sends no telemetry by default."""

import json
import os

from support import stonecrop

from ..harness.deployment import Deployment, Server

# The bodies are incompressible, so compression would only cost CPU time.
CONFIG = """
metadata_dir = {metadata}
data_dir = [{directories}]
db_engine = "lmdb"
replication_factor = {copies}
metadata_fsync = true
data_fsync = true
compression_level = "none"
rpc_bind_addr = "{rpc}"
rpc_public_addr = "{rpc}"
rpc_secret = "{secret}"

[s3_api]
s3_region = "{region}"
api_bind_addr = "{address}"
"""


class Garage(Server):
    name = program = "garage"
    features = ("plain",)
    # Garage imports only keys in its own format.
    keys = "GK" + "0123" * 6, "0123" * 16

    def start(self, deployment: Deployment) -> str:
        # With fewer than three copies, Garage refuses writes after the loss of a node.
        copies, secret = min(3, deployment.layout.nodes), os.urandom(32).hex()
        for node in deployment.ports:
            directories = ", ".join(f'{{ path = {json.dumps(str(path))}, capacity = "100G" }}' for path in deployment.directories(node))
            config = CONFIG.format(
                metadata=json.dumps(str(deployment.home(node) / "metadata")), directories=directories, copies=copies,
                rpc=deployment.free_address(), secret=secret, region=stonecrop.REGION, address=deployment.address(node),
            )  # fmt: skip
            (deployment.home(node) / "garage.toml").write_text(config)
            deployment.spawn(node, *self.command(deployment, node), "server", RUST_LOG="warn")
        self.apply_layout(deployment)
        first = self.command(deployment, 1)
        deployment.wait_for("the access key", lambda: deployment.run(*first, "key", "import", "--yes", *self.keys))
        deployment.run(*first, "key", "allow", "--create-bucket", self.keys[0])
        version = deployment.run(self.program, "--version").partition(" [")[0]
        return f"{version}; replication factor {copies}; syncs data and metadata (not its default); LMDB; no compression"

    def command(self, deployment: Deployment, node: int) -> list[object]:
        return [self.program, "--config", deployment.home(node) / "garage.toml"]

    def apply_layout(self, deployment: Deployment) -> None:
        first = self.command(deployment, 1)
        for node in deployment.ports:
            own = self.command(deployment, node)
            deployment.wait_for(f"node {node}", lambda: deployment.run(*own, "status"))
            identity = deployment.run(*own, "node", "id", "--quiet").strip()
            for earlier in range(1, node):
                deployment.run(*self.command(deployment, earlier), "node", "connect", identity)
            deployment.run(*first, "layout", "assign", "--zone", f"zone{node}", "--capacity", "100G", identity.partition("@")[0])
        deployment.run(*first, "layout", "apply", "--version", 1)
