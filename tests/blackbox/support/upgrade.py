"""Two releases in one cluster: nodes of one exchanged for the other under load, there and back, and the upgrade finished.

Expected of both: what `scenarios` expects of a rolling restart, that is no failed request among clients that repeat as SDKs
do; no node that finds another to differ; and the same hash of all effects on every node in the end.
"""

import json
import re
import shutil
import subprocess
import time

from support import chaos
from support.cluster import Cluster
from support.scenarios import EMPTY_SECONDS_MAX, Chaos, settled
from support.stonecrop import binary, wait_until

# Any node may be away, and there is room for all shards of a write on the others.
NODES, DISKS = 3, 3
# The cluster starts with 4+2. This code uses all its disks, and also tolerates the loss of a node.
WIDER_CODE = "6+3"
# More than followers wait for a leader, and than an election takes.
FROZEN_SECONDS, ELECTED_SECONDS = 3, 1
# Between two attempts to have a release lead, so that clients get on.
CALM_SECONDS = 4
SAID_OF_A_DIFFERENCE = (
    "two nodes applied the same log entries with different results",
    "metadata has diverged from the other nodes",
    # Older releases log these texts.
    "two nodes made different things",
    "metadata differs from the others",
)


class Upgrade(Chaos):
    """A cluster of the older release under load, and the program that each node runs."""

    def __init__(self, cluster, seconds, older, newer):
        super().__init__(cluster, seconds)
        self.older, self.newer = older, newer
        self.programs = dict.fromkeys(cluster.nodes, older)

    def exchange(self, node, program):
        """What an operator does with a node: waits until it may be stopped, replaces its program, and looks on for a while."""
        wait_until(lambda: self.may_stop(node), 180, f"leave to stop node {node}")
        self.cluster.run("stop", node)
        self.start(node, program)
        self.phase(f"node {node} runs the {self.name(program)} release")

    def start(self, node, program):
        """Starts a node as a service manager does: again, if it ended for want of a majority."""

        def starts():
            try:
                self.cluster.run("restart", node, settings={"STONECROP_BINARY": str(program)})
            except RuntimeError as error:
                print(error, flush=True)
                return False
            return True

        wait_until(starts, 180, f"the start of node {node}")
        self.programs[node] = program

    def name(self, program):
        return "older" if program == self.older else "newer"

    def may_stop(self, node):
        try:
            self.cluster.admin("safe-to-stop", node)
        except RuntimeError:
            return False
        return True

    def have_lead(self, program):
        """Has a node of a release lead.

        The consensus cannot hand its lead over, and a node that was started again stands for election later than others. So
        those of the other release are frozen, the leader for longer, until one that runs this has stood for it.
        """
        wait_until(lambda: self.lead_moved(program), 180, f"a leader of the {self.name(program)} release")
        self.phase(f"node {self.cluster.leader()} of the {self.name(program)} release leads")

    def lead_moved(self, program):
        leader = self.cluster.leader()
        if self.programs[leader] == program:
            return True
        followers = [node for node, runs in self.programs.items() if runs != program and node != leader]
        self.cluster.every("freeze", nodes=[leader, *followers])
        time.sleep(FROZEN_SECONDS)
        for node in followers:
            self.cluster.run("thaw", node)
        time.sleep(ELECTED_SECONDS)
        self.cluster.run("thaw", leader)
        time.sleep(CALM_SECONDS)
        return False

    def exchange_all(self, program):
        """Node by node; with nodes of both releases each of them leads for a while."""
        for node in self.cluster.nodes:
            self.exchange(node, program)
            if len(set(self.programs.values())) == 2:
                self.have_lead(self.newer)
                self.have_lead(self.older)


def finished(upgrade):
    """all nodes are upgraded, one of them twice; the upgrade is finished, which keeps out a lower level; the data is re-encoded"""
    cluster, last = upgrade.cluster, upgrade.cluster.nodes[-1]
    upgrade.exchange_all(upgrade.newer)
    upgrade.exchange(last, upgrade.older)
    upgrade.have_lead(upgrade.older)
    upgrade.exchange(last, upgrade.newer)
    upgrade.load.leave(last)
    cluster.run("stop", last)
    copy_disks(cluster, last, "disk", "before")
    upgrade.start(last, upgrade.newer)
    before = json.loads(cluster.admin("upgrade", "status", "--json"))
    print(cluster.admin("upgrade", "finish"), end="")
    upgrade.phase("finished")
    if before["level"] < before["highest"]:
        keep_out(upgrade, last)
    else:
        # Both releases reach the same feature level, so the older one can still be put back.
        upgrade.exchange(last, upgrade.older)
        upgrade.exchange(last, upgrade.newer)
    reencode(upgrade)


def reencode(upgrade):
    """Rewrites the data of both releases under load, with another erasure code and compression."""
    cluster = upgrade.cluster

    def is_accepted():
        """The change is refused until the node that started last is in service, and until the write index is complete."""
        try:
            print(cluster.admin("class", "set", "STANDARD", "--erasure", WIDER_CODE, "--compress"), end="")
        except RuntimeError as error:
            print(error, flush=True)
            return False
        return True

    def rewritten_bytes():
        return sum(cluster.metrics(node).get("stonecrop_rewritten_bytes_total", 0) for node in cluster.nodes)

    cluster.refresh()
    wait_until(is_accepted, 60, "the change of the erasure code")
    wait_until(lambda: cluster.overview()["rewrite"]["finished"], 180, "the end of the rewrite")
    classes = json.loads(cluster.admin("class", "list", "--json"))
    assert [entry["pool"]["erasure"] for entry in classes["classes"]] == [WIDER_CODE] and not classes["closed_pools"], classes
    assert 0 < rewritten_bytes(), "no data was rewritten"
    upgrade.phase(f"{rewritten_bytes():.0f} bytes are re-encoded as {WIDER_CODE}")


def taken_back(upgrade):
    """all nodes are upgraded, and all go back to the older release before it is finished"""
    upgrade.exchange_all(upgrade.newer)
    upgrade.exchange_all(upgrade.older)


def check_refuses_storage_node(cluster):
    try:
        cluster.run("add", DISKS, "storage")
    except RuntimeError as error:
        assert "upgrade finish" in str(error), error
        cluster.run("discard", NODES + 1)
    else:
        raise AssertionError("a storage node has joined before the end of the upgrade")


def storage_nodes(upgrade):
    """all nodes are upgraded; storage nodes are refused below feature level 8; three join, and one is lost for good"""
    cluster = upgrade.cluster
    for node in cluster.nodes:
        upgrade.exchange(node, upgrade.newer)
    if int(re.search(r"is at feature level (\d+)", cluster.admin("upgrade", "status"))[1]) < 8:
        check_refuses_storage_node(cluster)
    print(cluster.admin("upgrade", "finish"), end="")
    for _ in range(3):
        cluster.run("add", DISKS, "storage")
    cluster.refresh()
    settled(upgrade)
    upgrade.phase("three storage nodes have their slots")
    assert not upgrade.empty_disks(), "a disk has no slots"
    lost = cluster.members()[-1]
    assert cluster.metrics(cluster.nodes[-1])["stonecrop_disk_shard_bytes"], "the storage node has no shards"
    upgrade.forget(cluster.nodes[-1])
    # These reads precede the rebuild. They join the history, which is checked at the end.
    _, unread = upgrade.load.read_everything()
    assert not unread, unread
    cluster.admin("node", "remove", lost)
    wait_until(lambda: lost not in cluster.members(), EMPTY_SECONDS_MAX, f"the removal of node {lost}")


def keep_out(upgrade, node):
    """The older program takes no part with this node's disks, as a new node, or with the disks of before the end."""
    cluster = upgrade.cluster
    cluster.run("stop", node)
    print(f"on disks of the newer release: {refused(upgrade, 'restart', node)}")
    print(f"as a new node: {refused(upgrade, 'add', DISKS)}")
    joined = max(int(path.name.removeprefix("node")) for path in cluster.directory.glob("node*"))
    cluster.run("discard", joined)
    copy_disks(cluster, node, "disk", "after")
    copy_disks(cluster, node, "before", "disk")
    before = newest_entry(cluster, node, upgrade.older)
    print(f"on disks of before the end: {refused(upgrade, 'restart', node)}")
    if node in cluster.refresh():
        cluster.run("kill", node)
    assert newest_entry(cluster, node, upgrade.older) == before, "the older release was given entries"
    copy_disks(cluster, node, "after", "disk")
    upgrade.start(node, upgrade.newer)
    upgrade.phase(f"node {node} runs the newer release again")


def refused(upgrade, *words):
    """What the older program says when it is not let in."""
    try:
        upgrade.cluster.run(*words, settings={"STONECROP_BINARY": str(upgrade.older)})
    except RuntimeError as error:
        return str(error).strip().splitlines()[-2:]
    except subprocess.TimeoutExpired:
        return "it does not get ready"
    raise AssertionError(f"the older release is let in by {words}")


def newest_entry(cluster, node, program):
    """What `recover` says of a node's log, once the process that had its disks has let go of them."""
    disks = sorted(cluster.directory.glob(f"node{node}/disk*"))
    ask = lambda: subprocess.run([program, "recover", *disks], capture_output=True, text=True, timeout=60)
    return wait_until(lambda: ask().stdout, what=f"a look at the log of node {node}")


def copy_disks(cluster, node, source, target):
    """Copies the disks of a stopped node from directories that are named `source` to those named `target`."""
    for path in cluster.directory.glob(f"node{node}/{source}[0-9]*"):
        copy = path.with_name(path.name.replace(source, target))
        shutil.rmtree(copy, ignore_errors=True)
        shutil.copytree(path, copy)


def differing(cluster):
    """Where nodes did not make the same of the same entries: what they say, and the hashes in their root records once stopped."""
    found = [
        f"node {node}: {event['message']}" for node in cluster.nodes for event in cluster.log(node)
        if any(said in event.get("message", "") for said in SAID_OF_A_DIFFERENCE)
    ]
    leader = cluster.leader()
    for node in sorted(cluster.nodes, key=lambda node: (node in cluster.metadata_nodes, node == leader)):
        cluster.run("stop", node)
    roots = {node: newest_root(cluster.directory / f"node{node}") for node in cluster.metadata_nodes}
    return found if len(set(roots.values())) == 1 else [*found, f"nodes end with different states: {roots}"]


def newest_root(node):
    """The last entry that a stopped node has applied, and the hash of all effects until then: docs/formats/root-record.md."""
    records = [path.read_bytes() for path in node.glob("disk*/meta/root.?")]
    body = max(records, key=lambda record: int.from_bytes(record[32:40], "little"))[40:]
    forest, body = varint(body)
    effects, body = body[forest + 32 : forest + 64], body[forest + 64 :]
    applied, body = [], body[1:]
    for _ in ("term", "node", "index"):
        value, body = varint(body)
        applied.append(value)
    return tuple(applied), effects.hex()


def varint(data):
    """A number of seven bits a byte, and what follows it."""
    value = 0
    for place, byte in enumerate(data):
        value |= (byte & 127) << 7 * place
        if byte < 128:
            return value, data[place + 1 :]
    raise ValueError("no end of a number")


SCENARIOS = {"finished": finished, "taken-back": taken_back, "storage-nodes": storage_nodes}


def run(name, seconds, directory, older):
    """Starts a cluster of the older release, and exchanges its programs as the scenario says."""
    cluster = Cluster(directory, loopback=True, settings={"STONECROP_BINARY": str(older)}).up(NODES, DISKS)
    cluster.environment["STONECROP_BINARY"] = str(binary())
    return chaos.play(name, SCENARIOS[name], Upgrade(cluster, seconds, older, binary()), differing)
