"""The commands for aliases, buckets and objects under the name `mc`. Expected lines are those of MinIO's client."""

import base64
import datetime
import json
import os
import re
import subprocess
import time

import pytest
import urllib3

from support.client_files import put, read, write
from support.encryption import customer, key_file
from support.mc import Mc
from support.migration import versions
from support.stonecrop import ACCESS_KEY, SECRET_KEY, Server

LARGE = bytes(range(256)) * (24 << 10)


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    directory = tmp_path_factory.mktemp("mc")
    started = Server(directory, flags=["--key-file", str(key_file(directory))]).start()
    yield started
    started.stop()


@pytest.fixture
def s3(store):
    return store.client()


@pytest.fixture
def mc(store, tmp_path):
    return Mc(tmp_path, store)


@pytest.fixture
def at(bucket):
    return f"store/{bucket}"


def now():
    """Returns a time that separates earlier writes from later ones, even with timestamps in whole seconds."""
    moment = datetime.datetime.now(datetime.UTC)
    time.sleep(1.1)
    return moment.isoformat()


def test_aliases_stay_in_their_configuration_folder(mc, store, tmp_path):
    write(tmp_path, {"job/config.json": b'{"version": "10", "aliases": {"old": {"url": "http://127.0.0.1:1", "license": "kept"}}}'})
    [refused] = mc.json("-C", "job", "alias", "set", "new", store.endpoint, ACCESS_KEY, "wrong-secret", code=1)
    assert refused["error"]["cause"]["error"]["Code"] == "SignatureDoesNotMatch"
    assert mc("config", "host", "add", "new", store.endpoint, ACCESS_KEY, SECRET_KEY, "-config-dir", "job") == "Added `new` successfully.\n"
    assert json.loads((tmp_path / "job/config.json").read_text())["aliases"]["old"]["license"] == "kept"
    assert (tmp_path / "job/config.json").stat().st_mode & 0o077 == 0
    mc("ls", "new", code=1)
    mc("alias", "import", "copy", stdin=mc("alias", "export", "new", MC_CONFIG_DIR="job"))
    mc("alias", "import", "broken", stdin='{"url": 7}', code=1)
    assert json.loads(mc("alias", "ls", "copy", "--insecure=false", MC_JSON="1"))["accessKey"] == ACCESS_KEY
    assert "status=ok" in mc("ping", "-x", "copy")
    mc("alias", "rm", "copy")
    mc("alias", "rm", "copy", code=1)
    mc("ls", "--unknown", code=1)


@pytest.mark.basic
def test_buckets_and_folders_are_created_and_removed(mc, s3, at):
    assert "you already own it" in mc("mb", at, "store/second/a/b", code=1)
    assert list(versions(s3, "second")) == ["a/b/"]
    assert mc("mb", "-p", "--region", "us-east-1", at) == f"Bucket created successfully `{at}`.\n"
    mc("rb", "store/second", code=1)
    mc("rb", "--force", "store", code=1)
    mc("rm", "-r", "--force", "store/", code=1)
    assert mc("rb", "--force", "store/second", "store/missing") == "Removed `store/second` successfully.\n"
    assert "does not exist" in mc("stat", "store/second", code=1)


def test_listings_have_the_paths_and_columns_of_mc(mc, s3, bucket, at):
    put(s3, bucket, "d/a", "d/s/b", "d2", "f.txt")
    listed = {"": ["d2", "f.txt", "d/"], "/d": ["a", "s/"], "/f": ["f.txt"], "/none": []}
    assert {path: mc.keys("ls", at + path) for path in listed} == listed
    assert re.fullmatch(r"\[[-\d]{10} [:\d]{8} UTC\]     5B STANDARD f.txt\n", mc("ls", f"{at}/f.txt"))
    assert mc("du", "-d", "2", at) == f"8B\t2 objects\t{bucket}/d\n15B\t4 objects\t{bucket}\n"
    assert mc("tree", "-f", f"{at}/d") == f"{at}/d\n├─ a\n└─ s\n   └─ b\n"
    assert mc("find", at, "--name", "[a-b]", "--larger", "3b", "--print", "{base} {size}") == "b 5 B\n"
    assert mc.keys("find", at, "--regex", "^d", "--ignore", "d/*") == [f"{at}/d2"]
    assert [line["diff"] for line in mc.json("diff", f"{at}/d", f"{at}/d/s")] == [5, 6, 5]
    assert [mc("cat", flag, "2", f"{at}/f.txt") for flag in ("--offset", "--tail")] == ["txt", "xt"]
    assert "Object does not exist" in mc("stat", f"{at}/none", code=1)


def test_a_key_is_one_argument_of_a_command(mc, s3, bucket, at):
    put(s3, bucket, "a b;'{size}")
    assert mc("find", at, "--exec", "printf [%s] {base}") == "[a b;'{size}]"
    mc("find", at, "--exec", "false", code=1)


@pytest.mark.parametrize("program", ["mc", "stonecrop"])
def test_every_kind_of_write_gets_the_attributes(mc, s3, bucket, at, tmp_path, program):
    write(tmp_path, {"in/small": b"x", "in/large": LARGE})
    put(s3, bucket, "plain")
    flags = [
        "--attr",
        "Content-Type='text/x;q=1';owner=ann",
        "--tags",
        "a=b c",
        "--sc",
        "REDUCED_REDUNDANCY",
        "--enc-kms",
        f"{at}=testkey-2",
    ]
    for words in (["mirror", "--part-size", "5MiB", "in", at], ["put", f"{at}/piped"], ["cp", f"{at}/plain", f"{at}/plain"]):
        mc(*words, *flags, program=program)
    for key in ("small", "large", "piped", "plain"):
        found = s3.head_object(Bucket=bucket, Key=key)
        attributes = [found[name] for name in ("ContentType", "Metadata", "StorageClass", "SSEKMSKeyId")]
        assert attributes == ["text/x;q=1", {"owner": "ann"}, "REDUCED_REDUNDANCY", "testkey-2"], key
        assert s3.get_object_tagging(Bucket=bucket, Key=key)["TagSet"] == [{"Key": "a", "Value": "b c"}]
    [large] = mc.json("stat", f"{at}/large")
    assert large["etag"].endswith("-2") and large["metadata"]["X-Amz-Meta-Owner"] == "ann"
    assert [len(mc.keys("find", at, "--tags", "a=^b", "--metadata", f"owner={name}")) for name in ("ann", "bob")] == [4, 0]


def test_customer_keys_apply_by_prefix(mc, s3, bucket, at, tmp_path):
    write(tmp_path, {"large": LARGE})
    keys = ["--enc-c", f"{at}={base64.b64encode(bytes([1]) * 32).decode()}", "--enc-c", f"{at}/new/={'02' * 32}"]
    mc("cp", *keys, "--part-size", "5MiB", "large", at)
    mc("mv", *keys, f"{at}/large", f"{at}/new/")
    assert s3.get_object(Bucket=bucket, Key="new/large", **customer(2))["Body"].read() == LARGE
    mc("get", *keys, f"{at}/new/large", "deep/copy")
    assert read(tmp_path / "deep") == {"copy": LARGE}
    mc("cat", f"{at}/new/large", code=1)
    mc("cp", "--enc-s3", "mistyped/bucket", "large", at, code=1)
    mc("rm", f"{at}/new/large")
    assert not versions(s3, bucket)


@pytest.mark.parametrize("command", ["cp", "mirror"])
@pytest.mark.parametrize(("method", "alias"), [("SSE-S3", "twin"), ("SSE-C", "twin"), ("SSE-C", "store")])
def test_the_copy_of_an_encrypted_object_is_plain_only_on_request(mc, store, s3, bucket, at, command, method, alias):
    mc.variables["MC_HOST_twin"] = mc.variables["MC_HOST_store"].replace("127.0.0.1", "localhost")
    s3.put_object(Bucket=bucket, Key="in/key", Body=b"secret", **(customer(1) if method == "SSE-C" else {"ServerSideEncryption": "AES256"}))
    words = [command, *["--recursive"] * (command == "cp"), *["--enc-c", f"{at}/in/={'01' * 32}"] * (method == "SSE-C")]
    for folder, flags, encryption in (("kept", [], "AES256"), ("plain", ["--allow-unencrypted"], None)):
        mc(*words, *flags, f"{at}/in/", f"{alias}/{bucket}/{folder}/")
        found = s3.get_object(Bucket=bucket, Key=f"{folder}/key")
        assert (found["Body"].read(), found.get("ServerSideEncryption")) == (b"secret", encryption)


def test_preserved_files_keep_mode_and_time_and_are_not_copied_again(mc, at, tmp_path):
    write(tmp_path, {"in/tool": b"x"})
    (tmp_path / "in/tool").chmod(0o4750)
    os.utime(tmp_path / "in/tool", ns=(0, 10**18 + 5))
    mc("mirror", "-a", "in", at)
    assert [mc.json("mirror", "-a", "--overwrite", at, "out")[-1]["transferred"] for _ in range(2)] == [1, 0]
    found = (tmp_path / "out/tool").stat()
    assert (found.st_mode & 0o7777, found.st_mtime_ns) == (0o750, 10**18 + 5)


def test_an_age_never_widens_a_deletion(mc, s3, bucket, at, tmp_path):
    write(tmp_path, {"in/old": b"changed", "in/new": b"x"})
    os.utime(tmp_path / "in/old", (0, 0))
    put(s3, bucket, "old", "extra")
    between = now()
    mc("mirror", "--remove", "--overwrite", "--newer-than", "1d", "in", at)
    assert mc.keys("ls", at) == ["new", "old"] and mc("cat", f"{at}/old") == "old"
    assert "Overwrite not allowed" in mc("mirror", "in", at)
    for words in (["-r", "--force", at], [f"{at}/old"], ["--versions", "--force", f"{at}/old"], ["in/new"]):
        assert mc("rm", "--older-than", "1d", *words) == ""
    for age in ("", "30", "-1d"):
        mc("rm", "-r", "--force", "--older-than", age, at, code=1)
    assert mc("rm", "-r", "--force", "--older-than", between, at) == f"Removed `{at}/old`.\n"


def test_versions_are_listed_read_and_deleted(mc, s3, bucket, at, tmp_path):
    mc("version", "enable", at)
    first, _ = put(s3, bucket, "kept", "gone")
    before = now()
    assert mc("pipe", f"{at}/kept", stdin="new") == f"3 bytes -> `{at}/kept`\n"
    mc("rm", f"{at}/gone")
    assert re.findall(r"v\d \w+ \w+", mc("ls", "--versions", at)) == ["v2 DEL gone", "v1 PUT gone", "v2 PUT kept", "v1 PUT kept"]
    mc("cp", "-r", "--rewind", before, f"{at}/", "past")
    assert read(tmp_path / "past") == {"kept": b"kept", "gone": b"gone"}
    mc("rm", "--vid", mc.json("ls", "--versions", at)[0]["versionId"], f"{at}/gone")
    mc("rm", "--force", "--stdin", stdin=f"{at}/gone\n")
    mc("cp", "--vid", first, f"{at}/kept", f"{at}/kept")
    mc("rm", "-r", "--force", "--versions", "--non-current", at)
    assert mc.keys("ls", "--versions", at) == ["kept"] and mc("cat", f"{at}/kept") == "kept"


def test_locks_need_a_bypass_and_uploads_are_separate_from_objects(mc, s3):
    mc("mb", "-l", "store/locked")
    mc("pipe", "--retention-mode", "governance", "--retention-duration", "1d", "store/locked/a")
    s3.create_multipart_upload(Bucket="locked", Key="b")
    assert mc.keys("ls", "-I", "store/locked") == mc.keys("ls", "-I", "store/locked/b") == ["b"]
    assert mc.keys("rm", "-I", "-r", "--force", "store/locked") == ["store/locked/b"]
    mc("rm", "--versions", "--force", "store/locked/a", code=1)
    mc("rm", "--versions", "--force", "--bypass", "store/locked/a")
    assert not versions(s3, "locked") and "Uploads" not in s3.list_multipart_uploads(Bucket="locked")


def test_a_whole_alias_is_mirrored_in_both_directions(make_server, tmp_path):
    mc = Mc(tmp_path, make_server().start())
    write(tmp_path, {"in/one/a": b"a", "in/two/b": b"b", "in/tmp/c": b"c", "out/one/keep": b"", "out/one/extra": b"", "out/own/x": b""})
    mc("mirror", "--exclude-bucket", "tm*", "in", "store")
    mc("mirror", "--remove", "--exclude", "one/k*", "store/", "out")
    assert sorted(read(tmp_path / "out")) == ["one/a", "one/keep", "own/x", "two/b"]
    mc("rb", "--force", "--dangerous", "store")
    assert mc("ls", "store") == ""


def test_local_copies_lose_nothing_and_do_not_hide_a_mistyped_alias(mc, tmp_path):
    files = {"a/x": b"1", "b/x": b"2"}
    write(tmp_path / "in", files)
    (tmp_path / "link").symlink_to("in/a")
    for line in (
        "mv in/a/x stroe/bucket/",
        "mv in/a/x link/",
        "mv in/a/x in/b/x in/b/",
        "mv -r in in/a",
        "mirror --remove link in",
        "rm -r --force in",
    ):
        mc(*line.split(), code=1)
        assert read(tmp_path / "in") == files, line
    mc("mv", "-r", "in/", "./out/")
    assert (read(tmp_path / "in"), read(tmp_path / "out")) == ({}, files)


def test_shared_commands_and_urls_work_without_credentials(mc, at, tmp_path):
    write(tmp_path, {"file": b"shared"})
    [upload] = mc.json("share", "upload", "-r", "-T", "text/plain; charset=utf-8", f"{at}/it's $here/")
    command = upload["share"].replace("<NAME>", "a").replace("<FILE>", "file")
    subprocess.run(["sh", "-c", f"{command} --fail --silent"], cwd=tmp_path, env=mc.variables, check=True)
    [download] = mc.json("share", "download", "-r", "-E", "1h", at)
    assert download["url"].endswith("/it's $here/a") and urllib3.request("GET", download["share"]).data == b"shared"
    assert mc("share", f"{at}/it's $here/a").startswith("http://")


def test_rates_are_limited(mc, at, tmp_path):
    write(tmp_path, {"file": bytes(2000)})
    for words in (["--limit-upload", "1k", "file", at], ["--limit-download", "1k", f"{at}/file", "copy"]):
        assert mc.json("cp", *words)[-1]["duration"] > 0.9e9


def test_a_recursive_copy_accepts_objects_empty_folders_and_the_start_of_names(mc, s3, bucket, at, tmp_path):
    put(s3, bucket, "log-1", "log-2/a", "other")
    mc("mb", f"{at}/log-3")
    mc("cp", "-r", f"{at}/other", "out")
    mc("cp", "-r", f"{at}/log-", "out")
    assert sorted(read(tmp_path / "out")) == ["log-1", "log-2/a", "other"]
    assert "are kept" in mc("rm", "-r", "--force", f"{at}/log-")
    mc("rm", "--versions", "--force", f"{at}/missing")
    assert len(versions(s3, bucket)) == 4


def test_stat_shows_the_settings_of_a_bucket(mc, at):
    mc("anonymous", "set", "download", at)
    mc("version", "enable", at)
    [found] = mc.json("stat", at)
    assert (found["Policy"]["type"], found["Versioning"]["status"]) == ("readonly", "Enabled")
