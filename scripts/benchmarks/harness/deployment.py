"""The directories, ports and processes of one running server, and the interface that each kind of server implements."""

import abc
import contextlib
import dataclasses
import os
import pathlib
import signal
import subprocess
import time
from collections.abc import Callable
from typing import Any, Literal, TypeVar

import boto3
import botocore.config
import botocore.exceptions
from support import stonecrop

T = TypeVar("T")
Feature = Literal["plain", "tls", "sse"]
START_SECONDS_MAX, COMMAND_SECONDS_MAX = 90, 900


class Failure(Exception):
    """A server did not start, is not configured as intended, or failed a request."""


FAILURES = (Failure, OSError, subprocess.SubprocessError, botocore.exceptions.BotoCoreError, botocore.exceptions.ClientError)


@dataclasses.dataclass(frozen=True)
class Layout:
    """The address, the number of nodes, and the number of directories of each node."""

    host: str
    nodes: int
    disks: int

    @property
    def erasure(self) -> str | None:
        """The erasure code. With fewer than six directories, each server uses its default."""
        total = self.nodes * self.disks
        return "8+4" if 12 <= total else "4+2" if 6 <= total else None


class Deployment:
    """One server on fresh directories below `root`. Nodes are numbered from 1, and requests go to node 1 by default."""

    def __init__(self, root: pathlib.Path, layout: Layout, feature: Feature, keys: tuple[str, str]) -> None:
        self.root, self.layout, self.feature, self.keys = root, layout, feature, keys
        self.ports = {node: stonecrop.free_port() for node in range(1, layout.nodes + 1)}
        # An emulated network gives each node its own host, and a command prefix that enters the node's namespace.
        self.hosts = dict.fromkeys(self.ports, layout.host)
        self.launchers: dict[int, list[str]] = {node: [] for node in self.ports}
        self.commands: dict[int, tuple[list[str], dict[str, str]]] = {}
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        # Only Stonecrop has these.
        self.admin_urls: dict[int, str] = {}
        self.node_addresses: dict[int, str] = {}
        # Files that the server creates outside of `root`.
        self.stray_files: list[pathlib.Path] = []
        self.certificate, self.private_key = root / "public.crt", root / "private.key"
        is_inherited = lambda name: not name.startswith(("STONECROP_", "AWS_")) and not name.lower().endswith("_proxy")
        self.environment = {name: value for name, value in os.environ.items() if is_inherited(name)}
        self.environment |= {"AWS_ACCESS_KEY_ID": keys[0], "AWS_SECRET_ACCESS_KEY": keys[1], "AWS_REGION": stonecrop.REGION}
        self.environment["XDG_STATE_HOME"] = str(self.root.absolute() / "state")
        for node in self.ports:
            for directory in self.directories(node):
                directory.mkdir(parents=True)
        if feature == "tls":
            self.create_certificate()

    def create_certificate(self) -> None:
        self.run(
            "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=benchmark",
            "-addext", f"subjectAltName=IP:{self.layout.host}", "-addext", "basicConstraints=critical,CA:FALSE",
            "-keyout", self.private_key, "-out", self.certificate,
        )  # fmt: skip
        self.environment |= dict.fromkeys(["AWS_CA_BUNDLE", "SSL_CERT_FILE"], str(self.certificate))

    def home(self, node: int) -> pathlib.Path:
        return self.root / f"node{node}"

    def directories(self, node: int) -> list[pathlib.Path]:
        return [self.home(node) / f"disk{disk}" for disk in range(1, self.layout.disks + 1)]

    def address(self, node: int) -> str:
        return f"{self.hosts[node]}:{self.ports[node]}"

    def free_address(self, node: int = 1) -> str:
        return f"{self.hosts[node]}:{stonecrop.free_port()}"

    def url(self, address: str) -> str:
        return f"{'https' if self.feature == 'tls' else 'http'}://{address}"

    @property
    def endpoint(self) -> str:
        return self.url(self.address(1))

    def client(self, node: int = 1, **settings: object) -> Any:
        """Returns a boto3 client that does not retry."""
        config = botocore.config.Config(
            retries={"total_max_attempts": 1}, proxies={}, request_checksum_calculation="when_required", **settings
        )
        return boto3.client(
            "s3", stonecrop.REGION, endpoint_url=self.url(self.address(node)), aws_access_key_id=self.keys[0],
            aws_secret_access_key=self.keys[1], verify=self.environment.get("AWS_CA_BUNDLE"), config=config,
        )  # fmt: skip

    def spawn(self, node: int, *command: object, **variables: str) -> None:
        """Starts a node in its own process group, which also identifies its child processes."""
        self.commands[node] = [*self.launchers[node], *map(str, command)], variables
        self.respawn(node)

    def respawn(self, node: int) -> None:
        """Starts a node that is not running, with its last command."""
        command, variables = self.commands[node]
        with open(self.root / f"node{node}.log", "wb") as log:
            self.processes[node] = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=self.environment | variables,
                cwd=self.root, start_new_session=True,
            )  # fmt: skip

    def log(self, node: int) -> str:
        return (self.root / f"node{node}.log").read_text(errors="replace")

    def run(self, *command: object) -> str:
        """Runs a command to its end and returns its standard output."""
        done = subprocess.run(list(map(str, command)), capture_output=True, text=True, env=self.environment, timeout=COMMAND_SECONDS_MAX)
        if done.returncode != 0:
            raise Failure(done.stderr[-500:] or f"{command[0]} exited with {done.returncode}")
        return done.stdout

    def check_running(self) -> None:
        for node, process in self.processes.items():
            if process.poll() is not None:
                raise Failure(f"node {node} exited with {process.returncode}: {self.log(node)[-500:]}")

    def wait_for(self, what: str, attempt: Callable[[], T | None]) -> T:
        """Repeats `attempt` until it returns a true value."""
        deadline, reason = time.monotonic() + START_SECONDS_MAX, ""
        while time.monotonic() < deadline:
            self.check_running()
            try:
                if result := attempt():
                    return result
            except FAILURES as error:
                reason = str(error)
            time.sleep(0.2)
        raise Failure(f"timed out waiting for {what}: {reason or self.log(1)[-500:]}")

    def stop(self, stop_signal: signal.Signals) -> None:
        """Signals all nodes, and kills those that still run after a minute."""
        for process in self.processes.values():
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, stop_signal)
        for process in self.processes.values():
            try:
                process.wait(60)
            except subprocess.TimeoutExpired:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()
        for path in self.stray_files:
            path.unlink(missing_ok=True)


class Server(abc.ABC):
    """A kind of S3 server."""

    name: str
    program: str
    features: tuple[Feature, ...] = ("plain", "tls", "sse")
    keys = stonecrop.ACCESS_KEY, stonecrop.SECRET_KEY
    # The data is discarded, so a graceful shutdown would only take time.
    stop_signal = signal.SIGKILL

    @abc.abstractmethod
    def start(self, deployment: Deployment) -> str:
        """Starts all nodes. Returns the version and the durability settings."""
