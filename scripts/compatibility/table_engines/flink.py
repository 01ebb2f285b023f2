"""Flink, as an embedded cluster that flink/Shell.java controls."""

import json
import pathlib
import select
import subprocess
from typing import Any

from support import stonecrop

from . import install
from .engine import Refused, Rows, SqlEngine, configuration

REQUEST_SECONDS_MAX = 300
LOOPBACK = dict.fromkeys(["rest.bind-address", "jobmanager.bind-host", "taskmanager.bind-host", "taskmanager.host"], "127.0.0.1")
SETTINGS = LOOPBACK | {"parallelism.default": "1", "restart-strategy.type": "none", "execution.runtime-mode": "batch"}
# Flink's own distribution opens these packages too. Its serializer needs them.
OPENED = [f"--add-opens=java.base/java.{package}=ALL-UNNAMED" for package in ["lang", "nio", "util"]]


class Flink(SqlEngine):
    def __init__(self, server: stonecrop.Server, cache: pathlib.Path) -> None:
        jars = ":".join(map(str, install.flink_jars(cache)))
        command = ["java", "-XX:TieredStopAtLevel=1", *OPENED, "-cp", jars, str(install.FLINK_SOURCES / "Shell.java")]
        self.server, self.log = server, server.root / "flink.log"
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(command, cwd=server.root, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()

    def version(self) -> str:
        return f"{install.FLINK} with Iceberg {install.ICEBERG}"

    def sql(self, statement: str, warehouse: str = "lake") -> Rows:
        return self.request(settings=SETTINGS, statements=[self.catalog(warehouse), statement])

    def start_job(self, *statements: str, savepoint: str | None = None) -> None:
        """Starts a streaming job, which commits at every checkpoint."""
        settings = SETTINGS | {"execution.runtime-mode": "streaming", "execution.checkpointing.interval": "1s"}
        if savepoint:
            settings["execution.state-recovery.path"] = savepoint
        self.request(settings=settings, statements=[self.catalog("lake"), *statements], detach=True)

    def stop_job(self) -> str:
        """Stops the streaming job, and returns the path of its savepoint."""
        return str(self.request(savepoints=(self.server.root / "savepoints").as_uri())[0][0])

    def catalog(self, warehouse: str) -> str:
        return configuration("Flink", self.server, warehouse)

    def request(self, **request: Any) -> Rows:
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(json.dumps(request).encode() + b"\n")
        self.process.stdin.flush()
        if not select.select([self.process.stdout], [], [], REQUEST_SECONDS_MAX)[0]:
            self.close()
            raise TimeoutError(f"Flink has not responded to {request}")
        line = self.process.stdout.readline()
        assert line, f"Flink has stopped.\n{self.log.read_text()[-3000:]}"
        response = json.loads(line)
        if "error" in response:
            raise Refused("\n".join(line for line in response["error"].splitlines() if not line.startswith("\t")))
        return [tuple(row) for row in response["rows"]]
