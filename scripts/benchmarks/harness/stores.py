"""Starts Stonecrop servers and clusters. They end with their `with` block, and their data is deleted."""

import contextlib
import functools
import json
import pathlib
import tempfile
from collections.abc import Iterator, Sequence
from typing import Any

from support import measure
from support.cluster import Cluster, join_token
from support.commands import Commands
from support.mounts import CAN_MOUNT, MountedServer
from support.stonecrop import Server, admin, free_port, wait_until
from support.two_sites import commands

from .load import Report, Stopwatch, load, timed
from .options import Options


@contextlib.contextmanager
def scratch(parent: str | None) -> Iterator[pathlib.Path]:
    with tempfile.TemporaryDirectory(prefix="stonecrop-bench-", dir=parent) as directory:
        yield pathlib.Path(directory).resolve()


class Store:
    """One server, with its clients and its measurements."""

    def __init__(self, server: Server) -> None:
        self.server = server
        self.start_seconds = 0.0

    def start(self) -> None:
        self.start_seconds = timed(self.server.start)

    @property
    def pid(self) -> int:
        return self.server.process.pid

    @functools.cached_property
    def s3(self) -> Any:
        return self.server.client()

    @functools.cached_property
    def run(self) -> Commands:
        """Runs a client command, and returns its output."""
        run = commands(self.server.root / "user", self.server.endpoint)
        run.environment["STONECROP_ADMIN_URL"] = f"http://127.0.0.1:{self.server.admin_port}"
        return run

    def load(self, operation: str, size: int | None = None, count: int | None = None, **values: Any) -> Report:
        """Runs one load. Adds the server's `cpu_seconds` to its report."""
        watch = Stopwatch(self.pid)
        report = load(self.server.endpoint, operation, size=size, count=count, **values)
        # A short load can end within one clock tick.
        return report | {"cpu_seconds": max(watch.read().cpu_seconds, 1 / measure.TICKS)}

    def info(self) -> dict[str, Any]:
        # The exit code reflects the health status.
        return json.loads(admin(self.server.admin_port, "info", "--json").stdout)

    def metric(self, name: str) -> float:
        """Returns the sum of a metric's series. A counter is absent until its first increment."""
        return self.server.metrics().get(f"stonecrop_{name}", 0)

    def memory_mib(self) -> float:
        return measure.memory_mib(self.pid)

    def peak_mib(self) -> float:
        return measure.memory_mib(self.pid, "VmHWM")

    def reset_peak(self) -> float:
        """Resets the peak memory to the current memory, and returns that."""
        measure.reset_peak(self.pid)
        return self.memory_mib()


@contextlib.contextmanager
def store(options: Options, *flags: str, log: str = "warn", root: pathlib.Path | None = None, **settings: Any) -> Iterator[Store]:
    """Runs one server. `settings` are the arguments of `Server`. A store in `root` is kept."""
    with contextlib.ExitStack() as stack:
        started = Store(Server(root or stack.enter_context(scratch(options.directory)), flags=["--log", log, *flags], **settings))
        stack.callback(started.server.kill)
        started.start()
        yield started


@contextlib.contextmanager
def mounted_store(options: Options, *flags: str, disk_size: int, disks: int, spares: int) -> Iterator[Store]:
    """Runs one server on tmpfs mounts of `disk_size` bytes. The `spares` further mounts are not in use yet."""
    if not CAN_MOUNT:
        raise SystemExit("this benchmark mounts small file systems, but `unshare --mount` fails on this machine")
    with scratch(options.directory) as root:
        server = MountedServer(root, mount_options=f"size={disk_size}", disks=disks + spares, flags=["--log", "warn", *flags])
        del server.disks[disks:]
        try:
            yield Store(server.start())
        finally:
            server.end()


@contextlib.contextmanager
def nodes(options: Options, count: int, disks: int, erasure: str, binary: str | None) -> Iterator[Sequence[Store]]:
    """Runs a cluster on loopback. Several of them can run at the same time."""
    servers: list[Server] = []
    with contextlib.ExitStack() as stack:
        address = f"127.0.0.1:{free_port()}"
        flags = ["--node-address", address, "--init", "--erasure", erasure]
        for _ in range(count):
            root = stack.enter_context(scratch(options.directory))
            servers.append(Server(root, disks=disks, flags=["--log", "warn", *flags], binary=binary).spawn())
            stack.callback(servers[-1].kill)
            wait_until(lambda: "stonecrop1." in servers[0].output(), what="the join token")
            flags = ["--node-address", f"127.0.0.1:{free_port()}", "--join", address, "--token", join_token(servers[0].output_path)]
        stores = [Store(server.wait_until_ready()) for server in servers]
        is_settled = lambda seen: seen["verdict"]["state"] == "healthy" and seen["slots_moving"] == 0
        wait_until(lambda: is_settled(stores[0].info()), what="a healthy cluster")
        yield stores


@contextlib.contextmanager
def isolated_cluster(options: Options, count: int, disks: int, erasure: str) -> Iterator[Cluster]:
    """Runs a cluster with scripts/cluster, which gives each node a network namespace and can inject faults."""
    with scratch(options.directory) as root:
        cluster = Cluster(root / "cluster", settings={"STONECROP_LOG": "warn", "STONECROP_CLUSTER_ERASURE": erasure})
        try:
            cluster.up(count, disks)
            assert cluster.isolated, "the bytes between nodes can only be counted as root"
            yield cluster
        finally:
            cluster.run("down")
