"""A flag that is accepted takes effect. A flag that cannot take effect is refused."""


import pytest

from migration import environment
from support.commands import Commands


@pytest.fixture
def operator(new, tmp_path):
    """Runs client and admin commands against the server `new`."""
    commands = Commands(tmp_path, new.endpoint)
    commands.environment = environment(new, tmp_path / "home")
    return commands


def test_mb_with_lock_fails_for_an_existing_bucket_without_object_lock(operator):
    operator("mb", "s3://unlocked")
    assert operator("mb", "-p", "--with-lock", "s3://unlocked", code=1, said="exists without object lock") == ""
    operator("mb", "-p", "s3://unlocked")
    for _ in range(2):
        operator("mb", "-p", "--with-lock", "s3://locked")
