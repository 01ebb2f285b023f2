"""Moves a filled store while clients go on, by import and by a shadow, and checks their history.

`scripts/faults/migrate` does it with many objects and a MinIO, `test_migration.py` with few and a second Stonecrop.
"""

import contextlib
import json
import os
import shutil
import subprocess
import threading
import time
import types

from support import history
from support.history import ABSENT, Operation, render
from support.load import BUCKET, PAUSE_SECONDS, Client, Load
from support.stonecrop import ACCESS_KEY, SECRET_KEY, binary, wait_until

FOLDER_SIZE = 100
CLIENTS = 4
# Folders in which the clients of one move work.
BUSY_FOLDERS = 10


def environment(server, home):
    """That of an operator who moves into `server`, from a store with the same root keys."""
    return {
        "HOME": str(home), "PATH": os.environ["PATH"], "AWS_ENDPOINT_URL": server.endpoint,
        "STONECROP_ADMIN_URL": f"http://127.0.0.1:{server.admin_port}",
        "AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
        "STONECROP_SOURCE_ACCESS_KEY": ACCESS_KEY, "STONECROP_SOURCE_SECRET_KEY": SECRET_KEY,
    }  # fmt: skip


def start(server, *words, **variables):
    own = environment(server, server.root) | variables
    return subprocess.Popen([str(binary()), *map(str, words)], env=own, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE)


def run(server, *words, code=0, **variables):
    """All that a command prints, which ends with `code`."""
    process = start(server, *words, **variables)
    printed = "".join(process.communicate(timeout=3600))
    assert process.returncode == code, f"{words}: {process.returncode}\n{printed[-3000:]}"
    return printed


def imported(server, old, *flags, code=0):
    """The table of differences of an import by subject, and its summary."""
    lines = run(server, "import", old.endpoint, "--json", *flags, code=code).split("\n")[:-1]
    warnings = tuple(f"stonecrop: {start}" for start in ("added ", "an import would refuse", "applied ", "disabled ", "s3://"))
    *rows, summary = [json.loads(line) for line in lines if not line.startswith(warnings)]
    assert summary["failed"] == 0, rows[:5]
    return {row["subject"]: f"{row['kind']}: {row['detail']}" for row in rows}, summary


def shadow(server, bucket, *words, code=0):
    return json.loads(run(server, "admin", "bucket", "shadow", bucket, "--json", *words, code=code))


def versions(s3, bucket, **asked):
    """Date, entity tag and size of the versions of each key, the oldest first, as another client than ours sees them."""
    found = {}
    for page in s3.get_paginator("list_object_versions").paginate(Bucket=bucket, **asked):
        for one in page.get("Versions", []) + page.get("DeleteMarkers", []):
            found.setdefault(one["Key"], []).append((one["IsLatest"], one["LastModified"], one.get("ETag", ""), one.get("Size", 0)))
    return {key: [version[1:] for version in sorted(listed)] for key, listed in found.items()}


def fill(old, count):
    """Writes so many keys, a tenth of them twice, and deletes a hundredth. Returns the value of each."""
    s3, folder, values = old.client(), old.root / "files", {}
    s3.create_bucket(Bucket=BUCKET)
    s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    for step in (1, 10):
        for number in range(0, count, step):
            key = f"{number // FOLDER_SIZE:04}/key{number % FOLDER_SIZE:02}"
            values[key] = f"old{step}-{number}"
            (folder / key).parent.mkdir(parents=True, exist_ok=True)
            (folder / key).write_bytes(render(values[key], 200_000 if number % 199 == 0 else 1000))
        run(old, "cp", "--recursive", folder, f"s3://{BUCKET}")
        shutil.rmtree(folder)
    for key in list(values)[::100]:
        s3.delete_object(Bucket=BUCKET, Key=key)
        values[key] = ABSENT
    return values


class MovingLoad(Load):
    """Clients that begin with the old store. `parity` says in which folders: two loads have none in common."""

    def __init__(self, old, values, parity):
        super().__init__(types.SimpleNamespace(metadata_nodes=[1], client=lambda _, **settings: old.client(**settings)), CLIENTS)
        folders = sorted({key[:4] for key in values})[parity::2]
        busy = folders[:: max(1, len(folders) // BUSY_FOLDERS)]
        self.keys = [key for key in values if key[:4] in busy]
        self.operations.extend(Operation("put", key, values[key], 0, 0) for key in self.keys if values[key] != ABSENT)
        self.turns, self.has_moved = [threading.Lock() for _ in self.threads], False
        self.connect()
        for thread in self.threads:
            thread.start()

    def work(self, number):
        client = Client(self, number)
        while not self.stopping.wait(PAUSE_SECONDS if self.has_moved else 5 * PAUSE_SECONDS):
            with self.turns[number]:
                self.step(client)

    def step(self, client):
        # The old store is not what is tested: there each client has keys of its own, and sets no conditions.
        key = client.generator.choice(self.keys if self.has_moved else self.keys[client.number :: CLIENTS])
        kind = client.generator.choice(["put", "get", "get", "delete"] + ["create", "swap", "list"] * self.has_moved)
        value = f"c{client.number}-{client.next()}"
        if kind in ("put", "create"):
            getattr(client, kind)(key, value, 1000)
        elif kind != "swap":
            getattr(client, kind)(key[:-1] if kind == "list" else key)
        elif (found := client.get(key)) not in (None, ABSENT):
            client.swap(key, *found, value)

    def go_on(self, operations):
        goal = len(self.operations) + operations
        wait_until(lambda: goal <= len(self.operations))

    @contextlib.contextmanager
    def moving_to(self, new):
        """As a proxy does it: requests under way end, further ones wait, and go to the new store afterwards."""
        connection = new.client()
        with contextlib.ExitStack() as held:
            for turn in self.turns:
                held.enter_context(turn)
            yield
            self.connections[1], self.has_moved = connection, True

    def check(self, old, new):
        """Ends the load. Every request was answered, one store explains all answers, and every old version is there."""
        self.stop()
        reader = Client(self, CLIENTS)
        for key in self.keys:
            reader.get(key)
        failed = [one for one in self.operations if one.outcome not in (history.OK, history.REFUSED)]
        assert not failed, failed[:5]
        assert not (violations := history.check(self.operations)), violations[:5]
        theirs, ours, busy = versions(old.client(), BUCKET), versions(new.client(), BUCKET), set(self.keys)
        wrong = [key for key, wanted in theirs.items() if ours.get(key, [])[: len(wanted) if key in busy else None] != wanted]
        assert not wrong and ours.keys() == theirs.keys(), wrong[:5]
        requests = sum(0 < operation.start for operation in self.operations)
        return {"keys": len(theirs), "versions": sum(map(len, theirs.values())), "requests checked": requests}


def by_import(old, new, values):
    """Imports under load, is killed on the way, and catches up in a last run for which clients wait."""
    load, begun = MovingLoad(old, values, 0), time.monotonic()
    killed = start(new, "import", old.endpoint, "--rate", "100KiB")
    try:
        s3 = new.client()
        wait_until(lambda: s3.list_buckets()["Buckets"] and s3.list_objects_v2(Bucket=BUCKET, MaxKeys=1)["KeyCount"])
    finally:
        killed.kill()
        killed.communicate()
    following = start(new, "import", old.endpoint, "--follow", "--interval", "1s", "--json")
    try:
        assert json.loads(first := following.stdout.readline())["status"] == "progress", first
        seconds = time.monotonic() - begun
        load.go_on(40)
    finally:
        following.kill()
        following.communicate()
    with load.moving_to(new):
        differences, last = imported(new, old)
        assert differences == {} == imported(new, old, "--dry-run", "--verify")[0]
    load.go_on(200)
    return load.check(old, new) | {"seconds to copy": seconds, "seconds that clients wait": last["seconds"]}


def by_shadow(old, new, values):
    """Sends the clients to an empty store, and has that copy in the background."""
    load = MovingLoad(old, values, 1)
    assert imported(new, old, "--no-objects")[0] == {}
    shadow(new, BUCKET, "--from", f"{old.endpoint}/{BUCKET}", "--paused")
    load.go_on(40)
    begun = time.monotonic()
    with load.moving_to(new):
        waited = time.monotonic() - begun
    load.go_on(150)
    ended = shadow(new, BUCKET, "resume", "--wait")
    seconds = time.monotonic() - begun
    assert (ended["state"], ended["previous"]["keys"]) == ("complete", len(values)), ended
    load.go_on(50)
    return load.check(old, new) | {"seconds to copy": seconds, "seconds that clients wait": waited}
