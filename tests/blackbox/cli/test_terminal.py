"""What people see in a terminal: help that fits, colours where they belong, names that stay text, waiting and watching."""

import json
import os
import pty
import re
import select
import signal
import subprocess
import time

import pytest

from support.stonecrop import ACCESS_KEY, PATIENCE, SECRET_KEY, Server, admin, binary, body, free_port, wait_until

WIDTH = 80
COMMANDS = re.compile(r"^  ([a-z-]+) {2,}\S", re.M)


def environment(**more):
    clean = {name: value for name, value in os.environ.items() if not name.startswith(("STONECROP_", "AWS_")) and name != "NO_COLOR"}
    return clean | {"TERM": "xterm-256color", "COLUMNS": str(WIDTH)} | more


def run(*words, **more):
    return subprocess.run([str(binary()), *map(str, words)], capture_output=True, text=True, env=environment(**more), timeout=60)


def in_terminal(*words, seconds=30, until=None, **more):
    """What the program shows on a terminal of its own; it is interrupted once `until` is there."""
    process, screen = pty.fork()
    if process == 0:
        os.execve(str(binary()), ["stonecrop", *map(str, words)], environment(**more))
    shown, deadline = b"", time.monotonic() + seconds * PATIENCE
    try:
        while time.monotonic() < deadline:
            if select.select([screen], [], [], 0.2)[0]:
                shown += os.read(screen, 65536)
            if until and until in shown:
                os.kill(process, signal.SIGINT)
                until = None
    except OSError:
        pass  # The program has ended.
    else:
        os.kill(process, signal.SIGKILL)
    os.waitpid(process, 0)
    os.close(screen)
    return shown.decode()


def commands(*above):
    """Every command there is, from its own help."""
    done = run(*above, "--help")
    assert done.returncode == 0, done.stderr
    sections = re.findall(r"^(?!Examples|Options|Arguments)[A-Z][a-z, ]+:\n(  [a-z].*?)(?:\n\n|\Z)", done.stdout, re.M | re.S)
    yield above, done.stdout
    for name in COMMANDS.findall("\n".join(sections)):
        if name != "help":
            yield from commands(*above, name)


def test_help_fits_a_terminal_and_has_examples():
    seen = list(commands())
    assert len(seen) > 40
    for words, text in seen:
        assert "Examples:\n  stonecrop" in text, words
        assert [line for line in text.splitlines() if len(line) > WIDTH] == [], words
    assert "Exit codes:" in seen[0][1]


def test_shells_and_man_know_every_command(tmp_path):
    for shell in ("bash", "elvish", "fish", "powershell", "zsh"):
        assert "safe-to-stop" in run("completions", shell).stdout, shell
    script = run("completions", "bash").stdout
    assert subprocess.run(["bash", "-n"], input=script, text=True).returncode == 0
    assert run("manual", tmp_path).returncode == 0
    page = (tmp_path / "stonecrop-admin-disk-add.1").read_text()
    assert "stonecrop admin disk add 1 /mnt/disk7" in page
    assert len(list(tmp_path.iterdir())) > 40
    refused = run("manual", tmp_path / "nowhere")
    assert refused.returncode == 1 and "nowhere" in refused.stderr


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    """A server whose root credentials are those that it has generated, with some objects."""
    keys = {"STONECROP_ACCESS_KEY": None, "STONECROP_SECRET_KEY": None}
    server = Server(tmp_path_factory.mktemp("terminal"), disks=6, environment=keys).start()
    yield server
    server.kill()


def url(server):
    return f"http://127.0.0.1:{server.admin_port}"


def test_the_key_is_found_on_the_servers_own_machine(own, make_server):
    done = run("admin", "info", STONECROP_ADMIN_URL=url(own))
    assert done.returncode == 0 and "6 directories are on 1 file system" in done.stdout, done.stderr
    configured = make_server().start()
    refused = run("admin", "info", STONECROP_ADMIN_URL=url(configured))
    assert refused.returncode == 2 and "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY" in refused.stderr
    assert "from the server's configuration" in refused.stderr


def test_an_s3_address_without_an_admin_address_is_reported(make_server):
    own = make_server()
    command = ["off" if word.endswith(f":{own.admin_port}") else word for word in own.command()]
    own.command = lambda: command
    own.start()
    for keys in ({}, {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}):
        refused = run("admin", "info", STONECROP_ADMIN_URL=own.endpoint, **keys)
        assert refused.returncode == 1 and refused.stderr.startswith(f"stonecrop: {own.endpoint} is an S3 address"), refused.stderr
    refused = run("admin", "info", STONECROP_ADMIN_URL=f"http://127.0.0.1:{free_port()}")
    assert refused.returncode == 1 and refused.stderr.startswith("stonecrop: cannot connect to "), refused.stderr


def test_colours_are_for_terminals_that_have_them(own):
    here = {"STONECROP_ADMIN_URL": url(own)}
    assert "\x1b[" in in_terminal("admin", "info", **here)
    assert "\x1b[" not in in_terminal("admin", "info", NO_COLOR="1", **here)
    assert "\x1b[" not in run("admin", "info", **here).stdout


def test_answers_are_told_again_and_again(own):
    here = {"STONECROP_ADMIN_URL": url(own)}
    shown = in_terminal("admin", "info", "--watch=1", until=b"DIRECTORY", **here)
    assert "\x1b[H" in shown
    process = subprocess.Popen([str(binary()), "admin", "bucket", "list", "--watch=1", "--json"], stdout=subprocess.PIPE, env=environment(**here))
    try:
        assert [list(json.loads(process.stdout.readline())) for _ in range(2)] == [["buckets"]] * 2
    finally:
        process.kill()


def test_buckets_are_listed_with_what_they_hold(make_server):
    server = make_server().start()
    client = server.client()
    assert admin(server.admin_port, "bucket", "list").stdout == b"there are no buckets\n"
    for name, objects in (("photos", 3), ("backup.2026", 0)):
        client.create_bucket(Bucket=name)
        for number in range(objects):
            client.put_object(Bucket=name, Key=str(number), Body=b"x" * 1000)
    admin(server.admin_port, "bucket", "quota", "photos", "--bytes", "3000")
    listed = admin(server.admin_port, "bucket", "list").stdout.decode().splitlines()
    assert listed[0].split() == ["OBJECTS", "SIZE", "QUOTA", "CREATED", "BUCKET"]
    assert listed[1].split()[:3] == ["0", "0", "bytes"] and listed[1].endswith("backup.2026")
    assert re.fullmatch(r" +3  2.9 KiB  2.9 KiB  \d{4}-\d\d-\d\d  photos", listed[2])
    [empty, full] = json.loads(admin(server.admin_port, "bucket", "list", "--json").stdout)["buckets"]
    assert full["usage"] == {"bytes": 3000, "objects": 3} and full["quota"]["bytes"] == 3000 and empty["usage"]["objects"] == 0


def test_orders_are_waited_for(make_server):
    server = make_server(disks=5, flags=["--erasure", "2+2"]).start()
    client = server.client()
    client.create_bucket(Bucket="kept")
    for number in range(20):
        client.put_object(Bucket="kept", Key=str(number), Body=body(200_000, seed=number))
    disks = lambda: {disk["path"]: disk for disk in json.loads(admin(server.admin_port, "info", "--json").stdout)["disks"]}
    first = disks()[str(server.disks[0])]["id"]
    # A drain that completes before the first poll prints no progress. The pause prevents that.
    admin(server.admin_port, "rebalance", "pause").check_returncode()
    keys = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, "STONECROP_ADMIN_URL": url(server)}
    command = [binary(), "admin", "disk", "drain", first, "--wait"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, env=environment(**keys), text=True) as drain:
        try:
            # The first poll can precede the calculation of the remaining work.
            assert any("left" in line for line in drain.stderr)
            admin(server.admin_port, "rebalance", "resume").check_returncode()
            assert drain.wait(60 * PATIENCE) == 0, drain.stderr.read()
        finally:
            drain.kill()
    assert disks()[str(server.disks[0])]["state"] == "empty"
    assert admin(server.admin_port, "disk", "undrain", first, "--wait").returncode == 0
    assert disks()[str(server.disks[0])]["slots"] > 0
    assert admin(server.admin_port, "heal", "start", "--wait").returncode == 0


def test_requests_are_traced_while_they_come(make_server):
    server = make_server().start()
    client = server.client()
    client.create_bucket(Bucket="photos")
    keys = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, "STONECROP_ADMIN_URL": url(server)}

    def trace(*words):
        return subprocess.Popen([str(binary()), "admin", "trace", *words], stdout=subprocess.PIPE, env=environment(**keys), text=True)

    everything, errors = trace("--json", "--bucket", "photos"), trace("--errors")
    try:
        # They begin with what comes after their first question.
        traced = wait_until(lambda: client.list_objects_v2(Bucket="photos") and select.select([everything.stdout], [], [], 0.2)[0], 20, "a trace")
        assert traced

        def is_error_traced():
            with pytest.raises(client.exceptions.ClientError):
                client.head_bucket(Bucket="absent")
            return select.select([errors.stdout], [], [], 0.2)[0]

        wait_until(is_error_traced, 20, "a trace of errors")
        client.list_buckets()
        client.put_object(Bucket="photos", Key="a\x1b[2Jb", Body=b"x" * 5000)
        with pytest.raises(client.exceptions.ClientError):
            client.get_object(Bucket="photos", Key="missing")
        requests = [json.loads(everything.stdout.readline())]
        while requests[-1]["operation"] != "GetObject":
            requests.append(json.loads(everything.stdout.readline()))
        put = requests[-2]
        assert (put["operation"], put["key"], put["received"], put["status"], put["node"]) == ("PutObject", "a\x1b[2Jb", 5000, 200, 1)
        assert {request["bucket"] for request in requests} == {"photos"}
        line = next(line for line in errors.stdout if "absent" not in line)
        assert " 404 " in line and line.endswith(" GetObject photos/missing NoSuchKey\n")
    finally:
        everything.kill()
        errors.kill()


def test_a_second_interrupt_ends_the_server_at_once(make_server):
    server = make_server().start()
    client = server.client()
    client.create_bucket(Bucket="kept")
    client.put_object(Bucket="kept", Key="k", Body=b"x" * 50_000_000)
    # A download that goes on keeps the server from stopping.
    download = client.get_object(Bucket="kept", Key="k")["Body"]
    download.read(1000)
    server.process.send_signal(signal.SIGINT)
    wait_until(lambda: "Ctrl-C ends the process immediately" in server.log(), 10, "the first signal")
    with pytest.raises(subprocess.TimeoutExpired):
        server.process.wait(1)
    server.process.send_signal(signal.SIGINT)
    assert server.process.wait(5) == 130
    server.process = None
    server.start()
    assert server.client().head_object(Bucket="kept", Key="k")["ContentLength"] == 50_000_000


def test_a_check_names_the_disks_that_it_was_not_given(make_server, tmp_path):
    server = make_server(disks=6).start()
    client = server.client()
    client.create_bucket(Bucket="kept")
    for number in range(5):
        client.put_object(Bucket="kept", Key=str(number), Body=body(100_000, seed=number))
    wait_until(server.repair_queue_is_empty, what="all shards")
    server.stop()
    away = tmp_path / "away"
    away.mkdir()
    for disk in server.disks[1:]:
        disk.rename(away / disk.name)
    check = lambda *disks: subprocess.run([str(binary()), "fsck", *map(str, disks)], capture_output=True, text=True, timeout=60)
    done = check(server.disks[0])
    assert done.returncode == 1 and done.stderr == "" and done.stdout.startswith("5 of 6 disks are missing: "), done.stdout + done.stderr
    for disk in server.disks[1:]:
        assert f"  {disk}\n" in done.stdout
    assert "LOST" not in done.stdout and "UNPROVEN" in done.stdout and "5 stripes cannot be read without" in done.stdout
    done = check(server.disks[0], *(away / disk.name for disk in server.disks[1:4]))
    assert done.returncode == 1 and done.stdout.startswith("2 of 6 disks are missing: ") and "INCOMPLETE" in done.stdout, done.stdout
    done = check(server.disks[0], *(away / disk.name for disk in server.disks[1:]))
    assert done.returncode == 0 and done.stdout.endswith("clean\n"), done.stdout
