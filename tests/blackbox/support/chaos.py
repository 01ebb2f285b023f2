"""Runs one scenario against a cluster under load, and judges it by what its clients saw."""

import collections
import contextlib
import dataclasses
import shutil
import subprocess
import sys
import time

from support import history
from support.cluster import SDK_RETRIES, Cluster
from support.load import Load
from support.probe import Probe
from support.scenarios import FEW_CLIENTS, KEEP_LEADER, MAY_STOP, NEED_NAMESPACES, NONE_MAY_FAIL, SCENARIOS, Chaos
from support.stonecrop import wait_until

NODES, DISKS = 4, 4
ROLES = ["metadata"] * 3 + ["storage"] * 6
GAP_SECONDS_MAX = 10
# Of a request through another node than the one whose trouble goes unnoticed: far more than a hedge, for a machine with
# more to do, and far less than calls between nodes may take.
UNNOTICED_SECONDS_MAX = 4
# Clients that repeat a request until a cluster has had the time to start again.
PERSISTENT = {"roams": True, "retries": {"mode": "legacy", "max_attempts": 10}}


@dataclasses.dataclass
class Outcome:
    """What came of a run: one line of figures, and what was wrong."""

    summary: str
    violations: list


def obstacle(name):
    """Why a scenario cannot run on this machine, None if it can."""
    if name not in NEED_NAMESPACES:
        return None
    if not all(map(shutil.which, ("ip", "iptables"))):
        return "cutting the network needs ip and iptables"
    if "stonecrop" in subprocess.run(["ip", "netns", "list"], capture_output=True, text=True).stdout:
        return "another cluster uses the network namespaces"
    made = subprocess.run(["ip", "netns", "add", "stonecrop-probe"], capture_output=True, text=True)
    if made.returncode != 0:
        return f"no network namespaces here: {made.stderr.strip()}"
    probe = subprocess.run(["ip", "netns", "exec", "stonecrop-probe", "iptables", "-L", "-n"], capture_output=True, text=True)
    subprocess.run(["ip", "netns", "delete", "stonecrop-probe"], check=True)
    return f"no iptables here: {probe.stderr.strip()}" if probe.returncode != 0 else None


@contextlib.contextmanager
def busy_machine(count):
    """So many processes compute meanwhile."""
    processes = [subprocess.Popen([sys.executable, "-c", "while True: pass"]) for _ in range(count)]
    try:
        yield
    finally:
        for process in processes:
            process.kill()
            process.wait()


def run(name, seconds, directory, loopback=False, repeats=False, roles=("all",) * NODES):
    """Starts a cluster, and breaks it as the scenario says with phases of `seconds`."""
    cluster = Cluster(directory, loopback, settings={"STONECROP_CLUSTER_ROLES": " ".join(roles)})
    if name in NEED_NAMESPACES:
        # It would put the nodes on loopback, where nothing can be cut.
        cluster.environment.pop("STONECROP_CLUSTER_PORT", None)
    cluster.up(len(roles), DISKS)
    wait_until(lambda: len(cluster.voters()) == 3, 60, "three voters")
    endpoints = [cluster.endpoints[node] for node in cluster.metadata_nodes]
    with Probe(cluster.directory.with_name(f"{cluster.directory.name}-probe.log"), endpoints, "100ms", "2s") as probe:
        try:
            # A scenario may remove a node for good, so the probe must have checked each one by then.
            probe.advance(2)
            wait_until(lambda: all(probe.values("requests_total", "PutObject", "ok")), what="a write of the probe through each node")
        except AssertionError:
            cluster.run("down")
            raise
        outcome = play(name, SCENARIOS[name], Chaos(cluster, seconds), lambda _: probe_findings(probe), repeats)
    for summary in probe.events("summary"):
        failures = sum(node["failures"] for node in summary["nodes"])
        outcome.summary += f"; probe {summary['result']}: {summary['rounds']} rounds, {failures} failed requests"
    return outcome


def probe_findings(probe):
    """Lets the probe check the healed cluster, stops it, and returns its violations and what it could not check."""
    try:
        probe.advance(1)
        found = [f"not checked: {what}" for what in probe.stop()["unchecked"]]
    except AssertionError as error:
        found = [str(error)]
    found += [f"{event['kind']}: {event['history'][-1]}" for event in probe.events("violation")]
    return [f"probe: {finding} (see {probe.log})" for finding in found]


def play(name, scenario, chaos, examine=lambda _: [], repeats=False):
    """Plays a scenario to a cluster under load, heals it, reads everything, and has `examine` say what else is wrong with it.

    With `repeats` clients try node after node, and no request may fail.
    The cluster is left as it is when anything was wrong, with the history beside its directory.
    """
    cluster = chaos.cluster
    clients = 4 if name in FEW_CLIENTS else 8
    first_term, _ = cluster.office()
    retries = PERSISTENT if repeats else SDK_RETRIES if name in NONE_MAY_FAIL else {}
    load = chaos.load = Load(cluster, clients, **retries).start()
    violations = []
    chaos.phase("calm")
    try:
        scenario(chaos)
    except (AssertionError, RuntimeError) as error:
        violations.append(f"the scenario did not go through: {error}")
    chaos.phase("healed")
    load.stop()
    under_load = list(load.operations)
    healed = time.monotonic()
    try:
        cluster.wait_until_whole()
    except AssertionError as error:
        violations.append(str(error))
    whole_seconds = time.monotonic() - healed
    keys, unread = load.read_everything()
    violations += unread + history.check(list(load.operations)) + forbidden(name, under_load, bool(retries))
    # `examine` may stop the nodes.
    elections = cluster.office()[0] - first_term
    violations += noticed(None if repeats else chaos.unnoticed, under_load) + examine(cluster)
    if elections and name in KEEP_LEADER:
        violations.append(f"{elections} elections without a cause")
    summary = describe(name, under_load, keys, whole_seconds, elections, violations)
    if violations:
        kept = cluster.directory.with_suffix(".history")
        kept.write_text("".join(f"{operation}\n" for operation in load.operations))
        violations.append(f"history in {kept}, logs in {cluster.directory}/node*/log; end it with scripts/cluster down")
    else:
        cluster.run("down")
    return Outcome(summary, violations)


def forbidden(name, operations, were_repeated):
    """What no client may see in a scenario, whatever its history says."""
    # A client error that no client caused, such as a bucket not found; a node whose clock jumps tells clients so.
    refused = [operation for operation in operations if operation.outcome == history.FAILED and operation.note[:1] == "4"]
    allowed = "403 RequestTimeTooSkewed" if name == "clock-jumps" else "never"
    found = [f"refused: {operation}" for operation in refused if not operation.note.startswith(allowed)]
    if were_repeated:
        # A retried conditional write may be refused because of its own first attempt, or of what became of that: answered,
        # and not failed.
        failed = [operation for operation in operations if operation.outcome in (history.FAILED, history.UNKNOWN)]
        answered = ("412", "404", allowed)
        found += [f"failed in spite of retries: {operation}" for operation in failed if not operation.note.startswith(answered)]
    gap = history.longest_gap(operations, history.WRITES)
    if name not in MAY_STOP and GAP_SECONDS_MAX < gap:
        found.append(f"no write was acknowledged for {gap:.1f} s")
    return found


def noticed(node, operations):
    """Requests through other nodes than `node` that waited for it."""
    if node is None:
        return []
    waited = [operation for operation in operations if UNNOTICED_SECONDS_MAX < operation.end - operation.start]
    return [f"waited for node {node}: {operation}" for operation in waited if operation.node != node]


def describe(name, operations, keys, whole_seconds, elections, violations):
    outcomes = collections.Counter(operation.outcome for operation in operations)
    return (
        f"{name}: {len(operations)} operations on {keys} keys, {outcomes[history.UNKNOWN]} unknown, "
        f"{outcomes[history.FAILED]} failed, longest gap of writes {history.longest_gap(operations, history.WRITES):.1f} s, "
        f"of reads {history.longest_gap(operations, ('get',)):.1f} s, whole after {whole_seconds:.0f} s, "
        f"{elections} elections, {len(violations)} violations"
    )
