"""The client and `admin` as one program: addresses, credentials, bucket names, verbs, errors and prompts."""

import http.server
import json
import os
import re
import shutil
import subprocess
import threading
import time
import tomllib
import urllib.request

import pytest
from botocore.exceptions import ClientError

from support.commands import Commands
from support.http_mock import Handler, Mock
from support.stonecrop import ACCESS_KEY, SECRET_KEY, Server, binary, body, free_port, s3_client, wait_until
from support.terminal import Session, typed

NO_KEYS = {"AWS_ACCESS_KEY_ID": None, "AWS_SECRET_ACCESS_KEY": None}


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("store"), disks=2).start()
    yield server
    server.kill()


@pytest.fixture(scope="module")
def far(tmp_path_factory):
    """A second server, with generated root credentials."""
    server = Server(tmp_path_factory.mktemp("far"), environment={"STONECROP_ACCESS_KEY": None, "STONECROP_SECRET_KEY": None}).start()
    server.keys = list(tomllib.loads((server.disks[0] / "credentials.toml").read_text()).values())
    server.s3 = s3_client(server.endpoint, *server.keys)
    yield server
    server.kill()


@pytest.fixture
def cli(store, far, tmp_path):
    commands = Commands(tmp_path, store.endpoint)
    commands.environment["STONECROP_ADMIN_URL"] = store.endpoint
    commands("alias", "create", "far", far.endpoint, *far.keys)
    return commands


def fill(s3, bucket, *names):
    s3.create_bucket(Bucket=bucket)
    for name in names:
        s3.put_object(Bucket=bucket, Key=name, Body=b"12345")


def keys(s3, bucket):
    return [entry["Key"] for entry in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]


def attended(cli, answer, line, code, program="stonecrop"):
    """Types a command into an interactive shell, and returns the screen."""
    return Session.interactive([binary(), *line.split()], answer, program, cwd=cli.folder, env=cli.environment).finish(code)


def test_admin_finds_its_server_as_the_client_does(cli, store, far):
    def disks(*flags, **variables):
        return sorted(disk["path"] for disk in json.loads(cli("admin", "disk", "list", "--json", *flags, **variables))["disks"])

    (cli.folder / "home/.aws").mkdir()
    profile = "[profile far]\nendpoint_url = {}\naws_access_key_id = {}\naws_secret_access_key = {}\n".format(far.endpoint, *far.keys)
    (cli.folder / "home/.aws/config").write_text(profile)
    here, there = ([str(disk) for disk in server.disks] for server in (store, far))
    admin_url = f"http://127.0.0.1:{store.admin_port}"
    assert disks() == disks("--endpoint", store.endpoint) == disks(STONECROP_ADMIN_URL=admin_url, AWS_ENDPOINT_URL=far.endpoint) == here
    assert disks("--alias", "far", STONECROP_ADMIN_URL=admin_url) == disks("--endpoint", "far") == there
    assert disks("--profile", "far", AWS_ENDPOINT_URL=None) == there
    cli("admin", "info", "--alias", "typo", code=1, said="alias typo not found")
    cli("admin", "info", "--alias", "far", "--profile", "far", code=2, said="only one")
    assert re.search("RECLAIMABLE +FREE +ERRORS", cli("admin", "disk", "list"))
    assert re.search("1 +up +leader +2 of 2", cli("admin", "node", "list"))
    with urllib.request.urlopen(f"{store.endpoint}/-/health/live") as response:
        assert "stonecrop-" not in str(response.headers)


def test_the_client_finds_the_keys_of_a_local_server(cli, far):
    cli("mb", "found", AWS_ENDPOINT_URL=far.endpoint, **NO_KEYS)
    far.s3.head_bucket(Bucket="found")
    (cli.folder / "data").mkdir()
    (cli.folder / "data/credentials.toml").write_text(f'access_key = "{ACCESS_KEY}"\nsecret_key = "{SECRET_KEY}"\n')
    assert "found" in cli("ls", AWS_ENDPOINT_URL=far.endpoint, **NO_KEYS)


def test_local_keys_are_found_after_the_first_disk_is_replaced(cli, make_server):
    server = make_server(disks=2, environment={"STONECROP_ACCESS_KEY": None, "STONECROP_SECRET_KEY": None}).start()
    cli.environment = {"HOME": cli.environment["HOME"], "AWS_ENDPOINT_URL": server.endpoint, "STONECROP_ADMIN_URL": server.endpoint}
    with urllib.request.urlopen(f"http://127.0.0.1:{server.admin_port}/-/credentials-file") as response:
        path = os.path.dirname(json.load(response)["file"])
    [old] = (disk["id"] for disk in json.loads(cli("admin", "disk", "list", "--json"))["disks"] if disk["path"] == path)
    cli("admin", "disk", "add", "1", str(cli.folder / "new"))
    cli("admin", "disk", "drain", old, "--wait")
    assert f"{path} on node 1" in attended(cli, "y", f"admin disk delete {old}", 0)
    # An open file would prevent an unmount.
    descriptors = subprocess.run(["find", f"/proc/{server.process.pid}/fd", "-lname", f"{path}/*", "-printf", "%l\n"], capture_output=True)
    assert descriptors.stdout == b""
    shutil.rmtree(path)
    cli("mb", "after")
    assert "after" in cli("admin", "bucket", "list")
    server.stop()
    assert "Make node 1 the only voter" in attended(cli, "n", f"recover --take-over {cli.folder}/new", 1)


class AcceptsAndFails(Handler):
    """An admin address that accepts every change, and fails every query."""

    def do_POST(self):
        self.read()
        self.reply(400 if self.command == "GET" else 200, b'{"mock": true}')

    do_GET = do_PUT = do_POST


# The port is fixed, so no other test may bind it or connect to it meanwhile.
@pytest.mark.exclusive
def test_the_default_admin_address_precedes_the_s3_endpoint(cli):
    del cli.environment["STONECROP_ADMIN_URL"]
    with http.server.HTTPServer(("127.0.0.1", 9001), AcceptsAndFails, bind_and_activate=False) as mock:
        try:
            mock.server_bind()
        except OSError:
            pytest.skip("the default admin port is in use")
        assert "leader" in cli("admin", "node", "list", STONECROP_ADMIN_URL=None)
        cli("admin", "safe-to-stop", code=1, said="127.0.0.1:9001", STONECROP_ADMIN_URL=None)
        mock.server_activate()
        threading.Thread(target=mock.serve_forever, args=[0.01], daemon=True).start()
        screen = attended(cli, "", "admin heal resume --json", 0)
        mock.shutdown()
    assert "mock" in screen and "pass --endpoint" in screen


def test_a_failed_wait_prints_one_document(cli):
    with Mock(AcceptsAndFails) as mock:
        printed = cli("admin", "heal", "resume", "--wait", "--json", "--endpoint", mock.url, code=1, said='"status":"error"')
    assert json.loads(printed) == {"mock": True}


def test_local_keys_stay_with_their_server(cli, far):
    """The mock is the proxy that answers for a remote host, and then a tunnel whose admin port is another cluster's."""
    seen = []

    class Proxy(Handler):
        def do_GET(self):
            seen.append((self.path, self.headers["Authorization"]))
            self.send_response(200)
            self.send_header("x-stonecrop-cluster", "1")
            if not self.headers["Host"].endswith(f":{far.admin_port}"):
                self.send_header("x-stonecrop-admin-port", str(far.admin_port))
            self.end_headers()
            if "remote.test" in self.path:
                self.wfile.write(json.dumps({"file": str(far.disks[0] / "credentials.toml")}).encode())

    with Mock(Proxy) as mock:
        url = mock.url
        local = {"HTTP_PROXY": url, "STONECROP_ACCESS_KEY": ACCESS_KEY, "STONECROP_SECRET_KEY": SECRET_KEY}
        for words in (["admin", "info"], ["ls"]):
            cli(*words, "--endpoint", "http://remote.test", code=2, said="no credentials", **NO_KEYS, **local)
            cli(*words, "--endpoint", url, code=2, said="no credentials", **NO_KEYS)
    assert any(f"remote.test:{far.admin_port}" in path for path, _ in seen)
    assert not any(signature for _, signature in seen)


def test_a_bucket_has_three_spellings(cli, store, far):
    s3 = store.client()
    (cli.folder / "a.txt").write_text("hello")
    cli("mb", "photos", "far/photos")
    cli("cp", "a.txt", "photos")
    cli("sync", "photos", "copy")
    assert keys(s3, "photos") == os.listdir(cli.folder / "copy") == ["a.txt"]
    for command in ("ls", "du", "find", "stat", "public", "admin bucket quota"):
        assert cli(*command.split(), "photos") == cli(*command.split(), "s3://photos")
    assert re.fullmatch(r"[\d-]{10} [\d:]{8}Z +5 B  a.txt\n", cli("ls", "photos"))
    cli("admin", "bucket", "quota", "far/photos", "--bytes", "1")
    with pytest.raises(ClientError, match="Quota"):
        far.s3.put_object(Bucket="photos", Key="a", Body=b"too much")
    cli("cp", "a.txt", "b.txt", code=2, said="both local")
    cli("cp", "-r", "s3://photos", "photos")
    assert (cli.folder / "photos/a.txt").exists()
    cli("rm", "photos/a.txt", code=2, said="s3://")
    assert keys(s3, "photos") == ["a.txt"]


@pytest.mark.parametrize("command", ["cp -r", "sync"])
def test_copies_set_attributes(cli, store, command):
    s3, bucket = store.client(), f"set-{command[:2]}"
    fill(s3, bucket)
    (cli.folder / "in").mkdir()
    (cli.folder / "in/a").write_text("a")
    flags = f"--content-type text/csv --metadata owner=ann --tags team=web --storage-class STANDARD_IA --enc-s3 s3://{bucket}"
    cli(*f"{command} in {bucket} {flags}".split())
    found = s3.get_object(Bucket=bucket, Key="a")
    names = ("ContentType", "TagCount", "StorageClass", "ServerSideEncryption")
    assert [found[name] for name in names] == ["text/csv", 1, "STANDARD_IA", "AES256"] and found["Metadata"]["owner"] == "ann"


def test_errors_are_json(cli):
    for line, code, said in [
        ("ls s3://missing", 1, "no such bucket"),
        ("ls missing/x", 2, "no alias matches"),
        ("ls --wrong", 2, "--wrong"),
        ("admin user show nobody", 1, "NoSuchEntity"),
        ("admin disk drain", 2, "<DISK>"),
        ("fsck nowhere", 1, "nowhere"),
    ]:
        [error] = cli.json(*line.split(), code=code)
        assert error["status"] == "error" and said in error["error"]


@pytest.mark.parametrize(
    "line,question,left",
    [
        ("rm -r B/x/", "delete 2 objects (10 B) at s3://B/x/?", ["y"]),
        ("rb --force B", "delete 3 object versions (15 B) at s3://B?", None),
        ("mirror --overwrite --remove in B", "Delete 2 files that the source lacks", ["y"]),
        ("sync --delete in B", "Delete 2 files that the source lacks (s3://B/x/1, s3://B/x/2)?", ["y"]),
    ],
)
def test_deletions_ask_only_on_a_terminal(cli, store, line, question, left):
    s3 = store.client()
    (cli.folder / "in").mkdir()
    (cli.folder / "in/y").write_text("12345")
    for way in ("answer", "flag", "script", "captured"):
        bucket = f"{line[:2]}-{way}"
        command = line.replace("B", bucket).replace(" in ", f" {cli.folder}/in ")
        fill(s3, bucket, "x/1", "x/2", "y")
        if way == "answer":
            assert question.replace("//B", f"//{bucket}") in attended(cli, "n", command, 1)
            assert len(keys(s3, bucket)) == 3
            attended(cli, "y", command, 0)
        elif way == "flag":
            attended(cli, "n", f"{command} --yes", 0)
        elif way == "script":
            cli(*command.split())
        else:
            assert typed(cli, b"n\n", *command.split()).returncode == 1 and len(keys(s3, bucket)) == 3
            assert typed(cli, b"y\n", *command.split()).returncode == 0
        exists = any(entry["Name"] == bucket for entry in s3.list_buckets()["Buckets"])
        assert (keys(s3, bucket) if exists else None) == left


def test_mc_and_delete_markers_need_no_answer(cli, far):
    fill(far.s3, "quiet", "a", "b")
    attended(cli, "n", "rm far/quiet/a", 0, program="mc")
    cli("versioning", "set", "far/quiet", "enabled")
    attended(cli, "n", "rm far/quiet/b", 0)
    assert keys(far.s3, "quiet") == []
    assert "2 object versions" in attended(cli, "n", "rm --versions far/quiet/b", 1)


def test_rules_merges_imports_and_pruning_ask(cli, far):
    fill(far.s3, "logs", "a")
    assert "all objects: expire after 30 days" in attended(cli, "n", "lifecycle create far/logs --expire-days 30", 1)
    with pytest.raises(ClientError, match="NoSuchLifecycle"):
        far.s3.get_bucket_lifecycle_configuration(Bucket="logs")
    cli("lifecycle", "create", "far/logs", "--id", "old", "--expire-days", "30")
    (cli.folder / "rules.json").write_text(cli("lifecycle", "export", "far/logs").replace("30", "2"))
    for line in ("set far/logs old --expire-days 2", "import far/logs rules.json"):
        assert "expire after 2 days" in attended(cli, "n", f"lifecycle {line}", 1)
    assert far.s3.get_bucket_lifecycle_configuration(Bucket="logs")["Rules"][0]["Expiration"] == {"Days": 30}
    cli("fork", "far/logs", "far/draft")
    cli("rm", "far/draft/a")
    assert "1 deleted" in attended(cli, "n", "merge far/draft far/logs", 1)
    assert keys(far.s3, "logs") == ["a"]
    assert "lacks from logs" in attended(cli, "n", "import far/logs --exact", 1)
    cli.environment["STONECROP_BACKUP_KEY_FILE"] = "vault.key"
    cli("backup", "init", "vault")
    for _ in range(3):
        cli("backup", "run", "vault", "far/logs")
    assert "restore point" in attended(cli, "n", "backup prune vault monthly:1", 1)
    assert len(cli.json("backup", "list", "vault")) == 3


def test_an_application_gets_a_key_for_one_bucket(cli, store):
    cli("mb", "gallery", "private")
    cli("admin", "user", "create", "app", "--bucket", "*", code=2)
    cli("admin", "user", "create", "typo", "--bucket", "galery", said="galery does not exist")
    cli("admin", "user", "create", "app", "--bucket", "s3://gallery")
    key = json.loads(cli("admin", "key", "create", "app", "--json"))
    app = s3_client(store.endpoint, key["access_key"], key["secret_key"])
    assert "the user app with 1 access key" in attended(cli, "n", "admin user delete app", 1)
    app.put_object(Bucket="gallery", Key="a", Body=b"a")
    with pytest.raises(ClientError, match="AccessDenied"):
        keys(app, "private")
    attended(cli, "n", "admin user remove app --yes", 0)
    with pytest.raises(ClientError, match="InvalidAccessKeyId"):
        keys(app, "gallery")


def test_a_folder_is_shared(cli, store):
    fill(store.client(), "shared", "trip/a", "trip/b/c", "trip2")
    cli("share", "shared/trip", code=1, said="--recursive")
    assert [urllib.request.urlopen(url).read() for url in cli("share", "-r", "shared/trip").split()] == [b"12345"] * 2


def test_snapshots_and_replication_of_all_buckets(cli, store, far):
    s3 = store.client()
    cli("site", "create", "tokyo", "far", "--every", "1s")
    # After midnight UTC, "yesterday" would include the snapshots.
    wait_until(lambda: time.time() % 86_400 < 86_400 - 60, what="the next day")
    for bucket in ("one", "two"):
        fill(s3, bucket, "a")
        cli("snapshot", "create", bucket, "--name", "first")
    assert [entry["bucket"] for entry in cli.json("snapshot", "list")] == ["one--at-first", "two--at-first"]
    s3.delete_object(Bucket="one", Key="a")
    for past, said in (("1d", "UTC or earlier"), ("2020-01-31", "2020-01-31 23:59:59 UTC"), ("yesterday", "23:59:59 UTC")):
        cli("restore", "one", "--to", past, "--yes", code=1, said=said)
    cli("restore", "one", "--to", "0s", "--yes")
    cli("replicate", "create", "one", "tokyo")
    cli("replicate", "two", "tokyo")
    assert [entry["bucket"] for entry in cli.json("replicate", "status", "--wait", "1m")] == ["one", "two"]
    assert keys(far.s3, "one") == keys(far.s3, "two") == ["a"]
    cli("replicate", "pause", "one", "tokyo")
    s3.put_object(Bucket="one", Key="b")
    assert "tokyo/one: paused" in cli("replicate", "status", code=1)
    cli("replicate", "resume", "one", "tokyo")
    wait_until(lambda: keys(far.s3, "one") == ["a", "b"])
    cli("replicate", "delete", "one", "tokyo")
    cli("replicate", "stop", "two", "tokyo")
    cli("replicate", "status", code=1, said="no bucket is replicated")
    fill(s3, "pair", "a")
    cli("replicate", "pair", "tokyo", "--two-way", "--last-writer-wins")
    cli("replicate", "status", "pair", "--wait", "1m")
    cli("replicate", "pause", "pair", "tokyo")
    assert "tokyo/pair: paused" in cli("replicate", "status", code=1)


def test_one_command_turns_a_node_into_a_cluster(cli, make_server):
    first = make_server(disks=2).start()
    fill(first.client(), "kept")
    first.client().put_object(Bucket="kept", Key="a", Body=body(100_000))
    first.stop()
    first.flags = ["--init", "--node-address", f"127.0.0.1:{free_port()}"]
    printed = re.search(r"stonecrop server (.*) DISK\.\.\.", first.start().output().replace("\\\n", ""))[1]
    second = make_server(flags=printed.replace("HOST:PORT", f"127.0.0.1:{free_port()}").split()).start()
    assert second.client().get_object(Bucket="kept", Key="a")["Body"].read() == body(100_000)
    assert f"--join {first.flags[2]} --token" in attended(cli, "", f"admin token --endpoint {first.endpoint}", 0)


@pytest.mark.parametrize(
    "line",
    [
        "admin node delete 1",
        "admin upgrade finish",
        "admin bundle",
        "admin apply plan.toml --prune",
        "admin rotate-root-secret secret --delete-other-keys",
        "admin rotate-root-secret secret",
        "admin rotate-master-key key",
        "table maintain s3://lake on",
        "table maintain s3://lake run",
        "retention set s3://lake governance 1d --enable-lock",
    ],
)
def test_an_irreversible_command_asks_on_any_terminal(cli, line):
    screen = Session([binary(), *line.split()], cwd=cli.folder, env=cli.environment).finish(1)
    assert "[y/N]" in screen and "nothing was changed" in screen


def test_keys_that_are_typed_ahead_are_no_answer(cli, store):
    fill(store.client(), "ahead", "x/1")
    command = ["sh", "-c", '"$0" rm --recursive s3://ahead/x/; exit', binary()]
    assert "[y/N]" in Session(command, "n", "y\nyes\n", env=cli.environment).finish(1)
    assert keys(store.client(), "ahead") == ["x/1"]


@pytest.mark.parametrize(
    "script",
    ['echo "$1" | xargs "$0" rm --recursive', 'yes | "$0" rm --recursive "$1"', 'yes | "$0" rm --recursive "$1" 2>/dev/null'],
    ids=["xargs", "pipe", "only-output"],
)
def test_a_command_with_redirected_input_asks_on_its_terminal(cli, store, script):
    bucket = f"redirected-{len(script)}"
    fill(store.client(), bucket, "x/1")
    command = ["sh", "-c", f"{script} || exit 1", binary(), f"s3://{bucket}/x/"]
    assert "[y/N]" in Session(command, "n", env=cli.environment).finish(1)
    assert keys(store.client(), bucket) == ["x/1"]
    Session(command, "y", env=cli.environment).finish(0)
    assert keys(store.client(), bucket) == []
