"""The client under the name `mc`: released keys and flags, and commands that must not do more or less than they report."""

import json
import os
import subprocess

import pytest

from support.client_files import put, read, write
from support.mc import Mc
from support.migration import versions
from support.stonecrop import ACCESS_KEY, SECRET_KEY, binary

pytestmark = pytest.mark.first_answer  # These clients do not outlast the failure of their node.


@pytest.fixture
def mc(server, tmp_path):
    return Mc(tmp_path, server)


@pytest.fixture
def at(bucket):
    return f"store/{bucket}"


def key_paths(result):
    return set(result) | {(key, inner) for key, value in result.items() if isinstance(value, dict) for inner in value}


def test_results_have_the_keys_of_the_native_commands(mc, s3, bucket, at):
    put(s3, bucket, "d/a")
    same = ["ls --versions -r @", "stat @/d/a", "stat @", "du @", "find @ --newer 1d", "mb -p @", "cp -v @/d/a @/b"]
    same += ["rm --dry-run @/b", "rb --force --dry-run @", "mirror --dry-run @ out", "share @/b --expire 1h", "versions @"]
    renamed = {"pipe @/p": "put @/p", "anonymous get @": "public @", "anonymous set none @/d": "public @/d none"}
    missing = {}
    for line, native in ({line: line for line in same} | renamed).items():
        results = mc.json("-q", "--dp", "--no-color", *line.replace("@", at).split(), "--insecure", "--opaque-etags")
        expected = mc(*native.replace("@", at).split(), "--json", program="stonecrop").splitlines()
        expected = [json.loads(text) for text in expected if text.startswith("{")]
        missing[line] = set().union(*map(key_paths, expected)) - set().union(*map(key_paths, results))
    assert not any(missing.values()), missing
    assert mc.json("version", "enable", at)[0].items() >= {"action": "enable", "bucket": bucket}.items()


def test_aliases_accept_empty_flags_and_name_their_source(mc, server):
    [added] = mc.json("alias", "set", "new", server.endpoint, ACCESS_KEY, SECRET_KEY, "--api", "", "--lookup=")
    assert added["source"].endswith("config.json") and (added["api"], added["path"]) == ("s3v4", "auto")
    assert {"accessKey", "source"} <= set(mc.json("alias", "rm", "new")[0])


def test_a_bucket_with_a_public_acl_is_not_called_private(mc, s3, bucket, at):
    s3.delete_public_access_block(Bucket=bucket)
    s3.delete_bucket_ownership_controls(Bucket=bucket)
    s3.put_bucket_acl(Bucket=bucket, ACL="public-read")
    [found] = mc.json("anonymous", "get", at)
    assert (found["permission"], found["actions"]) == ("custom", ["acl:READ"])


def test_a_comparison_by_content_fails_for_differences(mc, s3, bucket, at):
    put(s3, bucket, "a/x", "b/x")
    mc("diff", "--checksum", f"{at}/a", f"{at}/a")
    mc("diff", "--checksum", f"{at}/a", f"{at}/b", code=1)


def test_an_empty_folder_name_does_not_remove_the_bucket(mc, s3, bucket, at):
    put(s3, bucket, "a")
    mc("rb", "--force", f"{at}//", code=1)
    assert list(versions(s3, bucket)) == ["a"]


@pytest.mark.parametrize(
    ("program", "source", "target", "code"),
    [("mc", "store", "", 1), ("mc", "store", "store/www", 1), ("stonecrop", "store/", ".", 2)],
)
def test_a_whole_alias_is_not_mirrored_by_mistake(make_server, tmp_path, program, source, target, code):
    write(tmp_path, {"home/private/own": b"x"})
    mc = Mc(tmp_path / "home", make_server().start())
    mc("mb", "store/private", "store/www")
    mc("pipe", "store/private/secret")
    mc("mirror", "--remove", source, target, program=program, code=code)
    assert list(read(mc.home / "private")) == ["own"] and mc("ls", "store/www") == ""
    mc("sync", "store", "all", program="stonecrop")
    assert list(read(mc.home / "all")) == ["private/secret"]


def test_the_last_value_of_a_switch_applies(mc, s3, bucket, at, tmp_path):
    write(tmp_path, {"in/new": b"x"})
    put(s3, bucket, "kept")
    mc("mirror", "--remove", "--remove=false", "in", at)
    assert mc.keys("ls", at) == ["kept", "new"]


def test_find_runs_no_command_for_files_behind_links(mc, tmp_path):
    write(tmp_path, {"in/d/own": b"", "outside/kept": b""})
    (tmp_path / "in/link").symlink_to("../outside")
    mc("find", "in", "--exec", "rm {}")
    assert (tmp_path / "outside/kept").exists() and not (tmp_path / "in/d/own").exists()


@pytest.mark.parametrize(("line", "code"), [("tag set -r @ a=b", 1), ("cp missing @", 1), ("ls @", 0)])
def test_a_closed_output_hides_no_failure(mc, s3, bucket, at, line, code):
    put(s3, bucket, *map(str, range(20)))
    reader, writer = os.pipe()
    os.close(reader)
    words = ["mc", *line.replace("@", at).split()]
    with open(writer, "wb") as closed:
        assert subprocess.call(words, executable=binary().resolve(), cwd=mc.home, env=mc.variables, stdout=closed) == code


@pytest.mark.parametrize(("prefix", "action"), [("", "s3:GetObject"), ("d/", "s3:GetObject"), ("", "s3:*")])
def test_a_permission_replaces_a_statement_for_both_bucket_and_objects(mc, s3, bucket, at, prefix, action):
    resources = [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/{prefix}*"]
    statement = {"Effect": "Allow", "Principal": "*", "Action": ["s3:ListBucket", action], "Resource": resources}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    assert mc.json("anonymous", "set", "upload", f"{at}/{prefix}")[0]["permission"] == "upload"
    assert action not in s3.get_bucket_policy(Bucket=bucket)["Policy"]


def test_a_policy_gets_the_dialect_of_minio_if_it_or_its_predecessor_needs_it(mc, s3, bucket, at):
    valid = {"Effect": "Allow", "Principal": "*", "Action": "s3:ListBucket", "Resource": f"arn:aws:s3:::{bucket}"}
    steps = [({}, 0, None), ({"Effect": "Maybe"}, 1, None), ({"Action": "s3:Unknown"}, 0, "MinIO"), ({}, 0, "MinIO")]
    for change, code, dialect in steps:
        mc("anonymous", "set-json", "-", at, stdin=json.dumps({"Version": "2012-10-17", "Statement": [valid | change]}), code=code)
        assert json.loads(s3.get_bucket_policy(Bucket=bucket)["Policy"]).get("Dialect") == dialect, change
