"""What compose files and init jobs for MinIO expect of the image's scripts and of `mc`."""

import os
import subprocess

import pytest
import urllib3

from support.mc import Mc
from support.stonecrop import ACCESS_KEY, ROOT, SECRET_KEY, binary, free_port

DEFAULTS = {"STONECROP_ADDRESS": "0.0.0.0:9000", "STONECROP_ADMIN_ADDRESS": "0.0.0.0:9001"}


@pytest.fixture
def container(tmp_path):
    """Runs a script of the image. Returns the command that it starts, and that command's variables."""
    (tmp_path / "bin").mkdir()
    for name in ("stonecrop", "mc"):
        (tmp_path / "bin" / name).write_text(f'#!/bin/sh\necho {name} "$@"; env')
        (tmp_path / "bin" / name).chmod(0o755)
    base = DEFAULTS | {"HOME": tmp_path, "PATH": f"{tmp_path}/bin:{ROOT}/packaging/container:{os.defpath}"}

    def run(line, **variables):
        command, *rest = subprocess.check_output(line.split(), cwd=tmp_path, env=base | variables, text=True).splitlines()
        return command, dict(entry.split("=", 1) for entry in rest)

    return run


def test_the_entry_points_select_the_program(container, tmp_path):
    assert container("start mirror a b")[0] == container("start mc mirror a b")[0] == "mc mirror a b"
    for words in ("minio-volume check /data", "fsck /data"):
        assert container(f"start {words}")[0] == container(f"start stonecrop {words}")[0] == f"stonecrop {words}"
    (tmp_path / "mirror").mkdir()
    assert container("start mirror")[0] == "stonecrop server mirror"
    assert container("docker-entrypoint.sh disk -S /etc/minio/certs/ --quiet")[0] == "stonecrop server disk --quiet"
    assert container("docker-entrypoint.sh disk -S mistyped")[0] == "stonecrop server disk -S mistyped"


@pytest.mark.parametrize(
    ("flags", "variables", "expected"),
    [
        ("--console-address :9001", {}, ["0.0.0.0:9000", "0.0.0.0:9001"]),
        ("", {"MINIO_ADDRESS": ":80", "MINIO_CONSOLE_ADDRESS": ":81"}, [":80", ":81"]),
        ("", {"MINIO_ADDRESS": ":80", "STONECROP_ADDRESS": ":82"}, [":82", "0.0.0.0:9001"]),
        ("", {"MINIO_ADDRESS": ":9001"}, [":9001", "0.0.0.0:9000"]),
    ],
)
def test_minios_addresses_replace_the_defaults_of_the_image(container, flags, variables, expected):
    _, passed = container(f"start disk {flags}", **variables)
    assert [passed[name] for name in DEFAULTS] == expected


@pytest.mark.parametrize("buckets", ["", "other"])
@pytest.mark.parametrize(
    ("line", "disks"),
    [("minio server export", ""), ("start minio server --address :80 --redundant-volumes ./export/", ""), ("start --init", "export")],
)
def test_empty_directories_with_valid_names_become_buckets(container, tmp_path, buckets, line, disks):
    for name in ("photos", "1", "minio", "old-", "-old", "a..b", "lost+found", "@eaDir/index"):
        (tmp_path / "export" / name).mkdir(parents=True)
    _, passed = container(line, STONECROP_CREATE_BUCKET=buckets, MINIO_VOLUMES=disks)
    assert passed["MINIO_DEFAULT_BUCKETS"] == "photos"
    assert passed["STONECROP_CREATE_BUCKET"].split() == [*buckets.split(), "photos"]
    assert sorted(os.listdir(tmp_path / "export")) == ["@eaDir", "lost+found"]


@pytest.mark.parametrize(
    ("line", "neighbor"),
    [
        *(("start ./export", name) for name in (".minio.sys", ".stonecrop", "extents", "thesis/draft", "Taxes/2026")),
        ("start --certs-dir ./export ./disk", "1"),
        ("start minio-volume check ./export", "1"),
    ],
)
def test_only_a_new_disk_loses_its_empty_directories(container, tmp_path, line, neighbor):
    for name in ("photos", neighbor):
        (tmp_path / "export" / name).mkdir(parents=True)
    assert "MINIO_DEFAULT_BUCKETS" not in container(line)[1]
    assert (tmp_path / "export/photos").is_dir()


def test_mounted_authorities_apply_without_a_server_certificate(container, tmp_path):
    assert "SSL_CERT_DIR" not in container("start disk")[1]
    (tmp_path / ".minio/certs/CAs").mkdir(parents=True)
    assert container("start disk")[1]["SSL_CERT_DIR"] == f"{tmp_path}/.minio/certs/CAs"


def test_less_common_commands_of_init_jobs(make_server, tmp_path):
    hook = {"MINIO_NOTIFY_WEBHOOK_ENABLE_APP": "on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_APP": f"http://127.0.0.1:{free_port()}"}
    server = make_server(environment=hook).start()
    mc = Mc(tmp_path, server)
    mc("config", "--quiet", "host", "add", "old", server.endpoint, ACCESS_KEY, SECRET_KEY)
    mc("mb", "old/photos")
    assert mc.json("admin", "info", "old")[0]["info"]["sqsARN"] == ["arn:minio:sqs::APP:webhook"]
    mc("alias", "set", "anyone", server.endpoint)
    assert "AccessDenied" in mc("ls", "anyone/photos", "--json", code=1)
    mc("alias", "set", "half", server.endpoint, ACCESS_KEY, "--api", "s3v4", code=1)
    assert mc("admin", "policy", "info", "old", "readonly", "-f", "/dev/stdout").count("s3:GetObject") == 2
    mc("admin", "accesskey", "create", "old", "--access-key", "job", "--secret-key", SECRET_KEY)
    assert "at least one" in mc("admin", "accesskey", "edit", "old", "job", "--secret-key", "", code=1)
    assert "stonecrop site" in mc("replicate", "ls", "old/photos", code=1)


@pytest.mark.one_process
def test_the_entry_pages_of_minios_console_redirect(server):
    for path in ("/login", "/minio/index.html"):
        response = urllib3.request("GET", f"http://127.0.0.1:{server.admin_port}{path}", redirect=False)
        assert (response.status, response.headers["Location"]) == (303, "/console/")


@pytest.mark.one_process
def test_admin_commands_in_the_container_use_minios_former_variables(server, tmp_path):
    variables = {"HOME": tmp_path, "MINIO_ACCESS_KEY": ACCESS_KEY, "MINIO_SECRET_KEY": SECRET_KEY}
    command = [binary(), "admin", "user", "list", "--endpoint", f"http://127.0.0.1:{server.admin_port}"]
    done = subprocess.run(command, env=variables, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
