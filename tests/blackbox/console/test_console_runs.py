"""Restores and merges that the console runs in the background, and unfinished ones in both clients."""

import contextlib
import html
import http.client
import io
import json
import re
import shlex
import subprocess
import tarfile
import time
import urllib.parse

import pytest
from support.console_pages import Visitor
from support.entrances import Keys, call_iam
from support.signed import send
from support.stonecrop import ACCESS_KEY, SECRET_KEY, Server, admin, binary

KEYS = 5000


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("console-runs")).start()
    yield server
    server.stop()


@pytest.fixture(scope="module")
def s3(own):
    return own.client()


@pytest.fixture
def command(own, tmp_path):
    keys = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
    variables = {"HOME": str(tmp_path), "AWS_ENDPOINT_URL": own.endpoint, **keys}
    return lambda *words: subprocess.run([binary(), *words], env=variables, cwd=tmp_path, text=True, capture_output=True, check=True)


def fill(s3, bucket, number):
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as writer:
        for index in range(number):
            writer.addfile(tarfile.TarInfo(f"logs/{index:04}"))
    s3.put_object(Bucket=bucket, Key="all.tar", Body=archive.getvalue(), Metadata={"snowball-auto-extract": "true"})


@contextlib.contextmanager
def slowed(server, bucket):
    """Makes each page of a run take a second."""
    admin(server.admin_port, "limit", "set", "--bucket", bucket, "--write-requests", "1").check_returncode()
    # A limit takes effect within a second, and a fast machine runs most pages in that time.
    until(lambda: send(server, "DELETE", f"/{bucket}/absent").status == 503)
    yield
    admin(server.admin_port, "limit", "delete", "--bucket", bucket).check_returncode()


def count(s3, bucket):
    return sum(page["KeyCount"] for page in s3.get_paginator("list_objects_v2").paginate(Bucket=bucket))


def text(visitor, page):
    return html.unescape(visitor.ask("GET", page).data.decode())


def until(condition):
    deadline = time.monotonic() + 240
    while not (result := condition()):
        assert time.monotonic() < deadline
        time.sleep(0.02)
    return result


def test_a_restore_finishes_after_its_connection_is_closed(own, s3, bucket):
    s3.create_bucket(Bucket=f"{bucket}--at-empty")
    fill(s3, bucket, KEYS)
    visitor = Visitor(own).log_in()
    connection = http.client.HTTPConnection("127.0.0.1", own.admin_port)
    form = urllib.parse.urlencode({"token": visitor.token, "do": "restore", "confirmed": "yes"})
    with slowed(own, bucket):
        connection.request("POST", f"/console/changes?bucket={bucket}&snapshot=empty&prefix=logs/", form, visitor.headers)
        link = until(lambda: re.search(r'"/console/(run\?[^"]+)"', text(visitor, f"time?bucket={bucket}")))[1]
        connection.close()
        assert s3.list_objects_v2(Bucket=bucket, MaxKeys=1)["KeyCount"]
    visitor.ask("POST", "", do="log-out")

    visitor = Visitor(own).log_in()
    until(lambda: "Restored all objects with the prefix" in text(visitor, link))
    assert count(s3, bucket) == 0
    assert "in progress" not in text(visitor, f"time?bucket={bucket}")


@pytest.mark.nightly
def test_a_merge_that_fails_midway_is_continued_and_undone(own, s3, bucket, command):
    def merge():
        return visitor.ask("POST", f"merge?bucket={bucket}&from={bucket}-fork&unencrypted=true", do="merge", confirmed="yes")

    def result(response):
        if response.status != 303:
            return response.data.decode()
        page = response.headers["Location"].removeprefix("/console/")
        return until(lambda: "You can close this page" not in (shown := text(visitor, page)) and shown)

    command("fork", bucket, f"{bucket}-fork")
    fill(s3, f"{bucket}-fork", KEYS)
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    visitor = Visitor(own).log_in()
    with slowed(own, bucket):
        response = merge()
        # The first page has returned its warning once the second one has started.
        until(lambda: s3.list_objects_v2(Bucket=bucket, MaxKeys=1, StartAfter="logs/0999")["KeyCount"])
        admin(own.admin_port, "bucket", "quota", bucket, "--objects", "1").check_returncode()
    shown = result(response)
    assert "The merge is incomplete" in shown and "stay unencrypted" in shown and 0 < count(s3, bucket) < KEYS
    assert "is in progress or was interrupted" in text(visitor, f"time?bucket={bucket}")

    admin(own.admin_port, "bucket", "quota", bucket, "--none").check_returncode()
    undo = re.search(r"restore the snapshot ([\w-]+)", result(merge()))[1]
    assert count(s3, bucket) == KEYS
    result(visitor.ask("POST", f"changes?bucket={bucket}&snapshot={undo}", do="restore", confirmed="yes"))
    assert count(s3, bucket) == 0


@pytest.mark.parametrize(("advice", "left"), [("continue", 0), ("undo", 3)])
@pytest.mark.parametrize("client", ["command", "console"])
def test_an_unfinished_restore_is_listed_until_its_advice_is_followed(own, s3, bucket, command, client, advice, left):
    def unfinished():
        return json.loads(send(own, "GET", f"/{bucket}?stonecrop-snapshots").read()).get("unfinished")

    s3.create_bucket(Bucket=f"{bucket}--at-empty")
    fill(s3, bucket, 3)
    assert send(own, "POST", f"/{bucket}?stonecrop-restore&to=empty&prefix=logs%2F&max-keys=1&undo=before").status == 200
    s3.put_object(Bucket=bucket, Key="later")
    assert unfinished() == [{"to": "empty", "from": None, "prefix": "logs/", "key": None, "table": None, "undo": "before"}]
    if client == "command":
        printed = re.search(f"to {advice} it[^:]*: stonecrop (.*)", command("snapshot", "list", bucket).stderr)[1]
        command(*shlex.split(printed), "--yes")
    else:
        visitor = Visitor(own).log_in()
        page = re.search(f'"/console/([^"]+)">{advice.title()} it', text(visitor, f"time?bucket={bucket}"))[1]
        assert visitor.ask("POST", page, do="restore", confirmed="yes").status == 303
    until(lambda: unfinished() is None)
    assert count(s3, bucket) == left + 1


@pytest.mark.parametrize("undone", ["", "&prefix=logs%2F", "&prefix=logs%2F&max-keys=1"])
@pytest.mark.parametrize("operation", ["restore", "merge"])
def test_a_run_stops_once_its_undo_has_begun(own, s3, bucket, command, operation, undone):
    def post(query):
        response = send(own, "POST", f"/{bucket}?stonecrop-{query}")
        return response.status, response.read().decode()

    fill(s3, bucket, 1)
    command("fork", bucket, f"{bucket}-fork")
    fill(s3, f"{bucket}-fork", 4)
    if operation == "restore":
        fill(s3, bucket, 4)
        s3.create_bucket(Bucket=f"{bucket}--at-full")
        for index in range(1, 4):
            s3.delete_object(Bucket=bucket, Key=f"logs/{index:04}")
    run = "restore&to=full&prefix=logs%2F" if operation == "restore" else f"merge&from={bucket}-fork&prefix=logs%2F"
    assert post(f"{run}&undo=first&max-keys=2")[0] == 200 and 1 < count(s3, bucket) < 4
    assert post(f"restore&to=first&undo=second{undone}")[0] == 200
    left = count(s3, bucket)
    status, body = post(f"{run}&undo=first&after=logs%2F0001")
    assert status == 409 and "<StonecropReason>Undone<" in body and count(s3, bucket) == left

    # A new attempt is a new decision of the user.
    assert post(f"{run}&undo=third&max-keys=2")[0] == 200
    assert post(f"{run}&undo=third&after=logs%2F0000")[0] == 200 and count(s3, bucket) == 4


@pytest.mark.parametrize(
    "history",
    [
        # A continuation that has changed nothing yet.
        ["one to=empty max-keys=1", "two to=empty max-keys=1 after=logs/0003", "back to=one", "!two to=empty after=logs/0000"],
        # A repetition stops an undo.
        ["one to=empty", "back to=one max-keys=1", "two to=empty", "!back to=one after=logs/0000"],
        # One of two concurrent attempts has finished.
        ["one to=empty max-keys=1", "two to=empty max-keys=1", "one to=empty", "two to=empty", "back to=one", "!two to=empty"],
        # A concurrent attempt has replaced one that had changed nothing.
        ["one to=empty max-keys=1", "two to=empty after=logs/0003", "one to=empty", "back to=one", "!two to=empty after=logs/0000"],
        # A repetition revives no stopped attempt, whether or not the undo has finished.
        ["one to=empty max-keys=1", "back to=one", "two to=empty max-keys=1", "!one to=empty after=logs/0000"],
        ["one to=empty max-keys=2", "back to=one max-keys=1", "two to=empty max-keys=1", "!one to=empty after=logs/0001", "two to=empty"],
        # The same holds for an attempt that had changed nothing when a concurrent one began.
        ["one to=empty max-keys=1", "two to=empty after=logs/0003", "one to=empty", "back to=one", "again to=empty", "!two to=empty"],
        # An undo of keys that the run has not reached yet changes nothing.
        ["one to=empty max-keys=1", "back to=one key=logs/0003", "!one to=empty after=logs/0000"],
        # A repetition with other keys stops an undo too.
        ["one to=empty", "back to=one max-keys=1", "two to=empty key=logs/0000", "!back to=one after=logs/0000"],
        # The restore of another key stops nothing.
        ["one to=empty max-keys=1", "back to=one key=other", "one to=empty after=logs/0000"],
    ],
)
def test_only_the_earlier_of_two_opposing_runs_is_refused(own, s3, bucket, history):
    s3.create_bucket(Bucket=f"{bucket}--at-empty")
    fill(s3, bucket, 4)
    for step in history:
        undo, *parameters = step.lstrip("!").split()
        query = {"undo": undo} | dict(parameter.split("=") for parameter in parameters)
        query |= {} if "key" in query else {"prefix": "logs/"}
        s3.put_object(Bucket=bucket, Key="other", Body=step)
        response = send(own, "POST", f"/{bucket}?stonecrop-restore&{urllib.parse.urlencode(query)}")
        assert (response.status, b">Undone<" in response.read()) == ((409, True) if step[0] == "!" else (200, False)), step


def test_the_interrupted_undo_of_an_interrupted_merge_is_not_offered_for_an_undo(own, s3, bucket, command):
    def post(query):
        assert send(own, "POST", f"/{bucket}?stonecrop-{query}&prefix=logs%2F").status == 200
        return [run["undo"] for run in json.load(send(own, "GET", f"/{bucket}?stonecrop-snapshots")).get("unfinished", [])]

    command("fork", bucket, f"{bucket}-fork")
    fill(s3, f"{bucket}-fork", 4)
    assert post(f"merge&from={bucket}-fork&undo=one&max-keys=2") == ["one"]
    assert post("restore&to=one&undo=back&max-keys=1") == ["one"]
    assert post(f"merge&from={bucket}-fork&undo=two") == [] and count(s3, bucket) == 4


def test_a_restricted_key_of_the_same_user_cannot_read_a_run(own, s3, bucket, tmp_path):
    def log_in(*flags):
        created = json.loads(admin(own.admin_port, "key", "create", "ann", "--json", *flags).stdout)
        visitor = Visitor(own)
        visitor.ask("GET", "login")
        visitor.ask("POST", "login", name=created["access_key"], secret=created["secret_key"])
        assert visitor.ask("GET", "").status == 200
        return visitor

    def allowing(action):
        return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": action, "Resource": "*"}]})

    root = Keys(ACCESS_KEY, SECRET_KEY)
    call_iam(own, root, "CreateUser", UserName="ann").checked()
    call_iam(own, root, "PutUserPolicy", UserName="ann", PolicyName="all", PolicyDocument=allowing(["s3:*", "stonecrop:*"])).checked()
    (tmp_path / "limited.json").write_text(allowing("s3:ListAllMyBuckets"))
    starter, other, limited = log_in(), log_in(), log_in("--policy", str(tmp_path / "limited.json"))
    s3.create_bucket(Bucket=f"{bucket}--at-empty")
    fill(s3, bucket, KEYS)
    page = f"changes?bucket={bucket}&snapshot=empty&prefix=logs/"
    with slowed(own, bucket):
        link = starter.ask("POST", page, do="restore", confirmed="yes").headers["Location"].removeprefix("/console/")
        assert limited.ask("POST", page, do="restore", confirmed="yes").status == 403
    assert [visitor.ask("GET", link).status for visitor in (starter, other, limited)] == [200, 200, 404]


@pytest.mark.parametrize("action", ["rename", "delete"])
def test_an_object_that_was_written_behind_a_step_is_reported(own, s3, bucket, action):
    for key in ["old/a", "old/z"]:
        s3.put_object(Bucket=bucket, Key=key)
    step = {"do": action, "folder": "old/", "name": "new", "confirmed": "yes", "cursor": "old/m"}
    response = Visitor(own).log_in().ask("POST", f"objects?bucket={bucket}", **step)
    assert response.status == 409 and "written meanwhile remain in “old/”" in response.data.decode()
    assert [entry["Key"] for entry in s3.list_objects_v2(Bucket=bucket, Prefix="old/")["Contents"]] == ["old/a"]


def test_a_page_of_skipped_objects_hides_no_object_that_was_written_behind_a_step(own, s3, bucket):
    fill(s3, bucket, 1001)
    step = {"do": "rename", "folder": "logs/", "name": "new", "confirmed": "yes", "cursor": "logs/m", "changed": "1"}
    visitor = Visitor(own).log_in()
    statuses = [visitor.ask("POST", f"objects?bucket={bucket}", **step, skipped=skipped).status for skipped in ("1000", "1001")]
    assert statuses == [409, 303]
