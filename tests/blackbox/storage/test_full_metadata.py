"""Full metadata disks: the refusal of writes, the health status, and the moves of mirrors and votes."""

import concurrent.futures
import itertools
import pathlib

import pytest
from botocore.exceptions import ClientError

from support.classes import Operator
from support.full_metadata import BUCKET, MIB, leave_free, start_cluster, voters
from support.stonecrop import body, wait_until

SMALL = 16_000


def refusal(s3, number=0):
    """Stores a small object. Returns the message of a 507, or `None` on success. Any other error is raised."""
    try:
        s3.put_object(Bucket=BUCKET, Key=f"object-{number}", Body=body(SMALL, number))
    except ClientError as refused:
        assert refused.response["ResponseMetadata"]["HTTPStatusCode"] == 507, refused
        return refused.response["Error"]["Message"]
    return None


def stored(s3, number):
    return s3.get_object(Bucket=BUCKET, Key=f"object-{number}")["Body"].read() == body(SMALL, number)


def wait_for_status(server, start):
    operator = Operator(server)
    wait_until(lambda: operator.overview()["verdict"]["sentence"].startswith(start), what=f"the status {start!r}")


def test_a_full_node_says_that_writes_fail_and_recovers_by_deletions(mounted):
    server = mounted("node", disks=1, mount_options="size=128m").start()
    s3, operator = server.client(), Operator(server)
    s3.create_bucket(Bucket=BUCKET)
    leave_free(server, 0, 26 * MIB)
    numbers = itertools.count()
    wait_until(lambda: [refusal(s3, next(numbers)) for _ in range(100)][-1], what="a refusal")
    # The first refusals end with the next flush.
    wait_until(lambda: refusal(s3, next(numbers)) and server.health("cluster") == 503, what="a lasting refusal")
    wait_for_status(server, "WRITES FAIL: a metadata disk is full; no objects can be written")
    assert "A metadata disk of node 1 is full." in refusal(s3)
    assert "METADATA FULL" in operator("admin", "info") and server.health("ready") == 200
    [node] = operator.overview()["nodes"]
    assert node["metadata"]["free_bytes"] == 0 and not node["metadata"]["stalled"]

    keys = [{"Key": f"object-{number}"} for number in range(next(numbers))]
    for start in range(0, len(keys), 1000):
        assert "Errors" not in s3.delete_objects(Bucket=BUCKET, Delete={"Objects": keys[start : start + 1000]})
    wait_until(lambda: refusal(s3) is None, what="space after the deletions")
    wait_for_status(server, "AT RISK")
    assert "of space is left for it" in operator("admin", "info")


def test_a_follower_repeats_a_write_that_the_leader_refuses_during_a_short_shortage(mounted):
    leader, follower, _ = start_cluster(mounted, 3)
    s3 = follower.client()
    for _ in range(3):
        ballast = leave_free(leader, 0, 10 * MIB)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            writing = pool.submit(lambda: [refusal(s3, number) for number in range(20)])
            concurrent.futures.wait([writing], timeout=0.5)
            ballast.unlink()
            assert writing.result() == [None] * 20


def test_a_write_waits_for_the_end_of_a_short_shortage(mounted):
    server = mounted("node", disks=1, mount_options="size=128m").start()
    s3 = server.client()
    s3.create_bucket(Bucket=BUCKET)
    ballast = leave_free(server, 0, 10 * MIB)
    wait_for_status(server, "WRITES FAIL")
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        writing = pool.submit(refusal, s3)
        concurrent.futures.wait([writing], timeout=0.3)
        ballast.unlink()
        assert writing.result() is None


def test_a_mirror_moves_to_a_disk_with_space(mounted):
    server = mounted("node", disks=4, mount_options="size=192m", flags=["--erasure", "2+2"]).start()
    s3 = server.client()
    s3.create_bucket(Bucket=BUCKET)
    assert refusal(s3, 1) is None
    leave_free(server, 0, 0)
    wait_until(lambda: pathlib.Path(server.visible(3), "meta/mirror").exists(), what="a mirror on the fourth disk")
    wait_until(lambda: "metadata mirror added" in server.log(), what="the new mirror to be complete")
    wait_until(lambda: refusal(s3, 2) is None, what="writes after the move")
    # Two mirrors acknowledge a write. After a kill, the third may lack it.
    server.stop()
    server.unmount(1)
    server.unmount(2)
    s3 = server.start().client()
    assert stored(s3, 1) and stored(s3, 2)


def test_a_full_voter_without_a_replacement_stops_the_writes_of_all_nodes(mounted):
    nodes = start_cluster(mounted, 3)
    clients = [node.client() for node in nodes]
    assert refusal(clients[0], 1) is None
    ballast = leave_free(nodes[2], 0, 10 * MIB)
    for node, s3 in zip(nodes, clients, strict=True):
        wait_for_status(node, "WRITES FAIL: a metadata disk of node 3 is full")
        assert "A metadata disk of node 3 is full." in refusal(s3)
        assert stored(s3, 1) and (node.health("ready"), node.health("cluster")) == (200, 503)
    clients[1].delete_object(Bucket=BUCKET, Key="object-1")
    ballast.unlink()
    for s3 in clients:
        wait_until(lambda s3=s3: refusal(s3) is None, what="writes after space was freed")


@pytest.mark.nightly
def test_a_full_leader_hands_over_its_vote_and_is_not_ready_once_it_stalls(mounted):
    full, *others = start_cluster(mounted, 4)
    s3 = others[0].client()
    ballast = leave_free(full, 0, 8 * MIB)
    wait_until(lambda: refusal(s3) is None and voters(others[0]) == [2, 3, 4], what="the move of the vote")
    wait_for_status(others[0], "DEGRADED: a metadata disk of node 1 is full.")

    # The log of the full node ends with its current segment of 16 MiB.
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        assert set(pool.map(lambda number: refusal(s3, number), range(1200))) == {None}
    wait_until(lambda: full.health("ready") == 503, what="the end of the readiness")
    wait_for_status(others[0], "DEGRADED: node 1 is stalled (a metadata disk is full; `stonecrop admin disk add`")
    assert [node.health("ready") for node in others] == [200] * 3

    ballast.unlink()
    wait_until(lambda: full.health("ready") == 200, what="the readiness after space was freed")
    assert stored(full.client(), 1199)


def test_a_disk_can_be_added_to_a_node_that_has_no_space_for_a_log_segment(mounted, tmp_path):
    server = mounted("node", disks=1, mount_options="size=128m").start()
    s3, operator = server.client(), Operator(server)
    s3.create_bucket(Bucket=BUCKET)
    assert refusal(s3, 0) is None
    leave_free(server, 0, 10 * MIB)
    wait_for_status(server, "WRITES FAIL")
    (tmp_path / "added").mkdir()
    operator("admin", "disk", "add", "1", str(tmp_path / "added"))
    wait_until(lambda: "metadata mirror added" in server.log(), what="the new mirror")
    assert stored(s3, 0) and "taken out of service" not in server.log()
