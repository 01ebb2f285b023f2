"""A repeated import takes away the access that its source has revoked since, and keeps the changes of the target."""

import json
import subprocess

import pytest
import urllib3
from botocore.exceptions import ClientError

from support import old_store
from support.gateway import Gateway, refusal
from support.migration import environment, imported, run
from support.minio_exports import archive, iam, policy, secret, statement
from support.stonecrop import ACCESS_KEY, SECRET_KEY, binary, s3_client

ALL, NOTHING = policy(statement("Allow", "s3:*")), policy(statement("Allow", "s3:GetBucketLocation"))


@pytest.fixture
def target(make_server):
    return make_server().start()


@pytest.fixture
def take(old, target, old_bucket, tmp_path):
    def take(files, *flags, code=0, source=old):
        (tmp_path / "iam.zip").write_bytes(archive(files))
        return imported(target, source, "--bucket", old_bucket, "--iam", tmp_path / "iam.zip", *flags, code=code)[0]

    return take


def readers(server, bucket, keys):
    def may_read(key):
        try:
            return bool(s3_client(server.endpoint, key, secret(key)).list_objects_v2(Bucket=bucket))
        except ClientError as error:
            assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 403, error
            return False

    return set(filter(may_read, keys))


def test_each_kind_of_revocation_reaches_the_target(target, old_bucket, take):
    users = dict.fromkeys(["stayer", "deleted", "disabled", "detached", "denied"], "all") | {"member": "", "grouped": "", "narrowed": "own"}
    accounts = {name: {"parent": "stayer"} for name in ("removed", "off", "rotated", "limited", "expired")}
    accounts["of-root"] = {"parent": ACCESS_KEY}
    policies = {"all": ALL, "own": ALL, "deny": policy(statement("Deny", "s3:*"))}
    before = iam(policies, users, {"staff": ("all", ["member"]), "team": ("all", ["grouped"])}, accounts)
    keys = {*users, *accounts}
    take(before)
    assert readers(target, old_bucket, keys) == keys

    users |= {"detached": "", "denied": "all,deny"}
    del users["deleted"], accounts["removed"], accounts["of-root"]
    changes = {"off": {"status": "off"}, "rotated": {"secretKey": "another-secret"}, "limited": {"sessionPolicy": NOTHING}}
    changes["expired"] = {"expiration": "2020-01-01T00:00:00Z"}
    accounts = {name: {"parent": "stayer"} | changes[name] for name in accounts}
    after = iam(policies | {"own": NOTHING}, users, {"staff": ("all", []), "team": ("", ["grouped"])}, accounts, disabled=["disabled"])
    take(after, "--dry-run", code=1)
    assert readers(target, old_bucket, keys) == keys
    take(after)
    assert readers(target, old_bucket, keys) == {"stayer"}
    assert s3_client(target.endpoint, "rotated", "another-secret").list_objects_v2(Bucket=old_bucket)
    # A name that returns to the source may belong to someone else.
    take(before, code=1)
    assert readers(target, old_bucket, keys) == keys - {"deleted", "removed", "of-root"}


def test_a_change_in_the_target_stays_and_does_not_prevent_a_revocation(target, old_bucket, take, tmp_path):
    users = {"closed": "all", "leaver": "own", "swapped": "all", "edited": "own"}
    take(iam({"all": ALL, "own": NOTHING}, users, {}, {}))
    (tmp_path / "own.json").write_text(json.dumps(ALL))
    variables = environment(target, tmp_path) | {"MC_HOST_new": target.endpoint.replace("://", f"://{ACCESS_KEY}:{SECRET_KEY}@")}
    for words in (["user", "disable", "new", "closed"], ["policy", "create", "new", "own", tmp_path / "own.json"]):
        subprocess.run(["mc", "admin", *words], executable=binary().resolve(), env=variables, check=True, capture_output=True)
    policies = {"all": ALL, "more": ALL, "own": policy(statement("Allow", "s3:GetObject"))}
    take(iam(policies, users | {"closed": "all,more", "swapped": "own"}, {}, {}, disabled=["leaver"]), code=1)
    assert readers(target, old_bucket, users) == {"edited"}


def test_another_source_revokes_nothing(target, old_bucket, take, tmp_path):
    take(iam({"all": ALL}, {"first": "all", "both": "all"}, {}, {}))
    other = old_store.start(tmp_path / "other")
    try:
        other.client().create_bucket(Bucket=old_bucket)
        take(iam({"all": ALL}, {"both": ""}, {}, {}), source=other, code=1)
    finally:
        other.kill()
    assert readers(target, old_bucket, ["first", "both"]) == {"first", "both"}


def test_a_bucket_that_the_source_has_closed_does_not_stay_public(old, target, old_bucket):
    def status():
        return urllib3.request("GET", f"{target.endpoint}/{old_bucket}").status

    public = json.dumps(policy(statement("Allow", "s3:ListBucket", old_bucket, Principal="*")))
    old.client().put_bucket_policy(Bucket=old_bucket, Policy=public)
    imported(target, old, "--bucket", old_bucket)
    assert status() == 200
    old.client().delete_bucket_policy(Bucket=old_bucket)
    imported(target, old, "--bucket", old_bucket)
    assert status() == 403


def test_nothing_returns_after_an_import_that_has_left_no_records(old, target, old_bucket, take):
    """Release 0.8 leaves only the mark. The second bucket, the user and the policy may have been deleted since."""
    with Gateway(target) as gateway:
        gateway.rule = lambda it: refusal(400, "InvalidArgument") if "step=record" in it.path else None
        run(target, "import", f"{old.endpoint}/{old_bucket}", "--endpoint", gateway.endpoint)
    other = f"a-{old_bucket}"
    old.client().create_bucket(Bucket=other)
    old.client().put_bucket_policy(
        Bucket=old_bucket, Policy=json.dumps(policy(statement("Allow", "s3:ListBucket", old_bucket, Principal="*")))
    )
    files = iam({}, {"former": None}, {}, {})
    for _ in range(2):
        assert set(take(files, "--bucket", other, code=1)) == {f"s3://{other}", f"s3://{old_bucket}?policy", "user former", "key former"}
    take(files, "--bucket", other, "--allow-changed-target")
