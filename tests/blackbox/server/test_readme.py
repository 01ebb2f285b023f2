"""Runs the `sh` code blocks of the README, the two tours and one procedure of the manual, in the printed order.

Only these parts differ from the text:

* The binary under test replaces the build, and `scripts/test` is only checked to be executable.
* Each address maps to a free port on loopback, because tests run concurrently. Equal addresses stay equal, so they still collide.
* Each machine of the manual's example has a temporary directory as `/mnt`.
* DuckDB finds its extensions installed, and cannot download any.
"""

import collections
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import textwrap
import tomllib
import urllib.request

import pytest

from support.stonecrop import ROOT, STOP_SECONDS_MAX, binary, body, free_port, health, s3_client, wait_until
from support.warehouse import duckdb_extensions

ADDRESS = re.compile(r"\b(127\.0\.0\.1|10\.0\.0\.\d):(\d+)\b")
LAPTOP = "127.0.0.1"
INSTALL = "cargo install --locked --path crates/server"


def sections(page):
    """Returns the `sh` blocks of a page by heading, for the headings that have any."""
    found, heading = {}, None
    for match in re.finditer(r"(?ms)^#+ ([^\n]*)|^ *```(\w*)\n(.*?)^ *```$", (ROOT / page).read_text()):
        heading = match[1] or heading
        if match[2] == "sh":
            found.setdefault(heading, []).append(textwrap.dedent(match[3]))
    return found


class Machine:
    """A user's machine without any configuration: a home directory, the programs on the path, and open terminals."""

    def __init__(self, home, host, ports):
        self.home, self.host, self.ports, self.terminals = home, host, ports, []
        (home / "bin").mkdir(parents=True)
        (home / "bin/stonecrop").symlink_to(binary().resolve())
        self.environment = {
            "HOME": str(home),
            "PATH": f"{home}/bin:{pathlib.Path(sys.executable).parent}:{os.environ['PATH']}",
            "AWS_EC2_METADATA_DISABLED": "true",
            # These variables map the default addresses.
            "STONECROP_ADDRESS": self.address(9000),
            "STONECROP_ADMIN_ADDRESS": self.address(9001),
            "AWS_ENDPOINT_URL": self.url(9000),
            "STONECROP_ADMIN_URL": self.url(9001),
        }

    def address(self, port, host=LAPTOP):
        return f"127.0.0.1:{self.ports[self.host if host == LAPTOP else host, port]}"

    def url(self, port):
        return f"http://{self.address(port)}"

    def translate(self, block):
        unmapped = re.search(r"://\S*|:[\d$]\S*", re.sub(rf"s3://|(http://)?{ADDRESS.pattern}", "", block))
        assert not unmapped, f"write addresses as 127.0.0.1:PORT, not as {unmapped[0]}"
        if self.host == LAPTOP:
            assert not re.search(r"/mnt|\bsudo\b|\b10\.0\.0\.", block), f"an ordinary user cannot run this on one machine:\n{block}"
        block = re.sub(r"(?<!\S)/mnt/", f"{self.home}/mnt/", block)
        return ADDRESS.sub(lambda match: self.address(int(match[2]), match[1]), block)

    def terminal(self):
        self.terminals.append(Terminal(self, self.home / f"terminal{len(self.terminals)}"))
        return self.terminals[-1]

    def serve(self, command):
        """Runs a server in the foreground of a new terminal, and waits until it is ready."""
        terminal = self.terminal()
        terminal.send(f"exec {command}")
        terminal.wait_for(lambda: health(self.url(9000), "ready") == 200 and self.url(9000) in terminal.output(), command)
        return terminal

    def overview(self, port, keys):
        signer = {"AWS_ACCESS_KEY_ID": keys[0], "AWS_SECRET_ACCESS_KEY": keys[1]}
        command = [binary(), "admin", "--endpoint", self.url(port), "info", "--json"]
        return json.loads(subprocess.check_output(command, env=self.environment | signer, timeout=60))


class Terminal:
    """A bash session that ends at the first failed command. It kills its background jobs when it ends."""

    def __init__(self, machine, directory):
        self.machine, self.directory, self.count = machine, directory, 0
        directory.mkdir()
        with open(directory / "output", "ab") as output:
            self.process = subprocess.Popen(
                ["bash", "-euo", "pipefail"], cwd=machine.home, env=machine.environment, text=True, bufsize=1,
                stdin=subprocess.PIPE, stdout=output, stderr=output,
            )
        self.process.stdin.write("""trap 'for job in $(jobs -p); do kill -KILL "$job" || true; done' EXIT\n""")

    def send(self, block):
        """Starts a block, and returns the path of a file that exists once the block has finished."""
        self.count += 1
        script, finished = self.directory / f"{self.count}.sh", self.directory / f"{self.count}.finished"
        script.write_text(self.machine.translate(block))
        self.process.stdin.write(f"source '{script}' < /dev/null; : > '{finished}'\n")
        return finished

    def run(self, block):
        """Runs a block, and returns its output."""
        start = len(self.output())
        self.wait_for(self.send(block).exists, block)
        return self.output()[start:]

    def wait_for(self, condition, block):
        wait_until(lambda: self.process.poll() is not None or condition(), what=block)
        if self.process.poll() is not None:
            logs = "".join(f"\n{log.name}:\n{log.read_text()[-1000:]}" for log in self.machine.home.glob("*/*.log"))
            pytest.fail(f"exit code {self.process.returncode}:\n{block}\n{self.output()[-3000:]}{logs}")

    def output(self):
        return (self.directory / "output").read_text(errors="replace")

    def close(self):
        self.process.terminate()
        self.process.communicate(timeout=STOP_SECONDS_MAX)


@pytest.fixture
def make_machine(tmp_path):
    ports, machines = collections.defaultdict(free_port), []

    def make(host=LAPTOP):
        machines.append(Machine(tmp_path / host, host, ports))
        return machines[-1]

    yield make
    for machine in machines:
        for terminal in machine.terminals:
            if terminal.process.returncode is None:
                terminal.close()


def printed_keys(terminal):
    """Returns the root credentials that a first start has printed."""
    return [re.search(rf"export AWS_{name}=(\S+)", terminal.output())[1] for name in ("ACCESS_KEY_ID", "SECRET_ACCESS_KEY")]


def contents(s3, bucket):
    keys = [entry["Key"] for entry in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]
    return {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read() for key in keys}


def shape(overview):
    return overview["profile"], len(overview["nodes"]), len(overview["disks"])


def assert_console_link_works(machine, page):
    [link] = re.findall(r"<(http://[^>]+)>", (ROOT / page).read_text())
    request = urllib.request.Request(machine.translate(link), headers={"Accept": "text/html"})
    with urllib.request.urlopen(request, timeout=60) as response:
        assert 'type="password"' in response.read().decode()


@pytest.mark.basic
def test_the_readme_works_as_printed(make_machine):
    start, test, *steps = [block for blocks in sections("README.md").values() for block in blocks]
    install, server = start.splitlines()
    assert install == INSTALL
    assert tomllib.loads((ROOT / install.split()[-1] / "Cargo.toml").read_text())["package"]["name"] == "stonecrop"
    assert test == "scripts/test\n" and os.access(ROOT / "scripts/test", os.X_OK)
    assert {install, server, "scripts/test"} <= set((ROOT / "README.md").read_text().splitlines()[:25])

    laptop = make_machine()
    readme = pathlib.Path(shutil.copy(ROOT / "README.md", laptop.home)).read_bytes()
    keys = printed_keys(laptop.serve(server))
    second = laptop.terminal()
    for block in steps:
        second.run(block)

    s3 = s3_client(laptop.url(9000), *keys)
    assert contents(s3, "documents") == contents(s3, "documents--at-monday") == {"README.md": readme}
    assert laptop.overview(9001, keys)["verdict"]["state"] == "at-risk"
    assert_console_link_works(laptop, "README.md")


@pytest.mark.basic
def test_the_quick_start_works_as_printed(make_machine):
    laptop = make_machine()
    terminal = laptop.terminal()
    remaining = sections("docs/start/quick-start.md")

    def follow(heading):
        assert heading == next(iter(remaining)), "the test follows the order of the page"
        return "".join(terminal.run(block) for block in remaining.pop(heading))

    def stored(port, bucket="photos"):
        return contents(s3_client(laptop.url(port), *keys), bucket)

    follow("Set the credentials")
    keys = terminal.run('echo "$STONECROP_ACCESS_KEY" "$STONECROP_SECRET_KEY"').split()
    tour = laptop.home / "stonecrop-tour"

    assert follow("Start a node").startswith("AT RISK")

    assert keys[1] in follow("Store an object")
    photos = {"holiday.jpg": (tour / "holiday.jpg").read_bytes()}
    assert stored(9000) == photos
    assert_console_link_works(laptop, "docs/start/quick-start.md")

    follow("Take a snapshot")
    assert (stored(9000), stored(9000, "photos--at-before-deploy")) == ({}, photos)

    follow("Restore the snapshot")
    assert stored(9000) == photos

    assert follow("Use several disks").startswith("AT RISK")
    assert shape(laptop.overview(9101, keys)) == ("4+2", 1, 6)

    assert "HEALTHY" in follow("Start a cluster")
    for port in (9211, 9221, 9231):
        assert shape(laptop.overview(port, keys)) == ("2+2", 3, 6)
        wait_until(lambda: laptop.overview(port, keys)["verdict"]["state"] == "healthy", what="a healthy cluster")

    follow("Replicate the bucket")
    assert stored(9210) == stored(9220) == stored(9230) == photos
    assert '"state":"proven"' in terminal.run("stonecrop replicate status photos --wait 2m --json")

    follow("Back up and restore")
    assert stored(9100) == photos
    assert '"photo-app"' in terminal.run("stonecrop admin --endpoint http://127.0.0.1:9101 user list --json")

    assert len(terminal.run("jobs -pr").split()) == 5, "every server is still running"
    follow("Clean up")
    assert not remaining and not tour.exists()
    assert terminal.run("jobs -pr") == ""


@pytest.mark.basic
def test_the_tour_of_tables_works_as_printed(make_machine):
    import duckdb

    laptop, page = make_machine(), "docs/start/tables.md"
    extensions = laptop.home / f".duckdb/extensions/v{duckdb.__version__}" / duckdb.execute("PRAGMA platform").fetchone()[0]
    extensions.mkdir(parents=True)
    for file in duckdb_extensions():
        (extensions / file.name).symlink_to(file)
    (laptop.home / ".duckdbrc").write_text("SET autoinstall_known_extensions = false; SET allow_community_extensions = false;\n")
    # An unused port replaces Amazon as the default, so the tour works only with the endpoint that the catalog sends.
    laptop.environment |= {"DUCKDB_S3_ENDPOINT": laptop.address(9999), "AWS_REGION": "us-east-1"}

    terminal = laptop.terminal()
    printed = {heading: terminal.run(block) for heading, [block] in sections(page).items()}
    expected = re.findall(r"(?s)```text\n(.*?)```", (ROOT / page).read_text())
    for heading, text in zip(["Create a table", "Change a fork", "Check the origin"], expected, strict=True):
        assert printed[heading].endswith(text)
    assert all(text in printed["Inspect the warehouse"] for text in ("shop.prices", ".stonecrop/catalog/", ".parquet"))
    assert terminal.run("jobs -pr") == "" and not (laptop.home / "stonecrop-tables").exists()


@pytest.mark.nightly
def test_a_single_node_becomes_a_cluster_as_printed(make_machine):
    [start] = sections("docs/operate/single-node.md")["Start"]
    restart, join, status = sections("docs/operate/cluster.md")["From a single node to a cluster"]
    first, *others = [make_machine(f"10.0.0.{number}") for number in (1, 2, 3)]

    # The example's node has only four of the six disks.
    single = first.serve(start.replace(" /mnt/disk5 /mnt/disk6", ""))
    keys = printed_keys(single)
    objects = {f"object-{size}": body(size) for size in (100, 100_000, 3_000_000)}
    s3 = s3_client(first.url(9000), *keys)
    s3.create_bucket(Bucket="kept")
    for key, content in objects.items():
        s3.put_object(Bucket="kept", Key=key, Body=content)
    single.close()

    restarted = first.serve(restart)
    token = re.search(r"--token (\S+)", restarted.output())[1]
    for machine in others:
        machine.serve(join.replace("stonecrop1.…", token).replace("10.0.0.2", machine.host))
    first.terminal().run(status)

    def is_complete():
        overview = first.overview(9001, keys)
        tolerates_a_node = overview["verdict"]["state"] == "healthy" and overview["verdict"]["reads"]["nodes"] == 1
        return tolerates_a_node and overview["slots_moving"] == 0 and all(node["votes"] for node in overview["nodes"])

    wait_until(is_complete, what="a rebalanced cluster with three voters")
    assert shape(first.overview(9001, keys)) == ("2+2", 3, 12)

    restarted.close()
    for machine in others:
        assert contents(s3_client(machine.url(9000), *keys, retries={"total_max_attempts": 10}), "kept") == objects
