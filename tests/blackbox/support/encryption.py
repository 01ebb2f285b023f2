"""Key files, customer keys, and an imitation of Vault."""

import base64
import hashlib
import json
import subprocess

from support.http_mock import Handler, Mock
from support.stonecrop import binary

CONTEXT = base64.b64encode(b'{"project": "stonecrop"}').decode()


def customer(byte):
    """Arguments of boto3 for a key of this byte. Of some operations boto3 encodes raw keys itself, but not of all."""
    key = bytes([byte]) * 32
    md5 = hashlib.md5(key).digest()
    encode = lambda raw: base64.b64encode(raw).decode()
    return {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": encode(key), "SSECustomerKeyMD5": encode(md5)}


def key_file(directory):
    path = directory / "keys.toml"
    for name in ("testkey-1", "testkey-2"):
        subprocess.run([binary(), "key", "create", name, "--key-file", path], check=True, capture_output=True)
    return path


class FakeVault(Mock):
    """Answers as Vault's transit engine does; its "encryption" only puts key, context and plaintext side by side."""

    def __init__(self, tls=None):
        super().__init__(FakeVaultHandler, tls, asked=[], keys={"testkey-1", "testkey-2"})


class FakeVaultHandler(Handler):
    def do_POST(self):
        question = json.loads(self.read())
        _, _, mount, verb, key = self.path.split("/")
        self.server.asked.append(verb)
        status, answer = 200, {}
        if self.headers["X-Vault-Token"] != "s.right" or mount != "transit":
            status, answer = 403, {"errors": ["permission denied"]}
        elif key not in self.server.keys:
            status, answer = 400, {"errors": ["encryption key not found"]}
        elif verb == "encrypt":
            inside = json.dumps([key, question["associated_data"], question["plaintext"]])
            answer = {"data": {"ciphertext": "vault:v1:" + base64.b64encode(inside.encode()).decode()}}
        else:
            inside = json.loads(base64.b64decode(question["ciphertext"].removeprefix("vault:v1:")))
            if inside[:2] == [key, question["associated_data"]]:
                answer = {"data": {"plaintext": inside[2]}}
            else:
                status, answer = 400, {"errors": ["cipher: message authentication failed"]}
        self.reply(status, json.dumps(answer).encode())
