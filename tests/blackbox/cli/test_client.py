"""The commands for buckets and files, as people type them: `stonecrop cp`, `sync`, `ls` and the others."""

import os
import urllib.error
import urllib.request

import pytest

from support.client_files import keys, read, write
from support.commands import Commands
from support.stonecrop import ACCESS_KEY, SECRET_KEY, body, free_port, wait_until

# A command asks one node only.
pytestmark = pytest.mark.first_answer

MIB = 1 << 20
FILES = {
    "notes.txt": b"hello\nworld\n",
    "empty": b"",
    "photos 2026/Zürich – Straße + 100%.jpg": body(300_000),
    "photos 2026/a/b/deep.bin": body(70_000, seed=1),
    "photos-2025.txt": b"sorts between the folder and its files",
    "-rf": b"no flag",
    "backup.tar": body(40 * MIB + 1),
}
# What no file can be called, or would mean another place.
UNNAMEABLE = ["../outside", "a/../../outside", "/absolute", "two//slashes", "dot/./s", "notes.txt/below"]
# What a terminal would not show as text.
DECEPTIVE = ["red\u001b[31m", "\u202egpj.exe", "line\nbreak", "=1+1"]


@pytest.fixture
def tree(tmp_path):
    write(tmp_path / "tree", FILES)
    return tmp_path / "tree"


@pytest.mark.basic
@pytest.mark.on_cluster
def test_one_object_from_its_bucket_to_its_end(run, s3, tmp_path):
    place = f"s3://life-{os.getpid()}"
    run("mb", place)
    run("mb", place, code=1, said="already exists")
    run("mb", "--ignore-existing", place)
    assert place[5:] in run("ls")
    run("put", f"{place}/a/notes.txt", standard_input=FILES["notes.txt"])
    assert run("cat", f"{place}/a/notes.txt") == "hello\nworld\n"
    assert run("head", "-n", "1", f"{place}/a/notes.txt") == "hello\n"
    [entry] = run.json("ls", f"{place}/a/")
    assert (entry["key"], entry["size"], entry["type"]) == ("a/notes.txt", 12, "file")
    assert "folder  a/" in run("ls", place)
    [facts] = run.json("stat", f"{place}/a/notes.txt")
    assert facts["size"] == 12 and facts["metadata"]["content-type"] == "text/plain"
    run("cp", f"{place}/a/notes.txt", ".")
    run("cp", f"{place}/a/notes.txt", str(tmp_path / "other.txt"))
    assert (tmp_path / "notes.txt").read_bytes() == (tmp_path / "other.txt").read_bytes() == FILES["notes.txt"]
    run("cp", f"{place}/a/notes.txt", f"{place}/b/")
    run("mv", "notes.txt", f"{place}/c.txt")
    assert not (tmp_path / "notes.txt").exists()
    run("mv", f"{place}/c.txt", f"{place}/b/d.txt")
    assert keys(s3, place[5:]) == {"a/notes.txt", "b/notes.txt", "b/d.txt"}
    assert "would" not in run("rm", "--recursive", "--dry-run", f"{place}/b") and len(keys(s3, place[5:])) == 3
    run("rm", "--recursive", f"{place}/b/")
    run("rm", f"{place}/b/notes.txt", code=1, said="no such object")
    run("rm", "--recursive", place, code=2, said="--force")
    run("rb", place, code=1, said="not empty")
    assert run("diff", "missing", place, code=1, said="missing") == ""
    run("rb", "--force", place)
    run("ls", place, code=1, said="no such bucket")


@pytest.mark.basic
def test_folders_arrive_as_they_were(run, bucket, tree, tmp_path):
    run("cp", "tree", f"s3://{bucket}", code=2, said="--recursive")
    [*_, summary] = run.json("cp", "--recursive", "tree", f"s3://{bucket}/copy")
    assert (summary["copied"], summary["failed"]) == (len(FILES), 0)
    run("cp", "--recursive", f"s3://{bucket}/copy/", "back")
    assert read(tmp_path / "back") == FILES
    assert run("diff", "--checksum", "tree", f"s3://{bucket}/copy") == ""
    (tree / "notes.txt").write_bytes(b"HELLO\nworld\n")
    assert run("diff", "tree", f"s3://{bucket}/copy") == ""
    assert run("diff", "--checksum", "tree", f"s3://{bucket}/copy", code=1) == "! notes.txt\n"
    run("cp", "--recursive", f"s3://{bucket}/copy/photos 2026/", f"s3://{bucket}/copy/photos 2026/a/b", "two")
    assert set(read(tmp_path / "two")) == {"photos 2026/Zürich – Straße + 100%.jpg", "photos 2026/a/b/deep.bin", "b/deep.bin"}
    run("cp", "tree/notes.txt", "tree/empty", f"s3://{bucket}/several")
    assert run("find", f"s3://{bucket}", "--name", "empty") == f"s3://{bucket}/copy/empty\ns3://{bucket}/several/empty\n"
    assert run("find", f"s3://{bucket}/several", "--newer-than", "1w", "--smaller", "0.001k") == f"s3://{bucket}/several/empty\n"
    assert run("find", f"s3://{bucket}", "--older-than", "2020-01-31") == ""
    assert f"{len(FILES) + 2} objects" in run("du", f"s3://{bucket}")


def test_only_what_has_changed_is_copied_again(run, s3, bucket, tree, tmp_path):
    place = f"s3://{bucket}/tree"

    def copied(*words, **options):
        [*_, summary] = run.json("sync", *words, **options)
        return summary["copied"], summary["deleted"], summary["unchanged"]

    count = len(FILES)
    assert copied("tree", place) == (count, 0, 0)
    assert copied("tree", place) == (0, 0, count)
    assert copied(place, "back") == (count, 0, 0)
    assert copied(place, "back") == (0, 0, count)
    (tree / "notes.txt").write_bytes(b"changed")
    (tree / "empty").unlink()
    assert copied("tree", place, "--delete", "--dry-run") == (1, 1, count - 2)
    assert copied("tree", place) == (1, 0, count - 2)
    assert copied("tree", place, "--delete", "--exclude", "empty") == (0, 0, count - 1)
    assert copied("tree", place, "--delete") == (0, 1, count - 1)
    assert copied(place, "back", "--delete") == (1, 1, count - 2)
    assert read(tmp_path / "back") == read(tree)
    # What cannot be read is not gone.
    (tree / "broken").symlink_to("nowhere")
    s3.put_object(Bucket=bucket, Key="tree/broken", Body=b"kept")
    run("sync", "--delete", "tree", place, code=1, said="nothing is deleted")
    assert "tree/broken" in keys(s3, bucket)
    run("mirror", "back", place, code=0)
    (tmp_path / "back/notes.txt").write_bytes(b"newer")
    run("mirror", "back", place, code=1, said="--overwrite")
    run("mirror", "--overwrite", "back", place)
    assert run("cat", f"{place}/notes.txt") == "newer"
    run("sync", place, f"{place}/inner", code=2, said="one contains the other")


@pytest.fixture
def large(tmp_path):
    """A file of many parts, no two of which are the same."""
    path = tmp_path / "large"
    piece = body(4 * MIB)
    with path.open("wb") as file:
        for number in range(160):
            file.write(number.to_bytes(8, "big") + piece[8:])
    return path


@pytest.mark.nightly
def test_a_killed_upload_goes_on_where_it_was(run, s3, bucket, large):
    process = run.start("cp", "large", f"s3://{bucket}")

    def has_part():
        uploads = s3.list_multipart_uploads(Bucket=bucket).get("Uploads", [])
        return any(s3.list_parts(Bucket=bucket, Key="large", UploadId=upload["UploadId"]).get("Parts") for upload in uploads)

    wait_until(has_part, what="a part of the upload")
    process.kill()
    process.wait()
    assert keys(s3, bucket) == set(), "killed before its end"
    [*_, summary] = run.json("cp", "large", f"s3://{bucket}")
    assert summary["resumed"] >= 16 * MIB and summary["resumed"] + summary["transferred"] == 640 * MIB
    assert not s3.list_multipart_uploads(Bucket=bucket).get("Uploads")
    assert run("diff", "--checksum", ".", f"s3://{bucket}") == ""


@pytest.mark.nightly
def test_a_killed_download_goes_on_where_it_was(run, bucket, large, tmp_path):
    run("cp", "large", f"s3://{bucket}")
    target = tmp_path / "back"
    target.mkdir()
    process = run.start("cp", f"s3://{bucket}/large", "back/")

    def has_part():
        [partial] = list(target.glob(".stonecrop-*")) or [None]
        return partial and b"\1" in partial.read_bytes()[-40:]

    wait_until(has_part, what="a part of the file")
    process.kill()
    process.wait()
    assert not (target / "large").exists(), "no name for half a file"
    [*_, summary] = run.json("cp", f"s3://{bucket}/large", "back/")
    assert summary["resumed"] >= 16 * MIB
    assert [path.name for path in target.iterdir()] == ["large"]
    assert (target / "large").read_bytes() == large.read_bytes()


def test_no_key_leaves_its_folder_or_the_line(run, s3, bucket, tmp_path):
    for key in [*UNNAMEABLE, *DECEPTIVE, "notes.txt"]:
        s3.put_object(Bucket=bucket, Key=key, Body=key.encode())
    (tmp_path / "inner").mkdir()
    process = run.start("cp", "--recursive", "--verbose", f"s3://{bucket}", "inner/target")
    out, error = process.communicate(timeout=60)
    assert process.returncode == 1
    found = read(tmp_path / "inner/target")
    # Of a file and a folder with one name, one can be there.
    assert set(DECEPTIVE) <= set(found) and len(found) == len(DECEPTIVE) + 1
    assert all(name.encode() == content for name, content in found.items())
    assert [path.name for path in (tmp_path / "inner").iterdir()] == ["target"] and not (tmp_path / "outside").exists()
    for told in [out, error, run("ls", f"s3://{bucket}").encode(), run("ls", "--json", f"s3://{bucket}").encode()]:
        assert not {"\u001b", "\u202e"} & set(told.decode())
    assert {entry["key"] for entry in run.json("ls", "--recursive", f"s3://{bucket}")} == {*UNNAMEABLE, *DECEPTIVE, "notes.txt"}
    run("rm", "--recursive", "--force", f"s3://{bucket}")
    assert keys(s3, bucket) == set()


def test_failures_say_what_helps(run, bucket):
    place = f"s3://{bucket}"
    run("ls", place, code=1, said="unknown access key", AWS_ACCESS_KEY_ID="nobody")
    run("ls", place, code=1, said="secret key does not match", AWS_SECRET_ACCESS_KEY="wrong")
    run("ls", place, code=2, said="no credentials found", AWS_ACCESS_KEY_ID=None)
    run("ls", place, code=1, said="Check that the server is running", AWS_ENDPOINT_URL=f"http://127.0.0.1:{free_port()}")
    run("ls", "s3://no-such-bucket", code=1, said="no such bucket")
    run("ls", "nowhere/bucket", code=2, said="alias")
    run("cat", f"{place}/nothing", code=1, said="no such object")
    run("cp", "missing", place, code=1, said="No such file")
    run("cp", "home", "elsewhere", code=2, said="are both local")


def test_aliases_lead_to_services_and_objects_between_them(run, server, s3, bucket, tmp_path):
    run("alias", "set", "here", server.endpoint, code=1, said="secret key", standard_input=f"{ACCESS_KEY}\nwrong\n".encode())
    run("alias", "set", "here", server.endpoint, standard_input=f"{ACCESS_KEY}\n{SECRET_KEY}\n".encode())
    assert SECRET_KEY not in run("alias", "list") and "here" in run("alias", "list")
    config = tmp_path / "home/.config/stonecrop/aliases.toml"
    assert config.stat().st_mode & 0o777 == 0o600
    nobody = {"AWS_ACCESS_KEY_ID": None, "AWS_ENDPOINT_URL": None}
    (tmp_path / "small").write_bytes(b"small")
    (tmp_path / "large").write_bytes(body(20 * MIB))
    run("cp", "small", "large", f"here/{bucket}/from", **nobody)
    # Another name of the server is another service: the bytes pass through this machine.
    there = server.endpoint.replace("127.0.0.1", "localhost").replace("http://", f"http://{ACCESS_KEY}:{SECRET_KEY}@")
    run("mirror", f"here/{bucket}/from", f"there/{bucket}/to", MC_HOST_there=there, **nobody)
    assert s3.get_object(Bucket=bucket, Key="to/large")["Body"].read() == body(20 * MIB)
    assert keys(s3, bucket) == {"from/small", "from/large", "to/small", "to/large"}
    run("alias", "remove", "here")
    run("ls", f"here/{bucket}", code=2, said="is not a remote location")


def test_links_and_policies_open_objects_to_others(run, server, bucket):
    place = f"s3://{bucket}"
    run("put", f"{place}/open/notes 1.txt", standard_input=b"for all")
    link = run("share", "--expire", "1h", f"{place}/open/notes 1.txt").strip()
    with urllib.request.urlopen(link, timeout=30) as answer:
        assert answer.read() == b"for all"
    upload = run("share", "--upload", f"{place}/open/new").strip()
    with urllib.request.urlopen(urllib.request.Request(upload, b"theirs", method="PUT"), timeout=30):
        assert run("cat", f"{place}/open/new") == "theirs"
    run("share", "--expire", "8d", f"{place}/open/new", code=2, said="7 days")
    url = f"{server.endpoint}/{bucket}/open/new"

    def status():
        try:
            with urllib.request.urlopen(url, timeout=30) as answer:
                return answer.status
        except urllib.error.HTTPError as error:
            return error.code

    assert status() == 403 and "is private" in run("public", place)
    assert "s3:GetObject" in run("public", f"{place}/open/", "download")
    assert status() == 200
    assert run("cat", "--no-sign-request", f"{place}/open/new") == "theirs"
    run("cat", "--no-sign-request", f"{place}/closed", code=1, said="denied")
    assert "is private" in run("public", f"{place}/open/", "none")
    assert status() == 403


def test_changes_are_undone_and_nothing_is_lost(run, bucket):
    place = f"s3://{bucket}/a"
    run("put", place, standard_input=b"one")
    run("undo", place, code=2, said="versioning is not enabled")
    run("mb", "--ignore-existing", "--with-versioning", f"s3://{bucket}")
    run("put", place, standard_input=b"two")
    run("undo", place)
    assert run("cat", place) == "one"
    run("rm", place)
    run("undo", "--dry-run", place)
    run("cat", place, code=1, said="no such object")
    run("undo", "--recursive", f"s3://{bucket}")
    assert run("cat", place) == "one"
    versions = run.json("versions", place)
    assert [version["isLatest"] for version in versions] == [True, False, False]
    assert run("cat", "--version-id", versions[1]["versionId"], place) == "two"


def test_a_mirror_follows_its_folder(run, s3, bucket, tmp_path):
    write(tmp_path / "tree", {"first": b"1"})
    process = run.start("mirror", "--watch", "--remove", "--overwrite", "--interval", "1s", "tree", f"s3://{bucket}")
    try:
        wait_until(lambda: keys(s3, bucket) == {"first"}, what="the first copy")
        write(tmp_path / "tree", {"second": b"2"})
        (tmp_path / "tree/first").unlink()
        wait_until(lambda: keys(s3, bucket) == {"second"}, what="the next copy")
    finally:
        # What is started in the background of a shell ignores an interrupt.
        process.terminate()
        process.communicate(timeout=30)


def test_the_server_s_own_machine_needs_no_setup(make_server, tmp_path):
    server = make_server(environment={"STONECROP_ACCESS_KEY": None, "STONECROP_SECRET_KEY": None}).start()
    run = Commands(tmp_path, server.endpoint)
    nobody = {"AWS_ACCESS_KEY_ID": None, "STONECROP_DISKS": str(server.disks[0])}
    run("mb", "s3://own", **nobody)
    assert "own" in run("ls", **nobody)
    # Its keys are for this machine alone.
    run("ls", code=2, said="no credentials", **nobody | {"AWS_ENDPOINT_URL": "http://elsewhere.invalid"})


def test_pipes_of_any_length(run, bucket):
    place = f"s3://{bucket}/stream"
    for size in [0, 16 * MIB, 40 * MIB + 5]:
        content = body(size)
        run("put", place, standard_input=content)
        process = run.start("cat", place)
        out, _ = process.communicate(timeout=60)
        assert out == content
    process = run.start("cat", place)
    process.stdout.read(10)
    process.stdout.close()
    assert process.wait(30) == 0, "whoever reads has enough"
