"""What people bring along from MinIO: command lines, variables, and disks that must stay as they are."""

import os
import re
import subprocess
import urllib.request

import pytest

from support.stonecrop import ROOT, binary, free_port, health, s3_client, wait_until

WRONG_USE = 2
OF_KUBERNETES = {
    "STONECROP_PORT": "tcp://10.96.0.7:9000",
    "STONECROP_PORT_9000_TCP": "tcp://10.96.0.7:9000",
    "STONECROP_PORT_9000_TCP_ADDR": "10.96.0.7",
    "STONECROP_PORT_9000_TCP_PORT": "9000",
    "STONECROP_PORT_9000_TCP_PROTO": "tcp",
    "STONECROP_SERVICE_HOST": "10.96.0.7",
    "STONECROP_SERVICE_PORT": "9000",
    "STONECROP_SERVICE_PORT_S3_API": "9000",
    "STONECROP_CONSOLE_SERVICE_HOST": "10.96.0.8",
    "STONECROP_CONSOLE_PORT": "tcp://10.96.0.8:9001",
}


def clean_environment(more=()):
    return {key: value for key, value in os.environ.items() if not key.startswith(("STONECROP_", "MINIO_"))} | dict(more)


def test_variables_of_kubernetes_stop_no_server(make_server):
    server = make_server(environment=OF_KUBERNETES).start()
    server.client().list_buckets()
    server.stop()


def test_the_environment_file_of_minio_is_all_that_a_server_needs(make_server, tmp_path):
    server = make_server()
    (tmp_path / "password").write_bytes(b"minio-password\r\n")
    counting = {
        "MINIO_ROOT_USER": "minio-root",
        "MINIO_ROOT_PASSWORD_FILE": str(tmp_path / "password"),
        "MINIO_VOLUMES": f"{tmp_path}/drive{{1...4}}",
        "MINIO_ADDRESS": f"localhost:{server.port}",
        "MINIO_OPTS": f"--console-address localhost:{server.admin_port}",
        "MINIO_REGION": "us-east-1",
        "MINIO_DOMAIN": "s3.example.com",
        "MINIO_SERVER_URL": "https://s3.example.com/",
        "MINIO_DEFAULT_BUCKETS": "photos:download",
    }
    server.environment = counting | {"MINIO_BROWSER": "off"}
    server.command = lambda: [str(binary()), "server"]
    server.start()
    s3_client(server.endpoint, "minio-root", "minio-password").put_object(Bucket="photos", Key="k", Body=b"found")
    by_host = urllib.request.Request(f"{server.endpoint}/k", headers={"Host": "photos.s3.example.com"})
    assert urllib.request.urlopen(by_host, timeout=30).read() == b"found"
    assert urllib.request.urlopen(f"http://127.0.0.1:{server.admin_port}/metrics", timeout=30).status == 200
    assert sorted(path.name for path in tmp_path.glob("drive*")) == ["drive1", "drive2", "drive3", "drive4"]
    assert "public URL https://s3.example.com\n" in server.output()
    [read] = [line for line in server.log().splitlines() if "MINIO_VOLUMES" in line]
    assert all(name in read for name in counting)
    assert "MINIO_BROWSER" in server.log() and "minio-password" not in server.log()
    server.stop()


def test_variables_of_scripts_and_tests_are_known(tmp_path):
    # Bytecode joins the parts of the misspelled names that other tests use.
    paths = [path for folder in ("scripts", "tests") for path in (ROOT / folder).rglob("*") if "__pycache__" not in path.parts]
    texts = [path.read_text(errors="ignore") for path in paths if path.is_file()]
    names = set(re.findall(r"\bSTONECROP_[A-Z0-9_]*[A-Z0-9]\b", "\n".join(texts)))
    assert "STONECROP_TEST_MINUTES" in names
    shown = subprocess.run([binary(), "server", "--help"], capture_output=True, text=True, env=clean_environment()).stdout
    others = {name: "1" for name in names if f"[env: {name}" not in shown}
    said = subprocess.run([binary(), "server"], capture_output=True, text=True, env=clean_environment(others), cwd=tmp_path)
    assert "no storage directory given" in said.stderr


def test_a_drive_of_minio_does_not_join_an_existing_store(tmp_path):
    (tmp_path / "old/.minio.sys/buckets").mkdir(parents=True)
    (tmp_path / "store").mkdir()
    (tmp_path / "store/superblock-0").touch()
    before = sorted(tmp_path.rglob("*"))
    for disks in (["old", "store"], ["store", "old", "fresh"]):
        said = subprocess.run([binary(), "server", *disks], capture_output=True, text=True, env=clean_environment(), cwd=tmp_path, timeout=30)
        assert said.returncode == WRONG_USE
        assert '"old" is a MinIO drive' in said.stderr and "stonecrop import" in said.stderr
    assert sorted(tmp_path.rglob("*")) == before


@pytest.mark.parametrize("line", ["server data", "minio server data", "stonecrop server data", "server minio server data", "server server data"])
def test_commands_of_containers_start_a_server(tmp_path, line):
    port = free_port()
    words = [*line.split(), "--address", f"127.0.0.1:{port}", "--console-address", f"127.0.0.1:{free_port()}"]
    environment = clean_environment({"XDG_STATE_HOME": str(tmp_path / "state")})
    with open(tmp_path / "log", "wb") as log:
        process = subprocess.Popen([binary(), *words], stdout=log, stderr=log, env=environment, cwd=tmp_path)
    try:
        wait_until(lambda: health(f"http://127.0.0.1:{port}", "ready") == 200, what=line)
        assert sorted(os.listdir(tmp_path)) == ["data", "log", "state"]
    finally:
        process.terminate()
        assert process.wait(60) == 0


def test_the_program_may_be_called_minio(tmp_path):
    (tmp_path / "minio").symlink_to(binary().resolve())
    said = subprocess.run([tmp_path / "minio", "server"], capture_output=True, text=True, env=clean_environment(), cwd=tmp_path)
    assert "no storage directory given" in said.stderr
