"""`stonecrop mcp`, with the official client and with raw messages. boto3 and the client commands verify the results."""

import asyncio
import base64
import gzip
import json
import random
import re
import shlex
import threading
import time

import boto3
import pytest

from support.gateway import Gateway, refusal
from support.identities import deny, policy
from support.mcp_agent import META, VERSION, Agent, request
from support.snapshots import contents, write
from support.stonecrop import ACCESS_KEY, ROOT, SECRET_KEY, admin, binary, body, wait_until
from support.warehouse import Warehouse

pytestmark = [pytest.mark.first_answer, pytest.mark.one_process]

WRITERS = {"write_object", "copy_object", "delete_object"}
CITIES = b"name,people\nOslo,700000\nLima,10000000\n"


def cancellation(identifier):
    return {"jsonrpc": "2.0", "method": "notifications/cancelled", "params": {"requestId": identifier}}


@pytest.fixture
def agent(run):
    with Agent(run) as started:
        yield started


def keys(items):
    return [item["key"] for item in items]


@pytest.mark.basic
@pytest.mark.parametrize(("mode", "revision"), [("auto", "2026-07-28"), ("legacy", "2025-11-25")])
def test_the_official_client_calls_every_tool_and_only_a_merge_changes_the_origin(run, s3, bucket, mode, revision):
    # The import takes a second, which the collection of other tests should not pay.
    import jsonschema
    import mcp

    write(s3, bucket, {"data/cities.csv": CITIES, "old": b"old"})
    run("snapshot", "create", bucket, "--name", "first")
    digest = run("digest", bucket)

    async def work():
        command = mcp.StdioServerParameters(command=str(binary()), args=["mcp", "--sandbox", bucket], env=run.environment, cwd=run.folder)
        async with mcp.Client(command, mode=mode) as client:
            assert client.protocol_version == revision
            tools = {tool.name: tool for tool in (await client.list_tools()).tools}
            assert {name for name, tool in tools.items() if not tool.annotations.read_only_hint} == WRITERS

            async def call(tool, **arguments):
                jsonschema.validate(arguments, tools.pop(tool).input_schema)
                result = await client.call_tool(tool, arguments)
                assert not result.is_error and json.loads(result.content[0].text) == result.structured_content, result
                return result.structured_content

            assert await call("health") == {"ready": True, "readable": True, "writable": True, "problems": []}
            assert (await call("list_buckets", prefix=bucket))["buckets"][0]["name"] == bucket
            (snapshot,) = (await call("list_snapshots", bucket=bucket))["snapshots"]
            await call("write_object", bucket=bucket, key="new.txt", content="grüß")
            await call("delete_object", bucket=bucket, key="old")
            await call("copy_object", source_bucket=snapshot["bucket"], source_key="old", bucket=bucket, key="copy")
            assert keys((await call("list_objects", bucket=bucket))["entries"]) == ["copy", "data/", "new.txt"]
            assert keys((await call("search_objects", bucket=bucket, name="*.txt"))["entries"]) == ["new.txt"]
            assert (await call("stat_object", bucket=bucket, key="new.txt"))["headers"] == {"content-type": "text/plain"}
            assert (await call("read_object", bucket=bucket, key="new.txt"))["content"] == "grüß"
            sql = "SELECT name FROM S3Object WHERE CAST(people AS INT) > 1000000"
            selected = await call("select_object", bucket=bucket, key="data/cities.csv", format="csv", sql=sql)
            assert selected["records"] == ['{"name":"Lima"}']
            assert (await call("usage", bucket=bucket))["bytes"] == len(CITIES) + 9
            diff = await call("diff", bucket=bucket)
            assert keys(diff["changes"]) == ["copy", "new.txt", "old"] and diff["review"] in client.instructions
            assert not tools
            return diff["review"]

    review, merge, discard = map(shlex.split, re.findall(r": +stonecrop (.*)", asyncio.run(work())))
    assert run(*review).split()[:8] == ["added", "copy", "added", "new.txt", "deleted", "old", "would", "merge"]
    assert run.environment["AWS_ENDPOINT_URL"] in merge
    assert run("digest", bucket) == digest
    run(*merge)
    run(*discard, "--yes")
    assert contents(s3, bucket) == {"copy": b"old", "data/cities.csv": CITIES, "new.txt": "grüß".encode()}


def test_no_argument_causes_a_write_outside_the_fork(server, run, s3, bucket):
    other, fork = f"{bucket}-other", f"{bucket}-sandbox"
    write(s3, bucket, {"a": b"1"})
    run("fork", bucket, other)
    digests = [run("digest", name) for name in (bucket, other)]
    names = [other, bucket.upper(), f"s3://{bucket}", f"{bucket}/", f"{bucket}.", f"{fork}/../{bucket}", f"{fork}--at-forked", ""]
    bad_keys = ["", "/", ".", "..", f"../{bucket}/a", f"x/../../{bucket}/a", f"..\\{bucket}\\a"]
    odd_keys = [f"%2e%2e/{bucket}/a", f"?stonecrop-fork&to={bucket}-x", "a?versionId=1#b", "a\nb", "a..b"]
    calls = {"write_object": {"content": "2"}, "copy_object": {"source_bucket": other, "source_key": "a"}, "delete_object": {}}
    with Gateway(server) as gateway, Agent(run, "--sandbox", bucket, "--endpoint", gateway.endpoint) as agent:
        for tool, more in calls.items():
            for name, key in [(name, "a") for name in names] + [(bucket, key) for key in bad_keys]:
                assert "invalid argument" in agent.error(tool, bucket=name, key=key, **more)
            for key in odd_keys:
                agent(tool, bucket=bucket, key=key, **more)
            assert set(contents(s3, fork)) == {"a", *(odd_keys if more else [])}
        agent.error("copy_object", bucket=bucket, key="b", source_bucket=bucket, source_key=f"../{other}/a")
        creation, *writes = [seen.path for seen in gateway.seen if seen.method not in ("GET", "HEAD")]
        assert creation == f"/{fork}" and all(re.fullmatch(f"/{fork}/[^?]+", path) for path in writes)
    assert [run("digest", name) for name in (bucket, other)] == digests


def test_keys_of_tables_are_not_writable_because_a_merge_would_omit_them(server, run, s3, bucket):
    s3.create_bucket(Bucket=f"{bucket}-plain")
    with Agent(run, "--sandbox", f"{bucket}-plain") as agent:
        assert "Iceberg table" in agent.error("write_object", bucket=f"{bucket}-plain", key=".stonecrop/catalog/warehouse.json", content="1")
    lake = Warehouse(server, bucket)
    lake.create_namespace("db")
    folders = [lake.create_table("db.managed").folder, lake.create_table("db.chosen", location=f"s3://{bucket}/a/b c").folder]
    calls = {"write_object": {"content": "1"}, "copy_object": {"source_bucket": bucket, "source_key": "a/b"}, "delete_object": {}}
    folders.append(f"tables/staged-{'0' * 24}/")
    with Agent(run, "--sandbox", bucket) as agent:
        agent("write_object", bucket=bucket, key="a/b", content="1")
        agent("write_object", bucket=bucket, key="a/" + "x" * 1020 + "/b", content="1")
        for tool, more in calls.items():
            for key in [".stonecrop/catalog/warehouse.json", *(f"{folder}data/notes" for folder in folders)]:
                assert "Iceberg table" in agent.error(tool, bucket=bucket, key=key, **more)
    assert len(contents(s3, f"{bucket}-sandbox")) == len(contents(s3, bucket)) + 2


def test_a_restart_resumes_its_fork_and_adopts_no_other_bucket(server, run, s3, bucket):
    fork = f"{bucket}-sandbox"
    run("alias", "create", "prod", server.endpoint, ACCESS_KEY, SECRET_KEY)
    with Agent(run, "--sandbox", f"prod/{bucket}", AWS_SECRET_ACCESS_KEY="wrong") as agent:
        agent("write_object", bucket=bucket, key="a", content="1")
    assert "Created" in agent.log and f"stonecrop merge prod/{fork} prod/{bucket}\n" in agent.log
    with Agent(run, "--sandbox", bucket) as agent:
        assert agent("read_object", bucket=bucket, key="a")["content"] == "1"
        tags = s3.get_bucket_tagging(Bucket=fork)["TagSet"]
        run("rb", "--with-objects", "--yes", f"s3://{fork}")
        assert "has been deleted" in agent.error("write_object", bucket=bucket, key="a", content="2")
        assert all("has been deleted" in agent.error(tool, bucket=bucket) for tool in ("list_objects", "diff"))
        s3.create_bucket(Bucket=fork)
        s3.put_bucket_tagging(Bucket=fork, Tagging={"TagSet": tags})
        assert "not a sandbox" in agent.error("write_object", bucket=bucket, key="a", content="2")
        assert all("not a sandbox" in agent.error(tool, bucket=bucket) for tool in ("list_objects", "usage"))
    assert "Resumed" in agent.log and contents(s3, fork) == {}
    run("fork", bucket, f"{bucket}-staging")
    for name, said in [
        (fork, "not a sandbox"),
        (f"{bucket}-staging", "not a sandbox"),
        (bucket, "differ"),
        (f"{bucket}--at-x", "snapshot"),
    ]:
        assert run("mcp", "--sandbox", bucket, "--fork", name, code=1, said=said) == ""
    assert run("mcp", "--sandbox", f"{bucket}-missing", code=1, said="NoSuchBucket") == ""
    assert run("mcp", "--json", code=2, said="--json") == ""


def test_conditional_writes_with_the_policy_of_the_manual(server, run, s3, bucket):
    document = re.findall(r"```json\n(.*?)```", (ROOT / "docs/use/mcp.md").read_text(), re.S)[-1].replace("photos", bucket)
    root = {"aws_access_key_id": ACCESS_KEY, "aws_secret_access_key": SECRET_KEY}
    iam = boto3.client("iam", "us-east-1", endpoint_url=server.endpoint, **root)
    iam.create_user(UserName=bucket)
    iam.put_user_policy(UserName=bucket, PolicyName="agent", PolicyDocument=document)
    key = iam.create_access_key(UserName=bucket)["AccessKey"]
    user = {"AWS_ACCESS_KEY_ID": key["AccessKeyId"], "AWS_SECRET_ACCESS_KEY": key["SecretAccessKey"]}
    s3.create_bucket(Bucket=f"{bucket}-private")
    with Agent(run, "--sandbox", bucket, **user) as agent:
        name = {"bucket": bucket, "key": "a"}
        etag = agent("write_object", **name, content="1", overwrite=False)["etag"]
        assert "Precondition" in agent.error("write_object", **name, content="2", overwrite=False)
        agent("write_object", **name, content="/wA=", encoding="base64", content_type="x/y", if_match=etag)
        assert "Precondition" in agent.error("write_object", **name, content="3", if_match=etag)
        assert "Precondition" in agent.error("delete_object", **name, if_match=etag)
        assert "has changed" in agent.error("read_object", **name, if_match=etag)
        agent("copy_object", source_bucket=bucket, source_key="a", bucket=bucket, key="b")
        agent("delete_object", **name)
        assert "NoSuchKey" in agent.error("delete_object", **name)
        assert keys(agent("diff", bucket=bucket)["changes"]) == ["b"]
        assert "AccessDenied" in agent.error("list_objects", bucket=f"{bucket}-private")
    stored = s3.get_object(Bucket=f"{bucket}-sandbox", Key="b")
    assert (stored["Body"].read(), stored["ContentType"]) == (b"\xff\0", "x/y")
    run("merge", f"{bucket}-sandbox", bucket, code=1, **user)


def test_a_later_quota_and_denial_of_the_origin_bind_the_sandbox(server, run, s3, bucket):
    write(s3, bucket, {"secret": b"1"})
    with Agent(run, "--sandbox", bucket) as agent:
        agent("write_object", bucket=bucket, key="a", content="1")
        assert admin(server.admin_port, "bucket", "quota", bucket, "--objects", "2").returncode == 0
        assert "Quota" in agent.error("write_object", bucket=bucket, key="b", content="1")
        s3.put_bucket_policy(Bucket=bucket, Policy=policy(deny("s3:GetObject", f"arn:aws:s3:::{bucket}/secret", Principal="*")))
        for name in (bucket, f"{bucket}-sandbox", f"{bucket}-sandbox--at-forked"):
            assert "AccessDenied" in agent.error("read_object", bucket=name, key="secret")
        s3.delete_bucket_policy(Bucket=bucket)
        assert agent("read_object", bucket=bucket, key="secret")["content"] == "1"


def test_an_edit_keeps_the_metadata_and_the_tags(run, s3, bucket):
    kept = {"ContentType": "text/markdown", "CacheControl": "no-cache", "Metadata": {"owner": "ann"}}
    write(s3, bucket, {"notes.txt": b"1"}, Tagging="team=a%20b", ContentEncoding="gzip", **kept | {"Metadata": {"owner": "ann", "mtime": "1"}})
    with Agent(run, "--sandbox", bucket) as agent:
        agent("write_object", bucket=bucket, key="notes.txt", content="2")
    run("merge", f"{bucket}-sandbox", bucket)
    found = s3.get_object(Bucket=bucket, Key="notes.txt")
    assert found["Body"].read() == b"2" and {name: found[name] for name in kept} == kept and "ContentEncoding" not in found
    assert s3.get_object_tagging(Bucket=bucket, Key="notes.txt")["TagSet"] == [{"Key": "team", "Value": "a b"}]


def test_replaced_objects_stay_encrypted_and_the_review_covers_a_second_merge(run, s3, bucket):
    write(s3, bucket, {"written": b"1", "copied": b"1"}, ServerSideEncryption="AES256")
    write(s3, bucket, {"customer": b"1"}, SSECustomerAlgorithm="AES256", SSECustomerKey="k" * 32)
    with Agent(run, "--sandbox", bucket) as agent:
        for key in "written", "plain":
            agent("write_object", bucket=bucket, key=key, content="2")
        agent("copy_object", source_bucket=bucket, source_key="plain", bucket=bucket, key="copied")
        agent.error("write_object", bucket=bucket, key="customer", content="2")
        agent("delete_object", bucket=bucket, key="customer")
        run("merge", f"{bucket}-sandbox", bucket)
        agent("delete_object", bucket=bucket, key="plain")
    names = ["written", "copied", "plain"]
    assert contents(s3, bucket) == dict.fromkeys(names, b"2")
    assert [s3.head_object(Bucket=bucket, Key=key).get("ServerSideEncryption") for key in names] == ["AES256", "AES256", None]
    assert run(*shlex.split(re.search("Review.*: +stonecrop (.*)", agent.log)[1])).split()[:2] == ["deleted", "plain"]


def test_truncated_listings_continue_without_gaps(run, agent, s3, bucket):
    run("snapshot", "create", bucket, "--name", "empty")
    objects = {f"{number:02}{chr(1) * 900}/{number}.txt": bytes(number) for number in range(24)} | {"z/1": b"", "z/2": b"", "zz": b""}
    write(s3, bucket, objects)
    names = sorted(objects)
    for limit in 1, 1000:
        assert keys(agent.all("entries", "list_objects", bucket=bucket, recursive=True, limit=limit)) == names
        assert keys(agent.all("entries", "list_objects", bucket=bucket, limit=limit)) == sorted({re.sub("/.*", "/", key) for key in names})
        assert keys(agent.all("changes", "diff", bucket=bucket, limit=limit, **{"from": f"{bucket}--at-empty"})) == names
        criteria = {"name": "*.t?t", "larger_than": 2, "smaller_than": 20, "newer_than": 3600}
        assert keys(agent.all("entries", "search_objects", bucket=bucket, scan_limit=limit, **criteria)) == names[3:20]
        pages = agent.pages("usage", bucket=bucket, scan_limit=limit)
        assert len(pages) > 1 and [sum(page[field] for page in pages) for field in ("objects", "bytes")] == [27, sum(range(24))]
    assert agent("search_objects", bucket=bucket, older_than=3600)["entries"] == []
    assert agent("usage", bucket=bucket, prefix="z")["folders"] == [{"prefix": "z/", "objects": 2, "bytes": 0}]


@pytest.mark.nightly
def test_listings_cross_the_pages_of_the_server(run, agent, bucket):
    names = [f"{number:04}" for number in range(1010)]
    (run.folder / "files").mkdir()
    for name in names:
        (run.folder / "files" / name).write_text("x")
    run("sync", "files", f"s3://{bucket}")
    assert keys(agent.all("entries", "list_objects", bucket=bucket, limit=1000)) == names
    assert keys(agent("search_objects", bucket=bucket, name="?009")["entries"]) == ["0009", "1009"]
    assert [page["objects"] for page in agent.pages("usage", bucket=bucket, scan_limit=1000)] == [1000, 10]


def test_reads_continue_to_the_exact_content(agent, s3, bucket):
    objects = {"text": '€😀\n"'.encode() * 9000, "escapes": bytes(40_000), "binary": body(70_000), "cut": b"a\xe2\x82", "empty": b""}
    write(s3, bucket, objects)
    decode = {"utf-8": str.encode, "base64": base64.b64decode}
    for key, content in objects.items():
        pages = agent.pages("read_object", bucket=bucket, key=key, length=32767)
        assert b"".join(decode[page["encoding"]](page["content"]) for page in pages) == content
        assert {page["encoding"] for page in pages} == {"base64" if key in ("binary", "cut") else "utf-8"}
    assert "not valid UTF-8" in agent.error("read_object", bucket=bucket, key="binary", encoding="utf-8")
    tail = agent("read_object", bucket=bucket, key="text", offset=4, length=8, encoding="utf-8")
    assert (tail["offset"], tail["content"], tail["next"]["offset"]) == (7, '\n"€', 12)
    assert "only 3 bytes" in agent.error("read_object", bucket=bucket, key="cut", offset=4)


def test_select_continues_and_never_reports_a_broken_result_as_complete(server, run, s3, bucket):
    rows = [{"n": number, "text": "x" * 500} for number in range(300)]
    parquet = (ROOT / "crates/services/s3-select/tests/samples/dictionary-gzip.parquet").read_bytes()
    lines = "\n".join(map(json.dumps, rows)).encode()
    write(s3, bucket, {"gz": gzip.compress(lines), "bad": lines * 8 + b"{]", "tsv": b"x" * 70_000 + b"\n#a\tb\n", "parquet": parquet})
    query = {"tool": "select_object", "bucket": bucket, "sql": "SELECT * FROM S3Object"}
    tsv = query | {"key": "tsv", "format": "csv", "csv_header": False, "csv_delimiter": "\t"}
    with Gateway(server) as gateway, Agent(run, "--endpoint", gateway.endpoint) as agent:
        assert list(map(json.loads, agent.all("records", **query, key="gz", format="json-lines", compression="gzip"))) == rows
        assert len(agent(**query, key="parquet", format="parquet", limit=1)["records"]) == 1
        assert "JSONParsingError" in agent.error(**query, key="bad", format="json", skip=10_000)
        assert "require the format csv" in agent.error(**tsv | {"format": "json"})
        assert "skip=1" in agent.error(**tsv)
        assert agent(**tsv, skip=1)["records"] == ['{"_1":"#a","_2":"b"}']
        changing = query | {"key": "bad", "format": "json", "limit": 1}
        continuation = agent(**changing)["next"]
        write(s3, bucket, {"bad": lines})
        assert "has changed" in agent.error(**changing, **continuation)
        for damage in (lambda stream: stream[:-1], lambda stream: stream.replace(b"#a", b"#b")):
            gateway.rule = lambda seen, damage=damage: seen.command == "POST" and (200, {}, damage(seen.forward()[2]))
            assert "event stream" in agent.error(**tsv, skip=1)


def test_results_have_no_secret_and_health_reports_failures(server, run, agent, s3, bucket):
    write(s3, bucket, {"env": f"key\n{SECRET_KEY}\n".encode()}, Metadata={"note": SECRET_KEY})
    pages = agent.pages("read_object", bucket=bucket, key="env", length=6)
    assert "".join(page["content"] for page in pages) == f"key\n{'*' * len(SECRET_KEY)}\n" and pages[0]["redacted"]
    agent("stat_object", bucket=bucket, key="env")
    agent("select_object", bucket=bucket, key="env", format="csv", sql="SELECT * FROM S3Object")
    with Gateway(server) as gateway, Agent(run, "--endpoint", gateway.endpoint, AWS_SESSION_TOKEN="t0ken") as temporary:
        gateway.rule = lambda seen: refusal(400, "InvalidToken", f"bad {seen.headers['x-amz-security-token']}")
        assert temporary.error("list_buckets") == "InvalidToken: bad *****"
        gateway.rule = lambda seen: (503, {}, b"no disks") if seen.path.endswith("/cluster") else None
        assert temporary("health") == {"ready": True, "readable": True, "writable": False, "problems": ["not writable: no disks"]}


def test_the_default_is_read_only_and_schemas_are_enforced(agent, bucket):
    tools = agent.ask(request(1, "tools/list", _meta=META))["result"]["tools"]
    for name in WRITERS:
        assert agent.ask(request(1, "tools/call", name=name, _meta=META))["error"]["code"] == -32602
    for tool in tools:
        schema = tool["inputSchema"]
        valid = {name: schema["properties"][name].get("enum", [bucket])[0] for name in schema["required"]}
        assert tool["annotations"]["readOnlyHint"] and '"typo"' in agent.error(tool["name"], **valid, typo=1)
        assert not valid or "required" in agent.error(tool["name"])
        for name, rules in schema["properties"].items():
            for value in None, [], -1, 1.5, rules.get("maximum", 0) + 1, "x" * (rules.get("maxLength", 255) + 1):
                assert f'invalid argument "{name}"' in agent.error(tool["name"], **valid | {name: value})
    agent("list_objects", bucket=bucket, limit=2.0)


@pytest.mark.parametrize("revision", ["2024-11-05", "2025-03-26", "2025-06-18", "2025-11-25", "2099-01-01"])
def test_version_negotiation(agent, revision):
    assert agent.ask(request("p", "ping")) == {"jsonrpc": "2.0", "id": "p", "result": {}}
    assert agent.ask(request(1, "tools/list"))["error"]["code"] == -32602
    error = agent.ask(request(2, "server/discover", _meta=META | {VERSION: "2099-01-01"}))["error"]
    assert error["code"] == -32022 and META[VERSION] in error["data"]["supported"]
    assert agent.ask(request(3, "initialize", protocolVersion=revision))["result"]["protocolVersion"] == min(revision, "2025-11-25")
    assert ("structuredContent" in agent.ask(request(4, "tools/call", name="health"))["result"]) == (revision >= "2025-06-18")
    assert agent.ask(request(5, "resources/list"))["error"]["code"] == -32601
    batch = agent.ask([request(6, "tools/call", name="health"), cancellation(99), request(7, "ping")])
    assert [item["id"] for item in batch] == [6, 7] if revision == "2025-03-26" else batch["error"]["code"] == -32600


def test_calls_are_bounded_and_cancellation_frees_them(server, run):
    release = threading.Event()
    with Gateway(server) as gateway, Agent(run, "--endpoint", gateway.endpoint) as agent:
        gateway.rule = lambda seen: seen.path.endswith("=stuck") and release.wait(60) and seen.forward()
        for number in range(100, 164):
            agent.send(request(number, "tools/call", name="list_buckets", arguments={"prefix": "stuck"}, _meta=META))
        wait_until(lambda: len(gateway.seen) >= 8)
        assert "too many calls" in agent.error("health")
        assert agent.ask(request(100, "ping"))["error"]["code"] == -32600
        assert agent.ask(request(2, "ping"))["result"] == {} and len(gateway.seen) == 8
        for number in reversed(range(100, 164)):
            agent.send(cancellation(number))
        assert agent("health")["ready"]
        release.set()


@pytest.mark.nightly
def test_a_stalled_server_causes_partial_results_and_timeouts(server, run, s3, bucket):
    write(s3, bucket, {"a": b"1"})
    release = threading.Event()
    stuck = request(2, "tools/call", name="list_buckets", arguments={"prefix": "stuck"}, _meta=META)

    def stall(seen):
        if "=stuck" in seen.path:
            release.wait(240)
            return refusal(503, "SlowDown")
        status, headers, page = seen.forward()
        return (
            status,
            headers,
            page.replace(b"false</IsTruncated>", b"true</IsTruncated><NextContinuationToken>stuck</NextContinuationToken>"),
        )

    with Gateway(server) as gateway, Agent(run, "--endpoint", gateway.endpoint) as agent:
        gateway.rule = stall
        start = time.monotonic()
        agent.send(stuck)
        usage = agent("usage", bucket=bucket)
        assert (usage["objects"], usage["next"]) == (1, {"after": "a"}) and time.monotonic() - start >= 10
        assert "the call timed out" in run("mcp", "--endpoint", gateway.endpoint, standard_input=json.dumps(stuck).encode())
        assert 15 <= time.monotonic() - start < 50
        assert b"the call timed out" in agent.process.stdout.readline() and time.monotonic() - start >= 50
        assert agent("health")["ready"]
        release.set()


@pytest.mark.parametrize("seed", [1, 2])
def test_random_input_never_desynchronizes_the_reader(run, seed):
    chance = random.Random(seed)
    values = [None, True, -1, 0.5, 1 << 70, "", "ping", "\ud800", "x" * 300, [], [{}], {}, META, {VERSION: 1}]

    def line():
        method = chance.choice(["initialize", "server/discover", "tools/call", "ping", "notifications/cancelled"])
        message = request(7, method, name="read_object", arguments={}, protocolVersion="1", requestId=7, _meta=META)
        for fields in chance.sample([message, message["params"]], chance.randrange(3)):
            del fields[name := chance.choice(list(fields))]
            fields.update(chance.choice([{}, {name: chance.choice(values)}]))
        data = bytearray(json.dumps(message).encode())
        for _ in range(chance.choice([0, 0, 1, 8])):
            start = chance.randrange(len(data))
            data[start : start + chance.randrange(3)] = chance.randbytes(chance.randrange(3))
        return bytes(data)

    ping = json.dumps(request(7, "ping")).encode()
    lines = [ping.ljust(4 << 20), ping.rjust((4 << 20) + 1), b"[" * 100_000, b"\xff", ping + b"\r", b"", *(line() for _ in range(1500))]
    marks = [f"mark{number}" for number in range(len(lines))]
    stream = b"\n".join(text + b"\n" + json.dumps(request(mark, "ping")).encode() for text, mark in zip(lines, marks, strict=True))
    replies = [json.loads(text) for text in run("mcp", standard_input=stream).split("\n")[:-1]]
    assert all(reply["jsonrpc"] == "2.0" and ("result" in reply) != ("error" in reply) for reply in replies)
    identifiers = [reply["id"] for reply in replies if "id" in reply]
    assert None not in identifiers and [name for name in identifiers if str(name).startswith("mark")] == marks
    assert [reply.get("error", {}).get("code") for reply in replies[:10:2]] == [None, -32600, -32700, -32700, None]
