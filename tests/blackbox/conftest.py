"""Fixtures: one shared server for the client suites, fresh servers for the tests that break things.

    pytest --cluster DIR             only the client suites, on the running cluster that scripts/cluster keeps in DIR
    pytest --cluster DIR --broken    while someone breaks that cluster: clients retry as SDKs do by default
"""

import contextlib
import gc
import itertools
import os
import pathlib

import pytest

from support import browser, old_store
from support.cluster import SDK_RETRIES, AllNodes, Cluster
from support.commands import Commands
from support.mounts import CAN_MOUNT, MountedServer
from support.stonecrop import Server

_names = itertools.count(1)

# With the default threshold of 700, a fifth of Python's time went into scanning the service models of botocore.
gc.set_threshold(50_000)


def pytest_addoption(parser):
    parser.addoption("--cluster", metavar="DIR", help="run the client suites on the running cluster of scripts/cluster in DIR")
    parser.addoption("--broken", action="store_true", help="the cluster is being broken: leave out what needs the first answer")


def pytest_configure(config):
    config.addinivalue_line("markers", "basic: the README's `scripts/test` runs it; it needs no browser, broker or root")
    config.addinivalue_line("markers", "short: short.txt lists its file, so `scripts/test rest` runs it")
    config.addinivalue_line("markers", "nightly: runs only in the nightly tier")
    config.addinivalue_line("markers", "older_binary: needs STONECROP_OLDER_BINARY; the nightly tier runs it once for each older release")
    config.addinivalue_line("markers", "before_0_7: that older release must predate 0.7, whose additions the test expects to be missing")
    config.addinivalue_line("markers", "exclusive: loads the machine or measures time, so it runs alone")
    config.addinivalue_line("markers", "on_cluster: `scripts/test all` repeats it on a cluster; the nightly tier repeats all that can be")
    config.addinivalue_line("markers", "one_process: long, and the same whatever cluster the process belongs to")
    config.addinivalue_line("markers", "first_answer: looks at the first answer to a request, which a retry would hide or change")


def pytest_collection_modifyitems(config, items):
    """Marks the short tests. On a cluster, leaves the tests that use the shared server; on one that breaks, those that may retry."""
    folder = pathlib.Path(__file__).parent
    short = {folder / name for name in (folder / "short.txt").read_text().splitlines() if not name.startswith("#")}
    if missing := [str(path) for path in short if not path.is_file()]:
        raise pytest.UsageError(f"short.txt lists missing files: {', '.join(missing)}")
    for item in items:
        if item.path in short:
            item.add_marker("short")

    def chosen(item):
        if not config.getoption("cluster"):
            return True
        retries_spoil_it = config.getoption("broken") and item.get_closest_marker("first_answer")
        return "server" in item.fixturenames and not item.get_closest_marker("one_process") and not retries_spoil_it

    left_out = [item for item in items if not chosen(item)]
    items[:] = [item for item in items if chosen(item)]
    if left_out:
        config.hook.pytest_deselected(items=left_out)


class BreakingNodes(AllNodes):
    """A cluster in which any one node may be down, so that only clients that retry at other nodes can succeed."""

    def skip(self, *_, **__):
        pytest.skip("the test addresses one node, which may be down")

    endpoint = property(skip)

    def spread(self, client):
        client.generate_presigned_url = client.generate_presigned_post = self.skip
        return super().spread(client)


@pytest.fixture(scope="session")
def server(request, tmp_path_factory):
    """A six-disk 4+2 server that all client tests share, or all nodes of the cluster that was named."""
    directory = request.config.getoption("cluster")
    if directory:
        nodes = Cluster(directory).find()
        yield BreakingNodes(nodes, **SDK_RETRIES) if request.config.getoption("broken") else AllNodes(nodes)
        return
    shared = Server(tmp_path_factory.mktemp("shared"), disks=6, flags=["--domain", "s3.localhost"]).start()
    yield shared
    shared.stop()


@pytest.fixture(autouse=True)
def _another_node(request):
    """Each test asks another node of a cluster."""
    if "server" in request.fixturenames:
        request.getfixturevalue("server").turn()


# An idle cluster of the debug build takes a fifth of a core, so it does not outlive the module that needs it.
@pytest.fixture(scope="module")
def shared_cluster(tmp_path_factory):
    """Four nodes of four disks on loopback, for the tests of what is between nodes. A day of lifecycles lasts two seconds."""
    shared = Cluster(tmp_path_factory.mktemp("cluster") / "nodes", loopback=True, settings={"STONECROP_LIFECYCLE_DAY": "2"})
    try:
        shared.up(4, 4)
        yield shared
    finally:
        shared.run("down")


@pytest.fixture
def cluster(shared_cluster):
    """With all its nodes, also after a test that failed while some were down."""
    running = shared_cluster.refresh()
    if down := [node for node in shared_cluster.nodes if node not in running]:
        shared_cluster.every("restart", nodes=down)
    return shared_cluster


@pytest.fixture
def make_server(tmp_path):
    """Makes servers of its own for a test, and ends what is left of them."""
    made = []

    def make(disks=1, **options):
        made.append(Server(tmp_path / f"server{len(made)}", disks=disks, **options))
        return made[-1]

    yield make
    for server in made:
        server.kill()


@pytest.fixture
def mounted(tmp_path):
    if not CAN_MOUNT:
        pytest.skip("this machine lets nobody mount a file system of its own")
    servers = []

    def make(name, **options):
        servers.append(MountedServer(tmp_path / name, **options))
        return servers[-1]

    yield make
    for server in servers:
        server.end()


@pytest.fixture(scope="module")
def chromium():
    with browser.launch() as launched:
        yield launched


@pytest.fixture
def open_tab(chromium):
    """Opens browsers, each with cookies of its own, for the console of a server or at a URL."""
    with contextlib.ExitStack() as tabs:

        def open_one(server=None, url=None, **options):
            tab = browser.Tab(chromium, url or f"http://127.0.0.1:{server.admin_port}", **options)
            return tabs.enter_context(contextlib.closing(tab))

        yield open_one


@pytest.fixture
def s3(server):
    return server.client()


@pytest.fixture
def bucket(s3):
    """A fresh, empty bucket."""
    name = f"bucket-{os.getpid()}-{next(_names)}"
    s3.create_bucket(Bucket=name)
    return name


@pytest.fixture(scope="module")
def old(tmp_path_factory):
    """The store that a module moves away from."""
    started = old_store.start(tmp_path_factory.mktemp("old"))
    yield started
    started.kill()


@pytest.fixture(scope="module")
def new(tmp_path_factory):
    """The store that it moves into."""
    started = Server(tmp_path_factory.mktemp("new")).start()
    yield started
    started.stop()


@pytest.fixture
def old_bucket(old):
    """A fresh, empty bucket of the old store."""
    name = f"old-{next(_names)}"
    old.client().create_bucket(Bucket=name)
    return name


@pytest.fixture
def run(server, tmp_path):
    """Runs client commands against the shared server."""
    return Commands(tmp_path, server.endpoint)
