"""A backup omits and drops nothing silently, and a restore revives no removed user."""

import json

import pytest
from botocore.exceptions import ClientError

from support.backups import ONLY_THE_NEWEST, flip, packs, save, user_with_vault
from support.errors import code
from support.identities import Identity, allow
from support.old_store import MIB
from support.snapshots import contents, write
from support.stonecrop import ACCESS_KEY, SECRET_KEY, admin, body
from support.stored_keys import accepts
from support.two_sites import commands


@pytest.mark.parametrize("place", ["s3://ops/vault", "s3://ops"])
def test_the_bucket_of_the_repository_is_saved_without_the_repository(make_server, tmp_path, place):
    server = make_server().start()
    s3, run = server.client(), user_with_vault(server, tmp_path, place)
    assert run.json("backup", "run", place, "--all")[0]["buckets"] == {}
    assert s3.list_buckets(Prefix="ops--at-")["Buckets"] == []

    objects = {"db/dump.sql": body(100_000), "vault/notes.txt": b"beside the repository"}
    write(s3, "ops", objects)
    assert "omitted the repository's own files in ops/" in run("backup", "run", place, "--all")
    # The same cluster under another address.
    run("alias", "set", "same", server.endpoint.replace("127.0.0.1", "localhost"), ACCESS_KEY, SECRET_KEY)
    [named] = run.json("backup", "run", place.replace("s3://", "same/"), "ops")
    assert named["buckets"]["ops"]["versions"] == 2 and named["added"] < 10_000
    run("backup", "restore", place, "ops", "--at", "2", "--into", "ops-back")
    assert contents(s3, "ops-back") == objects


def test_a_full_run_reuses_no_file_of_an_interrupted_run(new, tmp_path):
    run, bucket = user_with_vault(new, tmp_path), "docs"
    run("mb", "s3://docs")
    write(new.client(), bucket, {"large": body(MIB)})
    save(run, bucket)
    (run.folder / "vault/points/0000000001").unlink()
    flip(packs(run)[-1])
    save(run, bucket, "--full")
    assert run.json("backup", "verify", "vault", "--read", "100%")[0]["read"] == MIB


def test_a_full_run_keeps_the_backup_of_a_version_that_cannot_be_read(make_server, tmp_path):
    keys, tool = tmp_path / "keys.toml", commands(tmp_path / "operator", "http://127.0.0.1:1")
    tool("key", "create", "kept", "--key-file", str(keys))
    without_lost = keys.read_text()
    tool("key", "create", "lost", "--key-file", str(keys))
    server = make_server(flags=["--key-file", str(keys)]).start()
    s3, run = server.client(), user_with_vault(server, tmp_path)
    s3.create_bucket(Bucket="docs")
    sealed = {"Bucket": "docs", "ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "lost"}
    s3.put_object(**sealed, Key="saved", Body=body(50_000))
    write(s3, "docs", {"plain": b"readable"})
    save(run, "docs")
    s3.put_object(**sealed, Key="unsaved", Body=b"written after the backup")
    keys.write_text(without_lost)
    server.restart()

    older, complete = packs(run), server.client().list_buckets(Prefix="docs--at-")["Buckets"]
    errors = [line["error"] for line in run.json("backup", "run", "vault", "docs", "--full", code=1) if "error" in line]
    assert [error.split(": ")[:2] for error in errors] == [
        ["docs/saved", "cannot be read, so its previous backup is kept"],
        ["docs/unsaved", "cannot be read, so it is missing from this restore point"],
    ]
    # The cluster dates the last complete backup by this snapshot.
    assert server.client().list_buckets(Prefix="docs--at-")["Buckets"] == complete != []
    for path in [*older, run.folder / "vault/points/0000000001"]:
        path.unlink()
    run("backup", "prune", "vault", ONLY_THE_NEWEST)
    run("backup", "restore", "vault", "docs", "--into", "docs-back", code=1, said="could not read all data")
    assert contents(server.client(), "docs-back") == {"plain": b"readable", "saved": body(50_000)}


def test_a_restore_revives_a_removed_user_only_on_request(make_server, tmp_path):
    server = make_server().start()
    root, run = Identity(server, ACCESS_KEY, SECRET_KEY), user_with_vault(server, tmp_path)
    ann = root.user("ann", allow("s3:*"))
    root.s3.create_bucket(Bucket="docs")
    write(root.s3, "docs", {"key": b"saved"})
    save(run, "--all", "--with-secrets")
    root.iam.delete_access_key(UserName="ann", AccessKeyId=ann.access_key)
    for name in root.iam.list_user_policies(UserName="ann")["PolicyNames"]:
        root.iam.delete_user_policy(UserName="ann", PolicyName=name)
    root.iam.delete_user(UserName="ann")
    run("rb", "--with-objects", "--yes", "s3://docs")

    run("backup", "restore", "vault", code=1, said="on purpose: user ann.")
    assert root.s3.list_buckets()["Buckets"] == []
    run("backup", "restore", "vault", "--without-identities")
    assert contents(root.s3, "docs") == {"key": b"saved"}
    assert code(ann.s3.list_objects_v2, Bucket="docs") == "InvalidAccessKeyId"
    run("backup", "restore", "vault", "--with-identities")
    assert contents(ann.s3, "docs") == {"key": b"saved"}
    save(run, "docs")
    run("backup", "restore", "vault", "--at", "2", "--with-identities", code=1, said="contains no identities")


def test_an_account_from_a_backup_without_secrets_gets_a_new_root_key(make_server, tmp_path):
    def as_root_of_lab(server, action):
        keys = json.loads(admin(server.admin_port, "account", action, "lab", "--json").stdout)
        return Identity(server, keys["access_key"], keys["secret_key"])

    lost, new = make_server().start(), make_server().start()
    lab = as_root_of_lab(lost, "create")
    lab.s3.create_bucket(Bucket="results")
    lab.s3.put_object(Bucket="results", Key="key", Body=b"saved")
    run = user_with_vault(lost, tmp_path)
    save(run, "--all", "--without-secrets")
    run("backup", "restore", "vault", "--endpoint", new.endpoint)
    assert contents(as_root_of_lab(new, "create-key").s3, "results") == {"key": b"saved"}
    assert admin(new.admin_port, "account", "create-key", "missing").returncode == 1


def test_plans_keep_their_history_in_a_restored_store(make_server, tmp_path):
    def plan(name, user, *keys, **others):
        entries = [{"access_key": key, "secret_key": f"secret-of-{key}"} for key in keys]
        (tmp_path / name).write_text(json.dumps({"users": [{"name": user, "keys": entries}], **others}))
        return str(tmp_path / name)

    def apply(server, *arguments):
        admin(server.admin_port, "apply", *arguments).check_returncode()

    limits = {"buckets": ["docs"], "limits": [{"bucket": "docs", "read_requests": 500}]}
    lost = make_server(flags=["--provision", plan("start.json", "ann", "KEPTKEY000000000", "LEAKEDKEY0000000", "DROPPEDKEY", **limits)]).start()
    site = {"name": "site", "access": "download", "tags": {"team": "web"}}
    apply(lost, plan("web.json", "bob", "LISTEDKEY", "PRUNEDKEY", buckets=[site]))
    Identity(lost, ACCESS_KEY, SECRET_KEY).iam.delete_access_key(UserName="ann", AccessKeyId="LEAKEDKEY0000000")
    run = user_with_vault(lost, tmp_path)
    save(run, "--all")
    lost.kill()

    new = make_server().start()
    new.client().create_bucket(Bucket="shifts-the-ids-of-restored-buckets")
    run("backup", "restore", "vault", "--endpoint", new.endpoint)
    new.stop()
    new.flags = ["--provision", plan("start.json", "ann", "KEPTKEY000000000", "LEAKEDKEY0000000", **limits)]
    new.start()
    apply(new, plan("web.json", "bob", "LISTEDKEY", buckets=[{"name": "site", "tags": site["tags"]}]), "--prune")
    pytest.raises(ClientError, new.client().get_bucket_policy, Bucket="site").match("NoSuchBucketPolicy")
    apply(new, plan("web.json", "bob", "LISTEDKEY", buckets=["site"]), "--prune")
    pytest.raises(ClientError, new.client().get_bucket_tagging, Bucket="site").match("NoSuchTagSet")
    iam = Identity(new, ACCESS_KEY, SECRET_KEY).iam
    keys = [key["AccessKeyId"] for user in ("ann", "bob") for key in iam.list_access_keys(UserName=user)["AccessKeyMetadata"]]
    assert keys == ["KEPTKEY000000000", "LISTEDKEY"]
    assert b"500" in admin(new.admin_port, "limit", "list").stdout


def test_an_applied_plan_revives_no_revoked_key_in_a_restored_store(make_server, tmp_path):
    file, lost, new = tmp_path / "web.json", make_server().start(), make_server().start()
    keys = "KEPTKEY000000000", "LEAKEDKEY0000000"

    def apply(server, secret):
        entries = [{"access_key": key, "secret_key": secret} for key in keys]
        file.write_text(json.dumps({"users": [{"name": "bob", "policies": ["AmazonS3FullAccess"], "keys": entries}]}))
        return admin(server.admin_port, "apply", str(file)).returncode, [accepts(server, key, secret) for key in keys]

    assert apply(lost, "a-listed-secret") == (0, [True, True])
    Identity(lost, ACCESS_KEY, SECRET_KEY).iam.delete_access_key(UserName="bob", AccessKeyId="LEAKEDKEY0000000")
    run = user_with_vault(lost, tmp_path)
    save(run, "--all")
    run("backup", "restore", "vault", "--endpoint", new.endpoint)
    for _ in range(2):
        assert apply(new, "a-listed-secret") == (1, [True, False])
    assert apply(new, "another-secret") == (0, [True, True])
