"""The image's scripts and the real binary, started as the MinIO modules of Testcontainers start them.

There is no container: `/data` is a temporary directory, and the ports are free loopback ports.
"""

import io
import os
import re
import subprocess

import minio
import pytest
import urllib3

from support.stonecrop import ROOT, binary, free_port, wait_until

ROOT_USER = ("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD")
MODULES = {
    "python": ("server ./data --address {s3}", ("MINIO_ACCESS_KEY", "MINIO_SECRET_KEY")),
    "go": ("server ./data", ROOT_USER),
    # Java sets the variables only after `withUserName` and `withPassword`.
    "java-and-node": ("server --console-address {console} ./data", ROOT_USER),
}


def is_live(address):
    try:
        return urllib3.request("GET", f"http://{address}/minio/health/live", retries=False).status == 200
    except urllib3.exceptions.HTTPError:
        return False


@pytest.mark.parametrize("module", MODULES)
def test_the_first_request_after_the_health_check_succeeds(tmp_path, module):
    command, credentials = MODULES[module]
    recipe = (ROOT / "Dockerfile").read_text()
    for folder in ("bin", "data/minio", *(f"data/{number}" for number in range(1, 17))):
        (tmp_path / folder).mkdir(parents=True)
    for script in (ROOT / "packaging/container").iterdir():
        (tmp_path / "bin" / script.name).write_text(script.read_text().replace("/data", "./data"))
        (tmp_path / "bin" / script.name).chmod(0o755)
    (tmp_path / "bin/stonecrop").symlink_to(binary().resolve())
    s3, console = f"127.0.0.1:{free_port()}", f"127.0.0.1:{free_port()}"
    variables = {"HOME": tmp_path, "STONECROP_ADDRESS": s3, "STONECROP_ADMIN_ADDRESS": console, "STONECROP_URL_FILE": "url"}
    assert set(re.findall(r"(\w+)=", re.search(r"(?m)^ENV .*", recipe)[0])) == set(variables)
    variables |= dict.fromkeys(credentials, "minioadmin") | {"PATH": f"{tmp_path}/bin:{os.defpath}"}
    words = [re.search(r'ENTRYPOINT \["(.+)"]', recipe)[1], *command.format(s3=s3, console=console).split()]
    with subprocess.Popen(words, cwd=tmp_path, env=variables) as process:
        try:
            wait_until(lambda: is_live(s3))
            client = minio.Minio(s3, "minioadmin", "minioadmin", secure=False, http_client=urllib3.PoolManager(retries=False))
            client.make_bucket("test")
            client.put_object("test", "greeting", io.BytesIO(b"hello"), 5)
            assert client.get_object("test", "greeting").data == b"hello"
            assert [bucket.name for bucket in client.list_buckets()] == ["test"]
            assert urllib3.request("GET", f"http://{console}/-/health/live").status == 200
        finally:
            process.terminate()
    assert process.returncode == 0
