"""Parses the command line."""

import argparse
import os
import pathlib
import shutil
import sys
import tempfile

from .custom import Custom
from .deployment import Server
from .garage import Garage
from .minio import Minio
from .results import OURS
from .rows import ROWS, SECONDS_DEFAULT
from .seaweedfs import SeaweedFs
from .stonecrop_server import Stonecrop

# By the name of the conda-forge package.
BUILT_IN = {"minio-server": Minio(), "seaweedfs": SeaweedFs(), "garage": Garage()}


def installation_advice(package: str) -> str:
    return f"`{BUILT_IN[package].program}` is not on PATH. Install it with `micromamba install -c conda-forge {package}`."


def installed_peers() -> list[Server]:
    """Returns the installed built-in peers, and reports the others."""
    for package, server in BUILT_IN.items():
        if not shutil.which(server.program):
            print(f"Skipping {server.name}: {installation_advice(package)}", file=sys.stderr)
    return [server for server in BUILT_IN.values() if shutil.which(server.program)]


def peer(text: str) -> list[Server]:
    if text == "none":
        return []
    for package, server in BUILT_IN.items():
        if server.name == text:
            if not shutil.which(server.program):
                raise argparse.ArgumentTypeError(installation_advice(package))
            return [server]
    name, _, command = text.partition("=")
    if not name or "{port}" not in command:
        raise argparse.ArgumentTypeError("takes minio, seaweedfs, garage, none, or NAME=COMMAND with {port} in the command")
    return [Custom(name, command)]


def other(text: str) -> Server:
    name, _, binary = text.partition("=")
    if not name or not (path := shutil.which(binary)):
        raise argparse.ArgumentTypeError("takes NAME=BINARY, where BINARY is an executable file")
    return Stonecrop(name, os.path.abspath(path))


def row_ids(text: str) -> list[str]:
    if unknown := [id for id in text.split(",") if id not in ROWS]:
        raise argparse.ArgumentTypeError(f"unknown row '{unknown[0]}'; the rows are {', '.join(ROWS)}")
    return text.split(",")


def parse(description: str) -> argparse.Namespace:
    epilog = "rows (work, clients):\n" + "\n".join(f"  {row.id:16}{row.title}, {row.clients}" for row in ROWS.values())
    parser = argparse.ArgumentParser(description=description, epilog=epilog, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--peer", action="extend", type=peer, metavar="NAME[=COMMAND]", help="compare with this peer, or `none` (default: all installed)")
    add("--other", action="append", type=other, default=[], metavar="NAME=BINARY", help="also compare with this build of Stonecrop")
    add("--rows", action="extend", type=row_ids, metavar="ID,...", help="measure only these rows")
    add("--host", help="listen on this address of the machine instead of creating a network namespace")
    add("--nodes", type=int, default=1, help="start this many nodes of each server (%(default)s)")
    add("--disks", type=int, help="give each node this many directories (6, or 3 with several nodes)")
    add("--rounds", type=int, default=2, help="report the mean of this many rounds (%(default)s)")
    add("--seconds", type=float, default=SECONDS_DEFAULT, help="run timed rows this long, and scale the others to match (%(default)s)")
    add("--directory", default=tempfile.gettempdir(), help="create the data directories in this directory (%(default)s)")
    add("--json", type=pathlib.Path, metavar="FILE", help="write the raw figures to this file")
    options = parser.parse_args()
    if options.disks is None:
        options.disks = 6 if options.nodes == 1 else 3
    if min(options.nodes, options.disks, options.rounds, options.seconds) <= 0:
        parser.error("--nodes, --disks, --rounds and --seconds must be positive")
    if not os.path.isdir(options.directory):
        parser.error(f"{options.directory} is not a directory")
    names = [OURS, *(server.name for server in [*options.other, *(BUILT_IN.values() if options.peer is None else options.peer)])]
    if len(set(names)) < len(names):
        parser.error("each server needs a different name")
    return options
