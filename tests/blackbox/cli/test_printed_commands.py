"""A name stays one word in a printed command, and one segment in the path of an admin request."""

import re
import subprocess

from support.operators import Signer
from support.stonecrop import binary


def test_a_shell_reads_the_key_in_a_printed_command(make_server, tmp_path):
    server = make_server(flags=["--create-bucket", "team"]).start()
    s3, keys = server.client(), ["Ann's report; echo $HOME", "line\n1 \u202e'\\"]
    for key in keys:
        s3.put_object(Bucket="team", Key=key, Body=b"text")
    s3.create_bucket(Bucket="team--at-monday")
    variables = {"HOME": str(tmp_path), "AWS_ENDPOINT_URL": server.endpoint, "AWS_ACCESS_KEY_ID": "root", "AWS_SECRET_ACCESS_KEY": "rootsecret"}
    for key in keys:
        done = subprocess.run([binary(), "rm", "--versions", "--yes", f"s3://team/{key}"], env=variables, capture_output=True, text=True, check=True)
        word = re.search("`stonecrop locate (.*)`", done.stderr)[1]
        assert subprocess.check_output(["bash", "-c", f"printf '[%s]' {word}"], text=True) == f"[s3://team/{key}]"


def test_a_name_reaches_its_admin_route(make_server):
    root = Signer(make_server().start())
    for name in ("a/b", "a%2Fb", "a?b#c"):
        for command in (f"account delete {name}", f"disk online {name}"):
            assert name in root.refusal(command), command
        assert "target name is unknown" in root.refusal(f"notify test {name}")
