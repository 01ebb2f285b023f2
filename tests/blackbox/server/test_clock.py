"""A machine that starts once with its clock 40 days ahead or behind."""

import datetime
import email.utils
import subprocess
import sys
import urllib.error
import urllib.request

import pytest

from support.errors import refused
from support.machine_clock import machine_clock
from support.object_lock import LOCKED, later, put
from support.stonecrop import ACCESS_KEY, ROOT, SECRET_KEY, admin, binary

MODULES = ROOT / "tests/blackbox"
# What a client does whose clock is as wrong as the server's: others are refused.
CLIENT = """
import sys
from botocore.exceptions import ClientError
from support.stonecrop import s3_client
endpoint, access_key, secret_key, version = sys.argv[1:]
s3 = s3_client(endpoint, access_key, secret_key)
s3.put_object(Bucket="kept", Key="ahead", Body=b"ahead")
try:
    s3.delete_object(Bucket="kept", Key="locked", VersionId=version)
except ClientError as error:
    print(error.response["Error"]["Code"])
"""


@pytest.fixture(scope="module")
def ahead(tmp_path_factory):
    """The environment of a process whose clock is ahead."""
    return machine_clock(tmp_path_factory.mktemp("clock"), ahead_seconds=40 * 24 * 3600)


def server_time(server):
    """What the server says in its answers."""
    try:
        headers = urllib.request.urlopen(server.endpoint, timeout=5).headers
    except urllib.error.HTTPError as error:
        headers = error.headers
    return email.utils.parsedate_to_datetime(headers["Date"])


def test_a_clock_that_was_ahead_once_unlocks_nothing_and_dates_nothing_later(make_server, ahead):
    server = make_server().start()
    s3 = server.client()
    s3.create_bucket(Bucket="kept", ObjectLockEnabledForBucket=True)
    version = put(s3, "kept", "locked", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=later(days=30))
    server.stop()

    server.environment |= ahead
    server.start()
    assert later(days=39) < server_time(server)
    arguments = [sys.executable, "-c", CLIENT, server.endpoint, ACCESS_KEY, SECRET_KEY, version]
    client = subprocess.run(arguments, cwd=MODULES, env=ahead, capture_output=True, text=True, check=True)
    assert client.stdout == "AccessDenied\n", "one clock proves nothing"
    server.stop()

    del server.environment["LD_PRELOAD"]
    server.start()
    s3 = server.client()
    assert refused(s3.delete_object, Bucket="kept", Key="locked", VersionId=version) == LOCKED
    put(s3, "kept", "new")
    modified = s3.head_object(Bucket="kept", Key="new")["LastModified"]
    assert abs(modified - later()) < datetime.timedelta(minutes=1)
    assert s3.list_objects_v2(Bucket="kept")["KeyCount"] == 3
    server.stop()


def test_a_time_service_that_steps_ahead_unlocks_nothing_until_an_operator_confirms_its_date(make_server, tmp_path):
    server = make_server().start()
    server.client().create_bucket(Bucket="kept", ObjectLockEnabledForBucket=True)
    version = put(server.client(), "kept", "locked", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=later(days=30))
    server.stop()
    stepped = machine_clock(tmp_path, ahead_seconds=40 * 24 * 3600, is_kept=True)
    server.environment |= stepped
    server.start()
    environment = stepped | {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, "HOME": str(tmp_path)}

    def run(*command):
        return subprocess.run(command, cwd=MODULES, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True)

    def operate(*words):
        return run(binary(), "admin", "--endpoint", f"http://127.0.0.1:{server.admin_port}", *words)

    def delete():
        deletion = run(sys.executable, "-c", CLIENT, server.endpoint, ACCESS_KEY, SECRET_KEY, version)
        assert deletion.returncode == 0, deletion.stderr
        return deletion.stdout

    assert "`stonecrop admin clock confirm`" in operate("info").stdout
    assert "--yes" in operate("clock", "confirm").stderr
    assert admin(server.admin_port, "clock", "confirm", "--yes").returncode != 0, "the operator's clock is right"
    assert delete() == "AccessDenied\n"
    assert operate("clock", "confirm", "--yes").stdout.startswith(f"confirmed the time {later(days=40).year}")
    assert delete() == ""


def test_a_confirmation_by_a_clock_that_is_minutes_away_is_refused(make_server, tmp_path):
    server = make_server(environment=machine_clock(tmp_path, ahead_seconds=300)).start()
    refusal = admin(server.admin_port, "clock", "confirm", "--yes")
    assert refusal.returncode == 1 and b"differs from yours by" in refusal.stderr


@pytest.mark.parametrize("steps", ["correct stop", "correct kill", "stop correct"])
def test_a_restart_around_the_correction_of_a_slow_clock_holds_the_lifecycle_rules(make_server, tmp_path, steps):
    behind = machine_clock(tmp_path, ahead_seconds=-40 * 24 * 3600)
    server = make_server(environment=behind).start()
    client = "import sys; from support import stonecrop; s3 = stonecrop.s3_client(*sys.argv[1:]); s3.create_bucket(Bucket='kept')"
    arguments = [sys.executable, "-c", f"{client}; s3.put_object(Bucket='kept', Key='early')", server.endpoint, ACCESS_KEY, SECRET_KEY]
    subprocess.run(arguments, cwd=MODULES, env=behind, check=True)
    for step in steps.split():
        {"correct": (tmp_path / "corrected").touch, "stop": server.stop, "kill": server.kill}[step]()
    server.start()
    assert b"lifecycle rules wait (copy those objects" in admin(server.admin_port, "info").stdout
    assert admin(server.admin_port, "metadata", "confirm", "--yes").returncode == 0
    server.restart()
    assert b"lifecycle rules wait" not in admin(server.admin_port, "info").stdout
