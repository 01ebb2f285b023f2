"""`stonecrop admin upgrade`, and an older release on the same disks."""

import json
import os
import subprocess

import pytest

from support.stonecrop import ACCESS_KEY, SECRET_KEY, Server, binary

# A build of an earlier release, by which two releases share one store. Without it only this one is looked at.
OLDER = os.environ.get("STONECROP_OLDER_BINARY")


def upgrade(server, *words):
    environment = os.environ | {
        "AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
        "STONECROP_ADMIN_URL": f"http://127.0.0.1:{server.admin_port}",
    }
    command = [str(binary()), "admin", "upgrade", *words]
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60)


def status(server):
    answered = upgrade(server, "status", "--json")
    assert answered.returncode == 0, answered.stderr
    return json.loads(answered.stdout)


@pytest.fixture
def server(tmp_path):
    running = Server(tmp_path / "node", disks=2)
    yield running
    running.kill()


def test_a_new_store_has_the_highest_level_and_finishing_changes_nothing(server):
    server.start()
    before = status(server)
    highest = before["highest"]
    assert before == {"level": highest, "highest": highest, "nodes": [{"node": 1, "highest": highest}]}
    expected = (
        f"The cluster is at feature level {highest}. This release supports up to level {highest}.\nnode 1   supports level {highest}\n"
    )
    for words in [["status"], ["finish"], ["finish"]]:
        answered = upgrade(server, *words)
        assert (answered.returncode, answered.stdout) == (0, expected), answered.stderr
    server.stop()
    assert server.fsck().returncode == 0


class Older(Server):
    """The same machine with the earlier release."""

    def command(self):
        return [OLDER, *super().command()[1:]]


@pytest.mark.nightly
@pytest.mark.older_binary
@pytest.mark.skipif(OLDER is None, reason="STONECROP_OLDER_BINARY names no earlier release")
def test_the_older_release_can_be_put_back_until_the_upgrade_is_finished(tmp_path):
    root = tmp_path / "node"
    older, newer = Older(root, disks=2), Server(root, disks=2)
    older.start()
    older.client().create_bucket(Bucket="kept")
    # The first release has no `admin upgrade status`.
    older_level = json.loads(upgrade(older, "status", "--json").stdout).get("level", 1)
    written = {}
    try:
        for turn, running in enumerate([older, newer, older, newer]):
            if turn:
                running.start()
            client = running.client()
            written[f"by-{turn}"] = os.urandom(100_000)
            client.put_object(Bucket="kept", Key=f"by-{turn}", Body=written[f"by-{turn}"])
            for key, body in written.items():
                assert client.get_object(Bucket="kept", Key=key)["Body"].read() == body
            if turn < 3:
                running.stop()
        before = status(newer)
        assert before["level"] == older_level, "a start raises nothing"
        finished = upgrade(newer, "finish", "--json")
        assert finished.returncode == 0, finished.stderr
        assert json.loads(finished.stdout)["level"] == before["highest"]
        # Killed, the store has it in its log only; stopped, in its root record.
        for end in [newer.kill, newer.stop]:
            end()
            if older_level == before["highest"]:
                older.start().stop()
            else:
                with pytest.raises(RuntimeError, match="server ended with 1"):
                    older.start()
                refused = subprocess.run([OLDER, "fsck", *map(str, newer.disks)], capture_output=True, text=True, timeout=60)
                assert refused.returncode == 1 and refused.stderr, refused.stdout
            newer.start()
            for key, body in written.items():
                assert newer.client().get_object(Bucket="kept", Key=key)["Body"].read() == body
    finally:
        older.kill()
        newer.kill()


@pytest.mark.nightly
@pytest.mark.older_binary
@pytest.mark.skipif(OLDER is None, reason="STONECROP_OLDER_BINARY names no earlier release")
def test_the_releases_alternate_while_each_older_run_lacks_another_disk(tmp_path):
    older, newer, written = Older(tmp_path / "node", disks=3), Server(tmp_path / "node", disks=3), {}

    def run(server):
        client = server.start().client()
        key = f"key-{len(written)}"
        written[key] = os.urandom(20_000 if len(written) % 3 else 100)
        client.put_object(Bucket="kept", Key=key, Body=written[key])
        assert {key: client.get_object(Bucket="kept", Key=key)["Body"].read() for key in written} == written
        server.stop()

    try:
        older.start().client().create_bucket(Bucket="kept")
        older.stop()
        for disk in older.disks:
            run(newer)
            away = disk.rename(disk.with_suffix(".away"))
            run(older)
            away.rename(disk)
        run(newer)
    finally:
        older.kill()
        newer.kill()
