"""`stonecrop admin` asks a server of release 0.1, as there are some while the nodes of a cluster are upgraded one by one."""

import json

import pytest

from support.http_mock import Handler, Mock
from support.stonecrop import admin

NOTHING = {"shards": 0, "bytes": 0}
IDLE = {"done": NOTHING, "rate": None, "left": NOTHING}
SCRUB = {
    "disk": "0123456789", "path": "/mnt/a", "size": 2048, "under_way": None, "last": [1000, {"bytes": 2048, "findings": 0}],
    "due": 9000, "damaged": 0,
}  # fmt: skip
REPORT = {
    "repair": IDLE, "rebuild": IDLE, "moves": IDLE, "waiting_stripes": 0, "scrubs": [SCRUB],
    "census": {"ended": 1000, "shards": 5, "lost": 0, "unknown": 0},
}  # fmt: skip
PROGRESS = {"halted": False, "left": NOTHING, "rate": None, "seconds_left": 0}
INFO = {
    "cluster": "00ff", "profile": "1+0", "survives": "nothing: the next loss of a disk loses data", "answered_by": 1, "leader": 1,
    "nodes": [{"id": 1, "address": "127.0.0.1:9002", "rack": "", "votes": True, "state": "up"}],
    "disks": [{"id": "0123456789", "node": 1, "path": "/mnt/a", "state": "in", "full": False, "weight": 100, "slots": 1}],
    "groups": 1, "slots_moving": 0, "slots_rebuilding": 0, "slots_vacant": 0, "heal": PROGRESS, "rebalance": PROGRESS, "silent_nodes": [],
}  # fmt: skip
HEAL = {
    "stopped": False, "whole": True, "queue": [], "queue_truncated": False, "slots_rebuilding": 0, "slots_vacant": 0, "repair": IDLE,
    "rebuild": IDLE, "seconds_left": 0, "lost_shards": 0, "unknown_shards": 0, "unreadable_stripes": 0, "unreadable_objects": [],
    "nodes": [{"node": 1, "report": REPORT}],
}  # fmt: skip
ACCOUNT = {"name": "lab", "account_id": "123456789012", "canonical_id": "ab" * 32, "email": "a@b", "created": 1000}
QUOTA = {"bucket": "kept", "quota": {"bytes": 1000, "objects": None}, "usage": {"bytes": 0, "objects": 0}}
GROUPS = [{"group": 0, "epoch": 1, "slots": [{"state": "stable", "disk": "0123456789"}]}]
ANSWERS = {
    "GET /admin/v1/info": (200, INFO),
    "POST /admin/v1/token": (200, {"token": "stonecrop1.abc"}),
    "GET /admin/v1/accounts": (200, {"accounts": [ACCOUNT]}),
    "POST /admin/v1/account/lab/create/614062": (200, ACCOUNT | {"access_key": "AK", "secret_key": "SK"}),
    "POST /admin/v1/account/lab/remove": (200, {"account": "lab"}),
    "POST /admin/v1/node/1/add-disk/2f6d6e742f61": (200, {"disk": "0123456789"}),
    "POST /admin/v1/disk/0123/drain": (200, {"disk": "0123456789"}),
    "POST /admin/v1/disk/0123/remove": (200, {"disk": "0123456789"}),
    "POST /admin/v1/node/2/remove": (200, {"node": 2}),
    "POST /admin/v1/node/7/drain": (404, {"error": "there is no node 7"}),
    "GET /admin/v1/node/1/safe-to-stop": (200, {"node": 1, "safe": True, "reasons": []}),
    "GET /admin/v1/heal": (200, HEAL),
    "POST /admin/v1/heal/stop": (200, {}),
    "POST /admin/v1/rebalance/pause": (200, {}),
    "GET /admin/v1/scrub": (200, {"disks": [SCRUB | {"node": 1}], "silent": []}),
    "POST /admin/v1/scrub/start": (200, {"silent": []}),
    "GET /admin/v1/table": (200, {"version": 1, "profile": "1+0", "groups": GROUPS}),
    "POST /admin/v1/bucket/kept/quota/1000/none": (200, QUOTA),
}


class Release01(Handler):
    """Knows the routes of release 0.1 only."""

    protocol_version = "HTTP/1.1"

    def answer(self):
        self.read()
        self.server.asked.append(f"{self.command} {self.path}")
        status, answer = ANSWERS.get(f"{self.command} {self.path}", (404, None))
        self.reply(status, json.dumps(answer).encode() if answer is not None else b"")

    do_GET = do_POST = do_PUT = do_DELETE = answer


@pytest.fixture
def release_0_1():
    with Mock(Release01, asked=[]) as server:
        yield server


# Words after `admin`, what is asked in the end, and what is printed.
OF_0_1 = [
    ("info", "GET /admin/v1/info", "node 1 127.0.0.1:9002 up, voter"),
    ("info", "GET /admin/v1/info", "no fault tolerance: the next loss of a disk loses data"),
    ("disk add 1 /mnt/a --yes", "POST /admin/v1/node/1/add-disk/2f6d6e742f61", "disk 0123456789 was added"),
    ("disk drain 0123", "POST /admin/v1/disk/0123/drain", "disk 0123456789 is being drained"),
    ("disk remove 0123", "POST /admin/v1/disk/0123/remove", "disk 0123456789 was removed"),
    ("node remove 2", "POST /admin/v1/node/2/remove", "node 2 will be removed"),
    ("heal status", "GET /admin/v1/heal", "complete: the shard audits of all nodes found no missing shards"),
    ("heal stop", "POST /admin/v1/heal/stop", "background repair and rebuilding are paused"),
    ("rebalance pause", "POST /admin/v1/rebalance/pause", "rebalancing is paused"),
    ("scrub start", "POST /admin/v1/scrub/start", "every node is scrubbing its disks"),
    ("table show", "GET /admin/v1/table", "version 1, 1+0, 1 placement group\n"),
    ("safe-to-stop 1", "GET /admin/v1/node/1/safe-to-stop", "node 1 can be stopped"),
    ("bucket quota kept --bytes 1000", "POST /admin/v1/bucket/kept/quota/1000/none", "kept: 0 bytes of 1.0 KiB"),
    ("account create lab --email a@b", "POST /admin/v1/account/lab/create/614062", "access key    AK"),
    ("account remove lab", "POST /admin/v1/account/lab/remove", "account lab was removed"),
]


@pytest.mark.parametrize("words,asked,printed", OF_0_1)
def test_the_command_line_asks_servers_of_release_0_1_too(release_0_1, words, asked, printed):
    done = admin(release_0_1.server_port, *words.split())
    assert (done.returncode, done.stderr) == (0, b"")
    assert printed in done.stdout.decode()
    # `disk add` also asks for the suggested erasure code, and ignores that the route is missing.
    requests = [path for path in release_0_1.asked if path not in ("GET /admin/v2/classes", "GET /-/health/live?listener")]
    assert [path.split("/")[2] for path in requests] == ["v2", "v1"] and requests[-1] == asked


def test_a_token_of_release_0_1_comes_with_the_warning_about_parity(release_0_1):
    done = admin(release_0_1.server_port, "token")
    assert done.returncode == 0 and b"stonecrop1.abc" in done.stdout and b"no parity" in done.stderr


def test_machines_are_printed_what_the_server_says(release_0_1):
    for words, asked in [("info", "info"), ("heal status", "heal"), ("scrub status", "scrub"), ("account list", "accounts")]:
        done = admin(release_0_1.server_port, *words.split(), "--json")
        assert json.loads(done.stdout) == ANSWERS[f"GET /admin/v1/{asked}"][1], done.stderr


def test_refusals_of_release_0_1_are_understood(release_0_1):
    done = admin(release_0_1.server_port, "node", "drain", "7")
    assert (done.returncode, done.stderr) == (1, b"stonecrop: there is no node 7 (404 Not Found)\n")
