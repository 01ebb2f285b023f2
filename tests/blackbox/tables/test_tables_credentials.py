"""Table credentials and remote signing: what they reach, and when they end."""

import types

import botocore
import pytest
import urllib3

from support.errors import code
from support.identities import Identity, allow, deny, policy
from support.signed import send
from support.snowball import archive, extract
from support.stonecrop import ACCESS_KEY, REGION, SECRET_KEY
from support.tables import staged_commit
from support.warehouse import SCHEMA, Warehouse, identifier, table_path

pytestmark = pytest.mark.first_answer  # These clients do not outlast the failure of their node.

SIGNING = {"X-Iceberg-Access-Delegation": "remote-signing"}


@pytest.fixture
def root(server):
    return Identity(server, ACCESS_KEY, SECRET_KEY)


@pytest.fixture
def table(server, bucket):
    """The table `db.t` with the file `file`, and the table credentials of the root user."""
    lake = Warehouse(server, bucket, vended=True)
    lake.create_namespace("db")
    created = lake.create_table("db.t")
    created.write("file", b"origin")
    return created


def holder(server, config):
    return Identity(server, config["s3.access-key-id"], config["s3.secret-access-key"], config["s3.session-token"])


def reads_and_writes(table):
    return table.file_request("GET", f"{table.location}/file").status, table.file_request("PUT", f"{table.location}/new").status


def keys(s3, bucket, prefix):
    return [entry["Key"] for entry in s3.list_objects_v2(Bucket=bucket, Prefix=prefix).get("Contents", [])]


def use_files(client, s3, bucket, folder):
    """Runs the operations of a query engine with `client`, and verifies them with `s3`."""
    first, second, third = (f"{folder}data/{name}" for name in ("a b+ü=1", "copy", "parts"))
    client.head_bucket(Bucket=bucket)
    client.put_object(Bucket=bucket, Key=first, Body=b"rows")
    client.copy_object(Bucket=bucket, Key=second, CopySource={"Bucket": bucket, "Key": first})
    upload = {"Bucket": bucket, "Key": third, "UploadId": client.create_multipart_upload(Bucket=bucket, Key=third)["UploadId"]}
    client.upload_part(**upload, PartNumber=2, Body=b"unused")
    etag = client.upload_part_copy(**upload, PartNumber=1, CopySource=f"{bucket}/{second}")["CopyPartResult"]["ETag"]
    assert len(client.list_parts(**upload)["Parts"]) == 2
    client.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
    assert client.get_object(Bucket=bucket, Key=third, Range="bytes=1-")["Body"].read() == b"ows"
    assert code(client.get_object, Bucket=bucket, Key=f"{folder}missing") == "NoSuchKey"
    assert keys(client, bucket, f"{folder}data/") == keys(s3, bucket, f"{folder}data/") == [first, second, third]
    client.delete_object(Bucket=bucket, Key=first)
    deleted = client.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key} for key in (second, third, "outside")]})
    assert [(error["Key"], error["Code"]) for error in deleted["Errors"]] == [("outside", "AccessDenied")]
    assert keys(s3, bucket, f"{folder}data/") == []


def test_a_user_of_tables_needs_no_s3_permission(server, root, s3, bucket, table):
    loaded = Warehouse(server, bucket, root.user(bucket, allow("s3tables:*")), vended=True).load("db.t").loaded
    use_files(holder(server, loaded["config"]).s3, s3, bucket, table.folder)


def test_the_credentials_of_root_reach_only_the_location(server, s3, bucket, table):
    client, inside, sibling = holder(server, table.loaded["config"]).s3, f"{table.folder}file", f"{table.folder[:-1]}x/file"
    s3.put_object(Bucket=bucket, Key=sibling)
    s3.create_bucket(Bucket=f"{bucket}-other")
    s3.put_object(Bucket=f"{bucket}-other", Key=inside)
    upload = {"Bucket": bucket, "Key": inside, "UploadId": client.create_multipart_upload(Bucket=bucket, Key=inside)["UploadId"]}
    for name, key in [(bucket, sibling), (bucket, ".stonecrop/catalog/warehouse.json"), (f"{bucket}-other", inside)]:
        for call in (client.get_object, client.put_object, client.delete_object, client.create_multipart_upload):
            assert code(call, Bucket=name, Key=key) == "AccessDenied"
        assert code(client.copy_object, Bucket=bucket, Key=inside, CopySource=f"{name}/{key}") == "AccessDenied"
        assert code(client.upload_part_copy, **upload, PartNumber=1, CopySource=f"{name}/{key}") == "AccessDenied"
    foreign = s3.create_multipart_upload(Bucket=bucket, Key=sibling)["UploadId"]
    assert code(client.upload_part, **upload | {"UploadId": foreign}, PartNumber=1) == "NoSuchUpload"
    for call in (client.list_objects, client.list_objects_v2, client.list_multipart_uploads):
        assert code(call, Bucket=bucket) == code(call, Bucket=bucket, Prefix="tables/") == "AccessDenied"
    assert keys(client, bucket, table.folder[:-1]) == keys(s3, bucket, table.folder)
    for extra in [{"ACL": "public-read"}, {"GrantRead": "uri=http://acs.amazonaws.com/groups/global/AllUsers"}, {"Tagging": "a=b"}]:
        assert code(client.put_object, Bucket=bucket, Key=inside, **extra) == "AccessDenied"
    assert code(client.delete_object, Bucket=bucket, Key=inside, VersionId="null") == "AccessDenied"
    assert code(client.put_object_acl, Bucket=bucket, Key=inside, ACL="public-read") == "AccessDenied"
    assert code(extract, client, bucket, archive({inside: b""})) == code(client.list_buckets) == "AccessDenied"
    assert urllib3.request("GET", client.generate_presigned_url("get_object", {"Bucket": bucket, "Key": inside})).data == b"origin"


def test_no_other_api_accepts_the_credentials(server, bucket, table):
    who = holder(server, table.loaded["config"])
    assert code(who.iam.list_users) == code(who.sts.get_session_token) == "InvalidClientTokenId"
    assert Warehouse(server, bucket, who).request("GET", "namespaces").status == 401
    for path in (f"/{bucket}?policy", f"/{bucket}?stonecrop-changes", f"/{bucket}?stonecrop-snapshots", "/?stonecrop-sites"):
        assert send(server, "GET", path, who=who).status == 403, path
    admin = types.SimpleNamespace(endpoint=f"{server.endpoint.rpartition(':')[0]}:{server.admin_port}")
    for target, path in [(server, "/minio/admin/v3/info"), (admin, "/admin/v2/certificates")]:
        assert send(target, "GET", path).status == 200
        assert send(target, "GET", path, who=who).status in (400, 401, 403)
    form = who.s3.generate_presigned_post(bucket, "outside")
    assert b"InvalidToken" in urllib3.request("POST", form["url"], fields=form["fields"] | {"file": ("name", b"1")}).data


def test_present_policies_and_names_decide(server, root, s3, bucket, table):
    user, iam = root.user(bucket, allow("s3tables:Get*")), root.iam
    loaded = Warehouse(server, bucket, user, vended=True).load("db.t")
    assert reads_and_writes(loaded) == (200, 403)
    by_name = allow("s3tables:*", Condition={"StringEquals": {"s3tables:tableName": "t"}})
    for statement, expected in [(allow("s3:*"), (403, 403)), (by_name, (200, 200))]:
        iam.put_user_policy(UserName=bucket, PolicyName="own", PolicyDocument=policy(statement))
        assert reads_and_writes(loaded) == expected
    s3.put_bucket_policy(Bucket=bucket, Policy=policy(deny("s3:GetObject", f"arn:aws:s3:::{bucket}/*/file", Principal="*")))
    assert reads_and_writes(loaded) == (403, 200)
    table.warehouse.call("POST", "tables/rename", {"source": identifier("db.t"), "destination": identifier("db.private")})
    assert reads_and_writes(loaded) == (403, 403)
    iam.delete_access_key(UserName=bucket, AccessKeyId=user.access_key)
    assert b"InvalidToken" in loaded.file_request("GET", f"{table.location}/new").body


def test_the_credentials_have_the_limits_of_their_session(server, root, bucket, table):
    limits = {"Policy": policy(allow("s3tables:Get*")), "DurationSeconds": 900}
    session = root.sts.assume_role(RoleArn="arn:xxx:xxx:xxx:xxxx", RoleSessionName="job", **limits)["Credentials"]
    loaded = Warehouse(server, bucket, root.session(session), vended=True).load("db.t")
    assert reads_and_writes(loaded) == (200, 403)
    assert int(loaded.loaded["config"]["s3.session-token-expires-at-ms"]) // 1000 == int(session["Expiration"].timestamp())


def test_the_credentials_do_not_reach_the_next_table_of_a_location(bucket, table):
    lake = table.warehouse
    first = lake.create_table("db.placed", location=f"s3://{bucket}/placed")
    lake.drop("db.placed")
    lake.create_table("db.placed", location=f"s3://{bucket}/placed").write("file", b"")
    assert reads_and_writes(first) == (403, 403)


@pytest.mark.parametrize("former", ["t", "second"])
def test_a_former_name_does_not_reach_the_files_of_a_dropped_table(server, root, bucket, table, former):
    lake, last = table.warehouse, "db.private" if former == "t" else "db.t"
    user = root.user(bucket, allow("s3tables:*", Condition={"StringEquals": {"s3tables:tableName": former}}))
    client = Warehouse(server, bucket, user, vended=True)
    for source, destination in [("db.t", "db.second"), ("db.second", last)]:
        if source == f"db.{former}":
            early = client.load(source)
        lake.call("POST", "tables/rename", {"source": identifier(source), "destination": identifier(destination)})
    late = lake.load(last)
    lake.drop(last)
    assert (reads_and_writes(early), reads_and_writes(late)) == ((403, 403), (200, 200))
    adoption = staged_commit(f"db.{former}", table.metadata["table-uuid"], table.location)
    assert client.request("POST", early.path, adoption).status == 400


def test_a_staged_location_needs_present_s3_permissions(server, root, bucket, table):
    client = Warehouse(server, bucket, root.user(bucket, allow(["s3tables:*", "s3:*"])), vended=True)
    staged = client.create_table("db.staged", stage_create=True, location=f"s3://{bucket}/placed")
    staged.write("file", b"")
    root.iam.put_user_policy(UserName=bucket, PolicyName="own", PolicyDocument=policy(allow("s3tables:*")))
    assert reads_and_writes(staged) == (403, 403)


@pytest.mark.parametrize("suffix", ["", "-fork"])
def test_a_table_that_is_staged_below_its_namespace_gets_an_empty_default_location(server, root, bucket, table, run, suffix):
    """These are the requests of Trino."""
    run("fork", bucket, f"{bucket}-fork")
    lake = Warehouse(server, bucket + suffix, root.user(bucket, allow("s3tables:*")), vended=True)
    parent = lake.call("GET", "namespaces/db")["properties"]["location"]
    staged = lake.create_table("db.50%", stage_create=True, location=f"{parent}/50%-{'0' * 32}")
    assert staged.location.startswith(f"s3://{bucket}/tables/50_-")
    assert keys(holder(server, staged.loaded["config"]).s3, bucket, staged.folder) == []
    assert staged.commit(staged_commit("db.50%", staged.metadata["table-uuid"], staged.location)).append(1).amounts() == [1]


def test_the_home_name_means_the_fork(server, s3, bucket, table, run):
    fork = f"{bucket}-fork"
    run("fork", bucket, fork)
    forked = Warehouse(server, fork, vended=True).load("db.t")
    forked.write("file", b"fork")
    holder(server, forked.loaded["config"]).s3.copy_object(
        Bucket=bucket, Key=f"{table.folder}copy", CopySource=f"{bucket}/{table.folder}file"
    )
    assert s3.get_object(Bucket=fork, Key=f"{table.folder}copy")["Body"].read() == b"fork"
    assert (table.read(f"{table.location}/file"), keys(s3, bucket, f"{table.folder}copy")) == (b"origin", [])
    run("rb", "--force", "--yes", bucket)
    assert reads_and_writes(forked) == (200, 200)
    run("fork", fork, bucket)
    assert reads_and_writes(table) == (403, 403)


@pytest.mark.parametrize("staged", [False, True])
def test_credentials_are_renewed(server, root, bucket, table, staged):
    created = table.warehouse.create_table(("db", "a b"), stage_create=staged)
    path = created.loaded["config"]["client.refresh-credentials-endpoint"].removeprefix("v1")
    [renewed] = Warehouse(server, bucket).call("GET", path)["storage-credentials"]
    assert renewed["prefix"] == f"{created.location}/"
    who = holder(server, renewed["config"])
    assert [send(server, "PUT", f"/{bucket}/{folder}new", who=who).status for folder in (created.folder, table.folder)] == [200, 403]
    assert Warehouse(server, bucket, root.user(bucket, allow("s3tables:*"))).request("GET", path).status == (403 if staged else 200)


@pytest.mark.parametrize("staged", [False, True])
def test_pyiceberg_signs_remotely(make_server, staged):
    from pyiceberg.io.fsspec import SIGNERS

    server = make_server().start()
    s3, lake = server.client(), Warehouse(server, "lake")
    s3.create_bucket(Bucket="lake")
    lake.create_namespace("db")
    loaded = lake.call("POST", "namespaces/db/tables", {"name": "t", "schema": SCHEMA, "stage-create": staged}, headers=SIGNING)
    assert "s3.secret-access-key" not in loaded["config"]
    form = f"grant_type=client_credentials&client_id={ACCESS_KEY}&client_secret={SECRET_KEY}"
    token = Warehouse(server, "", None).call("POST", "/oauth/tokens", form.encode())["access_token"]
    signer = SIGNERS[loaded["config"]["s3.signer"]](loaded["config"] | {"uri": f"{server.endpoint}/_iceberg", "token": token})
    client = server.client(signature_version=botocore.UNSIGNED)
    client.meta.events.register_last("before-sign.s3", signer)
    use_files(client, s3, "lake", loaded["metadata"]["location"].removeprefix("s3://lake/") + "/")
    assert code(client.get_object, Bucket="lake", Key="outside") == code(client.delete_bucket, Bucket="lake") == "AccessDenied"


@pytest.mark.parametrize("is_dropped", [False, True])
def test_requests_are_signed_after_a_rename_or_a_drop(server, root, bucket, table, is_dropped):
    by_name = {"StringEquals": {"s3tables:tableName": "t"}}
    lake, limited = table.warehouse, Warehouse(server, bucket, root.user(bucket, allow("s3tables:*", Condition=by_name)))
    own, other = (who.call("GET", table.path, headers=SIGNING)["config"]["signer.endpoint"].removeprefix("v1") for who in (lake, limited))

    def read(who, path, key=f"{table.folder}file"):
        uri = f"{server.endpoint}/{bucket}/{key}"
        signed = who.request("POST", path, {"region": REGION, "method": "GET", "uri": uri, "headers": {}})
        if signed.status != 200:
            return signed.status
        return urllib3.request("GET", uri, headers={name: value for name, [value] in signed.json["headers"].items()}).status

    if is_dropped:
        lake.drop("db.t")
    else:
        lake.call("POST", "tables/rename", {"source": identifier("db.t"), "destination": identifier("db.secret")})
    assert [read(lake, own), read(lake, own, "outside"), read(limited, other)] == [200, 403, 200 if is_dropped else 403]
    assert [read(limited, own), read(lake, own[:-4]), read(lake, own.split("?")[0])] == [404] * 3
    assert lake.request("GET", f"staged/{own.split('=')[1]}/credentials").status == 403


def test_the_credentials_of_a_table_named_sign_are_not_cached(table):
    assert table.warehouse.request("GET", table.warehouse.create_table("db.sign").path).headers["Cache-Control"] == "no-store"


def test_a_policy_that_requires_signature_version_4_leaves_the_catalog_open(s3, bucket, table):
    older = {"StringNotEquals": {"s3:signatureversion": "AWS4-HMAC-SHA256"}}
    s3.put_bucket_policy(Bucket=bucket, Policy=policy(deny("s3:*", f"arn:aws:s3:::{bucket}/*", Principal="*", Condition=older)))
    assert table.warehouse.load("db.t").append(1).amounts() == [1]


def test_malformed_requests_are_not_signed(server, bucket, table):
    valid = {"region": REGION, "method": "GET", "uri": f"{server.endpoint}/{bucket}/key", "headers": {}}
    path = table_path("db.t") + "/sign"
    assert table.warehouse.request("POST", path, valid).checked().headers["Cache-Control"] == "no-cache"
    headers = [None, {"a": ["\n"]}, {"X-Amz-Date": ["1"]}, {str(number): [""] for number in range(40_000)}]
    for change in [{"uri": "/relative"}, {"method": "a b"}, {"region": "a/b"}, {"provider": "gs"}, *({"headers": own} for own in headers)]:
        assert table.warehouse.request("POST", path, valid | change).error == (400, "BadRequestException")
