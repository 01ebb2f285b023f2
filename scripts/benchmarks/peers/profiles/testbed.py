"""Starts the clusters of a profile, and sends them requests."""

import concurrent.futures
import contextlib
import dataclasses
import functools
import os
import random
import signal
import threading
import uuid
from collections.abc import Callable, Iterable, Iterator
from typing import Any, TypeVar

from support.measure import KIB

from ...harness import network, stores
from ...harness.deployment import Deployment, Layout, Server
from ...harness.load import BUCKET, timed
from ..rows import Objects
from ..stonecrop_server import Stonecrop
from ..workload import Workload

T = TypeVar("T")
R = TypeVar("R")
SMALL_SIZE, SMALL_KEY = 4 * KIB, "small"
VOTERS_MAX = 5


@dataclasses.dataclass(frozen=True)
class Figure:
    """The result of one row, and related numbers by their unit."""

    value: float
    details: dict[str, float]


class Cluster:
    """A running server of one or more nodes. No request is retried, and a failed request raises an exception."""

    def __init__(self, server: Server, deployment: Deployment) -> None:
        self.server, self.deployment = server, deployment
        self.nodes = list(deployment.ports)
        self.workload = Workload(deployment, 1, isinstance(server, Stonecrop))
        self.clients = {node: deployment.client(node, signature_version="s3v4") for node in self.nodes}

    def prepare(self) -> None:
        self.workload.prepare()
        self.clients[1].put_object(Bucket=BUCKET, Key=SMALL_KEY, Body=os.urandom(SMALL_SIZE))
        self.wait_until_ready()

    def wait_until_ready(self) -> None:
        for node in self.nodes:
            self.deployment.wait_for(f"a write at node {node}", functools.partial(self.put_small, node))
        self.leader_first()

    def admin(self, *words: str) -> Any:
        assert isinstance(self.server, Stonecrop)
        return self.server.admin(self.deployment, *words)

    def leader_first(self) -> list[int]:
        """Waits for a leader and all voters, and returns the nodes. For a server without a leader, node 1 is first."""
        if not self.deployment.node_addresses:
            return self.nodes
        address = self.deployment.wait_for("a leader and all voters", self.leader_address)
        return sorted(self.nodes, key=lambda node: self.deployment.node_addresses[node] != address)

    def leader_address(self) -> str | None:
        info = self.admin("info")
        voters = {node["id"]: node["address"] for node in info["nodes"] if node["votes"]}
        is_complete = min(VOTERS_MAX, len(self.nodes)) <= len(voters) and not info["silent_nodes"]
        return voters.get(info["leader"]) if is_complete else None

    def stop_node(self, node: int, stop_signal: signal.Signals) -> None:
        self.deployment.processes[node].send_signal(stop_signal)
        self.deployment.processes[node].wait(90)

    def start_node(self, node: int) -> None:
        self.deployment.respawn(node)
        self.wait_until_ready()

    def load(self, operation: str, objects: Objects, node: int = 1, passes: int = 1) -> dict[str, Any]:
        """Runs the load generator, and returns its report. Each node has its own objects."""
        objects = dataclasses.replace(objects, prefix=f"{objects.prefix}-{node}")
        flags = ["--payload", objects.payload] if operation == "put" else ["--objects", str(objects.count)]
        return self.workload.load(operation, objects, objects.clients, "--count", passes * objects.count, *flags, node=node)

    def put_small(self, node: int) -> object:
        return self.clients[node].put_object(Bucket=BUCKET, Key=uuid.uuid4().hex, Body=os.urandom(SMALL_SIZE))

    def head_small(self, node: int) -> object:
        return self.clients[node].head_object(Bucket=BUCKET, Key=SMALL_KEY)


@dataclasses.dataclass
class Testbed:
    """The resources of one profile for one server. `cleanup` releases them in reverse order."""

    server: Server
    directory: str
    cleanup: contextlib.ExitStack
    version: str = ""

    def deployment(self, nodes: int, disks: int) -> Deployment:
        """Creates the directories. Emulators are attached between this call and `start`."""
        root = self.cleanup.enter_context(stores.scratch(self.directory))
        deployment = Deployment(root, Layout(network.HOST, nodes, disks), "plain", self.server.keys)
        # A node that outlived a killed benchmark would keep the namespaces and their mounts.
        deployment.launchers = {node: ["setpriv", "--pdeathsig", "KILL"] for node in deployment.ports}
        return deployment

    def start(self, deployment: Deployment) -> Cluster:
        self.cleanup.callback(deployment.stop, signal.SIGKILL)
        self.version = self.server.start(deployment).partition(";")[0]
        cluster = Cluster(self.server, deployment)
        cluster.prepare()
        return cluster


def in_threads(work: Callable[[T], R], items: Iterable[T]) -> Iterator[R]:
    """Starts a thread for each item. The iterator waits for the results, but an interrupt does not."""
    items = list(items)
    threads = concurrent.futures.ThreadPoolExecutor(len(items))
    results = threads.map(work, items)
    threads.shutdown(wait=False)
    return results


@contextlib.contextmanager
def repeating(request: Callable[[int], object], nodes: list[int], pause_seconds_max: float) -> Iterator[list[float]]:
    """Repeats a request in the background, with one client for each entry of `nodes`. Yields the growing list of latencies.

    The pauses are random, so that the requests do not lock to a cycle of the server.
    """
    latencies: list[float] = []
    stopping = threading.Event()

    def repeat(node: int) -> None:
        while not stopping.wait(random.uniform(0, pause_seconds_max)):
            latencies.append(timed(request, node))

    try:
        clients = in_threads(repeat, nodes)
        yield latencies
    finally:
        stopping.set()
    list(clients)
