"""A store that is a copy, or whose metadata is in doubt, and the start command of a grown store."""

import json
import shlex
import shutil

import pytest

from stonecrop import body, wait_until
from support.classes import Operator
from support.future_shards import give_future_shards
from test_tiers import Tiered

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
    wait_until(lambda: "class sweep --claim" in "".join(warnings(copy)), what="the warning")
    copy.restart()
    operator("admin", "class", "delete", "GLACIER_IR", "--wait")
    operator("admin", "class", "sweep", *tiered.tier(), code=1, said="is a copy")
    tiered.server.start()
    assert tiered.get("cold") == DATA and warnings(tiered.server) == []

    operator("admin", "class", "sweep", *tiered.tier(), "--claim", code=1, said="--yes")
    operator("admin", "class", "sweep", *tiered.tier(), "--claim", "--yes")
    copy.restart()
    operator("admin", "class", "sweep", *tiered.tier())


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
    operator("admin", "metadata", "confirm", code=1, said="permanently deletes all data that the metadata does not reference")

    [doubt] = json.loads(operator("admin", "metadata", "list", "--json"))["doubts"]
    assert json.loads(operator("admin", "metadata", "confirm", "--yes", "--json", said=doubt["id"])) == {"doubts": [doubt]}
    server.restart()
    operator("admin", "reclaim")
    assert warnings(server) == []


def test_a_grown_store_prints_its_start_command_until_it_names_enough_disks(make_server):
    server = make_server().start()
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
