"""The server with the portable system of `env`, which macOS uses."""

import subprocess
import sys

from support.stonecrop import ROOT, body


def test_a_store_moves_between_the_portable_system_and_linux(make_server):
    server, written = make_server(disks=3), {}
    for number, system in enumerate(["portable", None, "portable"]):
        server.environment["STONECROP_TEST_SYSTEM"] = system
        client = server.start().client()
        # These metrics come from /proc, so they show which system is in use.
        assert ("process_cpu_seconds_total" in server.metrics()) == (system is None)
        if not written:
            client.create_bucket(Bucket="kept")
        written[str(number)] = body(1_500_000, seed=number)
        client.put_object(Bucket="kept", Key=str(number), Body=written[str(number)])
        assert all(client.get_object(Bucket="kept", Key=key)["Body"].read() == content for key, content in written.items())
        server.kill()


def test_acknowledged_writes_survive_kills_under_load(monkeypatch):
    monkeypatch.setenv("STONECROP_TEST_SYSTEM", "portable")
    subprocess.run([sys.executable, ROOT / "scripts/faults/crash-loop", "--rounds=3", "--disks=3"], check=True)
