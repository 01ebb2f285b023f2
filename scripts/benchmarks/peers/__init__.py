"""Compares Stonecrop with other S3 servers on the same machine.

    scripts/bench peers
    scripts/bench peers --nodes 4 --peer minio --directory /dev/shm
    scripts/bench peers --peer none --other before=./stonecrop-old --rows put-16m,get-16m-cold
    scripts/bench peers --peer 'minio=minio server --address {host}:{port} {directories}'
    scripts/bench peers --profile all --other before=./stonecrop-old --json figures.json

The built-in peers are minio, seaweedfs and garage. They are found on PATH and run in a private network namespace.
The selected build is both the measured server and the load generator.

For each group of rows, the servers run one at a time on fresh directories, and receive all requests at their first node.
CPU time is the sum over all processes of a server. For writes, it includes the background work that follows. A cold read
follows an eviction of the data files from the page cache. A first read follows the upload without an eviction. A hot read
follows three other reads, and a second of further reads per 128 MiB. The exit status is 1 if a server failed, and does
not depend on the goal. With --other, a second table shows whether the difference between the builds exceeds the noise.

The profiles emulate hard disks, network latency and other conditions, and have their own rows and goals. They need root.
docs/internals/benchmarks.md describes them.

Any other peer is a name and a command that starts it in the foreground. No namespace is created in that case. In the
command, {host} and {port} are the listen address, {directories} are the fresh data directories, {directory} is their
parent, {node} is the node number, and {urls} lists the directories of all nodes in MinIO's syntax. Credentials are passed
in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and in the MinIO and RustFS variables. In a container, MinIO refuses a
cluster on 127.0.0.1: without the namespace, pass another address of this machine with --host.
"""

import dataclasses

from support import stonecrop

from ..harness import network
from ..harness.deployment import Layout, Server
from ..harness.options import Options
from . import arguments, report, rows
from .arguments import add_options as add_options
from .arguments import check_options as check_options
from .comparison import Comparison
from .custom import Custom
from .minio import Minio
from .profiles import runner
from .results import OURS
from .stonecrop_server import Stonecrop


def run(options: Options) -> bool:
    builds = [Stonecrop(OURS, str(stonecrop.binary())), *options.other]
    return run_profiles(options, builds) if options.has_profiles else compare(options, builds)


def run_profiles(options: Options, builds: list[Stonecrop]) -> bool:
    peers = arguments.installed_peers(Minio) if options.peer is None else options.peer
    # The goals apply to the default settings, which include the log level.
    servers = [*(dataclasses.replace(build, log_flags=()) for build in builds), *peers]
    table = runner.run(servers, options.rows, options.directory, options.rounds, options.json)
    print(table.markdown())
    return not table.has_failures


def compare(options: Options, builds: list[Stonecrop]) -> bool:
    if not options.host and not any(isinstance(peer, Custom) for peer in options.peer or []):
        network.restart_in_namespace()
    peers = arguments.installed_peers(Server) if options.peer is None else options.peer
    servers = [*builds, *peers]
    layout = Layout(options.host or "127.0.0.1", options.nodes, options.disks)
    groups = rows.select(options.rows) if options.rows else rows.GROUPS
    results = Comparison(servers, groups, layout, options.directory, options.seconds).run(options.rounds, options.json)
    print(report.render(results))
    return not any(series.failures for row in results.rows.values() for series in row.values())
