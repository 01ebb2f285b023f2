"""`stonecrop admin rotate-master-key` (decision 0007)."""

import base64
import json
import os
import random
import subprocess
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError

from support.admin_api import ask
from support.cluster import join_token
from support.disk_faults import plug, unplug
from support.kept_store import RELEASES, KeptStore
from support.migration import run, start
from support.stonecrop import binary, free_port, wait_until
from support.stored_keys import MASTER, create_key, is_readable, lost_flag, refusal, start_nodes, write_secret

ROUTE = "/admin/v2/master-key"


def rotate(server, file, *flags, code=0):
    return run(server, "admin", "rotate-master-key", file, *flags, code=code)


def keep_only(server, file=None):
    """Deletes all master keys of a stopped server, and restores the operator's `file`."""
    for path in server.root.glob(f"*/{MASTER}*"):
        path.unlink()
    if file:
        (server.disks[-1] / MASTER).write_text(file.read_text())
    return server


def holders(server, file):
    """The names of the server's files, including its log and metadata, that contain the key of `file`."""
    key = tomllib.loads(file.read_text())["master_key"].encode()
    files = (path for path in server.root.rglob("*") if path.is_file())
    return {path.name for path in files if any(map(path.read_bytes().__contains__, (key, base64.b64decode(key))))}


def join(make_server, first):
    flags = ["--node-address", f"127.0.0.1:{free_port()}", "--join", first.flags[1], "--token", join_token(first.output_path)]
    return make_server(flags=flags).start()


def is_finished(server):
    code, status = ask(server, "GET", ROUTE)
    return code == 200 and all(node["active"] == status["keys"][-1]["fingerprint"] for node in status["nodes"])


def test_the_newest_key_opens_everything_and_a_former_key_only_older_data(make_server, tmp_path):
    server, one, two = make_server(disks=2).start(), tmp_path / "one", tmp_path / "two"
    s3 = server.client()
    write_secret(s3, "early")
    write_secret(s3, "copied")
    run(server, "snapshot", "create", "early", "--name", "before")
    run(server, "fork", "early", "forked")
    upload = {"Bucket": "early", "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload, ServerSideEncryption="AES256")["UploadId"]
    assert "Back up" in rotate(server, one) and one.stat().st_mode & 0o777 == 0o600
    write_secret(s3, "middle", ServerSideEncryption="aws:kms")
    newest = json.loads(rotate(server, two, "--json"))["fingerprint"]
    write_secret(s3, "late")
    s3.copy_object(Bucket="copied", Key="k", CopySource="copied/k", ServerSideEncryption="AES256")
    part = {"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"part")["ETag"]}
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    assert "No key was generated" in rotate(server, two) and "already used" in rotate(server, one, code=1)
    assert all((disk / MASTER).read_text() == two.read_text() for disk in server.disks)
    server.stop()
    assert holders(server, two) == {MASTER, f"{MASTER}.{newest}"}

    assert keep_only(server, two).fsck().returncode == 0
    assert keep_only(server, one).fsck().returncode == 1
    server.flags = lost_flag(server)
    assert server.flags[1] == newest
    s3 = server.start().client()
    assert is_readable(s3, "early") and is_readable(s3, "middle")
    assert s3.get_object(Bucket="early", Key="parts")["Body"].read() == b"part"
    assert s3.get_object(Bucket="forked", Key="k")["Body"].read() == b"early"
    for name in ("late", "copied"):
        with pytest.raises(ClientError):
            is_readable(s3, name)
    assert f"{newest}  missing" in run(server, "admin", "master-key")

    write_secret(s3, "last")
    rotate(server, tmp_path / "incomplete")
    (server.disks[0] / f"{MASTER}.found").write_text(two.read_text())
    assert "keep its file" in rotate(server, tmp_path / "incomplete", code=1)
    wait_until(lambda: f"does not open the former key {newest}" in run(server, "admin", "info"))
    printed = rotate(server, tmp_path / "three")
    assert "later parts and appends" in printed and "keep its file" not in printed and "rotate-ca" not in printed
    assert is_readable(s3, "late")
    server.kill()
    s3 = keep_only(server, tmp_path / "three").start().client()
    assert all(is_readable(s3, name) for name in ("early", "copied", "middle", "late", "last"))


def test_unsuitable_keys_and_disks_are_refused(make_server, tmp_path):
    assert create_key(tmp_path / "named", "photos").wait() == 0
    server = make_server(flags=["--key-file", tmp_path / "named", "--sse-s3-key", "photos"]).start()
    write_secret(server.client())
    assert "key create" in rotate(server, tmp_path / "named", code=1)
    assert "already used" in rotate(server, server.disks[0] / MASTER, code=1)
    assert "cannot write" in rotate(server, tmp_path / "absent/key", code=1)
    assert ask(server, "PUT", ROUTE, {"master_key": "short"})[0] == 400
    [disk] = ask(server, "GET", "/admin/v2/cluster")[1]["disks"]
    run(server, "admin", "disk", "add", 1, server.root / "new")
    run(server, "admin", "disk", "drain", disk["id"], "--wait")
    assert "is draining" in rotate(server, tmp_path / "key", code=1)
    run(server, "admin", "disk", "remove", disk["id"])
    assert "Objects use the key photos" in rotate(server, tmp_path / "key")
    assert not list(server.disks[0].glob(f"{MASTER}*"))
    assert is_readable(server.client())


def test_a_rotation_needs_all_nodes_and_reaches_later_ones(make_server, tmp_path):
    (first, second), file = start_nodes(make_server, 2, {}), tmp_path / "key"
    write_secret(first.client(), "early")
    second.stop()
    assert "unchanged, because node 2" in rotate(first, file, code=1) and len(list(first.disks[0].glob(f"{MASTER}*"))) == 1
    newest = json.loads(rotate(second.start(), file, "--json"))["fingerprint"]
    write_secret(first.client(), "late")
    nodes = [first, second, join(make_server, first)]
    assert all(is_readable(node.client(), name) for node in nodes for name in ("early", "late"))
    for node in nodes:
        node.kill()
    assert all(holders(node, file) == {MASTER, f"{MASTER}.{newest}"} for node in nodes)


@pytest.mark.nightly
def test_the_file_of_the_operator_restarts_a_cluster_and_a_sole_survivor(make_server, tmp_path):
    nodes, file = start_nodes(make_server, 3, {}), tmp_path / "key"
    leaving = join(make_server, nodes[0])
    run(nodes[0], "admin", "node", "drain", 4)
    assert "is draining" in rotate(leaving, file, code=1)
    run(nodes[0], "admin", "node", "delete", 4, "--yes")
    wait_until(lambda: len(ask(nodes[0], "GET", ROUTE)[1]["nodes"]) == 3)
    rotate(nodes[0], file)
    write_secret(nodes[0].client())
    for node in nodes:
        node.kill()
    for node, kept in zip(nodes, (None, None, file)):
        keep_only(node, kept).spawn()
    assert all(is_readable(node.wait_until_ready().client()) for node in nodes)
    for node in nodes:
        node.kill()
    subprocess.run([binary(), "recover", "--take-over", *nodes[1].disks], capture_output=True, check=True, timeout=120)
    assert "Node 1 may have it" in refusal(keep_only(nodes[1]))
    assert is_readable(keep_only(nodes[1], file).start().client())


@pytest.mark.nightly
def test_an_absent_disk_catches_up(make_server, tmp_path):
    server = make_server(disks=3).start()
    write_secret(server.client(), "early")
    for name in ("running", "stopped"):
        server.stop()
        unplug(server.disks[0])
        rotate(server.start(), tmp_path / name)
        write_secret(server.client(), name)
        if name == "stopped":
            server.stop()
        plug(server.disks[0])
        if name == "stopped":
            server.start()
        wait_until(lambda name=name: (server.disks[0] / MASTER).read_text() == (tmp_path / name).read_text())
        assert is_readable(server.client(), "early") and is_readable(server.client(), name)


@pytest.mark.nightly
def test_metadata_from_before_a_rotation_finds_its_key(make_server, tmp_path):
    server, earlier = make_server().start(), tmp_path / "earlier"
    write_secret(server.client())
    server.stop()
    subprocess.run(["cp", "-a", server.disks[0], earlier], check=True)
    rotate(server.start(), tmp_path / "key")
    server.stop()
    for path in server.disks[0].rename(tmp_path / "later").glob(f"{MASTER}*"):
        path.rename(earlier / path.name)
    earlier.rename(server.disks[0])
    assert is_readable(server.start().client())
    rotate(server, tmp_path / "key")


@pytest.mark.nightly
def test_a_store_of_an_earlier_release_rotates_after_its_upgrade(tmp_path):
    store = KeptStore(tmp_path, "one").unpack(RELEASES / "0.1/one.tar.xz")
    try:
        [server] = store.start().nodes
        assert "upgrade finish" in rotate(server, tmp_path / "key", code=1) and is_finished(server)
        run(server, "admin", "upgrade", "finish", "--yes")
        rotate(server, tmp_path / "key")
        server.stop()
        assert server.fsck().returncode == 0
    finally:
        store.kill()


@pytest.mark.nightly
def test_a_killed_rotation_finishes_without_the_command(make_server, tmp_path):
    server = make_server(disks=2).start()
    for attempt in range(10):
        before = (server.disks[0] / MASTER).read_text()
        command = start(server, "admin", "rotate-master-key", tmp_path / str(attempt))
        # The file changes between the append and the activation.
        while (server.disks[0] / MASTER).read_text() == before:
            assert command.poll() in (None, 0)
        server.kill()
        command.kill()
        command.communicate()
        logged = len(server.log())
        server.start()
        wait_until(lambda: is_finished(server))
        server.restart()
        if "the master key was rotated" in server.log()[logged:]:
            return
    pytest.fail("no rotation was interrupted")


@pytest.mark.nightly
@pytest.mark.parametrize("count", [1, 3])
def test_concurrent_rotations_and_kills_lose_no_object(make_server, count):
    dice, nodes, written = random.Random(count), start_nodes(make_server, count, {}) if 1 < count else [make_server(disks=2).start()], []
    for step in range(10):
        with ThreadPoolExecutor() as pool:
            keys = [base64.b64encode(os.urandom(32)).decode() for _ in range(2)]
            requests = [pool.submit(ask, dice.choice(nodes), "PUT", ROUTE, {"master_key": key}) for key in keys]
            writes = {name: pool.submit(write_secret, dice.choice(nodes).client(), name) for name in (f"a-{step}", f"b-{step}")}
            if step % 3:
                time.sleep(dice.random() * 0.05)
                victim = dice.choice(nodes)
                victim.kill()
                victim.start()
            else:
                assert sorted(request.result()[0] for request in requests) in ([200, 200], [200, 409])
        written += [name for name, write in writes.items() if not write.exception()]
        wait_until(lambda: all(map(is_finished, nodes)))
        assert all(is_readable(s3, name) for s3 in [node.client() for node in nodes] for name in written)
    assert written and len({(disk / MASTER).read_text() for node in nodes for disk in node.disks}) == 1
