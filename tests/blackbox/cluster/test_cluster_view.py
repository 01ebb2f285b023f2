"""Disks, request statistics and background work, as the console and the command line show them."""

import json
import os
import re
import shutil
import signal
import subprocess

import pytest
from playwright.sync_api import expect

from support.browser import HOSTILE, client
from support.cluster import join_token
from support.commands import Commands
from support.console_classes import OBJECTS, contents, fill, pools, wait_for_rewrite
from support.stonecrop import ACCESS_KEY, SECRET_KEY, admin, binary, body, flip_extent_bytes, free_port, wait_until

STORED = sum(map(len, OBJECTS.values()))


def said(server, *words):
    done = admin(server.admin_port, *words)
    assert done.stdout, done.stderr
    print(done.stdout.decode())
    return done.stdout.decode()


def asked(server, *words):
    return json.loads(admin(server.admin_port, *words, "--json").stdout)


def disk_at(server, path):
    return next(disk for disk in asked(server, "info")["disks"] if disk["path"] == str(path))


def events(server, path):
    return [event["kind"] for event in disk_at(server, path)["events"]]


@pytest.mark.nightly
def test_errors_and_a_replacement_are_shown_after_a_restart(make_server, open_tab):
    server = make_server(disks=3, flags=["--erasure", "1+2"]).start()
    fill(server)
    rotten, swapped, _ = server.disks
    wait_until(lambda: STORED <= disk_at(server, rotten)["space"]["used"] < 1.1 * STORED)
    wait_until(lambda: 0 < disk_at(server, rotten)["space"]["free"] < shutil.disk_usage(rotten).free / 2, what="a share of the free space")
    wait_until(server.repair_queue_is_empty, what="the last shards")
    old = disk_at(server, swapped)["id"]
    said(server, "heal", "stop")
    server.stop()
    flip_extent_bytes(rotten, 2)
    server.blank_disk(1)
    server.start()
    said(server, "scrub", "start")
    tab = open_tab(server).log_in()
    tab.sees("paused by an operator")
    tab.sees("no missing data is being rebuilt")
    tab.audit("overview-repairing")
    tab.submit("Resume repair")
    wait_until(lambda: events(server, swapped) == ["rebuilt", "replaced"] and events(server, rotten) == ["errors"])
    errors = disk_at(server, rotten)["errors"]
    server.restart()
    assert 0 < errors["corrupt"] <= disk_at(server, rotten)["errors"]["corrupt"]
    assert re.search(rf"RECLAIMABLE +FREE +ERRORS.*0 I/O, \d checksum.*ago: Replaced disk {old[:8]}", said(server, "info"), re.S)
    tab.log_in().go("disk", disk=old)
    tab.follow(f"disk {disk_at(server, swapped)['id'][:8]}")
    tab.sees(f"Replaced disk {old[:8]}")
    tab.audit("disk-replaced")
    tab.follow("Node 1")
    tab.sees("checksum")
    tab.audit("node-errors")

    tab.follow("disk3")
    server.lose_disk(2)
    wait_until(lambda: "absent" in events(server, server.disks[2]))
    tab.dialog("Replace", "Add and drain", {"Directory": str(server.disks[2])})
    tab.sees("The disk was replaced.")
    wait_until(lambda: "replaced" in events(server, server.disks[2]))


def test_disks_that_objects_need_are_given_up_only_on_request_and_can_return(make_server, open_tab):
    server = make_server(disks=7, flags=["--erasure", "6+1"]).start()
    server.client().create_bucket(Bucket="kept")
    server.client().put_object(Bucket="kept", Key="large", Body=body(300_000))
    needed = [server.root / f"disk{number}" for number in (6, 7)]
    away = [disk.rename(disk.with_suffix(".away")) for disk in needed]
    wait_until(lambda: all("absent" in events(server, disk) for disk in needed))
    tab = open_tab(server).log_in()
    assert "Reconnect any missing disks" in said(server, "info")
    tab.follow("Reconnect the disk")
    tab.sees("Do not empty or format it")
    assert not re.search("Replace|Remove|is rebuilt", tab.main.inner_text())
    for words in ["delete", disk_at(server, needed[0])["id"]], ["add", "1", str(needed[0])]:
        refused = admin(server.admin_port, "disk", *words)
        assert refused.returncode == 1 and b"--accept-loss" in refused.stderr and not needed[0].exists()
    for disk in needed:
        said(server, "disk", "add", "1", str(disk), "--accept-loss")
    wait_until(lambda: b"first add it" in admin(server.admin_port, "heal", "lost").stderr)
    for disk in away:
        said(server, "disk", "add", "1", str(disk))
    wait_until(lambda: asked(server, "info")["verdict"]["reads"] is not None and not asked(server, "info").get("unreadable"))
    assert server.client().get_object(Bucket="kept", Key="large")["Body"].read() == body(300_000)


def test_a_failed_disk_is_replaced_and_the_redundancy_raised_in_the_console(make_server, open_tab):
    server = make_server(disks=3, flags=["--erasure", "2+1"]).start()
    fill(server)
    tab = open_tab(server).log_in()
    assert "Days until full" not in tab.main.inner_text() and asked(server, "activity")["growth"] is None
    server.lose_disk(0)
    wait_until(lambda: "absent" in events(server, server.disks[0]))
    assert not asked(server, "heal", "status")["whole"]
    assert all("1 disk is unavailable" in said(server, *words) for words in [["info"], ["heal", "status"]])
    for page in ["work", ""]:
        tab.go(page)
        tab.sees("1 disk is unavailable")
        assert not re.search("No missing shards|No repair is in progress", tab.main.inner_text())
    tab.follow("Replace the disk")
    tab.sees("Went out of service")
    new = server.root / re.sub("[/\r\n]", "", HOSTILE)
    tab.dialog("Replace", "Add and drain", {"Directory": str(new)})
    tab.sees("No data is assigned to this disk")
    wait_until(lambda: "draining" in events(server, server.disks[0]))
    tab.submit("Remove", confirm=True)
    assert wait_until(lambda: events(server, new))[-1] == "added"
    tab.follow("Node 1")
    tab.check_hostile()
    tab.go("")
    tab.follow("Change the redundancy")
    tab.follow("Choose 1+2")
    tab.audit("class-choices")
    tab.submit("Preview the change", confirm=True)
    wait_for_rewrite(server)
    assert pools(server)["STANDARD"]["erasure"] == "1+2"
    wait_until(server.repair_queue_is_empty, what="the last shards")
    server.stop()
    server.lose_disk(1)
    shutil.rmtree(new)
    assert contents(server.start_without_proof()) == OBJECTS, "one of three disks is enough"


def test_charts_and_traces_cover_all_nodes_and_name_a_missing_one(make_server, open_tab):
    address = f"127.0.0.1:{free_port()}"
    first = make_server(disks=2, flags=["--node-address", address, "--init", "--erasure", "1+1"]).start()
    second = make_server(flags=["--node-address", f"127.0.0.1:{free_port()}", "--join", address, "--token", join_token(first.output_path)])
    second.start().client().create_bucket(Bucket="watched")
    for server in [first, second, second]:
        server.client().head_bucket(Bucket="watched")

    def counts_agree():
        counted = [server.metrics()["stonecrop_s3_requests_total"] for server in [first, second]]
        activity = asked(first, "activity")
        charted = sum(minute["count"] for minute in activity["cluster"]["minutes"])
        return activity["hour"]["count"] == counted[0] and activity["cluster"]["hour"]["count"] == charted == sum(counted)

    wait_until(counts_agree, 10, "equal counts in the metrics and the activity report")

    keys = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
    words = [binary(), "admin", "trace", "--json", "--endpoint", f"http://127.0.0.1:{first.admin_port}"]
    with subprocess.Popen(words, env=keys, stdout=subprocess.PIPE) as trace:
        os.set_blocking(trace.stdout.fileno(), False)
        try:
            wait_until(lambda: second.client().list_buckets() and b'"node":2' in (trace.stdout.read() or b""), 10)
        finally:
            trace.kill()

    tab = open_tab(first).log_in()
    tab.sees("Last hour, on all 2 nodes")
    tab.go("trace", bucket="watched")
    second.client().put_object(Bucket="watched", Key=HOSTILE, Body=b"")
    tab.check_hostile()
    first.client().head_bucket(Bucket="watched")
    expect(tab.page.locator("#trace tr")).to_have_text([re.compile(r"Node\s1HeadBucket"), re.compile(r"Node\s2PutObject")])

    wait_until(lambda: (seen := asked(first, "info"))["slots_moving"] == 0 and all(disk["slots"] for disk in seen["disks"]))
    # Like a machine without power, a stopped process does not refuse connections.
    second.process.send_signal(signal.SIGSTOP)
    tab.sees("The requests of node 2 are not included")
    tab.audit("trace-node-down")
    wait_until(lambda: asked(first, "info")["nodes"][1]["state"] == "down")
    assert "node 2 is not included" in said(first, "activity")
    assert "remaining work" not in said(first, "info")
    for page in ["work", ""]:
        tab.go(page)
        tab.sees("1 disk is unavailable")
        assert "remaining work" not in tab.main.inner_text()
        tab.audit(f"{page or 'overview'}-node-down")
    tab.sees("Last hour, on 1 of 2 nodes")
    tab.follow("suspect")
    tab.sees("its node is not responding")
    tab.follow("Check node 2")
    assert "Safe to stop" not in tab.main.inner_text()


def test_no_erasure_code_is_suggested_while_a_disk_is_missing(make_server):
    server = make_server(disks=5, flags=["--erasure", "1+1"]).start()
    assert asked(server, "info")["suggestion"]
    server.lose_disk(0)
    wait_until(lambda: "absent" in events(server, server.disks[0]))
    assert not asked(server, "info").get("suggestion") and not asked(server, "class", "list").get("suggestion")


def test_an_object_that_a_second_restore_brings_back_is_counted_once(make_server, tmp_path):
    server = make_server().start()
    s3, run = server.client(), Commands(tmp_path, server.endpoint)
    s3.create_bucket(Bucket="twice")
    s3.put_object(Bucket="twice", Key="key", Body=bytes(900_000))
    run("snapshot", "create", "s3://twice", "--name", "with")
    s3.delete_object(Bucket="twice", Key="key")
    run("snapshot", "create", "s3://twice", "--name", "without")
    s3.put_object(Bucket="twice", Key="empty", Body=b"")
    for snapshot in ["without", "with"]:
        run("restore", "s3://twice", "--to", snapshot, "--yes")
    assert s3.head_object(Bucket="twice", Key="key")["ContentLength"] == asked(server, "info")["capacity"]["used"]


def test_the_overview_of_a_user_without_admin_permissions_has_only_buckets(make_server, open_tab):
    server = make_server().start()
    for bucket in ["one", "two"]:
        server.client().create_bucket(Bucket=bucket)
    iam = client(server, "iam")
    iam.create_user(UserName="reader")
    policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": ["s3:List*", "s3:Get*"], "Resource": "*"}]}
    iam.put_user_policy(UserName="reader", PolicyName="read", PolicyDocument=json.dumps(policy))
    key = iam.create_access_key(UserName="reader")["AccessKey"]
    tab = open_tab(server).log_in(key["AccessKeyId"], key["SecretAccessKey"])
    tab.go("")
    tab.audit("overview-reader")
    assert tab.main.get_by_role("link").all_inner_texts() == ["one", "two"]
    assert tab.main.get_by_role("button").count() == 0
