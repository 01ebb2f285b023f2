"""Storage directories as they are found in the world: with other names in them, moved off their mounts, on file systems that
cannot reserve room, and not mounted."""

import os
import shutil
import subprocess
import time

import pytest

from support.stonecrop import Server, body


def fill(server):
    s3 = server.client()
    s3.create_bucket(Bucket="things")
    for size in (100, 2_000_000):
        s3.put_object(Bucket="things", Key=str(size), Body=body(size, size))


def is_whole(server):
    s3 = server.client()
    return all(s3.get_object(Bucket="things", Key=str(size))["Body"].read() == body(size, size) for size in (100, 2_000_000))


@pytest.mark.parametrize("name", ["@Recently-Snapshot", "#recycle", ".Trash-1000", ".zfs", "System Volume Information"])
def test_a_directory_with_nothing_but_what_its_system_put_there_is_empty(tmp_path, name):
    server = Server(tmp_path, disks=2)
    for disk in server.disks:
        (disk / name / "inside").mkdir(parents=True)
    fill(server.start())
    assert is_whole(server.restart())
    server.stop()
    assert all((disk / name / "inside").exists() for disk in server.disks)


def test_a_directory_with_anything_else_is_refused_and_left_alone(tmp_path):
    server = Server(tmp_path)
    (server.disks[0] / "@eaDir").mkdir(parents=True)
    (server.disks[0] / "holiday.jpg").write_bytes(b"sand")
    with pytest.raises(RuntimeError, match="holiday.jpg"):
        server.start()
    assert sorted(path.name for path in server.disks[0].iterdir()) == ["@eaDir", "holiday.jpg"]


def test_disks_copied_off_their_mounts_are_served_and_checked(tmp_path, mounted):
    origin = mounted("origin", disks=2)
    fill(origin.start())
    origin.stop()
    copy = Server(tmp_path / "copy", disks=2)
    for index, disk in enumerate(copy.disks):
        shutil.copytree(origin.visible(index), disk)
    checked = copy.fsck()
    assert checked.returncode == 0, checked.stderr
    assert is_whole(copy.start())
    copy.stop()


def test_a_disk_that_is_not_mounted_is_left_out(mounted):
    server = mounted("server", disks=4)
    fill(server.start())
    server.stop()
    server.unmount(1)
    assert is_whole(server.start())
    assert "mount the disk. If it has failed, mount its replacement" in server.log()
    server.client().put_object(Bucket="things", Key="more", Body=b"more")
    server.stop()
    assert os.listdir(server.visible(1)) == []


def test_the_volume_of_a_container_is_no_replacement_while_the_host_has_not_mounted_it(mounted, tmp_path):
    server = mounted("server", disks=4)
    fill(server.start())
    server.stop()
    bare = tmp_path / "host/mnt/disk2"
    bare.mkdir(parents=True)
    bind = 'mount -t tmpfs none "$1" && mkdir -p "$2" && mount --bind "$2" "$3"'
    subprocess.run(server.inside("sh", "-c", bind, "sh", bare.parents[1], bare, server.disks[1]), check=True)
    assert is_whole(server.start())
    assert "mount the disk. If it has failed, mount its replacement" in server.log()
    # The disk monitor looks at the directory too.
    time.sleep(3)
    server.stop()
    assert os.listdir(server.visible(1)) == []


def test_a_file_system_that_reserves_no_room_and_knows_no_size_will_do(mounted):
    server = mounted("server", kind="ramfs")
    fill(server.start())
    assert is_whole(server.restart())
    server.stop()
