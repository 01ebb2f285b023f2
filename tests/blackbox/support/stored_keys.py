"""The keys and root credentials on a store's disks, and their rotation."""

import re
import subprocess
import tomllib

from botocore.exceptions import ClientError

from support.cluster import join_token
from support.migration import run
from support.stonecrop import binary, free_port, s3_client

MASTER, ROOT = "encryption-key.toml", "credentials.toml"
GENERATED = {"STONECROP_ACCESS_KEY": None, "STONECROP_SECRET_KEY": None}


def stored_keys(server):
    stored = tomllib.loads((server.disks[0] / ROOT).read_text())
    return stored["access_key"], stored["secret_key"]


def accepts(server, *keys):
    try:
        return "Buckets" in s3_client(server.endpoint, *keys).list_buckets()
    except ClientError:
        return False


def refusal(server):
    """Starts the server, which must refuse. Returns its message."""
    before = len(server.log())
    assert server.spawn().process.wait(120) != 0
    message = server.log()[before:]
    assert "panicked" not in message
    return message.splitlines()[-1]


def write_secret(s3, key="secret", **encryption):
    s3.create_bucket(Bucket=key)
    s3.put_object(Bucket=key, Key="k", Body=key.encode(), **(encryption or {"ServerSideEncryption": "AES256"}))


def is_readable(s3, key="secret"):
    return s3.get_object(Bucket=key, Key="k")["Body"].read() == key.encode()


def lost_flag(server):
    return re.search(r"`(--replace-lost-key \w+)`", refusal(server))[1].split()


def create_key(file, name):
    return subprocess.Popen([binary(), "key", "create", name, "--key-file", file], stdout=subprocess.DEVNULL)


def rotate(server, keys, file, *flags, code=0):
    signing = dict(zip(["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"], keys))
    return run(server, "admin", "rotate-root-secret", file, *flags, code=code, **signing)


def start_nodes(make_server, count, environment=GENERATED):
    address = f"127.0.0.1:{free_port()}"
    first = make_server(flags=["--node-address", address, "--init"], environment=environment).start()
    first.flags.remove("--init")
    joining = ["--join", address, "--token", join_token(first.output_path)]
    others = [make_server(flags=["--node-address", f"127.0.0.1:{free_port()}", *joining], environment=environment) for _ in range(count - 1)]
    return [first, *(other.start() for other in others)]
