"""What packages rely on: notices to systemd, the URL for health checks, and the program under the name `mc`."""

import json
import os
import shutil
import socket
import subprocess
import tempfile

import pytest
import urllib3

from support.stonecrop import ACCESS_KEY, ROOT, SECRET_KEY, binary

HTTP = urllib3.PoolManager(retries=False)


@pytest.fixture
def mc(tmp_path):
    (tmp_path / "mc").symlink_to(binary().resolve())

    def run(line, code=0):
        done = subprocess.run(["./mc", *line.split()], cwd=tmp_path, env={"HOME": tmp_path}, input="piped", capture_output=True, text=True)
        assert done.returncode == code, done
        return done.stdout + done.stderr

    return run


def test_systemd_is_told_when_the_server_serves_and_stops(make_server, tmp_path):
    # The path of a socket is short.
    with tempfile.TemporaryDirectory() as folder, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(f"{folder}/notify")
        systemd.settimeout(120)
        own = make_server(flags=["--url-file", tmp_path / "url"], environment={"NOTIFY_SOCKET": f"{folder}/notify"}).spawn()
        assert b"READY=1" in systemd.recv(4096).splitlines()
        assert own.client().list_buckets()["Buckets"] == []
        assert (tmp_path / "url").read_text() == f"{own.endpoint}\n"
        own.stop()
        assert b"STOPPING=1" in systemd.recv(4096).splitlines()


def test_mc_ready_waits_for_the_server(make_server, mc, tmp_path):
    own = make_server()
    alias = {"HOME": tmp_path, "MC_HOST_store": f"http://{ACCESS_KEY}:{SECRET_KEY}@{own.host}"}
    waiting = subprocess.Popen([tmp_path / "mc", "ready", "store"], env=alias, stdout=subprocess.PIPE, text=True)
    try:
        assert "is not ready" in waiting.stdout.readline()
        own.start()
        assert waiting.wait(120) == 0 and waiting.stdout.read().endswith("The cluster 'store' is ready\n")
    finally:
        waiting.kill()
    assert "nowhere" in mc("ready nowhere", code=1)


def test_init_jobs_mean_what_they_mean_to_mc(make_server, mc, tmp_path):
    own = make_server().start()
    mc(f"alias set store {own.endpoint} {ACCESS_KEY} wrong-secret", code=1)
    mc(f"--quiet config host add store {own.endpoint} {ACCESS_KEY} {SECRET_KEY} --api S3v4 --path=auto")
    assert json.loads(mc("alias list --json"))["URL"] == own.endpoint
    assert json.loads(mc("--json mb --ignore-existing -p store/assets"))["bucket"] == "store/assets"
    mc("pipe store/assets/greeting")
    (tmp_path / "seed").mkdir()
    (tmp_path / "seed/file").touch()
    mc("cp -r seed store/assets")
    mc("cp -r seed/ store/assets")
    assert [entry["Key"] for entry in own.client().list_objects(Bucket="assets")["Contents"]] == ["file", "greeting", "seed/file"]
    requests = [("GET", ""), ("GET", "/greeting"), ("PUT", "/new"), ("DELETE", "/new")]
    for line, statuses in [
        ("anonymous set download", [200, 200, 403, 403]),
        ("policy set upload", [403, 403, 200, 204]),
        ("policy public", [200, 200, 200, 204]),
        ("anonymous set none", [403] * 4),
    ]:
        mc(f"{line} store/assets")
        assert [HTTP.request(method, f"{own.endpoint}/assets{path}").status for method, path in requests] == statuses, line
    assert "private" in mc("anonymous get store/assets")
    mc("version enable store/assets")
    assert own.client().get_bucket_versioning(Bucket="assets")["Status"] == "Enabled"
    assert "stonecrop server --help" in mc("admin config set store api", code=1)


@pytest.mark.skipif(shutil.which("systemd-escape") is None, reason="systemd is not installed")
def test_the_service_is_ordered_after_the_mounts_that_can_hold_its_disks(tmp_path):
    points = ["/", "none", "/var", "/home", "/mntx", "/mnt/disk-1", "/srv/disk\\0401/", "/tank/a", "/my\\040disks/b"]
    lines = ["# /dev/sdz /mnt/commented ext4", "", *(f"/dev/sda {point} ext4 nofail,x-systemd.required-by=stonecrop.service 0 2" for point in points)]
    lines.append("photos /mnt/photos fuse.s3fs x-systemd.requires=stonecrop.service 0 0\n")
    (tmp_path / "fstab").write_text("\n".join(lines))
    (tmp_path / "units/stonecrop.service.d").mkdir(parents=True)
    (tmp_path / "units/stonecrop.service.d/override.conf").write_text('[Service]\nReadWritePaths="/my disks" \\\n -/tank/\n')
    (tmp_path / "units/data-b.mount").write_text("[Mount]\nWhere=/data/b\n")
    variables = {"SYSTEMD_FSTAB": str(tmp_path / "fstab"), "STONECROP_TEST_UNITS": str(tmp_path / "units")}
    subprocess.run([ROOT / "packaging/systemd/stonecrop-mounts", tmp_path / "out"], env=os.environ | variables, check=True)
    units = ["data-b", "var", "mnt-disk\\x2d1", "srv-disk\\x201", "tank-a", "my\\x20disks-b"]
    written = (tmp_path / "out/stonecrop.service.d/mounts.conf").read_text()
    assert written.splitlines() == ["[Unit]", *(f"After={unit}.mount" for unit in units)]


def test_the_service_creates_no_second_store_when_its_disks_are_replaced(make_server, tmp_path):
    server = make_server(disks=2, environment={"STATE_DIRECTORY": str(tmp_path / "state")})
    default, dedicated = [tmp_path / "state/data"], server.disks
    server.disks = default
    server.start().client().create_bucket(Bucket="kept")
    server.stop()
    server.disks = dedicated
    with pytest.raises(RuntimeError, match="state/data.* has the store of an earlier start"):
        server.start()
    server.disks = default + dedicated
    server.start().client().head_bucket(Bucket="kept")


def test_the_unused_store_of_the_first_start_gives_way_to_other_disks(make_server, tmp_path):
    generated = {"STONECROP_ACCESS_KEY": None, "STONECROP_SECRET_KEY": None}
    server = make_server(disks=2, environment={"STATE_DIRECTORY": str(tmp_path / "state")} | generated)
    default, dedicated = tmp_path / "state/data", server.disks
    server.disks = [default]
    server.start().stop()
    credentials = (default / "credentials.toml").read_text()
    server.disks = dedicated
    server.start()
    assert [path.read_text() for path in default.glob("unused-store-*/credentials.toml")] == [credentials]
    assert not (default / "credentials.toml").exists() and (dedicated[0] / "credentials.toml").read_text() != credentials
