"""Rewrites that meet a crash, an absent disk or a stopped node, and classes that must survive the loss of a rack."""

import types

import pytest

from support.classes import BUCKET, Operator, check_objects, put_objects
from support.cluster import SDK_RETRIES, Cluster
from support.errors import code
from support.stonecrop import wait_until
from support.tiers import Tiered

SIZE = 256 * 1024


def test_a_rewrite_resumes_after_each_kill(make_server):
    server = make_server(disks=3, flags=["--erasure", "1+0"]).start()
    operator = Operator(server)
    objects = put_objects(server.client(), 60, SIZE)
    # At this rate the rewrite takes a minute, so that each kill interrupts it.
    operator.set_class("STANDARD", "--erasure", "2+1", "--rate", "256KiB")
    for _ in range(2):
        wait_until(lambda: server.metrics().get("stonecrop_rewritten_bytes_total"), what="a rewritten object")
        server.kill()
        server.start()
        assert operator.codes() == ["2+1", "1+0"] and operator.listing()["rewrite"]["rate_max"] == SIZE
    wait_until(lambda: "is still stored as 1+0" in operator.overview()["verdict"]["sentence"], what="the amount in the status")
    check_objects(server.client(), objects)

    operator.set_class("STANDARD", "--rate", "0", "--wait")
    assert operator.codes() == ["2+1"]
    assert server.metrics()["stonecrop_rewritten_bytes_total"] < len(objects) * SIZE, "finished objects are not rewritten again"
    server.stop()
    assert server.fsck().returncode == 0
    server.blank_disk(0)
    check_objects(server.start().client(), objects)


def test_the_wait_for_a_rewrite_outlasts_a_restart(make_server):
    server = make_server(disks=3, flags=["--erasure", "1+0"]).start()
    operator = Operator(server)
    objects = put_objects(server.client(), 2, SIZE)
    operator("admin", "rebalance", "pause")
    waiting = operator.start("admin", "class", "set", "STANDARD", "--erasure", "2+1", "--wait")
    assert waiting.stderr.readline()
    server.kill()
    assert any(b"the progress is unknown" in line for line in waiting.stderr)
    server.start()
    operator("admin", "rebalance", "resume")
    assert waiting.wait(240) == 0 and operator.codes() == ["2+1"]
    check_objects(server.client(), objects)


def test_the_wait_covers_data_that_arrived_after_the_last_count(make_server, tmp_path):
    tiered = Tiered(make_server().start(), make_server().start(), tmp_path)
    tiered.define()
    tiered.remote.kill()
    tiered.put("key", bytes(SIZE))
    waiting = tiered.run.start("admin", "class", "set", "STANDARD", "--wait")
    assert any(b"256.0 KiB left" in line for line in waiting.stderr)
    tiered.remote.start()
    assert waiting.wait(240) == 0 and len(tiered.remote_keys()) == 1


def test_unreadable_objects_are_named_and_keep_their_old_shards(make_server):
    server = make_server(disks=3, flags=["--erasure", "1+0"]).start()
    operator, s3 = Operator(server), server.client()
    objects = put_objects(s3, 40, 20_000)
    server.stop()
    absent = server.disks.pop()
    absent.rename(server.root / "unplugged")
    server.start()
    wait_until(lambda: "UNAVAILABLE" in server.output(), what="the start")
    unreadable = {f"{BUCKET}/{key}" for key in objects if code(s3.get_object, Bucket=BUCKET, Key=key)}
    assert 0 < len(unreadable) < len(objects)

    waiting = operator.start("admin", "class", "set", "STANDARD", "--erasure", "1+1", "--wait")
    report = waiting.communicate(timeout=240)[1].decode()
    named = {line.strip() for line in report.splitlines() if line.strip().startswith(f"{BUCKET}/")}
    assert waiting.returncode == 1 and named <= unreadable and len(named) == min(len(unreadable), 20), report
    assert operator.listing()["rewrite"]["unreadable_count"] == len(unreadable)
    assert operator.codes() == ["1+1", "1+0"]

    server.stop()
    server.disks.append((server.root / "unplugged").rename(absent))
    server.start()
    operator.set_class("STANDARD", "--wait")
    assert operator.codes() == ["1+1"]
    check_objects(s3, objects)


@pytest.fixture
def racks(tmp_path):
    """A 4+2 cluster of three nodes, each with two disks and in its own rack."""
    cluster = Cluster(tmp_path / "nodes", loopback=True, settings={"STONECROP_CLUSTER_ERASURE": "4+2"})
    try:
        cluster.up(3, 2)
        for node in cluster.nodes:
            cluster.run("restart", node, settings={"STONECROP_RACK": f"rack{node}"})
        wait_until(lambda: len(cluster.voters()) == 3, what="three voters")
        cluster.wait_until_whole(polls=1)
        yield cluster
    finally:
        cluster.run("down")


def operator_of(cluster):
    return Operator(types.SimpleNamespace(endpoint=cluster.endpoints[1], admin_port=cluster.admin_ports[1]), cluster.directory)


def test_a_stopped_node_holds_back_the_old_space(racks):
    operator, s3 = operator_of(racks), racks.client(1, **SDK_RETRIES)
    objects = put_objects(s3, 6, SIZE)
    # The new pool uses only the disks of the other nodes, so that its stripes are complete without node 3.
    for disk in operator.overview()["disks"]:
        operator("admin", "disk", "label", disk["id"], "far" if disk["node"] == 3 else "near")
    racks.wait_until_whole(polls=1)
    racks.run("kill", 3)
    wait_until(lambda: operator.overview()["leader"] in (1, 2), what="a leader")
    operator.set_class("STANDARD", "--erasure", "2+2", "--disks", "near", "--yes")

    def total(metric, nodes):
        return sum(racks.metrics(node).get(metric, 0) for node in nodes)

    obstacle = "node 3 does not respond, so old copies cannot be deleted"
    wait_until(lambda: total("stonecrop_rewritten_bytes_total", [1, 2]) >= 6 * SIZE, what="the rewrite")
    wait_until(lambda: obstacle in operator("admin", "class", "list"), what="the obstacle")
    assert total("stonecrop_layouts_freed_total", [1, 2]) == 0 and operator.codes() == ["2+2", "4+2"]

    racks.run("restart", 3)
    operator.set_class("STANDARD", "--wait")
    assert total("stonecrop_layouts_freed_total", racks.nodes) > 0 and operator.codes() == ["2+2"]
    check_objects(racks.client(3, **SDK_RETRIES), objects)


@pytest.mark.nightly
def test_a_class_that_must_survive_a_rack_refuses_codes_that_do_not(racks):
    operator = operator_of(racks)
    objects = put_objects(racks.client(1, **SDK_RETRIES), 6, SIZE)
    operator.set_class("STANDARD", "--erasure", "2+1", "--survive", "rack", "--yes", "--wait")
    # The requirement stays with the class.
    operator.set_class("STANDARD", "--erasure", "3+1", "--yes", code=1, said="at most 1 of the 4 shards, so only 3 can be placed")
    assert "lowers the fault tolerance" in operator.set_class("STANDARD", "--erasure", "3+1", "--survive", "none", "--dry-run")
    assert operator.pools()["STANDARD"]["tolerance"]["racks"] == 1
    racks.run("kill", 1)
    check_objects(racks.client(2, retries={"mode": "legacy", "max_attempts": 10}), objects)
