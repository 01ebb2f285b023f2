"""Merges and restores of tables after random histories, and under `kill -9`. STONECROP_TEST_KILLS sets the nightly kills."""

import collections
import contextlib
import http.client
import itertools
import os
import random
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.sites import Side
from support.stonecrop import wait_until
from support.tables import EXPIRING, fork_of, listing, maintain, merge, new_lake, outcomes, pages, rename, rows
from support.warehouse import key_of

KILLS = int(os.environ.get("STONECROP_TEST_KILLS", "20"))


def change(generator, lake, tables, number):
    """Changes a warehouse, and its model `tables`, which maps each location to a name and a row."""
    name, other = generator.sample("abcd", 2)
    locations = {name: location for location, (name, _) in tables.items()}
    kind = generator.choice(["commit", "rename", "drop"])
    if name in locations and kind == "drop":
        lake.drop(f"db.{name}", purge=generator.random() < 0.5)
        del tables[locations[name]]
    elif name in locations and kind == "rename" and other not in locations:
        rename(lake, f"db.{name}", f"db.{other}")
        tables[locations[name]] = other, tables[locations[name]][1]
    else:
        table = lake.load(f"db.{name}") if name in locations else lake.create_table(f"db.{name}", properties=EXPIRING)
        tables[table.commit(table.stage(number, replace=True)).location] = name, number


def merged(base, source, target, winner):
    """Returns the model after a merge, or None for an unresolved conflict."""
    groups, result = [], dict(target)
    for location in {location for location, _ in source.items() ^ target.items()}:
        group = {location} | {side[location][0] for side in (source, target) if location in side}
        groups = [other for other in groups if not other & group] + [group.union(*(other for other in groups if other & group))]
    for group in groups:
        theirs, ours = (any(side.get(member) != base.get(member) for member in group) for side in (source, target))
        if theirs and ours and not winner:
            return None
        if theirs and (not ours or winner == "source"):
            result |= {member: source.get(member) for member in group}
    return {location: table for location, table in result.items() if table}


def keys_of(side, bucket):
    found = side.s3.get_paginator("list_objects_v2").paginate(Bucket=bucket, Prefix="tables/").search("Contents[].Key")
    return set(found) - {None}


def unclaimed_files(side, bucket, tables):
    """Returns the files outside the locations of `tables`, without markers."""
    claimed = tuple(f"{key_of(location)}/" for location in tables)
    return {key for key in keys_of(side, bucket) if not key.startswith(claimed) and not key.endswith("/.dropped")}


@pytest.mark.parametrize("rounds", [6, pytest.param(60, marks=[pytest.mark.nightly, pytest.mark.timeout(1200)])])
def test_random_restores_do_what_their_dry_runs_list_and_leave_no_file_unguarded(make_server, rounds):
    side, generator, numbers = Side(make_server().start()), random.Random(rounds), itertools.count()
    lake, tables, snapshots = new_lake(side), {}, {}
    folder_of = lambda key: "/".join(key.split("/")[:2]) + "/"
    for number in range(rounds):
        for name in f"a{number}", f"b{number}":
            side.s3.create_bucket(Bucket=f"{lake.bucket}--at-{name}")
            snapshots[name] = dict(tables)
            for _ in range(4):
                change(generator, lake, tables, next(numbers))
        name = generator.choice(list(snapshots))
        source, wanted, before = f"{lake.bucket}--at-{name}", snapshots[name], keys_of(side, lake.bucket)
        # A default location starts with the first name of its table.
        renamed = {f"{key_of(location)}/" for location, (table, _) in wanted.items() if f"tables/{table}-" not in location}
        guarded = renamed | {folder_of(key) for key in keys_of(side, source) if key.endswith("/.dropped")}
        query, responses = {"to": name, "prefix": "", "max-keys": generator.choice([3, 7, 1000])}, []
        planned = outcomes(pages(lake, "restore", query | {"dry-run": ""}))
        for page in pages(lake, "restore", query):
            responses.append(page)
            keys = keys_of(side, lake.bucket)
            for key in keys:
                marker, claim = f"{folder_of(key)}.dropped", f".stonecrop/catalog/locations/{folder_of(key)}"
                if marker not in keys and (marker in before or key not in before and folder_of(key) in guarded):
                    assert listing(side, lake, claim), key
        tables = dict(wanted)
        assert outcomes(responses) == planned and rows(lake) == {table: [row] for table, row in tables.values()}
        assert unclaimed_files(side, lake.bucket, tables) == unclaimed_files(side, source, tables)


@pytest.mark.parametrize("rounds", [8, pytest.param(120, marks=[pytest.mark.nightly, pytest.mark.timeout(1200)])])
def test_random_histories_match_the_model(make_server, rounds):
    side, generator, numbers = Side(make_server().start()), random.Random(rounds), itertools.count()
    lake = new_lake(side)
    fork, base, source, target, known = fork_of(lake), {}, {}, {}, set()
    for _ in range(rounds):
        for warehouse, tables in generator.choices([(fork, source), (lake, target)], [2, 1], k=4):
            change(generator, warehouse, tables, next(numbers))
        if generator.random() < 0.25:
            maintain(generator.choice([lake, fork]))
        winner = generator.choice([None, "source", "target"])
        query = {"conflicts": winner} if winner else {}
        planned = merge(fork, lake, **query, **{"dry-run": ""})
        expected, found = merged(base, source, target, winner), merge(fork, lake, **query)
        assert ("conflict" in found.values()) == (expected is None)
        if expected is not None:
            base, target = dict(source), expected
            added, known = unclaimed_files(side, fork.bucket, source | target) - known, keys_of(side, fork.bucket)
            assert found == planned and added <= keys_of(side, lake.bucket)
        assert rows(lake) == {name: [row] for name, row in target.values()}
        wait_until(lambda: not listing(side, lake, ".stonecrop/catalog/purges/"))


def changed_fork(side):
    """Returns a warehouse and its fork, which has changed, created, renamed and purged tables."""
    lake = new_lake(side, "a", "b", "c")
    fork = fork_of(lake)
    fork.load("db.a").append(2)
    rename(fork, "db.b", "db.d")
    fork.drop("db.c", purge=True)
    fork.create_table("db.e").append(3)
    return lake, fork


def test_a_merge_that_is_abandoned_after_each_request_shows_all_tables_or_none(make_server):
    side = Side(make_server().start())
    lake, fork = changed_fork(side)
    before, after, seen = rows(lake), rows(fork), []
    for number in range(3):
        next(pages(lake, "merge", {"from": fork.bucket, "max-keys": 3}))
        if number:
            side.server.kill()
            side.server.start()
        seen.append(rows(lake))
    assert seen == [before, before, after] and merge(fork, lake) == {}
    wait_until(lambda: not listing(side, lake, "tables/c-"), 60)
    side.run("restore", lake.bucket, "--undo", "--yes")
    assert rows(lake) == before


@pytest.mark.nightly
@pytest.mark.timeout(300 + 30 * KILLS)
def test_a_killed_merge_shows_all_tables_or_none_and_is_finished_by_its_repetition(make_server):
    side, generator, states = Side(make_server(disks=6).start()), random.Random(1), collections.Counter()
    pairs, delay = [changed_fork(side) for _ in range(KILLS)], 0.1
    for lake, fork in pairs:
        before, after, keys = rows(lake), rows(fork), listing(side, lake)
        with ThreadPoolExecutor(1) as pool, contextlib.suppress(OSError, http.client.HTTPException):
            running = pool.submit(merge, fork, lake, **{"max-keys": generator.choice([4, 1000])})
            time.sleep(delay)
            side.server.kill()
            running.result()
        side.server.start()
        assert (found := rows(lake)) in (before, after)
        # The kills converge on the command that sets the records.
        delay *= 0.7 if found == after else 1.3
        state = "all tables" if found == after else "nothing" if listing(side, lake) == keys else "only files"
        states[state, "cut" if running.exception() else "complete"] += 1
    print(f"{KILLS} kills: {dict(states)}")
    # Each repetition waits for the lease of the killed merge.
    with ThreadPoolExecutor(20) as pool:
        list(pool.map(lambda pair: merge(pair[1], pair[0]), pairs))
    assert all(rows(lake) == rows(fork) and merge(fork, lake) == {} for lake, fork in pairs)
    side.server.stop()
    assert side.server.fsck().returncode == 0
