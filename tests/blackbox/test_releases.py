"""What earlier releases stored: every archive in `releases/` opens whole, serves, can be written to, and stays whole.

scripts/keep-release makes them. What a manifest says is what the release itself answered.
"""

import contextlib
import hashlib
import json

import pytest

from kept_contents import content
from kept_description import ENDING, describe, differences
from kept_store import RELEASES, KeptStore, addresses_held
from machine_clock import machine_clock
from stonecrop import ACCESS_KEY, SECRET_KEY, wait_until
from test_identities import Identity, allow, code, policy

ARCHIVES = sorted(RELEASES.glob("*/*.tar.xz"))


def test_releases_are_kept():
    assert {archive.parent.name for archive in ARCHIVES} >= {"0.1", "level-4", "level-5"}


@pytest.mark.timeout(600)
@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: f"{archive.parent.name}-{archive.name.split('.')[0]}")
def test_a_store_of_an_earlier_release_opens_whole(archive, tmp_path):
    name = archive.name.split(".")[0]
    shape = name.removesuffix("-killed")
    manifest = json.loads((archive.parent / f"{name}.json").read_text())
    with addresses_held() if shape == "three" else contextlib.nullcontext():
        store = KeptStore(tmp_path, shape, ["--lifecycle-day", "2", "--access-log-delivery", "1"]).unpack(archive)
        # Without a time service it is proven two minutes later that the time has passed after which lifecycle rules end something.
        for node in store.nodes:
            node.environment |= machine_clock(tmp_path, is_kept=True)
        try:
            store.start()
            # All nodes have the same, so one tells everything: another one in each archive.
            teller = store.nodes[-1 if "killed" in name else 0]
            assert differences(manifest["told"], describe(teller, manifest["keys"])) == []
            for node in store.nodes:
                check_last(node, manifest)
            wait_until(lambda: nothing_ends(store.nodes[0], manifest), 60, "the end of what lifecycle rules end")
            written = write(store.nodes[0], manifest)
            store.stop()
            store.start()
            for node in store.nodes:
                assert {key: read(node, *key) for key in written} == written
            store.stop()
            if len(store.nodes) == 1:
                report = store.nodes[0].fsck()
                assert report.returncode == 0, report.stdout
        finally:
            store.kill()


def root(node):
    return Identity(node, ACCESS_KEY, SECRET_KEY)


def read(node, bucket, key):
    return hashlib.sha256(root(node).s3.get_object(Bucket=bucket, Key=key)["Body"].read()).hexdigest()


def check_last(node, manifest):
    """The last answers before a kill hold."""
    last = manifest.get("last")
    if last is None:
        return
    assert {key: read(node, "last", key) for key in last["objects"]} == last["objects"]
    assert [entry["Key"] for entry in root(node).s3.list_objects_v2(Bucket="last")["Contents"]] == sorted(last["objects"])
    user = Identity(node, *last["key"]).s3
    refused = {key: code(user.get_object, Bucket="last", Key=key) for key in last["objects"]}
    assert refused == {key: "AccessDenied" if key == last["denied"] else None for key in last["objects"]}


def of_kind(manifest, kind):
    """The buckets that were filled as `kind`."""
    return [name for name in manifest["told"]["buckets"] if name.endswith(f"-{kind}")]


def nothing_ends(node, manifest):
    """Whether lifecycle rules have ended what they should, and nothing else."""
    s3 = root(node).s3
    left = set()
    for bucket in of_kind(manifest, "rules"):
        left |= {entry["Key"].startswith(ENDING) for entry in s3.list_objects_v2(Bucket=bucket)["Contents"]}
        left |= {True for _ in s3.list_multipart_uploads(Bucket=bucket).get("Uploads", [])}
    return left == {False}


def write(node, manifest):
    """Goes on with what the release has begun, and takes back what it forbade. Returns digests of what was written."""
    s3, iam, written = root(node).s3, root(node).iam, {}

    def wrote(bucket, key, body):
        written[bucket, key] = hashlib.sha256(body).hexdigest()

    for bucket in of_kind(manifest, "uploads"):
        [upload] = [upload for upload in manifest["told"]["buckets"][bucket]["uploads"] if upload["Key"] == "begun"]
        parts = manifest["told"]["buckets"][bucket]["parts"]["begun"]["Parts"]
        named = [{name: part[name] for name in ("PartNumber", "ETag")} for part in parts]
        s3.complete_multipart_upload(Bucket=bucket, Key="begun", UploadId=upload["UploadId"], MultipartUpload={"Parts": named})
        wrote(bucket, "begun", b"".join(content(f"begun/{part['PartNumber']}", part["Size"]) for part in parts))
    for bucket in of_kind(manifest, "objects"):
        before = s3.get_object(Bucket=bucket, Key="appended")["Body"].read()
        s3.put_object(Bucket=bucket, Key="appended", Body=b"and more", WriteOffsetBytes=len(before))
        wrote(bucket, "appended", before + b"and more")
        s3.put_object(Bucket=bucket, Key="a", Body=content("new", 70_000))
        wrote(bucket, "a", content("new", 70_000))
        s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "copy"}, {"Key": "a/b"}]})
        assert code(s3.get_object, Bucket=bucket, Key="a/b") == "NoSuchKey"
    for bucket in of_kind(manifest, "locks"):
        for version in s3.list_object_versions(Bucket=bucket)["Versions"]:
            assert code(s3.delete_object, Bucket=bucket, Key=version["Key"], VersionId=version["VersionId"]) == "AccessDenied"
    for bucket in of_kind(manifest, "versions"):
        assert code(s3.put_object, Bucket=bucket, Key="more", Body=b"") == "XMinioAdminBucketQuotaExceeded"
        [marker] = [marker for marker in s3.list_object_versions(Bucket=bucket, Prefix="hidden")["DeleteMarkers"]]
        s3.delete_object(Bucket=bucket, Key="hidden", VersionId=marker["VersionId"])
        wrote(bucket, "hidden", b"below a marker")
    for bucket in of_kind(manifest, "guarded"):
        ann = bucket.removesuffix("guarded") + "ann"
        reader = Identity(node, *manifest["keys"][ann]).s3
        assert code(reader.get_object, Bucket=bucket, Key="no/user") == "AccessDenied"
        iam.put_user_policy(UserName=ann, PolicyName="own", PolicyDocument=policy(allow("s3:*")))
        assert reader.get_object(Bucket=bucket, Key="no/user")["Body"].read() == b"no/user"
        assert code(reader.get_object, Bucket=bucket, Key="no/group") == "AccessDenied"
    return written
