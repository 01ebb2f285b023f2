"""The first screen and the pages of operators, in a real browser."""

import json
import re

import pytest
from playwright.sync_api import expect

from support.browser import HOSTILE, client
from support.cluster import Cluster
from support.stonecrop import admin, body
from support.tls import SecureServer, issue


@pytest.mark.nightly
def test_a_disk_is_added_drained_replaced_and_removed(make_server, open_tab):
    server = make_server(disks=3, flags=["--erasure", "2+1"]).start()
    s3 = server.client()
    s3.create_bucket(Bucket="kept")
    for number in range(8):
        s3.put_object(Bucket="kept", Key=str(number), Body=body(200_000, number))
    tab = open_tab(server).log_in()
    tab.sees("1,600,000 bytes")
    tab.follow("disk1")
    assert tab.attempt("Drain", confirm=True), "no disk can take over"
    tab.follow("Node 1")
    tab.dialog("Add a disk", "Add", {"Directory": str(server.root / "disk4")})
    tab.audit("node")
    tab.go("work")
    tab.submit("Pause rebalancing")
    tab.follow("disk1")
    tab.submit("Drain", confirm=True)
    tab.sees("paused by an operator")
    tab.audit("disk")
    tab.go("")
    tab.audit("overview-draining")
    tab.submit("Resume rebalancing")
    tab.follow("Remove the unused disk")
    tab.submit("Remove", confirm=True)
    tab.follow("disk2")
    odd = HOSTILE.replace("/", "")
    tab.dialog("Replace", "Add and drain", {"Directory": str(server.root / odd)})
    tab.sees("The disk is empty")
    tab.submit("Remove", confirm=True)
    tab.follow("Node 1")
    tab.check_hostile()
    tab.follow("planted")
    tab.check_hostile()
    for disk in range(3):
        server.lose_disk(disk)
    tab.go("")
    tab.follow("Replace the disk")
    tab.dialog("Replace", "Add and drain", {"Directory": str(server.root / "disk5")})
    tab.sees("No data is assigned to this disk")
    tab.submit("Remove", confirm=True)
    assert all(s3.get_object(Bucket="kept", Key=str(number))["Body"].read() == body(200_000, number) for number in range(8))


@pytest.mark.nightly
def test_work_trace_and_accounts(make_server, open_tab):
    server = make_server(disks=2).start()
    tab = open_tab(server).log_in()
    tab.go("work")
    tab.submit("Pause repair", confirm=True)
    assert json.loads(admin(server.admin_port, "heal", "status", "--json").stdout)["stopped"]
    for button in ["Resume repair", "Scrub now", "Run now"]:
        tab.submit(button)
    tab.sees("0 findings")
    tab.audit("work")
    tab.go("accounts")
    tab.dialog("New account", "Create", {"Name": "lab"})
    lab = client(server, "s3", tab.snippet("Access key"), tab.snippet("Secret key"))
    tab.go("trace")
    tab.submit("Filter", {"Bucket": "watched"})
    for name in ["other", "watched"]:
        lab.create_bucket(Bucket=name)
        lab.delete_bucket(Bucket=name)
    expect(tab.page.locator("#trace tr")).to_have_text([re.compile("DeleteBucket watched"), re.compile("CreateBucket watched")])
    tab.audit("trace")
    tab.go("accounts")
    tab.audit("accounts")
    tab.submit("Remove", confirm=True)
    hour = json.loads(admin(server.admin_port, "activity", "--json").stdout)["hour"]
    assert (hour["count"], hour["failed"]) == (5, 0) and hour["p99_milliseconds"] > 0
    tab.go("")
    tab.sees("Requests5")
    server.kill()
    tab.sees("This page is out of date. The server is not responding.")


def test_certificates_and_cookies_under_tls(open_tab, tmp_path):
    issue(tmp_path / "certificates", "s3.example.com", days=30)
    server = SecureServer(tmp_path / "server", flags=["--certs-dir", str(tmp_path / "certificates")]).start()
    try:
        tab = open_tab(url=f"https://localhost:{server.admin_port}", ignore_https_errors=True).log_in()
        assert {(one["secure"], one["httpOnly"], one["sameSite"]) for one in tab.context.cookies()} == {(True, True, "Lax")}
        tab.go("certificates")
        tab.sees("s3.example.com, localhost29 days left")
        tab.audit("certificates")
    finally:
        server.kill()


@pytest.fixture
def cluster(tmp_path):
    """Not the shared one, whose disks and nodes other tests change."""
    own = Cluster(tmp_path / "nodes", loopback=True)
    try:
        yield own.up(4, 4)
    finally:
        own.run("down")


@pytest.mark.nightly
def test_the_first_screen_follows_a_cluster_down_to_a_lost_majority(cluster, open_tab):
    tab = open_tab(url=f"http://127.0.0.1:{cluster.admin_ports[1]}").log_in()
    expect(tab.page.locator(".disks a.good")).to_have_count(16)
    tab.audit("overview")
    tab.go("nodes")
    tab.audit("nodes")
    tab.submit("Add a node")
    assert "--token stonecrop1." in tab.snippet("Command")
    tab.audit("join")
    tab.go("")
    cluster.every("kill", nodes=[4])
    tab.follow("Check node 4")
    tab.sees("This node is not responding")
    cluster.every("kill", nodes=[2, 3])
    tab.submit("Log out")
    tab.audit("login")
    tab.log_in()
    expect(tab.page.locator(".verdict.bad")).to_contain_text("no requests can be served")
    tab.audit("overview-unavailable")
