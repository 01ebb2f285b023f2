"""A repeated import takes away the access that its source has revoked since, and keeps the changes of the target."""

import json
import re
import subprocess
from urllib.parse import urlencode

import pytest
import urllib3
from botocore.auth import SigV4Auth
from botocore.exceptions import ClientError

from support.errors import code as code_of
from support.gateway import Gateway, refusal
from support.identities import Identity, allow
from support.migration import environment, imported, run
from support.minio_exports import archive, iam, policy, secret, statement
from support.signed import sign
from support.stonecrop import ACCESS_KEY, SECRET_KEY, binary, s3_client
from support.stored_keys import accepts, rotate

BUCKET = "shared"
ALL, NOTHING = policy(statement("Allow", "s3:*")), policy(statement("Allow", "s3:GetBucketLocation"))


@pytest.fixture
def target(make_server):
    return make_server().start()


@pytest.fixture
def minio(make_server):
    """A Stonecrop with the bucket `BUCKET`, which passes for a running MinIO with the identities `files`."""

    def rule(request):
        route = request.path.removeprefix("/minio/admin/v3/").removesuffix("?")
        own = {"export-iam": archive(source.files), "export-bucket-metadata": archive({}), "info": json.dumps(source.info).encode()}
        status, headers, body = (200, {}, own[route]) if route in own else request.forward()
        return status, headers | {"server": "MinIO"}, body

    server = make_server().start()
    server.client().create_bucket(Bucket=BUCKET)
    with Gateway(server) as source:
        source.rule, source.info, source.files, source.s3 = rule, {"deploymentID": "first"}, {}, server.client()
        yield source


@pytest.fixture
def take(minio, target):
    def take(files, *flags, code=0):
        minio.files = files
        return imported(target, minio, *flags, code=code)[0]

    return take


def readers(server, keys):
    def may_read(key):
        try:
            return bool(s3_client(server.endpoint, key, secret(key)).list_objects_v2(Bucket=BUCKET))
        except ClientError as error:
            assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 403, error
            return False

    return set(filter(may_read, keys))


def mc_admin(server, home, *words):
    variables = environment(server, home) | {"MC_HOST_new": server.endpoint.replace("://", f"://{ACCESS_KEY}:{SECRET_KEY}@")}
    subprocess.run(["mc", "admin", *words], executable=binary().resolve(), env=variables, check=True, capture_output=True)


def test_each_kind_of_revocation_reaches_the_target(target, take):
    users = dict.fromkeys(["stayer", "deleted", "disabled", "detached", "denied"], "all") | {"member": "", "grouped": "", "narrowed": "own"}
    accounts = {name: {"parent": "stayer"} for name in ("removed", "off", "rotated", "limited", "expired")}
    accounts["of-root"] = {"parent": ACCESS_KEY}
    policies = {"all": ALL, "own": ALL, "deny": policy(statement("Deny", "s3:*"))}
    before = iam(policies, users, {"staff": ("all", ["member"]), "team": ("all", ["grouped"])}, accounts)
    keys = {*users, *accounts}
    take(before)
    assert readers(target, keys) == keys

    users |= {"detached": "", "denied": "all,deny"}
    del users["deleted"], accounts["removed"], accounts["of-root"]
    changes = {"off": {"status": "off"}, "rotated": {"secretKey": "another-secret"}, "limited": {"sessionPolicy": NOTHING}}
    changes["expired"] = {"expiration": "2020-01-01T00:00:00Z"}
    accounts = {name: {"parent": "stayer"} | changes[name] for name in accounts}
    after = iam(policies | {"own": NOTHING}, users, {"staff": ("all", []), "team": ("", ["grouped"])}, accounts, disabled=["disabled"])
    take(after, "--dry-run", code=1)
    assert readers(target, keys) == keys
    take(after)
    assert readers(target, keys) == {"stayer"}
    assert s3_client(target.endpoint, "rotated", "another-secret").list_objects_v2(Bucket=BUCKET)
    # A name that returns to the source may belong to someone else.
    take(before, code=1)
    assert readers(target, keys) == keys - {"deleted", "removed", "of-root"}


def test_a_change_in_the_target_stays_and_does_not_prevent_a_revocation(target, take, tmp_path):
    users = {"closed": "all", "leaver": "own", "swapped": "all", "edited": "own"}
    take(iam({"all": ALL, "own": NOTHING}, users, {}, {}))
    (tmp_path / "own.json").write_text(json.dumps(ALL))
    mc_admin(target, tmp_path, "user", "disable", "new", "closed")
    mc_admin(target, tmp_path, "policy", "create", "new", "own", tmp_path / "own.json")
    policies = {"all": ALL, "more": ALL, "own": policy(statement("Allow", "s3:GetObject"))}
    take(iam(policies, users | {"closed": "all,more", "swapped": "own"}, {}, {}, disabled=["leaver"]), code=1)
    assert readers(target, users) == {"edited"}


def test_an_edited_policy_loses_what_the_source_has_revoked(target, take, tmp_path):
    lists, writes, reads = (statement("Allow", f"s3:{action}") for action in ("ListBucket", "PutObject", "GetObject"))

    def export(removed, denied, emptied):
        policies = {"all": ALL, "removed": policy(*removed), "denied": policy(*denied), "emptied": policy(*emptied)}
        return iam(policies, {name: name for name in policies}, {}, {"job": {"parent": "all", "sessionPolicy": policy(*removed)}})

    take(export([lists], [lists], [lists, reads]))
    (tmp_path / "wider.json").write_text(json.dumps(policy(lists, writes)))
    (tmp_path / "narrower.json").write_text(json.dumps(policy(lists)))
    for name, file in (("removed", "wider"), ("denied", "wider"), ("emptied", "narrower")):
        mc_admin(target, tmp_path, "policy", "create", "new", name, tmp_path / f"{file}.json")
    run(target, "admin", "key", "update", "all", "job", "--policy", tmp_path / "wider.json")
    keys = {"removed", "denied", "emptied", "job"}
    assert readers(target, keys) == keys
    for _ in range(2):
        take(export([reads], [lists, statement("Deny", "s3:ListBucket")], [reads]), code=1)
        assert not readers(target, keys)
    for key in keys - {"emptied"}:
        s3_client(target.endpoint, key, secret(key)).put_object(Bucket=BUCKET, Key=key)


def test_a_refused_change_of_a_policy_disables_those_who_have_it(target, take):
    def export(own):
        accounts = {"job": {"parent": "ann", "sessionPolicy": own}, "other": {"parent": "ann"}}
        return iam({"all": ALL, "own": own}, {"ann": "all", "bob": "own"}, {}, accounts)

    take(export(ALL))
    assert {"key job", "policy own"} <= set(take(export(NOTHING | {"Version": "1999"}), code=1))
    assert readers(target, ["ann", "bob", "job", "other"]) == {"ann", "other"}


def test_a_secret_follows_its_source_after_a_renewal_of_the_sealing_key(make_server, minio, tmp_path):
    target, root_secret = make_server(environment={"STONECROP_SECRET_KEY": "the-first-secret"}).start(), "the-first-secret"
    (tmp_path / "root").write_text(SECRET_KEY)
    for number in range(2):
        if number:
            assert "sealing key was replaced" in rotate(target, (ACCESS_KEY, root_secret), tmp_path / "root")
            root_secret = SECRET_KEY
        accounts = {"service": {"parent": "ann", "secretKey": f"the-secret-{number}"}}
        minio.files = iam({"all": ALL}, {"ann": "all"}, {}, accounts)
        run(target, "import", minio.endpoint, AWS_SECRET_ACCESS_KEY=root_secret)
    assert [accepts(target, "service", f"the-secret-{number}") for number in range(2)] == [False, True]


def test_an_imported_policy_grants_nothing_to_a_later_user(make_server, target):
    source = Identity(make_server().start(), ACCESS_KEY, SECRET_KEY)
    source.s3.create_bucket(Bucket="payroll")
    grant = allow("s3:GetObject", "arn:aws:s3:::payroll/*", Principal={"AWS": source.iam.create_user(UserName="gone")["User"]["Arn"]})
    source.s3.put_bucket_policy(Bucket="payroll", Policy=json.dumps(policy(grant)))
    source.iam.delete_user(UserName="gone")
    imported(target, source.server)
    pytest.raises(ClientError, Identity(target, ACCESS_KEY, SECRET_KEY).iam.create_user, UserName="gone").match("the bucket payroll")


@pytest.mark.parametrize("info", [{"deploymentID": "second"}, {}])
def test_another_source_at_the_same_address_revokes_nothing(target, minio, take, info):
    minio.info = info and minio.info
    take(iam({"all": ALL}, {"first": "all", "both": "all"}, {}, {}))
    minio.info = info
    take(iam({"all": ALL}, {"both": ""}, {}, {}), code=1)
    assert readers(target, ["first", "both"]) == {"first", "both"}


def test_an_old_export_file_changes_no_identity(target, take, tmp_path):
    (tmp_path / "iam.zip").write_bytes(archive(before := iam({"all": ALL}, {"leaver": "all"}, {}, {})))
    take(before)
    take(iam({"all": ALL}, {"leaver": "all", "joiner": "all"}, {}, {}, disabled=["leaver"]))
    differences = take({}, "--iam", tmp_path / "iam.zip", code=1)
    assert readers(target, ["leaver", "joiner"]) == {"joiner"}
    assert set(differences) == {"user leaver", "key joiner"}


def test_a_denial_that_cannot_be_imported_disables_its_users(target, take):
    def export(denial, attached):
        policies = {"all": ALL, "changed": policy(statement("Deny", denial)), "new": policy(statement("Deny", denial)), "not valid": ALL}
        users = {"direct": f"all,{attached}", "member": "all", "holder": "all,changed", "other": "all" + ",not valid" * bool(attached)}
        return iam(policies, users, {"staff": (attached, ["member"])}, {})

    keys = {"direct", "member", "holder", "other"}
    take(export("s3:PutObject", ""), code=1)
    assert readers(target, keys) == keys
    take(export("s3:ListBucket s3:Teleport", "new"), code=1)
    assert readers(target, keys) == {"other"}
    take(export("s3:GetObject", "new"), code=1)
    assert readers(target, keys) == keys


def test_a_bucket_that_the_source_has_closed_does_not_stay_public(old, target, old_bucket, tmp_path):
    def status(*flags, code=0):
        imported(target, old, "--bucket", old_bucket, *flags, code=code)
        return urllib3.request("GET", f"{target.endpoint}/{old_bucket}").status

    public, other = (policy(statement("Allow", action, old_bucket, Principal="*")) for action in ("s3:ListBucket", "s3:GetBucketLocation"))
    (tmp_path / "old.zip").write_bytes(archive({f"export/{old_bucket}/policy.json": public}))
    assert status() == status("--bucket-metadata", tmp_path / "old.zip", code=1) == 403
    old.client().put_bucket_policy(Bucket=old_bucket, Policy=json.dumps(public))
    assert status() == 200
    old.client().put_bucket_policy(Bucket=old_bucket, Policy=json.dumps(other))
    assert status() == status("--bucket-metadata", tmp_path / "old.zip", code=1) == 403
    old.client().put_bucket_policy(Bucket=old_bucket, Policy=json.dumps(public))
    assert status() == 200
    old.client().delete_bucket_policy(Bucket=old_bucket)
    assert status() == status("--bucket-metadata", tmp_path / "old.zip", code=1) == 403


def test_an_edited_bucket_policy_loses_what_the_source_has_revoked(old, target, old_bucket):
    public, own = (statement("Allow", action, old_bucket, Principal="*") for action in ("s3:ListBucket", "s3:GetBucketLocation"))
    old.client().put_bucket_policy(Bucket=old_bucket, Policy=json.dumps(policy(public)))
    imported(target, old, "--bucket", old_bucket)
    edited = json.loads(target.client().get_bucket_policy(Bucket=old_bucket)["Policy"])
    edited["Statement"].append(own)
    target.client().put_bucket_policy(Bucket=old_bucket, Policy=json.dumps(edited))
    for expected in ([200, 200], [403, 200], [403, 200]):
        imported(target, old, "--bucket", old_bucket, code=1)
        assert [urllib3.request("GET", f"{target.endpoint}/{old_bucket}{query}").status for query in ("", "?location")] == expected
        old.client().delete_bucket_policy(Bucket=old_bucket)


def test_an_edited_bucket_policy_with_many_resources_loses_a_revoked_one(old, target, old_bucket):
    def grant(keys):
        public = statement("Allow", "s3:GetObject", Principal="*") | {"Resource": [f"arn:aws:s3:::{old_bucket}/{key}" for key in keys]}
        old.client().put_bucket_policy(Bucket=old_bucket, Policy=json.dumps(policy(public)))

    def statuses(code):
        imported(target, old, "--bucket", old_bucket, code=code)
        return [urllib3.request("GET", f"{target.endpoint}/{old_bucket}/{key}").status for key in ("0", "1", "own")]

    for key in ("0", "1", "own"):
        old.client().put_object(Bucket=old_bucket, Key=key)
    grant(range(320))
    imported(target, old, "--bucket", old_bucket)
    edited = json.loads(target.client().get_bucket_policy(Bucket=old_bucket)["Policy"])
    edited["Statement"][0]["Resource"].append(f"arn:aws:s3:::{old_bucket}/own")
    target.client().put_bucket_policy(Bucket=old_bucket, Policy=json.dumps(edited))
    assert statuses(code=1) == [200, 200, 200]
    grant(range(1, 320))
    assert statuses(code=0) == [403, 200, 403]


@pytest.mark.parametrize("obstacle", ["refusal", "dialect"])
def test_an_edited_bucket_policy_that_cannot_get_a_denial_loses_the_grants_of_the_source(target, minio, take, obstacle):
    public, own = (statement("Allow", action, BUCKET, Principal="*") for action in ("s3:ListBucket", "s3:GetBucketLocation"))
    denial = public | {"Effect": "Deny", "Condition": {"StringEquals": {"s3:prefix": ["secret"]}}}
    minio.s3.put_bucket_policy(Bucket=BUCKET, Policy=json.dumps(policy(public)))
    take(files := iam({}, {}, {}, {}))
    edited = policy(public, own) | ({"Dialect": "MinIO"} if obstacle == "refusal" else {})
    target.client().put_bucket_policy(Bucket=BUCKET, Policy=json.dumps(edited))
    minio.s3.put_bucket_policy(Bucket=BUCKET, Policy=json.dumps(policy(public, denial)))
    with Gateway(target) as gateway:
        gateway.rule = lambda it: refusal(400, "MalformedPolicy") if it.command == "PUT" and b"Deny" in it.body else None
        take(files, "--endpoint", gateway.endpoint, code=1)
    assert [urllib3.request("GET", f"{target.endpoint}/{BUCKET}?{query}").status for query in ("prefix=secret", "location")] == [403, 200]


def test_a_bucket_whose_new_policy_is_refused_stays_closed_until_it_is_accepted(old, target, old_bucket):
    public, denial = (statement(effect, "s3:ListBucket", old_bucket, Principal="*") for effect in ("Allow", "Deny"))
    denial["Condition"] = {"StringEquals": {"s3:prefix": ["secret"]}}
    with Gateway(target) as gateway:
        for statements, code, status in (([public], 0, 200), ([public, denial], 1, 403), ([public, denial], 0, 200)):
            gateway.rule = (lambda it: refusal(400, "MalformedPolicy") if it.command == "PUT" else None) if code else lambda _: None
            old.client().put_bucket_policy(Bucket=old_bucket, Policy=json.dumps(policy(*statements)))
            imported(target, old, "--bucket", old_bucket, "--endpoint", gateway.endpoint, code=code)
            assert urllib3.request("GET", f"{target.endpoint}/{old_bucket}").status == status


def test_an_origin_that_the_source_has_removed_is_removed_or_reported(target, minio, take):
    def allow_origins(s3, *names):
        rules = [{"AllowedMethods": ["GET"], "AllowedOrigins": [f"http://{name}" for name in names]}]
        s3.put_bucket_cors(Bucket=BUCKET, CORSConfiguration={"CORSRules": rules})

    files = iam({}, {}, {}, {})
    for names in ("ab", "a"):
        allow_origins(minio.s3, *names)
        take(files)
    assert target.client().get_bucket_cors(Bucket=BUCKET)["CORSRules"][0]["AllowedOrigins"] == ["http://a"]
    allow_origins(target.client(), *"ac")
    minio.s3.delete_bucket_cors(Bucket=BUCKET)
    assert set(take(files, code=1)) == {f"s3://{BUCKET}?cors"}


def import_without_records(target, minio, steps="record"):
    """Release 0.8 leaves only the mark. Its conversions and its interrupted imports leave nothing."""
    with Gateway(target) as gateway:
        gateway.rule = lambda it: refusal(400, "InvalidArgument") if re.search(f"step=({steps})", it.path) else None
        run(target, "import", minio.endpoint, "--endpoint", gateway.endpoint)


@pytest.mark.parametrize("steps", ["record", "record|begin|end"])
def test_nothing_returns_after_an_import_that_has_left_no_records(target, minio, take, steps):
    minio.files = iam({}, {}, {}, {})
    minio.s3.put_object(Bucket=BUCKET, Key="key")
    import_without_records(target, minio, steps)
    # These may have been imported, and deleted since.
    minio.s3.create_bucket(Bucket="other")
    minio.s3.put_bucket_policy(Bucket=BUCKET, Policy=json.dumps(policy(statement("Allow", "s3:ListBucket", BUCKET, Principal="*"))))
    files = iam({}, {"former": None}, {}, {})
    for _ in range(2):
        assert set(take(files, code=1)) == {"s3://other", f"s3://{BUCKET}?policy", "user former", "key former"}
    take(files, "--no-objects", "--allow-changed-target")
    # The records are complete now.
    take(iam({}, {"former": None, "joiner": None}, {}, {}))


def test_revocations_apply_to_the_identities_of_an_import_without_records(target, minio, take):
    def create(kind, name, **more):
        form = urlencode({"Action": f"Create{kind}", "Version": "2010-05-08", "UserName": name, **more})
        sent = sign(
            "POST", f"{target.endpoint}/", form, {"content-type": "application/x-www-form-urlencoded"}, service="iam", signer=SigV4Auth
        )
        assert urllib3.request("POST", sent.url, body=form, headers=dict(sent.headers)).status == 200

    minio.files = iam({}, {}, {}, {})
    import_without_records(target, minio)
    keys = ["leaver", "disabled", "stayer"]
    for name in keys:
        create("User", name)
        create("AccessKey", name, AccessKeyId=name, SecretAccessKey=secret(name))
    files = iam({}, {"stayer": None, "disabled": None}, {}, {}, disabled=["disabled"])
    # Nothing tells the deleted user from a local one.
    assert set(take(files, code=1)) == {"key leaver"}
    assert [key for key in keys if code_of(Identity(target, key, secret(key)).client("sts").get_caller_identity)] == ["disabled"]


def test_a_user_of_an_import_without_records_follows_a_replaced_policy(target, minio, take):
    minio.files = iam({"all": ALL, "same": ALL}, {"mover": "all"}, {}, {})
    import_without_records(target, minio)
    take(iam({"all": ALL, "same": ALL}, {"mover": "same"}, {}, {}))
    assert readers(target, ["mover"]) == {"mover"}
