"""Runs the real `stonecrop` binary for tests: start, stop, kill, and the damage done to its disks."""

import functools
import itertools
import json
import os
import pathlib
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
import urllib.error
import urllib.request

import boto3
import botocore.config

ROOT = pathlib.Path(__file__).resolve().parents[3]
# Those of scripts/cluster, so that the client suites run on its clusters too.
ACCESS_KEY = "root"
SECRET_KEY = "rootsecret"
REGION = "us-east-1"
START_SECONDS_MAX = 120
STOP_SECONDS_MAX = 120
# What tests wait for takes several times as long where others work beside them. Patience costs time only when something fails.
PATIENCE = 4


def binary() -> pathlib.Path:
    """The binary under test: `STONECROP_BINARY`, else the newest of the debug and release builds."""
    chosen = os.environ.get("STONECROP_BINARY")
    if chosen:
        return pathlib.Path(chosen)
    target = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
    builds = [path for path in (target / "debug/stonecrop", target / "release/stonecrop") if path.exists()]
    if not builds:
        raise RuntimeError("no stonecrop binary: run `cargo build -p stonecrop` first")
    return max(builds, key=lambda path: path.stat().st_mtime)


# Below those that the kernel gives to connections, which would take the port of a server that is down for a moment, and
# above those of clusters, also of the one that scripts/test starts.
PORTS = range(31_400, 32_700)
PORTS_OF_PROCESS = 50


@functools.cache
def own_ports():
    """Ports that no other process of tests uses, again and again, and the socket that keeps them from others."""
    for first in PORTS[::PORTS_OF_PROCESS]:
        # Only Linux has abstract socket names.
        is_linux = sys.platform == "linux"
        held = socket.socket(socket.AF_UNIX) if is_linux else socket.socket(type=socket.SOCK_DGRAM)
        try:
            held.bind(f"\0stonecrop-ports-{first}" if is_linux else ("127.0.0.1", first))
        except OSError:
            held.close()
            continue
        return itertools.cycle(range(first, first + PORTS_OF_PROCESS)), held
    raise RuntimeError("no free ports for a server")


def free_port() -> int:
    ports, _ = own_ports()
    return next(port for port in itertools.islice(ports, PORTS_OF_PROCESS) if is_free(port))


def is_free(port) -> bool:
    with socket.socket() as probe:
        # As servers do: connections that have ended hold nobody up.
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True


class Server:
    """One server process on directories below `root`. Its log and standard output are kept in files there."""

    def __init__(self, root, disks=1, flags=(), environment=None, binary=None):
        self.root = pathlib.Path(root)
        self.binary = binary
        self.root.mkdir(parents=True, exist_ok=True)
        self.disks = [self.root / f"disk{number}" for number in range(1, disks + 1)]
        self.port = free_port()
        self.admin_port = free_port()
        self.flags = list(flags)
        self.environment = {"STONECROP_ACCESS_KEY": ACCESS_KEY, "STONECROP_SECRET_KEY": SECRET_KEY}
        self.environment["XDG_STATE_HOME"] = str(self.state_home)
        if system := os.environ.get("STONECROP_TEST_SYSTEM"):
            self.environment["STONECROP_TEST_SYSTEM"] = system
        self.environment.update(environment or {})
        self.log_path = self.root / "server.log"
        self.output_path = self.root / "server.out"
        self.process = None

    @property
    def address(self):
        return "127.0.0.1", self.port

    @property
    def host(self):
        """The value of the Host header."""
        return f"127.0.0.1:{self.port}"

    @property
    def endpoint(self):
        return f"http://{self.host}"

    @property
    def state_home(self):
        """Where the server records its store. Empty directories get a new store only after this one is deleted."""
        return self.root.absolute() / "state"

    def turn(self):
        """Nothing: the tests of a single server all ask the same. See `cluster.AllNodes`."""

    def command(self):
        return [
            str(self.binary or binary()), "server",
            "--address", f"127.0.0.1:{self.port}",
            "--admin-address", f"127.0.0.1:{self.admin_port}",
            "--log-format", "json",
            *self.flags,
            *map(str, self.disks),
        ]

    def spawn(self):
        """Starts the process without waiting for it to serve."""
        environment = {key: value for key, value in os.environ.items() if not key.startswith(("STONECROP_", "STATE_DIRECTORY"))}
        environment["XDG_STATE_HOME"] = str(self.state_home)
        environment.update({key: value for key, value in self.environment.items() if value is not None})
        with open(self.log_path, "ab") as log, open(self.output_path, "ab") as output:
            self.process = subprocess.Popen(self.command(), stdin=subprocess.DEVNULL, stdout=output, stderr=log, env=environment)
        return self

    def start(self):
        return self.spawn().wait_until_ready()

    def start_without_proof(self):
        """Starts a server that waits for its missing disks, and restarts it with the option that it prints."""
        self.spawn()
        option = wait_until(lambda: re.search(r"--accept-metadata \w+", self.log()), what="the report of the missing disks")
        self.kill()
        self.flags += option[0].split()
        return self.start()

    def wait_until_ready(self):
        deadline = time.monotonic() + START_SECONDS_MAX
        while time.monotonic() < deadline:
            if self.process.poll() is not None:
                raise RuntimeError(f"server ended with {self.process.returncode}:\n{self.log()[-4000:]}")
            if self.health("ready") == 200:
                return self
            time.sleep(0.02)
        raise RuntimeError(f"server not ready after {START_SECONDS_MAX} s:\n{self.log()[-4000:]}")

    def health(self, kind):
        return health(self.endpoint, kind)

    def stop(self):
        """Graceful shutdown; the exit code must be 0."""
        if self.process is None:
            return
        self.process.send_signal(signal.SIGTERM)
        code = self.process.wait(STOP_SECONDS_MAX)
        self.process = None
        assert code == 0, f"server ended with {code}:\n{self.log()[-4000:]}"

    def kill(self):
        if self.process is not None:
            for pid in self.pids():
                wait_for_log_thread(pid)
            self.process.kill()
            self.process.wait()
            self.process = None

    def restart(self):
        self.stop()
        return self.start()

    def pids(self):
        """The processes that run and should run."""
        return [] if self.process is None or self.process.poll() is not None else [self.process.pid]

    def log(self):
        for pid in self.pids():
            wait_for_log_thread(pid)
        return self.log_path.read_text(errors="replace") if self.log_path.exists() else ""

    def output(self):
        return self.output_path.read_text()

    def metrics(self):
        """The server's counters by name; those with labels are summed."""
        with urllib.request.urlopen(f"http://127.0.0.1:{self.admin_port}/metrics", timeout=5 * PATIENCE) as answer:
            return parse_metrics(answer.read().decode())

    def repair_queue_is_empty(self):
        """A busy server acknowledges a write without its last shard. The gauges show that up to 10 seconds later."""
        status = admin(self.admin_port, "heal", "status", "--json")
        return status.returncode == 0 and json.loads(status.stdout)["queue"] == []

    def client(self, **settings):
        """A boto3 client that does not retry, so that each test sees the server's first answer."""
        keys = self.environment["STONECROP_ACCESS_KEY"], self.environment["STONECROP_SECRET_KEY"]
        return s3_client(self.endpoint, *keys, **settings)

    def spread(self, client):
        """A boto3 client as it is: this is one node. See `cluster.AllNodes`."""
        return client

    def fsck(self, *flags):
        return subprocess.run(
            [str(binary()), "fsck", *flags, *map(str, self.disks)], capture_output=True, text=True, timeout=300
        )

    def lose_disk(self, index):
        """Removes a storage directory, as a disk that is pulled out."""
        # In one step: a running server makes new files in a directory that is being emptied.
        shutil.rmtree(self.disks[index].rename(self.disks[index].with_suffix(".pulled")))

    def scrub(self):
        """Asks the running server to reread all its disks now."""
        self.process.send_signal(signal.SIGUSR1)

    def blank_disk(self, index):
        """Replaces a storage directory by an empty one, as a new disk mounted in the old one's place."""
        shutil.rmtree(self.disks[index], ignore_errors=True)
        self.disks[index].mkdir()


def health(endpoint, kind):
    """The status of a health check, None if nobody answers."""
    try:
        with urllib.request.urlopen(f"{endpoint}/minio/health/{kind}", timeout=5) as answer:
            return answer.status
    except urllib.error.HTTPError as error:
        return error.code
    except OSError:
        return None


def s3_client(endpoint, access_key, secret_key, **settings):
    """A boto3 client that does not retry unless `settings` say so."""
    settings.setdefault("retries", {"total_max_attempts": 1})
    settings.setdefault("s3", {"addressing_style": "path"})
    # boto3 also applies `connect_timeout` to each write of a body.
    settings = {"connect_timeout": 60, "read_timeout": 60} | settings
    return boto3.client(
        "s3",
        endpoint_url=endpoint,
        region_name=REGION,
        aws_access_key_id=access_key,
        aws_secret_access_key=secret_key,
        config=botocore.config.Config(**settings),
    )


def parse_metrics(text):
    """Values by metric name; those with labels are summed."""
    values = {}
    for line in text.splitlines():
        match = re.match(r"^([a-z_0-9]+)(?:\{[^}]*\})? ([0-9.e+-]+)$", line)
        if match:
            values[match[1]] = values.get(match[1], 0) + float(match[2])
    return values


def wait_until(condition, seconds=60, what="the condition"):
    """Polls `condition` until it returns something true, which is returned. So many seconds are plenty on a calm machine."""
    seconds *= PATIENCE
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        result = condition()
        if result:
            return result
        time.sleep(0.1)
    raise AssertionError(f"{what} did not come true within {seconds} s")


def wait_for_log_thread(pid):
    """Waits until the server has written the lines that it has queued. Its thread `log` sleeps only when it has none."""
    deadline = time.monotonic() + 2 * PATIENCE
    try:
        # The thread is among the first, and /proc lists threads in the order of their start.
        stats = (pathlib.Path(f"/proc/{pid}/task/{thread}/stat") for thread in os.listdir(f"/proc/{pid}/task")[:8])
        stat = next((path for path in stats if "(log)" in path.read_text()), None)
        # The thread also sleeps for a moment when it waits for the queue's lock.
        idle_count = 0
        while stat and idle_count < 2 and time.monotonic() < deadline:
            idle_count = 0 if stat.read_text().split(") ")[1][0] in "RD" else idle_count + 1
            time.sleep(0.001)
    except OSError:
        pass  # The process has ended.


def body(size, seed=0):
    """`size` bytes that differ for each seed and do not compress."""
    return random.Random(f"{seed}/{size}").randbytes(size)


def flip_extent_bytes(disk, count, seed=0):
    """Flips one bit in each of `count` random bytes of a disk's extents, all within the written (non-zero) part."""
    generator = random.Random(seed)
    extents = sorted(path for path in (pathlib.Path(disk) / "extents").rglob("*") if path.is_file())
    written = []
    for path in extents:
        content = path.read_bytes()
        written.append((path, len(content.rstrip(b"\0"))))
    written = [(path, size) for path, size in written if size > 4096]
    assert written, f"no extents in {disk}"
    flipped = 0
    while flipped < count:
        path, size = generator.choice(written)
        offset = generator.randrange(size)
        with open(path, "r+b") as file:
            file.seek(offset)
            byte = file.read(1)[0]
            file.seek(offset)
            file.write(bytes([byte ^ (1 << generator.randrange(8))]))
        flipped += 1
    return flipped


def admin(port, *words):
    """Runs `stonecrop admin` with these words against an admin address on this machine."""
    own = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, "STONECROP_ADMIN_URL": f"http://127.0.0.1:{port}"}
    return subprocess.run([str(binary()), "admin", *words], env=os.environ | own, capture_output=True, timeout=60)
