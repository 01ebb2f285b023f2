"""An import recognizes its source, and a repeated one undoes no change in the target."""

import pytest

from support.gateway import Gateway, refusal
from support.migration import imported, run, start, versions
from support.old_store import seen
from support.warehouse import Warehouse


def test_a_running_silo_is_imported_like_minio(old, new, old_bucket):
    def as_silo(request):
        status, headers, body = request.forward()
        return status, headers | {"server": "Silo"}, body

    with Gateway(old) as source:
        source.rule = as_silo
        start(new, "import", source.endpoint, "--bucket", old_bucket).communicate()
        assert any("/minio/admin/" in seen.path for seen in source.seen)


def test_an_exact_import_keeps_a_setting_that_was_first_made_in_the_target(old, new, old_bucket):
    old.client().put_object(Bucket=old_bucket, Key="key")
    imported(new, old, "--bucket", old_bucket)
    for server, days in ((new, 3650), (old, 1)):
        rule = {"ID": "expiry", "Status": "Enabled", "Filter": {"Prefix": ""}, "Expiration": {"Days": days}}
        server.client().put_bucket_lifecycle_configuration(Bucket=old_bucket, LifecycleConfiguration={"Rules": [rule]})
    for flags, code, days in (([], 1, 3650), (["--allow-changed-target"], 0, 1)):
        imported(new, old, "--bucket", old_bucket, "--exact", *flags, code=code)
        assert new.client().get_bucket_lifecycle_configuration(Bucket=old_bucket)["Rules"][0]["Expiration"] == {"Days": days}


@pytest.mark.parametrize("change", ["write", "tags", "hold"])
def test_an_import_after_an_interrupted_one_undoes_no_write_of_a_client(old, new, change):
    name = {"Bucket": f"interrupted-{change}", "Key": "key"}
    words = ["import", f"{old.endpoint}/{name['Bucket']}", "--exact", "--verify"]
    old.client().create_bucket(Bucket=name["Bucket"], ObjectLockEnabledForBucket=True)
    old.client().put_object(**name)
    with Gateway(new) as target:
        target.rule = lambda it: refusal(400, "Cut") if "step=end" in it.path else None
        run(new, *words, "--endpoint", target.endpoint)
    if change == "write":
        new.client().put_object(**name, Body=b"own")
    elif change == "tags":
        new.client().put_object_tagging(**name, Tagging={"TagSet": [{"Key": "case", "Value": "7"}]})
    else:
        new.client().put_object_legal_hold(**name, LegalHold={"Status": "ON"})
    before = seen(new.client(), name["Bucket"], "key")
    assert "--allow-changed-target" in run(new, *words, code=1)
    assert seen(new.client(), name["Bucket"], "key") == before


def test_a_running_import_stops_when_a_client_writes(old, new, old_bucket):
    name = {"Bucket": old_bucket, "Key": "key"}
    old.client().put_object(**name)

    def switch(request):
        if request.command == "PUT" and request.path.endswith("/key"):
            new.client().put_object(**name)
            new.client().delete_object(**name)

    with Gateway(new) as target:
        target.rule = switch
        assert "--allow-changed-target" in run(new, "import", f"{old.endpoint}/{old_bucket}", "--endpoint", target.endpoint, code=1)
    assert not versions(new.client(), old_bucket)


def test_the_consent_to_one_import_does_not_expose_the_writes_of_clients_to_the_next(old, new, old_bucket):
    words = ["import", f"{old.endpoint}/{old_bucket}"]
    run(new, *words)
    new.client().put_object(Bucket=old_bucket, Key="own")
    old.client().put_object(Bucket=old_bucket, Key="late")
    run(new, *words, "--allow-changed-target", code=1)
    assert "--allow-changed-target" in run(new, *words, "--exact", code=1)
    assert set(versions(new.client(), old_bucket)) == {"own", "late"}


@pytest.mark.parametrize(("method", "action"), [("GET", "s3:ListAllMyBuckets"), ("POST", "s3:PutBucketTagging")])
def test_an_import_does_not_run_without_its_checks(old, new, old_bucket, method, action):
    old.client().put_object(Bucket=old_bucket, Key="key")
    with Gateway(new) as target:
        target.rule = lambda it: refusal(403, "AccessDenied") if it.command == method and "stonecrop-import" in it.path else None
        words = ["import", f"{old.endpoint}/{old_bucket}", "--endpoint", target.endpoint]
        assert action in run(new, *words, code=1)
        assert not any(it.path.endswith("/key") for it in target.seen)
        run(new, *words, "--allow-changed-target")


@pytest.mark.parametrize("deletion", ["one", "several"])
def test_an_import_after_an_interrupted_one_restores_no_deleted_object(old, new, old_bucket, deletion):
    def interrupted(*flags):
        with Gateway(new) as target:
            target.rule = lambda it: refusal(400, "Cut") if "step=end" in it.path else None
            run(new, "import", f"{old.endpoint}/{old_bucket}", "--endpoint", target.endpoint, *flags)

    for key in ("kept", "deleted", "extra"):
        old.client().put_object(Bucket=old_bucket, Key=key)
    interrupted()
    # The deletions of an import are no changes of clients.
    old.client().delete_object(Bucket=old_bucket, Key="extra")
    interrupted("--exact")
    old.client().put_object(Bucket=old_bucket, Key="late")
    interrupted()
    if deletion == "one":
        new.client().delete_object(Bucket=old_bucket, Key="deleted")
    else:
        new.client().delete_objects(Bucket=old_bucket, Delete={"Objects": [{"Key": "deleted"}]})
    assert "--allow-changed-target" in run(new, "import", f"{old.endpoint}/{old_bucket}", code=1)
    assert set(versions(new.client(), old_bucket)) == {"kept", "late"}


def test_an_import_after_an_interrupted_one_deletes_no_new_namespace(old, new, old_bucket):
    words = ["import", f"{old.endpoint}/{old_bucket}", "--exact"]
    old.client().put_object(Bucket=old_bucket, Key="key")
    with Gateway(new) as target:
        target.rule = lambda it: refusal(400, "Cut") if "step=end" in it.path else None
        run(new, *words, "--endpoint", target.endpoint)
    lake = Warehouse(new, old_bucket)
    lake.create_namespace("db")
    assert "--allow-changed-target" in run(new, *words, code=1)
    assert lake.call("GET", "namespaces")["namespaces"] == [["db"]]


@pytest.mark.parametrize("step", ["begin", "end"])
def test_a_first_import_notices_a_write_between_its_listing_and_its_mark(old, new, old_bucket, step):
    name = {"Bucket": old_bucket, "Key": "key"}
    words = ["import", old.endpoint, "--bucket", old_bucket]
    new.client().create_bucket(Bucket=old_bucket)
    # Without an object to copy, the import only ends.
    if step == "begin":
        old.client().put_object(**name, Body=b"source")
        new.client().put_object(Bucket=old_bucket, Key="unrelated")
    writes = [b"own"]

    def write(request):
        if f"step={step}" in request.path and writes:
            new.client().put_object(**name, Body=writes.pop())

    with Gateway(new) as target:
        target.rule = write
        start(new, *words, "--endpoint", target.endpoint).communicate()
    assert new.client().get_object(**name)["Body"].read() == b"own"
    old.client().put_object(**name, Body=b"source")
    assert "--allow-changed-target" in run(new, *words, code=1)
    assert new.client().get_object(**name)["Body"].read() == b"own"
