"""Variables that a script sets for itself stop neither the server nor the other commands."""

import json
import os
import subprocess

from support.stonecrop import ACCESS_KEY, SECRET_KEY, binary

VALUE = "a-value-that-may-be-secret"
UNKNOWN = [f"STONECROP_{name}" for name in ("BIN", "URL", "KEY", "VERSION", "SECRET_KEY_2", "REGOIN")]
# The project's own scripts and Kubernetes set these.
EXPECTED = [f"STONECROP_{name}" for name in ("BINARY", "TEST_X", "SERVICE_HOST")]


def test_unknown_variables_cause_a_warning_and_stop_no_command(make_server, tmp_path):
    variables = dict.fromkeys([*UNKNOWN, *EXPECTED, "MINIO_UNKNOWN"], VALUE)
    server = make_server(environment=variables).start()
    warnings = [json.loads(line) for line in server.log().splitlines() if "unknown environment variable" in line]
    assert {entry["level"] for entry in warnings} == {"WARN"}
    similar = {entry["variable"]: entry.get("similar") for entry in warnings}
    assert similar == dict.fromkeys(UNKNOWN) | {UNKNOWN[-1]: "STONECROP_REGION"}
    assert VALUE not in server.log()

    environment = variables | {
        "HOME": str(tmp_path), "PATH": os.defpath, "AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
        "AWS_ENDPOINT_URL": server.endpoint, "STONECROP_ADMIN_URL": f"http://127.0.0.1:{server.admin_port}",
    }

    def run(*words):
        done = subprocess.run([binary(), *words], env=environment, capture_output=True, text=True, timeout=240)
        assert done.returncode == 0, done.stderr
        return done.stdout

    run("mb", "s3://photos")
    assert "photos" in run("admin", "bucket", "list")
    server.stop()
    run("fsck", *server.disks)


def test_a_start_that_fails_for_a_misspelt_variable_names_it(tmp_path):
    done = subprocess.run([binary(), "server"], env={"STONECROP_DISK": str(tmp_path)}, capture_output=True, text=True, timeout=240)
    assert done.returncode == 2 and "STONECROP_DISK ignored: did you mean STONECROP_DISKS?" in done.stderr
