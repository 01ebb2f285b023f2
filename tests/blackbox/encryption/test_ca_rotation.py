"""`stonecrop admin rotate-ca` (decision 0005)."""

import http.client
import json
import random
import ssl
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.admin_api import ask
from support.migration import environment, run, start
from support.stonecrop import binary, body, free_port, wait_until
from support.terminal import Session

ROUTE = "/admin/v2/ca-rotation"


def start_cluster(make_server):
    addresses = [f"127.0.0.1:{free_port()}" for _ in range(3)]
    flags = ["--join", ",".join(addresses), "--erasure", "2+1", "--cluster-secret", "the first cluster secret"]
    nodes = [make_server(flags=["--node-address", address, *flags]).spawn() for address in addresses]
    for node in nodes:
        node.wait_until_ready()
    wait_until(lambda: all(node["votes"] for node in ask(nodes[0], "GET", "/admin/v2/cluster")[1]["nodes"]))
    return nodes


def credentials(node):
    """A TLS context with the key and the certificate that the node's disk has now."""
    file = (node.disks[0] / "node").read_bytes()
    key = file.index(bytes.fromhex("302e020100300506032b6570"))
    certificate = file[key + 50 :]
    certificate = certificate[: 4 + int.from_bytes(certificate[2:4], "big")]
    pem = node.root / "node.pem"
    pem.write_text(ssl.DER_cert_to_PEM_cert(file[key : key + 48]).replace("CERTIFICATE", "PRIVATE KEY") + ssl.DER_cert_to_PEM_cert(certificate))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(pem)
    return context


def connect(node, context):
    return http.client.HTTPSConnection(node.flags[1], context=context, timeout=30)


def is_served(connection):
    try:
        connection.request("POST", "/unknown")
        connection.getresponse().read()
    except (ssl.SSLError, ConnectionError):
        return False
    return True


def test_a_rotation_under_writes_locks_out_earlier_disks_and_the_secret(make_server):
    nodes, stop = start_cluster(make_server), threading.Event()
    clients = [node.client(retries={"total_max_attempts": 1}) for node in nodes]
    clients[0].create_bucket(Bucket="kept")
    discarded = credentials(nodes[1])
    opened = [connect(node, discarded) for node in nodes]
    assert all(map(is_served, opened))

    def write(index):
        count = 0
        while not stop.is_set():
            count += 1
            clients[index].put_object(Bucket="kept", Key=str(index), Body=body(100_000, count))
            assert clients[index - 1].get_object(Bucket="kept", Key=str(index))["Body"].read() == body(100_000, count)
        return count

    with ThreadPoolExecutor() as pool:
        counts = pool.map(write, range(3))
        try:
            assert "still admits" in run(nodes[1], "admin", "rotate-ca", "--keep-cluster-secret")
            assert not any(map(is_served, opened + [connect(node, discarded) for node in nodes]))
            assert "secret is revoked" in run(nodes[2], "admin", "rotate-ca")
        finally:
            stop.set()
        assert all(counts)
    assert is_served(connect(nodes[0], credentials(nodes[1])))
    late = make_server(flags=["--node-address", f"127.0.0.1:{free_port()}", *nodes[0].flags[2:]]).spawn()
    assert late.process.wait(60) != 0 and "has revoked this cluster secret" in late.log()
    late.kill()


def test_the_rotations_say_who_can_get_the_new_keys(make_server, tmp_path):
    server = make_server(disks=4, flags=["--node-address", f"127.0.0.1:{free_port()}", "--init", "--erasure", "1+1"]).start()
    screen = Session.interactive([binary(), "admin", "rotate-ca"], "n", env=environment(server, server.root)).finish(1)
    assert "can read the new one" in screen
    [disk] = [disk["id"] for disk in ask(server, "GET", "/admin/v2/cluster")[1]["disks"] if disk["path"] == str(server.disks[0])]
    # The node file cannot be replaced on this disk, so the rotation waits.
    (server.disks[0] / "node.new").mkdir()
    assert ask(server, "POST", ROUTE, {})[1]["finished"] == 0
    assert "could fetch the new key" in run(server, "admin", "rotate-master-key", tmp_path / "key", code=1)
    run(server, "admin", "disk", "offline", disk)
    printed = run(server, "admin", "rotate-ca")
    assert "may have the new one" in printed and disk in printed and printed.count("but not deleted") == 1
    _, of_nodes, of_disk = json.loads(run(server, "admin", "rotate-master-key", tmp_path / "key", "--json"))["warnings"]
    assert "rotate-ca" in of_nodes and disk in of_disk

    run(server, "admin", "disk", "drain", disk)
    wait_until(lambda: not any(it["slots"] for it in ask(server, "GET", "/admin/v2/cluster")[1]["disks"] if it["id"] == disk))
    with start(server, "admin", "disk", "drain", disk, "--wait") as waiting:
        progress = waiting.stderr.readline()
        waiting.kill()
    assert f"disk delete {disk}" in progress
    run(server, "admin", "disk", "delete", disk)


@pytest.mark.nightly
def test_a_rotation_survives_kills_and_a_new_secret_admits_nodes(make_server):
    nodes = start_cluster(make_server)
    nodes[2].kill()
    assert "waits for node" in run(nodes[0], "admin", "rotate-ca", "--timeout", "1s", code=1)
    assert "authority is unfinished" in json.dumps(ask(nodes[1], "GET", "/admin/v2/cluster")[1])
    nodes[2].start()
    for turn in range(8):
        wait_until(lambda: ask(nodes[0], "POST", ROUTE, {})[0] == 200)
        time.sleep(random.random() / 5)
        killed = nodes if turn % 2 else [nodes[turn % 3]]
        for node in killed:
            node.process.kill()
        for node in killed:
            node.process.wait()
            node.spawn()
        for node in nodes:
            node.wait_until_ready()
    assert json.loads(run(nodes[0], "admin", "rotate-ca", "--json"))["step"] is None
    assert "authority is unfinished" not in json.dumps(ask(nodes[0], "GET", "/admin/v2/cluster")[1])
    nodes[0].flags[-1] = "the second cluster secret"
    nodes[0].restart()
    make_server(flags=["--node-address", f"127.0.0.1:{free_port()}", *nodes[0].flags[2:]]).start()
