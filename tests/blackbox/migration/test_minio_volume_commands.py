"""`stonecrop minio-volume check`, `keep` and `free`, on volumes that MinIO wrote."""

import hashlib
import json
import os
import shutil
import subprocess
import tarfile

import pytest
from support import migration
from support.mounts import CAN_MOUNT, NAMESPACE
from support.stonecrop import ROOT, binary, wait_until

VOLUMES = ROOT / "tests/minio-volumes"


@pytest.fixture
def on_volume(make_server):
    """Makes a stopped server on a golden volume. `served` has what MinIO served from it."""

    def make(name):
        server = make_server(environment={"STONECROP_ACCESS_KEY": "root", "STONECROP_SECRET_KEY": "rootsecret"})
        with tarfile.open(VOLUMES / f"{name}.tar.gz") as archive:
            archive.extractall(server.root, filter="data")
        server.disks = sorted(path.parent for path in server.root.rglob(".minio.sys"))
        server.served = json.loads((server.root / "served.json").read_text())
        if key := server.served.get("static_key"):
            server.environment["MINIO_KMS_SECRET_KEY"] = key
        return server

    return make


def spawn(server, *words):
    environment = server.environment | {"HOME": str(server.root), "STONECROP_ADMIN_URL": f"http://127.0.0.1:{server.admin_port}"}
    return subprocess.Popen(
        [binary(), "minio-volume", *words],
        env=environment,
        text=True,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )


def run(server, *words, code=0):
    process = spawn(server, *words)
    output, errors = process.communicate(timeout=120)
    assert process.returncode == code, output + errors
    return output or errors


def files(server):
    """The files outside the stores."""
    found = (path for drive in server.disks for path in drive.rglob("*") if "/.stonecrop" not in str(path))
    return {path: path.read_bytes() for path in found if path.is_file()}


def formats(server):
    return [drive / ".minio.sys/format.json" for drive in server.disks]


def wait_for_fences(server):
    wait_until(lambda: all(json.loads(path.read_text())["format"] == "stonecrop" for path in formats(server)), what="the fences")


def write_as_minio(server, key, stamp=None):
    for drive in server.disks:
        shutil.copytree(drive / "plain/headers", drive / "plain" / key)
        if stamp:
            os.utime(drive / ".minio.sys/tmp", (stamp, stamp))


def new_keys(server):
    return [found["Key"] for found in server.client().list_objects_v2(Bucket="plain", Prefix="new-").get("Contents", [])]


def test_check_reports_the_volume_and_writes_nothing(on_volume):
    server = on_volume("four")
    before = sorted(server.root.rglob("*"))
    report = json.loads(run(server, "check", "--json", server.root / "drive{1...4}"))
    assert report["versions"] == sum(len(versions) for keys in server.served["buckets"].values() for versions in keys.values())
    assert report["digest"] is None and report["bytes"] < report["space"][0]["needed_bytes"]
    assert "is not a MinIO volume" in run(server, "check", server.root, code=1)
    assert "has 4 drives" in run(server, "keep", "minio", *server.disks[:3], code=1)
    assert "mount it" in run(server, "keep", "minio", *server.disks[:3], server.root / "absent", code=1)
    assert sorted(server.root.rglob("*")) == before

    server = on_volume("encrypted")
    run(server, "check", *server.disks)
    del server.environment["MINIO_KMS_SECRET_KEY"]
    assert "MINIO_KMS_SECRET_KEY" in run(server, "check", *server.disks, code=1)


@pytest.mark.nightly
def test_free_outlives_its_client_and_resumes_after_a_restart(on_volume):
    server = on_volume("four")
    own = server.disks[0] / "plain/large/notes.txt"
    own.write_text("mine")
    before = files(server)
    server.start()
    assert "--yes" in run(server, "free", code=2)
    with spawn(server, "free", "--yes"):
        wait_for_fences(server)
        server.kill()
    assert files(server.start()) == before

    # A directory in the place of the temporary file keeps one fence from becoming permanent.
    obstacle = server.disks[3] / ".minio.sys/format.json.stonecrop"
    with spawn(server, "free", "--yes") as client:
        wait_for_fences(server)
        obstacle.mkdir()
        client.kill()
    wait_until(lambda: "is not freed" in server.log(), what="the failure of one drive")
    assert [(drive / "history").exists() for drive in server.disks] == [False, False, False, True]
    server.kill()
    run(server, "keep", "minio", *server.disks, code=1)
    obstacle.rmdir()
    assert json.loads(run(server.start(), "free", "--json"))["kept"] == [str(own)]
    assert set(files(server)) == {own, *formats(server)}

    s3 = server.restart().client()
    for bucket, keys in server.served["buckets"].items():
        for key, version in ((key, version) for key, versions in keys.items() for version in versions if not version["is_marker"]):
            body = s3.get_object(Bucket=bucket, Key=key, VersionId=version["id"])["Body"].read()
            assert hashlib.sha256(body).hexdigest() == version["sha256"], key


def test_a_write_that_passes_the_fence_is_kept_and_each_rollback_needs_a_choice(on_volume):
    server = on_volume("single").start()
    server.client().put_object(Bucket="plain", Key="new-ours")
    before = files(server)
    with spawn(server, "free", "--yes", "--discard-omitted") as client:
        wait_for_fences(server)
        write_as_minio(server, "new-1")
        assert "have changed since the conversion" in client.stderr.read() and client.wait() == 1
    assert before.items() < files(server).items()
    assert "stop the server" in run(server, "keep", "minio", *server.disks, code=1)
    server.stop()

    run(server, "keep", "stonecrop", *server.disks)
    assert new_keys(server.start()) == ["new-ours"]
    assert "--discard-omitted" in run(server, "free", "--yes", code=1)
    server.stop()

    run(server, "keep", "stonecrop", *server.disks)
    write_as_minio(server, "new-2", stamp=1000)
    assert server.spawn().process.wait(60) == 1
    aside = json.loads(run(server, "keep", "minio", "--json", *server.disks))["set_aside"]
    assert new_keys(server.start()) == ["new-1", "new-2"]
    server.disks = aside
    assert new_keys(server.restart()) == ["new-ours"]


@pytest.mark.parametrize("has_key_file", [False, True])
def test_a_freed_volume_no_longer_needs_the_variable_with_minios_key(on_volume, has_key_file):
    server = on_volume("encrypted").start()
    run(server, "free", "--yes", "--discard-omitted")
    keys = {"AWS_ACCESS_KEY_ID": "root", "AWS_SECRET_ACCESS_KEY": "rootsecret"}
    migration.run(server, "admin", "rotate-master-key", str(server.root / "master.toml"), "--yes", **keys)
    server.stop()
    secret = server.environment.pop("MINIO_KMS_SECRET_KEY").split(":")[1].encode()
    if has_key_file:
        key_file = ["--key-file", str(server.root / "keys.toml")]
        migration.run(server, "key", "create", "later", *key_file)
        migration.run(server, "fsck", *key_file, *server.disks)
        server.flags += [*key_file, "--sse-s3-key", "later"]
    s3, encrypted_count = server.start().client(), 0
    for bucket, objects in server.served["buckets"].items():
        for key, version in ((key, version) for key in objects for version in objects[key] if "sha256" in version):
            found = s3.get_object(Bucket=bucket, Key=key, VersionId=version["id"])
            assert hashlib.sha256(found["Body"].read()).hexdigest() == version["sha256"]
            encrypted_count += "ServerSideEncryption" in found
    assert encrypted_count
    assert not any(secret in path.read_bytes() for path in server.root.glob("*/.stonecrop/**/*") if path.is_file())


def test_omissions_need_consent_and_a_damaged_store_frees_nothing(on_volume):
    server = on_volume("omissions")
    server.flags += run(server, "check", *server.disks, code=1).split()[-2:]
    before = files(server)
    s3 = server.start().client()
    assert "minio-report.txt" in run(server, "free", "--yes", code=1)
    body = os.urandom(100_000)
    s3.create_bucket(Bucket="fresh")
    s3.put_object(Bucket="fresh", Key="key", Body=body)
    for extent in server.root.glob("*/.stonecrop/extents/*"):
        with extent.open("r+b") as file:
            if 0 <= (offset := file.read(4 << 20).find(body[:32])):
                os.pwrite(file.fileno(), bytes(32), offset)
    refusal = run(server, "free", "--yes", "--discard-omitted", code=1)
    assert "1 unreadable shard" in refusal and "the only intact copy" in refusal
    assert files(server) == before
    s3.delete_object(Bucket="fresh", Key="key")
    run(server, "free", "--yes", "--discard-omitted")
    assert list(files(server)) == formats(server)


def test_free_keeps_the_plain_files_that_were_changed_by_hand(on_volume):
    server = on_volume("fs").start()
    changed = {server.disks[0] / "plain" / name for name in ("a0", "new-by-hand")}
    for path in changed:
        path.write_text("mine")
    assert "have changed since the conversion" in run(server, "free", "--yes", code=1)
    server.stop()
    run(server, "keep", "stonecrop", *server.disks)
    run(server.start(), "free", "--yes", "--discard-omitted")
    assert set(files(server)) == {*changed, *formats(server)}
    assert server.client().get_object(Bucket="plain", Key="a0")["Body"].read() == b"a0"


@pytest.mark.skipif(not CAN_MOUNT, reason="needs a mount namespace")
def test_free_leaves_the_plain_files_of_a_bucket_that_is_a_bind_mount(on_volume):
    server = on_volume("fs")
    bucket, command = server.disks[0] / "plain", server.command
    server.command = lambda: [*NAMESPACE, "sh", "-c", 'mount --bind "$0" "$0" && exec "$@"', str(bucket), *command()]
    assert "in place" in run(server.start(), "free", "--yes", "--discard-omitted")
    assert (bucket / "a0").read_bytes() == b"a0"


def test_free_keeps_the_copy_with_more_parity_unless_the_command_selects_less(on_volume):
    server = on_volume("four")
    server.flags = ["--erasure", "3+1"]
    server.start().stop()
    server.flags = []
    assert "--erasure 3+1" in run(server.start(), "free", "--yes", "--discard-omitted", code=1)
    server.stop()
    server.flags = ["--erasure", "3+1"]
    run(server.start(), "free", "--yes", "--discard-omitted")


def test_a_freed_volume_finds_the_disk_that_has_replaced_its_own(on_volume):
    server = on_volume("single").start()
    added = server.root / "added"
    keys = {"AWS_ACCESS_KEY_ID": "root", "AWS_SECRET_ACCESS_KEY": "rootsecret"}
    run(server, "free", "--yes", "--discard-omitted")
    [named] = [disk["id"] for disk in json.loads(migration.run(server, "admin", "info", "--json", **keys))["disks"]]
    migration.run(server, "admin", "disk", "add", "1", str(added), "--yes", **keys)
    migration.run(server, "admin", "disk", "drain", named, "--wait", **keys)
    migration.run(server, "admin", "disk", "delete", named, "--yes", **keys)
    server.stop()
    shutil.rmtree(server.disks[0] / ".stonecrop")
    server.start()
    assert "plain" in migration.run(server, "ls", "s3://", **keys)
