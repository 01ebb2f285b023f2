"""Who leads, and for how long: a dead leader is replaced soon, a healthy one stays."""

import time

import pytest

from support.chaos import busy_machine
from support.cluster import Cluster
from support.stonecrop import wait_until

pytestmark = pytest.mark.exclusive

# What docs/operate/failure-recovery.md promises.
REPLACED_SECONDS_MAX = 3


@pytest.fixture
def three(tmp_path):
    cluster = Cluster(tmp_path, loopback=True).up(3, 2)
    cluster.client(1).create_bucket(Bucket="busy")
    # Until then only the first node votes.
    wait_until(lambda: len(cluster.voters()) == 3, 60, "three voters")
    yield cluster
    cluster.run("down")


def test_a_dead_leader_is_replaced_within_the_time_that_is_promised(three):
    term, leader = three.office()
    killed = time.monotonic()
    three.run("kill", leader)
    others = [node for node in three.nodes if node != leader]
    wait_until(lambda: term < three.office(others)[0], 20, "another leader")
    assert time.monotonic() - killed < REPLACED_SECONDS_MAX


@pytest.mark.nightly
def test_a_follower_that_wakes_up_unseats_nobody(three):
    office = three.office()
    follower = next(node for node in three.nodes if node != office[1])
    for _ in range(3):
        three.run("freeze", follower)
        time.sleep(4)
        three.run("thaw", follower)
        time.sleep(2)
    assert three.office() == office


@pytest.mark.nightly
def test_a_busy_machine_elects_nobody_without_a_cause(three):
    office = three.office()
    with busy_machine(4):
        client, until = three.client(office[1]), time.monotonic() + 20
        while time.monotonic() < until:
            client.put_object(Bucket="busy", Key="k", Body=bytes(100_000))
    assert three.office() == office
