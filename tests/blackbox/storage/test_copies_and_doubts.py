"""A store that is a copy, or whose metadata is in doubt, and the start command of a grown store."""

import json
import re
import shlex
import shutil
import subprocess

import pytest

from support.classes import Operator
from support.future_shards import give_future_shards
from support.stonecrop import binary, body, wait_until
from support.tiers import Tiered
from support.two_sites import add_site, commands

DATA = body(100_000)


@pytest.fixture
def tiered(make_server, tmp_path):
    """A store of two disks with one object at its tier."""
    made = Tiered(make_server(disks=2).start(), make_server().start(), tmp_path)
    made.define()
    made.put("cold", DATA)
    made.settle(1)
    return made


def warnings(server):
    return Operator(server).overview()["verdict"]["warnings"]


def test_a_copy_leaves_the_tier_alone_until_it_is_claimed(tiered, make_server):
    tiered.server.stop()
    copy = make_server(disks=2)
    for source, target in zip(tiered.server.disks, copy.disks):
        shutil.copytree(source, target)
    operator = Operator(copy.start())
    wait_until(lambda: "admin metadata claim" in "".join(warnings(copy)), what="the warning")
    copy.restart()
    operator("admin", "class", "delete", "GLACIER_IR", "--wait")
    assert "keep the bucket" in operator("admin", "info")
    operator("admin", "class", "sweep", *tiered.tier(), code=1, said="is a copy")
    tiered.server.start()
    assert tiered.get("cold") == DATA
    wait_until(lambda: "a clone" in "".join(warnings(tiered.server)), what="the marker of the copy")

    operator("admin", "metadata", "claim", "--yes")
    operator("admin", "class", "sweep", *tiered.tier(), code=1, said="a clone")
    assert tiered.get("cold") == DATA


def test_a_copy_leaves_the_replica_alone_until_it_is_claimed(make_server, tmp_path):
    original, site, copy = make_server().start(), make_server().start(), make_server()
    run = commands(tmp_path / "commands", original.endpoint)
    replica = lambda: [entry["Key"] for entry in site.client().list_objects_v2(Bucket="data").get("Contents", [])]
    for server in (original, site):
        server.client().create_bucket(Bucket="data")
    original.client().put_object(Bucket="data", Key="key", Body=b"text")
    add_site(run, "other", site.endpoint)
    run("replicate", "data", "other")
    wait_until(replica, what="the first round")
    original.stop()
    shutil.copytree(original.disks[0], copy.disks[0])
    copy.start().client().delete_object(Bucket="data", Key="key")
    wait_until(lambda: "replication round failed" in copy.log() or not replica(), what="a round of the copy")
    assert replica() == ["key"] and "admin metadata claim" in "".join(warnings(copy))

    operator = Operator(copy)
    operator("admin", "metadata", "claim", code=1, said="--yes")
    assert "no longer marked" in operator("admin", "metadata", "claim", "--yes")
    wait_until(lambda: not replica(), what="the replicated deletion")
    assert json.loads(operator("admin", "metadata", "claim", "--yes", "--json")) == {"was_copy": False}


def test_a_store_whose_disks_are_moved_in_turn_is_no_copy_unless_it_is_declared_one(tiered):
    server = tiered.server
    for index, disk in enumerate(list(server.disks)):
        server.stop()
        server.disks[index] = shutil.copytree(disk, disk.with_suffix(".moved"))
        shutil.rmtree(disk)
        server.start()
        # A sweep is refused by a copy.
        tiered.run("admin", "class", "sweep", *tiered.tier())
    server.flags.append("--copy")
    server.restart()
    tiered.run("admin", "class", "sweep", *tiered.tier(), code=1, said="is a copy")
    server.flags.clear()
    server.restart()
    assert "is a copy" in warnings(server)[0]


def test_only_a_confirmation_ends_a_doubt(make_server):
    server = make_server().start()
    operator = Operator(server)
    assert "no doubts" in operator("admin", "metadata", "confirm")
    server.client().create_bucket(Bucket="data")
    server.client().put_object(Bucket="data", Key="key", Body=DATA)
    server.stop()
    give_future_shards(server.disks[0])
    server.start()
    [warning] = wait_until(lambda: warnings(server), what="the warning")
    assert str(server.disks[0]) in warning and "`stonecrop admin metadata confirm`" in warning
    operator("admin", "reclaim", code=1, said="metadata confirm")
    assert "metadata confirm" in server.restart().output()
    operator("admin", "metadata", "confirm", code=1, said="permanently deletes all data that the metadata does not reference")

    [doubt] = json.loads(operator("admin", "metadata", "list", "--json"))["doubts"]
    assert json.loads(operator("admin", "metadata", "confirm", "--yes", "--json", said=doubt["id"])) == {"doubts": [doubt]}
    server.restart()
    operator("admin", "reclaim")
    assert warnings(server) == []


def test_a_grown_store_without_a_state_directory_prints_its_start_command_until_it_names_enough_disks(make_server):
    server = make_server(environment={"XDG_STATE_HOME": "/dev/null"}).start()
    operator, added = Operator(server), [server.root / "second disk", server.root / "third"]
    assert operator.overview()["start_command"] is None
    for disk in added:
        printed = operator("admin", "disk", "add", "1", str(disk), "--yes")
    operator.set_class("STANDARD", "--erasure", "1+2", "--wait")
    [command] = [line for line in printed.splitlines() if "stonecrop server" in line]
    assert shlex.split(command) == ["stonecrop", "server", *map(str, server.disks + added)]
    for disk in added:
        assert command in operator("admin", "info")
        server.disks.append(disk)
        server.restart()
    assert operator.overview()["start_command"] is None


@pytest.mark.parametrize("has_record", [True, False])
def test_the_removal_of_the_only_named_disk_prints_a_start_command_that_a_record_makes_optional(make_server, has_record):
    server = make_server(environment={} if has_record else {"XDG_STATE_HOME": "/dev/null"}).start()
    operator, added = Operator(server), server.root / "added"
    server.client().create_bucket(Bucket="kept")
    [named] = [disk["id"] for disk in operator.overview()["disks"]]
    operator("admin", "disk", "add", "1", str(added), "--yes")
    operator("admin", "disk", "drain", named, "--wait")
    printed = operator("admin", "disk", "delete", named)
    assert "names none of its disks" in printed and printed.endswith(f"stonecrop server {added}\n")
    if not has_record:
        return
    server.restart().client().head_bucket(Bucket="kept")
    server.stop()
    server.blank_disk(0)
    checked = subprocess.run([binary(), "fsck", *server.disks], env={"XDG_STATE_HOME": str(server.state_home)}, capture_output=True)
    assert checked.returncode == 0, checked
    server.start().client().head_bucket(Bucket="kept")
    server.stop()
    shutil.rmtree(added)
    with pytest.raises(RuntimeError, match=f"had a store.*{added}") as refusal:
        server.start()
    subprocess.run(["sh", "-c", re.search("first run: (rm .*)", str(refusal.value))[1]], check=True)
    assert server.start().client().list_buckets()["Buckets"] == []


def test_a_copy_does_not_follow_a_copied_link_to_a_disk_of_the_original(make_server, tmp_path):
    server, copy = make_server().start(), make_server()
    for name in ("second", "third"):
        Operator(server)("admin", "disk", "add", "1", str(server.root / name), "--yes")
    server.stop()
    (server.root / "third").rename(tmp_path / "elsewhere")
    (server.root / "third").symlink_to(tmp_path / "elsewhere")
    for name in (server.disks[0].name, "second"):
        shutil.copytree(server.root / name, copy.root / name)
    (copy.root / "third").symlink_to(tmp_path / "elsewhere")
    before = (tmp_path / "elsewhere/witness-a").read_bytes()
    copy.start().stop()
    assert (tmp_path / "elsewhere/witness-a").read_bytes() == before
    copy.disks += [copy.root / "second", copy.root / "third"]
    for disk in copy.disks[:2]:
        shutil.rmtree(disk)
    server.start().stop()
    for disk in copy.disks[:2]:
        shutil.copytree(server.root / disk.name, disk)
    (copy.root / "outside").symlink_to(tmp_path)
    for named in ("third", "outside/elsewhere"):
        copy.disks[2] = copy.root / named
        copy.log_path.write_text("")
        with pytest.raises(RuntimeError, match="which the original uses"):
            copy.start()
