"""A server whose disks are late, outdated or lost: what it serves, what it prints, and how it resumes."""

import hashlib
import json
import re
import shlex
import shutil
import subprocess
import time

import botocore.exceptions
import pytest

from support.classes import Operator
from support.cluster import SDK_RETRIES, join_token
from support.disk_faults import plug, unplug
from support.stonecrop import admin, binary, free_port, wait_until


def contents(root):
    files = (path for path in root.glob("disk*/**/*") if path.is_file())
    return {path: (hashlib.sha256(path.read_bytes()).digest(), path.stat().st_mtime_ns) for path in files}


def put(server, key):
    server.client(**SDK_RETRIES).put_object(Bucket="data", Key=key, Body=key.encode())


def keys(server):
    return [entry["Key"] for entry in server.client(**SDK_RETRIES).list_objects_v2(Bucket="data")["Contents"]]


def accepts(server, key):
    try:
        server.client().put_object(Bucket="data", Key=key, Body=b"")
    except botocore.exceptions.ClientError as error:
        assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 503
        return False
    except botocore.exceptions.BotoCoreError:
        # The server is restarting itself.
        return False
    return True


def start_with_bucket(server):
    server.start().client().create_bucket(Bucket="data")
    put(server, "early")
    return server


def start_three_nodes(make_server, disks):
    first = make_server(disks=disks, flags=["--node-address", f"127.0.0.1:{free_port()}", "--erasure", "2+2", "--init"]).spawn()
    wait_until(lambda: "stonecrop1." in first.output(), what="a token")
    flags = ["--join", first.flags[1], "--token", join_token(first.output_path)]
    nodes = [first, *(make_server(disks=disks, flags=["--node-address", f"127.0.0.1:{free_port()}", *flags]).start() for _ in range(2))]
    first.flags.remove("--init")
    wait_until(lambda: sum(node["votes"] for node in Operator(first).overview()["nodes"]) == 3, what="three voters")
    first.client(**SDK_RETRIES).create_bucket(Bucket="data")
    put(first, "early")
    return nodes


@pytest.mark.basic
def test_an_outdated_disk_is_not_trusted_and_the_server_starts_when_the_others_appear(make_server):
    server = start_with_bucket(make_server(disks=3))
    outdated, *late = server.disks
    server.stop()
    unplug(outdated)
    put(server.start(), "later")
    server.kill()
    plug(outdated)
    unplug(*late)
    before = contents(server.root)

    checked = subprocess.run([binary(), "fsck", outdated], capture_output=True, text=True, timeout=120)
    assert checked.returncode == 1 and "UNPROVEN" in checked.stdout and "intact" not in checked.stdout
    server.spawn()
    wait_until(lambda: "--accept-metadata" in server.log(), what="the report of the missing disks")
    assert (server.health("live"), server.health("ready")) == (200, 503)
    with pytest.raises(botocore.exceptions.ClientError, match="waiting for its disks"):
        server.client().list_buckets()
    assert b"waiting for its disks" in admin(server.admin_port, "info").stderr
    assert re.search(r"meta.* with 1 objects, last used at", server.log())
    assert contents(server.root) == before

    plug(*late)
    assert keys(server.wait_until_ready()) == ["early", "later"]


def test_half_of_the_disks_serve_reads_until_the_rest_returns_or_the_printed_command_runs(make_server):
    server = start_with_bucket(make_server(disks=2))
    server.stop()
    unplug(server.disks[0])
    before = contents(server.root)
    server.flags.append("--copy")
    server.start()
    wait_until(lambda: "server --copy --accept-metadata" in server.log(), what="a command that keeps the flag")
    assert "cannot record --copy" in server.log()
    server.stop()
    server.flags.clear()
    assert keys(server.start()) == ["early"] and not accepts(server, "refused")
    Operator(server)("admin", "scrub", "start", code=1, said="accepts no changes")
    assert contents(server.root) == before
    plug(server.disks[0])
    wait_until(lambda: accepts(server, "returned"), what="writes on both disks")

    server.lose_disk(1)
    operator = Operator(server)
    wait_until(lambda: "--accept-metadata" in operator.overview()["verdict"]["sentence"], what="the command in the status")
    assert not accepts(server, "refused")
    server.flags += re.search(r"--accept-metadata \w+", operator.overview()["verdict"]["sentence"])[0].split()
    put(server.restart(), "alone")
    assert keys(server) == ["alone", "early", "returned"]


def test_a_read_only_server_reads_from_disks_that_had_left_earlier(make_server):
    server, body = start_with_bucket(make_server(disks=4)), bytes(range(256)) * 100
    server.client().put_object(Bucket="data", Key="large", Body=body)
    for count, disk in enumerate(server.disks[:2]):
        server.stop()
        unplug(disk)
        put(server.start(), f"without-{count}")
    unplug(server.disks[2])
    wait_until(lambda: "--accept-metadata" in server.log(), what="the end of the writes")
    assert server.health("cluster/read") == 503
    # The search for disks must have seen the state before the return.
    time.sleep(2)
    plug(server.disks[0])
    wait_until(lambda: server.log().count("restarting") == 1, what="the restart")
    assert server.client(**SDK_RETRIES).get_object(Bucket="data", Key="large")["Body"].read() == body
    assert not accepts(server, "refused")


@pytest.mark.parametrize("is_running", [False, pytest.param(True, marks=pytest.mark.nightly)])
def test_three_nodes_of_two_disks_lose_a_disk_on_two_nodes_without_a_command(make_server, is_running):
    nodes = first, _, _ = start_three_nodes(make_server, disks=2)
    for node in [] if is_running else nodes:
        node.kill()
    for node in nodes[:2]:
        node.lose_disk(0)
    if is_running:
        wait_until(lambda: sum(disk["state"] == "absent" for disk in Operator(first).overview()["disks"]) == 2, what="two absent disks")
    else:
        for node in [node.spawn() for node in nodes]:
            node.wait_until_ready()
    put(first, "later")
    assert [keys(node) for node in nodes] == [["early", "later"]] * 3


def test_a_voter_on_the_majority_that_it_had_left_behind_asks_the_others_and_a_copy_is_refused(make_server):
    nodes = first, second, third = start_three_nodes(make_server, disks=3)
    *left, kept = first.disks
    unplug(*left)
    wait_until(lambda: sum(disk["state"] == "absent" for disk in Operator(first).overview()["disks"]) == 2, what="two absent disks")
    third.stop()
    put(first, "later")
    first.kill()
    second.kill()
    plug(*left)
    unplug(kept)
    recovered = subprocess.run([binary(), "recover", "--json", *left], capture_output=True, timeout=120)
    assert not json.loads(recovered.stdout)["is_metadata_current"]
    assert subprocess.run([binary(), "recover", "--take-over", *left], capture_output=True, timeout=120).returncode == 1
    first.spawn()
    third.spawn()
    wait_until(lambda: "until all other voters respond" in first.log(), what="the wait for the second node")
    second.start()
    assert [keys(node.wait_until_ready()) for node in nodes] == [["early", "later"]] * 3

    third.stop()
    copy = make_server(disks=3, flags=["--node-address", f"127.0.0.1:{free_port()}"])
    for source, target in zip(third.disks, copy.disks):
        shutil.copytree(source, target)
    third.start()
    with pytest.raises(RuntimeError, match=f"is running at {third.flags[1]}"):
        copy.start()


def test_a_voter_on_all_disks_of_its_last_epoch_waits_for_the_voter_that_has_its_later_writes(make_server):
    nodes = first, second, third = start_three_nodes(make_server, disks=2)

    def restart_first(missing):
        first.kill()
        plug(*(disk for disk in first.disks if not disk.exists()))
        unplug(missing)
        return first.spawn()

    restart_first(first.disks[1]).wait_until_ready()
    wait_until(lambda: b"only while all other voters" in admin(first.admin_port, "info").stdout, what="the advice")
    restart_first(first.disks[0]).wait_until_ready()
    third.stop()
    put(first, "later")
    second.kill()
    # The first disk knows nothing of the run on the second one, which is no witness in its epoch.
    known = len(first.log())
    restart_first(first.disks[1])
    third.spawn()
    wait_until(lambda: '"silent":"[2]"' in first.log()[known:], what="the wait for the second node")
    assert f"(missing: {first.disks[1]})" in first.log()[known:]
    second.start()
    assert [keys(node.wait_until_ready()) for node in nodes] == [["early", "later"]] * 3


def test_a_voter_with_half_of_its_disks_starts_during_the_first_run_of_the_founder_or_takes_over(make_server):
    first, second, third = start_three_nodes(make_server, disks=2)
    third.stop()
    unplug(third.disks[0])
    assert keys(third.start()) == ["early"]

    for node in (first, second, third):
        node.kill()
    unplug(second.disks[0])
    refused = subprocess.run([binary(), "recover", "--take-over", *second.disks], capture_output=True, text=True, timeout=120)
    assert refused.returncode == 1, refused.stdout
    [advised] = re.findall(r"stonecrop (recover --take-over --accept-metadata .*)", refused.stderr)
    subprocess.run([binary(), *shlex.split(advised)], capture_output=True, check=True, timeout=120)
    assert keys(second.start()) == ["early"]


@pytest.mark.nightly
def test_one_of_five_voters_starts_with_a_dead_disk_while_another_is_down(make_server):
    first, second, third = start_three_nodes(make_server, disks=3)
    for _ in range(2):
        make_server(disks=3, flags=["--node-address", f"127.0.0.1:{free_port()}", *second.flags[2:]]).start()
    wait_until(lambda: sum(node["votes"] for node in Operator(first).overview()["nodes"]) == 5, what="five voters")
    second.kill()
    third.kill()
    unplug(third.disks[0])
    third.spawn()
    wait_until(lambda: "let this node start" in third.log(), 120, "the demotion of both nodes")
    assert keys(third.wait_until_ready()) == ["early"]


@pytest.mark.nightly
def test_a_node_that_lacks_a_disk_learns_that_its_voters_were_replaced(make_server):
    nodes = start_three_nodes(make_server, disks=3)
    learner = make_server(disks=3, flags=["--node-address", f"127.0.0.1:{free_port()}", *nodes[1].flags[2:]]).start()
    assert keys(learner) == ["early"] and keys(nodes[2]) == ["early"]
    for node in [*nodes, learner]:
        node.kill()
    subprocess.run([binary(), "recover", "--take-over", *learner.disks], capture_output=True, check=True, timeout=120)
    learner.start()
    unplug(nodes[2].disks[0])
    assert keys(nodes[2].start()) == ["early"]


@pytest.mark.nightly
def test_a_leader_that_is_restored_from_an_image_does_not_resume_its_term(make_server, tmp_path):
    nodes = start_three_nodes(make_server, disks=2)
    leader = nodes[Operator(nodes[0]).overview()["leader"] - 1]

    def restart_all(source, target):
        for node in nodes:
            node.kill()
        for disk in leader.disks:
            shutil.rmtree(target / disk.name, ignore_errors=True)
            shutil.copytree(source / disk.name, target / disk.name)
        leader.spawn()
        for node in [node.spawn() for node in nodes if node is not leader] + [leader]:
            node.wait_until_ready()

    restart_all(leader.root, tmp_path / "image")
    put(leader, "missed")
    restart_all(tmp_path / "image", leader.root)
    put(leader, "later")
    assert [keys(node) for node in nodes] == [["early", "later", "missed"]] * 3
