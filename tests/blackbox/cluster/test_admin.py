"""`stonecrop admin` on five real nodes of two disks: grows, drains, shrinks and halts a cluster that holds objects."""

import json
import os
import subprocess

import pytest

from support.cluster import ACCESS_KEY, SECRET_KEY, Cluster
from support.stonecrop import binary, body, wait_until

MIB = 1024 * 1024
BUCKET = "kept"
OBJECTS = {f"object-{number}": body(MIB, seed=number) for number in range(60)}
WRONG_USE, REFUSED = 2, 1


class Operator:
    """Asks through one node."""

    def __init__(self, cluster, node=1):
        host = cluster.endpoints[node].rsplit(":", 1)[0]
        self.environment = os.environ | {
            "AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
            "STONECROP_ADMIN_URL": f"{host}:{cluster.admin_ports[node]}",
        }

    def run(self, *words):
        return subprocess.run([str(binary()), "admin", *map(str, words)], env=self.environment, capture_output=True, text=True, timeout=90)

    def order(self, *words):
        done = self.run(*words)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def ask(self, *words):
        return json.loads(self.order(*words, "--json"))

    def disk_at(self, path):
        """The disk that is at a directory, and what `info` says of it."""
        disks = [disk for disk in self.ask("info")["disks"] if disk["path"] == str(path)]
        return disks[-1] if disks else None

    def wait_for_state(self, path, state):
        wait_until(lambda: self.disk_at(path)["state"] == state, 40, f"{path} to be {state}")

    def is_settled(self):
        info = self.ask("info")
        return info["slots_moving"] + info["slots_rebuilding"] + info["slots_vacant"] == 0


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    shared = Cluster(tmp_path_factory.mktemp("admin") / "nodes", loopback=True)
    try:
        shared.up(5, 2)
        client = shared.client(1)
        client.create_bucket(Bucket=BUCKET)
        for key, content in OBJECTS.items():
            client.put_object(Bucket=BUCKET, Key=key, Body=content)
        # `safe-to-stop` fails while voters are being added, slots are being filled or stripes wait for repair.
        operator = Operator(shared)
        wait_until(lambda: shared.repair_queue_is_empty() and operator.is_settled(), 40, "all shards in their places")
        wait_until(lambda: operator.run("safe-to-stop", 2).returncode == 0, 40, "a node to be dispensable")
        yield shared
    finally:
        shared.run("down")


@pytest.fixture
def operator(cluster):
    return Operator(cluster)


def unread(client):
    return [key for key, content in OBJECTS.items() if client.get_object(Bucket=BUCKET, Key=key)["Body"].read() != content]


@pytest.mark.basic
@pytest.mark.parametrize("words", [["info"], ["heal", "status"], ["rebalance", "status"], ["scrub", "status"], ["table", "show"], ["safe-to-stop", "2"]])
def test_questions_are_answered_for_people_and_for_machines(operator, words):
    assert operator.order(*words).strip() != ""
    assert isinstance(operator.ask(*words), dict)


# Words after `admin`, the exit code, and what must be said.
WRONG = [
    (["disk", "add", "9", "/nowhere"], REFUSED, "node 9 does not exist"),
    (["disk", "add", "2", "here"], REFUSED, "specify the absolute path of the directory"),
    (["disk", "add", "2", "NODE2/disk1"], REFUSED, "is already a disk of this node"),
    (["disk", "add", "2", "NODE2/disk1/below"], REFUSED, "contains or is inside the storage directory"),
    (["disk", "add", "2", "NODE3/disk1"], REFUSED, "of node 3: drain and remove the disk on that node first"),
    (["disk", "add", "2", "/etc"], REFUSED, "is not empty"),
    (["disk", "add", "two", "/etc"], WRONG_USE, "invalid value"),
    (["disk", "drain", ""], REFUSED, "no disk, or more than one"),
    (["disk", "remove", "zz"], REFUSED, "no disk, or more than one"),
    (["disk", "remove", "NODE3/disk1"], WRONG_USE, "name the disk by the first digits of its id"),
    (["account", "remove", "a/b"], REFUSED, "404 Not Found"),
    (["disk", "remove", "DISK"], REFUSED, "still holds data: drain it, and wait"),
    (["node", "drain", "9"], REFUSED, "node 9 does not exist"),
    (["node", "remove", "0"], REFUSED, "node 0 does not exist"),
    (["heal", "freeze"], WRONG_USE, "unrecognized subcommand"),
    (["safe-to-stop", "9"], REFUSED, "node 9 does not exist"),
]


@pytest.mark.parametrize("words,code,said", WRONG, ids=lambda value: " ".join(value) if isinstance(value, list) else None)
def test_what_cannot_be_is_refused_with_the_reason(cluster, operator, words, code, said):
    first = operator.ask("info")["disks"][0]["id"]
    home = str(cluster.directory / "node")
    done = operator.run(*[word.replace("NODE", home).replace("DISK", first) for word in words])
    assert done.returncode == code, done.stdout
    assert said in done.stderr


def test_requests_of_all_nodes_are_traced(cluster, operator):
    admin_url = lambda node: f"{cluster.endpoints[node].rsplit(':', 1)[0]}:{cluster.admin_ports[node]}"
    also = ",".join(admin_url(node) for node in cluster.nodes if node != 1)
    words = [str(binary()), "admin", "trace", "--json", "--bucket", BUCKET, "--also", also]
    with subprocess.Popen(words, env=operator.environment, stdout=subprocess.PIPE) as trace:
        os.set_blocking(trace.stdout.fileno(), False)
        seen = b""

        def answered_by():
            nonlocal seen
            for node in cluster.nodes:
                cluster.client(node).head_object(Bucket=BUCKET, Key="object-1")
            seen += trace.stdout.read() or b""
            return {json.loads(line)["node"] for line in seen.splitlines(keepends=True) if line.endswith(b"\n")}

        try:
            wait_until(lambda: answered_by() == set(cluster.nodes), 20, "requests of all nodes")
        finally:
            trace.kill()


def test_a_disk_of_another_cluster_is_not_added(operator, make_server):
    stranger = make_server(disks=2).start()
    stranger.stop()
    done = operator.run("disk", "add", 1, stranger.disks[0])
    assert done.returncode == REFUSED and "cluster" in done.stderr, done.stderr


def test_a_disk_is_added_used_after_a_restart_drained_removed_and_added_again(cluster, operator):
    path = cluster.directory / "node2/extra"
    operator.order("disk", "add", 2, path)
    wait_until(lambda: operator.disk_at(path)["slots"] > 100 and operator.is_settled(), 40, "the new disk's share")
    disk = operator.disk_at(path)["id"]
    assert "drain it" in operator.run("disk", "remove", disk).stderr
    cluster.run("kill", 2)
    cluster.run("restart", 2)
    wait_until(lambda: operator.disk_at(path)["state"] == "in", 20, "the added disk after a restart")
    operator.order("disk", "drain", disk)
    operator.wait_for_state(path, "empty")
    assert unread(cluster.client(3)) == []
    operator.order("disk", "remove", disk[:12])
    assert operator.disk_at(path)["state"] == "removed"
    cluster.run("kill", 2)
    cluster.run("restart", 2)
    assert operator.disk_at(path)["state"] == "removed", "only adding it again brings it back"
    operator.order("disk", "add", 2, path)
    wait_until(lambda: operator.disk_at(path)["state"] == "in" and operator.is_settled(), 40, "the disk that is back")
    assert operator.disk_at(path)["id"] == disk
    assert unread(cluster.client(2)) == []


def test_moves_pause_through_a_restart_and_go_on(cluster, operator):
    operator.order("rebalance", "pause")
    operator.order("node", "drain", 4)
    wait_until(lambda: (operator.ask("rebalance", "status")["moves"]["left"] or {}).get("shards", 0) > 0, 30, "what is left to be counted")
    paused = operator.ask("rebalance", "status")
    assert paused["paused"] and paused["slots_moving"] > 100 and paused["seconds_left"] is None
    assert "PAUSED" in operator.order("rebalance", "status") and "PAUSED" in operator.order("info")
    cluster.every("kill")
    cluster.every("restart")
    wait_until(lambda: operator.run("info").returncode == 0, 30, "an answer after the restart")
    assert operator.ask("rebalance", "status")["slots_moving"] == paused["slots_moving"]
    operator.order("rebalance", "resume")
    for disk in (1, 2):
        operator.wait_for_state(cluster.directory / f"node4/disk{disk}", "empty")

    # Each node reports by its own copy of the placement table, which may lag.
    def finished():
        status = operator.ask("rebalance", "status")
        return status["moves"]["left"] == {"shards": 0, "bytes": 0} and status

    done = wait_until(finished, 30, "no moves left on any node")
    assert not done["paused"]
    assert sum(node["report"]["moves"]["done"]["shards"] for node in done["nodes"]) > 0
    operator.order("node", "undrain", 4)
    wait_until(lambda: operator.disk_at(cluster.directory / "node4/disk1")["slots"] > 50 and operator.is_settled(), 40, "node 4's share")


def test_repair_stops_and_goes_on(cluster, operator):
    operator.order("heal", "stop")
    cluster.run("wipe-disk", 3, 1)
    # The repair queue also counts as work that is left, and may have entries before the slots are reassigned.
    wait_until(lambda: operator.ask("heal", "status")["slots_rebuilding"] > 50, 30, "the slots of the emptied disk")
    wait_until(lambda: (operator.ask("info")["heal"]["left"] or {}).get("shards", 0) > 0, 30, "what the emptied disk lacks")
    stopped = operator.ask("heal", "status")
    assert stopped["stopped"] and not stopped["whole"] and stopped["slots_rebuilding"] > 50
    assert "repair is PAUSED" in operator.order("info")
    assert operator.run("safe-to-stop", 3).returncode == 1, "its disk is being filled"
    operator.order("heal", "start")
    wait_until(lambda: operator.ask("heal", "status")["whole"], 40, "a whole cluster")
    healed = operator.ask("heal", "status")
    assert healed["repair"]["done"]["shards"] + healed["rebuild"]["done"]["shards"] > 0


def test_all_nodes_scrub_when_told_to(operator):
    operator.order("scrub", "start")

    def complete():
        disks = operator.ask("scrub", "status")["disks"]
        return disks and all(disk["under_way"] is None and disk["last"] and disk["last"][1]["bytes"] > 0 for disk in disks)

    wait_until(complete, 30, "a pass over all disks")
    assert all(disk["last"][1]["findings"] == 0 for disk in operator.ask("scrub", "status")["disks"])


def test_a_node_may_stop_only_while_the_others_suffice(cluster, operator):
    wait_until(lambda: operator.run("safe-to-stop", 4).returncode == 0, 20, "a node to be dispensable")
    cluster.run("kill", 5)
    # If node 5 was the leader, `safe-to-stop` also fails during the election, for another reason.
    wait_until(lambda: "node 5 has been down for" in operator.run("info").stdout, 30, "the death to be noticed")
    wait_until(lambda: "some objects cannot be read" in operator.run("safe-to-stop", 4).stdout, 30, "the reason against a stop")
    assert operator.run("safe-to-stop", 4).returncode == 1
    silent = operator.ask("heal", "status")
    assert not silent["whole"] and [node["node"] for node in silent["nodes"] if node["report"] is None] == [5]
    assert operator.run("disk", "offline", operator.disk_at(cluster.directory / "node4/disk1")["id"]).returncode == REFUSED
    cluster.run("restart", 5)
    wait_until(lambda: operator.run("safe-to-stop", 4).returncode == 0, 30, "the node that is back")


@pytest.mark.nightly
def test_a_node_of_five_leaves_for_good_and_too_many_may_not(cluster, operator):
    # The wait must also end at the removed node, which receives no further metadata.
    Operator(cluster, 5).order("node", "remove", 5, "--wait")
    assert len(operator.ask("info")["nodes"]) == 4
    assert unread(cluster.client(1)) == []
    wait_until(lambda: str(cluster.log(5)).count("erased the keys, the metadata and the shards") == 2, 60, "the erasure")
    left = {path.name for path in (cluster.directory / "node5").glob("disk*/**/*")}
    assert "joined" in left and not left & {"meta", "node", "encryption-key.toml"} and not any(name.endswith(".extent") for name in left)
    with pytest.raises(RuntimeError, match="was removed from the cluster"):
        cluster.run("restart", 5)
    # With the moves paused, node 4 cannot leave before the removal is cancelled.
    operator.order("rebalance", "pause")
    operator.order("node", "remove", 4)
    for node in (1, 3):
        refused = operator.run("node", "remove", node)
        assert refused.returncode == REFUSED and "add disks first" in refused.stderr, refused
    operator.order("node", "undrain", 4)
    operator.order("rebalance", "resume")
    wait_until(lambda: [node["state"] for node in operator.ask("info")["nodes"]] == ["up"] * 4 and operator.is_settled(), 40, "node 4 to stay")
    assert unread(cluster.client(4)) == []
