"""Tables during and after the upgrade of a cluster, or of a replication target, from a release without them."""

import json
import os

import pytest

from support.cluster import SDK_RETRIES, AllNodes, Cluster
from support.commands import Commands
from support.errors import code
from support.gateway import Gateway
from support.inventory import configure as configure_inventory
from support.metadata_tables import configure as configure_tables
from support.sites import Side
from support.snapshots import contents, fork_by_tag, write
from support.stonecrop import binary, wait_until
from support.tables import cut_rounds, login, maintain, merge, new_lake, rows
from support.two_sites import add_site
from support.upgrade import SAID_OF_A_DIFFERENCE
from support.warehouse import ORPHAN, ROOT_USER, Refused, Warehouse, key_of

OLDER = os.environ.get("STONECROP_OLDER_BINARY")
# Ordinary objects that have the keys of catalog records.
LEGACY = {".stonecrop/catalog/warehouse.json": b"mine", ".stonecrop/catalog/namespaces/db.json": b"also mine"}

pytestmark = [
    pytest.mark.nightly,
    pytest.mark.older_binary,
    pytest.mark.before_0_7,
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
    assert code(configure_tables, s3, "lake") == "NotImplemented"
    assert code(configure_inventory, s3, "lake", destination={"Format": "Parquet"}) == "NotImplemented"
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
    lake.create_table("db.a").write(f"data/{ORPHAN}", b"")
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


class OlderReplica:
    """A warehouse with one table, after one verified round to a site of the older release."""

    def __init__(self, here, there, gateway):
        self.here, self.there, self.gateway = here, there, gateway
        if "plain" in add_site(here.run, "tokyo", gateway.endpoint):
            pytest.skip("this release has no sites")
        self.source = new_lake(here, "a")
        self.bucket = self.source.bucket
        self.lake = Warehouse(there.server, self.bucket, vended=True)
        here.run("replicate", self.bucket, "tokyo")
        here.run("replicate", "status", self.bucket, "--wait", "3m")
        (self.snapshot,) = there.snapshots(self.bucket)
        self.pin = self.snapshot.partition("--at-")[2]

    def cut(self):
        """Lets the record of a commit arrive without its files."""
        self.here.run("replicate", "pause", self.bucket, "tokyo")
        self.source.load("db.a").append(2)
        cut_rounds(self.here, self.gateway, self.bucket)
        self.here.run("replicate", "resume", self.bucket, "tokyo")
        record = lambda side: side.s3.head_object(Bucket=self.bucket, Key=".stonecrop/catalog/tables/db/a.json")["ETag"]
        wait_until(lambda: record(self.here) == record(self.there))

    def replace_binary(self):
        self.there.server.binary = None
        self.there.server.restart()


@pytest.fixture
def replica(make_server):
    here, there = Side(make_server().start()), Side(make_server(binary=OLDER).start())
    with Gateway(there.server) as gateway:
        yield OlderReplica(here, there, gateway)


@pytest.mark.parametrize("is_cut", [False, True])
def test_an_older_replica_serves_its_last_verified_round_after_the_upgrade(replica, is_cut):
    if is_cut:
        replica.cut()
    replica.replace_binary()
    replica.there.run("admin", "upgrade", "finish")
    wait_until(lambda: replica.lake.request("GET", "namespaces").status == 200, what="the report of the verified round")
    assert rows(replica.lake) == {"a": [1]}
    replica.here.server.kill()
    replica.there.run("replicate", "promote", replica.bucket, "--yes", said="return to the last verified round")
    assert replica.lake.load("db.a").append(3).amounts() == [1, 3]


@pytest.mark.parametrize("is_finished", [False, True])
def test_a_promotion_keeps_a_round_that_was_verified_before_the_upgrade(replica, is_finished):
    run = replica.there.run
    replica.cut()
    replica.here.server.kill()
    replica.replace_binary()
    if is_finished:
        run("admin", "upgrade", "finish")
    run("replicate", "promote", replica.bucket, "--yes", said=replica.pin)
    run("admin", "upgrade", "finish")
    run("table", "restore", replica.bucket, "db.a", "--to", replica.pin, "--yes")
    assert rows(replica.lake) == {"a": [1]}

    replica.gateway.rule = lambda request: None
    replica.here.server.start()
    replica.here.run("replicate", replica.bucket, "tokyo", "--overwrite", "--yes")
    replica.here.wait(replica.bucket, "proven")
    assert rows(replica.lake) == {"a": [1, 2]} and replica.snapshot in replica.there.snapshots(replica.bucket)


def test_a_fork_keeps_the_tables_that_a_promotion_by_the_older_release_breaks(replica):
    run = replica.there.run
    replica.cut()
    replica.here.server.kill()
    run("replicate", "promote", replica.bucket, code=2, said=f"{replica.pin} may have complete tables")
    run("fork", replica.snapshot, "saved")
    run("replicate", "promote", replica.bucket, "--yes")
    replica.replace_binary()
    run("admin", "upgrade", "finish")
    assert rows(Warehouse(replica.there.server, "saved", vended=True)) == {"a": [1]}


def test_the_repair_of_a_replicated_table_is_refused_until_the_upgrade_is_finished(replica):
    run, bucket = replica.there.run, replica.bucket
    run("replicate", "promote", bucket, "--yes")
    replica.replace_binary()
    replica.there.s3.create_bucket(Bucket=f"{bucket}--at-whole")
    replica.there.s3.delete_object(Bucket=bucket, Key=key_of(replica.source.load("db.a").data_files()[0]))
    run("table", "restore", bucket, "db.a", "--to", "whole", "--yes", code=1, said="upgrade")
    run("admin", "upgrade", "finish")
    run("table", "restore", bucket, "db.a", "--to", "whole", "--yes")
    assert rows(replica.lake) == {"a": [1]}
