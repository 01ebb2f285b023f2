"""The status says what is lost, what fails in the background, and how much is stored."""

import json

import pytest
from botocore.exceptions import ClientError

from support.admin_api import ask
from support.classes import Operator
from support.health import SIZE, fill, info, state, text, wait_for_warning, warnings
from support.receiver import Receiver
from support.stonecrop import admin, body, wait_until
from support.two_sites import add_site, commands


def unreadable(s3):
    """The keys that a client cannot read."""
    keys = set()
    for listed in s3.list_objects_v2(Bucket="photos")["Contents"]:
        try:
            s3.get_object(Bucket="photos", Key=listed["Key"])["Body"].read()
        except ClientError:
            keys.add(listed["Key"])
    return keys


def lose_objects(server, disks):
    """Empties disks of a store, and returns the keys that are lost once the status has counted all of them."""
    server.stop()
    for disk in disks:
        server.blank_disk(disk)
    server.start()
    keys = unreadable(server.client())
    assert keys
    exact = {"count": len(keys), "truncated": False}.items()
    wait_until(lambda: exact <= (info(server)["unreadable"] or {}).items(), what="all lost objects to be counted")
    return keys


def test_lost_objects_are_called_lost_until_they_are_restored(make_server):
    server = make_server(disks=3, flags=["--erasure", "1+0"]).start()
    s3 = fill(server)
    listed = admin(server.admin_port, "heal", "lost")
    assert (listed.returncode, listed.stdout, listed.stderr) == (0, b"", b"No lost objects were found.\n"), listed
    keys = lose_objects(server, [2])
    names = {f"photos/{key}" for key in keys}
    said = text(server, "info")
    assert said.startswith(f"LOST: {len(keys)} object") and "backup" in said and "replica" in said, said
    assert "being rebuilt" not in said.splitlines()[0] and "waiting for repair" not in said and f"lost: {min(names)}" in said, said
    assert set(text(server, "heal", "lost", code=1).splitlines()) == names
    assert ask(server, "GET", "/admin/v2/heal/lost?after=zz")[0] == 400
    wait_until(lambda: server.metrics()["stonecrop_verdict"] == 5)
    assert (server.health("ready"), server.health("cluster/read")) == (200, 503)
    waited = admin(server.admin_port, "heal", "start", "--wait")
    assert waited.returncode == 1 and b"objects are lost" in waited.stderr, waited

    server.stop()
    checked = server.fsck()
    assert checked.returncode == 1 and checked.stdout.splitlines()[-1].startswith("LOST: "), checked.stdout
    assert "backup" in checked.stdout and "start the server" not in checked.stdout
    assert set(json.loads(server.fsck("--json").stdout)["lost_objects"]) == names

    # A noncurrent version keeps the lost data.
    server.start()
    kept = min(keys)
    for key in keys - {kept}:
        s3.put_object(Bucket="photos", Key=key, Body=body(SIZE, int(key)))
    s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
    s3.put_object(Bucket="photos", Key=kept, Body=body(SIZE, int(kept)))
    assert not unreadable(s3)
    assert info(server)["unreadable"]["objects"] == [f"photos/{kept} (version null)"]
    assert json.loads(text(server, "heal", "lost", "--json", code=1)) == {"bucket": "photos", "key": kept, "version": "null", "latest": False}
    s3.delete_object(Bucket="photos", Key=kept, VersionId="null")
    text(server, "heal", "start", "--wait")
    assert state(server) == "at-risk" and server.health("ready") == 200 and text(server, "heal", "lost") == ""


def test_objects_are_not_lost_while_an_absent_disk_may_have_their_shards(make_server):
    server = make_server(disks=3, flags=["--erasure", "2+1"]).start()
    s3 = fill(server, count=4)
    server.stop()
    away = server.disks[0].rename(server.root / "away")
    # The disks fail in turn. A server that misses two of three at once waits for them.
    server.start().stop()
    server.blank_disk(1)
    server.start()
    assert len(unreadable(s3)) == 4
    said = text(server, "info")
    assert said.startswith("UNAVAILABLE") and "lost" not in said.lower().replace(str(server.root).lower(), ""), said
    listed = admin(server.admin_port, "heal", "lost")
    assert listed.returncode == 1 and b"The list is incomplete" in listed.stderr, listed
    server.stop()
    assert "LOST" not in server.fsck().stdout
    away.rename(server.disks[0])
    server.start()
    assert not unreadable(s3)


def test_a_needed_disk_is_replaced_only_with_consent_under_any_spelling_of_its_path(make_server):
    server = make_server(disks=3, flags=["--erasure", "3+0"]).start()
    fill(server, count=2)
    server.stop()
    needed, link = server.disks[2], server.root / "link"
    needed.rename(server.root / "away")
    needed.mkdir()
    link.symlink_to(needed)
    server.start()
    for path in (needed, link, server.disks[0] / ".." / needed.name):
        refused = admin(server.admin_port, "disk", "add", "1", str(path))
        assert refused.returncode == 1 and b"--accept-loss" in refused.stderr, refused
    said = text(server, "info")
    assert said.startswith("UNAVAILABLE") and "nothing replaces it" in said and not any(needed.iterdir()), said
    text(server, "disk", "add", "1", str(needed), "--accept-loss")
    wait_until(lambda: state(server) == "lost", what="the loss")


def test_the_wait_for_repair_names_the_absent_disk_that_it_needs(make_server):
    server = make_server(disks=3, flags=["--erasure", "2+1"]).start()
    fill(server, count=2)
    absent = server.disks[2]
    away = absent.rename(server.root / "away")
    wait_until(lambda: any(disk["state"] == "absent" for disk in info(server)["disks"]), what="the absent disk")
    waiting = Operator(server).start("admin", "heal", "start", "--wait")
    try:
        said = waiting.stderr.readline().decode()
        assert "waiting for missing disks to return or be replaced" in said and str(absent) in said, said
        away.rename(absent)
        assert waiting.wait(240) == 0
    finally:
        waiting.kill()


def test_the_list_of_lost_objects_is_incomplete_until_repair_has_run(make_server):
    server = make_server(disks=3, flags=["--erasure", "2+1"]).start()
    fill(server, count=2)
    text(server, "heal", "stop")
    for disk in (1, 2):
        server.stop()
        server.blank_disk(disk)
        server.start()
    listed = admin(server.admin_port, "heal", "lost")
    assert listed.returncode == 1 and b"The list is incomplete" in listed.stderr, listed
    assert admin(server.admin_port, "heal", "start", "--wait").returncode == 1
    listed = admin(server.admin_port, "heal", "lost")
    assert listed.stdout == b"photos/0\nphotos/1\n" and b"incomplete" not in listed.stderr, listed


@pytest.mark.nightly
def test_a_drain_does_not_wait_for_ever_behind_lost_objects(make_server):
    server = make_server(disks=3, flags=["--erasure", "1+0"]).start()
    fill(server)
    lose_objects(server, [2])
    (disk,) = (disk["id"] for disk in info(server)["disks"] if disk["path"] == str(server.disks[2]) and disk["slots"])
    waited = admin(server.admin_port, "disk", "drain", disk, "--wait")
    assert waited.returncode == 1 and b"the drain cannot complete" in waited.stderr, waited


@pytest.mark.nightly
def test_the_console_names_lost_objects_and_shows_no_progress(make_server, open_tab):
    server = make_server(disks=6).start()
    fill(server, count=3)
    lose_objects(server, [3, 4, 5])
    wait_until(lambda: (info(server)["heal"]["left"] or {}).get("shards") == 0)
    tab = open_tab(server).log_in()
    tab.sees("3 objects cannot be read or repaired")
    assert "Repair:" not in tab.main.inner_text()
    tab.follow("View lost objects")
    tab.sees("photos/2")
    tab.sees("Restore lost objects from a backup or a replica")


@pytest.mark.nightly
@pytest.mark.parametrize("flags", [[], ["--two-way"]])
def test_failing_replication_is_a_warning(make_server, tmp_path, flags):
    server, site = make_server().start(), make_server().start()
    s3, run = fill(server, count=1), commands(tmp_path / "user", server.endpoint)
    s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
    add_site(run, "tokyo", site.endpoint)
    run("replicate", "photos", "tokyo", *flags)
    run("replicate", "status", "photos", "--wait", "2m")
    assert warnings(server) == []
    site.stop()
    wait_for_warning(server, "photos", "tokyo")
    site.start()
    wait_until(lambda: not warnings(server), what="the end of the warning")


@pytest.mark.nightly
def test_failing_replication_of_identities_is_a_warning(make_server, tmp_path):
    server, site = make_server().start(), make_server().start()
    add_site(commands(tmp_path / "user", server.endpoint), "tokyo", site.endpoint, "--identities")
    assert warnings(server) == []
    site.stop()
    wait_for_warning(server, "identities", "tokyo")
    site.start()
    wait_until(lambda: not warnings(server), what="the end of the warning")


def test_a_failing_notification_target_is_a_warning(make_server):
    with Receiver() as hook:
        server = make_server(flags=["--notify", f"hook={hook.url}"]).start()
        s3 = fill(server, count=0)
        rule = {"QueueArn": "arn:stonecrop:sqs::hook:webhook", "Events": ["s3:ObjectCreated:*"]}
        s3.put_bucket_notification_configuration(Bucket="photos", NotificationConfiguration={"QueueConfigurations": [rule]})
        assert warnings(server) == []
        hook.answer = lambda body: 500
        s3.put_object(Bucket="photos", Key="new", Body=b"")
        wait_for_warning(server, "hook:webhook")
        hook.answer = lambda body: 200
        wait_until(lambda: not warnings(server), what="the end of the warning")


def test_an_overdue_backup_is_a_warning(make_server, tmp_path):
    server = make_server(flags=["--backup-max-age", "1s"]).start()
    fill(server, count=1)
    wait_for_warning(server, "no bucket has a backup")
    wait_until(lambda: server.metrics()["stonecrop_warnings"] == 1)
    run = commands(tmp_path / "user", server.endpoint)
    run.environment["STONECROP_BACKUP_KEY_FILE"] = "vault.key"
    run("backup", "init", "vault")
    run("backup", "run", "vault", "photos")
    wait_for_warning(server, "the backup of photos is overdue")
    for server.flags in ([], ["--backup-max-age", "1h"], ["--backup-max-age", "off"]):
        assert warnings(server.restart()) == [], server.flags
    server.flags = ["--backup-max-age", "1s"]
    wait_for_warning(server.restart(), "the backup of photos is overdue")
    commands(tmp_path / "other", server.endpoint)("backup", "forget", "photos")
    wait_for_warning(server, "no bucket has a backup")


def used(server):
    return info(server)["capacity"]["used"]


@pytest.mark.nightly
def test_the_used_size_does_not_depend_on_where_shards_are(make_server):
    server = make_server(disks=3, flags=["--erasure", "2+1"]).start()
    s3 = fill(server)
    s3.put_object(Bucket="photos", Key="inline", Body=body(100))
    stored = 24 * SIZE + 100
    text(server, "disk", "add", 1, server.root / "added", "--wait")
    assert used(server) == stored
    server.lose_disk(0)
    wait_until(lambda: "absent" in text(server, "info"))
    assert used(server) == stored


def test_the_used_size_counts_what_snapshots_and_forks_share_once(make_server, tmp_path):
    server = make_server().start()
    s3, run = fill(server, count=4), commands(tmp_path / "user", server.endpoint)
    run("snapshot", "create", "photos", "--name", "monday")
    run("fork", "photos", "trial")
    assert used(server) == 4 * SIZE
    s3.put_object(Bucket="trial", Key="0", Body=body(SIZE, 10))
    assert used(server) == 5 * SIZE
    s3.put_object(Bucket="photos", Key="1", Body=body(SIZE, 11))
    run("restore", "photos", "--to", "monday", "--yes")
    assert used(server) == 6 * SIZE, "the undo snapshot keeps the overwrite"


def test_the_used_size_counts_once_what_only_forks_share(make_server, tmp_path):
    server = make_server().start()
    s3, run = fill(server, count=1), commands(tmp_path / "user", server.endpoint)
    for name in ("first", "second", "third"):
        run("fork", "photos", name)
    s3.delete_object(Bucket="photos", Key="0")
    assert used(server) == SIZE


@pytest.mark.nightly
def test_the_console_asks_before_a_store_without_parity_takes_a_disk(make_server, open_tab):
    server = make_server(flags=["--erasure", "1+0"]).start()
    tab = open_tab(server).log_in()
    tab.go("node", node=1)
    tab.press("Add a disk")
    dialog = tab.page.get_by_role("dialog", name="Add a disk")
    tab.fill({"Directory": str(server.root / "second")}, dialog)
    tab.press("Add", dialog)
    tab.page.get_by_text("This store has no parity").wait_for()
    assert len(info(server)["disks"]) == 1
    tab.press("Confirm")
    wait_until(lambda: len(info(server)["disks"]) == 2)
