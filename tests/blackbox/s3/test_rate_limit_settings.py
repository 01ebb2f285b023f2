"""Management of rate limits: the admin API, the command line, the console, provisioning files and metrics."""

import contextlib
import json
import re
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from playwright.sync_api import expect

from support.browser import HOSTILE
from support.cluster import join_token
from support.forgery import HTTP
from support.kept_store import RELEASES, KeptStore
from support.operators import Signer, allow, outcome
from support.stonecrop import ACCESS_KEY, Server, admin, binary, free_port, s3_client, wait_until

RATES = ("read_requests", "write_requests", "read_bytes", "write_bytes")


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("limits")).start()
    server.client().create_bucket(Bucket="photos")
    yield server
    server.stop()


@pytest.fixture
def root(running):
    signer = Signer(running)
    yield signer
    for subject in limits(signer):
        assert signer.send("DELETE", f"/admin/v2/limits/{subject}").status == 200


def limits(root):
    listed = root.send("GET", "/admin/v2/limits").json()["limits"]
    return {f"{one['scope']}/{one['name']}": tuple(one[rate] for rate in RATES) for one in listed}


def patch(root, subject, **rates):
    return root.send("PATCH", f"/admin/v2/limits/{subject}", json.dumps(rates).encode())


def read(user, count):
    """Returns the outcomes of `count` listings."""
    s3 = s3_client(user.server.endpoint, *user.keys)
    return {outcome(s3.list_objects_v2, Bucket="photos") for _ in range(count)}


def throttle(user):
    wait_until(lambda: "SlowDown" in read(user, 8), what="a rejection")


@contextlib.contextmanager
def reading(user):
    """Keeps the user's key in the usage reports, which cover only the last 10 to 20 seconds."""
    s3, ended = s3_client(user.server.endpoint, *user.keys), threading.Event()

    def repeat():
        while not ended.wait(0.1):
            outcome(s3.list_objects_v2, Bucket="photos")

    with ThreadPoolExecutor(1) as pool:
        reader = pool.submit(repeat)
        try:
            yield
        finally:
            ended.set()
        reader.result()


def scrape(server, path="/metrics/buckets", has_token=True):
    token = has_token and json.loads(admin(server.admin_port, "metrics-token", "--json").stdout)["token"]
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    return HTTP.request("GET", f"http://127.0.0.1:{server.admin_port}{path}", headers=headers).data.decode()


@pytest.mark.parametrize("scope", ["key", "account", "bucket"])
def test_commands_change_only_the_named_rates_and_take_effect(root, scope):
    name = {"key": ACCESS_KEY, "account": "root", "bucket": "photos"}[scope]
    root.admin(f"limit set --{scope} {name} --read-requests 1 --write-requests 7 --read-bytes 10MiB")
    throttle(root)
    changed = root.admin(f"limit set --{scope} {name} --write-requests off --write-bytes 1MB/s")
    assert limits(root) == {f"{scope}/{name}": (1, None, 10 << 20, 10**6)}
    assert root.admin("limit list") == {"limits": [changed]}
    assert re.search(rf"{scope} +{name} .* 1 +off +10.0 MiB", admin(root.server.admin_port, "limit", "list").stdout.decode())
    for _ in range(2):
        root.admin(f"limit delete --{scope} {name}")
    assert limits(root) == {}
    wait_until(lambda: read(root, 8) == {"served"}, what="the end of the limit")


def test_concurrent_changes_are_all_kept(root):
    with ThreadPoolExecutor(4) as pool:
        assert set(pool.map(lambda rate: patch(root, "bucket/photos", **{rate: 50_000}).status, RATES)) == {200}
    assert limits(root) == {"bucket/photos": (50_000,) * 4}


def test_invalid_changes_are_refused(root):
    for flags, status, message in [
        ("--read-requests 1", 2, "--key"),
        ("--bucket photos", 2, "--read-requests"),
        ("--bucket photos --account root --read-requests 1", 2, "cannot be used with"),
        ("--bucket photos --read-requests 0", 2, "`off` removes"),
        ("--bucket photos --read-bytes fast", 2, "MiB"),
        ("--bucket photos --read-bytes 10", 1, "between 16384"),
        ("--account nobody --read-requests 1", 1, "no account `nobody`"),
    ]:
        done = root.run(f"limit set {flags}")
        assert done.returncode == status and message in done.stderr, done
    for subject, code in [
        (f"key/{root.session().keys[0]}", "NoSuchAccessKey"),
        ("key/a%20b", "NoSuchAccessKey"),
        ("account/ROOT", "NoSuchAccount"),
        ("bucket/missing", "NoSuchBucket"),
        ("user/ann", "InvalidRequest"),
    ]:
        assert patch(root, subject, read_requests=1).json()["code"] == code
        assert root.send("DELETE", f"/admin/v2/limits/{subject}").json()["code"] == code
    for rates in [{"reads": 1}, {"read_requests": 0}, {"read_requests": 1.5}, {"read_requests": 1, "write_bytes": 1 << 60}]:
        assert patch(root, "bucket/photos", **rates).status == 400
    assert limits(root) == {}


def test_limits_of_deleted_subjects_are_marked_and_can_be_deleted(root):
    account, s3 = root.admin("account create lab"), root.client("s3")
    s3.create_bucket(Bucket="brief")
    subjects = [f"--key {account['access_key']}", "--account lab", "--bucket brief"]
    created = [root.admin(f"limit set {subject} --read-requests 100") for subject in subjects]
    assert [(one["exists"], one["account"]) for one in created] == [(True, "lab"), (True, None), (True, None)]
    root.admin("account delete lab")
    s3.delete_bucket(Bucket="brief")
    assert admin(root.server.admin_port, "limit", "list").stdout.decode().count("(deleted)") == 3
    assert [root.admin(f"limit delete {subject}")["exists"] for subject in subjects] == [False] * 3
    assert limits(root) == {}


def test_a_limit_ends_only_when_its_name_passes_to_another_owner(root):
    s3, first, second = root.client("s3"), root.new_user().user, root.new_user().user
    keys = ("KEPTKEY", "PASSEDKEY", "CHANGEDKEY")

    def create(*users):
        s3.create_bucket(Bucket="reused")
        for key, user in zip(keys, users, strict=True):
            assert root.iam("CreateAccessKey", UserName=user, AccessKeyId=key, SecretAccessKey="a-reused-secret").status == 200
        root.admin("account create reused")

    create(first, first, first)
    for subject in ("account/reused", "bucket/reused", *(f"key/{key}" for key in keys)):
        assert patch(root, subject, read_requests=100).status == 200
    root.admin("account delete reused")
    s3.delete_bucket(Bucket="reused")
    for key in keys:
        root.iam("DeleteAccessKey", UserName=first, AccessKeyId=key)
    create(first, second, second)
    patch(root, "key/CHANGEDKEY", write_requests=7)
    kept = (100, None, None, None)
    expected = {"bucket/reused": kept, "key/KEPTKEY": kept, "key/CHANGEDKEY": (None, 7, None, None)}
    wait_until(lambda: limits(root) == expected, what="the removal of the old limits")
    wait_until(lambda: "has a new owner" in root.server.log(), what="the warning")


def test_the_console_edits_limits_and_shows_throttled_keys(root, open_tab):
    user, tab = root.new_user(allow("s3:*", "admin:ServerTrace")), open_tab(root.server).log_in()
    key, viewer = user.keys[0], open_tab(root.server).log_in(*user.keys)
    patch(root, "bucket/photos", write_bytes=1_000_001)
    tab.go("limits")
    tab.dialog("New limit", "Save", {"Applies to": "Bucket", "ID or name": "photos", "Read MiB/s": "2.5", "Write requests/s": "9"})
    assert limits(root) == {"bucket/photos": (None, 9, 5 << 19, 1_000_001)}
    tab.follow("photos")
    tab.audit("limit")
    assert "between 1 and" in tab.attempt("Save", {"Write requests/s": "0"})
    with reading(user):
        read(user, 1)
        tab.submit("Save", {"Write requests/s": ""})
        tab.follow(key)
    tab.submit("Save", {"Read requests/s": "1"})
    assert limits(root) == {"bucket/photos": (None, None, 5 << 19, 1_000_001), f"key/{key}": (1, None, None, None)}
    with reading(user):
        throttle(user)
        tab.go("limits")
        for title in ("Limits", "Busiest keys", "Throttled keys"):
            expect(tab.card(title)).to_contain_text(user.user)
        tab.audit("limits")
    viewer.go("limits")
    viewer.sees("photos")
    assert viewer.main.locator("a, button").count() == 0
    root.client("iam").delete_access_key(UserName=user.user, AccessKeyId=key)
    tab.go("limits")
    tab.sees(f"{key} deleted")
    tab.follow(key)
    tab.submit("Remove", confirm=True)
    assert list(limits(root)) == ["bucket/photos"]
    tab.go("limit", scope="key", name=HOSTILE)
    assert "without a slash" in tab.attempt("Save", {"Read requests/s": "1"})
    tab.check_hostile()


def test_reports_are_bounded_and_key_ids_are_protected(make_server):
    root = Signer(make_server().start())
    root.server.client().create_bucket(Bucket="photos")
    user, iam = root.new_user(allow("s3:*", "admin:ServerInfo")), root.client("iam")
    patch(root, f"key/{user.keys[0]}", read_requests=1)
    keys = [iam.create_access_key(UserName=user.user)["AccessKey"] for _ in range(15)]
    # Creating a client is slow, and an idle key leaves the reports after 20 seconds.
    for s3 in [s3_client(root.server.endpoint, key["AccessKeyId"], key["SecretAccessKey"]) for key in keys]:
        outcome(s3.head_bucket, Bucket="photos")
    throttle(user)
    status, named, public = root.admin("limit status"), scrape(root.server), scrape(root.server, "/metrics")
    assert len(status["busiest"]) in (10, 11) and len(set(re.findall('key="(.*?)"', named))) in (10, 11)
    assert [(one["key"], one["user"]) for one in status["throttled"]] == [(user.keys[0], user.user)]
    assert float(re.search(rf'key_rejected_requests_per_second{{key="{user.keys[0]}",account="root"}} (.*)', named)[1]) > 0
    assert float(re.search("\nstonecrop_rejected_requests_per_second (.*)", public)[1]) > 0
    for page in (public, scrape(root.server, has_token=False), scrape(root.server, "/minio/v2/metrics/bucket")):
        assert user.keys[0] not in page
    assert all("admin:ServerTrace" in user.refusal(f"limit {command}") for command in ("list", "status"))


@pytest.mark.nightly
def test_the_series_of_an_idle_key_end(root):
    user = root.new_user(allow("s3:*"))
    read(user, 20)
    assert user.keys[0] in scrape(root.server)
    wait_until(lambda: user.keys[0] not in scrape(root.server), what="the end of the series")


def test_the_status_covers_all_nodes_and_names_silent_ones(make_server):
    addresses = [f"127.0.0.1:{free_port()}" for _ in range(2)]
    first = make_server(flags=["--node-address", addresses[0], "--init"]).start()
    second = make_server(flags=["--node-address", addresses[1], "--join", addresses[0], "--token", join_token(first.output_path)]).start()
    first.client().create_bucket(Bucket="photos")
    root = Signer(first)
    root.admin("limit set --bucket photos --read-requests 1")
    throttle(Signer(second))
    first.client().delete_object(Bucket="photos", Key="none")
    status = root.admin("limit status")
    [key] = status["throttled"]
    assert (status["nodes"], status["silent"]) == ([1, 2], []) and key["read_requests"] > 0 < key["write_requests"]
    second.kill()
    assert "node 2 is not included" in admin(first.admin_port, "limit", "status").stdout.decode()


def test_a_plan_changes_only_its_own_limits(make_server, tmp_path):
    plan = tmp_path / "plan.yaml"
    text = """
users: [{name: ann, keys: [{access_key: ANNSKEY, secret_key: anns-secret-key}], policies: [AmazonS3FullAccess]}]
buckets: [photos, logs]
limits:
  - {key: ANNSKEY, read_requests: RATE, write_bytes: 1MiB, read_bytes: off}
  - {bucket: photos, write_requests: RATE}
  - {bucket: logs, write_requests: RATE}
  - {account: lab, write_requests: 5}
"""
    plan.write_text(text.replace("RATE", "1"))
    root = Signer(make_server(flags=["--provision", str(plan)]).start())
    assert list(limits(root)) == ["key/ANNSKEY", "bucket/logs", "bucket/photos"]
    assert "line 8 of the plan was not set: the account does not exist" in root.server.log()
    throttle(Signer(root.server, "ANNSKEY", "anns-secret-key"))
    for command in ["limit delete --bucket logs", "limit set --bucket photos --write-requests 9", "account create lab"]:
        root.admin(command)
    others = {"account/lab": (None, 5, None, None), "bucket/photos": (None, 9, None, None)}
    for planned, expected in [("1", 1), ("2", 2), ("1", 1)]:
        plan.write_text(text.replace("RATE", planned))
        root.server.restart()
        assert limits(root) == others | {"key/ANNSKEY": (expected, None, None, 1 << 20)}


def test_a_plan_reports_each_invalid_limit(tmp_path):
    cases = {
        "read_requests: 1": "exactly one of",
        "key: ANNSKEY, bucket: logs, read_requests: 1": "exactly one of",
        "bucket: logs, read_bytes: off": "needs a rate",
        "bucket: logs, read_requests: 1": "already has a limit on line 4",
        "account: a, read_requests: 1.000": "whole number",
        "account: b, write_bytes: 5": "between 16384",
        "account: c, reads: 5": "unknown key",
        "key: a/secret, read_requests: 1": "not a valid access key",
    }
    plan = tmp_path / "plan.yaml"
    plan.write_text("limits:\n" + "".join(f"- {{{case}}}\n" for case in cases))
    done = subprocess.run([binary(), "server", "--provision", plan, tmp_path / "disk"], capture_output=True, text=True, timeout=60)
    assert done.returncode == 2 and "a/secret" not in done.stderr
    for line, message in enumerate(cases.values(), 2):
        assert re.search(f"line {line}: .*{message}", done.stderr), done.stderr


def test_limits_need_a_finished_upgrade(tmp_path, request):
    plan = tmp_path / "plan.toml"
    plan.write_text('[[limits]]\naccount = "root"\nread_requests = 1_000\n')
    store = KeptStore(tmp_path, "one", ["--provision", str(plan)]).unpack(RELEASES / "level-5/one-killed.tar.xz")
    request.addfinalizer(store.kill)
    root = Signer(store.start().nodes[0])
    assert "stonecrop admin upgrade finish" in root.refusal("limit set --account root --read-requests 5")
    assert "was not set: finish the upgrade" in root.server.log() and limits(root) == {}
    root.admin("upgrade finish")
    root.server.restart()
    assert limits(root) == {"account/root": (1000, None, None, None)}
