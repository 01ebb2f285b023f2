"""`stonecrop server` on volumes that MinIO has written: conversion, refusals, interruptions and rollbacks."""

import contextlib
import hashlib
import json
import os
import random
import re
import shutil
import socket
import subprocess
import tarfile
import time
import urllib.request

import pytest
from botocore.exceptions import ClientError

from support import migration
from support.stonecrop import ROOT, Server, binary, s3_client, wait_until


class Volume(Server):
    """A server whose directories are the drives of an archive in tests/minio-volumes."""

    def __init__(self, root, name):
        super().__init__(root)
        with tarfile.open(ROOT / f"tests/minio-volumes/{name}.tar.gz") as archive:
            archive.extractall(root, filter="data")
        self.served = json.loads((root / "served.json").read_text())
        self.disks = sorted(root.glob("drive*"))
        self.environment = {"STONECROP_ACCESS_KEY": "root", "STONECROP_SECRET_KEY": "rootsecret"}
        self.environment["MINIO_KMS_SECRET_KEY"] = self.served["static_key"]
        self.set_stamp(seconds_ago=9000)

    def set_stamp(self, seconds_ago):
        """Leaves the traces of a MinIO that has run."""
        for directory in self.root.glob("drive*/.minio.sys/tmp"):
            for path in (directory, *directory.iterdir()):
                os.utime(path, (time.time() - seconds_ago,) * 2)

    def add_keys(self, *keys):
        """Adds copies of plain/a0 to MinIO's files."""
        for key in keys:
            self.served["buckets"]["plain"][key] = self.served["buckets"]["plain"]["a0"]
            for drive in self.disks:
                shutil.copytree(drive / "plain/a0", drive / "plain" / key)

    def files_of_minio(self):
        paths = (path for path in self.root.glob("drive*/**/*") if "/.stonecrop" not in str(path))
        return {path: (path.stat().st_mtime_ns, path.is_file() and path.read_bytes()) for path in paths}

    def refusal(self):
        self.log_path.unlink(missing_ok=True)
        assert self.spawn().process.wait(120) == 1, self.log()
        return self.log()

    def refusal_without_a_write(self):
        state = lambda: (self.files_of_minio(), [drive.stat().st_mtime_ns for drive in self.disks])
        before, message = state(), self.refusal()
        assert state() == before and not list(self.root.glob("drive*/.stonecrop"))
        return message

    def admin(self, *words):
        variables = {"AWS_ACCESS_KEY_ID": "root", "AWS_SECRET_ACCESS_KEY": "rootsecret", "HOME": str(self.root)}
        variables["STONECROP_ADMIN_URL"] = f"http://127.0.0.1:{self.admin_port}"
        return subprocess.run([binary(), "admin", *words], env=variables, capture_output=True, text=True, timeout=120)

    def keys(self, bucket="plain"):
        return {item["Key"] for item in self.client().list_objects_v2(Bucket=bucket).get("Contents", [])}

    def check_objects(self):
        s3 = self.client()
        assert {bucket["Name"] for bucket in s3.list_buckets()["Buckets"]} == set(self.served["buckets"])
        for bucket, keys in self.served["buckets"].items():
            listing = s3.list_object_versions(Bucket=bucket)
            items = listing.get("Versions", []) + listing.get("DeleteMarkers", [])
            versions = [(key, version) for key in keys for version in keys[key]]
            found = [(it["Key"], it["VersionId"], it["IsLatest"], int(it["LastModified"].timestamp()), "ETag" not in it) for it in items]
            assert sorted(found) == sorted((key, it["id"], it == keys[key][-1], it["time"], it["is_marker"]) for key, it in versions)
            for key, version in (pair for pair in versions if "sha256" in pair[1]):
                response = s3.get_object(Bucket=bucket, Key=key, VersionId=version["id"])
                content = hashlib.sha256(response["Body"].read()).hexdigest(), response["ETag"].strip('"'), response.get("TagCount", 0)
                assert content == (version["sha256"], version["etag"], len(version["tags"])), key


@pytest.fixture
def unpack(tmp_path):
    made = []

    def make(name):
        made.append(Volume(tmp_path / f"volume{len(made)}", name))
        return made[-1]

    yield make
    for volume in made:
        volume.kill()


def digest_in(message):
    return re.search(r"--accept-omissions (\w+)", message)[1]


def test_random_etags_and_lenient_settings_convert_and_public_objects_stay_public(unpack):
    volume = unpack("lenient").start()
    volume.check_objects()
    s3 = volume.client()
    assert len(s3.get_bucket_lifecycle_configuration(Bucket="public")["Rules"]) == 1
    assert s3.put_object(Bucket="public", Key="new", Body=b"line")["ServerSideEncryption"] == "AES256"
    for key in ("before", "after", "new"):
        with urllib.request.urlopen(f"{s3.meta.endpoint_url}/public/{key}", timeout=30) as response:
            assert response.read().startswith(b"line")


@pytest.mark.parametrize("name", ["encrypted", *(pytest.param(name, marks=pytest.mark.nightly) for name in ("four", "pools", "older"))])
def test_a_volume_is_served_and_stays_unchanged(unpack, name):
    volume = unpack(name)
    files = volume.files_of_minio()
    assert "s3::access" not in volume.start().log()
    volume.check_objects()
    assert s3_client(volume.endpoint, "alice", "alice-secret").list_buckets()["Buckets"]
    assert "minio-volume free" in volume.output() and "minio-volume free" in volume.admin("info").stdout
    volume.stop()
    for command in ("fsck", "recover"):
        drives = volume.root / f"drive{{1...{len(volume.disks)}}}"
        assert subprocess.run([binary(), command, drives], capture_output=True).returncode == 0
    assert volume.files_of_minio() == files


def test_refusals_name_a_remedy_and_write_nothing(unpack):
    volume = unpack("encrypted")
    for key in (None, "test-key:" + "C" * 42 + "A="):
        volume.environment["MINIO_KMS_SECRET_KEY"] = key
        assert "MINIO_KMS_SECRET_KEY" in volume.refusal_without_a_write()
    volume.environment = {}
    assert "set MINIO_ROOT_USER" in volume.refusal_without_a_write()
    volume = unpack("pools")
    volume.flags = ["--node-address", "127.0.0.1:9", "--init"]
    assert "mount all drives on one machine" in volume.refusal_without_a_write()
    volume.flags, volume.disks = [], volume.disks[:4]
    assert "pool" in volume.refusal_without_a_write()


def test_a_user_who_cannot_write_learns_of_the_other_image(unpack):
    volume = unpack("four")
    volume.disks[3].chmod(0o555)
    command = ["setpriv", "--bounding-set=-dac_override", "--inh-caps=-dac_override"] * (os.geteuid() == 0) + volume.command()
    volume.command = lambda: command
    assert re.search("drive4.*stonecrop:minio.*user:", volume.refusal_without_a_write())
    volume.disks[3].chmod(0o755)


def test_a_volume_without_space_is_refused(unpack, mounted):
    server = mounted("small", mount_options="size=12m")
    shutil.copytree(unpack("single").disks[0], server.visible(0), dirs_exist_ok=True)
    assert server.spawn().process.wait(120) == 1
    assert re.search("needs .* MiB and has .* MiB free.*Enlarge.*stonecrop import", server.log())
    assert ".stonecrop" not in os.listdir(server.visible(0))


def test_only_the_named_omissions_are_accepted(unpack):
    volume = unpack("omissions")
    for number in range(30):
        shutil.copytree(volume.disks[0] / "vault/secret", volume.disks[0] / f"vault/secret-{number}")
    former = digest_in(volume.refusal_without_a_write())
    shutil.rmtree(volume.disks[0] / "vault/secret-0")
    volume.environment["STONECROP_ACCEPT_OMISSIONS"] = former
    message = volume.refusal_without_a_write()
    assert "would omit 30 items" in message and message.count("vault/secret") == 20
    volume.environment["STONECROP_ACCEPT_OMISSIONS"] = digest_in(message)
    assert volume.start().keys("vault") == {"readable"}
    assert (volume.disks[0] / ".stonecrop/minio-report.txt").read_text().count("vault/secret") == 30
    del volume.environment["STONECROP_ACCEPT_OMISSIONS"]
    assert "30 omitted items" in volume.restart().admin("info").stdout


def test_an_unfinished_copy_follows_the_volume_and_applies_no_rules(unpack):
    volume = unpack("single")
    volume.add_keys("scratch/expired", "deleted-by-minio")
    volume.flags = ["--create-bucket", "provisioned", "--lifecycle-day", "1"]
    part = next(volume.disks[0].glob("plain/large/*/part.1"))
    part.write_bytes(bytes(part.stat().st_size))
    digest = digest_in(volume.refusal())
    assert "plain/large" in (volume.disks[0] / ".stonecrop/minio-report.txt").read_text()

    shutil.rmtree(volume.disks[0] / "plain/deleted-by-minio")
    volume.set_stamp(seconds_ago=1000)
    message = volume.refusal()
    assert "the conversion starts again" in message and digest_in(message) == digest

    volume.flags += ["--accept-omissions", digest]
    assert volume.start().keys("provisioned") == set()
    expected = set(volume.served["buckets"]["plain"]) - {"large", "scratch/expired", "deleted-by-minio"}
    wait_until(lambda: volume.keys() == expected, what="the expiry")


def interrupt(volume, step, end, seconds=0):
    """Ends a start some time after it has logged `step`. Returns whether the conversion was unfinished."""
    volume.log_path.unlink(missing_ok=True)
    process = volume.spawn().process
    wait_until(lambda: re.search(f'{step}|"ready"', volume.log()) or process.poll() is not None, what=step)
    time.sleep(seconds)
    assert volume.health("live") == 200, volume.log()
    end()
    return '"ready"' not in volume.log()


def test_an_interrupted_conversion_resumes(unpack):
    volume = unpack("single")
    for step in ("surveying the", "converting the"):
        interrupt(volume, step, volume.stop)
        interrupt(volume, step, volume.kill, seconds=0.1)
    volume.start().check_objects()


@pytest.mark.nightly
def test_fifty_kills_give_the_same_store(unpack):
    choices, kills = random.Random(1), 0
    while kills < 50:
        volume = unpack("four")
        volume.add_keys(*(f"many/{number}" for number in range(30)))
        files = volume.files_of_minio()
        while kills < 50 and interrupt(volume, choices.choice(["surveying the", "converting the"]), volume.kill, choices.expovariate(3)):
            kills += 1
        volume.start().check_objects()
        volume.stop()
        assert volume.files_of_minio() == files


def test_a_converted_store_survives_lost_files_without_another_import(unpack):
    volume = unpack("four").start()
    volume.client().delete_object(Bucket="plain", Key="a0")
    del volume.served["buckets"]["plain"]["a0"]
    volume.stop()
    volume.log_path.unlink()

    volume.blank_disk(0)
    added = volume.start().admin("disk", "add", "1", str(volume.disks[0]))
    assert added.returncode == 0 and os.listdir(volume.disks[0]) == [".stonecrop"], added.stderr
    volume.stop()

    for drive in volume.disks[1:]:
        (drive / ".stonecrop").rename(drive.with_name(f"aside-{drive.name}"))
    volume.spawn()
    wait_until(lambda: volume.process.poll() is not None or re.search("--accept-metadata|waiting", volume.log()), what="the report")
    volume.kill()
    for drive in volume.disks[1:]:
        shutil.rmtree(drive)
        drive.mkdir()
        drive.with_name(f"aside-{drive.name}").rename(drive / ".stonecrop")
    volume.start().check_objects()
    volume.client().put_object(Bucket="plain", Key="new", Body=b"new")
    assert "MinIO volume" not in volume.log() and "MinIO" not in volume.admin("info").stdout


def test_minio_pauses_writes_and_its_changes_stop_the_next_start(unpack):
    volume = unpack("single")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(str(volume.root / "n"))
        volume.environment["NOTIFY_SOCKET"] = manager.getsockname()
        volume.spawn()
        assert b"EXTEND_TIMEOUT_USEC=" in manager.recv(200)
    volume.wait_until_ready().set_stamp(seconds_ago=0)
    wait_until(lambda: volume.health("cluster") == 503, what="the pause")
    assert "writes are paused" in volume.admin("info").stdout
    with pytest.raises(ClientError, match="ServiceUnavailable.*MinIO has used the volume"):
        volume.client().delete_object(Bucket="plain", Key="a0")
    assert "a0" in volume.keys()
    volume.stop()

    volume.set_stamp(seconds_ago=88)
    volume.start()
    wait_until(lambda: volume.health("cluster") == 200, what="the end of the pause")
    volume.client().delete_object(Bucket="plain", Key="a0")
    volume.stop()

    volume.add_keys("written-by-minio")
    volume.set_stamp(seconds_ago=0)
    message = volume.refusal()
    assert "keep minio" in message and "keep stonecrop" in message


def test_no_conversion_starts_until_minio_has_rested(unpack):
    volume = unpack("single")
    volume.set_stamp(seconds_ago=0)
    volume.spawn()
    wait_until(lambda: "waits until MinIO has been stopped" in volume.log(), what="the wait")
    assert volume.health("cluster") == 503 and not (volume.disks[0] / ".stonecrop").exists()


def test_the_store_gets_the_parity_of_the_volume_and_an_import_restores_nothing(unpack):
    volume = unpack("four")
    volume.environment["MINIO_STORAGE_CLASS_STANDARD"] = "EC:1"
    volume.start().check_objects()
    assert "2+2" in volume.admin("class", "list").stdout
    volume.client().delete_object(Bucket="plain", Key="a0")
    assert volume.admin("user", "delete", "alice", "--yes").returncode == 0
    keys = {"AWS_ACCESS_KEY_ID": "root", "AWS_SECRET_ACCESS_KEY": "rootsecret"}
    printed = migration.run(volume, "import", *volume.disks, "--yes", code=1, **keys)
    assert "the user was deleted" in printed and "a0" not in volume.keys()


@pytest.mark.parametrize("place", [".", ".stonecrop"])
def test_an_existing_store_is_never_imported_into(unpack, make_server, place):
    volume, server = unpack("single"), make_server().start()
    server.client().create_bucket(Bucket="own")
    server.stop()
    (volume.disks[0] / ".stonecrop").mkdir()
    for path in server.disks[0].iterdir():
        path.rename(volume.disks[0] / place / path.name)
    volume.environment = server.environment
    assert [bucket["Name"] for bucket in volume.start().client().list_buckets()["Buckets"]] == ["own"]


def test_default_buckets_do_not_open_a_private_bucket(unpack):
    volume = unpack("single")
    volume.environment["MINIO_DEFAULT_BUCKETS"] = "history:public,fresh:download"
    assert "stays private" in volume.start().log()
    s3 = volume.restart().client()
    assert "s3:GetObject" in s3.get_bucket_policy(Bucket="fresh")["Policy"]
    with pytest.raises(ClientError, match="NoSuchBucketPolicy"):
        s3.get_bucket_policy(Bucket="history")


def test_an_absent_store_is_not_replaced_by_another_conversion(unpack):
    volume = unpack("single").start()
    volume.stop()
    shutil.rmtree(volume.disks[0] / ".stonecrop")
    os.remove(re.search("already converted.* delete (.*)", volume.refusal_without_a_write())[1])
    assert "a0" in volume.start().keys()


def test_a_conversion_needs_its_drives_named_and_mounted(unpack, mounted):
    volume, server = unpack("four"), mounted("mounts", disks=4)
    for index, drive in enumerate(volume.disks):
        shutil.copytree(drive, server.visible(index), dirs_exist_ok=True)
    server.unmount(3)
    server.environment = volume.environment
    assert server.spawn().process.wait(120) == 1
    assert "may be unmounted" in server.log() and not os.listdir(server.visible(3))
    os.mkdir(f"{server.visible(3)}/.stonecrop")
    server.start()
    volume.disks = volume.disks[:2]
    assert "has 4 drives" in volume.refusal_without_a_write()


def test_another_root_user_is_named_as_the_cause_of_omitted_keys(unpack):
    volume = unpack("single")
    volume.environment["STONECROP_ACCESS_KEY"] = "other"
    assert "the same MINIO_ROOT_USER" in volume.refusal_without_a_write()


def test_refused_rules_and_names_are_omitted_alone_and_found_before_the_copying(unpack):
    volume = unpack("fs")  # Its settings are plain files.
    actions = {
        "warm": "<Transition><Days>1</Days><StorageClass>WARM</StorageClass></Transition>",
        "expire": "<Expiration><Days>9000</Days></Expiration>",
    }
    rules = "".join(f"<Rule><ID>{name}</ID><Status>Enabled</Status>{action}</Rule>" for name, action in actions.items())
    tags = "".join(f"<Tag><Key>{key}</Key><Value>1</Value></Tag>" for key in ("team", "aws:own"))
    fields = ["Name", "empty", "LifecycleConfigXML", f"<LifecycleConfiguration>{rules}</LifecycleConfiguration>"]
    fields += ["TaggingConfigXML", f"<Tagging><TagSet>{tags}</TagSet></Tagging>"]
    system = volume.disks[0] / ".minio.sys"
    packed = b"".join(b"\xda" + len(text).to_bytes(2) + text.encode() for text in fields)
    (system / "buckets/empty/.metadata.bin").write_bytes(b"\1\0\1\0\x83" + packed)
    (system / "config/iam/groups/a<b").mkdir()
    (system / "config/iam/groups/a<b/members.json").write_text('{"version": 1, "status": "enabled", "members": []}')

    check = subprocess.run([binary(), "minio-volume", "check", *volume.disks], env=volume.environment, capture_output=True, text=True)
    assert (check.returncode, check.stderr) == (1, "")
    for message in (check.stdout, volume.refusal_without_a_write()):
        assert all(part in message for part in ("omit 3 items", "<ID>warm</ID>", "aws:own", "group a<b")), message
    volume.flags = ["--accept-omissions", digest_in(check.stdout)]
    s3 = volume.start().client()
    assert [rule["ID"] for rule in s3.get_bucket_lifecycle_configuration(Bucket="empty")["Rules"]] == ["expire"]
    assert s3.get_bucket_tagging(Bucket="empty")["TagSet"] == [{"Key": "team", "Value": "1"}]


def test_the_report_lists_more_notes_than_the_survey_keeps(unpack):
    volume = unpack("single")
    for number in range(30):
        (volume.disks[0] / f"plain/stray-{number}").touch()
    volume.start()
    assert (volume.disks[0] / ".stonecrop/minio-report.txt").read_text().count("stray-") == 30


@pytest.mark.parametrize("name", ["fs", "meta10", "meta12", pytest.param("upgraded", marks=pytest.mark.nightly)])
def test_a_volume_of_an_early_release_is_served_with_its_permissions(unpack, name):
    volume = unpack(name)
    files = volume.files_of_minio()
    volume.start().check_objects()
    for key, secret in volume.served["secrets"].items():
        s3 = s3_client(volume.endpoint, key, secret)
        for path in ("a-b", "a0"):
            with contextlib.nullcontext() if path in volume.served["readable"][key] else pytest.raises(ClientError):
                s3.head_object(Bucket="plain", Key=path)
    assert volume.files_of_minio() == files


def test_expired_retentions_and_future_times_are_converted(unpack):
    volume = unpack("meta10")  # Its records have no checksum, so they can be edited.
    retention = ("x-amz-object-lock-mode", "COMPLIANCE", "x-amz-object-lock-retain-until-date", "2001-01-01T00:00:00.000Z")
    entries = b"".join(bytes([0xD9, len(text)]) + text.encode() for text in retention)
    for drive in volume.disks:
        held, deleted = drive / "locked/held/xl.meta", drive / "history/deleted/xl.meta"
        before, name, after = held.read_bytes().partition(b"MetaUsr")
        held.write_bytes(before + name + bytes([after[0] + 2]) + entries + after[1:])
        deleted.write_bytes(deleted.read_bytes().replace(b"MTime\xd3\x18", b"MTime\xd3\x38"))  # This adds 73 years.
    s3 = volume.start().client()
    kept = s3.get_object_retention(Bucket="locked", Key="held")["Retention"]
    assert (kept["Mode"], kept["RetainUntilDate"].year) == ("COMPLIANCE", 2001)
    listing = s3.list_object_versions(Bucket="history", Prefix="deleted")
    assert [item["LastModified"].year for item in listing["Versions"] + listing["DeleteMarkers"]] == [2100, 2100]


def test_a_refused_marker_and_a_lock_without_object_lock_are_omissions(unpack):
    volume = unpack("single")
    drive = volume.disks[0]
    shutil.copytree(drive / "history/deleted", drive.joinpath("history", *["long" * 60] * 5))
    shutil.copytree(drive / "locked/held", drive / "history/held")
    message = volume.refusal()
    assert "no object lock" in message and "refuses the version" in message
    volume.flags = ["--accept-omissions", digest_in(message)]
    volume.start().check_objects()
