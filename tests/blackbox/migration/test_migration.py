"""`scripts/faults/migrate` in small."""

import pytest

from support import migration, old_store


@pytest.mark.nightly
def test_clients_notice_neither_an_import_nor_a_shadow(make_server, tmp_path):
    old = old_store.start(tmp_path / "old")
    try:
        # More than a page.
        values = migration.fill(old, 1100)
        for move in (migration.by_import, migration.by_shadow):
            assert move(old, make_server(flags=["--log", "warn"]).start(), values)["keys"] == 1100
    finally:
        old.kill()
