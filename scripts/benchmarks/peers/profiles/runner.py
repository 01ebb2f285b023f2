"""Runs the selected rows. The servers take turns for each profile."""

import contextlib
import json
import os
import pathlib
import shutil
import sys

from support import measure

from ...harness import network, page_cache
from ...harness.deployment import FAILURES, Server
from ...harness.rounds import in_turns
from ..stonecrop_server import Stonecrop
from .rows import PROFILES, Profile, Row
from .table import Table
from .testbed import Testbed


def run(servers: list[Server], ids: list[str], directory: str, rounds: int, json_path: pathlib.Path | None) -> Table:
    profiles = {name: profile for name, profile in PROFILES.items() if any(row.id in ids for row in profile.rows)}
    check_prerequisites(profiles)
    network.enter_private_namespaces()
    conditions = f"{measure.machine()}.\nEmulated hardware, with files on {page_cache.file_system(directory)}. Rounds: {rounds}."
    table = Table(conditions, [server.name for server in servers], ids)
    for round in range(rounds):
        for profile in profiles.values():
            for server in in_turns(round, servers):
                if rows := [row for row in profile.rows if row.id in ids and (row.includes_peers or isinstance(server, Stonecrop))]:
                    with contextlib.ExitStack() as cleanup:
                        run_profile(Testbed(server, directory, cleanup), profile, rows, table)
                if json_path:
                    json_path.write_text(json.dumps(table.document(), indent=1) + "\n")
    return table


def check_prerequisites(profiles: dict[str, Profile]) -> None:
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    is_present = lambda name: os.path.exists(name) if os.path.isabs(name) else shutil.which(name)
    for name, profile in profiles.items():
        if missing := [needed for needed in ("ip", "mount", "setpriv", *profile.prerequisites) if not is_present(needed)]:
            sys.exit(f"The profile {name} needs {', '.join(missing)}, which this machine lacks.")


def run_profile(testbed: Testbed, profile: Profile, rows: list[Row], table: Table) -> None:
    name = testbed.server.name
    try:
        started = profile.start(testbed)
    except FAILURES as error:
        for row in rows:
            table.record_failure(row.id, name, error)
        return
    table.versions[name] = testbed.version
    for row in rows:
        try:
            table.record(row.id, name, row.measure(started))
        except FAILURES as error:
            table.record_failure(row.id, name, error)
