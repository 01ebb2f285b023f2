"""Trino, as a server with one node."""

import json
import pathlib
import subprocess
import urllib.request
from typing import Any

from support import stonecrop

from . import install
from .engine import Refused, Rows, SqlEngine, configuration, properties

START_SECONDS_MAX = 300


class Trino(SqlEngine):
    def __init__(self, server: stonecrop.Server, cache: pathlib.Path, java: str) -> None:
        home, directory, port = install.trino(cache), server.root / "trino", stonecrop.free_port()
        self.server, self.url, self.log = server, f"http://127.0.0.1:{port}", directory / "log"
        self.catalogs: set[str] = set()
        settings = {
            "catalog.management": "dynamic",
            "catalog.store": "memory",
            "discovery.uri": self.url,
            "http-server.http.port": port,
            "node.bind-ip": "127.0.0.1",
            "node.environment": "test",
            "node.internal-address": "127.0.0.1",
            "plugin.dir": home / "plugin",
        }
        directory.mkdir()
        (directory / "config.properties").write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        flags = ["-Xmx3G", "-XX:TieredStopAtLevel=1", "-Djdk.attach.allowAttachSelf=true", "-Dconfig=config.properties"]
        with open(self.log, "wb") as log:
            command = [java, *flags, "-cp", f"{home}/lib/*", "io.trino.server.TrinoServer"]
            self.process = subprocess.Popen(command, cwd=directory, stdout=log, stderr=log)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()

    def has_started(self) -> bool:
        text = self.log.read_text()
        assert self.process.poll() is None, f"Trino has stopped. It needs Java 24 or newer; see --trino-java.\n{text[-3000:]}"
        return "SERVER STARTED" in text

    def version(self) -> str:
        return str(self.sql("SELECT version()")[0][0])

    def sql(self, statement: str, warehouse: str = "lake") -> Rows:
        if warehouse not in self.catalogs:
            stonecrop.wait_until(self.has_started, START_SECONDS_MAX, "Trino")
            settings = properties(configuration("Trino", self.server, warehouse))
            connector = settings.pop("connector.name")
            listed = ", ".join(f"\"{name}\" = '{value}'" for name, value in settings.items())
            self.execute(f"CREATE CATALOG {warehouse} USING {connector} WITH ({listed})")
            self.catalogs.add(warehouse)
        return self.execute(statement)

    def execute(self, statement: str) -> Rows:
        page, rows = self.request(f"{self.url}/v1/statement", statement.encode()), []
        while True:
            if "error" in page:
                raise Refused(f"{statement}: {json.dumps(page['error'], indent=1)[:6000]}")
            rows += [tuple(row) for row in page.get("data", [])]
            if "nextUri" not in page:
                return rows
            page = self.request(page["nextUri"], None)

    def request(self, url: str, body: bytes | None) -> Any:
        with urllib.request.urlopen(urllib.request.Request(url, body, {"X-Trino-User": "test"}), timeout=120) as response:
            return json.load(response)
