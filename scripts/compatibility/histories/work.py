"""The history of release 0.7 whose work is killed midway, one piece after the other."""

import functools
import pathlib
import socketserver
import tempfile
import threading
import time
from typing import Any

from support.classes import Operator
from support.errors import code
from support.gateway import Gateway, refusal
from support.kept_history import BULK_COUNT, REMOTE_ADDRESS, History, bucket_contents, versions
from support.kept_sites import SHARDED_SIZE, KeptSites, Site
from support.snapshots import fork_by_tag, snapshot_names
from support.stonecrop import ACCESS_KEY, SECRET_KEY, wait_until
from support.warehouse import Warehouse

from .recording import Manifest, Missed, Recording

# Three batches of one page of a merge.
MERGED_COUNT = 300
# An object of this size is transferred by a request of its own.
LARGE_SIZE = 5 << 20


class RemoteGateway(Gateway):
    """A gateway at the address at which the archive has its remote site."""

    def server_bind(self) -> None:
        host, port = REMOTE_ADDRESS.split(":")
        self.server_address, self.server_port = (host, int(port)), int(port)
        socketserver.TCPServer.server_bind(self)


def work(store: Recording) -> Manifest:
    """A store of 0.7 with a killed backup run, a pair in its return pass, two merges with their leases, and two purges."""
    home = store.use("0.7").home.start()
    manifest: Manifest = {"backup": interrupt_backup(store), "level": store.level()}
    interrupt_return_pass(store)
    interrupt_merges(home.start())
    manifest["purges"] = interrupt_purges(home)
    return manifest | read_copy(store, manifest["purges"])


def put_bulk(site: Site, bucket: str, prefix: str, count: int) -> None:
    for number in range(count):
        site.s3.put_object(Bucket=bucket, Key=f"{prefix}{number:04}")


def interrupt_backup(store: Recording) -> dict[str, str]:
    """Completes one run, and kills the next when it reads an object. Returns the contents of the complete restore point."""
    home = store.home
    home.s3.create_bucket(Bucket="saved")
    for size in (100, SHARDED_SIZE):
        home.put("saved", str(size), size)
    home.run("backup", "init", "vault")
    home.run("backup", "run", "vault", "saved")
    saved, is_reading = bucket_contents(home, "saved"), threading.Event()
    home.put("saved", "unsaved", LARGE_SIZE)

    def kill_at_data(request: Any) -> Any:
        response = request.forward()
        if b"node1 unsaved\n" in response[2]:
            is_reading.set()
            running.kill()
        return response

    gateway: Any = Gateway(home)
    with gateway:
        gateway.rule = kill_at_data
        vault = [str(store.root / "vault"), "saved", "--key-file", str(store.root / "vault.key")]
        running = Operator(home).start("backup", "run", *vault, AWS_ENDPOINT_URL=gateway.endpoint)
        running.communicate()
    assert is_reading.is_set() and len([name for name in snapshot_names(home, "saved") if name.startswith("held-")]) == 2
    return saved


def interrupt_return_pass(store: Recording) -> None:
    """Fails a pass to the remote site by its quota, and kills both sites when the return pass fetches an object."""
    home, remote = store.home, store.remote
    remote.fixed_address = None
    remote.s3 = remote.start().client()
    home.s3.create_bucket(Bucket="paired")
    home.s3.put_bucket_versioning(Bucket="paired", VersioningConfiguration={"Status": "Enabled"})
    for key in ("kept", "deleted at home", "deleted at remote"):
        home.put("paired", key)
    snapshots: list[list[str]] = []
    lock = threading.Lock()

    @functools.cache
    def change_remote() -> None:
        KeptSites.delete(remote, "paired", "deleted at remote")
        remote.s3.put_object(Bucket="paired", Key="written at remote", Body=b"returning\n" * (LARGE_SIZE // 10))

    def interfere(request: Any) -> Any:
        # The remote bucket changes just before the failing pass fills it, so only the return pass can carry the changes.
        if "stonecrop-receive" in request.path and b"bulk/" in request.body:
            with lock:
                change_remote()
        response = request.forward()
        if b"returning\n" not in response[2]:
            return response
        with lock:
            if not snapshots:
                snapshots.extend([snapshot_names(site, "paired") for site in (home, remote)])
                home.kill()
        return refusal(503, "SlowDown")

    gateway: Any = RemoteGateway(remote)
    with gateway:
        options = ["--every", "1s", "--hold", "3650d"]
        home.run("site", "add", "remote", f"http://{REMOTE_ADDRESS}", *options, standard_input=f"{ACCESS_KEY}\n{SECRET_KEY}")
        home.run("replicate", "paired", "remote", "--two-way")
        home.run("replicate", "status", "paired", "--wait", "5m")
        gateway.rule = lambda _: refusal(400, "Cut")
        wait_until(lambda: home.get_json("paired?stonecrop-replication=")["targets"][0]["error"], what="the outage")
        remote.run("admin", "bucket", "quota", "paired", "--objects", "10")
        KeptSites.delete(home, "paired", "deleted at home")
        put_bulk(home, "paired", "bulk/", BULK_COUNT)
        gateway.rule = interfere
        wait_until(lambda: snapshots and home.process is None, what="the return pass")
    remote.kill()
    remote.fixed_address = REMOTE_ADDRESS
    # A return pass pins the round of the failed pass, rotated by 16 bits. That round shares 48 bits with the failed pass's snapshot.
    here, there = ([name[-16:] for name in names if name.startswith("held-")] for names in snapshots)
    assert any(tag[-4:] + tag[:8] == failed[:12] for tag in there for failed in here), f"no snapshot of a return pass: {snapshots}"


def interrupt_merges(home: Site) -> None:
    """Kills the server in the only page of a merge, once for each of two forks. Each merge leaves its lease."""
    home.s3.create_bucket(Bucket="merged")
    home.put("merged", "kept")
    for fork in ("left", "right"):
        fork_by_tag(home.s3, "merged", fork)
        put_bulk(home, fork, f"{fork}/", MERGED_COUNT)
        home.put(fork, f"{fork}/last", SHARDED_SIZE)
    for fork in ("left", "right"):
        merging, deadline = Operator(home).start("merge", fork, "merged", "--yes"), time.monotonic() + 60
        while code(home.s3.head_object, Bucket="merged", Key=f"{fork}/0000"):
            assert time.monotonic() < deadline, "the merge has not started"
        home.kill()
        merging.kill()
        merging.communicate()
        if len(versions(home.start(), "merged", f"{fork}/")) > MERGED_COUNT:
            raise Missed("a merge has copied all keys")


def interrupt_purges(home: Site) -> dict[str, str]:
    """Kills the server after the first batch of a purge, once for each kind of location. Returns the folders by table."""
    home.s3.create_bucket(Bucket="lake")
    lake = Warehouse(home, "lake")
    lake.create_namespace("db")
    lake.create_table("db.kept").append(1, 2)
    tables = {"generated": lake.create_table("db.generated"), "chosen": lake.create_table("db.chosen", location="s3://lake/shared")}
    for table in tables.values():
        put_bulk(home, "lake", f"{table.append(3).folder}data/", BULK_COUNT)
    home.put("lake", "shared/report.csv")
    for name in tables:
        # A server resumes purges five seconds after its start.
        if home.process is None:
            home.start()
        lake.drop(f"db.{name}", purge=True)
        home.process.kill()
        home.kill()
    return {name: table.folder for name, table in tables.items()}


def read_copy(store: Recording, purges: dict[str, str]) -> Manifest:
    """Reads a copy of `home`, because a start resumes its work."""
    with tempfile.TemporaryDirectory() as directory:
        archive = pathlib.Path(directory, "copy.tar.xz")
        store.pack(archive)
        copy = History(pathlib.Path(directory), store.name).unpack(archive)
        try:
            home = copy.home.start()
            left = {name: len(versions(home, "lake", folder)) for name, folder in purges.items()}
            if not all(0 < count < BULK_COUNT for count in left.values()):
                raise Missed(f"the purges have left {left} files")
            buckets = ("saved", "paired", "merged", "left", "right")
            return {"contents": {bucket: bucket_contents(home, bucket) for bucket in buckets}, "files left": left}
        finally:
            copy.kill()
