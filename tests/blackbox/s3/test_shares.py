"""An account that uses its whole share of a resource, and requests that exceed a limit."""

import contextlib
import http.client
import time

import pytest
from botocore.auth import SigV4Auth
from botocore.exceptions import ClientError

from support.console_pages import Visitor
from support.identities import account
from support.operators import Signer, allow, policy
from support.signed import keys_of, sign
from support.snowball import HEADER, archive, extract
from support.warehouse import SCHEMA, Warehouse

MIB = 1024**2


def test_a_paused_archive_does_not_delay_another_account(make_server):
    server = make_server(flags=["--memory", "256MiB"]).start()
    _, lab = account(server, "lab")
    lab.s3.create_bucket(Bucket="lab")
    server.client().create_bucket(Bucket="team")
    content = archive({"a": bytes(15 * MIB)})
    headers = HEADER | {"Content-Length": str(len(content)), "X-Amz-Content-SHA256": "UNSIGNED-PAYLOAD"}
    request = sign("PUT", f"{server.endpoint}/lab/a.tar", headers=headers, keys=keys_of(lab), signer=SigV4Auth)
    with contextlib.closing(http.client.HTTPConnection(server.host, timeout=60)) as paused:
        paused.request("PUT", "/lab/a.tar", content[:-1], dict(request.headers))
        extract(server.client(), "team", content)
        # The second archive has not waited for the timeout of the first.
        paused.send(content[-1:])
        assert paused.getresponse().status == 200


def test_the_refusal_of_a_long_list_names_the_limit(s3, bucket):
    with pytest.raises(ClientError, match=r"MalformedXML.* 1001 keys, but the limit is 1000"):
        s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "a"}] * 1001})
    rule = {"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1}}
    with pytest.raises(ClientError, match=r"MalformedXML.* 1001 lifecycle rules, but the limit is 1000"):
        s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule] * 1001})


def warehouse(server):
    server.client().create_bucket(Bucket="lake")
    lake = Warehouse(server, "lake")
    lake.create_namespace("db")
    lake.request("POST", "namespaces/db/tables", {"name": "t", "schema": SCHEMA}).checked()
    return lake


def set_properties(lake, **properties):
    updates = [{"action": "set-properties", "updates": properties}]
    return lake.request("POST", "namespaces/db/tables/t", {"requirements": [], "updates": updates})


def test_the_memory_limit_applies_to_the_catalog(make_server):
    lake = warehouse(make_server(flags=["--memory", "256MiB"]).start())
    refused = set_properties(lake, **{f"{number:x}": "" for number in range(400_000)})
    assert refused.status == 503
    assert b"--memory" in refused.body
    set_properties(lake, small="1").checked()


def test_a_small_commit_pays_for_the_metadata_that_it_rewrites(make_server):
    server = make_server().start()
    set_properties(warehouse(server), large="x" * 40_000).checked()
    Signer(server).admin("limit set --bucket lake --write-bytes 16KiB")
    lake = Warehouse(server.restart(), "lake")
    started = time.monotonic()
    set_properties(lake, small="1").checked()
    assert time.monotonic() - started > 1


def test_the_buckets_of_another_account_hide_no_folder_in_the_console(make_server):
    server = make_server().start()
    _, lab = account(server, "lab")
    for number in range(100):
        lab.s3.create_bucket(Bucket=f"lab-{number}")
    user, s3, visitor = Signer(server).new_user(), server.client(), Visitor(server)
    principal = {"AWS": user.client("sts").get_caller_identity()["Arn"]}
    s3.create_bucket(Bucket="team")
    s3.put_bucket_policy(Bucket="team", Policy=policy(allow("s3:ListBucket", Resource="arn:aws:s3:::team", Principal=principal)))
    visitor.ask("GET", "login")
    visitor.ask("POST", "login", name=user.keys[0], secret=user.keys[1])
    page = visitor.ask("GET", "buckets")
    assert "bucket=team" in page.headers.get("Location", page.data.decode())
