"""Starts SeaweedFS. It applies erasure coding only to full volumes, so a cluster uses replication."""

import json
import pathlib
import urllib.request
from typing import Any

from support import stonecrop

from ..harness.deployment import START_SECONDS_MAX, Deployment, Server
from ..harness.load import BUCKET

# The number of volumes that SeaweedFS creates for a new bucket by default.
VOLUMES = 7


class SeaweedFs(Server):
    name, program = "seaweedfs", "weed"

    def start(self, deployment: Deployment) -> str:
        layout = deployment.layout
        port, grpc_port = stonecrop.free_port(), free_grpc_port(deployment, "master")
        master = [f"-master.port={port}", f"-master.port.grpc={grpc_port}", "-master.peers=none", "-master.telemetry=false"]
        master += ["-master.volumeSizeLimitMB=1024", f"-master.defaultReplication={'000' if layout.nodes == 1 else '001'}"]
        follower = ["-master=false", f"-master.peers={layout.host}:{port}.{grpc_port}"]
        for node in deployment.ports:
            flags = [f"-ip={layout.host}", f"-dir={','.join(map(str, deployment.directories(node)))}", *ports(deployment, "volume")]
            if node <= 2:
                flags += ["-filer", f"-filer.localSocket=filer{node}.sock", *ports(deployment, "filer")]
            flags += [*master, *self.gateway_flags(deployment)] if node == 1 else follower
            deployment.spawn(node, self.program, "-logtostderr", "server", *flags)
            if node == 1:
                # The second filer exits if the first is registered but not yet listening.
                deployment.wait_for("the first node", deployment.client().list_buckets)
        deployment.wait_for("all volume servers", lambda: count_volume_servers(f"{layout.host}:{port}") == layout.nodes)
        # A new master delays the creation of volumes by about 15 seconds, and concurrent uploads fail during that time.
        deployment.wait_for("volumes", lambda: ask(f"{layout.host}:{port}", f"vol/grow?collection={BUCKET}&count={VOLUMES}"))
        copies = "1 copy" if layout.nodes == 1 else "2 copies on different nodes; 2 filers with asynchronous replication; 1 master"
        return f"{deployment.run(self.program, 'version').splitlines()[0]}; {copies}; does not sync (its default)"

    def gateway_flags(self, deployment: Deployment) -> list[str]:
        identity = {"name": "root", "credentials": [{"accessKey": self.keys[0], "secretKey": self.keys[1]}], "actions": ["Admin"]}
        config = deployment.root / "s3.json"
        config.write_text(json.dumps({"identities": [identity]}))
        flags = ["-s3", f"-s3.config={config}", f"-s3.port={deployment.ports[1]}", f"-s3.port.grpc={free_grpc_port(deployment, 's3')}"]
        flags += ["-s3.port.iceberg=0", "-s3.localSocket=s3.sock"]
        if deployment.feature == "tls":
            flags += [f"-s3.cert.file={deployment.certificate}", f"-s3.key.file={deployment.private_key}"]
        return flags


def free_grpc_port(deployment: Deployment, service: str) -> int:
    """SeaweedFS also creates a Unix socket for each gRPC port, at a path that cannot be configured."""
    port = stonecrop.free_port()
    deployment.stray_files.append(pathlib.Path(f"/tmp/seaweedfs-{service}-grpc-{port}.sock"))
    return port


def ports(deployment: Deployment, service: str) -> list[str]:
    return [f"-{service}.port={stonecrop.free_port()}", f"-{service}.port.grpc={free_grpc_port(deployment, service)}"]


def ask(master: str, path: str) -> Any:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{master}/{path}", timeout=START_SECONDS_MAX) as response:
        return json.load(response)


def count_volume_servers(master: str) -> int:
    centers = ask(master, "dir/status")["Topology"]["DataCenters"] or []
    return sum(len(rack["DataNodes"] or []) for center in centers for rack in center["Racks"] or [])
