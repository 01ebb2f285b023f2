"""Emulates a network with latency. Each node has a namespace with a TUN device, and a thread forwards the IP packets.

The kernel's netem is not used because many virtual machines lack it.
"""

import collections
import contextlib
import fcntl
import os
import select
import socket
import struct
import subprocess
import threading
import time

from ...harness.deployment import Deployment, Failure

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x1, 0x1000
SUBNET, CLIENT_NUMBER = "10.99.1", 254
# Large packets save CPU time.
MTU = 60_000
IPV4_DESTINATION = slice(16, 20)


class Router:
    """Delays the packets between nodes by half of `round_trip_seconds`. The packets of clients have no delay."""

    def __init__(self, deployment: Deployment, cleanup: contextlib.ExitStack) -> None:
        self.deployment, self.cleanup = deployment, cleanup
        self.round_trip_seconds = 0.0
        # File descriptors by packed IP address.
        self.devices: dict[bytes, int] = {}
        self.client_device = self.add_device(CLIENT_NUMBER, os.getpid())
        for node in deployment.ports:
            pid = self.create_namespace()
            self.add_device(node, pid)
            deployment.hosts[node] = f"{SUBNET}.{node}"
            deployment.launchers[node] += inside(pid)
        self.stopping = threading.Event()
        thread = threading.Thread(target=self.forward, daemon=True)
        thread.start()
        cleanup.callback(thread.join)
        cleanup.callback(self.stopping.set)

    def create_namespace(self) -> int:
        """Returns the process that holds a new network namespace. It ends when its standard input is closed."""
        command = ["unshare", "--net", "sh", "-c", "ip link set lo up && echo ready && exec cat"]
        holder = self.cleanup.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        if not (holder.stdout and holder.stdout.readline()):
            raise Failure("cannot create a network namespace")
        return holder.pid

    def add_device(self, number: int, pid: int) -> int:
        """Creates a device in the namespace of a process. It exists until the returned descriptor is closed."""
        name, host = f"bench{number}", f"{SUBNET}.{number}"
        device = os.open("/dev/net/tun", os.O_RDWR)
        self.cleanup.callback(os.close, device)
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN | IFF_NO_PI))
        self.deployment.run("ip", "link", "set", name, "netns", pid)
        self.deployment.run(*inside(pid), "ip", "address", "add", f"{host}/24", "dev", name)
        self.deployment.run(*inside(pid), "ip", "link", "set", name, "mtu", MTU, "txqueuelen", 5000, "up")
        self.devices[socket.inet_aton(host)] = device
        return device

    def forward(self) -> None:
        in_flight: collections.deque[tuple[float, int, bytes]] = collections.deque()
        while not self.stopping.is_set():
            timeout = max(0, in_flight[0][0] - time.monotonic()) if in_flight else 0.1
            for source in select.select(self.devices.values(), [], [], timeout)[0]:
                packet = os.read(source, MTU)
                target = self.devices.get(packet[IPV4_DESTINATION])
                if target is None:
                    continue
                if self.client_device in (source, target):
                    os.write(target, packet)
                else:
                    in_flight.append((time.monotonic() + self.round_trip_seconds / 2, target, packet))
            while in_flight and in_flight[0][0] <= time.monotonic():
                _, target, packet = in_flight.popleft()
                os.write(target, packet)


def inside(pid: int) -> list[str]:
    return ["nsenter", "--net", "--target", str(pid)]
