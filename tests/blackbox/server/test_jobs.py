"""Faults of background jobs that need a real file system. The tests of `store` have the others."""

from support.jobs import job
from support.stonecrop import wait_until


def test_a_stamp_that_cannot_be_recorded_is_reported_and_retried(make_server):
    server = make_server(disks=1).start()
    stamp = server.disks[0] / "directory-stamp"
    wait_until(stamp.exists)
    server.stop()
    stamp.unlink()
    obstacle = stamp.with_suffix(".new")
    obstacle.mkdir()
    server.start()
    assert "cannot record the stamp" in wait_until(lambda: job(server, "copy-check")["last_error"])
    obstacle.rmdir()
    wait_until(lambda: stamp.exists() and job(server, "copy-check")["failures"] == 0, 60)
