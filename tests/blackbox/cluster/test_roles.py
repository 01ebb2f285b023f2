"""Two data nodes and a node with the role `metadata` survive the loss of any one."""

import json
import re
import urllib.request

import pytest

from support.classes import BUCKET, Operator, check_objects, put_objects
from support.cluster import SDK_RETRIES, Cluster, join_token
from support.stonecrop import START_SECONDS_MAX, Server, admin, body, free_port, wait_until

SIZE = 300_000
METADATA = ["--role", "metadata"]


def overview(node):
    """The output of `admin info --json`, or None while the node cannot provide it."""
    done = admin(node.admin_port, "info", "--json")
    return json.loads(done.stdout) if done.stdout else None


def wait_for_overview(node, condition, what):
    return wait_until(lambda: (seen := overview(node)) and condition(seen) and seen, what=what)


def wait_for_voters(node):
    return wait_for_overview(node, lambda seen: sum(entry["votes"] for entry in seen["nodes"]) == 3, "three voters")


def wait_until_dispensable(node):
    wait_until(lambda: admin(node.admin_port, "safe-to-stop").returncode == 0, what="a dispensable node")


def metadata_entry(seen):
    [entry] = [entry for entry in seen["nodes"] if entry["role"] == "metadata"]
    return entry


def refusal(node):
    """Starts a node that must refuse to run, and returns its log."""
    earlier = len(node.log())
    assert node.spawn().process.wait(START_SECONDS_MAX) != 0
    return node.log()[earlier:]


def start_trio(make_server):
    """Starts two data nodes and a metadata node with a cluster secret and default settings."""
    addresses = [f"127.0.0.1:{free_port()}" for _ in range(3)]
    shared = ["--cluster-secret", "a secret of three machines", "--join", ",".join(addresses)]
    shapes = [(4, []), (4, []), (1, METADATA)]
    nodes = [make_server(disks=disks, flags=["--node-address", address, *shared, *role]).spawn()
             for address, (disks, role) in zip(addresses, shapes)]
    for node in nodes:
        node.wait_until_ready()
    wait_for_voters(nodes[0])
    return nodes


@pytest.fixture(scope="module")
def trio(tmp_path_factory):
    """A cluster that the tests share. Each leaves all three nodes running."""
    made = []

    def make(**options):
        made.append(Server(tmp_path_factory.mktemp("node"), **options))
        return made[-1]

    try:
        yield start_trio(make)
    finally:
        for node in made:
            node.kill()


def test_the_default_code_tolerates_the_loss_of_a_node(trio):
    operator = Operator(trio[2])
    assert operator.codes() == ["2+2"]
    seen = wait_for_overview(trio[2], lambda seen: seen["verdict"]["state"] == "healthy", "a healthy cluster")
    assert seen["suggestion"] is None
    wait_until(lambda: re.search(r"Tolerates the loss of [^.]*\b1 node", operator("admin", "info")), what="the tolerance of a node")


def test_the_overview_and_the_metrics_show_the_role(trio):
    operator = Operator(trio[0])
    assert {entry["address"]: entry["role"] for entry in operator.overview()["nodes"]} == {
        node.flags[1]: role for node, role in zip(trio, ["all", "all", "metadata"])
    }
    [line] = [line for line in operator("admin", "info").splitlines() if ", role " in line]
    assert trio[2].flags[1] in line and "role metadata" in line
    for node, role in zip(trio, ["all", "all", "metadata"]):
        with urllib.request.urlopen(f"http://127.0.0.1:{node.admin_port}/metrics", timeout=60) as response:
            assert re.findall(r'^stonecrop_node_role\{.*role="(\w+)".*\} 1$', response.read().decode(), re.MULTILINE) == [role]


@pytest.mark.basic
def test_reads_and_writes_continue_without_each_node(trio):
    objects = put_objects(trio[2].client(**SDK_RETRIES), 4, SIZE)
    for number, absent in enumerate(trio):
        wait_until_dispensable(absent)
        absent.kill()
        try:
            for other, node in enumerate(trio):
                if node is not absent:
                    wait_until(lambda node=node: node.health("cluster") == 200, what="a quorum")
                    s3, key = node.client(**SDK_RETRIES), f"without-{number}-at-{other}"
                    objects[key] = body(SIZE, key)
                    s3.put_object(Bucket=BUCKET, Key=key, Body=objects[key])
                    check_objects(s3, objects)
        finally:
            absent.start()


def test_a_metadata_node_has_no_shards_and_no_capacity(trio):
    s3 = trio[2].client(**SDK_RETRIES)
    s3.create_bucket(Bucket="large")
    for number in range(16):
        s3.put_object(Bucket="large", Key=str(number), Body=body(SIZE, number))
    seen = wait_for_overview(trio[0], lambda seen: all(disk["usage"] and disk["space"] for disk in seen["disks"]), "all reports")
    [own] = [disk for disk in seen["disks"] if disk["node"] == metadata_entry(seen)["id"]]
    assert (own["slots"], own["usage"]["live"]) == (0, 0)
    others = [disk for disk in seen["disks"] if disk is not own]
    assert all(disk["slots"] for disk in others)
    # All nodes share a file system, so the space of the metadata node would add a half.
    assert 2 * seen["capacity"]["available"] < 1.25 * sum(disk["space"]["free"] for disk in others)
    Operator(trio[0]).set_class("STANDARD", "--erasure", "6+3", code=1, said="the number of disks in service is 8")


@pytest.mark.parametrize(("index", "wrong", "role"), [(2, ["--role", "all"], "metadata"), (1, METADATA, "all")])
def test_a_start_with_another_role_is_refused_with_the_remedy(trio, index, wrong, role):
    node = trio[index]
    flags, without_role = node.flags, [flag for flag in node.flags if flag not in METADATA]
    node.stop()
    try:
        node.flags = [*without_role, *wrong]
        remedy = re.search(rf"has the role {role}, and a role never changes: start it with (--role \w+)", refusal(node))
        assert remedy, node.log()[-2000:]
        flags = [*without_role, *remedy[1].split()]
    finally:
        node.flags = flags
        node.start()
    assert [entry["role"] for entry in Operator(node).overview()["nodes"] if entry["address"] == flags[1]] == [role]


def test_a_start_without_a_role_keeps_the_recorded_one(trio):
    node = trio[2]
    flags = node.flags
    node.stop()
    try:
        node.flags = [flag for flag in flags if flag not in METADATA]
        node.start()
        assert [entry["role"] for entry in Operator(node).overview()["nodes"] if entry["address"] == flags[1]] == ["metadata"]
    finally:
        node.flags = flags


def test_a_node_that_has_just_died_does_not_become_the_only_voter(make_server):
    *data_nodes, witness = start_trio(make_server)
    ids = {entry["address"]: entry["id"] for entry in overview(witness)["nodes"]}
    dead, survivor = sorted(data_nodes, key=lambda node: ids[node.flags[1]])
    s3 = survivor.client(**SDK_RETRIES)
    objects = put_objects(s3, 2, SIZE)
    wait_until_dispensable(dead)
    dead.kill()
    wait_until(lambda: admin(survivor.admin_port, "--yes", "node", "delete", str(ids[witness.flags[1]])).returncode == 0, what="the removal")
    voters = lambda seen: [entry["address"] for entry in seen["nodes"] if entry["votes"]]
    wait_for_overview(survivor, lambda seen: voters(seen) == [survivor.flags[1]], "the survivor as the only voter")
    check_objects(s3, objects)


def test_a_metadata_node_needs_an_erasure_code_to_create_a_cluster(make_server):
    first = make_server(flags=["--node-address", f"127.0.0.1:{free_port()}", "--init", *METADATA])
    assert "needs --erasure to create a cluster" in refusal(first)
    first.flags += ["--erasure", "2+2"]
    first.spawn()
    wait_until(lambda: "stonecrop1." in first.output(), what="a token")
    joining = ["--join", first.flags[1], "--token", join_token(first.output_path)]
    make_server(disks=4, flags=["--node-address", f"127.0.0.1:{free_port()}", *joining]).start()
    s3 = first.wait_until_ready().client(**SDK_RETRIES)
    check_objects(s3, put_objects(s3, 2, SIZE))
    assert Operator(first).codes() == ["2+2"]


def test_nodes_that_join_with_a_token_get_a_code_that_tolerates_a_node(make_server):
    # The default for the six disks of the first node is 4+2, which two data nodes cannot protect.
    first = make_server(disks=6, flags=["--node-address", f"127.0.0.1:{free_port()}", "--init"]).start()
    wait_until(lambda: "stonecrop1." in first.output(), what="a token")
    joining = ["--join", first.flags[1], "--token", join_token(first.output_path)]
    third = make_server(flags=["--node-address", f"127.0.0.1:{free_port()}", *joining, *METADATA]).start()
    make_server(disks=6, flags=["--node-address", f"127.0.0.1:{free_port()}", *joining]).start()
    wait_for_voters(first)
    operator = Operator(third)
    wait_until(lambda: operator.codes() == ["2+2"], what="the corrected code")
    wait_until_dispensable(first)
    first.stop()
    s3 = third.client(**SDK_RETRIES)
    check_objects(s3, put_objects(s3, 2, SIZE))


def test_a_metadata_node_replaces_its_disk_and_leaves_to_change_its_role(make_server):
    first, _, third = start_trio(make_server)
    s3, operator = first.client(**SDK_RETRIES), Operator(first)
    objects = put_objects(s3, 2, SIZE)
    number, old, new = metadata_entry(operator.overview())["id"], operator.disk_id(third.disks[0]), third.root / "new"
    new.mkdir()
    operator("admin", "disk", "add", str(number), str(new), "--wait")
    operator("admin", "disk", "drain", old, "--wait")
    operator("admin", "--yes", "disk", "delete", old)
    third.stop()
    third.disks = [new]
    check_objects(third.start().client(**SDK_RETRIES), objects)

    operator("admin", "--yes", "node", "delete", str(number), "--wait")
    third.kill()
    assert [entry["role"] for entry in operator.overview()["nodes"]] == ["all", "all"]
    check_objects(s3, objects)
    third.blank_disk(0)
    third.flags = [flag for flag in third.flags if flag not in METADATA]
    check_objects(third.start().client(**SDK_RETRIES), objects)
    assert [entry["role"] for entry in wait_for_voters(first)["nodes"]] == ["all"] * 3


@pytest.mark.nightly
def test_the_cluster_script_keeps_the_roles(tmp_path):
    cluster = Cluster(tmp_path / "cluster", loopback=True, settings={"STONECROP_CLUSTER_ROLES": "all metadata"})
    try:
        cluster.up(3)
        wait_until(lambda: len(cluster.voters()) == 3, what="three voters")
        cluster.run("restart", 2)
        cluster.run("move", 2)
        cluster.run("add", 4, "metadata")
        seen = cluster.overview()
        assert [entry["role"] for entry in seen["nodes"]] == ["all", "metadata", "all", "metadata"]
        assert len(seen["disks"]) == 10 and "2+2" in cluster.admin("info")
    finally:
        cluster.run("down")
