"""`cp`, `mv`, `sync` and `undo` lose no content and expose none (decision 0041)."""

import os
import random
import stat
import subprocess
import time

import pytest

from support.client_files import keys, read, write
from support.commands import Commands
from support.gateway import Gateway
from support.http_mock import Handler, Mock
from support.identities import Identity, allow
from support.stonecrop import ACCESS_KEY, SECRET_KEY, binary, wait_until

pytestmark = [pytest.mark.first_answer, pytest.mark.one_process]


def alias(server, host="127.0.0.1"):
    return f"http://{ACCESS_KEY}:{SECRET_KEY}@{host}:{server.address[1]}"


@pytest.fixture
def run(server, tmp_path):
    """The alias `twin` is a second name of the server."""
    commands = Commands(tmp_path, server.endpoint)
    commands.environment["MC_HOST_twin"] = alias(server, "localhost")
    return commands


def fill(s3, bucket, objects, **options):
    for key, content in objects.items():
        s3.put_object(Bucket=bucket, Key=key, Body=content, **options)


def contents(s3, bucket):
    return {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read() for key in keys(s3, bucket)}


def test_a_bucket_is_recognized_under_a_second_name(run, s3, bucket):
    objects = {"d/x": b"1", "y": b"2"}
    fill(s3, bucket, objects)
    for command, source, target in [("mv -r", "", ""), ("mv", "y", "y"), ("mv -r", "d", "d/e"), ("sync --delete", "d", "")]:
        run(*command.split(), f"s3://{bucket}/{source}", f"twin/{bucket}/{target}", code=2, said="are the same")
    run("mv", "-r", f"s3://{bucket}/y", f"twin/{bucket}/", code=1, said="belongs to a source")
    assert contents(s3, bucket) == objects
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)


def test_a_bucket_of_the_same_name_in_another_store_is_a_valid_target(old, new, old_bucket, tmp_path):
    new.client().create_bucket(Bucket=old_bucket)
    fill(old.client(), old_bucket, {"moved/x": b"1"})
    Commands(tmp_path, new.endpoint)("mv", "-r", f"old/{old_bucket}/moved", f"s3://{old_bucket}/moved", MC_HOST_old=alias(old))
    assert contents(new.client(), old_bucket) == {"moved/x": b"1"} and "moved/x" not in keys(old.client(), old_bucket)


def test_two_sources_never_share_a_target(run, s3, bucket, tmp_path):
    write(tmp_path, {"jan/report": b"jan", "feb/report": b"feb"})
    run("mv", "jan/report", "feb/report", f"s3://{bucket}/", code=1, said="target of another source")
    assert contents(s3, bucket) == {"report": b"jan"} and read(tmp_path / "feb") == {"report": b"feb"}


@pytest.mark.parametrize("seed", range(4))
def test_random_moves_lose_no_content(run, s3, bucket, seed):
    """A move may replace an object that is no source. It may lose nothing else."""
    dice = random.Random(seed)

    def path(*depths):
        return "".join(f"{dice.choice('ab')}/" for _ in range(dice.choice(depths)))

    for step in range(8):
        fill(s3, bucket, {path(0, 1, 2, 3) + dice.choice("xy"): f"{step}-{number}" for number in range(8)})
        before = contents(s3, bucket)
        sources = [dice.choice([path(1, 2), dice.choice(sorted(before))]) for _ in range(dice.choice([1, 1, 2, 3]))]
        places = [f"{dice.choice(['s3://', 'twin/'])}{bucket}/{name}" for name in [*sources, path(0, 0, 1)]]
        run.start("mv", "-r", *places).communicate()
        moved = {content for key, content in before.items() if key.startswith(tuple(sources))}
        assert moved <= set(contents(s3, bucket).values()), places


def test_mc_moves_into_a_folder_that_is_named_without_a_slash(run, s3, bucket, tmp_path):
    (tmp_path / "mc").symlink_to(binary().resolve())
    fill(s3, bucket, {"dumps/old": b"old"})
    write(tmp_path, {"monday": b"1", "tuesday": b"2"})
    for source, target in [("monday", "dumps"), ("tuesday", "dump")]:
        subprocess.run(["./mc", "mv", source, f"twin/{bucket}/{target}"], cwd=tmp_path, env=run.environment, check=True)
    assert keys(s3, bucket) == {"dumps/old", "dumps/monday", "dump"}


def test_nothing_is_deleted_through_a_link(run, s3, bucket, tmp_path):
    fill(s3, bucket, {"real/page": b"1"})
    write(tmp_path, {"site/real/page": b"1", "site/real/stale": b"2", "elsewhere/precious": b"3"})
    (tmp_path / "site/outer").symlink_to("../elsewhere")
    (tmp_path / "site/inner").symlink_to("real")
    run("sync", "--delete", f"s3://{bucket}", "site", said="behind a symbolic link")
    assert read(tmp_path / "site/real") == {"page": b"1"}
    (tmp_path / "site/inner").unlink()
    run("mv", "-r", "site", f"s3://{bucket}/moved", said="1 file behind a symbolic link")
    assert read(tmp_path / "site/real") == {} and read(tmp_path / "elsewhere") == {"precious": b"3"}
    assert keys(s3, bucket) == {"real/page", "moved/real/page", "moved/outer/precious"}


class OverwrittenObject(Handler):
    """An object that is overwritten after its first download, in a store that ignores `If-Match`."""

    def do_HEAD(self):
        version = self.server.methods.count("GET")
        self.server.methods.append(self.command)
        self.reply(200, headers={"ETag": f'"version{version}"'})

    do_GET = do_DELETE = do_HEAD


def test_mv_keeps_an_object_that_was_overwritten_during_the_transfer(tmp_path):
    with Mock(OverwrittenObject, methods=[]) as mock:
        Commands(tmp_path, mock.url)("mv", "s3://inbox/key", "file", code=1, said="was modified")
    assert "DELETE" not in mock.methods


class RefilledFolder(Handler):
    """A folder that gets the object `a` after its first listing, which has only `z`."""

    def do_GET(self):
        if "list-type" not in self.path:
            return self.reply(200, headers={"ETag": '"tag"'})
        key = self.server.names.pop()
        entry = f'<Key>old/{key}</Key><Size>0</Size><ETag>"tag"</ETag><LastModified>2026-01-01T00:00:00Z</LastModified>'
        self.reply(200, f"<ListBucketResult><IsTruncated>false</IsTruncated><Contents>{entry}</Contents></ListBucketResult>".encode())

    do_HEAD = do_DELETE = do_GET

    def do_POST(self):
        self.read()
        self.reply(200, b"<DeleteResult/>")


@pytest.mark.parametrize("words", [("mv", "-r", "s3://inbox/old/", "new"), ("rm", "-r", "s3://inbox/old/")], ids=["mv", "rm"])
def test_an_object_that_remains_in_a_moved_or_deleted_folder_is_reported(tmp_path, words):
    with Mock(RefilledFolder, names=["a", "z"]) as mock:
        Commands(tmp_path, mock.url)(*words, code=1, said="s3://inbox/old/a: it was written while")


@pytest.mark.parametrize("words", [("-r", "old/"), ("-r", "--versions", "old/"), ("old/busy",)], ids=["folder", "versions", "key"])
@pytest.mark.parametrize("content", [b"new", b"old"])
def test_a_deletion_by_age_spares_an_object_that_is_written_after_the_listing(server, s3, bucket, tmp_path, words, content):
    fill(s3, bucket, {"old/busy": b"old"} | ({"old/idle": b"old"} if "-r" in words else {}))

    modified = lambda: s3.head_object(Bucket=bucket, Key="old/busy")["LastModified"]
    listed = modified()

    def rewrite():
        fill(s3, bucket, {"old/busy": content})
        return modified() != listed

    def overwrite(request):
        if request.command in ("POST", "DELETE"):
            wait_until(rewrite, what="another second")

    with Gateway(server) as gateway:
        gateway.rule = overwrite
        Commands(tmp_path, gateway.url)("rm", "--older-than", "0s", *words[:-1], f"s3://{bucket}/{words[-1]}")
    assert contents(s3, bucket) == {"old/busy": content}


def test_a_deletion_by_age_sends_another_server_no_time_and_accepts_a_vanished_object(server, s3, bucket, tmp_path):
    fill(s3, bucket, {"old/a": b"old"})
    bodies = []

    def as_amazon(request):
        if request.command == "POST":
            bodies.append(request.body)
            return 200, {}, b"<DeleteResult><Error><Key>old/a</Key><Code>NoSuchKey</Code></Error></DeleteResult>"
        status, headers, content = request.forward()
        return status, headers | {"server": "AmazonS3"}, content

    with Gateway(server) as gateway:
        gateway.rule = as_amazon
        Commands(tmp_path, gateway.url)("rm", "-r", "--older-than", "0s", f"s3://{bucket}/old/")
    [body] = bodies
    assert b"<ETag>" in body and b"LastModifiedTime" not in body


def test_a_key_that_is_no_file_name_prevents_deletions(run, s3, bucket, tmp_path):
    fill(s3, bucket, {"/a.jpg": b"1", "b.jpg": b"2"})
    write(tmp_path / "copy", {"a.jpg": b"1"})
    for flags in (["--dry-run"], []):
        run("sync", "--delete", *flags, f"s3://{bucket}", "copy", code=1, said="nothing is deleted")
    assert read(tmp_path / "copy") == {"a.jpg": b"1", "b.jpg": b"2"}


@pytest.mark.parametrize("encryption", [{"ServerSideEncryption": "AES256"}, {"ServerSideEncryption": "aws:kms"}])
def test_copies_stay_encrypted(run, s3, bucket, encryption):
    def method(bucket, key):
        return s3.head_object(Bucket=bucket, Key=key).get("ServerSideEncryption")

    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    fill(s3, bucket, {"undone": b"secret", "source": b"secret"}, **encryption)
    fill(s3, bucket, {"undone": b"mistake"})
    run("undo", f"s3://{bucket}/undone")
    run("mv", f"s3://{bucket}/source", f"s3://{bucket}/moved")
    other = f"{bucket}-other"
    s3.create_bucket(Bucket=other)
    run("cp", f"s3://{bucket}/moved", f"s3://{other}/copied")
    run("cp", f"s3://{bucket}/moved", f"twin/{other}/relayed")
    run("cp", "--allow-unencrypted", f"s3://{bucket}/moved", f"twin/{other}/plain")
    assert {method(bucket, "undone"), method(bucket, "moved"), method(other, "copied"), method(other, "relayed")} == set(
        encryption.values()
    )
    assert method(other, "plain") is None
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms:dsse"}}
    s3.put_bucket_encryption(Bucket=other, ServerSideEncryptionConfiguration={"Rules": [rule]})
    run("cp", f"s3://{bucket}/moved", f"s3://{other}/copied")
    run("cp", f"s3://{bucket}/moved", f"twin/{other}/relayed")
    assert method(other, "copied") == method(other, "relayed") == "aws:kms:dsse"


def test_a_download_keeps_the_permissions_and_replaces_no_pipe(run, s3, bucket, tmp_path):
    fill(s3, bucket, {"key": b"secret"})
    for mode in (0o600, 0o755, 0o440):
        write(tmp_path, {f"file{mode}": b"old"})
        file = tmp_path / f"file{mode}"
        file.chmod(mode)
        run("cp", f"s3://{bucket}/key", file.name)
        assert (file.read_bytes(), stat.S_IMODE(file.stat().st_mode)) == (b"secret", mode)
    os.mkfifo(tmp_path / "pipe")
    run("mv", f"s3://{bucket}/key", "pipe", code=1, said="not a regular file")
    assert (tmp_path / "pipe").is_fifo() and keys(s3, bucket) == {"key"}


def test_sync_copies_a_restored_object_and_no_equal_one(run, s3, bucket, tmp_path):
    def copied():
        return [run.json("sync", f"s3://{bucket}/data", target)[-1]["copied"] for target in ("copy", f"twin/{bucket}/copy")]

    def let_dates_age():
        newest = max(entry["LastModified"].timestamp() for entry in s3.list_objects_v2(Bucket=bucket)["Contents"])
        wait_until(lambda: newest + 2.1 < time.time(), what="a later date")

    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    fill(s3, bucket, {"data/restored": b"good"})
    # The copy of this object has another ETag and no comparable checksum.
    name = {"Bucket": bucket, "Key": "data/parts"}
    name["UploadId"] = s3.create_multipart_upload(**name, ChecksumAlgorithm="SHA256")["UploadId"]
    part = s3.upload_part(**name, PartNumber=1, Body=b"part", ChecksumAlgorithm="SHA256")
    parts = [{"PartNumber": 1, "ETag": part["ETag"], "ChecksumSHA256": part["ChecksumSHA256"]}]
    s3.complete_multipart_upload(**name, MultipartUpload={"Parts": parts})
    let_dates_age()
    bad = s3.put_object(Bucket=bucket, Key="data/restored", Body=b"evil")["VersionId"]
    assert copied() == [2, 2]
    s3.delete_object(Bucket=bucket, Key="data/restored", VersionId=bad)
    assert copied() == [1, 1]
    assert read(tmp_path / "copy")["restored"] == contents(s3, bucket)["copy/restored"] == b"good"
    assert copied() == [0, 0]
    assert "only by size and time: 1 object " in run("sync", f"s3://{bucket}/data", f"twin/{bucket}/copy")


def test_a_prefix_without_objects_is_an_error(run, s3, bucket):
    run("cp", "-r", f"s3://{bucket}", "out")
    fill(s3, bucket, {"empty/": b""})
    run("cp", "-r", f"s3://{bucket}/empty/", "out")
    for command in ("cp", "mv"):
        run(command, "-r", f"s3://{bucket}/mistyped/", "out", code=1, said="no objects found at")


def test_an_exclude_protects_a_folder_and_a_single_object(run, s3, bucket, tmp_path):
    fill(s3, bucket, {"keep/a/b": b"1", "keeper": b"2"})
    write(tmp_path / "source", {"new": b"3"})
    run("sync", "--delete", "--exclude", "keep/", "source", f"s3://{bucket}")
    assert keys(s3, bucket) == {"keep/a/b", "new"}
    run("rm", "-r", "--force", "--exclude", "keep/", f"s3://{bucket}")
    run("rm", "--versions", "--exclude", "b", f"s3://{bucket}/keep/a/b", code=2, said="--recursive")
    run("mv", "--exclude", "b", f"s3://{bucket}/keep/a/b", "file")
    assert keys(s3, bucket) == {"keep/a/b"}


def test_one_sync_turns_files_into_folders_and_folders_into_files(run, s3, bucket, tmp_path):
    objects = {"a/b/c": b"1", "d": b"2", "emptied": b"3"}
    files = {"a": b"old", "d/e/f": b"old", "d/kept": b"old", "renamed": b"1"}
    fill(s3, bucket, objects)
    write(tmp_path / "copy", files)
    (tmp_path / "copy/emptied/inner").mkdir(parents=True)
    run("sync", f"s3://{bucket}", "copy", code=1, said="a folder with this name exists")
    assert read(tmp_path / "copy") == files
    run("sync", "--delete", "--exclude", "d/kept", f"s3://{bucket}", "./copy/", code=1, said="nothing more is deleted")
    assert set(read(tmp_path / "copy")) == {"a/b/c", "d/kept", "emptied", "renamed"}
    run("sync", "--delete", f"s3://{bucket}", "copy")
    assert read(tmp_path / "copy") == objects


def test_markers_of_folders_are_merged_and_selected_without_their_content(run, s3, bucket, tmp_path):
    files = {"a/s/f": b"1", "b/s/g": b"2"}
    fill(s3, bucket, files | {"a/s/": b"", "b/s/": b""})
    run("sync", "--exclude", "*/", f"s3://{bucket}", "copy")
    assert read(tmp_path / "copy") == files
    words = ["mc", "cp", "-r", *(f"twin/{bucket}/{name}/" for name in "abc")]
    subprocess.run(words, executable=binary(), env=run.environment, check=True)
    run("rm", "-r", "--force", "--include", "*/", f"s3://{bucket}")
    assert keys(s3, bucket) == {*files, "c/s/f", "c/s/g"}


def test_a_copy_does_not_override_a_default_encryption_that_the_user_cannot_read(run, server, s3, bucket):
    fill(s3, bucket, {"key": b"secret"}, ServerSideEncryption="AES256")
    other = f"{bucket}-other"
    s3.create_bucket(Bucket=other)
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"}}
    s3.put_bucket_encryption(Bucket=other, ServerSideEncryptionConfiguration={"Rules": [rule]})
    user = Identity(server, ACCESS_KEY, SECRET_KEY).user("copier", allow(["s3:GetObject", "s3:PutObject"]))
    run("cp", f"s3://{bucket}/key", f"s3://{other}", AWS_ACCESS_KEY_ID=user.access_key, AWS_SECRET_ACCESS_KEY=user.secret_key)
    assert s3.head_object(Bucket=other, Key="key")["ServerSideEncryption"] == "aws:kms"


def test_a_copy_stays_encrypted_if_the_user_cannot_read_that_the_target_has_no_default(run, server, s3, bucket):
    fill(s3, bucket, {"key": b"secret"}, ServerSideEncryption="AES256")
    other = f"{bucket}-other"
    s3.create_bucket(Bucket=other)
    actions = ["s3:GetObject", "s3:PutObject", "s3:AbortMultipartUpload"]
    user = Identity(server, ACCESS_KEY, SECRET_KEY).user("limited", allow(actions))
    keys_of_user = {"AWS_ACCESS_KEY_ID": user.access_key, "AWS_SECRET_ACCESS_KEY": user.secret_key}
    for key, source in {"copied": "s3://", "relayed": "twin/"}.items():
        run("cp", f"{source}{bucket}/key", f"s3://{other}/{key}", **keys_of_user)
        assert s3.head_object(Bucket=other, Key=key).get("ServerSideEncryption") == "AES256", key
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=other)
