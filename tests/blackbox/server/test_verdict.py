"""One sentence says how the store stands, and the start, health checks, metrics and `stonecrop admin` agree with it."""

import concurrent.futures
import json
import os
import socket
import subprocess
import urllib.error
import urllib.request

from support.errors import error_response
from support.stonecrop import ACCESS_KEY, SECRET_KEY, binary, body, free_port, wait_until

LARGE = 100_000
TOO_FEW = "objects over 16 KiB cannot be written: 2 disks accept new data, but the write quorum is 3"
HEALTH_PREFIXES = ["/-/health", "/minio/health"]
REFUSED = 1
# An overloaded cluster answers 503 when an election takes over 10 seconds, or when a busy node is reported as down.
RETRIES = {"retries": {"mode": "standard", "max_attempts": 10}}


def admin(url, *words):
    """`stonecrop admin`, asked of the node whose admin address this is."""
    keys = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, "STONECROP_ADMIN_URL": url}
    return subprocess.run([str(binary()), "admin", *map(str, words)], env=os.environ | keys, capture_output=True, text=True, timeout=90)


def info(url):
    done = admin(url, "info", "--json")
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def admin_url(server):
    return f"http://127.0.0.1:{server.admin_port}"


def health(endpoint, kind, prefix=HEALTH_PREFIXES[0]):
    """Status and text of a health check; None when nobody answers."""
    try:
        with urllib.request.urlopen(f"{endpoint}{prefix}/{kind}", timeout=5) as answer:
            return answer.status, answer.read().decode().strip()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode().strip()
    except OSError:
        return None


def refusal(client, bucket):
    """Why a large object is not taken."""
    return error_response(client.put_object, Bucket=bucket, Key="refused", Body=body(LARGE))["Error"]


def test_a_store_without_its_parity_says_what_it_still_does(mounted):
    server = mounted("server", disks=4).start()
    assert "4 disks, 2+2. HEALTHY: Tolerates the loss of 2 disks. Writes stop after the loss of 2 disks." in server.output()
    s3 = server.client()
    s3.create_bucket(Bucket="kept")
    s3.put_object(Bucket="kept", Key="large", Body=body(LARGE))
    # A busy server acknowledges a write without its last shard, and repairs it.
    wait_until(lambda: server.repair_queue_is_empty() and server.metrics()["stonecrop_disks_may_fail"] == 2, what="all shards")

    # The disks fail in turn. The loss of half of them at once would stop all changes.
    subprocess.run(server.inside("umount", "--lazy", str(server.disks[0])), check=True)
    wait_until(lambda: any(disk["state"] == "absent" for disk in info(admin_url(server))["disks"]), 20, "the first loss to be seen")
    s3.put_object(Bucket="kept", Key="small", Body=b"acknowledged without the first disk")
    subprocess.run(server.inside("umount", "--lazy", str(server.disks[1])), check=True)
    verdict = wait_until(lambda: (found := info(admin_url(server))["verdict"])["state"] == "unwritable" and found, 20, "the loss to be seen")
    assert verdict["sentence"].startswith(f"WRITES FAIL: disk {server.disks[0]} has been absent for ")
    assert verdict["sentence"].endswith(f"; {TOO_FEW}. Does not tolerate the loss of another disk.")
    assert verdict["reads"]["disks"] == 0 and verdict["writes"] is None
    assert admin(admin_url(server), "info").stdout.startswith("WRITES FAIL: ")
    for prefix in HEALTH_PREFIXES:
        assert health(server.endpoint, "ready", prefix) == health(server.endpoint, "cluster/read", prefix) == (200, TOO_FEW)
        assert health(server.endpoint, "cluster", prefix) == (503, TOO_FEW)
    metrics = server.metrics()
    assert (metrics["stonecrop_verdict"], metrics["stonecrop_writable"], metrics["stonecrop_disks_may_fail"]) == (3, 0, 0)

    assert s3.get_object(Bucket="kept", Key="large")["Body"].read() == body(LARGE)
    s3.put_object(Bucket="kept", Key="small", Body=b"taken")
    error = refusal(s3, "kept")
    assert error["Code"] == "ServiceUnavailable" and TOO_FEW in error["Message"], error


def test_a_store_with_fewer_disks_than_a_write_needs_says_so(make_server):
    flags = ["--node-address", f"127.0.0.1:{free_port()}", "--init", "--erasure", "2+2"]
    server = make_server(disks=2, flags=flags).spawn()
    wait_until(lambda: "serves S3" in server.output(), 30, "the start")
    assert f"2 disks, 2+2. WRITES FAIL: only 2 disks are configured, but the erasure code needs 4; {TOO_FEW}" in server.output()
    for prefix in HEALTH_PREFIXES:
        assert wait_until(lambda: health(server.endpoint, "ready", prefix) == (503, TOO_FEW), 10, "the reason")
    s3 = server.client()
    s3.create_bucket(Bucket="small")
    s3.put_object(Bucket="small", Key="k", Body=b"taken")
    message = refusal(s3, "small")["Message"]
    assert TOO_FEW in message and "request rate" not in message


def test_directories_on_one_file_system_are_one_disk(make_server):
    server = make_server(disks=6).start()
    said = "AT RISK: 6 directories are on 1 file system and count as 1 disk. Does not tolerate the loss of a disk."
    said += " If RAID, ZFS or a cloud provider protects the volumes, start each node with `--redundant-volumes`."
    assert said in server.output()
    seen = info(admin_url(server))
    assert seen["verdict"]["sentence"] == said
    space = os.statvfs(server.disks[0])
    assert 0 < seen["capacity"]["available"] <= space.f_bavail * space.f_frsize * 4 / 6


def test_nodes_that_go_are_missed_at_once_and_by_name(cluster):
    url = f"{cluster.endpoints[1].rsplit(':', 1)[0]}:{cluster.admin_ports[1]}"
    client = cluster.client(1, **RETRIES)
    client.create_bucket(Bucket="verdict")
    client.put_object(Bucket="verdict", Key="k", Body=body(LARGE))
    cluster.wait_until_whole(polls=3)
    # A node that was too busy for a moment may have been missed.
    wait_until(lambda: info(url)["verdict"]["state"] == "healthy", 30, "a healthy cluster")
    # Who votes depends on who was away before.
    first, second = [node["id"] for node in info(url)["nodes"] if node["votes"] and node["id"] != 1][:2]
    others = [node for node in cluster.nodes if node not in (1, first)]
    wait_until(lambda: admin(url, "safe-to-stop", first).returncode == 0, 30, "a node to be dispensable")
    wait_until(lambda: health(cluster.endpoints[first], "cluster?maintenance=true") == (200, ""), 30, "its own word")

    with socket.create_server(("127.0.0.1", 0)) as silent, concurrent.futures.ThreadPoolExecutor(2) as pool:
        # It listens and never answers.
        unanswered = pool.submit(admin, f"http://127.0.0.1:{silent.getsockname()[1]}", "info")
        cluster.run("stop", first)
        needed = admin(url, "safe-to-stop", second)
        assert needed.returncode == REFUSED and "no requests can be served: no quorum (1 of 3 voters available" in needed.stdout, needed
        seen = info(url)
        assert f"node {first} has been down for " in seen["verdict"]["sentence"] and first in seen["silent_nodes"]
        assert seen["verdict"]["reads"]["nodes"] == 0
        metrics = cluster.metrics(1)
        assert metrics["stonecrop_nodes_may_fail"] == 0 and metrics["stonecrop_verdict"] > 0
        assert health(cluster.endpoints[second], "cluster?maintenance=true")[0] == 412
        assert [health(cluster.endpoints[second], f"cluster/read{query}")[0] for query in ("", "?maintenance=true")] == [200, 412]
        for node in (1, *others):
            assert cluster.client(node, **RETRIES).get_object(Bucket="verdict", Key="k")["Body"].read() == body(LARGE)
            cluster.client(node, **RETRIES).put_object(Bucket="verdict", Key="new", Body=body(LARGE, seed=1))
        wait_until(lambda: info(url)["silent_nodes"] == [first], 30, "a response from every running node")

        cluster.every("kill", nodes=others)
        seen = wait_until(lambda: (found := info(url))["silent_nodes"] == [2, 3, 4] and found, 30, "the others to be missed")
        assert seen["verdict"]["state"] == "unavailable" and "no requests can be served" in seen["verdict"]["sentence"]
        assert health(cluster.endpoints[1], "cluster/read")[0] == 503
        refused = admin(url, "heal", "stop")
        assert refused.returncode == REFUSED and f"node {others[0]} has been down for" in refused.stderr, refused

        restarted = pool.submit(cluster.run, "restart", 1)
        for prefix in HEALTH_PREFIXES:
            wait_until(lambda: health(cluster.endpoints[1], "ready", prefix) == (503, "the node is starting"), 10, "the first moment")
            assert health(cluster.endpoints[1], "live", prefix) == (200, ""), "it waits for a majority"
        cluster.every("restart", nodes=[2, 3, 4])
        restarted.result()
        cluster.wait_until_whole()
        assert client.get_object(Bucket="verdict", Key="k")["Body"].read() == body(LARGE)

        unanswered = unanswered.result()
        assert unanswered.returncode == REFUSED and "timed out after 30 seconds" in unanswered.stderr
