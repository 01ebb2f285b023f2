"""Measures the time, latency, CPU, memory and fsyncs of each operation on one server.

A separate process generates the load, so the CPU columns cover only the server. The fsync counts come from the server's
metrics and are omitted for other servers.
"""

from support import measure
from support.measure import KIB, MIB, memory_mib

from .harness import stores
from .harness.load import COST_COLUMNS, Stopwatch, cost_cells, load
from .harness.markdown import print_head, print_row, size_name
from .harness.options import Options, Parser

# (size, part size or None, [(concurrency, operations)])
PLAN = [
    (4 * KIB, None, [(1, 2000), (8, 8000), (64, 20_000)]),
    (1 * MIB, None, [(1, 200), (8, 600), (32, 600)]),
    (16 * MIB, None, [(1, 16), (8, 32)]),
    (64 * MIB, 8 * MIB, [(1, 4), (4, 8)]),
]
COLUMNS = ["operation", "clients", *COST_COLUMNS, "peak RSS MiB", "fsyncs/op"]


class Bench:
    def __init__(self, endpoint, pid, environment, fsyncs):
        self.endpoint, self.pid, self.environment, self.fsyncs = endpoint, pid, environment, fsyncs

    def row(self, label, operation, count, concurrency, **flags):
        """Puts one load on the server and prints what it cost."""
        watch, fsyncs = Stopwatch(self.pid), self.fsyncs()
        report = load(self.endpoint, operation, keys=self.environment, count=count, concurrency=concurrency, **flags)
        cells = cost_cells(report, count, watch.read().cpu_seconds)
        print_row(label, concurrency, *cells, f"{memory_mib(self.pid, 'VmHWM'):.0f}", f"{(self.fsyncs() - fsyncs) / count:.2f}")

    def run(self, plan):
        load(self.endpoint, "create-bucket", keys=self.environment)
        print_head(*COLUMNS)
        for size, part_size, cases in plan:
            name = size_name(size)
            for concurrency, count in cases:
                prefix = f"{size}-{concurrency}"
                if part_size:
                    self.row(f"multipart {name}", "multipart", count, concurrency, part_size=part_size, size=size, prefix=prefix)
                else:
                    self.row(f"PUT {name}", "put", count, concurrency, size=size, prefix=prefix)
                self.row(f"GET {name}", "get", count, concurrency, size=size, prefix=prefix)
                if size == 4 * KIB:
                    self.row(f"HEAD {name}", "head", count, concurrency, prefix=prefix)
                    self.row(f"LIST {min(count, 1000)} keys", "list", max(20, count // 10), concurrency, prefix=prefix)
                self.row(f"DELETE {name}", "delete", count, concurrency, prefix=prefix)


def start_bench(store: stores.Store) -> Bench:
    return Bench(store.server.endpoint, store.pid, measure.CREDENTIALS, lambda: store.metric("fsyncs_total"))


def run_degraded(store, count):
    """Reads the same objects with all disks and without as many as the profile tolerates on six disks."""
    store.load("put", MIB, count, concurrency=8, prefix="degraded")
    start_bench(store).row("GET 1 MiB, all disks", "get", count, 8, size=MIB, prefix="degraded")
    store.server.stop()
    store.server.lose_disk(0)
    store.server.lose_disk(1)
    store.start()
    start_bench(store).row("GET 1 MiB, 2 disks gone", "get", count, 8, size=MIB, prefix="degraded")


def run_beside(bench, buckets, quick, operations):
    """The same loads on buckets that differ, in turns: the difference is what that costs."""
    print_head(*COLUMNS)
    for turn in range(3):
        for size, count in ((4 * KIB, 4000), (MIB, 600)):
            count = count // 10 if quick else count
            for bucket in buckets:
                for operation in operations:
                    label = f"{operation.upper()} {size_name(size)}, {bucket}"
                    bench.row(label, operation, count, 8, bucket=bucket, size=size, prefix=f"{size}-{turn}")


def encrypt(s3, bucket):
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})


def run_encryption(s3, bench, quick):
    """What encryption costs."""
    s3.create_bucket(Bucket="plain")
    s3.create_bucket(Bucket="sse-s3")
    encrypt(s3, "sse-s3")
    run_beside(bench, ["plain", "sse-s3"], quick, ["put", "get"])


def run_guarded(s3, bench, quick):
    """What versions, a lock by default and encryption cost together, and the first two without the third."""
    s3.create_bucket(Bucket="plain")
    for bucket in ("locked", "guarded"):
        s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
        rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}
        s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule})
    encrypt(s3, "guarded")
    run_beside(bench, ["plain", "locked", "guarded"], quick, ["put"])


def add_options(parser: Parser) -> None:
    parser.add_number("--disks", 6, "number of directories")
    parser.add_flag("--quick", "run a tenth of the operations")
    parser.add_flag("--encryption", "compare encrypted bodies with plain ones instead")
    parser.add_flag("--guarded", "compare versioned, locked, encrypted buckets with plain ones instead")
    parser.add_argument("--endpoint", metavar="URL", help="measure this S3 server, with the credentials in AWS_*")
    parser.add_argument("--pid", type=int, help="the process of that server")


def check_options(parser: Parser, options: Options) -> None:
    if options.endpoint and not options.pid:
        parser.error("--endpoint needs --pid")


def run(options: Options) -> bool:
    plan = [(size, part, [(c, max(2, n // 10)) for c, n in cases]) for size, part, cases in PLAN] if options.quick else PLAN
    if options.endpoint:
        Bench(options.endpoint, options.pid, {}, lambda: 0).run(plan)
        return True
    with stores.store(options, disks=options.disks) as store:
        print(f"{options.disks} disks, start to ready {store.start_seconds:.2f} s, idle memory {store.memory_mib():.0f} MiB\n")
        if options.encryption or options.guarded:
            (run_encryption if options.encryption else run_guarded)(store.s3, start_bench(store), options.quick)
        else:
            start_bench(store).run(plan)
            if options.disks == 6:
                run_degraded(store, 40 if options.quick else 400)
        store.server.stop()
    return True
