"""Six clients over TLS, each a program of its own that checks whom it talks to, while the certificate is replaced under them."""

import os
import pathlib
import shutil
import signal
import subprocess
import sys
import threading

import pytest

from support.stonecrop import ACCESS_KEY, REGION, SECRET_KEY, body, wait_until
from support.tls import SecureServer, issue, shown

RENEWALS = 4
BOTO3 = """
import boto3, os
s3 = boto3.client("s3", endpoint_url=os.environ["ENDPOINT"])
s3.upload_file("file", "shared", "0")
s3.download_file("shared", "0", "file.out")
"""
SIGNED = '--aws-sigv4 "aws:amz:$AWS_REGION:s3" --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -H "x-amz-content-sha256: UNSIGNED-PAYLOAD"'
# A program, and what it does again and again: write the file, and read it back.
CLIENTS = {
    sys.executable: "$PROGRAM exchange.py && cmp file file.out",
    "aws": "$PROGRAM --endpoint-url $ENDPOINT s3 cp file s3://shared/1 && $PROGRAM --endpoint-url $ENDPOINT s3 cp s3://shared/1 - | cmp file -",
    "/usr/bin/aws": "$PROGRAM --endpoint-url $ENDPOINT s3 cp file s3://shared/2 && $PROGRAM --endpoint-url $ENDPOINT s3 cp s3://shared/2 - | cmp file -",
    # It refuses the variable.
    "rclone": "unset AWS_CA_BUNDLE; $PROGRAM --ca-cert bundle copyto file :s3:shared/3 && $PROGRAM --ca-cert bundle cat :s3:shared/3 | cmp file -",
    "restic": "$PROGRAM --cacert bundle -q backup file && $PROGRAM --cacert bundle dump latest file | cmp file -",
    "curl": f"$PROGRAM -sSf --cacert bundle {SIGNED} -T file $ENDPOINT/shared/4 && $PROGRAM -sSf --cacert bundle {SIGNED} $ENDPOINT/shared/4 | cmp file -",
}


@pytest.fixture
def shell(tmp_path):
    """Runs a script as a user who trusts all certificates that the server will have."""
    pairs = [issue(tmp_path / f"pair{number}", "s3.example.com").parent for number in range(RENEWALS + 1)]
    (tmp_path / "bundle").write_text("".join((pair / "public.crt").read_text() for pair in pairs))
    shutil.copytree(pairs[0], tmp_path / "certificates")
    server = SecureServer(tmp_path / "server", flags=["--certs-dir", str(tmp_path / "certificates")]).start()
    (tmp_path / "file").write_bytes(body(9_000_000))
    (tmp_path / "exchange.py").write_text(BOTO3)
    environment = {
        "PATH": f"{pathlib.Path(sys.executable).parent}:{os.environ['PATH']}", "HOME": str(tmp_path), "ENDPOINT": server.endpoint,
        "AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, "AWS_REGION": REGION, "AWS_DEFAULT_REGION": REGION,
        "AWS_CA_BUNDLE": str(tmp_path / "bundle"), "RESTIC_REPOSITORY": f"s3:{server.endpoint}/backup", "RESTIC_PASSWORD": "password",
        "RCLONE_S3_PROVIDER": "Other", "RCLONE_S3_ENDPOINT": server.endpoint, "RCLONE_S3_ENV_AUTH": "true",
    }

    def run(program, script):
        command = ["bash", "-euo", "pipefail", "-c", script]
        told = subprocess.run(command, cwd=tmp_path, env=environment | {"PROGRAM": program}, capture_output=True, text=True, timeout=300)
        return "" if told.returncode == 0 else f"{program}: {told.returncode}, {told.stdout}{told.stderr}"

    yield server, pairs, run
    server.stop()


@pytest.mark.nightly
def test_no_client_loses_a_request_while_certificates_are_replaced(shell):
    server, pairs, run = shell
    programs = [program for program in CLIENTS if shutil.which(program)]
    assert run("aws", "$PROGRAM --endpoint-url $ENDPOINT s3 mb s3://shared") == ""
    if "restic" in programs:
        assert run("restic", "$PROGRAM --cacert bundle -q init") == ""
    stopping, wrong, rounds = threading.Event(), [], dict.fromkeys(programs, 0)

    def work(program):
        while not stopping.is_set():
            fault = run(program, CLIENTS[program])
            if fault:
                wrong.append(fault)
                return
            rounds[program] += 1

    clients = [threading.Thread(target=work, args=[program]) for program in programs]
    for client in clients:
        client.start()
    certificates = server.flags[-1]
    for pair in pairs[1:]:
        before = dict(rounds)
        for name in ("private.key", "public.crt"):
            shutil.copy(pair / name, certificates)
        server.process.send_signal(signal.SIGHUP)
        wait_until(lambda pair=pair: shown(server) == (pair / "public.crt").read_text(), 60, "the new certificate")
        wait_until(lambda before=before: wrong or all(before[program] < rounds[program] for program in rounds), 120, "a round of each client")
    stopping.set()
    for client in clients:
        client.join()
    assert not wrong
