"""`stonecrop admin class`: refusals, confirmation, suggestions, shrinking, disk kinds, compression and MinIO's variables."""

import datetime
import json
import re
import shutil

import pytest

from support.classes import BUCKET, Operator, check_objects, put_objects
from support.disk_faults import SmallServer
from support.errors import code
from support.kept_contents import MIB, content
from support.mounts import CAN_MOUNT
from support.stonecrop import Server, body, wait_until
from support.terminal import typed
from support.two_sites import Link, add_site, digest, observe

SIZE = 100_000


@pytest.fixture(scope="module")
def unchanged(tmp_path_factory):
    """The operator of a 4+2 store on six disks, for commands that must change nothing."""
    server = Server(tmp_path_factory.mktemp("unchanged"), disks=6).start()
    try:
        put_objects(server.client(), 2, SIZE)
        yield Operator(server)
    finally:
        server.kill()


@pytest.mark.parametrize(
    ("words", "exit_code", "reason"),
    [
        ("set STANDARD --erasure 8+4", 1, "the number of disks in service is 6, but must be at least 12"),
        ("set STANDARD_IA --disks nvme", 1, "the number of disks of kind nvme in service is 0, but must be at least 6"),
        ("set STANDARD --survive rack", 1, "a rack may hold at most 2 of the 6 shards"),
        ("set STANDARD --erasure 0+2", 2, '"0+2" is not a valid erasure code'),
        ("set STANDARD --erasure four", 2, '"four" is not a valid erasure code'),
        ("set STANDARD --disks Fast!", 2, "Fast!"),
        ("set GLACIER --tier https://cold --credentials-file absent", 2, "has no bucket"),
        ("set GLACIER --tier https://cold/bucket --credentials-file absent", 2, "the file does not exist"),
        ("set STANDARD --erasure 8+4 --rate 1MiB", 1, "must be at least 12"),
        ("set COLD", 2, "possible values: STANDARD, "),
        ("remove STANDARD", 1, "STANDARD cannot be removed"),
    ],
)
def test_a_refused_change_gives_its_reason_and_changes_nothing(unchanged, words, exit_code, reason):
    unchanged("admin", "class", *words.split(), "--yes", code=exit_code, said=reason)
    assert unchanged.codes() == ["4+2"] and unchanged.pools()["STANDARD"]["id"] == 0
    assert unchanged.listing()["rewrite"]["rate_max"] is None


def test_a_dry_run_gives_the_sizes_and_changes_nothing(unchanged):
    plan = json.loads(unchanged.set_class("STANDARD", "--erasure", "1+1", "--dry-run", "--json"))
    assert (plan["rewrite_bytes"], plan["lowers_tolerance"]) == (2 * SIZE, True)
    assert plan["needed_bytes"] == pytest.approx(4 * SIZE, rel=0.05)
    assert unchanged.codes() == ["4+2"]


@pytest.mark.nightly
@pytest.mark.skipif(not CAN_MOUNT, reason="this machine lets nobody mount a file system of its own")
def test_a_code_that_would_overfill_a_disk_is_refused_with_the_sizes(tmp_path):
    server = SmallServer(tmp_path, 128, disks=2, flags=["--erasure", "1+0"]).start()
    try:
        operator, s3 = Operator(server), server.client()
        # The large disk takes nearly all of this data. With 1+1, the small disk would need a whole copy.
        objects = put_objects(s3, 8, 16 * MIB)
        operator.set_class("STANDARD", "--erasure", "1+1", "--yes", code=1, said=f"{server.disks[0]} on node 1 would hold 128")
        assert operator.codes() == ["1+0"]
        for key in list(objects)[1:]:
            s3.delete_object(Bucket=BUCKET, Key=key)
            del objects[key]
        operator.set_class("STANDARD", "--erasure", "1+1", "--wait")
        check_objects(s3, objects)
    finally:
        server.kill()


def test_a_lower_tolerance_needs_confirmation(mounted):
    server = mounted("node", disks=4, flags=["--erasure", "2+2"]).start()
    operator, words = Operator(server), ["admin", "class", "set", "STANDARD", "--erasure", "3+1", "--wait"]
    objects = put_objects(server.client(), 2, SIZE)
    # An upload does not wait for a slow disk, so a shard can be missing until its repair.
    wait_until(lambda: operator.overview()["verdict"]["reads"]["disks"] == 2, what="full redundancy")
    operator(*words, code=1, said="pass --yes")
    declined = typed(operator, b"n\n", *words)
    assert declined.returncode != 0 and "This lowers the fault tolerance from 2 disks to 1 disk." in declined.stderr
    assert operator.codes() == ["2+2"]
    assert typed(operator, b"y\n", *words).returncode == 0
    assert operator.codes() == ["3+1"] and operator.overview()["verdict"]["reads"]["disks"] == 1
    check_objects(server.client(), objects)


def test_a_pinned_code_follows_the_hardware_after_auto(make_server):
    operator = Operator(make_server(disks=2, flags=["--erasure", "1+0"]).start())
    assert "follows the hardware" in operator("admin", "class", "set", "STANDARD", "--erasure", "auto")
    wait_until(lambda: operator.codes() == ["1+1"], what="the new code")
    assert "no longer follows" in operator("admin", "class", "set", "STANDARD", "--erasure", "1+1")
    assert not operator.overview()["profile_follows"]


def test_the_suggested_command_is_shown_until_it_is_run(make_server):
    server = make_server(flags=["--erasure", "1+0"]).start()
    operator, command = Operator(server), "stonecrop admin class set STANDARD --erasure 1+1"
    assert operator.overview()["suggestion"] is None
    server.disks.append(server.root / "disk2")
    assert command in operator("admin", "disk", "add", "1", str(server.disks[1]), "--yes")
    assert command in operator("admin", "info")
    assert command not in server.output()
    server.restart()
    wait_until(lambda: command in server.output(), what="the suggestion at startup")

    operator(*command.split()[1:], "--wait")
    # The start still names the first code, as an unchanged unit file does.
    server.restart()
    assert operator.codes() == ["1+1"] and operator.overview()["suggestion"] is None
    server.stop()
    server.flags = ["--erasure", "2+0"]
    assert server.spawn().process.wait(120) == 1 and "class set STANDARD --erasure 2+0" in server.log()


def test_a_narrower_code_lets_a_store_shrink(make_server):
    server = make_server(disks=4, flags=["--erasure", "2+2"]).start()
    operator = Operator(server)
    objects = put_objects(server.client(), 8, SIZE)
    disk = operator.disk_id(server.disks[0])
    operator("admin", "disk", "drain", disk, code=1, said="2+2 needs 4 working disks, but only 3 would remain")
    operator.set_class("STANDARD", "--erasure", "2+1", "--yes")
    operator("admin", "disk", "drain", disk, "--wait")
    operator("admin", "disk", "remove", disk)
    operator.set_class("STANDARD", "--wait")
    server.stop()
    shutil.rmtree(server.disks.pop(0))
    assert server.fsck().returncode == 0
    # The smaller store still has its parity.
    server.blank_disk(0)
    check_objects(server.start().client(), objects)


def holders(server, data):
    """The directories that have the start of `data` in an extent. With 1+1, at least the data shard has it."""
    files = [(disk, path) for disk in server.disks for path in (disk / "extents").rglob("*") if path.is_file()]
    return {disk for disk, path in files if data[:64] in path.read_bytes()}


def test_a_class_stays_on_the_disks_of_its_kind(make_server):
    server = make_server(disks=3, flags=["--erasure", "1+1"]).start()
    operator, s3 = Operator(server), server.client()
    server.disks.append(server.root / "disk4")
    operator("admin", "disk", "add", "1", str(server.disks[3]), "--kind", "slow")
    operator("admin", "disk", "label", operator.disk_id(server.disks[2]), "slow")
    assert {disk["path"] for disk in operator.overview()["disks"] if disk["kind"] == "slow"} == set(map(str, server.disks[2:]))
    operator.set_class("STANDARD_IA", "--disks", "slow")

    s3.create_bucket(Bucket=BUCKET)
    objects = {str(number): body(SIZE, number) for number in range(8)}
    for key, data in objects.items():
        s3.put_object(Bucket=BUCKET, Key=key, Body=data, StorageClass="STANDARD_IA")
    assert all(set() < holders(server, data) <= set(server.disks[2:]) for data in objects.values())
    relabel = ["admin", "disk", "label", operator.disk_id(server.disks[2]), "fast"]
    operator(*relabel, code=1, said="1+1 needs 2 working disks of kind slow, but only 1 would remain")

    operator("admin", "class", "remove", "STANDARD_IA", "--wait")
    operator(*relabel)
    assert operator.pools()["STANDARD"]["bytes"] == 8 * SIZE
    assert s3.head_object(Bucket=BUCKET, Key="0")["StorageClass"] == "STANDARD_IA"
    check_objects(s3, objects)


@pytest.mark.basic
def test_compression_saves_space_and_serves_every_range(make_server):
    server = make_server(disks=3, flags=["--erasure", "2+1"]).start()
    operator, s3 = Operator(server), server.client()
    # One stripe of 1 MiB does not compress, and the last stripe is short.
    mixed = content("start", 3 * MIB) + body(MIB) + content("end", 3 * MIB + 5)
    s3.create_bucket(Bucket=BUCKET)
    etag = s3.put_object(Bucket=BUCKET, Key="before", Body=mixed)["ETag"]
    operator.set_class("STANDARD", "--compress", "--wait")
    assert s3.put_object(Bucket=BUCKET, Key="after", Body=mixed)["ETag"] == etag
    pool = operator.pools()["STANDARD"]
    assert pool["bytes"] == 2 * len(mixed) and 3 * MIB <= pool["stored_bytes"] < 4 * MIB

    edges = [0, 64 * 1024, MIB // 2, MIB, 3 * MIB, 4 * MIB, len(mixed) - 1]
    ranges = [(max(edge - 1, 0), edge + length) for edge in edges for length in (0, 70_000)] + [(2 * MIB + 7, 5 * MIB)]
    for key in ("before", "after"):
        for first, last in ranges:
            response = s3.get_object(Bucket=BUCKET, Key=key, Range=f"bytes={first}-{last}")
            assert response["Body"].read() == mixed[first : last + 1] and response["ETag"] == etag, (key, first, last)

    s3.put_object(Bucket=BUCKET, Key="encrypted", Body=mixed, ServerSideEncryption="AES256")
    assert 1.5 * len(mixed) <= operator.pools()["STANDARD"]["stored_bytes"] - pool["stored_bytes"]
    operator.set_class("STANDARD", "--no-compress", "--wait")
    assert 4.5 * len(mixed) <= operator.pools()["STANDARD"]["stored_bytes"]
    check_objects(s3, dict.fromkeys(["before", "after", "encrypted"], mixed))


@pytest.mark.basic
def test_a_rewrite_is_invisible_to_snapshots_forks_locks_and_replicas(make_server):
    server, replica = make_server(disks=3, flags=["--erasure", "1+1"]).start(), make_server().start()
    operator, s3, size = Operator(server), server.client(), MIB
    s3.create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=True)
    until = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1)
    locked = s3.put_object(Bucket=BUCKET, Key="locked", Body=body(size), ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=until)
    deleted = s3.put_object(Bucket=BUCKET, Key="deleted", Body=body(size, 1))
    operator("snapshot", "create", BUCKET, "--name", "before")
    operator("fork", BUCKET, "fork")
    s3.put_object(Bucket="fork", Key="forked", Body=body(size, 2))
    s3.delete_object(Bucket=BUCKET, Key="deleted", VersionId=deleted["VersionId"])

    def state():
        return {bucket: (digest(operator, bucket), observe(s3, bucket)) for bucket in (BUCKET, f"{BUCKET}--at-before", "fork")}

    with Link(replica.address) as link:
        add_site(operator, "tokyo", link.endpoint)
        operator("replicate", BUCKET, "tokyo")
        assert "identical, proven" in operator("replicate", "status", BUCKET, "--wait", "3m")
        before, sent = state(), link.count
        operator.set_class("STANDARD", "--erasure", "2+1", "--compress", "--wait")
        assert state() == before
        assert server.metrics()["stonecrop_rewritten_bytes_total"] == 3 * size, "shared data is rewritten once"
        assert code(s3.delete_object, Bucket=BUCKET, Key="locked", VersionId=locked["VersionId"]) == "AccessDenied"
        s3.put_object(Bucket=BUCKET, Key="later", Body=b"later")
        wait_until(lambda: observe(replica.client(), BUCKET) == observe(s3, BUCKET), what="the replication of a later object")
        assert link.count - sent < size <= sent


def test_the_variables_of_minio_define_the_classes_of_a_new_store_only(make_server):
    variables = {"MINIO_STORAGE_CLASS_STANDARD": "EC:2", "MINIO_STORAGE_CLASS_RRS": "EC:1", "MINIO_COMPRESSION_ENABLE": "on"}
    server = make_server(disks=5, environment=variables).start()
    operator, s3 = Operator(server), server.client()
    expected = {"STANDARD": ("3+2", True), "REDUCED_REDUNDANCY": ("4+1", True)}

    def settings():
        return {name: (pool["erasure"], pool["compress"]) for name, pool in operator.pools().items()}

    assert settings() == expected
    s3.create_bucket(Bucket=BUCKET)
    for name in expected:
        s3.put_object(Bucket=BUCKET, Key=name, Body=content(name, MIB), StorageClass=name)
    assert all(pool["bytes"] == MIB and pool["stored_bytes"] < MIB / 4 for pool in operator.pools().values())

    operator.set_class("STANDARD", "--no-compress", "--wait")
    server.environment["MINIO_STORAGE_CLASS_STANDARD"] = "EC:3"
    server.restart()
    assert settings() == expected | {"STANDARD": ("3+2", False)}
    assert "MINIO_STORAGE_CLASS_STANDARD applies only to a new store" in server.log()


def test_the_variables_of_minio_only_cause_a_warning_in_a_store_with_buckets(make_server):
    server = make_server().start()
    server.client().create_bucket(Bucket=BUCKET)
    server.environment["MINIO_COMPRESSION_ENABLE"] = "on"
    server.restart()
    assert "MINIO_COMPRESSION_ENABLE apply only to a new store" in server.log()
    assert not Operator(server).pools()["STANDARD"]["compress"]


@pytest.mark.parametrize(
    ("variable", "value", "reason"),
    [
        ("MINIO_STORAGE_CLASS_STANDARD", "EC:4", "needs 5 storage directories, but got 2"),
        ("MINIO_STORAGE_CLASS_STANDARD", "two", "MINIO_STORAGE_CLASS_STANDARD.*EC:"),
        ("MINIO_STORAGE_CLASS_RRS", "EC:-1", "MINIO_STORAGE_CLASS_RRS.*EC:"),
        ("MINIO_COMPRESSION_ENABLE", "perhaps", "MINIO_COMPRESSION_ENABLE"),
    ],
)
def test_an_unusable_variable_of_minio_stops_the_start(make_server, variable, value, reason):
    server = make_server(disks=2, environment={variable: value}).spawn()
    assert server.process.wait(120) != 0
    assert re.search(reason, server.log().splitlines()[-1])
