"""`stonecrop admin speedtest`: what it measures, names and leaves behind. No test depends on a speed."""

import json

import pytest

from support.stonecrop import admin, free_port, wait_until


def test_the_load_rises_and_nothing_stays(make_server):
    own = make_server().start()
    done = admin(own.admin_port, "speedtest", "--only=objects", "--seconds=1", "--connections=2", "--size=64KiB", "--json")
    assert done.returncode == 0, done
    steps = json.loads(done.stdout)["steps"]
    assert [step["connections"] for step in steps] == [1, 2]
    for speed in [step[operation] for step in steps for operation in ("put", "get")]:
        assert 0 < speed["bytes_per_second"] and abs(speed["bytes_per_second"] - 65536 * speed["objects_per_second"]) < 2
    other = make_server().start()
    done = admin(own.admin_port, "speedtest", "--only=objects", "--s3", other.endpoint)
    assert done.returncode == 1 and b"this cluster's S3 address" in done.stdout
    assert own.client().list_buckets()["Buckets"] == other.client().list_buckets()["Buckets"] == []
    assert admin(own.admin_port, "speedtest", "--size=0").returncode == 2


@pytest.mark.nightly
def test_disks_and_links_of_all_nodes_are_measured(make_server):
    addresses = [f"127.0.0.1:{free_port()}" for _ in range(2)]
    flags = ["--join", ",".join(addresses), "--cluster-secret", "a secret of two machines"]
    first, second = [make_server(flags=["--node-address", address, *flags]).spawn() for address in addresses]
    first.wait_until_ready()
    second.wait_until_ready()
    wait_until(lambda: len(json.loads(admin(first.admin_port, "info", "--json").stdout)["disks"]) == 2)
    done = admin(first.admin_port, "speedtest", "--only=disks,links", "--json")
    assert done.returncode == 0, done
    report = json.loads(done.stdout)
    assert [disk["node"] for disk in report["disks"]] == [1, 2]
    assert [(link["from"], link["to"]) for link in report["links"]] == [(1, 2), (2, 1)]
    assert report["slowest_disk"] == min(report["disks"], key=lambda disk: min(disk["write_bytes_per_second"], disk["read_bytes_per_second"]))
    assert report["slowest_link"] == min(report["links"], key=lambda link: link["bytes_per_second"])
    assert not (second.disks[0] / "speedtest").exists()
    assert json.loads(admin(second.admin_port, "safe-to-stop", "--json").stdout)["node"] == 2
    second.kill()
    done = admin(first.admin_port, "speedtest", "--only=disks,links")
    assert done.returncode == 1 and b"Slowest disk" in done.stdout and b"FAILED node 1 to node 2" in done.stdout
