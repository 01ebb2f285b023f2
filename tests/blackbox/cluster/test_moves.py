"""Nodes that move: whatever addresses they are started with, they find each other again."""

import pytest

from support.cluster import join_token
from support.stonecrop import ACCESS_KEY, SECRET_KEY, Server, free_port, s3_client, wait_until

NODES = (1, 2, 3)


def node(root, number, address, *flags):
    return Server(root / str(number), disks=2, flags=["--node-address", address, *flags])


def addresses():
    return {number: f"127.0.0.1:{free_port()}" for number in NODES}


@pytest.fixture
def nodes(tmp_path):
    """Three nodes, started by the test with `run`; what runs in the end is killed."""
    running = {}

    def run(number, address, *flags, waits=True):
        server = node(tmp_path, number, address, *flags)
        running[number] = server.start() if waits else server.spawn()
        return server

    first = addresses()
    run(1, first[1], "--init", "--erasure", "2+2", waits=False)
    wait_until(lambda: "stonecrop1." in running[1].output(), what="a token")
    token = join_token(running[1].output_path)
    for number in (2, 3):
        run(number, first[number], "--join", first[1], "--token", token)
    client(running[1]).create_bucket(Bucket="moved")
    client(running[1]).put_object(Bucket="moved", Key="k", Body=b"kept")
    yield running, run, first
    for server in running.values():
        server.kill()


def client(server):
    return s3_client(server.endpoint, ACCESS_KEY, SECRET_KEY)


def serve(running):
    """Every node gives the object back, and takes another."""
    for number, server in running.items():
        server.wait_until_ready()
        assert client(server).get_object(Bucket="moved", Key="k")["Body"].read() == b"kept"
        client(server).put_object(Bucket="moved", Key=str(number), Body=b"new")


def test_all_nodes_move_at_once_and_know_the_address_of_one(nodes):
    running, run, _ = nodes
    for server in running.values():
        server.stop()
    new = addresses()
    for number in NODES:
        run(number, new[number], "--join", new[2], waits=False)
    serve(running)


@pytest.mark.nightly
def test_a_node_moves_while_the_others_run_and_is_told_nothing(nodes):
    running, run, old = nodes
    for number in (3, 1):
        running[number].stop()
        run(number, f"127.0.0.1:{free_port()}", waits=False)
        serve(running)
