"""Spark, in a local session."""

import os
import pathlib

from support import stonecrop

from . import install
from .engine import Rows, SqlEngine, configuration, properties


class Spark(SqlEngine):
    def __init__(self, server: stonecrop.Server, cache: pathlib.Path) -> None:
        packages = install.python_package(cache, "pyspark", install.SPARK)
        os.environ.update(SPARK_HOME=str(packages / "pyspark"), SPARK_LOCAL_IP="127.0.0.1")
        from pyspark.sql import SparkSession

        settings = {
            "spark.driver.extraClassPath": ":".join(map(str, install.iceberg_jars(cache, "iceberg-spark-runtime-4.1_2.13"))),
            "spark.driver.extraJavaOptions": "-XX:TieredStopAtLevel=1",
            "spark.driver.host": "127.0.0.1",
            "spark.log.level": "ERROR",
            "spark.sql.extensions": properties(configuration("Spark", server, "lake"))["spark.sql.extensions"],
            "spark.sql.shuffle.partitions": "1",
            "spark.sql.warehouse.dir": str(server.root / "spark"),
            "spark.ui.enabled": "false",
            "spark.ui.showConsoleProgress": "false",
        }
        self.server = server
        self.session = SparkSession.builder.master("local[1]").config(map=settings).getOrCreate()

    def close(self) -> None:
        self.session.stop()

    def version(self) -> str:
        return f"{self.session.version} with Iceberg {install.ICEBERG}"

    def attach(self, catalog: str, warehouse: str, delegation: str = "vended-credentials") -> None:
        prefix = f"spark.sql.catalog.{catalog}"
        settings = {name: value for name, value in properties(configuration("Spark", self.server, catalog)).items() if name.startswith(prefix)}
        # Other engines change the tables between two statements.
        changes = {"warehouse": warehouse, "header.X-Iceberg-Access-Delegation": delegation, "cache-enabled": "false"}
        for name, value in (settings | {f"{prefix}.{name}": value for name, value in changes.items()}).items():
            self.session.conf.set(name, value)

    def sql(self, statement: str, warehouse: str = "lake") -> Rows:
        if self.session.conf.get(f"spark.sql.catalog.{warehouse}", None) is None:
            self.attach(warehouse, warehouse)
        return [tuple(row) for row in self.session.sql(statement).collect()]
