"""Whole stores of a release: begun, packed into an archive, unpacked, and started again. See scripts/compatibility/keep-release."""

import contextlib
import lzma
import os
import pathlib
import socket
import subprocess
import tarfile

from support.cluster import join_token
from support.stonecrop import Server, binary, wait_until

RELEASES = pathlib.Path(__file__).parents[1] / "releases"
# Nodes, and disks of each.
SHAPES = {"one": (1, 1), "six": (1, 6), "three": (3, 2), "roles": (6, 2)}
ROLES = ["metadata"] * 3 + ["storage"] * 3
# Nodes know each other by address: an archived cluster starts where it began, one at a time on a machine.
NODE_ADDRESS = "127.66.88.{}:9002"
# Copies of a log lie next to each other in an archive, and take no space if this reaches from one to the next.
WINDOW_BYTES = 64 << 20
CHUNK_BYTES = 1 << 20


class KeptStore:
    """The nodes of a store below `root`."""

    def __init__(self, root, shape, flags=()):
        self.root = pathlib.Path(root)
        count, disks = SHAPES[shape]
        flags = ["--key-file", str(self.root / "keys.toml"), "--website-domain", "web.localhost", *flags]
        self.nodes = [Server(self.root / f"node{number}", disks, flags) for number in range(1, count + 1)]
        for number, node in enumerate(self.nodes, 1):
            node.flags += ["--node-address", NODE_ADDRESS.format(number)] if count > 1 else []
            node.flags += ["--role", ROLES[number - 1]] if shape == "roles" else []

    @property
    def s3_nodes(self):
        """The nodes that serve clients."""
        return [node for node in self.nodes if "storage" not in node.flags]

    def begin(self):
        """The first start, with two named keys of encryption."""
        for name in ("kept", "other"):
            subprocess.run([binary(), "key", "create", name, "--key-file", self.root / "keys.toml"], check=True, capture_output=True)
        first, *others = self.nodes
        self.enter(first, ["--init", "--erasure", "4+2"] if others else [])
        for node in others:
            token = wait_until(lambda: "stonecrop1." in first.output() and join_token(first.output_path), what="a token")
            self.enter(node, ["--join", NODE_ADDRESS.format(1), "--token", token])
        return self.wait_until_ready()

    def enter(self, node, flags):
        """Has a node begin the store or join it; one of several is not ready before there are disks enough."""
        member, node.flags = node.flags, node.flags + flags
        node.spawn()
        node.flags = member
        if len(self.nodes) > 1:
            wait_until(lambda: (node.disks[0] / "node").exists(), what="the admission of a node")

    def start(self):
        """Starts all nodes at once: none is ready without a majority."""
        for node in self.nodes:
            node.spawn()
        return self.wait_until_ready()

    def wait_until_ready(self):
        for node in self.nodes:
            node.wait_until_ready()
        return self

    def stop(self):
        """Ends the last node first, whose clients have written: what it still has to say needs a majority."""
        for node in reversed(self.nodes):
            node.stop()

    def kill(self):
        for node in self.nodes:
            node.kill()

    def other_paths(self):
        """The files that an archive has besides the disks."""
        return [self.root / "keys.toml"]

    def pack(self, archive):
        """Writes all disks and the keys into `archive`, copies of a file side by side."""
        paths = [*self.other_paths(), *(path for node in self.nodes for disk in node.disks for path in [disk, *disk.rglob("*")])]
        filters = [{"id": lzma.FILTER_LZMA2, "preset": 9 | lzma.PRESET_EXTREME, "dict_size": WINDOW_BYTES}]
        with lzma.open(archive, "wb", filters=filters) as packed, tarfile.open(fileobj=packed, mode="w") as tar:
            for path in sorted(paths, key=lambda path: (path.is_file(), path.name, path)):
                tar.add(path, path.relative_to(self.root), recursive=False, filter=anonymous)

    def unpack(self, archive):
        """The inverse of `pack`; space that was never written takes none."""
        with tarfile.open(archive) as tar:
            for member in tar:
                path = self.root / member.name
                if member.isdir():
                    path.mkdir(parents=True, exist_ok=True)
                    continue
                with open(path, "xb") as file, tar.extractfile(member) as source:
                    while chunk := source.read(CHUNK_BYTES):
                        if chunk.count(0) == len(chunk):
                            file.seek(len(chunk), os.SEEK_CUR)
                        else:
                            file.write(chunk)
                    file.truncate(member.size)
                path.chmod(member.mode)
        return self


def anonymous(member):
    """An entry of an archive that does not tell who made it, and when."""
    member.uid = member.gid = member.mtime = 0
    member.uname = member.gname = ""
    return member


@contextlib.contextmanager
def addresses_held():
    """Keeps the addresses of archived clusters to oneself; others who want them wait."""
    with socket.socket(socket.AF_UNIX) as lock:

        def is_free():
            try:
                lock.bind("\0stonecrop-kept-cluster")
            except OSError:
                return False
            return True

        wait_until(is_free, 600, "the end of another archived cluster")
        yield
