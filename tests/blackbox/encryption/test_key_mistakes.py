"""A lost secret, a wrong key or a forgotten variable is refused or reported, and has a way forward."""

import base64
import re

import pytest

from support.identities import Identity, allow
from support.kept_store import RELEASES, KeptStore
from support.migration import run, start
from support.stonecrop import ACCESS_KEY, SECRET_KEY, wait_until
from support.stored_keys import (
    GENERATED,
    MASTER,
    accepts,
    create_key,
    is_readable,
    lost_flag,
    refusal,
    rotate,
    start_nodes,
    stored_keys,
    write_secret,
)

MINIO_KEY = "minio:" + base64.b64encode(b"k" * 32).decode()


def status(server):
    return "".join(start(server, "admin", "info").communicate(timeout=240))


def test_a_lost_root_secret_costs_only_the_access_keys(make_server):
    server = make_server().start()
    write_secret(server.client())
    ann = Identity(server, ACCESS_KEY, SECRET_KEY).user("ann", allow("s3:*"))
    run(server, "admin", "account", "create", "lab")
    server.stop()
    server.environment["STONECROP_SECRET_KEY"] = "a-new-secret"
    server.flags = lost_flag(server)
    # The flag changes nothing while the secret is known.
    server.environment["STONECROP_SECRET_KEY"] = SECRET_KEY
    assert accepts(server.start(), ann.access_key, ann.secret_key)
    server.environment["STONECROP_SECRET_KEY"] = "a-new-secret"
    assert is_readable(server.restart().client())
    assert not accepts(server, ann.access_key, ann.secret_key) and ann.access_key in server.log()
    lab = re.search(r"account lab, shown only once: (\S+) (\S+)", server.output()).groups()
    assert accepts(server, *lab) and lab[1] not in server.log()
    (saved,) = [file for disk in server.disks for file in disk.glob("account-keys-*.txt")]
    assert saved.read_text().split() == ["lab", *lab] and saved.name in server.log() and saved.stat().st_mode & 0o777 == 0o600
    key = Identity(server, ACCESS_KEY, "a-new-secret").iam.create_access_key(UserName="ann")["AccessKey"]
    assert accepts(server, key["AccessKeyId"], key["SecretAccessKey"])
    server.stop()
    server.environment["STONECROP_SECRET_KEY"] = "a-mistyped-secret"
    assert lost_flag(server) != server.flags


@pytest.mark.parametrize(("name", "said"), [(f"node1/disk1/{MASTER}", "master key"), ("keys.toml", "the key kept")])
def test_a_store_without_fingerprints_refuses_a_wrong_key(tmp_path, name, said):
    store = KeptStore(tmp_path, "one").unpack(RELEASES / "0.1/one.tar.xz")
    file = tmp_path / name
    right = file.read_text()
    file.write_text(re.sub(r'"\S{43}="', f'"{"A" * 43}="', right))
    try:
        assert said in refusal(store.nodes[0])
        file.write_text(right)
        assert "missing key" not in status(store.start().nodes[0])
    finally:
        store.kill()


def test_the_status_warns_while_objects_need_a_missing_key(make_server, tmp_path):
    assert create_key(tmp_path / "keys", "photos").wait() == 0
    server = make_server(flags=["--key-file", tmp_path / "keys"]).start()
    write_secret(server.client())
    write_secret(server.client(), "named", ServerSideEncryption="aws:kms", SSEKMSKeyId="photos")
    assert all("secret: 1 version" in run(server, "key", "usage", name) for name in ("master", "aws/s3"))
    server.stop()
    server.flags += ["--sse-s3-key", "fotos"]
    assert "fotos" in refusal(server)
    server.flags = []
    server.start()
    wait_until(lambda: "missing key photos" in status(server))
    server.client().delete_object(Bucket="named", Key="k")
    wait_until(lambda: "missing key" not in status(server))
    server.stop()
    (server.disks[0] / MASTER).unlink()
    server.flags = lost_flag(server)
    server.start()
    server.flags = []
    server.restart()
    wait_until(lambda: "missing key (master)" in status(server))


def test_minios_key_also_encrypts_without_a_key_id(make_server):
    server = make_server(environment={"MINIO_KMS_SECRET_KEY": MINIO_KEY}).start()
    write_secret(server.client(), ServerSideEncryption="aws:kms")
    assert is_readable(server.client()) and run(server, "key", "usage").split()[0] == "minio"


@pytest.mark.parametrize(
    ("flags", "environment", "said"),
    [
        (["--key-file", "keys", "data"], {"MINIO_KMS_SECRET_KEY": MINIO_KEY}, "combined with a key file"),
        (["--key-file", "keys", "data"], {"MINIO_KMS_SECRET_KEY_FILE": "key"}, "--sse-s3-key"),
        (["data"], {"MINIO_CONFIG_ENV_FILE": "minio.env"}, "EnvironmentFile"),
        (["data"], {"MINIO_AUDIT_KAFKA_ENABLE": "on"}, "--audit-webhook"),
        (["data"], {"MINIO_OPTS": "-certs-dir absent"}, "absent"),
        (["https://127.0.0.1:{port}{root}/d{{1...4}}"], {}, "need a certificate"),
    ],
)
def test_protection_that_would_not_be_applied_stops_the_start(make_server, monkeypatch, flags, environment, said):
    server = make_server(disks=0, environment=environment)
    monkeypatch.chdir(server.root)
    server.flags = [flag.format(port=server.port, root=server.root) for flag in flags]
    refusal(server)
    assert said in server.log()


def test_a_start_without_the_configured_credentials_generates_none(make_server):
    variables = GENERATED | {"MINIO_ACCESS_KEY": ACCESS_KEY, "MINIO_SECRET_KEY": SECRET_KEY}
    server = make_server(environment=variables).start()
    server.stop()
    server.environment = GENERATED
    assert "none are set now" in refusal(server)
    server.environment = variables
    assert accepts(server.start(), ACCESS_KEY, SECRET_KEY)
    server.environment = GENERATED | {"STONECROP_PREVIOUS_SECRET_KEY": SECRET_KEY}
    keys = stored_keys(server.restart())
    server.environment = GENERATED
    assert accepts(server.restart(), *keys)


def test_concurrent_runs_of_key_create_keep_all_keys_and_a_link(tmp_path):
    (tmp_path / "link").symlink_to("keys")
    assert [process.wait() for process in [create_key(tmp_path / "link", f"k{number}") for number in range(8)]] == [0] * 8
    assert sorted(re.findall(r'^"k(\d)"', (tmp_path / "keys").read_text(), re.MULTILINE)) == list("01234567")
    assert (tmp_path / "keys").stat().st_mode & 0o077 == 0


def test_a_rotation_says_whether_its_secret_is_new(make_server, tmp_path):
    server, first, second = make_server().start(), tmp_path / "first", tmp_path / "second"
    assert "new secret was generated" in rotate(server, (ACCESS_KEY, SECRET_KEY), first)
    rotate(server, (ACCESS_KEY, first.read_text().strip()), second)
    assert "No secret was generated" in rotate(server, (ACCESS_KEY, second.read_text().strip()), second)


@pytest.mark.nightly
def test_nodes_that_start_together_agree_on_named_keys_and_fsck_refuses_one_of_them(make_server, tmp_path):
    nodes = start_nodes(make_server, 3)
    signing = dict(zip(["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"], stored_keys(nodes[0])))
    wait_until(lambda: "".join(start(nodes[0], "admin", "info", "--json", **signing).communicate()).count('"votes": true') == 3)
    # The first node keeps the majority, so that the winner can finish its start.
    for number, node in enumerate(nodes[1:]):
        node.stop()
        assert "is part of a multi-node cluster" in node.fsck().stderr
        node.start()
        key = base64.b64encode(bytes([number]) * 32).decode()
        (tmp_path / f"keys{number}").write_text("[keys]\n" + "".join(f'k{name} = "{key}"\n' for name in range(200)))
        node.flags += ["--key-file", tmp_path / f"keys{number}"]
    for node in nodes[1:]:
        node.kill()
        node.output_path.write_text("")
    for node in nodes[1:]:
        node.spawn()
    wait_until(lambda: all(node.process.poll() is not None or node.output() for node in nodes[1:]))
    assert sorted(node.process.poll() is None for node in nodes[1:]) == [False, True]
