"""What earlier releases stored: every archive in `releases/` opens whole, serves, can be written to, and stays whole.

scripts/compatibility/keep-release makes them. What a manifest says is what the release itself answered.
"""

import contextlib
import hashlib
import json
import urllib.parse

import pytest

from support import kept_services
from support.classes import Operator
from support.errors import code
from support.identities import Identity, allow, policy
from support.kept_contents import content
from support.kept_description import ENDING, describe, differences
from support.kept_history import HISTORIES
from support.kept_sites import ARCHIVE_NAME, EVENTS, LINKS, PAIRS, TARGETS, KeptSites, Site
from support.kept_store import RELEASES, KeptStore, addresses_held
from support.receiver import persistent_receiver
from support.stonecrop import ACCESS_KEY, SECRET_KEY, admin, wait_until
from support.warehouse import Warehouse

SITE_ARCHIVES = sorted(RELEASES.glob(f"*/{ARCHIVE_NAME}.tar.xz"))
SERVICE_ARCHIVES = sorted(RELEASES.glob(f"*/{kept_services.ARCHIVE_NAME}.tar.xz"))
ARCHIVES = sorted(set(RELEASES.glob("*/*.tar.xz")) - set(SITE_ARCHIVES) - set(SERVICE_ARCHIVES) - set(HISTORIES.iterdir()))
# `scripts/test` opens one archive of each release and of each shape. The nightly tier opens all, and also re-encodes them.
DEFAULT_ARCHIVES = [RELEASES / f"{name}.tar.xz" for name in ("0.1/three", "level-4/six-killed", "level-5/one-killed")]


def test_releases_are_kept():
    assert {archive.parent.name for archive in ARCHIVES} >= {"0.1", "level-4", "level-5", "0.7", "0.8", "f11652ba"}
    assert {archive.parent.name for archive in ARCHIVES} >= {"0.1-0.8", "0.7-0.8-unfinished"}
    assert {archive.parent.name for archive in SERVICE_ARCHIVES} >= {"0.7", "0.8", "f11652ba"}
    assert {archive.parent.name for archive in SITE_ARCHIVES} >= {"0.6", "0.8", "f11652ba"}


def by_release(archives):
    """The folder `0.8` is from shortly before f11652ba, the commit of that release, so only the nightly tier opens both."""
    marks = lambda archive: pytest.mark.nightly if archive.parent.name == "0.8" else ()
    return [pytest.param(archive, marks=marks(archive), id=archive.parent.name) for archive in archives]


def cases(defaults, is_reencoded):
    return [
        pytest.param(
            archive, is_reencoded, marks=() if archive in defaults else pytest.mark.nightly,
            id=f"{archive.parent.name}-{archive.name.split('.')[0]}{'-reencoded' if is_reencoded else ''}",
        )
        for archive in ARCHIVES
    ]


@pytest.mark.basic
@pytest.mark.parametrize(("archive", "is_reencoded"), cases(DEFAULT_ARCHIVES, False) + cases([], True))
def test_a_store_of_an_earlier_release_opens_whole(archive, is_reencoded, tmp_path):
    name = archive.name.split(".")[0]
    shape = name.removesuffix("-killed")
    manifest = json.loads((archive.parent / f"{name}.json").read_text())
    with addresses_held() if shape in ("three", "roles") else contextlib.nullcontext():
        store = KeptStore(tmp_path, shape, ["--lifecycle-day", "2", "--access-log-delivery", "1"]).unpack(archive)
        try:
            store.start()
            # The store does not believe by itself that it was stopped for so long.
            for port in [node.admin_port for node in store.s3_nodes]:
                wait_until(lambda port=port: admin(port, "clock", "confirm", "--yes").returncode == 0, what="the voters' clocks")
            if is_reencoded:
                reencode(store.nodes[0])
            # All nodes have the same, so one tells everything: another one in each archive.
            teller = store.s3_nodes[-1 if "killed" in name else 0]
            assert differences(manifest["told"], describe(teller, manifest["keys"])) == []
            for node in store.s3_nodes:
                check_last(node, manifest)
            wait_until(lambda: nothing_ends(store.nodes[0], manifest), 60, "the end of what lifecycle rules end")
            written = write(store.nodes[0], manifest)
            wait_until(store.nodes[0].repair_queue_is_empty, what="all shards")
            store.stop()
            store.start()
            for node in store.s3_nodes:
                assert {key: read(node, *key) for key in written} == written
            store.stop()
            if len(store.nodes) == 1:
                report = store.nodes[0].fsck()
                assert report.returncode == 0, report.stdout
        finally:
            store.kill()


@pytest.mark.basic
def test_disks_keep_their_format_until_the_upgrade_is_finished(tmp_path):
    store = KeptStore(tmp_path, "six", []).unpack(RELEASES / "level-4/six-killed.tar.xz")
    node, body = store.nodes[0], bytes(range(251)) * 1000

    def versions_after_put(key):
        root(node).s3.put_object(Bucket="formats", Key=key, Body=body)
        return {(disk / "superblock-0").read_bytes()[8] for disk in node.disks}

    try:
        store.start()
        root(node).s3.create_bucket(Bucket="formats")
        assert versions_after_put("before") == {1}
        Operator(node)("admin", "upgrade", "finish")
        assert 2 in versions_after_put("after")
        store.stop()
        store.start()
        assert {read(node, "formats", key) for key in ("before", "after")} == {hashlib.sha256(body).hexdigest()}
    finally:
        store.kill()


def reencode(node):
    """Finishes the upgrade, and rewrites all data twice: with another erasure code, and then with compression."""
    operator = Operator(node)
    erasure = "1+1" if len(node.disks) == 1 else "3+3"
    if json.loads(operator("admin", "upgrade", "status", "--json"))["level"] < 7:
        operator.set_class("STANDARD", "--compress", code=1, said="finish the upgrade first: `stonecrop admin upgrade finish`")
    operator("admin", "upgrade", "finish")
    if len(node.disks) == 1:
        node.disks.append(node.root / "disk2")
        operator("admin", "disk", "add", "1", str(node.disks[1]), "--yes")
    # A store of 0.1 refuses the change until it has built its write index in the background.
    dry_run = ["class", "set", "STANDARD", "--erasure", erasure, "--dry-run"]
    wait_until(lambda: admin(node.admin_port, *dry_run).returncode == 0, what="the write index")
    for flags in (["--erasure", erasure], ["--compress"]):
        operator.set_class("STANDARD", *flags, "--wait")
        assert operator.codes() == [erasure]
    pool = operator.pools()["STANDARD"]
    assert 0 < pool["stored_bytes"] < 2 * pool["bytes"], "without compression, both codes double the size"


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


@pytest.mark.basic
@pytest.mark.parametrize("archive", by_release(SERVICE_ARCHIVES))
def test_services_of_an_earlier_release_continue_their_work(archive, tmp_path):
    manifest = json.loads((archive.parent / f"{kept_services.ARCHIVE_NAME}.json").read_text())
    with addresses_held():
        store = kept_services.KeptServices(tmp_path).unpack(archive)
        home = store.home
        try:
            assert store.start().contents() == manifest
            assert [pool["erasure"] for pool in store.classes()["closed_pools"]] == ["2+2"]
            assert 0 < Operator(home).overview()["small_objects"]["packed_bytes"]
            claim(home)
            home.run("admin", "rebalance", "resume")
            home.run("admin", "class", "set", "STANDARD", "--wait")
            home.run("reclaim", "--all")
            home.run("admin", "class", "delete", "GLACIER_IR", "--yes", "--wait")
            assert len([key for key in store.tier.objects("cold") if "/-owner/" not in str(key)]) == 2, "the quarantine"
            assert [(bool(pool["tier"]), pool["bytes"]) for pool in store.classes()["closed_pools"]] == [(True, 0)]
            home.restart()
            assert store.contents() == manifest
            assert Warehouse(home, "lake").load("db.sales").append(4).amounts() == [*manifest["rows"], 4]
            home.stop()
            report = home.fsck()
            assert report.returncode == 0, report.stdout
        finally:
            store.kill()


@pytest.mark.parametrize("archive", by_release(SITE_ARCHIVES))
@pytest.mark.parametrize("is_reencoded", [False, True], ids=["unchanged", "reencoded"])
def test_sites_of_an_earlier_release_continue_their_work(archive, is_reencoded, tmp_path):
    manifest = json.loads((archive.parent / f"{ARCHIVE_NAME}.json").read_text())
    with addresses_held(), persistent_receiver() as webhook:
        sites = KeptSites(tmp_path, webhook.url).unpack(archive)
        try:
            # Each site is read while the other is down, because replication changes both.
            check_site(sites.tokyo.start(), manifest["tokyo"], is_reencoded)
            sites.tokyo.stop()
            check_site(sites.home.start(), manifest["home"], is_reencoded)
            sites.tokyo.start()
            check_events(sites.home, webhook, manifest["changes"])
            check_pending_replication(sites, manifest)
            check_new_replication(sites, manifest)
            check_backup(sites, manifest)
            sites.stop()
            for site in sites.nodes:
                report = site.fsck()
                assert report.returncode == 0, report.stdout
        finally:
            sites.kill()


def check_site(site, contents, is_reencoded):
    if is_reencoded:
        reencode(site)
    assert site.contents() == contents
    claim(site)


def claim(site):
    """From feature level 8 on, an unpacked store knows that it is a copy. It neither replicates nor deletes at its tiers."""
    site.run("admin", "metadata", "claim", "--yes")


def check_events(home, webhook, changes):
    """The feed has its old changes and accepts an old cursor. Both targets get the queued events, then a new one."""
    assert len(changes) == 4 and home.changes() == changes
    home.put(EVENTS, "new")
    [new] = home.changes(after=changes[-1]["cursor"])
    assert (new["event"], new["key"]) == ("ObjectCreated:Put", "new")

    def delivered(target):
        """Delivery is at least once, and ordered only for each key."""
        records = [record for message in webhook.messages(f"/{target}") for record in message["Records"]]
        events = {record["s3"]["object"]["sequencer"]: (record["eventName"], record["s3"]["object"]) for record in records}
        return [(name, urllib.parse.unquote_plus(found["key"]), found["versionId"]) for _, (name, found) in sorted(events.items())]

    for target in TARGETS:
        prefix = "s3:" if target == "minio" else ""
        expected = [(prefix + change["event"], change["key"], change["version"]) for change in [*changes, new]]
        wait_until(lambda: len(expected) <= len(delivered(target)), what=f"the delivery to {target}")
        assert delivered(target) == expected


def check_pending_replication(sites, manifest):
    """The changes that were pending at the kill arrive. A pair that had lost its base would bring the deleted objects back."""
    sites.wait_for_replication()
    for bucket in LINKS:
        home, tokyo = manifest["home"][bucket]["objects"], manifest["tokyo"][bucket]["objects"]
        assert "pending at home" in home.keys() - tokyo.keys() and "deleted at home" in tokyo.keys() - home.keys()
        expected = dict(home)
        if bucket in PAIRS:
            expected["pending at tokyo"] = tokyo["pending at tokyo"]
            del expected["deleted at tokyo"]
        assert sites.home.objects(bucket) == expected, bucket
        assert sites.tokyo.objects(bucket) == (tokyo | expected if bucket == "keeping" else expected), bucket
    conflicts = sites.home.conflicts()
    assert conflicts["count"] == manifest["conflicts"]["count"] == 1
    # The list omits a conflict after 7 days by the local clock. The count includes it permanently.
    assert conflicts["lost"] in (manifest["conflicts"]["lost"], [])
    assert code(sites.tokyo.s3.put_object, Bucket="exact", Key="refused", Body=b"") == "InvalidBucketState"


def check_new_replication(sites, manifest):
    """New objects replicate over every link and in both directions of each pair. New identities replicate, too."""
    for bucket in LINKS:
        sites.home.put(bucket, "new at home")
    for bucket in PAIRS:
        sites.tokyo.put(bucket, "new at tokyo")
    root(sites.home).iam.create_user(UserName="bob")
    sites.wait_for_replication()
    for bucket in LINKS:
        assert sites.tokyo.s3.get_object(Bucket=bucket, Key="new at home")["Body"].read().startswith(b"home new at home")
    for bucket in PAIRS:
        assert sites.home.s3.get_object(Bucket=bucket, Key="new at tokyo")["Body"].read().startswith(b"tokyo new at tokyo")
    for bucket in ["exact", *PAIRS]:
        assert sites.home.versions(bucket) == sites.tokyo.versions(bucket), bucket
    iam = root(sites.tokyo).iam
    wait_until(lambda: [user["UserName"] for user in iam.list_users()["Users"]] == ["ann", "bob"], what="the replication of a user")
    assert Identity(sites.tokyo, *manifest["key"]).s3.list_objects_v2(Bucket="exact")["KeyCount"]


def check_backup(sites, manifest):
    """The old repository verifies, restores into an empty store, and accepts a new restore point."""
    assert "0 problems" in sites.home.run("backup", "verify", "vault", "--read", "100%")
    empty = Site(sites.root / "empty")
    try:
        empty.start().run("backup", "restore", "vault")
        assert empty.contents() == manifest["backup"]
        assert Identity(empty, *manifest["key"]).s3.list_objects_v2(Bucket="exact")["KeyCount"]
        sites.home.run("backup", "run", "vault", "--all", "--with-secrets")
        empty.run("backup", "restore", "vault", "paired", "--into", "newest")
        assert empty.objects("newest") == sites.home.objects("paired")
    finally:
        empty.kill()
