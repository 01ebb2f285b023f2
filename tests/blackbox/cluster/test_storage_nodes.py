"""Nodes with the role `storage` keep shards for three metadata nodes, and serve no clients (decision 0121)."""

import json
import re
import shutil
import subprocess
import urllib.request

import botocore.exceptions
import pytest

from support.classes import BUCKET, Operator, check_objects, put_objects
from support.cluster import SDK_RETRIES, Cluster
from support.stonecrop import ACCESS_KEY, SECRET_KEY, START_SECONDS_MAX, Server, admin, binary, body, free_port, wait_until
from support.stored_keys import accepts, rotate

SIZE = 200_000
STORAGE = ["--role", "storage"]


class Nodes:
    """Three metadata nodes and some storage nodes with one disk each. The erasure code is 2+1."""

    def __init__(self, make_server, storage_count):
        addresses = [f"127.0.0.1:{free_port()}" for _ in range(3 + storage_count)]
        shared = ["--cluster-secret", "a secret of all machines", "--join", ",".join(addresses[:3])]
        roles = [["--role", "metadata", "--erasure", "2+1"]] * 3 + [STORAGE] * storage_count
        self.all = [make_server(flags=["--node-address", address, *shared, *role]) for address, role in zip(addresses, roles)]
        self.metadata, self.storage = self.all[:3], self.all[3:]
        start(self.all)
        self.operator, self.s3 = Operator(self.metadata[0]), self.metadata[0].client(**SDK_RETRIES)
        self.wait_until_settled()

    def wait_until_settled(self):
        """Waits for three voters, for the end of all moves, and until each storage node has slots."""

        def is_settled():
            seen = json.loads(admin(self.metadata[0].admin_port, "info", "--json").stdout or "null")
            if not seen or seen["slots_moving"] or seen["verdict"]["state"] != "healthy":
                return False
            holders = {disk["node"] for disk in seen["disks"] if disk["slots"]}
            storage = {entry["id"] for entry in seen["nodes"] if entry["role"] == "storage"}
            return sum(entry["votes"] for entry in seen["nodes"]) == 3 and holders == storage

        wait_until(is_settled, 120, "a settled cluster")

    def number(self, node):
        [found] = [entry["id"] for entry in self.operator.overview()["nodes"] if entry["address"] == node.flags[1]]
        return str(found)

    def put(self, key):
        self.s3.put_object(Bucket=BUCKET, Key=key, Body=body(SIZE, key))
        return {key: body(SIZE, key)}


def start(nodes):
    for node in nodes:
        node.spawn()
    for node in nodes:
        node.wait_until_ready()


def refusal(node):
    """Starts a node that must refuse to run, and returns its log."""
    earlier = len(node.log())
    assert node.spawn().process.wait(START_SECONDS_MAX) != 0
    node.kill()
    return node.log()[earlier:]


def recover(node, *flags):
    return subprocess.run([binary(), "recover", *flags, *node.disks], capture_output=True, text=True, timeout=60, check=False)


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    """A cluster that the tests share, with its `objects`. Each test leaves all seven nodes running."""
    made = []

    def make(**options):
        made.append(Server(tmp_path_factory.mktemp("node"), **options))
        return made[-1]

    try:
        shared = Nodes(make, 4)
        shared.objects = put_objects(shared.s3, 12, SIZE)
        yield shared
    finally:
        for node in made:
            node.kill()


@pytest.mark.basic
def test_each_metadata_node_serves_objects_whose_shards_are_on_storage_nodes(nodes):
    for node in nodes.metadata:
        check_objects(node.client(**SDK_RETRIES), nodes.objects)
    disks = wait_until(lambda: (seen := nodes.operator.overview()["disks"]) and all(disk["usage"] for disk in seen) and seen)
    # The packs of the metadata count too, and are smaller than two shards.
    assert {disk["path"] for disk in disks if SIZE <= disk["usage"]["live"]} == {str(node.disks[0]) for node in nodes.storage}
    assert [node for node in nodes.storage if any(node.disks[0].glob("meta/*"))] == []
    assert [path for node in nodes.storage for path in node.disks[0].glob("*.toml")] == []


def test_the_admin_commands_include_the_storage_nodes(nodes):
    operator, numbers = nodes.operator, {nodes.number(node) for node in nodes.storage}
    assert set(re.findall(r"^node (\d+) .*role storage", operator("admin", "info"), re.MULTILINE)) == numbers
    assert not any(entry["votes"] for entry in operator.overview()["nodes"] if entry["role"] == "storage")
    listed = operator("admin", "node", "list")
    assert set(re.findall(r"^ *(\d+) +up +storage ", listed, re.MULTILINE)) == numbers and listed.count("(metadata)") == 3
    jobs = json.loads(operator("admin", "jobs", "--json"))
    assert numbers <= {str(entry["node"]) for entry in jobs["jobs"]}, jobs
    wait_until(nodes.metadata[0].repair_queue_is_empty, what="an empty repair queue")
    assert "not respond" not in operator("admin", "heal", "status")
    wait_until(lambda: admin(nodes.metadata[0].admin_port, "safe-to-stop", min(numbers)).returncode == 0, what="a dispensable node")


def test_a_storage_node_serves_only_health_checks_and_metrics(nodes):
    node = nodes.storage[0]
    expected = {"live": 200, "ready": 200, "cluster": 503, "cluster/read": 503, "cluster?maintenance=true": 503}
    assert {kind: node.health(kind) for kind in expected} == expected
    with urllib.request.urlopen(f"http://127.0.0.1:{node.admin_port}/metrics", timeout=60) as response:
        assert re.findall(r'^stonecrop_node_role\{.*role="(\w+)".*\} 1$', response.read().decode(), re.MULTILINE) == ["storage"]
    with pytest.raises(botocore.exceptions.ClientError, match="InvalidRequest.*This is a storage node, which serves no clients"):
        node.client().get_object(Bucket=BUCKET, Key="object-0")
    refused = admin(node.admin_port, "info")
    assert refused.returncode != 0 and b"This is a storage node" in refused.stderr, refused


def test_minios_metrics_show_the_disks_of_the_storage_nodes(nodes):
    def page(node, kind):
        with urllib.request.urlopen(f"http://127.0.0.1:{node.admin_port}/minio/v2/metrics/{kind}", timeout=60) as response:
            return response.read().decode().splitlines()

    node = nodes.storage[0]
    assert f"minio_cluster_drive_total {len(nodes.storage)}" in page(nodes.metadata[0], "cluster")
    assert f'minio_node_drive_online_total{{server="{node.flags[1]}"}} 1' in page(node, "node")


def test_the_directories_of_a_storage_node_refuse_other_roles_and_offline_commands(nodes):
    node = nodes.storage[0]
    flags = node.flags
    node.stop()
    try:
        for wrong in [["--role", "all"], ["--role", "metadata"]]:
            node.flags = [*flags[: -len(STORAGE)], *wrong]
            assert "has the role storage, and a role never changes: start it with --role storage" in refusal(node)
        for done in [node.fsck(), recover(node), recover(node, "--take-over")]:
            assert done.returncode != 0 and "is a storage node, which has no metadata" in done.stderr, done
    finally:
        # The node finds its role by itself.
        node.flags = flags[: -len(STORAGE)]
        node.start()
        node.flags = flags
    check_objects(nodes.s3, nodes.objects)


def test_a_metadata_node_does_not_start_as_a_storage_node(nodes):
    node = nodes.metadata[2]
    flags = node.flags
    node.stop()
    try:
        node.flags = [*flags[:-4], *STORAGE]
        assert "has the role metadata, and a role never changes" in refusal(node)
    finally:
        node.flags = flags
        node.start()


def test_a_storage_node_cannot_create_a_cluster(make_server):
    node = make_server(flags=["--node-address", f"127.0.0.1:{free_port()}", "--init", *STORAGE])
    assert "cannot create a cluster" in refusal(node)


def test_the_removal_of_a_metadata_node_needs_three_others(nodes):
    said = "add metadata nodes until there are three others"
    nodes.operator("admin", "--yes", "node", "delete", nodes.number(nodes.metadata[2]), code=1, said=said)
    assert len(nodes.operator.overview()["nodes"]) == 7


def test_a_storage_node_replaces_its_disk(nodes):
    node, operator = nodes.storage[1], nodes.operator
    old, new = operator.disk_id(node.disks[0]), node.root / "new"
    new.mkdir()
    operator("admin", "disk", "add", nodes.number(node), str(new), "--wait")
    operator("admin", "disk", "drain", old, "--wait")
    assert "removed and erased" in operator("admin", "--yes", "disk", "delete", old)
    assert not (node.disks[0] / "node").exists() and not list(node.disks[0].glob("extents/*"))
    node.stop()
    node.disks = [new]
    node.start()
    check_objects(nodes.s3, nodes.objects)


def test_a_disk_moves_to_a_storage_node_with_a_lower_counter(nodes):
    giver, taker, operator = nodes.storage[0], nodes.storage[2], nodes.operator
    moved = giver.root / "moved"
    moved.mkdir()
    operator("admin", "disk", "add", nodes.number(giver), str(moved), "--wait")
    # Each start raises the counter, and stores it on the disks.
    for _ in range(3):
        giver.stop()
        giver.start()
    disk = operator.disk_id(moved)
    operator("admin", "disk", "drain", disk, "--wait")
    operator("admin", "--yes", "disk", "delete", disk)
    history = (moved / "history").read_bytes()
    operator("admin", "disk", "add", nodes.number(taker), str(moved), "--wait")
    wait_until(lambda: (moved / "history").read_bytes() != history, what="the history of the new node")
    taker.stop()
    taker.disks.append(moved)
    taker.start()
    nodes.wait_until_settled()
    check_objects(nodes.s3, nodes.objects)


def test_a_lost_storage_node_is_rebuilt_on_the_others(make_server):
    own = Nodes(make_server, 4)
    objects, lost = put_objects(own.s3, 12, SIZE), own.storage[0]
    number = own.number(lost)
    lost.kill()
    check_objects(own.s3, objects)
    objects |= own.put("without-a-node")
    own.operator("admin", "--yes", "node", "delete", number, "--wait")
    own.wait_until_settled()
    # With 2+1, the objects survive a second loss only if the first was rebuilt.
    own.storage[1].kill()
    check_objects(own.metadata[1].client(**SDK_RETRIES), objects)


@pytest.mark.nightly
def test_a_running_storage_node_is_drained_and_removed(make_server):
    own = Nodes(make_server, 4)
    objects, leaving = put_objects(own.s3, 12, SIZE), own.storage[0]
    own.operator("admin", "--yes", "node", "delete", own.number(leaving), "--wait")
    wait_until(lambda: leaving.process.poll() is not None, what="the exit of the removed node")
    assert not (leaving.disks[0] / "node").exists()
    assert "removed" in refusal(leaving)
    own.storage[1].kill()
    check_objects(own.s3, objects)


@pytest.mark.nightly
def test_a_stopped_storage_node_does_not_hold_back_the_old_layouts(make_server):
    own = Nodes(make_server, 4)
    objects, absent = put_objects(own.s3, 6, SIZE), own.storage[3]
    # The new pool uses only the disks of the other nodes, so that its stripes are complete.
    for node in own.storage:
        own.operator("admin", "disk", "label", own.operator.disk_id(node.disks[0]), "far" if node is absent else "near")
    absent.kill()
    own.operator.set_class("STANDARD", "--erasure", "1+2", "--disks", "near", "--yes")

    def total(metric):
        return sum(node.metrics().get(metric, 0) for node in own.metadata)

    wait_until(lambda: total("stonecrop_rewritten_bytes_total") >= 6 * SIZE, 120, "the rewrite")
    wait_until(lambda: total("stonecrop_layouts_freed_total") >= 6, 120, "the deletion of the old layouts")
    check_objects(own.s3, objects)
    absent.start()
    own.operator.set_class("STANDARD", "--wait")
    assert own.operator.codes() == ["1+2"]


@pytest.mark.nightly
def test_storage_nodes_keep_their_shards_from_restored_metadata_until_a_take_over(make_server):
    own = Nodes(make_server, 3)
    objects = put_objects(own.s3, 4, SIZE)
    for node in reversed(own.all):
        node.stop()
    for node in own.metadata:
        shutil.copytree(node.disks[0], node.root / "image")
    # A start raises the counters of the storage nodes, as a new intent epoch does.
    start(own.all)
    later = own.put("later")
    for node in reversed(own.all):
        node.stop()

    def swap_images():
        for node in own.metadata:
            aside = node.disks[0].rename(node.root / "aside")
            (node.root / "image").rename(node.disks[0])
            aside.rename(node.root / "image")

    def start_restored():
        swap_images()
        for node in own.metadata:
            node.spawn()
        for node in own.storage:
            assert "the metadata is older than the shards of storage node" in refusal(node)
        for node in own.metadata:
            node.stop()

    start_restored()
    swap_images()
    start(own.all)
    check_objects(own.s3, objects | later)
    for node in reversed(own.all):
        node.stop()

    start_restored()
    chosen = max(own.metadata, key=lambda node: [*map(int, re.search(r"term (\d+), index (\d+)", recover(node).stdout).groups())])
    taken = recover(chosen, "--take-over")
    assert taken.returncode == 0, taken
    start(sorted(own.all, key=lambda node: node is not chosen))
    assert "has seen a later state of the metadata" in str(own.operator("admin", "metadata", "list"))
    own.operator("admin", "--yes", "metadata", "confirm")
    own.wait_until_settled()
    check_objects(own.s3, objects | own.put("after-the-take-over"))
    with pytest.raises(own.s3.exceptions.NoSuchKey):
        own.s3.get_object(Bucket=BUCKET, Key="later")


@pytest.mark.nightly
def test_running_storage_nodes_follow_a_take_over(make_server):
    own = Nodes(make_server, 3)
    objects, survivor = put_objects(own.s3, 4, SIZE), own.metadata[0]
    check_objects(own.s3, objects)
    for node in own.metadata:
        node.kill()
    wait_until(lambda: all(node.health("ready") == 503 for node in own.storage), what="the end of readiness")
    assert [node.health("live") for node in own.storage] == [200] * 3
    taken = recover(survivor, "--take-over")
    assert taken.returncode == 0, taken
    survivor.start()
    for node in own.storage:
        node.wait_until_ready()
    wait_until(lambda: survivor.health("cluster") == 200, what="a writable cluster")
    check_objects(own.s3, objects | own.put("after-the-take-over"))


@pytest.mark.nightly
def test_an_emptied_storage_node_joins_again_only_with_its_role(make_server):
    own = Nodes(make_server, 4)
    objects, node = put_objects(own.s3, 4, SIZE), own.storage[0]
    flags, number = node.flags, own.number(node)
    node.kill()
    node.blank_disk(0)
    node.flags = flags[: -len(STORAGE)]
    assert f"node {number} at this address has the role storage: start with --role storage" in refusal(node)
    node.flags = flags
    node.start()
    check_objects(own.s3, objects)


@pytest.mark.nightly
def test_the_cluster_script_starts_storage_nodes(tmp_path):
    cluster = Cluster(tmp_path / "cluster", loopback=True, settings={"STONECROP_CLUSTER_ROLES": "metadata storage storage storage"})
    try:
        cluster.up(4, 1)
        cluster.run("restart", 2)
        cluster.run("add", 1, "storage")
        assert [entry["role"] for entry in cluster.overview()["nodes"]] == ["metadata"] + ["storage"] * 4
        assert "all objects depend on the disks of 1 metadata node" in cluster.admin("info")
    finally:
        cluster.run("down")


@pytest.mark.nightly
def test_the_ca_and_the_root_secret_are_rotated_with_storage_nodes(make_server, tmp_path):
    own = Nodes(make_server, 3)
    objects = put_objects(own.s3, 4, SIZE)
    before = [(node.disks[0] / "node").read_bytes() for node in own.storage]
    own.operator("admin", "--yes", "rotate-ca")
    assert all((node.disks[0] / "node").read_bytes() != old for node, old in zip(own.storage, before))
    own.storage[0].restart()
    check_objects(own.s3, objects)

    rotate(own.metadata[0], (ACCESS_KEY, SECRET_KEY), tmp_path / "secret")
    new = (tmp_path / "secret").read_text().strip()
    for node in own.metadata:
        assert accepts(node, ACCESS_KEY, new) and not accepts(node, ACCESS_KEY, SECRET_KEY)
    # A storage node ignores the root secret in its settings, which is now outdated.
    own.storage[1].restart()
    own.metadata[0].environment["STONECROP_SECRET_KEY"] = new
    check_objects(own.metadata[0].client(**SDK_RETRIES), objects)
