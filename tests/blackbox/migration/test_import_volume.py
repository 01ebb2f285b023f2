"""`stonecrop import DIR...`, from the volumes that `scripts/compatibility/keep-minio-volumes` has archived."""

import hashlib
import json
import os
import tarfile

import pytest
from botocore.exceptions import ClientError

from support.gateway import Gateway, refusal
from support.migration import run, start
from support.stonecrop import ROOT, s3_client

ARCHIVES = ROOT / "tests/minio-volumes"


class Volume:
    def __init__(self, name, folder):
        self.root = folder / name
        with tarfile.open(ARCHIVES / f"{name}.tar.gz") as archive:
            archive.extractall(self.root, filter="data")
        self.served = json.loads((self.root / "served.json").read_text())
        self.drives = [self.root / word for word in self.served["arguments"]]
        self.variables = {"MINIO_ROOT_USER": "root", "MINIO_KMS_SECRET_KEY": self.served["static_key"] or ""}

    def run(self, target, *flags, code=0, **variables):
        return run(target, "import", *self.drives, *flags, code=code, **self.variables | variables)

    def differences(self, target, *flags, code=0):
        lines = self.run(target, "--json", *flags, code=code).split("\n")
        *rows, summary = (json.loads(line) for line in lines if line.startswith("{"))
        assert summary["failed"] == 0, rows
        return rows

    def files(self):
        return {path: (path.stat().st_mtime_ns, path.is_file() and path.read_bytes()) for path in self.root.rglob("*")}


@pytest.fixture
def target(make_server):
    return make_server().start()


def history(s3, bucket, key):
    """The ID of each version and whether it is a delete marker, oldest first."""
    listing = s3.list_object_versions(Bucket=bucket, Prefix=key)
    items = [item for kind in ("Versions", "DeleteMarkers") for item in listing.get(kind, []) if item["Key"] == key]
    return [(item["VersionId"], "ETag" not in item) for item in sorted(items, key=lambda item: (item["IsLatest"], item["LastModified"]))]


def check_served(s3, volume):
    for bucket, keys in volume.served["buckets"].items():
        assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)
        for key, versions in keys.items():
            assert history(s3, bucket, key) == [(version["id"], version["is_marker"]) for version in versions], key
            for version in (version for version in versions if not version["is_marker"]):
                check_version(s3, {"Bucket": bucket, "Key": key, "VersionId": version["id"]}, version)


def check_version(s3, name, version):
    found = s3.get_object(**name)
    assert hashlib.sha256(found["Body"].read()).hexdigest() == version["sha256"], name
    assert (found["ETag"].strip('"'), int(found["LastModified"].timestamp())) == (version["etag"], version["time"]), name
    assert {tag["Key"]: tag["Value"] for tag in s3.get_object_tagging(**name)["TagSet"]} == version["tags"], name
    assert "ServerSideEncryption" in found or "x-amz-server-side-encryption" not in version["headers"], name
    kept = ("cache-", "content-", "expires", "x-amz-meta-", "x-amz-object-lock-")
    both = found["ResponseMetadata"]["HTTPHeaders"], version["headers"]
    ours, theirs = ({header: value for header, value in headers.items() if header.startswith(kept)} for headers in both)
    assert ours == theirs, name


def damage(volume, index):
    """Damages a version in the volume `large`, and returns the IDs of all three."""
    versions = volume.served["buckets"]["full"]["key.txt"]
    parts = sorted(volume.root.glob("drive1/full/key.txt/*/part.1"), key=lambda path: path.stat().st_size)
    part = parts[sorted(version["size"] for version in versions).index(versions[index]["size"])]
    part.write_bytes(part.read_bytes()[:-4] + b"junk")
    return [version["id"] for version in versions]


@pytest.mark.parametrize("name", ["four", "pools", "encrypted"])
def test_the_target_serves_what_minio_served(target, tmp_path, name):
    volume = Volume(name, tmp_path)
    before = volume.files()
    assert volume.differences(target, "--dry-run", code=1) and not target.client().list_buckets()["Buckets"]
    assert volume.differences(target, "--verify") == []
    check_served(target.client(), volume)
    for user in ("alice", "inheriting", "of-root"):
        assert s3_client(target.endpoint, user, f"{user}-secret").list_objects_v2(Bucket="plain")["KeyCount"]
    for user in ("restricted", "disabled"):
        with pytest.raises(ClientError):
            s3_client(target.endpoint, user, f"{user}-secret").list_objects_v2(Bucket="plain")
    assert volume.files() == before


@pytest.mark.parametrize("damaged", [(1,), (0, 1), (1, 2)])
def test_unreadable_versions_are_omitted_in_the_same_way_by_each_run(target, tmp_path, damaged):
    volume, s3 = Volume("large", tmp_path), target.client()
    for index in damaged:
        ids = damage(volume, index)
    rows = volume.differences(target, code=1)
    assert len(rows) == len(damaged) and all(ids[index] in str(rows) for index in damaged)
    assert volume.differences(target, "--verify", "--exact", code=1) == rows
    expected = [(ids[index], index in damaged) for index in range(3) if index == 2 or index not in damaged]
    assert history(s3, "full", "key.txt") == expected
    assert "Uploads" not in s3.list_multipart_uploads(Bucket="full")


def test_the_next_import_aborts_the_upload_of_a_killed_one_and_no_other(target, tmp_path):
    volume, s3 = Volume("large", tmp_path), target.client()
    with Gateway(target) as gateway:
        process = start(target, "import", *volume.drives, "--endpoint", gateway.endpoint)
        gateway.before_body = lambda it: (process.kill() or refusal(500, "InternalError")) if "partNumber" in it.path else None
        process.communicate()
        gateway.before_body = lambda _: None
        name = {"Bucket": "full", "Key": s3.list_multipart_uploads(Bucket="full")["Uploads"][0]["Key"]}
        name["UploadId"] = s3.create_multipart_upload(**name)["UploadId"]
        assert volume.differences(target, "--verify", "--endpoint", gateway.endpoint) == []
    assert [upload["UploadId"] for upload in s3.list_multipart_uploads(Bucket="full").get("Uploads", [])] == [name["UploadId"]]
    s3.abort_multipart_upload(**name)
    check_served(s3, volume)


def test_an_exact_import_keeps_the_last_copy_of_a_lost_version(target, tmp_path):
    volume = Volume("single", tmp_path)
    volume.run(target, "--bucket", "plain")
    (volume.root / "drive1/plain/headers/xl.meta").write_bytes(b"junk")
    assert "plain/headers" in volume.run(target, "--bucket", "plain", "--exact", code=1)
    assert target.client().get_object(Bucket="plain", Key="headers")["Body"].read() == b"<p>"


def test_a_minio_that_starts_fails_the_import(target, tmp_path):
    volume = Volume("omissions", tmp_path)
    with Gateway(target) as gateway:
        gateway.rule = lambda _: (volume.root / "drive1/.minio.sys/tmp/started").mkdir(exist_ok=True)
        assert "stop MinIO" in volume.run(target, "--endpoint", gateway.endpoint, code=1)
    for path in volume.root.glob("drive1/.minio.sys/tmp/**/"):
        os.utime(path, (1, 1))
    (row,) = volume.differences(target, code=1)
    assert "vault/secret" in row["subject"]
    assert [is_marker for _, is_marker in history(target.client(), "vault", "secret")] == [False, True]


def test_nothing_is_imported_beside_an_idle_minio(target, tmp_path):
    volume = Volume("single", tmp_path)
    (volume.root / "drive1/.minio.sys/tmp").touch()
    process = start(target, "import", *volume.drives, **volume.variables)
    assert "to confirm that MinIO is stopped" in process.stderr.readline()
    (volume.root / "drive1/.minio.sys/tmp/heartbeat").touch()
    assert "stop MinIO" in process.communicate()[1] and not target.client().list_buckets()["Buckets"]


def test_mistakes_are_refused_before_any_write(target, tmp_path):
    volume = Volume("encrypted", tmp_path)
    assert "--follow" in volume.run(target, "--follow", code=2)
    assert "one service" in volume.run(target, "drive2", code=2)
    assert "{1...6}" in volume.run(target, "./drive{2...1}", code=2)
    assert "no such bucket" in volume.run(target, "--bucket", "absent", code=1)
    assert "pool" in run(target, "import", Volume("pools", tmp_path).drives[0], code=1)
    for key, code in (("", 1), (f"test-key:{'C' * 42}A=", 1), ("CCCC", 2)):
        printed = volume.run(target, code=code, MINIO_KMS_SECRET_KEY=key)
        assert "MINIO_KMS_SECRET_KEY" in printed and "CCCC" not in printed
    assert not target.client().list_buckets()["Buckets"]
    (tmp_path / "key").write_text(volume.served["static_key"] + "\n")
    volume.run(target, "--no-objects", MINIO_KMS_SECRET_KEY="", MINIO_KMS_SECRET_KEY_FILE=str(tmp_path / "key"))
