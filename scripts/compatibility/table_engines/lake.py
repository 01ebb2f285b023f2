"""The warehouse `lake` with its engines, which start on first use."""

import contextlib
import functools
import os
import pathlib
from typing import Any

from support import stonecrop, warehouse
from support.commands import Commands

from .embedded import ClickHouse, DuckDB, PyIceberg
from .engine import Engine, Rows
from .flink import Flink
from .spark import Spark
from .trino import Trino


class Engines:
    """The clients of one server. None has S3 keys of its own. `stack` stops them."""

    def __init__(self, server: stonecrop.Server, stack: contextlib.ExitStack, cache: pathlib.Path, trino_java: str) -> None:
        # A path without table credentials must not go to Amazon.
        os.environ.update(AWS_ENDPOINT_URL=server.endpoint, AWS_REGION=stonecrop.REGION, AWS_EC2_METADATA_DISABLED="true")
        self.server, self.stack, self.cache, self.trino_java = server, stack, cache, trino_java
        self.run = Commands(server.root, server.endpoint)
        self.run("mb", "lake")
        self.catalog = warehouse.Warehouse(server, "lake")
        self.catalog.create_namespace("db")

    @functools.cached_property
    def spark_engine(self) -> Spark:
        return self.stack.enter_context(contextlib.closing(Spark(self.server, self.cache)))

    @functools.cached_property
    def trino(self) -> Trino:
        return self.stack.enter_context(contextlib.closing(Trino(self.server, self.cache, self.trino_java)))

    @functools.cached_property
    def flink(self) -> Flink:
        return self.stack.enter_context(contextlib.closing(Flink(self.server, self.cache)))

    @functools.cached_property
    def clickhouse(self) -> ClickHouse:
        return self.stack.enter_context(contextlib.closing(ClickHouse(self.server, self.cache)))

    @property
    def all(self) -> list[Engine]:
        return [self.trino, self.flink, self.spark_engine, self.clickhouse, DuckDB(self.server), PyIceberg(self.server)]

    def attach(self, catalog: str, bucket: str, delegation: str = "vended-credentials") -> None:
        self.spark_engine.attach(catalog, bucket, delegation)

    def spark(self, statement: str) -> Rows:
        return self.spark_engine.sql(statement)

    def refuse(self, statement: str, reason: str) -> None:
        try:
            self.spark(statement)
        except Exception as error:
            assert reason in str(error), error
        else:
            raise AssertionError(f"not refused: {statement}")

    def duckdb(self, statement: str, bucket: str = "lake") -> Rows:
        return DuckDB(self.server).sql(statement, bucket)

    def pyiceberg(self, table: str, bucket: str = "lake") -> Any:
        return PyIceberg(self.server).load(f"{bucket}.{table}")

    def expect(self, table: str, rows: Rows, bucket: str = "lake") -> None:
        """Checks the rows that Spark, DuckDB and PyIceberg read."""
        expect([self.spark_engine, DuckDB(self.server), PyIceberg(self.server)], f"{bucket}.{table}", rows)

    def keys(self, prefix: str) -> set[str]:
        pages = self.server.client().get_paginator("list_objects_v2").paginate(Bucket="lake", Prefix=prefix)
        return {entry["Key"] for page in pages for entry in page.get("Contents", [])}


def expect(readers: list[Engine], table: str, rows: Rows) -> None:
    found = {reader.name: reader.read(table) for reader in readers}
    assert found == dict.fromkeys(found, rows), f"{table}: expected {rows}, found {found}"
