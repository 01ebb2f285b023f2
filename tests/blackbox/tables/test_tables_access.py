"""Authentication and authorization of the Iceberg catalog, and the protection of its records from S3 clients."""

import base64
import contextlib
import hashlib
import http.client
import json
import socket
import time
from urllib.parse import quote

import pytest
import urllib3
from botocore.auth import S3SigV4Auth, SigV4Auth

from support.commands import Commands
from support.errors import code
from support.identities import Identity, account, allow, deny, policy, trust
from support.raw_requests import next_status
from support.receiver import Receiver
from support.signed import send
from support.snowball import archive, extract
from support.stonecrop import ACCESS_KEY, REGION, SECRET_KEY, Server, wait_until
from support.tables import filled, login, oauth, reads_and_writes
from support.warehouse import SCHEMA, Warehouse, duckdb, pyiceberg, table_path
from support.web_identity import Issuer

pytestmark = pytest.mark.first_answer  # These clients do not outlast the failure of their node.

PREFIX = ".stonecrop/catalog/"
RECORD = PREFIX + "warehouse.json"
RECORD_TYPE = "application/vnd.stonecrop.catalog+json"
EXCHANGE = "urn:ietf:params:oauth:grant-type:token-exchange"
UNAUTHENTICATED = (401, "NotAuthorizedException")


@pytest.fixture
def root(server):
    return Identity(server, ACCESS_KEY, SECRET_KEY)


@pytest.fixture
def lake(server, bucket):
    return filled(server, bucket)


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    """A server on loopback with a domain, a public URL, an OpenID Connect provider and an audit log. It has the warehouse `lake`."""
    issuer = Issuer()
    with Receiver() as audit:
        flags = ["--domain", "s3.test", "--public-url", "http://localhost:1", "--audit-webhook", f"{audit.url}/in"]
        server = Server(tmp_path_factory.mktemp("catalog"), flags=[*flags, "--oidc-issuer", issuer.url, "--oidc-client-id", "app"])
        try:
            server.start().client().create_bucket(Bucket="lake")
            filled(server, "lake")
            server.issuer, server.audit = issuer, audit
            yield server
        finally:
            server.kill()
            issuer.server.shutdown()


def basic(key, secret):
    return {"Authorization": "Basic " + base64.b64encode(f"{key}:{secret}".encode()).decode()}


class JavaSigner(SigV4Auth):
    """Sends the hash of the body in base64, and signs it in hexadecimal."""

    def add_auth(self, request):
        request.headers["x-amz-content-sha256"] = base64.b64encode(hashlib.sha256(request.data).digest()).decode()
        super().add_auth(request)

    def canonical_request(self, request):
        return super().canonical_request(request).rpartition("\n")[0] + "\n" + hashlib.sha256(request.data).hexdigest()


def test_a_signature_of_each_client_covers_path_and_body(server, bucket, lake):
    lake.create_namespace(("db", "a b/ü"))
    path = f"/_iceberg/v1/{bucket}/namespaces/db%1Fa%20b%2F%C3%BC/properties"
    for signer in (SigV4Auth, S3SigV4Auth, JavaSigner):
        assert send(server, "POST", path, b'{"updates":{"a":"1"}}', signer=signer).status == 200
        assert send(server, "POST", path, b'{"updates":{"a":"1"}}', signer=signer, sent_body=b'{"updates":{"a":"2"}}').status in (400, 401)
    assert lake.call("GET", "namespaces/db%1Fa%20b%2F%C3%BC")["properties"]["a"] == "1"
    assert [lake.request("GET", "namespaces", service=name).status for name in ("s3tables", "s3", "execute-api", "iam")] == [
        200,
        200,
        200,
        401,
    ]
    for who in (None, "no-token", "not.a.jwt", Identity(server, ACCESS_KEY, "wrong-secret"), Identity(server, "unknown", SECRET_KEY)):
        assert Warehouse(server, "missing", who).request("GET", "namespaces").error == UNAUTHENTICATED
    assert Warehouse(server, "missing").request("GET", "namespaces").error == (404, "NoSuchWarehouseException")


def test_pyiceberg_signs_nested_names(server, bucket, lake):
    catalog = pyiceberg(server, bucket, sigv4=True)
    catalog.create_namespace(("db", "a b"))
    assert catalog.list_namespaces("db") == [("db", "a b")]
    assert catalog.list_tables(("db", "a b")) == []


@pytest.mark.nightly
def test_duckdb_signs_its_requests(make_server):
    server = make_server().start()
    server.client().create_bucket(Bucket="lake")
    lake = filled(server, "lake")
    lake.create_namespace("db.inner")
    with duckdb(server, "lake") as connection:
        keys = f"KEY_ID '{ACCESS_KEY}', SECRET '{SECRET_KEY}', REGION '{REGION}'"
        connection.execute(f"CREATE SECRET own (TYPE s3, {keys}, ENDPOINT '{server.host}', URL_STYLE 'path', USE_SSL false)")
        signing = f"AUTHORIZATION_TYPE sigv4, SECRET own, SIGV4_SERVICE s3tables, SIGV4_REGION '{REGION}', SUPPORT_NESTED_NAMESPACES true"
        connection.execute(f"ATTACH 'lake' AS signed (TYPE iceberg, ENDPOINT '{server.endpoint}/_iceberg', {signing})")
        for namespace in ("db", "db.inner"):
            connection.execute(f'CREATE TABLE signed."{namespace}".new AS SELECT 7::BIGINT AS amount')
            assert connection.execute(f'FROM signed."{namespace}".new').fetchall() == [(7,)]
            assert lake.load(f"{namespace}.new").snapshot


def test_a_refused_body_is_not_awaited(own):
    token = login(own, Identity(own, ACCESS_KEY, SECRET_KEY)).json["access_token"]
    for bearer, size, status in [("wrong", 1000, 401), (token, (16 << 20) + 1, 400)]:
        with contextlib.closing(http.client.HTTPConnection(own.host, timeout=10)) as connection:
            connection.request(
                "POST", "/_iceberg/v1/lake/namespaces", headers={"Authorization": f"Bearer {bearer}", "Content-Length": size}
            )
            assert json.load(connection.getresponse())["error"]["code"] == status


def test_the_commit_of_a_reader_is_refused_before_it_is_parsed(server, root, bucket, lake):
    # Partial evaluation reads a pattern only up to its first wildcard.
    elsewhere = allow("s3tables:*", f"arn:aws:s3tables:{REGION}:{root.sts.get_caller_identity()['Account']}:bucket/{bucket}x/*")
    reader = Warehouse(server, bucket, root.user(bucket, allow("s3tables:Get*"), elsewhere))
    for path in (table_path("db.t"), "transactions/commit"):
        assert [client.request("POST", path, b"{").status for client in (reader, lake)] == [403, 400]


def test_the_path_is_a_key_on_the_host_of_a_bucket(own):
    assert send(own, "PUT", "/_iceberg/v1/config", b"object", {"Host": "lake.s3.test"}).status == 200
    assert own.client().get_object(Bucket="lake", Key="_iceberg/v1/config")["Body"].read() == b"object"
    config = json.load(send(own, "GET", "/_iceberg/v1/config?warehouse=lake", headers={"Host": "s3.test"}))
    assert config["defaults"]["s3.endpoint"] == "http://localhost:1/"


def test_a_bearer_token_follows_its_access_key(own):
    root = Identity(own, ACCESS_KEY, SECRET_KEY)
    user, iam = root.user("bearer"), root.iam
    issued = login(own, user).json
    assert (issued["token_type"], 3500 < issued["expires_in"] <= 3600) == ("bearer", True)
    tokens = [issued["access_token"]]
    for secret in (user.secret_key, "".join(f"%{byte:02X}" for byte in user.secret_key.encode())):
        tokens.append(oauth(own, basic(user.access_key, secret), grant_type="client_credentials").json["access_token"])
    for headers in ({"Authorization": f"Bearer {tokens[0]}"}, basic(user.access_key, user.secret_key), basic(ACCESS_KEY, SECRET_KEY)):
        tokens.append(oauth(own, headers, grant_type=EXCHANGE, subject_token=tokens[0]).json["access_token"])
    assert {reads_and_writes(own, "lake", token) for token in tokens} == {(403, 403)}
    for name, expected in [("ReadOnly", (200, 403)), ("Full", (200, 200))]:
        iam.attach_user_policy(UserName="bearer", PolicyArn=f"arn:aws:iam::aws:policy/AmazonS3Tables{name}Access")
        assert {reads_and_writes(own, "lake", token) for token in tokens} == {expected}
    iam.update_access_key(UserName="bearer", AccessKeyId=user.access_key, Status="Inactive")
    assert {reads_and_writes(own, "lake", token) for token in tokens} == {(401, 401)}
    assert oauth(own, grant_type=EXCHANGE, subject_token=tokens[0]).json["error"] == "invalid_grant"


def test_bad_token_requests_get_oauth_errors(own):
    root = Identity(own, ACCESS_KEY, SECRET_KEY)
    session_token = root.sts.get_session_token()["Credentials"]["SessionToken"]
    assert oauth(own, basic(ACCESS_KEY, "wrong"), grant_type="client_credentials").headers["WWW-Authenticate"].startswith("Basic ")
    for response, expected in [
        (login(own, Identity(own, ACCESS_KEY, "wrong-secret")), (401, "invalid_client")),
        (login(own, Identity(own, "unknown", SECRET_KEY)), (401, "invalid_client")),
        (oauth(own, grant_type="client_credentials", client_id=ACCESS_KEY), (401, "invalid_client")),
        (login(own, root, headers={"Host": "s3.test"}), (400, "invalid_request")),
        (login(own, root, headers={"X-Forwarded-For": "192.0.2.1"}), (400, "invalid_request")),
        (oauth(own), (400, "invalid_request")),
        (oauth(own, grant_type="password"), (400, "unsupported_grant_type")),
        (oauth(own, grant_type=EXCHANGE, subject_token=session_token), (400, "invalid_grant")),
    ]:
        assert (response.status, response.json["error"]) == expected
    for token in (session_token, Warehouse(own, "lake", vended=True).load("db.t").credentials.token):
        assert reads_and_writes(own, "lake", token) == (401, 401)


def test_a_token_of_the_provider_selects_policies(own):
    reader = {"policy": "AmazonS3TablesReadOnlyAccess"}
    for claims, expected in [(reader, 200), ({"policy": "unknown"}, 403), (reader | {"aud": "other"}, 401), (reader | {"exp": 1}, 401)]:
        assert reads_and_writes(own, "lake", own.issuer.token(**claims)) == (expected, 403 if expected == 200 else expected)
    expires = int(time.time()) + 100
    token = own.issuer.token(**reader, exp=expires)
    exchanged = oauth(own, grant_type=EXCHANGE, subject_token=token).json["access_token"]
    for bearer in (token, exchanged):
        table = Warehouse(own, "lake", bearer, vended=True).load("db.t")
        assert table.read(table.loaded["metadata-location"])
        assert table.loaded["config"]["s3.session-token-expires-at-ms"] == f"{expires}000"


@pytest.mark.nightly
def test_tokens_expire_with_the_token_of_the_provider(own):
    token = own.issuer.token(policy="AmazonS3TablesFullAccess", exp=int(time.time()) + 8)
    exchanged = oauth(own, grant_type=EXCHANGE, subject_token=token).json["access_token"]
    table = Warehouse(own, "lake", token, vended=True).load("db.t")
    wait_until(lambda: reads_and_writes(own, "lake", token) == (401, 401))
    assert reads_and_writes(own, "lake", exchanged) == (401, 401)
    assert b"ExpiredToken" in table.file_request("GET", table.loaded["metadata-location"]).body


def test_policies_decide_by_arn_condition_and_denial(server, root, bucket, lake):
    user, iam, table = root.user(bucket), root.iam, lake.load("db.t")
    arn, objects = f"arn:aws:s3tables:{REGION}:{root.sts.get_caller_identity()['Account']}:bucket/{bucket}", f"arn:aws:s3:::{bucket}/*"

    def named(namespace, name):
        return allow("s3tables:*", Condition={"StringEquals": {"s3tables:namespace": namespace, "s3tables:tableName": name}})

    for statements, expected in [
        ([allow("s3tables:*", f"{arn}/table/{table.metadata['table-uuid']}")], (200, 200)),
        ([allow("s3tables:*", [arn, f"{arn}/table/other", f"{arn}x/*"])], (403, 403)),
        ([named("db", "t")], (200, 200)),
        ([named("db", "other"), named("other", "t")], (403, 403)),
        ([allow("s3:*"), allow("*", objects)], (403, 403)),
        ([allow("*"), deny("s3:*", objects)], (403, 403)),
        ([allow("*"), deny("s3:PutObject", f"arn:aws:s3:::{bucket}/tables/*")], (200, 403)),
        ([{"Effect": "Allow", "NotAction": "iam:*", "Resource": "*"}], (200, 200)),
        ([{"Effect": "Allow", "NotAction": "s3:*", "Resource": "*"}], (403, 403)),
        ([{"Effect": "Allow", "Action": "*", "NotResource": objects}], (403, 403)),
    ]:
        iam.put_user_policy(UserName=bucket, PolicyName="own", PolicyDocument=policy(*statements))
        assert reads_and_writes(server, bucket, user) == expected, statements
    refusals = {Warehouse(server, bucket, user).request("GET", table_path(name)).body for name in ("db.t", "db.missing")}
    assert len(refusals) == 1


def test_stored_policies_stay_as_valid_as_in_earlier_releases(root, s3, bucket):
    trusted = trust({"AWS": root.sts.get_caller_identity()["Arn"]}, ["sts:AssumeRole", "s3tables:*"])
    assert code(root.iam.create_role, RoleName=bucket, AssumeRolePolicyDocument=trusted) is None
    for element in ("Action", "NotAction"):
        statement = {"Effect": "Deny", "Principal": "*", element: "s3tables:*", "Resource": f"arn:aws:s3:::{bucket}/*"}
        assert code(s3.put_bucket_policy, Bucket=bucket, Policy=policy(statement)) == "MalformedPolicy"


def test_a_bucket_policy_can_only_deny(own):
    s3, resources = own.client(), ["arn:aws:s3:::shared", "arn:aws:s3:::shared/*"]
    s3.create_bucket(Bucket="shared")
    filled(own, "shared")
    root = Identity(own, ACCESS_KEY, SECRET_KEY)
    s3.put_bucket_policy(Bucket="shared", Policy=policy(allow("*", resources, Principal="*")))
    for who in (account(own, "tenant")[1], root.user("nobody")):
        assert reads_and_writes(own, "shared", who) == (403, 403)
    insecure = deny("s3:*", resources, Principal="*", Condition={"Bool": {"aws:SecureTransport": "false"}})
    s3.put_bucket_policy(Bucket="shared", Policy=policy(insecure))
    assert reads_and_writes(own, "shared", root) == (403, 403)


def test_a_snapshot_needs_the_permission_to_list_versions(server, root, bucket, lake, run):
    run("snapshot", "create", bucket, "--name", "monday")
    tables = allow("s3tables:*", f"arn:aws:s3tables:*:*:bucket/{bucket}/*")
    user = root.user(bucket, tables)
    snapshot = Warehouse(server, f"{bucket}--at-monday", user, vended=True)
    assert snapshot.request("GET", table_path("db.t")).status == 403
    root.iam.put_user_policy(
        UserName=bucket, PolicyName="old", PolicyDocument=policy(allow("s3:ListBucketVersions", f"arn:aws:s3:::{bucket}"))
    )
    table = snapshot.load("db.t")
    assert [table.file_request(method, table.loaded["metadata-location"]).status for method in ("GET", "DELETE")] == [200, 405]
    root.iam.delete_user_policy(UserName=bucket, PolicyName="old")
    assert table.file_request("GET", table.loaded["metadata-location"]).status == 403


def test_a_chosen_location_needs_s3_access_to_all_its_keys(server, root, bucket, lake):
    arn = f"arn:aws:s3:::{bucket}"
    statements = [allow("s3tables:*"), allow("s3:*", [f"{arn}/mine/*", f"{arn}/some/*.json"]), deny("s3:GetObject", f"{arn}/mine/a/secret")]
    client = Warehouse(server, bucket, root.user(bucket, *statements))
    for folder, status in [("other", 403), ("some", 403), ("mine/a", 403), ("mine/b", 200)]:
        request = {"name": "new", "schema": SCHEMA, "location": f"s3://{bucket}/{folder}"}
        assert client.request("POST", "namespaces/db/tables", request).status == status, folder


def test_a_commit_keeps_the_metadata_files_that_a_policy_protects(s3, bucket, lake):
    s3.put_bucket_policy(Bucket=bucket, Policy=policy(deny("s3:DeleteObject", f"arn:aws:s3:::{bucket}/*/00000-*", Principal="*")))
    settings = {"write.metadata.delete-after-commit.enabled": "true", "write.metadata.previous-versions-max": "1"}
    table = lake.create_table("db.short", properties=settings)
    for value in "123":
        lake.call("POST", table.path, {"requirements": [], "updates": [{"action": "set-properties", "updates": {"a": value}}]})
    files = s3.list_objects_v2(Bucket=bucket, Prefix=table.folder)["Contents"]
    assert [file["Key"].rpartition("/")[2][:5] for file in files] == ["00000", "00002", "00003"]


def test_a_purge_is_refused_if_a_policy_protects_one_of_its_files(s3, bucket, lake):
    s3.put_bucket_policy(Bucket=bucket, Policy=policy(deny("s3:DeleteObject", f"arn:aws:s3:::{bucket}/*.keep", Principal="*")))
    for name, status, files_left in [("keep", 403, 2), ("other", 204, 0)]:
        table = lake.create_table(f"db.{name}")
        s3.put_object(Bucket=bucket, Key=f"{table.folder}data/file.{name}")
        assert lake.request("DELETE", table.path, purgeRequested="true").status == status
        assert s3.list_objects_v2(Bucket=bucket, Prefix=table.folder)["KeyCount"] == files_left


def test_a_policy_that_protects_other_objects_in_a_chosen_location_allows_a_purge(s3, bucket, lake):
    tables = {name: lake.create_table(f"db.{name}", location=f"s3://{bucket}/{name}") for name in ["keep", "other"]}
    s3.put_bucket_policy(Bucket=bucket, Policy=policy(deny("s3:DeleteObject", f"arn:aws:s3:::{bucket}/*.keep", Principal="*")))
    for name, status, files_left in [("keep", 403, 6), ("other", 204, 1)]:
        table = tables[name]
        table.write("foreign.keep", b"x")
        table.commit(table.stage_files([table.write(f"data/file.{name}", b"x")]))
        assert lake.request("DELETE", table.path, purgeRequested="true").status == status
        assert s3.list_objects_v2(Bucket=bucket, Prefix=table.folder)["KeyCount"] == files_left


def write_routes(user, bucket, content_type):
    """Returns whether each S3 route may store an object of `content_type` below the reserved prefix."""
    s3, target = user.s3, {"Bucket": bucket, "Key": PREFIX + "new"}
    s3.put_object(Bucket=bucket, Key="source", ContentType=content_type)
    form = s3.generate_presigned_post(bucket, PREFIX + "new", {"Content-Type": content_type}, [{"Content-Type": content_type}])
    append = {"Content-Type": content_type, "x-amz-write-offset-bytes": "0"}
    codes = [
        code(s3.put_object, **target, ContentType=content_type),
        code(s3.copy_object, **target, CopySource=f"{bucket}/source"),
        code(s3.copy_object, **target, CopySource=f"{bucket}/source", MetadataDirective="REPLACE", ContentType=content_type),
        code(s3.create_multipart_upload, **target, ContentType=content_type),
        code(extract, s3, bucket, archive({PREFIX + "new": b"1"}, **{"metadata.Content-Type": content_type})),
        urllib3.request("POST", form["url"], fields=form["fields"] | {"file": ("name", b"1")}).status,
        send(user.server, "PUT", f"/{bucket}/{PREFIX}{time.time_ns()}", b"1", append, who=user).status,
    ]
    return {{None: True, 200: True, 204: True, "AccessDenied": False, 403: False}[found] for found in codes}


def rename(user, bucket, source, target):
    return send(
        user.server, "PUT", f"/{bucket}/{target}?renameObject", headers={"x-amz-rename-source": quote(f"{bucket}/{source}")}, who=user
    ).status


def test_without_a_catalog_only_records_are_reserved(root, bucket):
    user = root.user(bucket, allow("s3:*"))
    assert write_routes(user, bucket, "text/plain") == {True}
    assert write_routes(user, bucket, RECORD_TYPE) == {False}
    assert (rename(user, bucket, "source", RECORD), rename(user, bucket, PREFIX + "new", "moved")) == (403, 200)


def test_changing_a_catalog_through_s3_needs_put_catalog(root, s3, bucket, lake):
    user, record = root.user(bucket, allow("s3:*")), {"Bucket": bucket, "Key": RECORD}
    client = user.s3
    client.put_bucket_policy(Bucket=bucket, Policy=policy(allow("*", f"arn:aws:s3:::{bucket}/*", Principal="*")))
    before = client.get_object(**record)["Body"].read()
    assert write_routes(user, bucket, "text/plain") == {False}
    assert code(client.delete_object, **record) == code(client.delete_object, **record, VersionId="null") == "AccessDenied"
    assert code(client.put_object_tagging, **record, Tagging={"TagSet": []}) == "AccessDenied"
    deleted = client.delete_objects(
        Bucket=bucket, Delete={"Objects": [{"Key": RECORD}, {"Key": RECORD, "VersionId": "null"}, {"Key": "source"}]}
    )
    assert [error["Code"] for error in deleted["Errors"]] == ["AccessDenied"] * 2
    assert rename(user, bucket, RECORD, "moved") == 403
    assert s3.get_object(**record)["Body"].read() == before
    root.iam.put_user_policy(
        UserName=bucket, PolicyName="more", PolicyDocument=policy(allow("stonecrop:PutCatalog", f"arn:aws:s3:::{bucket}/*"))
    )
    assert write_routes(user, bucket, RECORD_TYPE) == {True}


def test_deleting_a_marker_does_not_restore_a_removed_catalog(root, s3, bucket, lake):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    lake.drop("db.t")
    lake.call("DELETE", "namespaces/db")
    [marker] = s3.list_object_versions(Bucket=bucket, Prefix=RECORD)["DeleteMarkers"]
    client, version = root.user(bucket, allow("s3:*")).s3, {"Key": RECORD, "VersionId": marker["VersionId"]}
    assert code(client.delete_object, Bucket=bucket, **version) == "InvalidRequest"
    client.delete_objects(Bucket=bucket, Delete={"Objects": [version]})
    assert code(s3.head_object, Bucket=bucket, Key=RECORD) == "404"


@pytest.mark.nightly
def test_replicating_a_catalog_needs_put_catalog(own, make_server, tmp_path):
    target = make_server().start()
    root, run = Identity(target, ACCESS_KEY, SECRET_KEY), Commands(tmp_path, own.endpoint)
    user = root.user("sender", allow(["s3:*", "stonecrop:ReceiveReplica", "stonecrop:ExportBucket", "stonecrop:*Snapshot"]))
    run("site", "add", "far", target.endpoint, "--every", "1s", standard_input=f"{user.access_key}\n{user.secret_key}".encode())
    run("replicate", "lake", "far")
    wait_until(lambda: "stonecrop:PutCatalog" in "".join(map(bytes.decode, run.start("replicate", "status", "lake").communicate())))
    assert code(root.s3.head_object, Bucket="lake", Key=RECORD) == "404"
    root.iam.put_user_policy(UserName="sender", PolicyName="more", PolicyDocument=policy(allow("stonecrop:PutCatalog")))
    wait_until(lambda: Warehouse(target, "lake", vended=True).request("GET", table_path("db.t")).status == 200)


def test_the_catalog_uses_the_default_encryption_and_causes_events(server, s3, bucket):
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    unencrypted = {"StringNotEquals": {"s3:x-amz-server-side-encryption": "AES256"}}
    s3.put_bucket_policy(
        Bucket=bucket, Policy=policy(deny("s3:PutObject", f"arn:aws:s3:::{bucket}/*", Principal="*", Condition=unencrypted))
    )
    assert send(server, "GET", f"/{bucket}?stonecrop-changes").status == 200
    filled(server, bucket)
    keys = [entry["Key"] for entry in s3.list_objects_v2(Bucket=bucket)["Contents"]]
    assert {s3.head_object(Bucket=bucket, Key=key)["ServerSideEncryption"] for key in keys} == {"AES256"}
    changes = json.load(send(server, "GET", f"/{bucket}?stonecrop-changes"))["changes"]
    assert {(it["key"], it["event"], it["requester"]) for it in changes} == {(key, "ObjectCreated:Put", ACCESS_KEY) for key in keys}


def test_requests_are_limited_and_audited(own, tmp_path):
    user = Identity(own, ACCESS_KEY, SECRET_KEY).user("limited", allow("s3tables:*"))
    token = login(own, user).json["access_token"]
    client = Warehouse(own, "lake", token)
    request_id = client.request("GET", "namespaces/db").checked().headers["x-amz-request-id"]
    Commands(tmp_path, own.endpoint)("admin", "limit", "set", "--key", user.access_key, "--read-requests", "1")
    responses = []
    wait_until(lambda: responses.append(client.request("GET", "namespaces")) or responses[-1].status != 200)
    assert (responses[-1].error, responses[-1].headers["Retry-After"]) == ((503, "ServiceUnavailableException"), "1")
    wait_until(lambda: request_id in str(own.audit.taken()))
    audited = str(own.audit.taken())
    assert all(text in audited for text in ("LoadNamespace", "GetCatalogToken", user.access_key))
    assert all(secret not in audited + own.log() for secret in (token, user.secret_key))


@pytest.fixture
def limited(make_server, tmp_path):
    """A server whose warehouse `lake` admits one read per second."""
    server = make_server().start()
    server.client().create_bucket(Bucket="lake")
    filled(server, "lake")
    Commands(tmp_path, server.endpoint)("admin", "limit", "set", "--bucket", "lake", "--read-requests", "1")
    return server.restart()


def test_requests_that_wait_for_their_body_do_not_share_one_token(limited):
    root = Identity(limited, ACCESS_KEY, SECRET_KEY)
    request = json.dumps({"region": REGION, "method": "GET", "uri": f"{limited.endpoint}/lake/a", "headers": {}}).encode()
    head = (
        f"POST /_iceberg/v1/lake/{table_path('db.t')}/sign HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\n"
        f"Authorization: Bearer {login(limited, root).json['access_token']}\r\nContent-Length: {len(request)}\r\n\r\n"
    )
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_connection(limited.address, 60)) for _ in range(30)]
        files = [stack.enter_context(one.makefile("rwb", 0)) for one in sockets]
        assert {file.write(head.encode()) and next_status(file) for file in files} == {100}
        assert {file.write(request) and next_status(file) for file in files} == {200, 503}


def test_a_request_that_lacks_one_of_its_permissions_does_not_use_a_shared_limit(limited):
    user = Identity(limited, ACCESS_KEY, SECRET_KEY).user("partial", allow("s3tables:GetTableMetadataLocation"))
    assert {Warehouse(limited, "lake", user).request("GET", table_path("db.t")).status for _ in range(10)} == {403}
    assert Warehouse(limited, "lake").request("GET", table_path("db.t")).status == 200
