"""Parses the command line."""

import argparse
import os
import pathlib
import shutil
import sys
import tempfile

from ..harness.deployment import Server
from ..harness.options import Options, Parser
from .custom import Custom
from .garage import Garage
from .minio import Minio
from .profiles import rows as profile_rows
from .results import OURS
from .rows import ROWS, SECONDS_DEFAULT
from .seaweedfs import SeaweedFs
from .stonecrop_server import Stonecrop

# By the name of the conda-forge package.
BUILT_IN = {"minio-server": Minio(), "seaweedfs": SeaweedFs(), "garage": Garage()}


def installation_advice(package: str) -> str:
    return f"`{BUILT_IN[package].program}` is not on PATH. Install it with `micromamba install -c conda-forge {package}`."


def installed_peers(kind: type) -> list[Server]:
    """Returns the installed built-in peers of this class, and reports those that are missing."""
    peers = {package: server for package, server in BUILT_IN.items() if isinstance(server, kind)}
    for package, server in peers.items():
        if not shutil.which(server.program):
            print(f"Skipping {server.name}: {installation_advice(package)}", file=sys.stderr)
    return [server for server in peers.values() if shutil.which(server.program)]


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
    known = [*ROWS, *profile_rows.ROWS]
    if unknown := [id for id in text.split(",") if id not in known]:
        raise argparse.ArgumentTypeError(f"unknown row '{unknown[0]}'; the rows are {', '.join(known)}")
    return text.split(",")


def profile_row_ids(text: str) -> list[str]:
    names = list(profile_rows.PROFILES) if text == "all" else text.split(",")
    if unknown := [name for name in names if name not in profile_rows.PROFILES]:
        raise argparse.ArgumentTypeError(f"unknown profile '{unknown[0]}'; use `all`, or any of {', '.join(profile_rows.PROFILES)}")
    return [row.id for name in names for row in profile_rows.PROFILES[name].rows]


def check_profile_options(parser: Parser, options: Options) -> None:
    if any(id in ROWS for id in options.rows):
        parser.error("rows of profiles and other rows need separate runs")
    if any(value is not None for value in (options.host, options.nodes, options.disks, options.seconds)):
        parser.error("--host, --nodes, --disks and --seconds do not apply to profiles")
    if not all(isinstance(server, Minio) for server in options.peer or []):
        parser.error("profiles support only the built-in peer minio")


def add_options(parser: Parser) -> None:
    epilog = "rows (work, clients):\n" + "\n".join(f"  {row.id:16}{row.title}, {row.clients}" for row in ROWS.values())
    for name, profile in profile_rows.PROFILES.items():
        epilog += f"\n\nrows of the profile {name}:\n" + "\n".join(f"  {row.id:16}{row.title}" for row in profile.rows)
    parser.epilog = epilog
    add = parser.add_argument
    add("--peer", action="extend", type=peer, metavar="NAME[=COMMAND]", help="compare with this peer, or `none` (default: all installed)")
    add("--other", action="append", type=other, default=[], metavar="NAME=BINARY", help="also compare with this build of Stonecrop")
    add("--rows", action="extend", type=row_ids, metavar="ID,...", help="measure only these rows")
    add("--profile", dest="rows", action="extend", type=profile_row_ids, metavar="NAME,...", help="measure these profiles, or `all`")
    add("--host", help="listen on this address of the machine instead of creating a network namespace")
    add("--nodes", type=int, help="start this many nodes of each server (1)")
    add("--disks", type=int, help="give each node this many directories (6, or 3 with several nodes)")
    add("--rounds", type=int, help="report the mean of this many rounds (2; 4 with --other; 1 for profiles)")
    add("--seconds", type=float, help=f"run timed rows this long, and scale the others to match ({SECONDS_DEFAULT})")
    add("--json", type=pathlib.Path, metavar="FILE", help="write the raw figures to this file")


def check_options(parser: Parser, options: Options) -> None:
    options.directory = options.directory or tempfile.gettempdir()
    options.has_profiles = any(id in profile_rows.ROWS for id in options.rows or [])
    if options.has_profiles:
        check_profile_options(parser, options)
    if options.rounds is None:
        options.rounds = 1 if options.has_profiles else 4 if options.other else 2
    if options.seconds is None:
        options.seconds = SECONDS_DEFAULT
    if options.nodes is None:
        options.nodes = 1
    if options.disks is None:
        options.disks = 6 if options.nodes == 1 else 3
    if min(options.nodes, options.disks, options.rounds, options.seconds) <= 0:
        parser.error("--nodes, --disks, --rounds and --seconds must be positive")
    if options.json and (options.json.is_dir() or not options.json.parent.is_dir()):
        parser.error("--json takes a file in an existing directory")
    names = [OURS, *(server.name for server in [*options.other, *(BUILT_IN.values() if options.peer is None else options.peer)])]
    if len(set(names)) < len(names):
        parser.error("each server needs a different name")
