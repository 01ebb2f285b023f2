"""The README's store: one directory, then six, then three nodes. It survives the losses that its health status promises."""

import os
import pathlib
import shutil
import subprocess

import pytest

from support import kept_contents
from support.classes import Operator, check_objects, put_objects
from support.kept_description import describe_bucket, differences
from support.stonecrop import binary, free_port, wait_until
from support.two_sites import commands

KINDS = [getattr(kept_contents, name) for name in ("objects", "uploads", "versions", "locks", "secrets", "past")]


class GrowingStore:
    """Nodes whose directories are separate file systems, and the responses that they gave about their contents."""

    def __init__(self, mounted, folder):
        self.mounted, self.folder = mounted, folder
        self.flags = ["--key-file", str(folder / "keys.toml")]
        run = commands(folder / "keys", "")
        for name in ("kept", "other"):
            run("key", "create", name, *self.flags)
        self.first = mounted("node1", disks=6, flags=self.flags)
        self.first.disks, self.spare_disks = self.first.disks[:1], self.first.disks[1:]
        self.nodes, self.operator, self.contents = [self.first.start()], Operator(self.first), {}

    def write(self, node, stage):
        """Writes objects of every kind into new buckets, and records how they are read."""
        s3 = node.client()
        for fill in KINDS:
            fill(s3, f"{stage}-{fill.__name__}")
        # Inline objects are never rewritten, so a few of them are enough.
        surplus = [{"Key": f"many/{number:05}"} for number in range(10, 120)]
        s3.delete_objects(Bucket=f"{stage}-objects", Delete={"Objects": surplus})
        self.contents |= self.read(node, stage)

    @staticmethod
    def read(node, prefix=""):
        """Reads every version in the buckets whose names start with `prefix`, and in their snapshots."""
        s3 = node.client()
        entries = [entry for entry in s3.list_buckets()["Buckets"] if entry["Name"].startswith(prefix)]
        found = {entry["Name"]: describe_bucket(node, s3, entry) for entry in entries}
        reads = [version["get_object"] for bucket in found.values() for version in bucket["versions"]]
        assert reads and [read for read in reads if "Body" not in read] == []
        return found

    def add_disks(self):
        for disk in self.spare_disks:
            self.operator("admin", "disk", "add", "1", str(disk))
            self.first.disks.append(disk)
        wait_until(lambda: self.operator.codes() == ["4+2"], what="the rewrite")

    def add_nodes(self):
        address = f"127.0.0.1:{free_port()}"
        self.first.flags += ["--node-address", address, "--init"]
        self.first.restart()
        self.first.flags.remove("--init")
        token = self.operator("admin", "token").strip()
        for name in ("node2", "node3"):
            flags = [*self.flags, "--node-address", f"127.0.0.1:{free_port()}"]
            node = self.mounted(name, disks=2, flags=[*flags, "--join", address, "--token", token]).start()
            node.flags = flags
            self.nodes.append(node)
        wait_until(lambda: len(self.operator.overview()["disks"]) == 10, what="the new disks")
        wait_until(lambda: self.operator.codes() == ["3+2"], what="the rewrite")

    def tolerance(self):
        """Waits until all data is in place, and returns the losses that the health status then allows."""

        def settled_status():
            overview = self.operator.overview()
            is_placed = not overview["slots_moving"] and all(disk["slots"] for disk in overview["disks"])
            is_whole = all(node.repair_queue_is_empty() for node in self.nodes) and all(node["votes"] for node in overview["nodes"])
            return is_placed and is_whole and overview["verdict"]["state"] == "healthy" and overview["verdict"]

        return wait_until(settled_status, what="a healthy store")["reads"]

    def kill(self):
        for node in self.nodes:
            node.kill()

    def start(self):
        for node in self.nodes:
            node.spawn()
        for node in self.nodes:
            node.wait_until_ready()

    def destroy_disks(self, count):
        """Erases the directory on which the store began, and then others that hold mirrors of the same metadata."""
        oldest, *others = (pathlib.Path(self.first.visible(index)) for index in range(len(self.first.disks)))
        victims = [oldest, *(disk for disk in others if (disk / "meta/mirror").exists())][:count]
        assert len(victims) == count
        for path in [path for disk in victims for path in disk.iterdir()]:
            shutil.rmtree(path) if path.is_dir() else path.unlink()


@pytest.mark.nightly
@pytest.mark.parametrize(("node_count", "loss"), [(3, "disks"), (3, "nodes"), (1, "disks")])
def test_a_grown_store_survives_the_losses_that_its_status_allows(mounted, tmp_path, node_count, loss):
    store = GrowingStore(mounted, tmp_path)
    store.write(store.first, "one")
    status = store.operator.overview()["verdict"]
    assert (status["state"], status["reads"]["disks"]) == ("at-risk", 0)

    store.add_disks()
    assert store.operator.codes() == ["4+2"] and store.tolerance()["disks"] == 2
    store.write(store.first, "six")
    if node_count == 3:
        store.add_nodes()
        store.write(store.nodes[-1], "three")

    tolerance = store.tolerance()
    assert (tolerance["disks"], tolerance["nodes"]) == (2, node_count // 2)
    store.kill()
    if loss == "disks":
        store.destroy_disks(tolerance["disks"])
    else:
        store.nodes.remove(store.first)
    store.start()
    assert differences(store.contents, store.read(store.nodes[0])) == []


@pytest.mark.basic
def test_a_shrunk_store_keeps_its_metadata_without_the_removed_disks(make_server):
    server = make_server(disks=6).start()
    operator, objects = Operator(server), put_objects(server.client(), 3, 20_000)
    leaving = [disk for disk in server.disks if (disk / "meta/mirror").exists()]
    assert len(leaving) == 3
    operator.set_class("STANDARD", "--erasure", "1+2", "--yes", "--wait")
    ids = [operator.disk_id(disk) for disk in leaving]
    for words in (["drain"], ["drain", "--wait"], ["remove"]):
        for disk in ids:
            operator("admin", "disk", *words, disk)
    server.kill()
    server.disks = [disk for disk in server.disks if disk not in leaving]
    for disk in leaving:
        shutil.rmtree(disk)
    assert all((disk / "meta/mirror").exists() for disk in server.disks)
    check_objects(server.start().client(), objects)


def test_recover_finds_the_added_disks_without_the_named_one(make_server):
    server = make_server().start()
    for added in (server.root / "second", server.root / "third"):
        Operator(server)("admin", "disk", "add", "1", str(added), "--yes")
        wait_until((added / "meta/mirror").exists, what="a mirror")
    server.stop()
    server.lose_disk(0)
    environment = {**os.environ, "XDG_STATE_HOME": str(server.state_home)}
    done = subprocess.run([binary(), "recover", *server.disks], capture_output=True, text=True, timeout=60, env=environment, check=False)
    assert done.returncode == 0 and "node 1 of cluster" in done.stdout, done


def test_the_wait_for_a_drain_ends_for_a_dead_disk_without_data(make_server):
    server = make_server(disks=4, flags=["--erasure", "2+1"]).start()
    operator = Operator(server)
    disk = operator.disk_id(server.disks[3])
    operator("admin", "disk", "drain", disk, "--wait")
    server.lose_disk(3)
    wait_until(lambda: [it["state"] for it in operator.overview()["disks"] if it["id"] == disk] == ["absent"], what="the absence")
    waiting = operator.start("admin", "disk", "drain", disk, "--wait")
    try:
        assert waiting.wait(60) == 0
    finally:
        waiting.kill()


def test_a_drain_names_the_mirror_that_no_other_disk_takes(make_server):
    server = make_server(disks=4, flags=["--erasure", "2+1"]).start()
    [spare] = [disk for disk in server.disks if not (disk / "meta/mirror").exists()]
    leaving, obstacle = next(disk for disk in server.disks if disk != spare), spare / "meta"
    shutil.rmtree(obstacle, ignore_errors=True)
    obstacle.touch()
    operator = Operator(server)
    disk = operator.disk_id(leaving)
    operator("admin", "disk", "drain", disk)
    wait_until(lambda: [0] == [it["slots"] for it in operator.overview()["disks"] if it["id"] == disk], what="the drain")
    waiting = operator.start("admin", "disk", "drain", disk, "--wait")
    try:
        said = waiting.stderr.readline().decode()
        assert f"to take the metadata mirror of {leaving}" in said, said
        obstacle.unlink()
        assert waiting.wait(240) == 0 and (spare / "meta/mirror").exists()
    finally:
        waiting.kill()
