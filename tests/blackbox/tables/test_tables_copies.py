"""Every copy of a warehouse has all tables as of one moment, while writers move amounts between two of them."""

import concurrent.futures
import contextlib
import random
import re
import threading

import pytest

from support.errors import code
from support.gateway import Gateway, refusal
from support.sites import Side
from support.snapshots import keys, read
from support.stonecrop import Server, wait_until
from support.tables import LARGE, cut_rounds
from support.two_sites import add_site, digest, versions
from support.warehouse import Refused, Warehouse

TOTAL, TABLES = 1000, ("db.a", "db.b")

# Each repetition has its own origin. The nightly tier makes 100 copies of each kind.
copies = pytest.mark.parametrize(
    "count", [2, *(pytest.param(10, marks=pytest.mark.nightly, id=f"nightly-{number}") for number in range(10))]
)


@pytest.fixture(scope="module")
def side(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("copies")).start()
    yield Side(server)
    server.stop()
    assert server.fsck().returncode == 0 and "panicked" not in server.log()


@pytest.fixture
def gateway(side):
    """The way to the site `far`, which is the same server."""
    with Gateway(side.server) as gateway:
        add_site(side.run, "far", gateway.endpoint)
        yield gateway
        for bucket in side.s3.list_buckets()["Buckets"]:
            side.s3.delete_bucket_replication(Bucket=bucket["Name"])
        side.run("site", "remove", "far")


class Bank(Warehouse):
    def __init__(self, side, bucket):
        super().__init__(side.server, bucket, vended=True)
        self.moves = 0

    def open(self):
        self.create_namespace("db")
        properties = {"write.metadata.delete-after-commit.enabled": "true", "write.metadata.previous-versions-max": "2"}
        for name, amount in zip(TABLES, (TOTAL, 0)):
            self.create_table(name, properties=properties).append(amount)
        return self

    def balances(self):
        return [sum(self.load(name).amounts()) for name in TABLES]

    def move(self):
        amount, tables = random.randint(1, 99), [self.load(name) for name in TABLES]
        self.transact(*(table.stage(sum(table.amounts()) + change, replace=True) for table, change in zip(tables, (-amount, amount))))
        self.moves += 1

    def wait_for_move(self):
        # Each of the two writers may have committed a move that it has not counted yet.
        goal = self.moves + 3
        wait_until(lambda: goal <= self.moves)

    @contextlib.contextmanager
    def busy(self):
        done = threading.Event()

        def write():
            while not done.is_set():
                try:
                    self.move()
                except Refused as error:
                    assert error.status == 409

        with concurrent.futures.ThreadPoolExecutor() as pool:
            writers = [pool.submit(write) for _ in range(2)]
            try:
                yield
            finally:
                done.set()
                for writer in writers:
                    writer.result()


def is_torn(side, bucket):
    """Whether a record names a metadata file that the bucket lacks, as plain S3 requests show."""
    record = ".stonecrop/catalog/tables/db/b.json"
    if code(side.s3.head_object, Bucket=bucket, Key=record):
        return False
    key = re.search(r'tables/[^"]+\.metadata\.json', read(side.s3, bucket, record).decode())[0]
    return code(side.s3.head_object, Bucket=bucket, Key=key) == "404"


def status_of(side, bucket):
    return Bank(side, bucket).request("GET", "namespaces/db").status


def check_outlive(side, origin, buckets):
    """The copies have the right sum, and keep their balances and stay writable after the origin is deleted."""
    banks = [Bank(side, bucket) for bucket in buckets]
    before = [bank.balances() for bank in banks]
    assert {sum(balances) for balances in before} == {TOTAL} and len({first for first, _ in before}) == len(banks)
    side.run("rb", f"s3://{origin}", "--with-objects", "--yes")
    for bank, balances in zip(banks, before):
        assert bank.balances() == balances
        bank.move()
        assert sum(bank.balances()) == TOTAL


def new_vault(side, bucket):
    """Returns a function that runs a backup command on a new repository."""

    def backup(verb, *words, **options):
        return side.run("backup", verb, f"{bucket}-vault", *words, STONECROP_BACKUP_KEY_FILE=f"{bucket}.key", **options)

    backup("init")
    return backup


@copies
def test_snapshots_and_forks(side, count):
    origin = side.bucket()
    bank = Bank(side, origin).open()
    with bank.busy():
        for number in range(count):
            side.s3.create_bucket(Bucket=f"{origin}--at-s{number}")
            side.run("fork", origin, f"{origin}-{number}")
            bank.wait_for_move()
    taken = [Bank(side, f"{origin}--at-s{number}").balances() for number in range(count)]
    assert {sum(balances) for balances in taken} == {TOTAL}
    before = digest(side.run, origin)
    Bank(side, f"{origin}-{count - 1}").move()
    assert digest(side.run, origin) == before
    check_outlive(side, origin, [f"{origin}-{number}" for number in range(count)])
    for number, balances in enumerate(taken):
        side.run("fork", origin, f"{origin}-back-{number}", "--deleted", "--at", f"s{number}")
        assert Bank(side, f"{origin}-back-{number}").balances() == balances


@copies
def test_restored_backups(side, count):
    origin = side.bucket()
    bank, backup = Bank(side, origin).open(), new_vault(side, origin)
    with bank.busy():
        for _ in range(count):
            backup("run", origin)
            bank.wait_for_move()
    restored = [f"{origin}-{number}" for number in range(count)]
    for point, name in enumerate(restored, 1):
        backup("restore", origin, "--at", str(point), "--into", name)
    check_outlive(side, origin, restored)


@copies
def test_promotions_of_a_cut_round(side, gateway, count):
    origin = side.bucket()
    bank, replicas = Bank(side, origin).open(), [f"{origin}-{number}" for number in range(count)]
    with bank.busy():
        for replica in replicas:
            gateway.rule = lambda _: None
            side.run("replicate", origin, "far", "--to", replica)
            wait_until(lambda replica=replica: status_of(side, replica) == 200)
            cut_rounds(side, gateway, origin)
            side.wait(origin, "failing")
            wait_until(lambda replica=replica: is_torn(side, replica))
            side.s3.delete_bucket_replication(Bucket=origin)
            proven = Bank(side, replica).balances()
            side.run("replicate", "promote", replica, "--yes", said="return to the last verified round")
            assert Bank(side, replica).balances() == proven and not is_torn(side, replica)
            [undo] = [name for name in side.snapshots(replica) if "before-promotion" in name or "held" in name]
            assert is_torn(side, undo)
    check_outlive(side, origin, replicas)


def test_a_failing_object_outside_the_tables_holds_no_commit_back(side, gateway):
    bank = Bank(side, side.bucket()).open()
    replica = Bank(side, f"{bank.bucket}-copy")
    side.run("replicate", bank.bucket, "far", "--to", replica.bucket)
    side.wait(bank.bucket)
    [base] = side.snapshots(replica.bucket)
    gateway.rule = lambda request: refusal(400, "Cut") if "stonecrop-version" in request.path else None
    side.s3.put_object(Bucket=bank.bucket, Key="large", Body=LARGE + b"!")
    side.s3.put_object(Bucket=bank.bucket, Key="later", Body=b"1")
    for _ in range(2):
        bank.move()
        wait_until(lambda: replica.balances() == bank.balances())
    assert base in side.snapshots(replica.bucket)
    side.run("replicate", "promote", replica.bucket, "--yes", said="lacks any other objects whose replication was failing")
    assert replica.balances() == bank.balances() and read(side.s3, replica.bucket, "later") == b"1"


def test_a_promotion_under_object_lock_returns_the_tables_and_removes_no_version(side, gateway):
    side.s3.create_bucket(Bucket="audited", ObjectLockEnabledForBucket=True)
    bank, replica = Bank(side, "audited").open(), Bank(side, "audited-copy")
    side.run("replicate", "audited", "far", "--to", replica.bucket)
    side.wait("audited")
    side.run("replicate", "pause", "audited", "far")
    cut_rounds(side, gateway, "audited")
    bank.move()
    bank.create_namespace("later")
    side.run("replicate", "resume", "audited", "far")
    wait_until(lambda: is_torn(side, replica.bucket))
    before = {version["VersionId"] for version in versions(side.s3, replica.bucket)}
    side.run("replicate", "promote", replica.bucket, "--yes")
    assert before < {version["VersionId"] for version in versions(side.s3, replica.bucket)}
    assert replica.balances() == [TOTAL, 0] and replica.request("GET", "namespaces/later").status == 404
    replica.move()


def test_the_catalog_is_unavailable_until_a_restore_is_complete(side, gateway):
    origin = side.bucket()
    Bank(side, origin).open()
    backup, copy = new_vault(side, origin), f"{origin}-copy"
    cut_rounds(side, gateway, origin)
    backup("run", origin)
    backup("restore", origin, "--into", copy, code=1, AWS_ENDPOINT_URL=gateway.endpoint)
    assert is_torn(side, copy) and status_of(side, copy) == 503
    backup("restore", origin, "--into", copy)
    assert Bank(side, copy).balances() == [TOTAL, 0]


@pytest.mark.nightly
def test_a_replica_and_its_copies_show_the_last_proven_round_and_object_lock_allows_a_promotion(side, gateway):
    side.s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    bank, replica = Bank(side, "locked").open(), Bank(side, "replica")
    cut_rounds(side, gateway, "locked")
    side.run("replicate", "locked", "far", "--to", "replica")
    wait_until(lambda: is_torn(side, "replica"))
    assert status_of(side, "replica") == 503
    gateway.rule = lambda _: None
    side.wait("locked")
    assert replica.request("POST", "namespaces", {"namespace": ["other"]}).status == 400

    # New rules start a full comparison, for which the source releases its snapshots.
    side.s3.delete_bucket_replication(Bucket="locked")
    cut_rounds(side, gateway, "locked")
    bank.move()
    side.run("replicate", "locked", "far", "--to", "replica")
    wait_until(lambda: is_torn(side, "replica"))
    side.run("fork", "replica", "replica-fork")
    side.s3.create_bucket(Bucket="replica--at-now")
    backup = new_vault(side, "replica")
    backup("run", "replica")
    backup("restore", "replica", "--into", "replica-restored")
    for name in ["replica", "replica-fork", "replica--at-now", "replica-restored"]:
        assert Bank(side, name).balances() == [TOTAL, 0]

    side.run("replicate", "promote", "replica", "--yes")
    assert replica.balances() == [TOTAL, 0]


@pytest.mark.nightly
def test_a_promotion_removes_a_catalog_that_arrived_only_in_part(side, gateway):
    origin = side.bucket({"plain": b"proven"})
    side.run("replicate", origin, "far", "--to", "partial")
    side.wait(origin)
    cut_rounds(side, gateway, origin)
    Bank(side, origin).open()
    wait_until(lambda: is_torn(side, "partial"))
    side.run("replicate", "promote", "partial", "--yes", said="return to a round without tables")
    assert keys(side.s3, "partial") == ["plain"]


@pytest.mark.nightly
def test_proven_snapshots_neither_accumulate_nor_outlast_their_source(side, gateway):
    bank = Bank(side, side.bucket()).open()
    side.run("replicate", bank.bucket, "far", "--to", "follower")
    for _ in range(4):
        bank.move()
        side.wait(bank.bucket)
        assert Bank(side, "follower").balances() == bank.balances()
    held = {name for name in side.snapshots("follower") if "held" in name}
    assert len(held) == 2
    other = side.bucket()
    side.run("replicate", other, "far", "--to", "follower", "--overwrite", "--yes")
    side.wait(other)
    assert held.isdisjoint(side.snapshots("follower"))


@pytest.mark.nightly
def test_an_idle_source_repeats_a_report_that_its_replica_has_not_recorded(side, gateway):
    bank = Bank(side, side.bucket()).open()
    side.run("replicate", bank.bucket, "far", "--to", "upgraded")
    side.wait(bank.bucket)
    # A replica is in this state if it finishes its upgrade after the round.
    [held] = side.snapshots("upgraded")
    side.run("snapshot", "expire", "upgraded", held.split("--at-")[1], "7d", "--yes")
    wait_until(lambda: status_of(side, "upgraded") == 200)
    assert Bank(side, "upgraded").balances() == [TOTAL, 0]


@pytest.mark.nightly
def test_a_replica_passes_on_no_tables_before_its_first_proven_round(side, gateway):
    bank = Bank(side, side.bucket()).open()
    cut_rounds(side, gateway, bank.bucket)
    side.run("replicate", bank.bucket, "far", "--to", "middle")
    wait_until(lambda: is_torn(side, "middle"))
    side.run("replicate", "middle", "far", "--to", "end")
    side.wait("middle", "failing", saying="first replication round")
    gateway.rule = lambda _: None
    wait_until(lambda: status_of(side, "end") == 200)
    assert Bank(side, "end").balances() == [TOTAL, 0]
