"""Version IDs of another store keep working after a migration. With MINIO=path, the old store is a MinIO."""

import base64
import json
import os
import random
import uuid
from datetime import datetime, timedelta, timezone
from urllib.parse import quote

import pytest
from botocore import UNSIGNED
from botocore.exceptions import ClientError

from support.errors import error_response
from support.gateway import Gateway, refusal
from support.kept_store import RELEASES, KeptStore
from support.migration import imported, run, shadow
from support.minio_exports import policy, statement
from support.old_store import MIB
from support.receiver import persistent_receiver
from support.stonecrop import body, wait_until
from support.two_sites import add_site, commands

SEEDS = range(int(os.environ.get("STONECROP_TEST_SEEDS", "3")))
KEY = "key"


class Writer:
    """Writes versions that have IDs in the form of MinIO or of Amazon."""

    def __init__(self, server, bucket, seed=0):
        self.s3, self.bucket, self.random, self.headers = server.client(), bucket, random.Random(seed), {}
        set_versioning(self.s3, bucket, "Enabled")
        self.s3.meta.events.register("before-call", lambda params, **_: params["headers"].update(self.headers))

    def write(self, content, key=KEY, version=None):
        """Writes an object, or a delete marker if `content` is None. Returns its ID."""
        bits = self.random.randbytes(21)
        version = version or self.random.choice([str(uuid.UUID(bytes=bits[:16])), "+/._" + base64.b64encode(bits).decode()])
        self.headers = {"X-Minio-Source-Mtime": datetime.now(timezone.utc).isoformat(), "X-Stonecrop-Source-Version-Id": quote(version)}
        name = {"Bucket": self.bucket, "Key": key}
        return (self.s3.delete_object(**name) if content is None else self.s3.put_object(**name, Body=content)).get("VersionId", "null")

    def history(self, contents=(b"first", None, b"second")):
        return {self.write(content): content for content in contents}


def set_versioning(s3, bucket, status):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})


def read(s3, bucket, version, key=KEY):
    """Returns the content of a version, None for a delete marker, or an error code."""
    try:
        found = s3.get_object(Bucket=bucket, Key=key, VersionId=version)
    except ClientError as error:
        code = error.response["Error"]["Code"]
        return None if code == "MethodNotAllowed" else code
    assert found["VersionId"] == version
    return found["Body"].read()


def contents(s3, bucket, key=KEY):
    pages = s3.get_paginator("list_object_versions").paginate(Bucket=bucket, Prefix=key, PaginationConfig={"PageSize": 4})
    listed = [one["VersionId"] for page in pages for one in page.get("Versions", []) + page.get("DeleteMarkers", [])]
    assert len(listed) == len(set(listed))
    return {version: read(s3, bucket, version, key) for version in listed}


def local_writer(server, bucket, seed=0):
    server.client().create_bucket(Bucket=bucket)
    return Writer(server, bucket, seed)


def test_an_import_keeps_the_ids_of_all_kinds_of_versions(old, new, old_bucket):
    old.client().put_object(Bucket=old_bucket, Key=KEY, Body=b"unversioned")
    history = {"null": b"unversioned"} | Writer(old, old_bucket).history([b"first", None, body(17 * MIB), b"", None])
    assert imported(new, old, "--bucket", old_bucket, "--verify")[1]["changed_ids"] == 0
    s3, (_, first, *_, last) = new.client(), history
    assert contents(s3, old_bucket) == history
    assert error_response(s3.get_object, Bucket=old_bucket, Key=KEY)["ResponseMetadata"]["HTTPHeaders"]["x-amz-version-id"] == last

    # An exact import restores the order by copying the newer versions again.
    s3.delete_object(Bucket=old_bucket, Key=KEY, VersionId=first)
    assert imported(new, old, "--bucket", old_bucket, "--exact", "--allow-changed-target")[1]["changed_ids"] == 0
    assert contents(s3, old_bucket) == history


def test_every_operation_takes_and_returns_the_imported_id(old, new):
    old.client().create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    first, marker, second = Writer(old, "locked").history()
    imported(new, old, "--bucket", "locked")
    s3, name = new.client(), {"Bucket": "locked", "Key": KEY}
    version, copy, tags = name | {"VersionId": first}, name | {"Key": "copy"}, [{"Key": "a", "Value": "b"}]
    assert [s3.head_object(**one)["VersionId"] for one in (version, name)] == [first, second]
    assert s3.get_object_attributes(**version, ObjectAttributes=["ObjectSize"])["ObjectSize"] == len("first")
    assert s3.put_object_tagging(**version, Tagging={"TagSet": tags})["VersionId"] == first
    assert [s3.get_object_tagging(**one)["TagSet"] for one in (version, name)] == [tags, []]
    assert s3.get_object_acl(**version)["Grants"]
    copied = s3.copy_object(**copy, CopySource=version)
    assert copied["CopySourceVersionId"] == first and contents(s3, "locked", "copy") == {copied["VersionId"]: b"first"}
    assert read(s3, "locked", first, "copy") == "NoSuchVersion"
    upload = s3.create_multipart_upload(**copy)["UploadId"]
    assert s3.upload_part_copy(**copy, UploadId=upload, PartNumber=1, CopySource=name)["CopySourceVersionId"] == second
    page = s3.list_object_versions(Bucket="locked", KeyMarker=KEY, VersionIdMarker=marker)
    assert [one["VersionId"] for one in page["Versions"]] == [first]

    s3.put_object_retention(**version, Retention={"Mode": "GOVERNANCE", "RetainUntilDate": datetime.now(timezone.utc) + timedelta(1)})
    assert error_response(s3.delete_object, **version)["Error"]["Code"] == "AccessDenied"
    for _ in range(2):
        assert s3.delete_object(**version, BypassGovernanceRetention=True)["VersionId"] == first
    assert error_response(s3.get_object, **version)["Error"]["VersionId"] == first
    assert error_response(s3.copy_object, **copy, CopySource=version)["Error"]["Code"] == "NoSuchVersion"
    (deleted,) = s3.delete_objects(Bucket="locked", Delete={"Objects": [{"Key": KEY, "VersionId": marker}]})["Deleted"]
    assert deleted["DeleteMarkerVersionId"] == marker and contents(s3, "locked") == {second: b"second"}


def test_a_denial_of_an_imported_id_covers_the_stores_own_id(new):
    first, _, second = local_writer(new, "guarded").history()
    s3, nobody, name = new.client(), new.client(signature_version=UNSIGNED), {"Bucket": "guarded", "Key": KEY}
    allow = statement("Allow", "s3:*", "guarded/*", Principal="*")
    condition = {"StringEquals": {"s3:VersionId": second}}
    deny = statement("Deny", "s3:GetObjectVersion s3:DeleteObjectVersion", "guarded/*", Principal="*", Condition=condition)
    s3.put_bucket_policy(Bucket="guarded", Policy=json.dumps(policy(allow, deny)))
    assert read(nobody, "guarded", first) == b"first"
    for version in (second, s3.list_object_versions(Bucket="guarded", MaxKeys=1)["NextVersionIdMarker"]):
        errors = nobody.delete_objects(Bucket="guarded", Delete={"Objects": [{"Key": KEY, "VersionId": version}]})["Errors"]
        errors += [error_response(call, **name, VersionId=version)["Error"] for call in (nobody.get_object, nobody.delete_object)]
        errors.append(error_response(nobody.copy_object, **name, CopySource=name | {"VersionId": version})["Error"])
        assert [error["Code"] for error in errors] == ["AccessDenied"] * 4


def test_a_denial_in_minios_dialect_covers_every_spelling_of_a_copy_source(new):
    first, _, second = local_writer(new, "spelled").history()
    s3, nobody, name = new.client(), new.client(signature_version=UNSIGNED), {"Bucket": "spelled", "Key": "copy"}
    allow = statement("Allow", "s3:*", "spelled/*", Principal="*")
    deny = statement("Deny", "s3:GetObject", "spelled/*", Principal="*", Condition={"StringEquals": {"s3:versionid": second}})
    s3.put_bucket_policy(Bucket="spelled", Policy=json.dumps(policy(allow, deny) | {"Dialect": "MinIO"}))
    own = s3.list_object_versions(Bucket="spelled", MaxKeys=1)["NextVersionIdMarker"]
    for version in (second, own, f"%{ord(second[0]):X}{second[1:]}"):
        assert (
            error_response(nobody.copy_object, **name, CopySource=f"spelled/{KEY}?versionId={version}")["Error"]["Code"] == "AccessDenied"
        )
    nobody.copy_object(**name, CopySource=f"spelled/{KEY}?versionId={first}")


def test_the_client_copies_a_version_whose_id_needs_escaping(new):
    version = local_writer(new, "escaped").write(b"text", version="a%41&b+c")
    run(new, "cp", "--version-id", version, f"s3://escaped/{KEY}", "s3://escaped/copy")
    assert list(contents(new.client(), "escaped", "copy").values()) == [b"text"]


def test_an_exact_import_loses_no_version_to_a_retried_deletion(old, new, old_bucket):
    def lose_first_response(request):
        response = request.forward()
        return refusal(502, "BadGateway") if request.command == "DELETE" and len(target.requests("DELETE")) == 1 else response

    history = Writer(old, old_bucket).history([b"first", b"second"])
    imported(new, old, "--bucket", old_bucket)
    new.client().delete_object(Bucket=old_bucket, Key=KEY, VersionId=next(iter(history)))
    with Gateway(new) as target:
        target.rule = lose_first_response
        run(new, "import", f"{old.endpoint}/{old_bucket}", "--exact", "--allow-changed-target", AWS_ENDPOINT_URL=target.endpoint)
    assert contents(new.client(), old_bucket) == history


def test_a_shadow_finds_ids_that_it_has_not_copied_yet(old, new, old_bucket):
    writer, s3, keys = Writer(old, old_bucket), new.client(), ["read", "copied", "deleted", "batch"]
    older, newer = ({key: writer.write(content, key) for key in keys} for content in (b"older", b"newer"))
    imported(new, old, "--bucket", old_bucket, "--no-objects")
    shadow(new, old_bucket, "--from", f"{old.endpoint}/{old_bucket}", "--paused")
    assert read(s3, old_bucket, older["read"], "read") == b"older"
    copy = s3.copy_object(Bucket=old_bucket, Key=KEY, CopySource={"Bucket": old_bucket, "Key": "copied", "VersionId": older["copied"]})
    assert read(s3, old_bucket, copy["VersionId"]) == b"older"
    s3.delete_object(Bucket=old_bucket, Key="deleted", VersionId=older["deleted"])
    s3.delete_objects(Bucket=old_bucket, Delete={"Objects": [{"Key": "batch", "VersionId": older["batch"]}]})
    for key in ("deleted", "batch"):
        assert contents(s3, old_bucket, key) == {newer[key]: b"newer"}


def test_ids_survive_snapshots_forks_restores_and_backups(make_server, tmp_path):
    server, other = make_server().start(), make_server().start()
    history, s3 = local_writer(server, "files").history(), server.client()
    run(server, "snapshot", "create", "files", "--name", "then")
    run(server, "fork", "files", "forked")
    s3.delete_objects(Bucket="files", Delete={"Objects": [{"Key": KEY, "VersionId": version} for version in history]})
    assert [contents(s3, bucket) for bucket in ("files", "files--at-then", "forked")] == [{}, history, history]
    run(server, "restore", "files", "--to", "then", "--yes")
    assert contents(s3, "files") == history
    vault = [tmp_path / "vault", "--key-file", tmp_path / "key"]
    run(server, "backup", "init", *vault)
    run(server, "backup", "run", *vault, "files")
    run(server, "backup", "restore", *vault, "--endpoint", other.endpoint)
    assert contents(other.client(), "files") == history
    server.stop()
    assert server.fsck().returncode == 0


@pytest.mark.parametrize("flags", [[], ["--two-way"]])
def test_ids_are_replicated(make_server, tmp_path, flags):
    here, there = make_server().start(), make_server().start()
    history = local_writer(here, "files").history()
    add_site(commands(tmp_path / "user", here.endpoint), "tokyo", there.endpoint)
    run(here, "replicate", "files", "tokyo", *flags)
    run(here, "replicate", "status", "files", "--wait", "1m")
    assert contents(there.client(), "files") == history
    sender, receiver = (there, here) if flags else (here, there)
    removed, _ = history.popitem()
    sender.client().delete_object(Bucket="files", Key=KEY, VersionId=removed)
    s3 = receiver.client()
    wait_until(lambda: contents(s3, "files") == history)
    Writer(sender, "files").write(b"again", version=removed)
    wait_until(lambda: read(s3, "files", removed) == b"again")


def test_events_report_the_imported_id(make_server):
    with persistent_receiver() as hook:
        server = make_server(flags=["--notify", f"hook={hook.url}"]).start()
        writer, s3 = local_writer(server, "files"), server.client()
        rule = {"QueueArn": "arn:minio:sqs::hook:webhook", "Events": ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"]}
        s3.put_bucket_notification_configuration(Bucket="files", NotificationConfiguration={"QueueConfigurations": [rule]})
        version = writer.write(b"text")
        s3.delete_object(Bucket="files", Key=KEY, VersionId=version)
        wait_until(lambda: "ObjectRemoved" in str(hook.messages("/")))
        records = [record for message in hook.messages("/") for record in message.get("Records", [])]
        assert [record["s3"]["object"]["versionId"] for record in records] == [version] * 2


def test_an_import_reports_the_ids_that_a_lower_feature_level_did_not_keep(old, old_bucket, tmp_path):
    Writer(old, old_bucket).history()
    store = KeptStore(tmp_path, "one", []).unpack(RELEASES / "level-5/one-killed.tar.xz")
    try:
        store.start()
        (server,) = store.nodes
        assert "version IDs do not work for 3 versions" in run(server, "import", f"{old.endpoint}/{old_bucket}")
        run(server, "admin", "upgrade", "finish")
        Writer(old, old_bucket, seed=1).write(b"later")
        # That feature level has no import mark.
        summary = imported(server, old, "--bucket", old_bucket, "--exact", "--allow-changed-target")[1]
        assert (summary["copied"], summary["changed_ids"]) == (1, 3)
    finally:
        store.kill()


def test_a_replica_never_takes_the_id_of_an_existing_version(new):
    s3 = new.client()
    s3.create_bucket(Bucket="taken")
    s3.put_object(Bucket="taken", Key=KEY, Body=b"null")
    writer = Writer(new, "taken")
    history = {"null": b"null", s3.put_object(Bucket="taken", Key=KEY, Body=b"own")["VersionId"]: b"own"} | writer.history()
    later = {writer.write(b"later", version=version): b"later" for version in [*history, "x" * 257, "a b", "é\n"]}
    assert len(later) == 8 and not later.keys() & history.keys() and contents(s3, "taken") == history | later


@pytest.mark.parametrize("seed", SEEDS)
def test_a_deletion_by_id_removes_only_that_version_in_random_histories(new, seed):
    bucket, s3, generator = f"random-{seed}", new.client(), random.Random(seed)
    writer, model = local_writer(new, bucket, seed), {"a": {}, "b": {}}
    # Both keys use the same IDs, and some IDs are prefixes of others.
    foreign = ["null", *("v" * size for size in range(32, 38))]
    for step in range(120):
        key, content = generator.choice(list(model)), generator.choice([None, b"%d" % step, b"%d" % step])
        versions, name = model[key], {"Bucket": bucket, "Key": key}
        version = generator.choice([*foreign, *versions])
        match generator.choice(["import"] * 4 + ["put", "copy", "delete", "delete", "batch", "versioning"]):
            case "import" if version not in versions:
                assert writer.write(content, key, version) == version
                versions[version] = content
            case "put":
                versions[s3.put_object(**name, Body=b"own").get("VersionId", "null")] = b"own"
            case "copy" if versions.get(version):
                versions[s3.copy_object(**name, CopySource=name | {"VersionId": version}).get("VersionId", "null")] = versions[version]
            case "delete":
                s3.delete_object(**name, VersionId=version)
                versions.pop(version, None)
            case "batch":
                assert "Errors" not in s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key, "VersionId": version}] * 2})
                versions.pop(version, None)
            case "versioning":
                set_versioning(s3, bucket, generator.choice(["Enabled", "Suspended"]))
        assert read(s3, bucket, version, key) == versions.get(version, "NoSuchVersion"), step
        if step % 10 == 9:
            assert {key: contents(s3, bucket, key) for key in model} == model, step
    s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key, "VersionId": one} for key in model for one in model[key]]})
    # A remaining record of an ID would make this fail.
    s3.delete_bucket(Bucket=bucket)
