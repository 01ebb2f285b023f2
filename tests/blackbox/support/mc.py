"""Runs the binary under the name `mc`."""

import json
import os
import subprocess

from support.stonecrop import ACCESS_KEY, SECRET_KEY, binary


class Mc:
    """Runs the binary as `mc` in a folder, with `server` as the alias `store`."""

    def __init__(self, home, server):
        self.home = home
        self.variables = {
            "HOME": home,
            "PATH": os.defpath,
            "MC_HOST_store": server.endpoint.replace("://", f"://{ACCESS_KEY}:{SECRET_KEY}@"),
        }

    def start(self, *words, program="mc", **variables):
        pipes = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE)
        options = {"cwd": self.home, "env": self.variables | variables, "text": True}
        return subprocess.Popen([program, *words], executable=binary().resolve(), **options, **pipes)

    def run(self, *words, code=0, stdin="", **options):
        """Checks the exit code. Returns standard output and standard error."""
        with self.start(*words, **options) as process:
            try:
                output = process.communicate(stdin, timeout=120)
            finally:
                process.kill()
        assert process.returncode == code, (words, *output)
        return output

    def __call__(self, *words, **options):
        return "".join(self.run(*words, **options))

    def json(self, *words, **options):
        return [json.loads(line) for line in self(*words, "--json", **options).splitlines()]

    def keys(self, *words):
        return [entry["key"] for entry in self.json(*words)]
