"""Small objects in bundles: conversion, garbage collection, lost disks, replicas, backups and clusters."""

import concurrent.futures
import json
import re

import pytest

from support.classes import Operator
from support.errors import code
from support.full_metadata import start_cluster
from support.replicas import COMPLIANCE, is_readable, linked, lose_disks, with_vault
from support.sites import Side
from support.snapshots import contents
from support.stonecrop import body, wait_until
from support.two_sites import observe

WIDTH = 256
SIZE = 1000


def fill(s3, bucket, numbers, **arguments):
    objects = {f"object-{number:04}": body(SIZE, number) for number in numbers}
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda key: s3.put_object(Bucket=bucket, Key=key, Body=objects[key], **arguments), objects))
    return objects


def delete(s3, bucket, objects, keys):
    assert "Errors" not in s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key} for key in keys]})
    return {key: content for key, content in objects.items() if key not in keys}


def named(text):
    return set(re.findall(r"object-\d{4}", text))


def totals(operator):
    """The packed, the waiting and the dead bytes, in objects of `SIZE` bytes."""
    found = operator.overview()["small_objects"]
    return found and [found[f"{state}_bytes"] // SIZE for state in ("packed", "waiting", "dead")]


@pytest.mark.basic
def test_older_objects_are_converted_and_deleted_ones_are_reclaimed(make_server):
    server = make_server(disks=6).start()
    s3, operator = server.client(), Operator(server)
    s3.create_bucket(Bucket="small")
    objects = fill(s3, "small", range(WIDTH + 4))
    digest = operator("digest", "small")
    wait_until(lambda: "mirror holds 253.9 KiB of 260 small objects" in operator("admin", "info"), what="the count")
    assert "admin bundle" not in operator("admin", "info") and "has 0 bytes" not in operator("admin", "info")
    assert not operator.overview()["small_objects"]["bundling"]

    assert "253.9 KiB of 260 small objects" in operator("admin", "bundle")
    assert totals(operator) == [WIDTH, 4, 0] and operator("digest", "small") == digest
    assert "small objects have 250.0 KiB in bundles" in operator("admin", "info")
    assert json.loads(operator("admin", "bundle", "--json"))["converted"] == {"objects": 0, "bytes": 0}

    objects = delete(s3, "small", objects, sorted(objects)[:2])
    assert "(objects and parts: 2)" in operator("reclaim") and totals(operator) == [WIDTH - 2, 4, 2]
    assert "bundles rewritten without their deleted objects: 1" in operator("reclaim", "--all")
    assert totals(operator) == [WIDTH - 2, 4, 0] and server.metrics()["stonecrop_members_retired_total"] == 2
    server.kill()
    assert contents(server.start().client(), "small") == objects
    server.stop()
    assert server.fsck().returncode == 0


def test_a_store_without_parity_refuses_to_bundle(make_server):
    operator = Operator(make_server().start())
    operator("admin", "bundle", code=1, said="at least 2 data shards and 1 parity shard")
    assert totals(operator) is None


def test_a_restore_repairs_the_locked_members_of_a_lost_bundle(make_server):
    side = with_vault(Side(make_server(disks=6).start()))
    operator = Operator(side.server)
    operator("admin", "bundle")
    side.s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    objects = fill(side.s3, "locked", range(WIDTH // 2), **COMPLIANCE)
    objects |= fill(side.s3, "locked", range(WIDTH // 2, WIDTH), ServerSideEncryption="AES256", **COMPLIANCE)
    wait_until(lambda: totals(operator)[1] == 0, what="the packing")
    side.s3.create_bucket(Bucket="locked--at-before")
    side.run("backup", "run", "vault", "locked")
    lose_disks(side.server)
    assert not is_readable(side, "locked")
    assert "repaired" in side.run("backup", "restore", "vault", "locked")
    assert contents(side.s3, "locked") == objects == contents(side.s3, "locked--at-before")
    wait_until(lambda: operator.overview()["unreadable"] is None, what="a new bundle")
    assert contents(side.s3, "locked") == objects


def test_a_backup_keeps_and_restores_a_lost_member_that_was_renamed(make_server):
    side = with_vault(Side(make_server(disks=6).start()))
    operator, bucket = Operator(side.server), side.bucket()
    objects = fill(side.s3, bucket, range(WIDTH))
    side.run("backup", "run", "vault", bucket)
    operator("admin", "bundle")
    lose_disks(side.server)
    lost = next(key for key in objects if code(lambda key=key: side.s3.get_object(Bucket=bucket, Key=key)))
    side.s3.rename_object(Bucket=bucket, Key="renamed", RenameSource=f"{bucket}/{lost}")
    objects["renamed"] = objects.pop(lost)
    side.run("backup", "run", "vault", bucket, code=1, said="its previous backup is kept")
    side.run("backup", "restore", "vault", bucket, code=1, said="could not read all data")
    assert contents(side.s3, bucket) == objects


def test_only_the_unreadable_members_of_a_compressed_bundle_are_listed_as_lost(make_server):
    server = make_server(disks=6).start()
    s3, operator = server.client(), Operator(server)
    operator("admin", "class", "set", "STANDARD", "--compress", "--yes", "--wait")
    operator("admin", "bundle")
    s3.create_bucket(Bucket="small")
    keys = [f"object-{number:04}" for number in range(WIDTH)]
    for number, key in enumerate(keys):
        s3.put_object(Bucket="small", Key=key, Body=body(500, number) * 8)
    wait_until(lambda: totals(operator)[1] == 0, what="the packing")
    lose_disks(server)
    wait_until(lambda: operator.overview()["unreadable"], what="the loss")
    lost = {key for key in keys if code(lambda key=key: s3.get_object(Bucket="small", Key=key))}
    wait_until(lambda: named(operator("admin", "heal", "lost", code=1)) == lost, what="the list of lost objects")
    server.stop()
    assert named(server.fsck().stdout) <= lost


def test_a_restore_does_not_replace_readable_bodies_by_their_lost_conversions(make_server):
    side = Side(make_server(disks=6).start())
    operator, bucket = Operator(side.server), side.bucket()
    objects = fill(side.s3, bucket, range(WIDTH))
    side.run("snapshot", "create", bucket, "--name", "unconverted")
    operator("admin", "bundle")
    side.run("snapshot", "create", bucket, "--name", "converted")
    side.run("restore", bucket, "--to", "unconverted", "--yes")
    lose_disks(side.server)
    side.run("restore", bucket, "--to", "converted", "--yes", code=1, said="would add unreadable objects")
    assert contents(side.s3, bucket) == objects


def test_the_snapshots_of_converted_forks_are_counted_once(make_server):
    side = Side(make_server(disks=6).start())
    operator, bucket = Operator(side.server), side.bucket()
    fill(side.s3, bucket, range(10))
    for number in range(3):
        side.run("fork", bucket, f"fork-{number}")
    operator("admin", "bundle")
    # Four buckets have their own copies. The snapshots of the forks share a fifth.
    wait_until(lambda: operator.overview()["capacity"]["used"] == 5 * 10 * SIZE, what="the used capacity")


def test_a_conversion_at_either_site_leaves_a_replica_equal(make_server):
    here, there = linked(make_server, {"disks": 4}, disks=4)
    bucket = here.bucket({})
    fill(here.s3, bucket, range(20))
    here.run("replicate", bucket, "tokyo")
    here.wait(bucket)
    for side in (here, there):
        assert "of 20 small objects" in Operator(side.server)("admin", "bundle")
    fill(here.s3, bucket, range(15, 25))
    here.wait(bucket)
    assert observe(there.s3, bucket) == observe(here.s3, bucket)
    assert totals(Operator(there.server)) == [0, 30, 0]


def test_a_cluster_bundles_by_itself_and_serves_members_without_a_node(mounted):
    nodes = start_cluster(mounted, 3)
    operator, s3 = Operator(nodes[1]), nodes[1].client()
    wait_until(lambda: totals(operator) == [0, 0, 0], what="the beginning of bundling")
    s3.create_bucket(Bucket="small")
    objects = fill(s3, "small", range(WIDTH))
    wait_until(lambda: totals(operator) == [WIDTH, 0, 0], what="the packing")
    objects = delete(s3, "small", objects, sorted(objects)[::2])
    operator("reclaim")
    wait_until(lambda: totals(operator) == [WIDTH // 2, 0, 0], what="the rewriting")

    nodes[2].kill()
    assert contents(s3, "small") == objects
    objects = delete(s3, "small", objects, sorted(objects)[:1])
    operator("reclaim", "--all", code=1, said="bundles cannot be rewritten now")
    assert contents(s3, "small") == objects
