"""Clients that are programs of their own, each doing its main job as its users let it: with its defaults, told nothing but where the
server is. The aws CLI's version 1 has test_aws_cli.py, boto3 all the others."""

import os
import pathlib
import re
import subprocess
import sys
import urllib.request

import pytest

from support.programs import need
from support.stonecrop import ACCESS_KEY, REGION, ROOT, SECRET_KEY, body

# A command asks one node only, and some give up before that has been started again.
pytestmark = pytest.mark.first_answer

JAVASCRIPT = ROOT / "tests/blackbox/javascript"
# Names as people give them, an empty file, and one that each client here sends in parts.
FILES = {
    "notes.txt": b"hello\n",
    "empty": b"",
    "photos 2026/Zürich – Straße + 100%.jpg": body(300_000),
    "photos 2026/a/b/c/deep.bin": body(70_000, seed=1),
    "backup.tar": body(60_000_000),
}


@pytest.fixture
def shell(server, tmp_path):
    """Runs a script as a user without any configuration whose environment names the server; returns what it printed."""
    home = tmp_path / "home"
    home.mkdir()
    credentials = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, "AWS_REGION": REGION, "AWS_DEFAULT_REGION": REGION}
    path = f"{pathlib.Path(sys.executable).parent}:{os.environ['PATH']}"
    environment = {"PATH": path, "HOME": str(home), "LANG": "C.UTF-8", "ENDPOINT": server.endpoint} | credentials

    def run(script, **variables):
        result = subprocess.run(
            ["bash", "-eu", "-c", script], cwd=tmp_path, env=environment | variables, timeout=120,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        )
        assert result.returncode == 0, f"{script}: {result.stdout}"
        return result.stdout

    return run


@pytest.fixture
def tree(tmp_path):
    """A folder with `FILES`."""
    write(tmp_path / "tree", FILES)
    return tmp_path / "tree"


def write(folder, files):
    for name, content in files.items():
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)


def read(folder):
    """The files below a folder, by name."""
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@pytest.mark.nightly
def test_aws_cli_2_syncs_folders_and_makes_links(shell, bucket, tree, tmp_path):
    # Version 1 comes first in the path. Debian's version 2 does not know AWS_ENDPOINT_URL yet.
    need("/usr/bin/aws", r"aws-cli/2\.")
    aws = "/usr/bin/aws --endpoint-url $ENDPOINT s3"
    shell(f"{aws} sync tree s3://{bucket}/tree")
    assert shell(f"{aws} sync tree s3://{bucket}/tree") == "", "nothing has changed"
    shell(f"{aws} sync s3://{bucket}/tree back")
    assert read(tmp_path / "back") == FILES
    shell(f"{aws} cp s3://{bucket}/tree/backup.tar s3://{bucket}/copy.tar; {aws} rm --recursive s3://{bucket}/tree")
    assert re.fullmatch(r"\S+ \S+ +60000000 copy.tar\n", shell(f"{aws} ls --recursive s3://{bucket}"))
    link = shell(f"{aws} presign s3://{bucket}/copy.tar").strip()
    with urllib.request.urlopen(link, timeout=60) as answer:
        assert answer.read() == FILES["backup.tar"]


def test_javascript_sdk_stores_uploads_and_makes_links(shell, bucket):
    need("node", r"v[2-9]\d\.")
    if not (JAVASCRIPT / "node_modules").exists():
        need("the JavaScript SDK")
    shell(f"node {JAVASCRIPT}/sdk.js", BUCKET=bucket)


def test_rclone_syncs_checks_and_copies_back(shell, bucket, tree, tmp_path):
    need("rclone")
    shell(
        "rclone config create store s3 provider=Other endpoint=$ENDPOINT access_key_id=$AWS_ACCESS_KEY_ID "
        "secret_access_key=$AWS_SECRET_ACCESS_KEY"
    )
    store = f"store:{bucket}"
    shell(f"rclone sync tree {store}/tree")
    assert "0 differences found" in shell(f"rclone check tree {store}/tree")
    assert "There was nothing to transfer" in shell(f"rclone sync -v tree {store}/tree")
    (tree / "notes.txt").write_bytes(b"other\n")
    (tree / "empty").unlink()
    shell(f"rclone sync tree {store}/tree")
    # Of a pipe, the size is not known before its end.
    shell(f"cat tree/backup.tar | rclone rcat {store}/tree/piped.tar; rclone moveto {store}/tree/piped.tar {store}/tree/moved.tar")
    shell(f"rclone copy {store}/tree back")
    assert read(tmp_path / "back") == read(tree) | {"moved.tar": FILES["backup.tar"]}
    assert (tmp_path / "back/notes.txt").stat().st_mtime == (tree / "notes.txt").stat().st_mtime
    shell(f"rclone purge {store}/tree")
    assert shell(f"rclone lsf --recursive {store}") == ""


def test_restic_backs_up_restores_and_forgets(shell, bucket, tree, tmp_path):
    need("restic")
    shell("restic version")
    restic = f"export RESTIC_REPOSITORY=s3:$ENDPOINT/{bucket}/backups RESTIC_PASSWORD=secret; restic"
    shell(f"{restic} init")
    shell(f"{restic} backup tree")
    shell(f"{restic} restore latest --target first")
    assert read(tmp_path / "first/tree") == FILES
    write(tree, {"notes.txt": b"other\n", "backup.tar": body(20_000_000, seed=2)})
    shell(f"{restic} backup tree")
    assert "2 snapshots" in shell(f"{restic} snapshots")
    assert "no errors were found" in shell(f"{restic} check --read-data")
    shell(f"{restic} forget --keep-last 1 --prune")
    assert "no errors were found" in shell(f"{restic} check --read-data")
    shell(f"{restic} restore latest --target last")
    assert read(tmp_path / "last/tree") == read(tree)


@pytest.mark.on_cluster
def test_s5cmd_copies_many_files_and_removes_them(shell, bucket, tree, tmp_path):
    need(str(pathlib.Path(sys.executable).parent / "s5cmd"))
    write(tree / "many", {f"{number:03}": str(number).encode() for number in range(300)})
    s5cmd = "export S3_ENDPOINT_URL=$ENDPOINT; s5cmd"
    shell(f"{s5cmd} cp tree/ s3://{bucket}/tree/")
    assert shell(f"{s5cmd} sync tree/ s3://{bucket}/tree/") == "", "nothing has changed"
    assert len(shell(f"{s5cmd} ls 's3://{bucket}/tree/many/1*'").splitlines()) == 100
    shell(f"{s5cmd} cp 's3://{bucket}/tree/*' back/")
    assert read(tmp_path / "back") == read(tree)
    shell(f"{s5cmd} rm 's3://{bucket}/*'")
    assert "0 bytes in 0 objects" in shell(f"{s5cmd} du 's3://{bucket}/*'")
