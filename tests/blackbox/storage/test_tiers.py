"""Storage classes at a remote tier. The tier is a second Stonecrop, or the MinIO that the variable MINIO names."""

import json
import re
import signal

import botocore.exceptions
import pytest

from support import old_store
from support.sites import Side
from support.stonecrop import ACCESS_KEY, SECRET_KEY, admin, body, wait_until
from support.tiers import Tiered
from support.two_sites import add_site

MIB = 1 << 20
CUSTOMER = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}


@pytest.fixture
def tiered(make_server, tmp_path):
    remote = old_store.start(tmp_path / "remote")
    try:
        yield Tiered(make_server(flags=["--lifecycle-day", "5", "--quarantine", "0"]).start(), remote, tmp_path)
    finally:
        remote.kill()


@pytest.mark.basic
def test_data_moves_to_the_tier_is_read_through_and_comes_back(tiered):
    large, text = body(17 * MIB + 3), b"readable text " * 10_000
    tiered.define()
    tiered.put("large", large)
    tiered.put("private-name", text)
    tiered.put("customer", text, **CUSTOMER)
    tiered.put("inline", b"small")
    tiered.settle(4)
    for key in tiered.remote_keys():
        assert key.startswith("prefix/") and "private-name" not in key
        assert b"readable" not in tiered.cold.get_object(Bucket="cold", Key=key)["Body"].read()

    tiered.server.restart()
    assert tiered.get("large", Range="bytes=1000-5000000") == large[1000:5000001]
    assert 5_000_000 < tiered.server.metrics()["stonecrop_tier_bytes_total"] < 6_000_000
    assert tiered.get("large", Range="bytes=16777000-16778000") == large[16777000:16778001]
    assert tiered.get("large") == large and tiered.get("customer", **CUSTOMER) == text
    assert tiered.s3.head_object(Bucket="data", Key="large")["StorageClass"] == "GLACIER_IR"
    tiered.s3.copy_object(Bucket="data", Key="copy", CopySource="data/private-name")
    tiered.s3.delete_object(Bucket="data", Key="private-name")
    tiered.settle(3)

    tiered.run("admin", "class", "remove", "GLACIER_IR", "--yes", "--wait")
    assert tiered.remote_keys() == []
    assert json.loads(tiered.run("admin", "class", "sweep", *tiered.tier(), "--json"))["objects"] == 0
    tiered.remote.kill()
    assert tiered.get("large") == large and tiered.get("copy") == text and tiered.get("customer", **CUSTOMER) == text


def test_an_unusable_tier_is_refused_with_the_cause(tiered):
    for options, said in [
        ({"secret": "not-the-secret"}, "SignatureDoesNotMatch"),
        ({"url": f"{tiered.remote.endpoint}/absent"}, "NoSuchBucket"),
        ({"url": f"{tiered.server.endpoint}/data"}, "cannot be its own tier"),
    ]:
        tiered.run("admin", "class", "set", "GLACIER_IR", *tiered.tier(**options), "--yes", code=1, said=said)
    assert [entry["name"] for entry in tiered.classes()["classes"]] == ["STANDARD"]
    assert tiered.remote_keys() == [] and tiered.s3.list_objects_v2(Bucket="data")["KeyCount"] == 0
    assert "not-the-secret" not in tiered.server.log()


@pytest.mark.parametrize("fault", ["killed", pytest.param("frozen", marks=pytest.mark.nightly)])
def test_a_tier_that_is_down_affects_only_its_own_objects(tiered, fault):
    data = body(MIB)
    tiered.define()
    tiered.put("cold", data)
    tiered.settle(1)
    if fault == "killed":
        tiered.remote.kill()
    else:
        tiered.remote.process.send_signal(signal.SIGSTOP)
    assert tiered.refusal("cold") == 503
    assert tiered.s3.head_object(Bucket="data", Key="cold")["ContentLength"] == MIB
    tiered.put("waiting", data)
    tiered.put("warm", data, "STANDARD")
    assert tiered.get("waiting") == tiered.get("warm") == data
    assert tiered.server.health("ready") == 200

    if fault == "killed":
        tiered.remote.start()
    else:
        tiered.remote.process.send_signal(signal.SIGCONT)
    assert tiered.get("cold") == data
    tiered.settle(2)


def test_a_restored_object_is_local_until_its_days_are_over(tiered):
    data = body(MIB)
    tiered.define("GLACIER")
    tiered.put("key", data, "GLACIER")
    tiered.settle(1)
    before = tiered.remote_keys()
    restore = tiered.s3.restore_object(Bucket="data", Key="key", RestoreRequest={"Days": 1000})
    assert restore["ResponseMetadata"]["HTTPStatusCode"] == 202
    tiered.settle(0)
    assert 'ongoing-request="false"' in tiered.s3.head_object(Bucket="data", Key="key")["Restore"]
    assert tiered.get("key") == data
    restore = tiered.s3.restore_object(Bucket="data", Key="key", RestoreRequest={"Days": 1})
    assert restore["ResponseMetadata"]["HTTPStatusCode"] == 200
    tiered.settle(1)
    assert tiered.remote_keys() != before and tiered.get("key") == data


def test_two_classes_share_a_url_and_one_moves_to_another_tier(tiered):
    for name in ("GLACIER_IR", "DEEP_ARCHIVE"):
        tiered.define(name)
        tiered.put(name, body(MIB, name), name)
    tiered.settle(2)
    tiered.define("DEEP_ARCHIVE", f"{tiered.remote.endpoint}/cold/other")
    assert [key.split("/")[0] for key in tiered.remote_keys()] == ["other", "prefix"]
    assert all(tiered.get(name) == body(MIB, name) for name in ("GLACIER_IR", "DEEP_ARCHIVE"))


def test_an_object_that_the_tier_has_lost_is_reported(tiered):
    tiered.define()
    tiered.put("lost", body(MIB))
    tiered.settle(1)
    tiered.cold.delete_object(Bucket="cold", Key=tiered.remote_keys()[0])
    tiered.put("kept", body(MIB))
    tiered.settle(1)
    assert tiered.refusal("lost") == 503 and tiered.get("kept") == body(MIB)
    with pytest.raises(botocore.exceptions.ClientError, match="data at its remote tier is missing"):
        tiered.get("lost")
    wait_until(tiered.warns_of_missing_data, what="the audit")
    assert tiered.run("admin", "heal", "lost", code=1).split() == ["data/lost"]
    tiered.run("admin", "class", "remove", "GLACIER_IR", "--yes", "--wait", code=1, said="lost")


def test_the_warning_ends_when_the_missing_object_is_copied_back(tiered):
    tiered.define()
    tiered.put("key", body(MIB))
    tiered.settle(1)
    [key] = tiered.remote_keys()
    saved = tiered.cold.get_object(Bucket="cold", Key=key)["Body"].read()
    tiered.lose_all()
    assert tiered.refusal("key") == 503
    wait_until(tiered.warns_of_missing_data, what="the audit")
    tiered.cold.put_object(Bucket="cold", Key=key, Body=saved)
    tiered.run("admin", "heal", "lost")
    wait_until(lambda: not tiered.warns_of_missing_data(), seconds=20, what="the audit after the return")


def test_a_backup_repairs_missing_data_but_not_while_the_tier_refuses_access(tiered):
    run, vault, data = tiered.run, ("vault", "--key-file", "vault.key"), body(MIB)
    tiered.define()
    tiered.put("key", data, ServerSideEncryption="AES256")
    tiered.settle(1)
    run("snapshot", "create", "data", "--name", "one")
    run("backup", "init", *vault)
    run("backup", "run", *vault, "data")
    tiered.lose_all()
    assert run("admin", "heal", "lost", code=1).split() == ["data/key"]
    wait_until(tiered.warns_of_missing_data, what="the audit")
    restore = ("backup", "restore", *vault, "data", "--without-identities")
    assert "proven" in run(*restore)
    assert tiered.get("key") == tiered.s3.get_object(Bucket="data--at-one", Key="key")["Body"].read() == data
    wait_until(lambda: not tiered.warns_of_missing_data(), what="the audit after the repair")

    tiered.change_remote_secret("second-secret")
    assert "proven" not in run(*restore, code=1, said="its tier")
    assert run("admin", "heal", "lost", code=1, said=f"the tier {tiered.url} is unavailable") == ""


def test_replication_repairs_missing_data_and_does_not_prove_a_replica_whose_tier_is_down(tiered, make_server):
    source, data = Side(make_server().start()), body(MIB)
    tiered.define()
    add_site(source.run, "far", tiered.server.endpoint)
    source.s3.create_bucket(Bucket="data")
    source.s3.put_object(Bucket="data", Key="key", Body=data, StorageClass="GLACIER_IR")
    source.run("replicate", "data", "far")
    tiered.settle(1)
    keys = tiered.remote_keys()
    tiered.lose_all()
    wait_until(lambda: tiered.remote_keys() == keys, what="the repair")
    assert "proven" in source.run("replicate", "status", "data", "--wait", "120s")
    assert tiered.get("key") == data

    tiered.remote.kill()
    status = source.run.start("replicate", "status", "data").communicate()[0]
    assert b"proven" not in status and b"its tier" in status


def test_new_credentials_reach_open_and_closed_pools(tiered):
    tiered.define()
    tiered.put("key", body(MIB))
    tiered.settle(1)
    for step, secret in [("amend", "second-secret"), ("reopen", "third-secret")]:
        tiered.change_remote_secret(secret)
        assert tiered.refusal("key") == 503
        if step == "reopen":
            tiered.run("admin", "class", "remove", "GLACIER_IR", "--yes")
        tiered.run("admin", "class", "set", "GLACIER_IR", *tiered.tier(secret=secret), "--yes", "--wait")
        assert tiered.get("key") == body(MIB)


def test_the_credentials_are_sealed_and_outlive_the_root_secret_and_the_master_key(tiered, tmp_path):
    tiered.define()
    tiered.put("key", body(MIB))
    tiered.settle(1)
    assert [(row["bucket"], row["versions"]) for row in tiered.run.json("key", "usage", "master")] == [(tiered.url, 1)]
    tiered.run("admin", "rotate-master-key", "new.key")
    tiered.run("admin", "rotate-root-secret", "new.secret")
    tiered.server.stop()
    files = [path for path in tiered.server.root.rglob("*") if path.is_file()]
    assert not [path for path in files if SECRET_KEY.encode() in path.read_bytes()]
    tiered.server.environment["STONECROP_SECRET_KEY"] = (tmp_path / "new.secret").read_text().strip()
    assert tiered.server.start().client().get_object(Bucket="data", Key="key")["Body"].read() == body(MIB)


def test_a_bucket_that_was_restored_to_before_a_transition_shows_restored_objects(tiered):
    tiered.define()
    tiered.put("key", body(MIB), "STANDARD")
    tiered.run("snapshot", "create", "data", "--name", "warm")
    rule = {"Status": "Enabled", "Filter": {}, "Transitions": [{"Days": 0, "StorageClass": "GLACIER_IR"}]}
    tiered.s3.put_bucket_lifecycle_configuration(Bucket="data", LifecycleConfiguration={"Rules": [rule]})
    tiered.settle(1)
    tiered.run("restore", "data", "--to", "warm", "--yes")
    tiered.s3.restore_object(Bucket="data", Key="key", RestoreRequest={"Days": 1000})
    tiered.settle(0)
    head = tiered.s3.head_object(Bucket="data", Key="key")
    assert head["StorageClass"] == "GLACIER_IR" and 'ongoing-request="false"' in head.get("Restore", "")
    [listed] = tiered.s3.list_objects_v2(Bucket="data", OptionalObjectAttributes=["RestoreStatus"])["Contents"]
    assert listed["RestoreStatus"]["IsRestoreInProgress"] is False


def test_an_expiry_rule_is_refused_and_the_versions_of_deleted_data_are_freed(tiered):
    tiered.cold.put_bucket_versioning(Bucket="cold", VersioningConfiguration={"Status": "Enabled"})
    rule = {"ID": "tidy", "Status": "Enabled", "Filter": {"Prefix": "prefix/"}, "Expiration": {"Days": 30}}
    tiered.cold.put_bucket_lifecycle_configuration(Bucket="cold", LifecycleConfiguration={"Rules": [rule]})
    tiered.run("admin", "class", "set", "GLACIER_IR", *tiered.tier(), code=1, said='"tidy" expires')
    tiered.define(url=f"{tiered.remote.endpoint}/cold/other")
    tiered.put("key", body(MIB))
    tiered.settle(1)
    tiered.cold.put_bucket_versioning(Bucket="cold", VersioningConfiguration={"Status": "Suspended"})
    tiered.s3.delete_object(Bucket="data", Key="key")
    wait_until(lambda: not {"Versions", "DeleteMarkers"} & tiered.cold.list_object_versions(Bucket="cold").keys(), what="the deletion")


def test_a_transition_that_precedes_a_lock_is_reported(tiered):
    def is_noted():
        return b"data to GLACIER_IR" in admin(tiered.server.admin_port, "info").stdout

    tiered.define()
    rule = {"Status": "Enabled", "Filter": {}, "Transitions": [{"Days": 30, "StorageClass": "GLACIER_IR"}]}
    tiered.s3.put_bucket_lifecycle_configuration(Bucket="data", LifecycleConfiguration={"Rules": [rule]})
    tiered.s3.put_bucket_versioning(Bucket="data", VersioningConfiguration={"Status": "Enabled"})
    assert not is_noted()
    said = "also moves locked data to GLACIER_IR"
    tiered.run("retention", "set", "s3://data", "governance", "1d", "--enable-lock", said=said)
    wait_until(is_noted, what="the note")
    tiered.run("snapshot", "create", "data", "--lock", "1h", "--yes", said=said)
    tiered.s3.delete_bucket_lifecycle(Bucket="data")
    assert not is_noted()


def test_the_advice_for_a_locked_bucket_ends_its_warning(tiered):
    def lock(**rule):
        tiered.cold.put_object_lock_configuration(Bucket="worm", ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", **rule})
        return tiered.run("admin", "class", "set", "GLACIER_IR", *tiered.tier(f"{tiered.remote.endpoint}/worm"), "--yes")

    tiered.cold.create_bucket(Bucket="worm", ObjectLockEnabledForBucket=True)
    assert "default retention, remove it" in lock(Rule={"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}})
    assert "Warning" not in lock()


def test_the_named_commands_complete_a_copy_of_a_tier(tiered, make_server):
    tiered.define()
    for key in "ab":
        tiered.put(key, body(MIB, key))
    tiered.settle(2)
    other, [first, _] = make_server(disks=1).start(), tiered.remote_keys()
    other.client().create_bucket(Bucket="cold")
    other.client().put_object(Bucket="cold", Key=first, Body=tiered.cold.get_object(Bucket="cold", Key=first)["Body"].read())
    tiered.remote.kill()
    leaving = tiered.run("admin", "class", "set", "GLACIER_IR", *tiered.tier(f"{other.endpoint}/cold/prefix"), "--yes")
    tiered.remote.start()
    returning = tiered.run("admin", "class", "set", "GLACIER_IR", *tiered.tier(), "--dry-run")
    commands, repeated = (re.findall(r"`stonecrop ((?:alias|sync) [^`]+)`", text) for text in (leaving, returning))
    assert len(commands) == 3 and commands == repeated
    for command in commands:
        tiered.run(*command.split(), standard_input=f"{ACCESS_KEY}\n{SECRET_KEY}\n".encode())
    tiered.define()
    other.kill()
    assert all(tiered.get(key) == body(MIB, key) for key in "ab")
