"""Starts a build of Stonecrop. scripts/cluster is not used because it does not support HTTPS."""

import dataclasses
import json
import re

from .deployment import Deployment, Failure, Server


@dataclasses.dataclass
class Stonecrop(Server):
    name: str
    program: str

    def start(self, deployment: Deployment) -> str:
        layout = deployment.layout
        erasure = ["--erasure", layout.erasure] if layout.erasure else []
        admin = self.start_node(deployment, 1, *erasure) if layout.nodes == 1 else self.start_cluster(deployment, erasure)
        code = deployment.wait_for("all disks", lambda: self.settled_code(deployment, admin))
        if layout.erasure not in (None, code):
            raise Failure(f"the erasure code is {code} instead of {layout.erasure}")
        version = deployment.run(self.program, "--version").splitlines()[0]
        return f"{version}; reports {code}; syncs before each response" + ("; TLS between nodes" if 1 < layout.nodes else "")

    def start_cluster(self, deployment: Deployment, erasure: list[str]) -> str:
        """Returns the admin URL of the first node."""
        first = deployment.free_address()
        admin = self.start_node(deployment, 1, "--init", "--node-address", first, *erasure)
        token = deployment.wait_for("the join token", lambda: re.search(r"(stonecrop1\.\S+)\s", deployment.log(1)))[1]
        for node in range(2, deployment.layout.nodes + 1):
            self.start_node(deployment, node, "--join", first, "--node-address", deployment.free_address(), STONECROP_JOIN_TOKEN=token)
            deployment.wait_for(f"node {node} to join", (deployment.directories(node)[0] / "node").exists)
        return admin

    def start_node(self, deployment: Deployment, node: int, *flags: str, **variables: str) -> str:
        """Returns the admin URL of the node."""
        admin = deployment.free_address()
        tls = ["--tls-cert", deployment.certificate, "--tls-key", deployment.private_key] if deployment.feature == "tls" else []
        command = [self.program, "server", "--address", deployment.address(node), "--admin-address", admin, "--log", "warn"]
        variables |= {"STONECROP_ACCESS_KEY": self.keys[0], "STONECROP_SECRET_KEY": self.keys[1]}
        deployment.spawn(node, *command, *flags, *tls, *deployment.directories(node), **variables)
        return deployment.url(admin)

    def settled_code(self, deployment: Deployment, admin: str) -> str | None:
        """Returns the erasure code once all disks are in use and no slot is moving."""
        info = json.loads(deployment.run(self.program, "admin", "--endpoint", admin, "info", "--json"))
        in_use = sum(0 < disk["slots"] for disk in info["disks"])
        is_changing = any(info[field] for field in ("slots_moving", "slots_rebuilding", "slots_vacant", "silent_nodes"))
        return info["profile"] if in_use == deployment.layout.nodes * deployment.layout.disks and not is_changing else None
