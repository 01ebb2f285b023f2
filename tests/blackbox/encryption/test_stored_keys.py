"""The master key, named keys and the root credentials are never lost, replaced or revived silently (decision 0007)."""

import json
import random
import re
import shutil
import subprocess

import pytest

from support.cluster import join_token
from support.migration import run
from support.stonecrop import ACCESS_KEY, SECRET_KEY, binary, free_port, s3_client
from support.stored_keys import GENERATED, MASTER, ROOT, accepts, is_readable, refusal, stored_keys, write_secret


def test_a_node_that_moves_to_a_new_disk_keeps_its_keys(make_server):
    server = make_server(environment=GENERATED).start()
    keys, old, new = stored_keys(server), server.disks[0], server.root / "new"
    write_secret(s3_client(server.endpoint, *keys))
    as_root = dict(zip(["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"], keys))
    [disk] = json.loads(run(server, "admin", "info", "--json", **as_root))["disks"]
    run(server, "admin", "disk", "add", 1, new, **as_root)
    run(server, "admin", "disk", "drain", disk["id"], "--wait", **as_root)
    assert "removed and erased" in run(server, "admin", "disk", "remove", disk["id"], **as_root)
    assert not any(keys[1].encode() in path.read_bytes() for path in old.rglob("*") if path.is_file())
    assert not (old / MASTER).exists() and not (old / "meta").exists()
    server.stop()
    shutil.rmtree(old)
    server.disks = [new]
    assert is_readable(s3_client(server.start().endpoint, *keys))


def test_a_missing_master_key_is_replaced_only_on_request(make_server):
    server = make_server().start()
    write_secret(server.client())
    server.stop()
    file = server.disks[0] / MASTER
    saved = file.read_text()
    file.unlink()
    fingerprint = re.search(r"--replace-lost-key (\w+)", refusal(server))[1]
    assert not file.exists()
    file.write_text(saved)
    assert is_readable(server.start().client())
    server.stop()
    file.unlink()
    server.flags = ["--replace-lost-key", fingerprint]
    write_secret(server.start().client(), "later")
    server.stop()
    # Neither the flag that was left in place nor the saved file may replace the second key.
    file.write_text(saved)
    assert "holds a different key" in refusal(server)


def test_a_named_key_cannot_be_exchanged_under_its_name(make_server, tmp_path):
    for file in ("right", "wrong"):
        subprocess.run([binary(), "key", "create", "photos", "--key-file", tmp_path / file], check=True, capture_output=True)
    server = make_server(flags=["--key-file", tmp_path / "right"]).start()
    write_secret(server.client(), ServerSideEncryption="aws:kms", SSEKMSKeyId="photos")
    server.stop()
    server.flags[1] = tmp_path / "wrong"
    assert "the key photos" in refusal(server)
    server.flags[1] = tmp_path / "right"
    assert is_readable(server.start().client())


def test_a_former_root_secret_never_returns(make_server):
    server = make_server(disks=2, environment=GENERATED).start()
    access_key, generated = stored_keys(server)
    server.environment |= {"STONECROP_SECRET_KEY": "rotated-secret", "STONECROP_PREVIOUS_SECRET_KEY": generated}
    assert accepts(server.restart(), access_key, "rotated-secret")
    server.environment = GENERATED
    assert accepts(server.restart(), access_key, "rotated-secret") and not accepts(server, access_key, generated)
    assert not any(generated in path.read_text() for path in server.root.glob(f"*/{ROOT}*"))
    server.environment = {"STONECROP_ACCESS_KEY": ACCESS_KEY, "STONECROP_SECRET_KEY": SECRET_KEY}
    server.restart().stop()
    assert stored_keys(server) == (access_key, "rotated-secret"), "a configured secret is on no disk"
    server.environment = GENERATED
    assert "at every start" in refusal(server)
    server.environment = GENERATED | {"MINIO_ROOT_USER": "minioadmin", "MINIO_ROOT_PASSWORD": "minioadmin"}
    assert "at every start" in refusal(server)


def test_a_joined_node_has_the_credentials_file_that_it_names(make_server):
    address = f"127.0.0.1:{free_port()}"
    first = make_server(flags=["--node-address", address, "--init"], environment=GENERATED).start()
    flags = ["--node-address", f"127.0.0.1:{free_port()}", "--join", address, "--token", join_token(first.output_path)]
    second = make_server(flags=flags, environment=GENERATED).start()
    assert f"see {second.disks[0] / ROOT}" in second.output() and stored_keys(second) == stored_keys(first)


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.nightly) for seed in range(1, 9))])
def test_after_any_history_of_key_files_all_objects_are_readable_or_the_start_is_refused(make_server, seed):
    generator, server = random.Random(seed), make_server(disks=2).start()
    files = [disk / MASTER for disk in server.disks]
    right, foreign, written = files[0].read_text(), f'master_key = "{"A" * 43}="\n', []
    for step in range(6):
        if server.process:
            written.append(f"step-{step}")
            write_secret(server.client(), written[-1])
            generator.choice([server.stop, server.kill])()
        contents = [generator.choice([None, "damaged", foreign, right]) for _ in files]
        for file, content in zip(files, contents):
            file.write_text(content) if content else file.unlink(missing_ok=True)
        if right in contents:
            s3 = server.start().client()
            assert all(is_readable(s3, key) for key in written) and [file.read_text() for file in files] == [right] * 2
        else:
            assert "master key of this store" in refusal(server)
            assert [file.read_text() if file.exists() else None for file in files] == contents
            server.process = None
