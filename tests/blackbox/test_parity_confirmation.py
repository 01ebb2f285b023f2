"""A store without parity asks before it takes more disks."""

import pytest

from stonecrop import admin, free_port
from support.terminal import terminal_with

WARNING = "This store has no parity"


@pytest.fixture
def grown(make_server):
    """A stopped store of one disk, whose next start names a second directory."""
    server = make_server().start()
    server.stop()
    server.disks.append(server.root / "disk2")
    return server


def test_a_declined_start_leaves_the_new_directory_alone(grown):
    with terminal_with(b"n\n") as terminal:
        assert grown.spawn(terminal).process.wait(120) != 0
    assert WARNING in grown.log() and "--erasure 1+0" in grown.log()
    assert not list(grown.disks.pop().glob("*"))
    assert "disk2" not in admin(grown.start().admin_port, "info").stdout.decode()


@pytest.mark.parametrize(("answer", "flags"), [(b"y\n", []), (b"n\n", ["--erasure", "1+0"])])
def test_a_confirmed_start_adds_the_directory(grown, answer, flags):
    grown.flags += flags
    with terminal_with(answer) as terminal:
        grown.spawn(terminal).wait_until_ready()
    assert "disk2" in admin(grown.admin_port, "info").stdout.decode()


def test_a_service_is_warned_once_and_starts(grown):
    grown.start().restart()
    assert grown.log().count(WARNING) == 1


def test_a_join_token_needs_a_node_address(make_server):
    done = admin(make_server().start().admin_port, "token")
    assert done.returncode == 1 and "restart it with --node-address" in done.stderr.decode()


def test_a_join_token_comes_with_the_warning(make_server):
    server = make_server(flags=["--node-address", f"127.0.0.1:{free_port()}", "--init"]).start()
    done = admin(server.admin_port, "token")
    assert done.returncode == 0 and WARNING in done.stderr.decode() and WARNING not in done.stdout.decode()
