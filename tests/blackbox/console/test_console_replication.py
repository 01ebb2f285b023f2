"""Replication between two servers, set up and controlled in a real browser."""

import re
import signal
import time

import pytest
from playwright.sync_api import expect

from support.admin_api import ask
from support.browser import HOSTILE
from support.errors import code
from support.stonecrop import ACCESS_KEY, SECRET_KEY, wait_until
from support.two_sites import Link, add_site, commands, observe

KEYS = {re.compile("^Access key"): ACCESS_KEY, "Secret key": SECRET_KEY}


@pytest.fixture
def sites(make_server, tmp_path):
    here, there = make_server().start(), make_server().start()
    here.client().create_bucket(Bucket="photos")
    here.client().put_object(Bucket="photos", Key="first", Body=b"1")
    return here, there, commands(tmp_path / "user", here.endpoint)


def settle(run):
    run("replicate", "status", "photos", "--wait", "1m")


def cancel(tab, question):
    expect(tab.page.locator("#confirm[open]")).to_contain_text(question)
    tab.press("Cancel", tab.page.locator("#confirm"))
    # A busy form ignores the next submission.
    expect(tab.page.locator("[aria-busy]")).to_have_count(0)


def test_a_bucket_is_replicated_paused_and_promoted(sites, open_tab):
    here, there, run = sites
    source, target = here.client(), there.client()
    rule = {"ID": "old", "Status": "Enabled", "Filter": {"Prefix": "logs/"}, "Expiration": {"Days": 30}}
    source.put_bucket_lifecycle_configuration(Bucket="photos", LifecycleConfiguration={"Rules": [rule]})
    tab = open_tab(here).log_in()
    tab.go("bucket-replication", bucket="photos")
    tab.press("Add a site")
    assert "address of the console" in tab.attempt("Add", {"Site name": "tokyo", "S3 address": f"http://127.0.0.1:{there.admin_port}"} | KEYS)
    assert "Signature" in tab.attempt("Add", {"Site name": "tokyo", "S3 address": there.endpoint} | KEYS | {"Secret key": "wrong"})
    tab.page.get_by_text("More options").click()
    tab.submit("Add", KEYS | {"Seconds between": "1"})
    tab.dialog("Replicate this bucket", "Start")
    settle(run)
    assert observe(target, "photos") == observe(source, "photos")

    tab.submit("Pause")
    here.restart()
    source.put_object(Bucket="photos", Key="second", Body=b"22")
    tab.log_in().go("replication")
    tab.sees("1 version (2 B)")
    tab.audit("replication")
    tab.follow("photos")
    tab.sees("Paused")
    tab.audit("bucket-replication")
    assert code(target.head_object, Bucket="photos", Key="second") == "404"
    assert run.json("replicate", "status", "photos", code=1)[0]["targets"][0]["state"] == "disabled"
    tab.submit("Resume")
    settle(run)
    assert observe(target, "photos") == observe(source, "photos")

    far = open_tab(there).log_in()
    far.go("replication")
    far.follow("photos")
    far.sees("Last complete update")
    far.audit("replica")
    far.press("Promote")
    cancel(far, "lifecycle")
    assert code(target.put_object, Bucket="photos", Key="own")
    far.submit("Promote", confirm=True)
    far.sees("This bucket is not replicated")
    target.put_object(Bucket="photos", Key="own")
    assert target.get_bucket_lifecycle_configuration(Bucket="photos")["Rules"] == [rule]
    tab.page.reload()
    tab.sees("the target was promoted")

    # A pause ends with its replication, and a target with other objects is replaced only after a warning.
    tab.submit("Pause")
    tab.submit("Stop", confirm=True)
    tab.go("replication")
    tab.press("Replicate a bucket")
    assert "only the name" in tab.attempt("Start", {"Source bucket": "s3://photos"})
    assert "option to overwrite it" in tab.attempt("Start", {"Source bucket": "photos"})
    tab.fill({"Overwrite": True})
    tab.press("Start")
    cancel(tab, "not in photos: 1.")
    target.head_object(Bucket="photos", Key="own")
    tab.dialog("Replicate a bucket", "Start", confirm=True)
    settle(run)
    assert observe(target, "photos") == observe(source, "photos")
    far.page.reload()
    far.press("Promote")
    cancel(far, "before-replication-")


@pytest.mark.nightly
def test_a_paused_pair_has_conflicts_and_a_site_keeps_its_options(sites, open_tab):
    here, there, run = sites
    add_site(run, "tokyo", there.endpoint, "--limit", "100MB/s", "--limit", "22:00-06:00=2GiB/s", "--hold", "100h")
    before = run.json("site", "list")
    tab = open_tab(here).log_in()
    tab.go("site", name="tokyo")
    tab.submit("Save", KEYS)
    tab.audit("site")
    assert run.json("site", "list") == before
    assert SECRET_KEY not in tab.page.content()

    tab.go("bucket-replication", bucket="photos")
    tab.press("Replicate this bucket")
    assert "let the last writer win" in tab.attempt("Start", {"Mode": "Two-way (needs versioning)"})
    tab.audit("replication-start")
    tab.submit("Start", {"Mode": "Two-way, last writer wins"}, confirm=True)
    settle(run)
    tab.submit("Pause", confirm=True)
    tab.sees("Paused")
    here.client().put_object(Bucket="photos", Key=HOSTILE, Body=b"the loser", ContentType="text/plain")
    time.sleep(1)  # The later Last-Modified wins.
    there.client().put_object(Bucket="photos", Key=HOSTILE, Body=b"the winner")
    tab.submit("Resume")
    settle(run)
    assert here.client().get_object(Bucket="photos", Key=HOSTILE)["Body"].read() == b"the winner"
    tab.submit("Pause", confirm=True)
    tab.check_hostile()
    tab.audit("conflicts")
    tab.follow("Open the write that lost")
    tab.sees("the loser")

    tab.go("site", name="tokyo")
    assert "photos is replicated" in tab.attempt("Remove")
    run("rb", "s3://photos", "--with-objects", "--yes")
    wait_until(lambda: not ask(here, "GET", "/admin/v2/replication")[1]["links"], what="the end of the deleted bucket's pair")
    tab.submit("Remove", confirm=True)
    assert run.json("site", "list") == []


@pytest.mark.parametrize("flags", [[], ["--two-way", "--last-writer-wins"]])
def test_a_running_round_sends_no_deletion_that_follows_a_pause(sites, flags):
    here, there, run = sites
    source = here.client()
    with Link(there.address) as link:
        add_site(run, "tokyo", link.endpoint)
        run("replicate", "photos", "tokyo", *flags)
        settle(run)
        # The next round waits for the site's first response.
        there.process.send_signal(signal.SIGSTOP)
        sent, end = link.count, time.monotonic() + 2
        wait_until(lambda: sent < link.count or end < time.monotonic())
        run("replicate", "pause", "photos", "tokyo")
        source.delete_object(Bucket="photos", Key="first")
        there.process.send_signal(signal.SIGCONT)
        run("replicate", "status", "photos", "--wait", "1s", code=1)
        there.client().head_object(Bucket="photos", Key="first")
        run("replicate", "resume", "photos", "tokyo")
        settle(run)
    assert observe(there.client(), "photos") == []


@pytest.mark.nightly
def test_a_paused_pair_keeps_its_snapshots_and_is_resumed_while_its_site_is_down(sites, open_tab):
    here, there, run = sites
    add_site(run, "tokyo", there.endpoint, "--hold", "1h")
    run("replicate", "photos", "tokyo", "--two-way", "--last-writer-wins")
    settle(run)
    run("replicate", "pause", "photos", "tokyo")
    assert not ask(here, "GET", "/admin/v2/replication")[1]["links"][0]["error"]
    pinned = [snapshot["name"] for snapshot in run.json("snapshot", "list", "photos")]
    run("snapshot", "create", "photos", "--name", "ordinary")
    for name in *pinned, "ordinary":
        run("snapshot", "expire", "photos", name, "1s", "--yes", code=int(name in pinned))
    wait_until(lambda: [snapshot["name"] for snapshot in run.json("snapshot", "list", "photos")] == pinned)
    there.process.send_signal(signal.SIGSTOP)
    tab = open_tab(here).log_in()
    tab.go("bucket-replication", bucket="photos")
    tab.sees("timed out")
    tab.audit("site-down")
    tab.submit("Resume")
    assert not ask(here, "GET", "/admin/v2/replication")[1]["links"][0]["paused"]
