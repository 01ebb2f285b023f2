"""Compares a cluster of 4 nodes with 4 disks each against one node with 16 disks, both 8+4. Needs root.

The parts measure CPU time per operation (`costs`), degraded read latency (`reads`), and a disk rebuild (`repair`).

Each node runs in its own network namespace, so that the traffic between nodes can be counted. A separate process
generates the load. `costs` writes through the first node and reads through the second. CPU time is the sum over all nodes.
"""

import concurrent.futures
import subprocess
import time

from support.measure import GIB, KIB, MIB, cpu_seconds

from .harness import stores
from .harness.load import COST_COLUMNS, cost_cells, load
from .harness.markdown import print_head, print_row, size_name
from .harness.options import Options, Parser

# (size, [(clients, operations)])
PLAN = [(4 * KIB, [(4, 4000), (64, 20_000)]), (1 * MIB, [(4, 400), (32, 800)]), (16 * MIB, [(4, 32), (8, 48)])]
COLUMNS = ["operation", "clients", *COST_COLUMNS, "between nodes, GiB/GiB", "fsyncs/op"]
READS = [(4 * KIB, 16, 10_000), (64 * KIB, 16, 4000)]
REPAIR_OBJECTS = 1500


def put_load(cluster, node, operation, count, clients, size):
    return load(cluster.endpoints[node], operation, count=count, concurrency=clients, size=size, prefix=size)


class Meter:
    """What the nodes of a cluster have used so far."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.pids = cluster.refresh()

    def read(self):
        cpu = sum(map(cpu_seconds, self.pids.values()))
        fsyncs = sum(self.cluster.metrics(node)["stonecrop_fsyncs_total"] for node in self.pids)
        return cpu, fsyncs, sum(map(self.received, self.pids))

    def received(self, node):
        """Bytes that came in over a node's network, from clients too."""
        text = subprocess.run(["ip", "netns", "exec", f"stonecrop{node}", "cat", "/proc/net/dev"], capture_output=True, text=True, check=True)
        [line] = [line for line in text.stdout.splitlines() if line.strip().startswith("eth0:")]
        return int(line.split(":", 1)[1].split()[0])


def costs(cluster, plan):
    meter = Meter(cluster)
    before = meter.read()
    time.sleep(10)
    after = meter.read()
    print(f"idle: {(after[0] - before[0]) * 100:.0f} ms of CPU a second, {(after[2] - before[2]) / 10 / KIB:.0f} KiB a second between nodes\n")
    print_head(*COLUMNS)
    for size, cases in plan:
        for clients, count in cases:
            for operation, node in (("put", cluster.nodes[0]), ("get", cluster.nodes[1 % len(cluster.nodes)])):
                before = meter.read()
                report = put_load(cluster, node, operation, count, clients, size)
                cpu, fsyncs, received = (new - old for new, old in zip(meter.read(), before))
                between = received - (report["bytes"] if operation == "put" else 0)
                cells = [*cost_cells(report, count, cpu), f"{between / report['bytes']:.2f}", f"{fsyncs / count:.2f}"]
                print_row(f"{operation.upper()} {size_name(size)}", clients, *cells)
            put_load(cluster, cluster.nodes[0], "delete", count, clients, size)


def reads(cluster, plan):
    """Latencies of small reads through two nodes at once: healthy, with a node frozen, dead, and with four disks gone."""
    for size, clients, count in plan:
        put_load(cluster, 1, "put", count, clients, size)
    print()
    print_head("GET", "state", "ops/s", "p50 ms", "p99 ms")

    def rows(state):
        for size, clients, count in plan:
            with concurrent.futures.ThreadPoolExecutor(2) as pool:
                reports = list(pool.map(lambda node: put_load(cluster, node, "get", count, clients // 2, size), (1, 2)))  # noqa: B023
            seconds = max(report["seconds"] for report in reports)
            worst = [max(report[name] for report in reports) for name in ("p50_milliseconds", "p99_milliseconds")]
            print_row(size_name(size), state, f"{2 * count / seconds:.0f}", f"{worst[0]:.2f}", f"{worst[1]:.2f}")

    rows("healthy")
    rows("healthy, again")
    cluster.run("freeze", 4)
    rows("one node frozen")
    cluster.run("kill", 4)
    rows("one node dead")
    cluster.run("restart", 4)
    cluster.wait_until_whole()
    rows("healthy again")
    for node in cluster.nodes:
        disk = cluster.directory / f"node{node}/disk2"
        disk.rename(disk.with_name("away"))
    rows("four disks just gone")
    time.sleep(10)
    rows("four disks gone")


def repair(cluster, count):
    """How long an emptied disk takes to be filled, and what that costs."""
    put_load(cluster, 1, "put", count, 8, MIB)
    cluster.wait_until_whole()
    meter = Meter(cluster)
    before = meter.read()
    started = time.monotonic()
    cluster.run("wipe-disk", 4, 1)
    # Asked seldom, and only the node whose disk it is: what is asked costs CPU too.
    while cluster.metrics(4).get("stonecrop_slots_waiting_for_shards", 0) == 0:
        time.sleep(0.5)
    noticed = time.monotonic() - started
    while cluster.metrics(4).get("stonecrop_slots_waiting_for_shards", 0) != 0:
        time.sleep(0.5)
    seconds = time.monotonic() - started
    cpu, _, received = (new - old for new, old in zip(meter.read(), before))
    filled = count * MIB / 8 * 12 / 16
    print(
        f"\nAn emptied disk: noticed after {noticed:.1f} s, its {filled / MIB:.0f} MiB of shards there again after {seconds:.1f} s; "
        f"{cpu:.1f} CPU-s ({cpu / (filled / GIB):.1f} a GiB), {received / MIB:.0f} MiB between nodes"
    )


def add_options(parser: Parser) -> None:
    parser.add_argument("part", choices=["costs", "reads", "repair", "all"], nargs="?", default="all")
    parser.add_flag("--quick", "run a tenth of the operations")


def run(options: Options) -> bool:
    share = 10 if options.quick else 1
    plan = [(size, [(clients, max(4 * clients, count // share)) for clients, count in cases]) for size, cases in PLAN]
    for nodes, disks in [(1, 16), (4, 4)] if options.part in ("costs", "all") else [(4, 4)]:
        with stores.isolated_cluster(options, nodes, disks, "8+4") as cluster:
            load(cluster.endpoints[1], "create-bucket")
            if options.part in ("costs", "all"):
                print(f"\n{nodes} x {disks} disks; ", end="")
                costs(cluster, plan)
            if nodes == 4 and options.part in ("repair", "all"):
                repair(cluster, REPAIR_OBJECTS // share)
            if nodes == 4 and options.part in ("reads", "all"):
                reads(cluster, [(size, clients, count // share) for size, clients, count in READS])
    return True
