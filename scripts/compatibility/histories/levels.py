"""Histories that end at or around a rise of the feature level."""

import random
import time

from support.classes import Operator
from support.cluster import join_token
from support.identities import admin
from support.kept_description import differences
from support.kept_history import contents
from support.kept_sites import SHARDED_SIZE, Site
from support.kept_store import NODE_ADDRESS
from support.snapshots import fork_by_tag
from support.stonecrop import ACCESS_KEY, SECRET_KEY, wait_until

from .recording import GATHER_MANIFESTS, INDEX_HANDOFFS, RAISE_LEVEL, Manifest, Missed, Recording, flushed_level, has_shard, logged_commands

# One `GatherManifests` covers 64 writes, so that this pass needs three steps.
PASS_WRITE_COUNT = 130


def write(site: Site, step: str) -> None:
    """Adds the bucket `of-STEP`, with copies from all earlier ones. Overwrites and deletes in those."""
    s3, bucket = site.s3, f"of-{step}"
    earlier = [entry["Name"] for entry in s3.list_buckets()["Buckets"] if entry["Name"].startswith("of-")]
    s3.create_bucket(Bucket=bucket)
    site.put(bucket, "small")
    for key in ("original", "deleted"):
        site.put(bucket, key, SHARDED_SIZE + len(earlier))
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    s3.delete_object(Bucket=bucket, Key="small")
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/original")
    for other in earlier:
        s3.copy_object(Bucket=bucket, Key=f"copy/{other}", CopySource=f"{other}/original")
        s3.delete_object(Bucket=other, Key="deleted", VersionId="null")
        site.put(other, f"added/{step}", SHARDED_SIZE)


def write_with_snapshot(site: Site, step: str) -> None:
    """Also adds a snapshot and a changed fork of the new bucket. The next step leaves them the only references to an object."""
    write(site, step)
    site.s3.create_bucket(Bucket=f"of-{step}--at-kept")
    fork_by_tag(site.s3, f"of-{step}", f"fork-{step}")
    site.put(f"fork-{step}", "forked", SHARDED_SIZE)


def chain(store: Recording) -> Manifest:
    """One store through 0.1, 0.6, 0.7 and 0.8, killed while only its log has the rise to level 8."""
    store.use("0.1").start()
    write(store.home, "first")
    before = {"of-first": store.home.objects("of-first")}
    for release, step in {"0.6": "six", "0.7": "seven", "0.8": "eight"}.items():
        store.upgrade(release)
        assert differences(before, {name: store.home.objects(name) for name in before}) == []
        wait_until(lambda: release != "0.6" or GATHER_MANIFESTS in logged_commands(store.home).values(), what="the write index")
        write_with_snapshot(store.home, step)
        before = {name: store.home.objects(name) for name in (f"of-{step}", f"fork-{step}")}
    manifest = {"contents": contents(store.home), "level": store.level()}
    store.kill()
    assert RAISE_LEVEL in logged_commands(store.home).values()
    if (flushed_level(store.home), manifest["level"]) != (7, 8):
        raise Missed("the new level was flushed")
    return manifest


def passes(store: Recording) -> Manifest:
    """A store of 0.1 that 0.8 has raised, killed while it gathers manifests and before it indexes handoffs."""
    home = store.use("0.1").start().home
    write(home, "first")
    for number in range(PASS_WRITE_COUNT):
        home.put("of-first", f"many/{number:03}", SHARDED_SIZE)
    store.use("0.8").start()
    manifest = {"contents": contents(home), "level": 8}
    # The jobs of both passes wake periodically, and either can be the first after the rise.
    time.sleep(random.uniform(0, 5))
    finishing, deadline = Operator(home).start("admin", "upgrade", "finish"), time.monotonic() + 60
    while not {GATHER_MANIFESTS, INDEX_HANDOFFS} & set(logged_commands(home).values()):
        assert time.monotonic() < deadline, "no pass has started"
        time.sleep(0.002)
    store.kill()
    finishing.communicate()
    commands = list(logged_commands(home).values())
    steps = commands.count(RAISE_LEVEL), commands.count(GATHER_MANIFESTS), commands.count(INDEX_HANDOFFS)
    if steps not in [(1, 1, 0), (1, 2, 0)]:
        raise Missed(f"the numbers of rises, gathering steps and indexing steps are {steps}")
    return manifest


def three(store: Recording) -> Manifest:
    """Three nodes with the code 2+1, all killed. Node 3 lacks the last entries, and its last shards are on handoff disks."""
    release = store.name.removeprefix("three-")
    first, second, third = store.use(release).members
    store.enter(first, ["--init", "--erasure", "2+1"])
    token = wait_until(lambda: "stonecrop1." in first.output() and join_token(first.output_path), what="a token")
    for node in (second, third):
        store.enter(node, ["--join", NODE_ADDRESS.format(1), "--token", token])
    store.wait_until_ready()
    wait_until(lambda: [disk["slots"] > 0 for disk in store.admin("info")["disks"]] == [True] * 6, what="slots on all disks")
    wait_until(lambda: all(node["votes"] for node in store.admin("info")["nodes"]), what="three voters")
    write_with_snapshot(first, "three")
    third.kill()
    write_with_snapshot(first, "two")
    keys = [f"handed-off/{number:02}" for number in range(12)]
    for key in keys:
        first.put("of-two", key, SHARDED_SIZE)
    manifest = {"contents": contents(second), "level": store.level()}
    store.kill()
    assert max(logged_commands(third)) + len(keys) < min(max(logged_commands(first)), max(logged_commands(second)))
    # Only a handoff puts two shards of a stripe on one node.
    crowded = [key for key in keys if all(has_shard(disk, f"node1 {key}\n".encode()) for disk in first.disks)]
    if not crowded:
        raise Missed("node 1 has no stripe with both data shards")
    return manifest | {"crowded": crowded}


def unfinished(store: Recording) -> Manifest:
    """A store of 0.7 that 0.8 has run at level 7, killed."""
    write_with_snapshot(store.use("0.7").start().home, "seven")
    write_with_snapshot(store.use("0.8").start().home, "eight")
    assert store.level() == 7 and all((disk / "witness-a").exists() for disk in store.home.disks)
    return {"contents": contents(store.home), "level": 7}


def rolled_back(store: Recording) -> Manifest:
    """The store `unfinished` after a rollback to 0.7, killed. Its ledgers are void."""
    unfinished(store)
    store.use("0.7")
    read = lambda name: [(disk / name).read_bytes() for disk in store.home.disks]
    ledgers, starts = read("witness-a"), read("joined")
    write_with_snapshot(store.start().home, "rollback")
    assert read("witness-a") == ledgers and all(now != before for now, before in zip(read("joined"), starts))
    return {"contents": contents(store.home), "level": store.level()}


def classes(store: Recording) -> Manifest:
    """Objects that 0.6 has labelled with classes, which 0.7 has defined as a weaker code and as a tier. Killed."""
    home, s3 = store.use("0.6").start().home, store.home.s3
    s3.create_bucket(Bucket="labelled")
    for name in ("STANDARD_IA", "GLACIER_IR"):
        for key in ("forked", "copied"):
            home.put("labelled", f"{name}/{key}", SHARDED_SIZE, StorageClass=name)
        s3.copy_object(Bucket="labelled", Key=f"STANDARD/{name}", CopySource=f"labelled/{name}/copied", StorageClass="STANDARD")
    fork_by_tag(s3, "labelled", "fork")
    for name in ("STANDARD_IA", "GLACIER_IR"):
        home.put("labelled", f"{name}/alone", SHARDED_SIZE, StorageClass=name)
    store.upgrade("0.7")
    store.remote.s3.create_bucket(Bucket="cold")
    credentials = store.root / "cold.toml"
    credentials.write_text(f'access_key = "{ACCESS_KEY}"\nsecret_key = "{SECRET_KEY}"\n')
    tier = ["--tier", f"{store.remote.endpoint}/cold", "--credentials-file", str(credentials)]
    for words in (["STANDARD_IA", "--erasure", "3+1"], ["GLACIER_IR", *tier]):
        defined = admin(home, "class", "set", *words, "--yes", "--wait")
        assert defined.returncode == 0, defined.stderr
    assert store.pool_sizes() == {"STANDARD": 6 * SHARDED_SIZE, "STANDARD_IA": 0, "GLACIER_IR": 0}
    return {"contents": contents(home), "level": store.level(), "pools": store.pool_sizes()}
