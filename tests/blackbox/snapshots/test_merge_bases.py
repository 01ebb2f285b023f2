"""Merges among several forks use a common ancestor or are refused. An undo takes the snapshot of its own keys."""

import hashlib
import random
from datetime import UTC, datetime, timedelta

import pytest

from support.commands import Commands
from support.kept_store import RELEASES, KeptStore
from support.replicas import sites as sites
from support.snapshots import ask, call, contents, snapshot_names, write
from support.stonecrop import wait_until

pytestmark = [pytest.mark.first_answer, pytest.mark.one_process]


def delete_undo_snapshots(server, s3, *buckets):
    for bucket in buckets:
        for name in snapshot_names(server, bucket):
            if name.startswith("before-"):
                s3.delete_bucket(Bucket=f"{bucket}--at-{name}")


@pytest.mark.basic
def test_a_fork_of_a_fork_is_merged_with_its_parent_and_with_the_origin(run, s3, bucket):
    staging, dev = f"{bucket}-staging", f"{bucket}-dev"
    write(s3, bucket, {"config": b"0"})
    run("fork", bucket, staging)
    write(s3, staging, {"customer": b"1", "inherited": b"1", "config": None})
    run("fork", staging, dev)
    write(s3, dev, {"customer": None, "config": b"0"})
    for source, target in [(staging, dev), (dev, bucket), (staging, bucket)]:
        run("merge", source, target)
        assert contents(s3, target) == {"config": b"0", "inherited": b"1"}


def test_merges_in_both_directions_revive_nothing_and_keep_few_snapshots(server, run, s3, bucket):
    left, right = f"{bucket}-left", f"{bucket}-right"
    run("fork", bucket, left)
    run("fork", bucket, right)
    for _ in range(5):
        write(s3, left, {"customer": b"1"})
        run("merge", left, right)
        assert contents(s3, right) == {"customer": b"1"}
        write(s3, left, {"customer": None})
        run("merge", right, left)
        assert contents(s3, left) == {}
        delete_undo_snapshots(server, s3, left, right)
    assert max(len(snapshot_names(server, side)) for side in (left, right)) <= 3


def test_deleted_buckets_come_back_with_their_merge_bases(run, s3, bucket):
    fork = f"{bucket}-fork"
    run("fork", bucket, fork)
    write(s3, fork, {"customer": b"1", "scratch": b"1"})
    run("merge", fork, bucket)
    write(s3, bucket, {"customer": None})
    write(s3, fork, {"scratch": None, "work": b"1"})
    for name in bucket, fork:
        run("snapshot", "create", name, "--name", "last")
        run("rb", f"s3://{name}", "--with-objects", "--yes")
        run("fork", name, name, "--deleted", said="stonecrop key usage")
    run("merge", fork, bucket)
    assert contents(s3, bucket) == {"work": b"1"}


def test_a_base_outlives_its_snapshot_in_a_fork_and_a_lost_one_refuses_the_merge(run, s3, bucket):
    staging, dev = f"{bucket}-staging", f"{bucket}-dev"
    run("snapshot", "create", bucket, "--name", "start")
    run("fork", bucket, staging, "--at", "start")
    s3.delete_bucket(Bucket=f"{bucket}--at-start")
    write(s3, staging, {"inherited": b"1"})
    run("fork", staging, dev)
    write(s3, dev, {"own": b"1"})
    assert "2 added" in run("merge", dev, bucket, "--dry-run")
    run("rb", f"s3://{staging}", "--with-objects", "--yes")
    assert "2 added" in run("merge", dev, bucket, "--dry-run")
    [deleted] = s3.list_buckets(Prefix=f"deleted_{staging}_")["Buckets"]
    s3.delete_bucket(Bucket=f"{deleted['Name']}--at-forked")
    assert not s3.list_buckets(Prefix=f"deleted_{staging}_")["Buckets"]
    run("merge", dev, bucket, "--conflicts", "source", code=1, said="no merge base")
    assert contents(s3, bucket) == {}


def test_a_base_stays_while_a_fork_of_the_target_uses_it(server, run, s3, bucket):
    fork, copy = f"{bucket}-fork", f"{bucket}-copy"
    run("fork", bucket, fork)
    write(s3, fork, {"key": b"1"})
    run("merge", fork, bucket)
    run("fork", bucket, copy)
    write(s3, fork, {"key": None})
    run("merge", fork, bucket)
    delete_undo_snapshots(server, s3, bucket)
    run("merge", fork, bucket)
    run("merge", fork, copy)
    assert contents(s3, copy) == {}
    s3.delete_bucket(Bucket=f"{fork}--at-{snapshot_names(server, fork)[-1]}")
    run("merge", fork, copy, said="a merge base was deleted")


def test_a_fork_is_merged_into_its_parent_after_a_shared_branch_is_deleted(run, s3, bucket):
    first, second = f"{bucket}-first", f"{bucket}-second"
    for fork in first, second:
        run("fork", bucket, fork)
        write(s3, fork, {fork: b"1"})
    for target in second, bucket:
        run("merge", first, target)
    run("rb", f"s3://{first}", "--with-objects", "--yes")
    run("merge", second, bucket)
    assert contents(s3, bucket) == {first: b"1", second: b"1"}


def test_the_base_of_a_deleted_fork_expires_only_when_no_merge_needs_it(make_server, tmp_path):
    own = make_server(flags=["--lifecycle-day", "1"]).start()
    run, s3 = Commands(tmp_path, own.endpoint), own.client()
    s3.create_bucket(Bucket="photos")
    run("fork", "photos", "staging")
    run("fork", "staging", "dev")
    s3.delete_bucket(Bucket="staging")
    [deleted] = s3.list_buckets(Prefix="deleted_staging_")["Buckets"]
    expire = lambda: ask(own, "POST", deleted["Name"], "expiry", {"name": "forked", "seconds": 1})
    tomorrow = (datetime.now(UTC) + timedelta(days=1)).isoformat()
    expire()
    wait_until(lambda: tomorrow < ask(own, "GET", deleted["Name"], "snapshots")["snapshots"][0]["expires"], 60)
    write(s3, "dev", {"key": b"1"})
    run("merge", "dev", "photos")
    expire()
    wait_until(lambda: not s3.list_buckets(Prefix="deleted_staging_")["Buckets"], 60)


@pytest.fixture
def earlier_forks(tmp_path):
    """A store of commit d981cd6f in which `merged-fork` and `unmerged-fork` have added `customer` to their parents' `config`.

    `merged` has merged its fork and deleted `customer`. Release 0.6 has then restored its `config`, bypassing the journal.
    """
    store = KeptStore(tmp_path, "one").unpack(RELEASES / "forks.tar.xz")
    try:
        [node] = store.start().nodes
        yield Commands(tmp_path, node.endpoint), node.client()
    finally:
        store.kill()


def test_an_unknown_base_of_an_earlier_fork_revives_nothing(earlier_forks):
    run, s3 = earlier_forks
    run("merge", "merged-fork", "merged", code=1, said="a merge base was deleted")
    assert contents(s3, "merged") == {"config": b"0"}


def test_new_forks_of_an_earlier_fork_are_merged_into_its_parent(earlier_forks):
    run, s3 = earlier_forks
    run("fork", "unmerged-fork", "staging")
    run("fork", "staging", "dev")
    write(s3, "dev", {"config": b"1"})
    run("merge", "dev", "unmerged")
    assert contents(s3, "unmerged") == {"config": b"1", "customer": b"1"}
    write(s3, "unmerged", {"customer": None})
    run("merge", "unmerged-fork", "unmerged")
    assert contents(s3, "unmerged") == {"config": b"1"}


def test_an_undo_takes_the_last_restore_of_its_own_keys(run, s3, bucket):
    write(s3, bucket, {"d/a": b"old", "e/a": b"old"})
    run("snapshot", "create", bucket, "--name", "monday")
    write(s3, bucket, new := {"d/a": b"new", "e/a": b"new", "f/a": b"new"})
    advice = [run("restore", f"{bucket}/{folder}", "--to", "monday", "--yes").split("stonecrop ")[-1] for folder in ("d/", "e/")]
    run("restore", f"{bucket}/f/", "--undo", "--yes", code=1, said="a restore or a merge of f/")
    for keys in "e/", "d/a":
        run("restore", f"{bucket}/{keys}", "--undo", "--yes")
    assert contents(s3, bucket) == new
    run("restore", bucket, "--to", "monday", "--yes")
    run("restore", f"{bucket}/e/", "--undo", "--yes")
    run(*advice[0].split(), "--yes")
    assert contents(s3, bucket) == {"d/a": b"new", "e/a": b"new"}


def test_a_restore_that_a_replica_refuses_leaves_no_undo_snapshot(sites):
    here, there = sites
    bucket = here.bucket({"key": b"1"})
    here.run("replicate", bucket, "tokyo")
    here.wait(bucket)
    there.run("fork", bucket, "fork")
    write(there.s3, "fork", {"key": b"fork"})
    there.run("snapshot", "create", bucket, "--name", "monday")
    write(here.s3, bucket, {"key": b"2"})
    wait_until(lambda: contents(there.s3, bucket) == {"key": b"2"})
    for query in ["restore=&to=monday", "restore=&to=monday&key=key", "merge=&from=fork&conflicts=source"]:
        for mode in "dry-run=", "undo=refused":
            assert b"read-only replica" in call(there.server, "POST", f"{bucket}?stonecrop-{query}&{mode}")[1]
    assert "refused" not in snapshot_names(there.server, bucket) and snapshot_names(there.server, "fork") == ["forked"]


def test_a_dry_run_counts_the_versions_that_a_restore_removes(run, s3, bucket):
    write(s3, bucket, {"null": b"old"})
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    run("snapshot", "create", bucket, "--name", "monday")
    write(s3, bucket, {"key": b"1"})
    write(s3, bucket, {"key": None})
    assert "0 deleted, 2 versions removed" in run("restore", bucket, "--to", "monday", "--dry-run")
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Suspended"})
    write(s3, bucket, {"null": b"new"})
    assert run.json("restore", bucket, "--to", "monday", "--dry-run")[-1]["removedVersions"] == {"count": 3, "exact": True}


KEYS = ["a/1", "a/2", "a0", "b/1", "b/1x", "b/2"]
SCOPES = [{}, {}, {}, {"prefix": "a/"}, {"prefix": "b/"}, {"key": "b/1"}]


class History:
    """Forks, merges, restores, deletes and recovers relatives.

    The model of a state maps each key to its body and to the set of all versions that it contains. A version is an
    index into `versions`, which has the state of a bucket at each snapshot, fork and merge.
    """

    def __init__(self, server, s3, bucket, seed):
        self.server, self.s3, self.dice, self.origin, self.count = server, s3, random.Random(seed), bucket, 0
        objects = {key: self.dice.choice([None, b"0"]) for key in KEYS}
        write(s3, bucket, objects)
        self.targets = {bucket: {key: (it, frozenset()) for key, it in objects.items()}}
        self.versions, self.own, self.snapshots = [], {bucket: set()}, {bucket: {}}
        for _ in range(2):
            self.fork(bucket, self.record(bucket))

    def record(self, bucket):
        """Returns the present state of `bucket` as a new version. A bucket contains all its own versions."""
        self.own[bucket].add(len(self.versions))
        self.versions.append({key: (body, seen | self.own[bucket]) for key, (body, seen) in self.targets[bucket].items()})
        return self.versions[-1]

    def fork(self, source, state):
        name = f"{self.origin}-{self.name()}"
        assert call(self.server, "POST", f"{source}?stonecrop-fork=&to={name}")[0] == 204
        self.targets[name], self.own[name], self.snapshots[name] = dict(state), set(), {}

    def snapshot(self, bucket):
        self.snapshots[bucket][name := self.name()] = self.record(bucket)
        ask(self.server, "POST", bucket, "snapshots", {"name": name})
        return name

    def recover(self, bucket):
        name = self.snapshot(bucket)
        assert call(self.server, "POST", f"{bucket}?stonecrop-remove=")[0] == 204
        [deleted] = self.s3.list_buckets(Prefix=f"deleted_{bucket}_")["Buckets"]
        del self.targets[bucket]
        self.fork(f"{deleted['Name']}--at-{name}", self.snapshots[bucket][name])

    def name(self):
        self.count += 1
        return f"s{self.count}"

    def write(self):
        bucket, key = self.dice.choice(list(self.targets)), self.dice.choice(KEYS)
        content = self.dice.choice([None, None, b"0", b"1", b"2"])
        write(self.s3, bucket, {key: content})
        self.targets[bucket][key] = (content, self.targets[bucket][key][1])

    def step(self):
        target, scope, choice = self.dice.choice(list(self.targets)), self.dice.choice(SCOPES), self.dice.random()
        for _ in range(3):
            self.write()
        name = self.dice.choice([*self.snapshots[target], None])
        if choice < 0.1 and len(self.targets) < 5:
            return self.fork(f"{target}--at-{name}", self.snapshots[target][name]) if name else self.fork(target, self.record(target))
        if choice < 0.15:
            return self.snapshot(target)
        if choice < 0.18 and target != self.origin:
            return self.recover(target)
        if choice < 0.3 and name:
            undo = self.run(target, scope, {"to": name})
        else:
            source = self.dice.choice([it for it in self.targets if it not in (target, self.origin)])
            undo = self.run(target, scope, {"from": source, "conflicts": self.dice.choice([None, "source", "target"])})
        if undo and self.dice.random() < 0.2:
            self.run(target, scope, {"to": undo})

    def run(self, target, scope, parameters):
        """Repeats a restore or a merge until an attempt is complete. Returns the snapshot that undoes all attempts."""
        undos = []
        while not self.attempt(target, scope, parameters, undos):
            self.write()
        listed = {it["Key"]: it["ETag"].strip('"') for it in self.s3.list_objects_v2(Bucket=target).get("Contents", [])}
        assert listed == {key: hashlib.md5(it).hexdigest() for key, (it, _) in self.targets[target].items() if it}
        if undos:
            assert {*undos, ask(self.server, "GET", target, "snapshots")["undo"]} == {undos[0]}
        return undos[0] if undos else None

    def attempt(self, target, scope, parameters, undos):
        source, model, after = self.record(parameters["from"]) if "from" in parameters else None, self.targets[target], None
        parameters = parameters | scope | {"undo": self.name(), "max-keys": None if "key" in scope else self.dice.choice([None, 1, 2])}
        saved, is_complete = None, True
        while True:
            page = ask(self.server, "POST", target, "restore" if "to" in parameters else "merge", parameters | {"after": after})
            assert "warning" not in page
            if "undo" in page:
                undos.append(page["undo"])
                if page["undo"] not in self.snapshots[target]:
                    self.snapshots[target][page["undo"]] = self.record(target)
            keys = [key for key in KEYS if key.startswith(scope.get("prefix", "")) and key == scope.get("key", key)]
            keys = [key for key in keys if (after or "") < key <= (page["next"] or key)]
            before = dict(model)
            if "to" in parameters:
                model.update({key: self.snapshots[target][parameters["to"]][key] for key in keys})
            else:
                expected = {key: self.merge(target, key, source[key], parameters["conflicts"]) for key in keys}
            # An object that the attempt's undo snapshot lacks is not replaced (decision 0019, rule 2).
            skipped = [key for key in keys if saved and before[key][0] not in (None, saved[key][0], model[key][0])]
            model.update({key: before[key] for key in skipped})
            assert [it["key"] for it in page["changes"] if it["outcome"] == "skipped"] == skipped
            if "from" in parameters:
                expected |= dict.fromkeys(skipped, "skipped")
                assert [(it["key"], it["outcome"]) for it in page["changes"]] == [it for it in expected.items() if it[1]]
            after, is_complete = page["next"], is_complete and not skipped
            if after is None or self.dice.random() < 0.2:
                return after is None and is_complete
            if not saved and any(it["name"] == parameters["undo"] for it in ask(self.server, "GET", target, "snapshots")["snapshots"]):
                saved = before
            if self.dice.random() < 0.3:
                self.write()

    def merge(self, target, key, source, rule):
        """Merges one key in the model, and returns the outcome if the server lists one."""
        model = self.targets[target]
        (ours, seen), (theirs, brought) = model[key], source
        shared, bases = brought & (seen | self.own[target]), set()
        while shared:
            body, contained = self.versions[max(shared)][key]
            bases.add(body)
            shared -= contained
        outcome = None
        if theirs != ours and bases != {theirs}:
            outcome = "applied" if bases == {ours} else {None: "conflict", "source": "applied", "target": "kept"}[rule]
        if outcome != "conflict":
            model[key] = (theirs if outcome == "applied" else ours, seen | brought)
        return outcome


@pytest.mark.parametrize("seed", [0, *[pytest.param(seed, marks=pytest.mark.nightly) for seed in range(1, 20)]])
def test_random_merges_and_restores_follow_the_model(server, s3, bucket, seed):
    if seed % 2:
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    history = History(server, s3, bucket, seed)
    for _ in range(80):
        history.step()
