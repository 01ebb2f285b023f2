"""A full disk refuses what it cannot keep, goes on with all else, and recovers by itself when space returns."""

import os
import shutil
import subprocess

import pytest
from botocore.exceptions import ClientError

from support.disk_faults import NAMESPACE, SmallServer, fill
from support.errors import refused
from support.stonecrop import admin, body, wait_until

MIB = 1 << 20
CAN_MOUNT = subprocess.run([*NAMESPACE, "true"], capture_output=True).returncode == 0


@pytest.fixture
def small(tmp_path):
    if not CAN_MOUNT:
        pytest.skip("this machine lets nobody mount a file system of its own, and no other way leads to a full disk")
    server = SmallServer(tmp_path, 128).start()
    server.client().create_bucket(Bucket="full")
    yield server
    server.kill()


@pytest.mark.parametrize("size", [pytest.param(16_000, marks=pytest.mark.nightly), 3_000_000], ids=["small", "large"])
def test_a_disk_filled_with_objects_goes_on_with_all_but_new_ones(small, size):
    s3 = small.client()
    kept = fill(s3, size)
    for arguments in ({"Key": "tiny", "Body": b"x"}, {"Key": "large", "Body": body(6 * MIB)}):
        assert refused(s3.put_object, Bucket="full", **arguments) == (507, "XMinioStorageFull")
    assert refused(s3.create_multipart_upload, Bucket="full", Key="upload") == (507, "XMinioStorageFull")
    assert refused(s3.copy_object, Bucket="full", Key="copy", CopySource={"Bucket": "full", "Key": "object-0"}) == (507, "XMinioStorageFull")
    for number in range(0, kept, 7):
        assert s3.get_object(Bucket="full", Key=f"object-{number}")["Body"].read() == body(size, number)
    assert small.health("live") == small.health("ready") == 200
    for number in range(kept):
        s3.delete_object(Bucket="full", Key=f"object-{number}")
    assert "Contents" not in s3.list_objects_v2(Bucket="full")

    wait_until(lambda: not refused_as_full(s3, body(3_000_000)), what="room for new objects after the deletes")
    assert s3.get_object(Bucket="full", Key="probe")["Body"].read() == body(3_000_000)
    small.stop()


def test_a_disk_that_a_snapshot_fills_says_so_and_has_space_when_it_is_deleted(small):
    s3, old = small.client(), [f"old-{number}" for number in range(12)]
    for key in old:
        s3.put_object(Bucket="full", Key=key, Body=body(3 * MIB))
    s3.create_bucket(Bucket="full--at-old")
    s3.delete_objects(Bucket="full", Delete={"Objects": [{"Key": key} for key in old]})
    fill(s3, 3 * MIB)
    with pytest.raises(ClientError, match=r"full--at-old \(up to 36 MiB\)"):
        s3.put_object(Bucket="full", Key="more", Body=body(6 * MIB))
    assert admin(small.admin_port, "held").stdout.splitlines()[1].split()[::3] == [b"36.0", b"full--at-old"]

    def free():
        return shutil.disk_usage(os.path.dirname(small.ballast)).free

    before = free()
    s3.delete_bucket(Bucket="full--at-old")
    wait_until(lambda: before + 24 * MIB < free(), what="the space of the snapshot, without being asked for it")
    wait_until(lambda: not refused_as_full(s3, body(3 * MIB)), what="room for new objects")
    small.stop()


def test_space_that_others_took_and_gave_back(small):
    s3 = small.client()
    s3.put_object(Bucket="full", Key="before", Body=body(3_000_000))
    with open(small.ballast, "wb", buffering=0) as ballast:
        with pytest.raises(OSError):
            while True:
                ballast.write(bytes(MIB))
    wait_until(lambda: refused_as_full(s3, b"x"), what="the refusal of small objects")
    assert refused_as_full(s3, body(300_000))
    assert s3.get_object(Bucket="full", Key="before")["Body"].read() == body(3_000_000)
    s3.delete_object(Bucket="full", Key="before")
    os.remove(small.ballast)
    wait_until(lambda: not refused_as_full(s3, b"x"), what="room for small objects")
    wait_until(lambda: not refused_as_full(s3, body(3_000_000)), what="room for large objects")
    assert [key["Key"] for key in s3.list_objects_v2(Bucket="full")["Contents"]] == ["probe"]
    small.stop()


def refused_as_full(s3, content):
    """Whether an object is refused for want of room; no other refusal will do."""
    try:
        s3.put_object(Bucket="full", Key="probe", Body=content)
    except ClientError as error:
        assert error.response["Error"]["Code"] == "XMinioStorageFull"
        return True
    return False
