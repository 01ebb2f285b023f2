"""Starts a peer with the command of `--peer NAME=COMMAND`."""

import dataclasses
import shlex
import signal

from ..harness.deployment import Deployment, Server
from . import minio


@dataclasses.dataclass
class Custom(Server):
    name: str
    command: str
    features = ("plain",)
    # The command may be a wrapper that has to clean up.
    stop_signal = signal.SIGTERM

    def start(self, deployment: Deployment) -> str:
        variables = minio.VARIABLES | {"RUSTFS_ACCESS_KEY": self.keys[0], "RUSTFS_SECRET_KEY": self.keys[1]}
        for node, port in deployment.ports.items():
            command = self.command.format(
                host=deployment.layout.host, port=port, node=node, directory=deployment.home(node),
                directories=shlex.join(map(str, deployment.directories(node))), urls=shlex.join(minio.drive_urls(deployment)),
            )  # fmt: skip
            deployment.spawn(node, *shlex.split(command), **variables)
        return f"`{self.command}`; durability not verified"
