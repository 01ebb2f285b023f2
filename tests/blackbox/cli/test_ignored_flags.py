"""A flag that is accepted takes effect. A flag that cannot take effect is refused."""

import json
import os

import pytest

from support.cluster import join_token
from support.commands import Commands
from support.migration import environment
from support.stonecrop import ACCESS_KEY, SECRET_KEY, free_port, wait_until


@pytest.fixture
def operator(new, tmp_path):
    """Runs client and admin commands against the server `new`."""
    commands = Commands(tmp_path, new.endpoint)
    commands.environment = environment(new, tmp_path / "home")
    return commands


def test_mb_with_lock_fails_for_an_existing_bucket_without_object_lock(operator):
    operator("mb", "s3://unlocked")
    assert operator("mb", "-p", "--with-lock", "s3://unlocked", code=1, said="exists without object lock") == ""
    operator("mb", "-p", "s3://unlocked")
    for _ in range(2):
        operator("mb", "-p", "--with-lock", "s3://locked")


def test_new_credentials_keep_the_pause_and_the_rate_of_a_shadow(operator, old, old_bucket):
    def pace(*flags):
        shadow = json.loads(operator("admin", "bucket", "shadow", old_bucket, "--json", "--from", old.endpoint, *flags))
        return shadow["state"], shadow["rate"]

    assert pace("--paused", "--rate", "1MiB") == ("paused", 1 << 20)
    assert pace() == ("paused", 1 << 20)
    assert pace("--rate", "0") == ("paused", None)


@pytest.mark.parametrize("action", ["status", "abandon"])
def test_a_rate_is_refused_with_a_shadow_action_that_sets_none(operator, old, old_bucket, action):
    words = ["admin", "bucket", "shadow", old_bucket, "--json"]
    operator(*words, "--from", old.endpoint, "--paused")
    operator(*words, "--rate", "1MiB")
    operator(*words, action, "--rate", "2MiB", code=2, said="--rate cannot be used with")
    shadow = json.loads(operator(*words, "status", code=1))
    assert (shadow["state"], shadow["rate"]) == ("paused", 1 << 20)


def test_no_sign_request_applies_to_an_alias_unless_an_s3_path_is_given(operator, new):
    operator("alias", "set", "own", new.endpoint, ACCESS_KEY, SECRET_KEY)
    operator("mb", "own/open", "own/closed")
    operator("public", "own/open", "download")
    operator("put", "own/open/key", standard_input=b"text")
    operator("cp", "--no-sign-request", "s3://open/key", "own/closed/key")
    assert operator("cat", "--no-sign-request", "own/open/key") == "text"
    operator("cat", "--no-sign-request", "own/closed/key", code=1, said="denied")


def test_site_region_takes_precedence_over_the_region_of_an_alias(operator, make_server):
    site = make_server().start()
    operator("alias", "--region", "eu-west-1", "set", "far", site.endpoint, ACCESS_KEY, SECRET_KEY)
    for flags, region in [([], "eu-west-1"), (["--site-region", "us-east-1"], "us-east-1")]:
        assert operator.json("site", "add", "far", "far", *flags)[0]["options"]["region"] == region


def test_trace_also_keeps_the_discovered_nodes(make_server, tmp_path):
    address = f"127.0.0.1:{free_port()}"
    first = make_server(flags=["--node-address", address, "--init"]).start()
    second = make_server(flags=["--node-address", f"127.0.0.2:{free_port()}", "--join", address, "--token", join_token(first.output_path)])
    # A node is discovered if it has the admin port of the first node, on the host of its node address.
    words = second.command()
    words[words.index("--admin-address") + 1] = f"127.0.0.2:{first.admin_port}"
    second.command = lambda: words
    client, url = second.start().client(), f"http://127.0.0.1:{first.admin_port}"
    with Commands(tmp_path, first.endpoint).start("admin", "trace", "--json", "--also", url, STONECROP_ADMIN_URL=url) as trace:
        os.set_blocking(trace.stdout.fileno(), False)
        try:
            wait_until(lambda: client.list_buckets() and b"ListBuckets" in (trace.stdout.read() or b""), 5, "a request of the second node")
        finally:
            trace.kill()


def test_join_without_a_node_address_is_refused(make_server):
    server = make_server(flags=["--join", f"127.0.0.1:{free_port()}"]).spawn()
    wait_until(lambda: server.process.poll() is not None or server.health("ready") == 200)
    assert server.process.poll() == 2, "a standalone store has started"
    assert "add --node-address HOST:PORT" in server.log()
