"""Tables during and after the upgrade of a cluster, or of a replication target, from a release without them."""

import json
import os

import pytest

import test_inventory
import test_tables_metadata
from cluster import SDK_RETRIES, AllNodes, Cluster
from stonecrop import binary, wait_until
from support.commands import Commands
from test_identities import code
from test_sites import Side
from test_tables_access import login
from test_tables_merge import maintain, merge, new_lake, rows
from test_time_travel import contents, fork_by_tag, write
from two_sites import add_site
from upgrade import SAID_OF_A_DIFFERENCE
from warehouse import ROOT_USER, Refused, Warehouse

OLDER = os.environ.get("STONECROP_OLDER_BINARY")
# Ordinary objects that have the keys of catalog records.
LEGACY = {".stonecrop/catalog/warehouse.json": b"mine", ".stonecrop/catalog/namespaces/db.json": b"also mine"}

pytestmark = [
    pytest.mark.nightly,
    pytest.mark.older_binary,
    pytest.mark.skipif(OLDER is None, reason="STONECROP_OLDER_BINARY names no earlier release"),
]


@pytest.fixture
def older_cluster(tmp_path):
    cluster = Cluster(tmp_path / "nodes", loopback=True, settings={"STONECROP_BINARY": OLDER})
    try:
        cluster.up(3, 3)
        # Release 0.1 has no `admin upgrade`.
        cluster.environment["STONECROP_BINARY"] = str(binary())
        yield cluster
    finally:
        cluster.run("down")


def restart_with(cluster, program, *nodes):
    for node in nodes:
        cluster.run("stop", node)
        cluster.run("restart", node, settings={"STONECROP_BINARY": str(program)})


def check_tables_are_refused(server, run):
    """Checks the selected node, which must run this release."""
    s3 = server.cluster.client(server.node, **SDK_RETRIES)
    assert code(test_tables_metadata.configure, s3, "lake") == "NotImplemented"
    assert code(test_inventory.configure, s3, "lake", destination={"Format": "Parquet"}) == "NotImplemented"
    lake = Warehouse(server, "lake", login(server, ROOT_USER).checked().json["access_token"])
    for path, request in {"namespaces": {"namespace": ["db"]}, "maintenance": {"enabled": True}, "maintenance/runs": {}}.items():
        with pytest.raises(Refused, match="upgrade"):
            lake.call("POST", path, request)
    for endpoint in server.cluster.endpoints.values():
        # An older node that ignored the name of the table would restore the whole bucket.
        run("table", "restore", "lake", "db.a", "--to", "old", "--yes", code=1, AWS_ENDPOINT_URL=endpoint)


def test_tables_are_refused_until_the_upgrade_is_finished_and_then_work_on_every_node(older_cluster, tmp_path):
    cluster, server = older_cluster, AllNodes(older_cluster, **SDK_RETRIES)
    s3, run = server.client(), Commands(tmp_path, server.endpoint)
    stored = {"lake": {"plain": b"old"}, "legacy": LEGACY, "reports": {}}
    for bucket, objects in stored.items():
        s3.create_bucket(Bucket=bucket)
        write(s3, bucket, objects)
    restart_with(cluster, binary(), 1)
    has_snapshots = json.loads(cluster.admin("upgrade", "status", "--json"))["level"] > 1
    if has_snapshots:
        older_s3 = cluster.client(2, **SDK_RETRIES)
        older_s3.create_bucket(Bucket="lake--at-old")
        fork_by_tag(older_s3, "legacy", "legacy-fork")
        fork_by_tag(older_s3, "reports", "reports-fork")
    stored["lake"] = {"plain": b"new"}
    write(s3, "lake", stored["lake"])

    check_tables_are_refused(server, run)
    restart_with(cluster, binary(), 2, 3)
    check_tables_are_refused(server, run)
    restart_with(cluster, OLDER, *cluster.nodes)
    assert {bucket: contents(s3, bucket) for bucket in stored} == stored
    restart_with(cluster, binary(), *cluster.nodes)
    lake = Warehouse(server, "lake", login(server, ROOT_USER).checked().json["access_token"], vended=True)
    cluster.admin("upgrade", "finish")

    lake.create_namespace("db")
    lake.create_table("db.a").write("data/orphan", b"")
    for _ in cluster.nodes:
        server.turn()
        lake.load("db.a").append(server.node)
        with pytest.raises(Refused, match="has objects below .stonecrop/catalog/"):
            Warehouse(server, "legacy").create_namespace("db")
    assert maintain(lake) == 1 and rows(lake) == {"a": cluster.nodes} and contents(s3, "legacy") == LEGACY

    if has_snapshots:
        run("restore", "lake", "--to", "old", "--yes")
        assert contents(s3, "lake") == {"plain": b"old"}
        run("table", "restore", "lake", "db.a", "--undo", "--yes")
        assert rows(lake) == {"a": cluster.nodes}

        fork, origin = Warehouse(server, "reports-fork"), Warehouse(server, "reports", vended=True)
        fork.create_namespace("db")
        fork.create_table("db.b").append(7)
        assert merge(fork, origin)["db.b"] == "applied" and rows(origin) == {"b": [7]}

        write(s3, "legacy-fork", changed := dict.fromkeys(LEGACY, b"changed"))
        run("merge", "legacy-fork", "legacy", "--yes")
        assert contents(s3, "legacy") == changed
    assert not [text for text in ("panicked", *SAID_OF_A_DIFFERENCE) if text in server.log()]


def test_an_older_replica_of_an_idle_warehouse_serves_its_tables_after_the_upgrade(make_server):
    here, there = Side(make_server().start()), Side(make_server(binary=OLDER).start())
    if "plain" in add_site(here.run, "tokyo", there.server.endpoint):
        pytest.skip("this release has no sites")
    lake = new_lake(here, "a")
    here.run("replicate", lake.bucket, "tokyo")
    here.run("replicate", "status", lake.bucket, "--wait", "3m")
    there.server.binary = None
    there.server.restart()
    there.run("admin", "upgrade", "finish")

    replica = Warehouse(there.server, lake.bucket, vended=True)
    wait_until(lambda: replica.request("GET", "namespaces").status == 200, what="the report of the verified round")
    assert rows(replica) == {"a": [1]}
    there.run("replicate", "promote", lake.bucket, "--yes", said="return to the last verified round")
    assert replica.load("db.a").append(2).amounts() == [1, 2]
