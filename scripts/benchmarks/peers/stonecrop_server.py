"""Starts a build of Stonecrop. scripts/cluster is not used because it does not support HTTPS."""

import dataclasses
import json
import re
from typing import Any

from ..harness.deployment import Deployment, Failure, Server


@dataclasses.dataclass
class Stonecrop(Server):
    name: str
    program: str
    log_flags: tuple[str, ...] = ("--log", "warn")

    def start(self, deployment: Deployment) -> str:
        layout = deployment.layout
        erasure = ["--erasure", layout.erasure] if layout.erasure else []
        if layout.nodes == 1:
            self.start_node(deployment, 1, *erasure)
        else:
            self.start_cluster(deployment, erasure)
        code = deployment.wait_for("all disks", lambda: self.settled_code(deployment))
        if layout.erasure not in (None, code):
            raise Failure(f"the erasure code is {code} instead of {layout.erasure}")
        version = deployment.run(self.program, "--version").splitlines()[0]
        return f"{version}; reports {code}; syncs before each response" + ("; TLS between nodes" if 1 < layout.nodes else "")

    def start_cluster(self, deployment: Deployment, erasure: list[str]) -> None:
        addresses = deployment.node_addresses = {node: deployment.free_address(node) for node in deployment.ports}
        first = addresses[1]
        self.start_node(deployment, 1, "--init", "--node-address", first, *erasure)
        # The server refuses --init at a restart.
        deployment.commands[1][0].remove("--init")
        token = deployment.wait_for("the join token", lambda: re.search(r"(stonecrop1\.\S+)\s", deployment.log(1)))[1]
        for node in range(2, deployment.layout.nodes + 1):
            self.start_node(deployment, node, "--join", first, "--node-address", addresses[node], STONECROP_JOIN_TOKEN=token)
            deployment.wait_for(f"node {node} to join", (deployment.directories(node)[0] / "node").exists)

    def start_node(self, deployment: Deployment, node: int, *flags: str, **variables: str) -> None:
        admin = deployment.free_address(node)
        tls = ["--tls-cert", deployment.certificate, "--tls-key", deployment.private_key] if deployment.feature == "tls" else []
        command = [self.program, "server", "--address", deployment.address(node), "--admin-address", admin, *self.log_flags]
        variables |= {"STONECROP_ACCESS_KEY": self.keys[0], "STONECROP_SECRET_KEY": self.keys[1]}
        deployment.spawn(node, *command, *flags, *tls, *deployment.directories(node), **variables)
        deployment.admin_urls[node] = deployment.url(admin)

    def admin(self, deployment: Deployment, *words: str) -> Any:
        """Runs an admin command at the first node, and returns its JSON output."""
        return json.loads(deployment.run(self.program, "admin", "--endpoint", deployment.admin_urls[1], *words, "--json"))

    def settled_code(self, deployment: Deployment) -> str | None:
        """Returns the erasure code once all disks are in use and no slot is moving."""
        info = self.admin(deployment, "info")
        in_use = sum(0 < disk["slots"] for disk in info["disks"])
        is_changing = any(info[field] for field in ("slots_moving", "slots_rebuilding", "slots_vacant", "silent_nodes"))
        return info["profile"] if in_use == deployment.layout.nodes * deployment.layout.disks and not is_changing else None
