"""Stores that several releases have written, or that were killed midway, open whole and keep what their history is about.

scripts/compatibility/keep-histories records them, and describes each. A manifest has what the last release of the history answered.
"""

import contextlib
import datetime
import json
import pathlib
import shutil
import subprocess
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from support.disk_faults import plug, unplug
from support.errors import code
from support.full_metadata import MIB, leave_free
from support.identities import admin
from support.kept_description import differences
from support.kept_history import (
    ACCESS_TIME, BULK_COUNT, CHART_USERS, HISTORIES, History, bucket_contents, clock_at, contents, rights, versions,
)
from support.kept_sites import SHARDED_SIZE
from support.kept_store import addresses_held
from support.snapshots import keys, read
from support.stonecrop import binary, health, wait_until
from support.tables import rows
from support.warehouse import Warehouse

type Manifest = dict[str, Any]
type Unpack = Callable[[str], tuple[History, Manifest]]


@pytest.fixture
def unpack(tmp_path: pathlib.Path) -> Iterator[Unpack]:
    with contextlib.ExitStack() as stack:

        def unpack_history(name: str) -> tuple[History, Manifest]:
            store = History(tmp_path, name).unpack(HISTORIES / f"{name}.tar.xz")
            if len(store.nodes) > 1:
                stack.enter_context(addresses_held())
            stack.callback(store.kill)
            return store, json.loads((HISTORIES / f"{name}.json").read_text())

        yield unpack_history


def finish(store: History) -> None:
    store.admin("upgrade", "finish")
    status = store.admin("upgrade", "status")
    assert status["level"] == status["highest"]


def check_stopped(store: History) -> None:
    """Stops all servers, and runs `fsck` on each."""
    store.stop()
    for node in store.nodes:
        report = node.fsck()
        assert report.returncode == 0, report.stdout + report.stderr


def check_upgrade(store: History, manifest: Manifest) -> None:
    """The running store is whole at its old level, and after the upgrade and a garbage collection."""
    assert (store.level(), contents(store.home)) == (manifest["level"], manifest["contents"])
    finish(store)
    store.home.run("reclaim", "--all")
    assert contents(store.home) == manifest["contents"]


@pytest.mark.parametrize("name", ["chain", "rolled-back"])
def test_records_of_several_releases_keep_their_shared_data(name: str, unpack: Unpack) -> None:
    store, manifest = unpack(name)
    home = store.start().home
    check_upgrade(store, manifest)
    buckets = [bucket for bucket in manifest["contents"] if "--at-" not in bucket]
    for fork in (bucket for bucket in buckets if bucket.startswith("fork-")):
        origin = fork.replace("fork-", "of-")
        merged = home.objects(origin) | {"forked": home.objects(fork)["forked"]}
        home.run("merge", fork, origin, "--yes")
        assert home.objects(origin) == merged
    expected = contents(home)
    for bucket in (bucket for bucket in buckets if bucket.startswith("of-")):
        home.s3.delete_object(Bucket=bucket, Key="original", VersionId="null")
        del expected[bucket]["original null"]
    home.run("reclaim", "--all")
    assert contents(home.restart()) == expected
    check_stopped(store)


def test_interrupted_passes_of_an_upgrade_complete(unpack: Unpack) -> None:
    store, manifest = unpack("passes")
    home = store.start().home
    assert store.level() == manifest["level"]
    wait_until(lambda: code(home.s3.create_bucket, Bucket="of-first--at-gathered") is None, what="the write index")
    finish(store)
    # Only the snapshot references these writes afterwards, so their manifests must be in the write index.
    doomed = [{"Key": key, "VersionId": "null"} for key in keys(home.s3, "of-first")]
    assert "Errors" not in home.s3.delete_objects(Bucket="of-first", Delete={"Objects": doomed})
    home.run("reclaim", "--all")
    assert bucket_contents(home, "of-first--at-gathered") == manifest["contents"]["of-first"]
    states = lambda: [job["state"] for job in store.admin("jobs")["jobs"] if job["name"] == "handoff-index"]
    wait_until(lambda: states() == ["finished"], what="the handoff index")
    check_stopped(store)


@pytest.mark.parametrize("name", ["three-0.6", "three-0.7"])
def test_a_cluster_opens_without_its_lagging_node_and_returns_its_handoff_shards(name: str, unpack: Unpack) -> None:
    store, manifest = unpack(name)
    first, second, lagging = store.members
    for node in (first.spawn(), second.spawn()):
        node.wait_until_ready()
    assert contents(second) == manifest["contents"]
    assert "node 3 is not responding" in admin(first, "upgrade", "finish").stderr
    assert (store.level(), contents(lagging.start())) == (manifest["level"], manifest["contents"])
    finish(store)
    # `fsck` refuses the nodes of a cluster. Node 1 has both data shards of some stripes, until they have returned from its handoff disks.
    wait_until(lambda: admin(first, "safe-to-stop", "1").returncode == 0, what="the return of the handoff shards")
    first.stop()
    assert contents(lagging) == manifest["contents"]


def test_an_unfinished_upgrade_serves_reads_from_half_of_its_disks(unpack: Unpack) -> None:
    store, manifest = unpack("unfinished")
    home = store.home
    unplug(*home.disks[2:])
    home.spawn()
    wait_until(lambda: health(home.endpoint, "cluster/read") == 200, what="reads")
    assert contents(home) == manifest["contents"]
    assert admin(home, "upgrade", "finish").returncode != 0
    home.stop()
    plug(*home.disks[2:])
    check_upgrade(store.start(), manifest)
    check_stopped(store)


def test_an_unfinished_upgrade_serves_reads_from_full_disks(unpack: Unpack, mounted: Any) -> None:
    store, manifest = unpack("unfinished")
    full = mounted("full", disks=4, mount_options="size=192m")
    for index, disk in enumerate(store.home.disks):
        subprocess.run(["cp", "-a", "--sparse=always", f"{disk}/.", full.visible(index)], check=True)
    ballast = [leave_free(full, index, MIB) for index in range(4)]
    full.s3 = full.spawn().client()
    wait_until(lambda: health(full.endpoint, "cluster/read") == 200, what="reads")
    assert contents(full) == manifest["contents"]
    assert code(full.s3.put_object, Bucket="of-seven", Key="more", Body=b"more") == "XMinioStorageFull"
    for file in ballast:
        file.unlink()
    wait_until(lambda: admin(full, "upgrade", "finish").returncode == 0, what="the end of the upgrade")
    assert contents(full) == manifest["contents"]
    full.stop()
    report = subprocess.run(full.inside(binary(), "fsck", *full.disks), capture_output=True, text=True)
    assert report.returncode == 0, report.stdout


def settled_pool_sizes(store: History) -> dict[str, int]:
    """Runs the scan that assigns classes to old writes, and waits for the rewriter."""
    store.home.run("reclaim", "--all")
    store.home.run("admin", "class", "set", "STANDARD", "--wait")
    return store.pool_sizes()


def test_labelled_objects_stay_readable_and_in_place_below_level_8(unpack: Unpack) -> None:
    store, manifest = unpack("classes")
    assert settled_pool_sizes(store.start()) == manifest["pools"]
    check_upgrade(store, manifest)
    # A copy with the class STANDARD keeps its data there.
    assert settled_pool_sizes(store)["STANDARD"] >= 2 * SHARDED_SIZE
    assert contents(store.home) == manifest["contents"]
    store.remote.stop()
    assert all(read(store.home.s3, bucket, "STANDARD/GLACIER_IR") for bucket in ("labelled", "fork"))
    check_stopped(store)


def test_a_key_without_a_fingerprint_is_tested_against_its_objects(unpack: Unpack) -> None:
    store, manifest = unpack("keys")
    key_file = store.root / "keys.toml"
    right = key_file.rename(store.root / "right.toml")
    subprocess.run([binary(), "key", "create", "kept", "--key-file", key_file], check=True, capture_output=True)
    with pytest.raises(RuntimeError, match="unrecorded"):
        store.start()
    shutil.copy(right, key_file)
    check_upgrade(store.start(), manifest)
    check_stopped(store)


def test_the_plan_of_a_newer_chart_revives_nothing_that_was_revoked(unpack: Unpack) -> None:
    store, manifest = unpack("access")
    home, credentials = store.home, manifest["credentials"]
    # Release 0.7 let these sessions outlive their keys.
    granted = manifest["rights"] | {"session of keyless": "", "session of disabled": ""}

    def check_access(expected: dict[str, str]) -> None:
        assert rights(home, credentials) == expected
        assert code(home.s3.get_bucket_policy, Bucket="published") == "NoSuchBucketPolicy"
        assert differences(manifest["limits"], store.admin("limit", "list")) == []

    with clock_at(home, ACCESS_TIME + datetime.timedelta(minutes=20)):
        store.provision(CHART_USERS, dialect="minio")
        store.start()
        check_access(granted)
        finish(store)
        assert contents(home) == manifest["contents"]
        # The next plan also takes back what the plan of 0.7 has granted, from a session of 0.7 too.
        store.provision(CHART_USERS | {"writer": "readonly"}, dialect="minio")
        home.restart()
        check_access(granted | {"writer": "r", "session of writer": "r"})
        wait_until(lambda: "SlowDown" in [code(home.s3.put_object, Bucket="throttled", Key="empty") for _ in range(5)], what="the limit")
        check_stopped(store)


def test_interrupted_work_completes(unpack: Unpack) -> None:
    store, manifest = unpack("work")
    home = store.home.start()
    assert {bucket: bucket_contents(home, bucket) for bucket in manifest["contents"]} == manifest["contents"]
    store.remote.start()
    for site in store.nodes:
        site.run("admin", "upgrade", "finish")
    check_pair(store)
    check_merges(store)
    check_purges(store, manifest["purges"])
    check_backup(store, manifest)
    check_stopped(store)


def check_pair(store: History) -> None:
    """The return pass delivers the remote changes, and the failed pass its own. A lost base would bring back the deleted objects."""
    home, remote = store.home, store.remote
    wait_until(lambda: versions(home, "paired", "written at remote"), what="the return pass")
    remote.run("admin", "bucket", "quota", "paired", "--objects", "1000000")
    home.run("replicate", "status", "paired", "--wait", "5m")
    assert bucket_contents(home, "paired") == bucket_contents(remote, "paired")
    for site in store.nodes:
        names = [version["Key"] for version in versions(site, "paired")]
        assert names == [*(f"bulk/{number:04}" for number in range(BULK_COUNT)), "kept", "written at remote"]


def check_merges(store: History) -> None:
    """Both leases expire, and each merge copies its remaining keys."""
    home, expected = store.home, set()
    for fork in ("left", "right"):
        home.run("merge", fork, "merged", "--yes")
        expected |= set(keys(home.s3, fork))
        assert read(home.s3, "merged", f"{fork}/last") == read(home.s3, fork, f"{fork}/last")
    assert set(keys(home.s3, "merged")) == expected


def check_purges(store: History, folders: dict[str, str]) -> None:
    """Both purges end. The location that a client has chosen keeps the object that is not the table's."""
    home = store.home
    wait_until(lambda: not versions(home, "lake", ".stonecrop/catalog/purges/"), what="the end of the purges")
    assert versions(home, "lake", folders["generated"]) == []
    assert read(home.s3, "lake", f"{folders['chosen']}report.csv").startswith(b"node1 shared/report.csv")
    assert rows(Warehouse(home, "lake")) == {"kept": [1, 2]}


def check_backup(store: History, manifest: Manifest) -> None:
    """The repository verifies, restores its complete point, and accepts the run that was killed."""
    home, remote = store.home, store.remote
    assert "0 problems" in home.run("backup", "verify", "vault", "--read", "100%")
    remote.run("backup", "restore", "vault", "saved")
    assert bucket_contents(remote, "saved") == manifest["backup"]
    home.run("backup", "run", "vault", "saved")
    remote.run("backup", "restore", "vault", "saved", "--into", "newest")
    assert remote.objects("newest") == home.objects("saved")
