"""Merges of tables after random histories, and under `kill -9`. STONECROP_TEST_KILLS sets the number of nightly kills."""

import collections
import contextlib
import http.client
import itertools
import os
import random
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from stonecrop import wait_until
from test_sites import Side
from test_tables_merge import EXPIRING, fork_of, listing, maintain, merge, new_lake, pages, rename, rows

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


@pytest.mark.parametrize("rounds", [8, pytest.param(120, marks=[pytest.mark.nightly, pytest.mark.timeout(1200)])])
def test_random_histories_match_the_model(make_server, rounds):
    side, generator, numbers = Side(make_server().start()), random.Random(rounds), itertools.count()
    lake = new_lake(side)
    fork, base, source, target = fork_of(lake), {}, {}, {}
    for _ in range(rounds):
        for warehouse, tables in generator.choices([(fork, source), (lake, target)], [2, 1], k=4):
            change(generator, warehouse, tables, next(numbers))
        if generator.random() < 0.25:
            maintain(generator.choice([lake, fork]))
        winner = generator.choice([None, "source", "target"])
        expected, found = merged(base, source, target, winner), merge(fork, lake, **({"conflicts": winner} if winner else {}))
        assert ("conflict" in found.values()) == (expected is None)
        if expected is not None:
            base, target = dict(source), expected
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
