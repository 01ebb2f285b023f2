"""`stonecrop admin probe` against a correct server, and against proxies that break its guarantees."""

import contextlib
import itertools
import json
import re
import signal
import threading

import boto3
import pytest
import yaml

from support.commands import Commands
from support.gateway import Gateway, refusal
from support.probe import Probe
from support.stonecrop import ACCESS_KEY, PATIENCE, ROOT, SECRET_KEY, Server, free_port, wait_until
from support.tls import SecureServer, issue

BUCKET = "stonecrop-probe"
# On a busy disk, a write can exceed the default timeout.
COMMAND = ["admin", "probe", "--timeout", "60s"]
MANUAL = (ROOT / "docs/operate/probe.md").read_text()


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    started = Server(tmp_path_factory.mktemp("probed"), disks=3, flags=["--snapshots", "every:1s:1m"]).start()
    yield started
    started.kill()


@pytest.fixture
def run(store, tmp_path):
    return Commands(tmp_path, store.endpoint)


@pytest.fixture
def proxy(store):
    with Gateway(store) as gateway:
        yield gateway


@pytest.fixture
def start(tmp_path):
    logs = (tmp_path / f"probe{number}.log" for number in itertools.count())
    with contextlib.ExitStack() as probes:
        yield lambda *nodes, **options: probes.enter_context(Probe(next(logs), [node.endpoint for node in nodes], **options))


def keys(store, bucket=BUCKET):
    return {entry["Key"] for entry in store.client().list_objects_v2(Bucket=bucket).get("Contents", [])}


def keys_in_snapshots(store):
    """The schedule may take a snapshot of the empty bucket before the probe turns it off."""
    return [key for bucket in store.client().list_buckets(Prefix=f"{BUCKET}--at-")["Buckets"] for key in keys(store, bucket["Name"])]


@pytest.mark.basic
def test_a_correct_store_passes_with_the_policy_and_the_metrics_of_the_manual(store, proxy, start, run, tmp_path):
    (tmp_path / "policy.json").write_text(re.search("```json(.*?)```", MANUAL, re.DOTALL)[1])
    iam = boto3.client("iam", "us-east-1", endpoint_url=store.endpoint, aws_access_key_id=ACCESS_KEY, aws_secret_access_key=SECRET_KEY)
    iam.create_user(UserName="prober")
    user = iam.create_access_key(UserName="prober")["AccessKey"]
    run("admin", "policy", "create", "prober", "policy.json")
    run("admin", "policy", "attach", "prober", "--user", "prober")
    probe = start(store, proxy, keys=(user["AccessKeyId"], user["SecretAccessKey"]))
    probe.advance()
    page = probe.page()
    assert set(re.findall(r"# TYPE (\w+)", page)) == set(re.findall(r"stonecrop_probe_\w+", MANUAL))
    for rule in yaml.safe_load((ROOT / "monitoring/probe-alerts.yaml").read_text())["groups"][0]["rules"]:
        assert all(f"\n{name}{{" in page for name in re.findall(r"stonecrop_\w+", rule["expr"])), rule
    summary = probe.stop()
    assert summary["result"] == "passed" and not probe.events("failing")
    assert summary["nodes"][1]["requests"] == len(proxy.seen)
    assert not keys(store) & {seen.path.split("/")[-1] for seen in proxy.seen if "/run-" in seen.path}


def cached(request, cache):
    """Repeats the first response that has shown an object."""
    status, headers, content = cache.get(request.path) or request.forward()
    if status == 200 and b"<KeyCount>0<" not in content:
        cache[request.path] = status, headers, content
    return status, headers, content


def flipped(request, _):
    status, headers, content = request.forward()
    return status, headers, content[:-1] + bytes([content[-1] ^ (status == 200)])


def wrong_etag(request, _):
    status, headers, content = request.forward()
    return status, headers, content.replace(b"<ETag>", b"<ETag>0")


def unconditional(request, _):
    """Writes with another client, because the condition is signed."""
    written = request.server.client.put_object(Bucket=BUCKET, Key=request.path.split("/")[-1], Body=request.body)
    return 200, {"etag": written["ETag"]}, b""


FAULTS = {
    "stale GET": ("GET .*/run-", cached, {"stale"}),
    "stale HEAD": ("HEAD .*/run-", cached, {"stale"}),
    "stale listing": ("GET .*prefix=run-.", cached, {"stale"}),
    "corrupt body": ("GET .*/run-.*erasure-coded", flipped, {"corrupt"}),
    "corrupt listing": ("GET .*prefix=run-.", wrong_etag, {"corrupt"}),
    "lost object": ("GET .*/run-", lambda *_: refusal(404, "NoSuchKey"), {"missing"}),
    "lost object in HEAD": ("HEAD .*/run-", lambda *_: (404, {"x-amz-request-id": "1"}, b""), {"missing"}),
    "lost bucket in a listing": ("GET .*prefix=run-.", lambda *_: refusal(404, "NoSuchBucket"), {"missing"}),
    "lost write": ("PUT .*inline", lambda *_: (200, {"etag": '"0"'}, b""), {"missing", "stale"}),
    "lost deletion": ("DELETE ", lambda *_: (204, {}, b""), {"stale"}),
    "ignored If-Match": ("PUT .*/run-.*\n(?s:.*)if-match:", unconditional, {"condition_ignored"}),
    "ignored If-None-Match": ("PUT .*create-and-delete", unconditional, {"condition_ignored"}),
}


@pytest.mark.parametrize("fault", FAULTS)
def test_a_faulty_proxy_is_reported(store, proxy, start, fault):
    (pattern, rule, kinds), cache = FAULTS[fault], {}
    proxy.client = store.client()
    proxy.rule = lambda request: re.match(pattern, f"{request.command} {request.path}\n{request.headers}") and rule(request, cache)
    # The stale GET must be found within a minute at the default rate.
    probe = start(store, proxy, interval="1s" if fault == "stale GET" else "10ms")
    violation = wait_until(lambda: probe.events("violation"), 60, "a violation")[0]
    assert violation["kind"] in kinds and violation["node"] in violation["history"][-1]
    assert violation["node"] == proxy.endpoint or pattern.startswith(("PUT", "DELETE"))
    assert sum(probe.values("violations_total", violation["node"], violation["kind"])) >= 1
    assert probe.stop()["result"] == "failed"


def test_a_race_without_a_winner_is_reported(proxy, start):
    proxy.rule = lambda request: "/run-" in request.path and "if-match" in request.headers and refusal(412, "PreconditionFailed")
    probe = start(proxy)
    assert wait_until(lambda: probe.events("violation"))[0]["kind"] == "false_conflict"


def test_failed_writes_that_take_effect_late_are_no_violation(store, proxy, start):
    held, turns = [], itertools.count()

    def delay(request):
        if request.command in ("PUT", "DELETE") and "/run-" in request.path:
            request.close_connection = True
            held.append(request)
            return refusal(503, "SlowDown")
        if next(turns) % 11 == 0 and held:
            held.pop().forward()
        return None

    proxy.rule = delay
    probe = start(store, proxy)
    probe.advance(10)
    summary = probe.stop()
    assert not summary["violations"] and summary["unchecked"] == [f"writes through {proxy.endpoint}"]
    puts = [(seen.path, seen.headers["content-length"]) for seen in proxy.requests("PUT")]
    assert len(puts) == len(set(puts)), "no write is retried"


def test_rounds_continue_without_a_hung_node(store, proxy, start):
    probe, released = start(proxy, store, timeout=f"{2 * PATIENCE}s"), threading.Event()
    probe.advance()
    proxy.rule = lambda _: released.wait(300) and None
    wait_until(lambda: probe.values("node_up") == [0, 1])
    seen = len(proxy.seen)
    probe.advance()
    assert all(request.path.endswith("?tagging") for request in proxy.seen[seen:])
    released.set()
    wait_until(lambda: probe.events("recovered") and probe.values("node_up") == [1, 1])
    assert probe.stop()["result"] == "passed"


def test_restarts_and_a_paused_probe_cause_no_violation_and_no_growth(store, start):
    paused = start(store)
    paused.advance()
    paused.process.send_signal(signal.SIGSTOP)
    store.client().put_object(Bucket=BUCKET, Key="run-1-results.csv", Body=b"a user's object")
    earlier = keys(store)
    for _ in range(9):
        with start(store) as killed:
            killed.advance(1)
        assert not killed.events("violation")
    assert len(keys(store)) <= 8 * 4 + 2 and keys(store) & earlier == {"runs", "run-1-results.csv"}
    paused.process.send_signal(signal.SIGCONT)
    second = start(store)
    second.advance()
    paused.advance()
    assert paused.stop()["result"] == second.stop()["result"] == "passed"
    assert not keys_in_snapshots(store)


@pytest.mark.nightly
def test_keys_are_replaced_and_the_default_schedule_takes_no_snapshot(store, proxy, start):
    probe, s3 = start(proxy), store.client()
    probe.advance(1)
    s3.create_bucket(Bucket="scheduled")
    s3.put_object(Bucket="scheduled", Key="key", Body=b"")
    first = next(seen.path.split("/")[-1] for seen in proxy.requests("PUT") if "compare-and-swap" in seen.path)
    wait_until(lambda: first not in keys(store) and s3.list_buckets(Prefix="scheduled--at-")["Buckets"])
    probe.advance(1)
    assert not keys_in_snapshots(store)
    assert probe.stop()["result"] == "passed"


def test_other_buckets_are_never_changed(store, proxy, run):
    s3, words = store.client(), [*COMMAND, "--duration", "1s", "--s3", proxy.endpoint, "--bucket"]
    s3.create_bucket(Bucket="photos")
    run(*words, "photos", code=1, said="not the probe's own")
    s3.put_bucket_tagging(Bucket="photos", Tagging={"TagSet": [{"Key": "stonecrop-probe", "Value": "no"}]})
    run(*words, "photos", code=1, said="not the probe's own")
    for name in ("photos/key", "photos--at-now"):
        run(*words, name, code=2, said="expected a bucket name")
    assert {seen.method for seen in proxy.seen} == {"GET", "HEAD"}
    # The bucket appears between the probe's lookup and its CreateBucket.
    proxy.rule = lambda request: request.command == "HEAD" and (404, {"x-amz-request-id": "1"}, b"")
    run(*words, "photos", code=1, said="not the probe's own")
    assert not keys(store, "photos")


def test_a_bucket_that_loses_its_tag_or_keeps_versions_ends_the_probe(make_server, start):
    own = make_server().start()
    probe, s3 = start(own), own.client()
    probe.advance(1)
    tags = s3.get_bucket_tagging(Bucket=BUCKET)["TagSet"]
    s3.delete_bucket_tagging(Bucket=BUCKET)
    assert probe.process.wait(60) == 1 and len(keys(own)) >= 4
    s3.put_bucket_tagging(Bucket=BUCKET, Tagging={"TagSet": tags})
    s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    probe = start(own)
    assert probe.process.wait(60) == 1 and "versioning is enabled" in probe.log.read_text()


def test_a_run_that_has_not_checked_everything_does_not_pass(store, proxy, start, run):
    output = run(*COMMAND, "--duration", "0s", code=1)
    assert f"probing {store.endpoint} " in output and "inconclusive" in output
    run("admin", "probe", "--s3", f"http://127.0.0.1:{free_port()}", code=1, said="cannot connect")
    assert run.start("admin", "probe", "--s3", "127.0.0.1:1").communicate()[1].count(b"the endpoint must be") == 1
    proxy.rule = lambda _: refusal(503, "ServiceUnavailable")
    probe = start(proxy, store)
    probe.advance()
    assert probe.stop()["unchecked"] == [f"reads through {proxy.endpoint}"]


def test_an_object_that_stays_unreadable_does_not_pass(proxy, start):
    probe = start(proxy)
    probe.advance(2)
    proxy.rule = lambda request: request.command == "GET" and "erasure-coded" in request.path and refusal(500, "InternalError")
    (unchecked,) = probe.stop()["unchecked"]
    assert re.match("the final state of .*erasure-coded", unchecked)


def test_the_404_of_a_proxy_without_a_route_is_a_failure_and_no_violation(store, proxy, start):
    proxy.rule = lambda request: "/run-" in request.path and (404, {}, b"no route")
    probe = start(store, proxy)
    probe.advance(2)
    wait_until(lambda: sum(probe.values("requests_total", "HeadObject", "failed")))
    assert not probe.stop()["violations"]


def test_discovery_through_a_load_balancer_finds_each_node(store, proxy, run):
    def two_nodes(request):
        status, headers, content = request.forward()
        if "/cluster" in request.path:
            overview = json.loads(content)
            overview["nodes"] = [overview["nodes"][0] | {"address": f"{host}:1"} for host in ("localhost", "127.0.0.1")]
            content = json.dumps(overview).encode()
        return status, headers, content

    proxy.rule, proxy.behind = two_nodes, ("127.0.0.1", store.admin_port)
    started = run.json(*COMMAND, "--endpoint", proxy.endpoint, "--duration", "0s", code=1)[0]
    assert started["nodes"] == [f"http://localhost:{store.port}", store.endpoint]


def test_tls_certificates_are_verified(tmp_path, request):
    certificate = issue(tmp_path / "certificates", "s3.example.com")
    secure = SecureServer(tmp_path / "server", flags=["--certs-dir", str(certificate.parent)]).start()
    request.addfinalizer(secure.kill)
    run, words = Commands(tmp_path, secure.endpoint), [*COMMAND, "--duration", "0s"]
    run(*words, "--s3", secure.endpoint, code=1, said="certificate")
    for trust in (["--ca-bundle", str(certificate)], ["--insecure", "--s3", secure.endpoint]):
        (node,) = run.json(*words, *trust, code=1)[-1]["nodes"]
        assert node["node"] == secure.endpoint and node["requests"] and not node["failures"]
