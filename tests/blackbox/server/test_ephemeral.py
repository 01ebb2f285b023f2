"""`stonecrop server --ephemeral` cleans up after itself, and touches nothing else (decision 0041)."""

import fcntl
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from support.stonecrop import binary, body, free_port, health, s3_client, wait_until


@pytest.fixture
def temporary(tmp_path):
    """TMPDIR, with characters that have a meaning in the names of disks."""
    (path := tmp_path / "t,{1...2}").mkdir()
    return path


@pytest.fixture
def spawn(tmp_path, temporary):
    processes = []

    def run(*flags, parent=(), stdout=subprocess.PIPE, **variables):
        command = [*parent, binary().resolve(), "server", "--ephemeral", *flags]
        variables = {"TMPDIR": temporary, "HOME": tmp_path} | variables
        processes.append(subprocess.Popen(command, cwd=tmp_path, env=variables, stdout=stdout, stderr=subprocess.PIPE, text=True))
        return processes[-1]

    yield run
    for process in processes:
        with process:
            process.terminate()


def ready(process):
    line = process.stdout.readline()
    assert line, process.stderr.read()
    return json.loads(line)


def client(details):
    return s3_client(details["endpoint"], details["access_key"], details["secret_key"])


def refusal(*words, home):
    done = subprocess.run([binary().resolve(), *words], cwd=home, env={"HOME": home}, capture_output=True, text=True, timeout=60)
    assert done.returncode, done.stdout
    return done.stderr


def contents(folder):
    return {path: (path.stat().st_size, path.stat().st_mtime_ns) for path in folder.rglob("*")}


@pytest.mark.parametrize("end", [signal.SIGTERM, signal.SIGINT, signal.SIGHUP])
def test_it_serves_until_a_signal_even_with_a_stalled_upload(spawn, temporary, end):
    process = spawn("--create-bucket", "photos:public")
    details = ready(process)
    s3, [directory] = client(details), temporary.iterdir()
    assert (details["directory"], details["pid"], directory.stat().st_mode & 0o777) == (str(directory), process.pid, 0o700)
    assert health(details["admin_endpoint"], "ready") == 200
    s3.put_object(Bucket="photos", Key="a", Body=body(300_000))
    assert s3.get_object(Bucket="photos", Key="a")["Body"].read() == body(300_000)
    with socket.create_connection(("127.0.0.1", urlsplit(details["endpoint"]).port)) as upload:
        upload.sendall(b"PUT /photos/b HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n")
        assert b" 100 " in upload.recv(100)
        # A repeated signal must not cut the deletion short.
        for _ in range(10_000):
            process.send_signal(end)
        assert (process.wait(20), process.stdout.read(), contents(temporary)) == (0, "", {})


def test_it_ends_with_a_killed_parent(spawn, temporary):
    parent = spawn(parent=[sys.executable, "-c", "import subprocess, sys; subprocess.run(sys.argv[1:])"])
    ready(parent)
    parent.kill()
    # The pipes close when the server exits.
    parent.communicate(timeout=60)
    assert contents(temporary) == {}


def test_it_survives_the_parents_thread_and_closed_pipes(spawn, temporary):
    with ThreadPoolExecutor(1) as thread:
        process = thread.submit(spawn, "--log", "info").result()
        details = ready(process)
    process.stdout.close()
    process.stderr.close()
    # Another server takes longer to start than the watchdog takes to react, and must not take this one for stale.
    assert ready(spawn())["secret_key"] != details["secret_key"]
    client(details).create_bucket(Bucket="photos")
    assert Path(details["directory"]).exists()
    process.terminate()
    assert process.wait(60) == 0 and not Path(details["directory"]).exists()


def test_a_failed_or_interrupted_start_leaves_nothing(spawn, temporary):
    reader, writer = os.pipe()
    os.close(reader)
    with socket.create_server(("127.0.0.1", 0)) as taken, open(writer, "wb") as unread:
        for message, process in {
            "standard output": spawn(stdout=unread),
            "cannot listen": spawn("--address", f"127.0.0.1:{taken.getsockname()[1]}"),
            "TMPDIR": spawn(TMPDIR=temporary / "missing"),
        }.items():
            assert process.wait(60) == 1 and message in process.stderr.read()
    assert contents(temporary) == {}
    process = spawn()
    wait_until(lambda: os.listdir(temporary))
    process.terminate()
    assert (process.wait(60), contents(temporary)) == (0, {})


def test_no_flag_variable_file_or_request_leads_to_another_store(spawn, make_server, tmp_path):
    real = make_server().start()
    real.stop()
    disk, node = real.disks[0], f"127.0.0.1:{free_port()}"
    (tmp_path / "server.toml").write_text(f'disks = ["{disk}"]')
    (tmp_path / ".minio/certs").mkdir(parents=True)
    for name in ("public.crt", "private.key"):
        (tmp_path / ".minio/certs" / name).write_text("invalid")
    (tmp_path / "empty").mkdir()
    before = contents(disk), set(contents(tmp_path))
    for flags in ([disk], ["--config", "server.toml"], ["--join", node], ["--init"], ["--url-file", "url"]):
        process = spawn(*flags)
        assert process.wait(60) == 2 and "--ephemeral cannot be used with" in process.stderr.read()
    process = spawn("--access-key", "abc")
    assert process.wait(60) == 2 and "set both --access-key and --secret-key" in process.stderr.read()
    process = spawn("--access-key", "abc", "--secret-key", "x")
    assert process.wait(60) == 2 and "--access-key and --secret-key cannot be used" in process.stderr.read()
    settings = {"DISKS": disk, "CONFIG": "server.toml", "JOIN": node, "URL_FILE": "url", "LOG_FORMAT": "invalid", "ACCES_KEY": "a"}
    minio = {"MINIO_VOLUMES": disk, "MINIO_DEFAULT_BUCKETS": "photos"}
    process = spawn(**minio, **{f"STONECROP_{name}": value for name, value in settings.items()})
    details = ready(process)
    connection = [f"--{name.replace('_', '-')}={details[name]}" for name in ("endpoint", "access_key", "secret_key")]
    for path in (tmp_path / "new", tmp_path / "empty"):
        assert "ephemeral server" in refusal("admin", "disk", "add", "1", path, *connection, home=tmp_path)
    for path in (disk, f"{details['directory']}/data/../second"):
        refusal("admin", "disk", "add", "1", path, *connection, home=tmp_path)
    assert client(details).list_buckets()["Buckets"] == []
    process.terminate()
    assert process.wait(60) == 0 and (contents(disk), set(contents(tmp_path))) == before


def test_only_abandoned_directories_of_killed_servers_are_deleted(spawn, temporary, tmp_path):
    processes = [spawn() for _ in range(6)]
    stale, annotated, renamed, linked, copied, reused = [Path(ready(process)["directory"]) for process in processes]
    for process in processes:
        process.kill()
        process.wait()
    renamed = renamed.rename(f"{renamed}-kept")
    linked.symlink_to(linked.rename(tmp_path / linked.name))
    shutil.copytree(copied.rename(tmp_path / "original"), copied, ignore=shutil.ignore_patterns("meta*", "extents"))
    (stale / "data/link").symlink_to(renamed)
    (annotated / "notes").touch()
    (unmarked := temporary / "stonecrop-ephemeral-mine").joinpath("data").mkdir(parents=True)
    (tmp_path / "reused").symlink_to(reused)
    for disk in ("reused/data", "reused/data/new/disk"):
        assert "rename it" in refusal("server", "--address=127.0.0.1:0", "--admin-address=127.0.0.1:0", disk, home=tmp_path)
    before = {folder: contents(folder) for folder in (renamed, linked, copied, unmarked)}
    with open(reused / "data/lock") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        ready(spawn())
    assert not stale.exists() and os.listdir(annotated) == ["notes"]
    assert {folder: contents(folder) for folder in before} == before and (reused / "data/credentials.toml").exists()
