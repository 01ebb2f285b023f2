"""Compares the Stonecrop client with the other installed clients against one server.

The workloads are --files files of 4 KiB and one file of --large GiB. Each is uploaded, uploaded again unchanged, and
downloaded. The clients take turns in a different order each round, and each uses its own keys. CPU time covers only the
client processes, although the server shares the cores. Wall time ends when all data is on disk. `aws` and `s5cmd` use
their defaults. `rclone` uses the same concurrency as Stonecrop instead of its default of four files.
"""

import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import time

from support import measure, stonecrop
from support.measure import GIB, KIB, MIB

from .harness import stores
from .harness.markdown import print_head, print_row
from .harness.options import Options, Parser
from .harness.rounds import rotated

BUCKET = "clients"
OURS = "stonecrop"
# What each client is called with, where {source} and {target} are folders or prefixes.
CLIENTS = {
    OURS: "stonecrop sync {source} {target}",
    "s5cmd": "s5cmd --log error sync {source}{glob} {target}/",
    "rclone": "rclone --config= sync --transfers 64 --checkers 64 {source} {target}",
    "aws": "aws s3 sync --only-show-errors {source} {target}",
}
WORKS = ["upload", "again", "download"]

# By files, work and client: wall and CPU seconds of each round.
Results = dict[tuple[str, str, str], list[tuple[float, float]]]


def environment(endpoint: str, home: pathlib.Path) -> dict[str, str]:
    """What tells every client where the server is, and nothing else of this user's."""
    places = {"AWS_ENDPOINT_URL": endpoint, "S3_ENDPOINT_URL": endpoint, "AWS_REGION": stonecrop.REGION, "AWS_DEFAULT_REGION": stonecrop.REGION}
    rclone = {"TYPE": "s3", "PROVIDER": "Other", "ENV_AUTH": "true", "ENDPOINT": endpoint, "FORCE_PATH_STYLE": "true"}
    own = {f"RCLONE_CONFIG_STORE_{name}": value for name, value in rclone.items()}
    path = f"{pathlib.Path(sys.executable).parent}:{os.environ['PATH']}"
    return {"PATH": path, "HOME": str(home), "LANG": "C.UTF-8"} | measure.CREDENTIALS | places | own


def copy(client: str, source: str, target: str, variables: dict[str, str]) -> tuple[float, float]:
    """Wall and CPU seconds of one copy."""
    # The others take a folder for all that is in it.
    glob = "/*" if source.startswith("s3://") else "/"
    if client == "rclone":
        source, target = (place.replace("s3://", "store:") for place in (source, target))
    words = [word.format(source=source, target=target, glob=glob) for word in CLIENTS[client].split()]
    words[0] = str(stonecrop.binary()) if client == OURS else words[0]
    program = shutil.which(words[0], path=variables["PATH"])
    if program is None:
        raise SystemExit(f"{words[0]} is not installed")
    begun = time.monotonic()
    process = subprocess.Popen([program, *words[1:]], env=variables, stdout=subprocess.DEVNULL)
    _, status, used = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode:
        raise SystemExit(f"{' '.join(words)} ended with {process.returncode}")
    # Only our client waits until files are on the disk: for the others this does.
    os.sync()
    return time.monotonic() - begun, used.ru_utime + used.ru_stime


def content(folder: pathlib.Path) -> tuple[int, int]:
    """Number and size of the files below a folder."""
    sizes = [path.stat().st_size for path in folder.rglob("*") if path.is_file()]
    return len(sizes), sum(sizes)


def fill(folder: pathlib.Path, count: int, size: int) -> None:
    """Writes files of random bytes, a hundred to a folder."""
    for number in range(count):
        path = folder / f"{number // 100:04}" / f"{number:06}.bin"
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("wb") as file:
            for start in range(0, size, MIB):
                file.write(os.urandom(min(MIB, size - start)))


def compare(root: pathlib.Path, variables: dict[str, str], sets: dict[str, pathlib.Path], turn: int, results: Results) -> None:
    """One round: each client does all works with all files."""
    for label, source in sets.items():
        for work in WORKS:
            for client in rotated(turn, list(CLIENTS)):
                there = f"s3://{BUCKET}/{client}-{turn}-{source.name}"
                back = root / "back"
                places = (there, str(back)) if work == "download" else (str(source), there)
                back.mkdir()
                # What one client has left to write must not be in the way of the next.
                os.sync()
                results.setdefault((label, work, client), []).append(copy(client, *places, variables))
                if work == "download" and content(back) != content(source):
                    raise SystemExit(f"{client} has brought back {content(back)}, not {content(source)}")
                shutil.rmtree(back)


def print_table(results: Results) -> None:
    """Medians; a ratio above 1 speaks for our client."""
    others = [client for client in CLIENTS if client != OURS]
    columns = [column for client in others for column in (f"{client}: wall, CPU s", "ratios")]
    print_head("files", "work", f"{OURS}: wall, CPU s", *columns)
    for label, work in dict.fromkeys((label, work) for label, work, _ in results):
        found = {client: [statistics.median(column) for column in zip(*results[label, work, client])] for client in CLIENTS}
        cells = [label, work, ", ".join(f"{value:.2f}" for value in found[OURS])]
        for client in others:
            cells.append(", ".join(f"{value:.2f}" for value in found[client]))
            cells.append(", ".join(f"{theirs / max(ours, 0.01):.1f}" for ours, theirs in zip(found[OURS], found[client])))
        print_row(*cells)


def add_options(parser: Parser) -> None:
    parser.add_number("--files", 10_000, "number of small files")
    parser.add_argument("--large", type=int, default=4, help="size of the large file in GiB (%(default)s)")
    parser.add_number("--rounds", 1, "number of rounds")


def run(options: Options) -> bool:
    results: Results = {}
    with stores.scratch(options.directory) as root, stores.store(options) as store:
        (root / "home").mkdir()
        sets = {f"{options.files} of 4 KiB": root / "small", f"one of {options.large} GiB": root / "large"}
        fill(root / "small", options.files, 4 * KIB)
        fill(root / "large", 1, options.large * GIB)
        store.s3.create_bucket(Bucket=BUCKET)
        for turn in range(options.rounds):
            compare(root, environment(store.server.endpoint, root / "home"), sets, turn, results)
        store.server.stop()
    print_table(results)
    return True
