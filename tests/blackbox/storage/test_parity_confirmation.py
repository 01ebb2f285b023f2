"""A store whose pinned code has no parity asks before it takes more disks."""

import os
import subprocess

import pytest

from support.stonecrop import ACCESS_KEY, SECRET_KEY, admin, binary, free_port, wait_until
from support.terminal import Session

WARNING = "This store has no parity"
PINNED = ("--erasure", "1+0")


def environment(server):
    return {"PATH": os.environ["PATH"]} | {name: value for name, value in server.environment.items() if value is not None}


@pytest.fixture
def grown(make_server):
    """A stopped store of one disk, whose next start names a second directory."""
    server = make_server(flags=[*PINNED]).start()
    server.stop()
    server.flags = []
    server.disks.append(server.root / "disk2")
    return server


def test_a_declined_start_leaves_the_new_directory_alone(grown):
    screen = Session.interactive(grown.command(), "n", env=environment(grown)).finish(1)
    assert WARNING in screen and "--erasure 1+0" in screen
    assert not list(grown.disks.pop().glob("*"))
    assert "disk2" not in admin(grown.start().admin_port, "info").stdout.decode()


@pytest.mark.parametrize(("answer", "flags"), [("y", []), ("n", ["--erasure", "1+0"])], ids=["answer", "flag"])
def test_a_confirmed_start_adds_the_directory(grown, answer, flags):
    grown.flags += flags
    with Session(grown.command(), answer, env=environment(grown)):
        wait_until(lambda: grown.health("ready") == 200)
        assert "disk2" in admin(grown.admin_port, "info").stdout.decode()


def test_a_terminal_is_asked_before_a_disk_is_added(make_server, tmp_path):
    server = make_server(flags=[*PINNED]).start()
    command = [binary(), "admin", "--endpoint", server.endpoint, "disk", "add", "1", tmp_path / "added"]
    variables = {"PATH": os.environ["PATH"], "AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
    assert "[y/N]" in Session(command, env=variables).finish(1)
    done = subprocess.run(command, env=variables, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=True)
    assert WARNING in done.stderr and "[y/N]" not in done.stderr


def test_a_dry_run_shows_the_code_that_a_disk_brings_and_adds_nothing(make_server, tmp_path):
    server = make_server().start()
    shown = admin(server.admin_port, "disk", "add", "1", str(tmp_path / "added"), "--dry-run").stdout.decode()
    assert "1+0 -> 1+1" in shown and not (tmp_path / "added").exists()
    (tmp_path / "used/photos").mkdir(parents=True)
    assert b"is not empty" in admin(server.admin_port, "disk", "add", "1", str(tmp_path / "used"), "--dry-run").stderr
    refused = admin(server.admin_port, "node", "delete", "1", "--dry-run")
    assert refused.returncode == 1 and refused.stderr == admin(server.admin_port, "node", "delete", "1").stderr


def test_a_service_is_warned_once_and_starts(grown):
    grown.start().restart()
    assert grown.log().count(WARNING) == 1


def test_a_join_token_needs_a_node_address(make_server):
    done = admin(make_server().start().admin_port, "token")
    assert done.returncode == 1 and "restart it with --node-address" in done.stderr.decode()


def test_a_join_token_comes_with_the_warning(make_server):
    server = make_server(flags=["--node-address", f"127.0.0.1:{free_port()}", "--init", *PINNED]).start()
    done = admin(server.admin_port, "token")
    assert done.returncode == 0 and WARNING in done.stderr.decode() and WARNING not in done.stdout.decode()
