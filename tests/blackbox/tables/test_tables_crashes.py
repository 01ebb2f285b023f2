"""`kill -9` under concurrent transactions. STONECROP_TEST_KILLS sets the number of kills.

Each transaction gives two tables a new snapshot: one with the next number, and one with its negative. Two writers compete for each pair.
"""

import collections
import http.client
import os
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.warehouse import Refused, Warehouse

KILLS = int(os.environ.get("STONECROP_TEST_KILLS", "5"))
DISCONNECTED = (ConnectionError, http.client.HTTPException)


class Pair:
    """Two tables, and the outcomes of their transactions. A transaction is identified by its two snapshot ids."""

    def __init__(self, lake, name, properties):
        self.lake, self.names, self.outcomes = lake, [f"db.{name}_credit", f"db.{name}_debit"], {}
        for name in self.names:
            lake.create_table(name, properties=properties)

    def write_until_killed(self, sending):
        try:
            while True:
                credit, debit = map(self.lake.load, self.names)
                number = credit.metadata["last-sequence-number"] + 1
                changes = credit.stage(number, replace=True), debit.stage(-number, replace=True)
                transaction = tuple(change["updates"][0]["snapshot"]["snapshot-id"] for change in changes)
                self.outcomes[transaction] = "in flight"
                sending.release()
                self.outcomes[transaction] = self.send(changes)
        except DISCONNECTED:
            pass

    def send(self, changes):
        try:
            self.lake.transact(*changes)
        except ConnectionRefusedError:
            return "not sent"
        except Refused as refusal:
            assert refusal.status == 409, refusal
            return "refused"
        return "acknowledged"

    def verify(self):
        credit, debit = tables = list(map(self.lake.load, self.names))
        logs = [[entry["snapshot-id"] for entry in table.metadata.get("snapshot-log", [])] for table in tables]
        applied = set(zip(*logs))
        assert len(logs[0]) == len(logs[1]) and applied <= self.outcomes.keys(), "a transaction is torn"
        for transaction, outcome in self.outcomes.items():
            if outcome == "in flight":
                self.outcomes[transaction] = "cut and applied" if transaction in applied else "cut and not applied"
            else:
                assert (transaction in applied) == (outcome in ("acknowledged", "cut and applied")), f"{transaction} was {outcome}"
        if applied:
            assert (credit.amounts(), debit.amounts()) == ([len(applied)], [-len(applied)])


@pytest.mark.nightly
@pytest.mark.timeout(300 + 30 * KILLS)
def test_kills_tear_no_transaction_and_lose_no_acknowledged_commit(make_server):
    server, generator = make_server(disks=6).start(), random.Random(1)
    server.client().create_bucket(Bucket="lake")
    lake = Warehouse(server, "lake")
    lake.create_namespace("db")
    # The first pair starts with inline metadata files, and deletes old ones. The second always needs shards.
    deleting = {"write.metadata.delete-after-commit.enabled": "true", "write.metadata.previous-versions-max": "2"}
    pairs = [Pair(lake, "small", deleting), Pair(lake, "large", {"padding": "x" * 20_000})]
    for _ in range(KILLS):
        sending = threading.Semaphore(0)
        with ThreadPoolExecutor(2 * len(pairs)) as pool:
            writers = [pool.submit(pair.write_until_killed, sending) for pair in 2 * pairs]
            has_progress = all(sending.acquire(timeout=60) for _ in range(generator.randint(3, 10)))
            server.kill()
        for writer in writers:
            writer.result()
        assert has_progress
        server.start()
        for pair in pairs:
            pair.verify()
    totals = collections.Counter(outcome for pair in pairs for outcome in pair.outcomes.values())
    print(f"{KILLS} kills: {dict(totals)}")
    assert totals["acknowledged"]
    server.stop()
    check = server.fsck()
    assert check.returncode == 0, check.stdout
