"""Runs the client commands of the binary under test."""

import json
import os
import subprocess

from support.stonecrop import ACCESS_KEY, SECRET_KEY, binary


class Commands:
    """Runs commands as a user whose environment names the server, and nothing else."""

    def __init__(self, folder, endpoint):
        self.folder = folder
        home = folder / "home"
        home.mkdir()
        self.environment = {
            "HOME": str(home), "PATH": os.environ["PATH"], "AWS_ENDPOINT_URL": endpoint,
            "AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
        }

    def start(self, *words, **variables):
        environment = {name: value for name, value in (self.environment | variables).items() if value is not None}
        if words[:1] == ("admin",) and "STONECROP_ADMIN_URL" not in variables and "AWS_ENDPOINT_URL" in environment:
            # Without this, a developer's own server at the default admin address would take precedence.
            environment.setdefault("STONECROP_ADMIN_URL", environment["AWS_ENDPOINT_URL"])
        return subprocess.Popen(
            [str(binary()), *words], cwd=self.folder, env=environment,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
        )

    def __call__(self, *words, code=0, said="", standard_input=b"", **variables):
        """Returns the command's standard output. Asserts that it exits with `code`, and that its standard error contains `said`."""
        process = self.start(*words, **variables)
        out, error = process.communicate(standard_input, timeout=240)
        assert process.returncode == code, f"{words}: {process.returncode}, {error.decode()}"
        assert said in error.decode(), words
        return out.decode()

    def json(self, *words, **options):
        return [json.loads(line) for line in self(*words, "--json", **options).splitlines()]
