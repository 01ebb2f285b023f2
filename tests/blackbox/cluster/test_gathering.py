"""Machines that are started by one and the same command become a cluster, in whatever order they come."""

import itertools
import json
import re
import subprocess

import pytest

from support.stonecrop import ACCESS_KEY, SECRET_KEY, Server, binary, free_port, s3_client, wait_until

SECRET = {"STONECROP_CLUSTER_SECRET": "a secret of three machines"}
NODES = (1, 2, 3)


@pytest.fixture
def machines(tmp_path):
    """Three machines with the same list; the test starts them."""
    addresses = [f"127.0.0.1:{free_port()}" for _ in NODES]
    flags = ["--join", ",".join(addresses)]
    servers = [Server(tmp_path / str(number), disks=2, flags=["--node-address", address, *flags], environment=SECRET)
               for number, address in zip(NODES, addresses)]
    yield servers
    for server in servers:
        server.kill()


def members(server):
    """The nodes of the server's cluster, as `admin info` lists them."""
    command = [binary(), "admin", "--endpoint", f"http://127.0.0.1:{server.admin_port}", "info", "--json"]
    environment = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
    return json.loads(subprocess.run(command, env=environment, capture_output=True, check=True).stdout)["nodes"]


def nodes(server):
    """The nodes of the server's cluster by address."""
    return {node["address"]: node["id"] for node in members(server)}


def exchange(servers):
    """Each writes what all can read."""
    clients = [s3_client(server.endpoint, ACCESS_KEY, SECRET_KEY) for server in servers]
    for number, client in enumerate(clients):
        client.put_object(Bucket="shared", Key=str(number), Body=b"%d" % number)
    for client, number in itertools.product(clients, range(len(clients))):
        assert client.get_object(Bucket="shared", Key=str(number))["Body"].read() == b"%d" % number


def test_nobody_begins_alone_and_a_wiped_first_machine_joins(machines):
    first, second, third = machines
    # The last one listed comes first; the first one alone waits for the second.
    third.spawn()
    first.spawn()
    wait_until(lambda: "waiting for all machines" in first.log(), 30, "the first machine's word")
    assert second.host not in first.log() and first.health("ready") != 200
    second.spawn()
    for server in machines:
        server.wait_until_ready()
        # Directories of one file system count as one disk once their node has said so.
        said = server.output()
        note = r"(\d directories are on \d file systems? and count as \d disks?\. )?"
        states = rf"HEALTHY: {note}Tolerates the loss of 1 disk\b|AT RISK: {note}Does not tolerate the loss of a disk\."
        assert re.search(rf"6 disks, 3\+2\. ({states})", said), said
    s3_client(first.endpoint, ACCESS_KEY, SECRET_KEY).create_bucket(Bucket="shared")
    exchange(machines)
    before = nodes(second)
    assert len(before) == 3
    # Until the others are promoted, only the first node votes, and the cluster does not survive its loss.
    wait_until(lambda: all(node["votes"] for node in members(second)), 60, "three voters")

    # The same command once more makes members of nobody twice.
    third.restart()
    exchange(machines)

    first.kill()
    for disk in range(2):
        first.blank_disk(disk)
    first.start()
    exchange(machines)
    after = nodes(second)
    own = next(flag for previous, flag in itertools.pairwise(first.flags) if previous == "--node-address")
    assert after[own] not in before.values()


@pytest.mark.nightly
def test_a_machine_with_another_secret_is_no_company(machines):
    first, second, _ = machines
    for server in (first, second):
        server.flags[-1] = ",".join(server.flags[-1].split(",")[:2])
    second.environment = second.environment | {"STONECROP_CLUSTER_SECRET": "the secret of other machines"}
    first.spawn()
    second.spawn()
    wait_until(lambda: "a different cluster secret" in first.log(), 30, "the warning")
    assert first.health("ready") != 200 and second.health("ready") != 200


def test_the_command_of_minio_makes_the_cluster_that_it_means(tmp_path):
    """http://node{1...4}:9000/mnt/disk{1...4}, with root credentials that all know; here all are on one machine."""
    servers = [Server(tmp_path, disks=0) for _ in range(2)]
    # Nodes reach each other two ports above that for S3. Whoever asks for a port later gets none of these.
    free = {free_port() for _ in range(16)}
    first = next(port for port in sorted(free) if {port, port + 1, port + 2, port + 3} <= free)
    ports = [first, first + 1]
    try:
        for server, port in zip(servers, ports):
            server.port, server.log_path = port, tmp_path / f"{port}.log"
            server.flags += [f"http://127.0.0.1:{other}{tmp_path}/{other}/disk{{1...2}}" for other in ports]
            server.spawn()
        for server in servers:
            server.wait_until_ready()
        assert (tmp_path / f"{ports[0]}/disk2").is_dir() and (tmp_path / f"{ports[1]}/disk1").is_dir()
        s3_client(servers[1].endpoint, ACCESS_KEY, SECRET_KEY).create_bucket(Bucket="shared")
        exchange(servers)
    finally:
        for server in servers:
            server.kill()
