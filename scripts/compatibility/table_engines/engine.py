"""What the engines have in common: their statements, and their configurations in the manual."""

import abc
import re
from typing import Any

from support import stonecrop

Rows = list[tuple[Any, ...]]
MANUAL = stonecrop.ROOT / "docs/use/tables.md"


class Refused(Exception):
    """An engine has returned an error."""


class Engine(abc.ABC):
    """One client of the catalog. A table is named `WAREHOUSE.NAMESPACE.TABLE`, and those of `create` have the column `id`."""

    @property
    def name(self) -> str:
        return type(self).__name__

    @abc.abstractmethod
    def version(self) -> str: ...

    @abc.abstractmethod
    def create(self, table: str) -> None: ...

    @abc.abstractmethod
    def insert(self, table: str, value: int) -> None: ...

    @abc.abstractmethod
    def read(self, table: str) -> Rows:
        """Returns the sorted rows."""

    @abc.abstractmethod
    def drop(self, table: str) -> None: ...


class SqlEngine(Engine):
    """An engine that accepts standard statements."""

    @abc.abstractmethod
    def sql(self, statement: str, warehouse: str = "lake") -> Rows:
        """Runs a statement in a session that has `warehouse` as a catalog of the same name."""

    def run_on(self, table: str, template: str) -> Rows:
        return self.sql(template.format(table), table.partition(".")[0])

    def create(self, table: str) -> None:
        self.run_on(table, "CREATE TABLE {} (id BIGINT)")

    def insert(self, table: str, value: int) -> None:
        self.run_on(table, f"INSERT INTO {{}} VALUES ({value})")

    def read(self, table: str) -> Rows:
        return sorted(self.run_on(table, "SELECT * FROM {}"))

    def drop(self, table: str) -> None:
        self.run_on(table, "DROP TABLE {}")


def configuration(heading: str, server: stonecrop.Server, warehouse: str) -> str:
    """Returns the manual's first code block below `heading`, for `warehouse` on `server`."""
    found = re.search(rf"^### {heading}\n.*?^```\w+\n(.*?)^```", MANUAL.read_text(), re.MULTILINE | re.DOTALL)
    assert found, f"{MANUAL} has no configuration for {heading}"
    text = re.sub(r"\blake\b", warehouse, found[1]).replace("https://s3.example.com", server.endpoint)
    return text.replace("ACCESS_KEY:SECRET_KEY", f"{stonecrop.ACCESS_KEY}:{stonecrop.SECRET_KEY}")


def properties(text: str) -> dict[str, str]:
    return dict(line.split("=", 1) for line in text.splitlines())
