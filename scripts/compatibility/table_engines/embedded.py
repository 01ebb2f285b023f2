"""The engines that run in this process: ClickHouse (as chDB), DuckDB and PyIceberg."""

import importlib.metadata
import json
import pathlib
from typing import Any

from support import stonecrop, warehouse as clients

from . import install
from .engine import Engine, Rows, SqlEngine, configuration


class ClickHouse(SqlEngine):
    def __init__(self, server: stonecrop.Server, cache: pathlib.Path) -> None:
        install.python_package(cache, "chdb", install.CHDB)
        from chdb.session import Session

        self.server, self.session = server, Session(str(server.root / "clickhouse"))
        self.databases: set[str] = set()

    def close(self) -> None:
        self.session.close()

    def version(self) -> str:
        return str(self.sql("SELECT version()")[0][0])

    def sql(self, statement: str, warehouse: str = "lake") -> Rows:
        if warehouse not in self.databases:
            self.session.query(configuration("ClickHouse", self.server, warehouse))
            self.session.query("SET output_format_json_quote_64bit_integers = 0")
            self.databases.add(warehouse)
        return [tuple(json.loads(line)) for line in str(self.session.query(statement, "JSONCompactEachRow")).splitlines()]

    def run_on(self, table: str, template: str) -> Rows:
        warehouse, _, name = table.partition(".")
        return self.sql(template.format(f"{warehouse}.`{name}`"), warehouse)

    def create(self, table: str) -> None:
        self.run_on(table, "CREATE TABLE {} (id Nullable(Int64))")


class DuckDB(SqlEngine):
    def __init__(self, server: stonecrop.Server) -> None:
        self.server = server

    def version(self) -> str:
        return importlib.metadata.version("duckdb")

    def sql(self, statement: str, warehouse: str = "lake") -> Rows:
        """Runs a statement in a new session, in which the warehouse is always named `lake`."""
        with clients.duckdb(self.server, warehouse) as session:
            return session.execute(statement).fetchall()

    def run_on(self, table: str, template: str) -> Rows:
        warehouse, _, name = table.partition(".")
        return self.sql(template.format(f"lake.{name}"), warehouse)


class PyIceberg(Engine):
    def __init__(self, server: stonecrop.Server) -> None:
        self.server = server

    def version(self) -> str:
        return importlib.metadata.version("pyiceberg")

    def locate(self, table: str) -> tuple[Any, str]:
        """Returns the catalog of a table, and its name there."""
        warehouse, _, name = table.partition(".")
        return clients.pyiceberg(self.server, warehouse), name

    def load(self, table: str) -> Any:
        catalog, name = self.locate(table)
        return catalog.load_table(name)

    def create(self, table: str) -> None:
        import pyarrow

        catalog, name = self.locate(table)
        catalog.create_table(name, pyarrow.schema([("id", pyarrow.int64())]))

    def insert(self, table: str, value: int) -> None:
        clients.insert(self.load(table), (value,))

    def read(self, table: str) -> Rows:
        return clients.scan(self.load(table))

    def drop(self, table: str) -> None:
        catalog, name = self.locate(table)
        catalog.drop_table(name)
