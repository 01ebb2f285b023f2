"""`stonecrop recover --from-copy`: a cluster with storage nodes survives the loss of all its metadata nodes."""

import json
import shutil
import subprocess
import tomllib

from support.classes import BUCKET, Operator, check_objects, put_objects
from support.cluster import SDK_RETRIES
from support.stonecrop import binary, body, free_port, wait_until

SIZE = 200_000


def recover(*words):
    return subprocess.run([binary(), "recover", "--from-copy", *words], capture_output=True, text=True, timeout=120, check=False)


def test_a_new_metadata_node_serves_the_objects_of_a_copy(make_server, tmp_path):
    addresses = [f"127.0.0.1:{free_port()}" for _ in range(4)]
    shared = ["--cluster-secret", "a secret of all machines", "--join", addresses[0]]
    roles = [["--role", "metadata", "--erasure", "1+1"], ["--role", "storage"], ["--role", "storage"]]
    lost, *storage = nodes = [make_server(flags=["--node-address", address, *shared, *role]) for address, role in zip(addresses, roles)]
    lost.environment |= {"STONECROP_ACCESS_KEY": None, "STONECROP_SECRET_KEY": None}
    for node in [node.spawn() for node in nodes]:
        node.wait_until_ready()
    generated = tomllib.loads((lost.disks[0] / "credentials.toml").read_text())
    root = {f"STONECROP_{name.upper()}": value for name, value in generated.items()}
    keys = {"AWS_ACCESS_KEY_ID": generated["access_key"], "AWS_SECRET_ACCESS_KEY": generated["secret_key"]}
    lost.environment |= root
    operator, s3 = Operator(lost), lost.client(**SDK_RETRIES)
    operator.environment |= keys
    wait_until(lambda: operator("admin", "info").count("with a copy of the metadata") == 2, what="two copies")
    wait_until(lambda: not operator.overview()["slots_moving"] and lost.health("cluster") == 200, what="a writable cluster")
    objects = put_objects(s3, 3, SIZE) | {"secret": body(SIZE, "secret")}
    s3.put_object(Bucket=BUCKET, Key="secret", Body=objects["secret"], ServerSideEncryption="AES256")
    secrets = [generated["secret_key"], tomllib.loads((lost.disks[0] / "encryption-key.toml").read_text())["master_key"]]
    # The rotation ends when the copies list the new key. Its file is then the only one that the operator keeps.
    operator("admin", "rotate-master-key", str(tmp_path / "key.toml"))
    for node, count in [(lost, 2), *((node, 0) for node in storage)]:
        stored = b"".join(path.read_bytes() for path in node.disks[0].glob("meta*/packs/*"))
        assert b"secret" in stored
        assert sum(secret.encode() in stored for secret in secrets) == count
    lost.kill()
    shutil.rmtree(lost.disks[0])

    heir = make_server(flags=["--node-address", addresses[3], *shared, "--role", "metadata"], environment=root)
    brought = shutil.copytree(storage[0].disks[0] / "meta-copy", tmp_path / "brought")
    described = json.loads(recover(brought, "--json").stdout)
    assert (described["objects"], described["took_over"]) == (len(objects), False)
    assert "no copy of the metadata" in recover(tmp_path).stderr
    assert "not an empty directory" in recover(brought, storage[0].disks[0]).stderr
    assert "--role metadata" in recover(brought, *heir.disks).stdout
    shutil.copy(tmp_path / "key.toml", heir.disks[0] / "encryption-key.toml")
    heir.start()
    wait_until(lambda: heir.health("cluster") == 200, what="the return of the storage nodes")
    check_objects(heir.client(**SDK_RETRIES), objects)
    assert tomllib.loads((heir.disks[0] / "credentials.toml").read_text()) == generated
    operator = Operator(heir)
    operator.environment |= keys
    wait_until(lambda: "metadata confirm" in operator("admin", "info"), what="the doubt")
