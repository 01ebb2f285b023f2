"""A cluster whose metadata disks can be filled."""

import contextlib
import pathlib
import shutil

from support.classes import Operator
from support.cluster import join_token
from support.stonecrop import free_port, wait_until

MIB = 1 << 20
BUCKET = "full"


def leave_free(server, index, size):
    """Fills a disk with a file until `size` bytes are free, and returns the file."""
    ballast = pathlib.Path(server.visible(index), "ballast")
    # The server allocates space at the same time, so the free space is measured again after each step.
    with ballast.open("ab", buffering=0) as file, contextlib.suppress(OSError):
        while (excess := shutil.disk_usage(ballast.parent).free - size) > 0:
            file.write(bytes(min(excess, MIB)))
    return ballast


def voters(server):
    return [node["id"] for node in Operator(server).overview()["nodes"] if node["votes"]]


def start_cluster(mounted, count):
    """Starts `count` nodes with one disk each. The first is the leader."""
    address = f"127.0.0.1:{free_port()}"
    nodes = [mounted("node1", disks=1, mount_options="size=192m", flags=["--node-address", address, "--init", "--erasure", "2+1"])]
    nodes[0].spawn()
    wait_until(lambda: "stonecrop1." in nodes[0].output(), what="the join token")
    token = join_token(nodes[0].output_path)
    for number in range(2, count + 1):
        flags = ["--node-address", f"127.0.0.1:{free_port()}", "--join", address, "--token", token]
        nodes.append(mounted(f"node{number}", disks=1, mount_options="size=192m", flags=flags))
        nodes[-1].spawn()
        wait_until(lambda: len(Operator(nodes[0]).overview()["disks"]) == len(nodes), what="the new node")
        if number == 3:
            wait_until(lambda: voters(nodes[0]) == [1, 2, 3], what="three voters")
    for node in nodes:
        node.wait_until_ready()
    nodes[0].client().create_bucket(Bucket=BUCKET)
    return nodes
