"""Restores and merges with lost shards, replaced keys, denials and concurrent merges; deleting pinned snapshots."""

import random
import threading
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from support.commands import Commands
from support.console_pages import Visitor
from support.encryption import FakeVault
from support.errors import code
from support.identities import Identity, allow, deny
from support.replicas import KMS, RecreatingHandler, lose_disks, without_metadata
from support.snapshots import ask, call, contents, forbid, snapshot_names, write
from support.stonecrop import ACCESS_KEY, SECRET_KEY, body

pytestmark = [pytest.mark.first_answer, pytest.mark.one_process]


class PausingHandler(RecreatingHandler):
    """Holds back the first decryption after `server.pauses` was set, until `server.resume` is set."""

    def do_POST(self):
        if self.server.pauses and "/decrypt/" in self.path:
            self.server.pauses = False
            self.server.paused.set()
            self.server.resume.wait()
        super().do_POST()


@pytest.fixture
def with_vault(make_server, tmp_path):
    """A server with the bucket `docs`, and its Vault."""
    with FakeVault() as vault:
        vault.RequestHandlerClass, vault.key = PausingHandler, "testkey-1"
        vault.pauses, vault.paused, vault.resume = False, threading.Event(), threading.Event()
        (tmp_path / "token").write_text("s.right")
        flags = ["--kms-vault-address", f"http://127.0.0.1:{vault.server_port}", "--kms-vault-token-file", tmp_path / "token"]
        own = make_server(flags=flags).start()
        own.client().create_bucket(Bucket="docs")
        yield own, vault
        vault.resume.set()


def test_lost_shards_replace_no_readable_object(make_server, tmp_path):
    own = make_server(disks=6).start()
    s3, run = own.client(), Commands(tmp_path, own.endpoint)
    s3.create_bucket(Bucket="docs")
    write(s3, "docs", {"d/large": body(100_000), "noted": b"old", "small": b"old"})
    s3.put_object_annotation(Bucket="docs", Key="noted", AnnotationName="note", AnnotationPayload=body(20_000).hex())
    run("snapshot", "create", "docs", "--name", "monday")
    write(s3, "docs", dict.fromkeys(["d/large", "noted", "small"], b"new"))
    run("fork", "docs", "staging")
    write(s3, "staging", {"d/large": body(100_000, 1)})
    before = contents(s3, "docs")

    lose_disks(own, without_metadata(own)[:2])
    run("restore", "docs", "--to", "monday", "--dry-run")
    lose_disks(own)
    s3 = own.client()
    for words in [("merge", "staging", "docs"), *[("restore", place, "--to", "monday", "--yes") for place in ("docs", "docs/d/")]]:
        run(*words, code=1, said="would add unreadable objects, such as d/large")
    run("restore", "docs/noted", "--to", "monday", "--yes", code=1, said="such as noted")
    assert call(own, "POST", "docs?stonecrop-restore=&to=monday&undo=unchecked")[0] == 409
    assert contents(s3, "docs") == before
    run("restore", "docs/small", "--to", "monday", "--yes")
    assert contents(s3, "docs") == before | {"small": b"old"}
    run("restore", "docs", "--to", "monday", "--yes", "--allow-unreadable")
    assert s3.head_object(Bucket="docs", Key="d/large")["ContentLength"] == 100_000


def test_a_key_that_was_created_again_is_noticed(with_vault, tmp_path):
    own, vault = with_vault
    s3, run = own.client(), Commands(tmp_path, own.endpoint)
    write(s3, "docs", {"b": b"lost key"}, **KMS)
    assert contents(s3, "docs") == {"b": b"lost key"}
    vault.key = "testkey-2"
    write(s3, "docs", {"a": b"new key", "c": b"new key"}, **KMS)
    run("snapshot", "create", "docs", "--name", "monday")
    write(s3, "docs", dict.fromkeys("abc", b"plain"))
    assert [(row["versions"], row["unreadable"]) for row in run.json("key", "usage")] == [(3, 1)]
    run("restore", "docs", "--to", "monday", "--yes", code=1, said="such as b.")
    run("restore", "docs/c", "--to", "monday", "--yes")
    assert contents(s3, "docs") == {"a": b"plain", "b": b"plain", "c": b"new key"}


def pause_merge(own, vault, pool):
    """Starts a merge that has planned to copy `key`, and waits for the Vault."""
    assert call(own, "POST", "docs?stonecrop-fork=&to=staging")[0] == 204
    write(own.client(), "staging", {"key": b"1"}, **KMS)
    vault.pauses = True
    merge = pool.submit(ask, own, "POST", "docs", "merge", {"from": "staging", "undo": "first"})
    assert vault.paused.wait(60)
    return merge


def test_a_merge_waits_for_the_page_of_a_concurrent_one(with_vault):
    own, vault = with_vault
    with ThreadPoolExecutor() as pool:
        first = pause_merge(own, vault, pool)
        write(own.client(), "staging", {"key": None, "other": b"2"})
        second = pool.submit(ask, own, "POST", "docs", "merge", {"from": "staging", "undo": "second"})
        wait([second], timeout=0.5)
        vault.resume.set()
        changes = [[(it["change"], it["key"]) for it in merge.result()["changes"]] for merge in (first, second)]
    assert changes == [[("added", "key")], [("deleted", "key"), ("added", "other")]]
    assert contents(own.client(), "docs") == {"other": b"2"}


@pytest.mark.nightly
def test_a_slow_merge_from_a_deleted_fork_keeps_its_lease(with_vault):
    own, vault = with_vault
    s3 = own.client()
    assert call(own, "POST", "docs?stonecrop-fork=&to=staging")[0] == 204
    ask(own, "POST", "docs", "merge", {"from": "staging", "undo": "first"})
    write(s3, "staging", {"key": b"1"}, **KMS)
    s3.create_bucket(Bucket="staging--at-last")
    assert call(own, "POST", "staging?stonecrop-remove=")[0] == 204
    [deleted] = s3.list_buckets(Prefix="deleted_staging_")["Buckets"]
    vault.pauses = True
    with ThreadPoolExecutor() as pool:
        merge = pool.submit(ask, own, "POST", "docs", "merge", {"from": f"{deleted['Name']}--at-last", "undo": "second"})
        assert vault.paused.wait(60)
        wait([merge], timeout=3)  # longer than the period of renewals
        vault.resume.set()
        merge.result()
    assert contents(s3, "docs") == {"key": b"1"}


@pytest.mark.nightly
def test_the_lease_of_a_killed_merge_expires(with_vault):
    own, vault = with_vault
    with ThreadPoolExecutor() as pool:
        pause_merge(own, vault, pool)
        own.kill()
    ask(own.start(), "POST", "docs", "merge", {"from": "staging", "undo": "second"})
    assert contents(own.client(), "docs") == {"key": b"1"}


@pytest.mark.parametrize("seed", [0, *[pytest.param(seed, marks=pytest.mark.nightly) for seed in range(1, 10)]])
def test_concurrent_merges_of_a_changing_fork_converge_without_conflicts(server, s3, bucket, seed):
    fork = f"{bucket}-fork"
    assert call(server, "POST", f"{bucket}?stonecrop-fork=&to={fork}")[0] == 204

    def merge(parameters):
        page = {"next": ""}
        while page["next"] is not None:
            page = ask(server, "POST", bucket, "merge", {"from": fork, "after": page["next"] or None} | parameters)
            assert {change["outcome"] for change in page["changes"]} <= {"applied"}

    def work(worker):
        dice = random.Random(seed * 10 + worker)
        for number in range(8):
            write(s3, fork, {dice.choice(["a/1", "a/2", "b/1", "b/2"]): dice.choice([None, b"1", b"2"]) for _ in range(3)})
            merge({"undo": f"u{worker}-{number}", "prefix": dice.choice([None, None, "a/"]), "max-keys": dice.choice([None, 1])})

    with ThreadPoolExecutor() as pool:
        list(pool.map(work, range(3)))
    merge({"undo": "last"})
    assert contents(s3, bucket) == contents(s3, fork)


@pytest.mark.parametrize("is_in_bucket_policy", [False, True])
def test_a_deny_of_all_of_s3_covers_our_own_actions(server, s3, bucket, is_in_bucket_policy):
    s3.create_bucket(Bucket=f"{bucket}--at-kept")
    denials = [] if is_in_bucket_policy else [deny("s3:*", f"arn:aws:s3:::{bucket}")]
    user = Identity(server, ACCESS_KEY, SECRET_KEY).user(f"{bucket}-user", allow("*"), *denials)
    if is_in_bucket_policy:
        forbid(s3, bucket, "s3:*", "")
    for query in ["snapshots=", "lock=&name=kept&seconds=1", "expiry=&name=kept&seconds=1", "schedule=&rules=off", "receive=", "version="]:
        assert call(server, "POST", f"{bucket}?stonecrop-{query}", (user.access_key, user.secret_key))[0] == 403, query
    assert code(user.s3.create_bucket, Bucket=f"{bucket}--at-new") == "AccessDenied"
    assert code(user.s3.delete_bucket, Bucket=f"{bucket}--at-kept") == "AccessDenied"
    s3.delete_bucket_policy(Bucket=bucket)
    assert snapshot_names(server, bucket) == ["kept"]


def test_a_restore_disables_no_lifecycle_rule_that_a_deny_protects(server, s3, bucket, tmp_path):
    run, rule = Commands(tmp_path, server.endpoint), {"ID": "old", "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 3000}}
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})
    write(s3, bucket, {"key": b"old"})
    run("snapshot", "create", bucket, "--name", "good")
    forbid(s3, bucket, "s3:PutLifecycleConfiguration", "")
    for flags in [], ["--keep-lifecycle"]:
        write(s3, bucket, {"key": b"new"})
        assert run.json("restore", bucket, "--to", "good", "--yes", *flags)[0]["atomic"] == bool(flags)
        assert contents(s3, bucket) == {"key": b"old"}
        assert s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"][0]["Status"] == "Enabled"


def test_the_console_and_the_log_warn_of_deleting_a_pinned_snapshot(make_server, tmp_path):
    own = make_server().start()
    s3, run = own.client(), Commands(tmp_path, own.endpoint)
    s3.create_bucket(Bucket="docs")
    run.environment["STONECROP_BACKUP_KEY_FILE"] = "vault.key"
    run("backup", "init", "vault")
    for _ in range(2):
        run("backup", "run", "vault", "docs")
    [pinned], visitor = snapshot_names(own, "docs"), Visitor(own).log_in()
    s3.create_bucket(Bucket="docs--at-manual")
    for name in "manual", pinned:
        page = f"changes?bucket=docs&snapshot={name}"
        for address, action in [(page, "delete"), (page, "expiry"), (f"settings?bucket=docs--at-{name}", "delete")]:
            answer = visitor.ask("POST", address, do=action, period="9")
            assert answer.status == (303 if (name, action) == ("manual", "expiry") else 428)
            assert (b"This snapshot is pinned by a replication or backup" in answer.data) == (name == pinned)
        assert "pinned by replication or backup was" not in own.log()
        assert visitor.ask("POST", page, do="delete", confirmed="yes").status == 303
    assert snapshot_names(own, "docs") == [] and "pinned by replication or backup was deleted" in own.log()
