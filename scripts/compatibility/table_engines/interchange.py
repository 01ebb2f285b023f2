"""Checks of all six engines, and of the requests that are peculiar to Trino and Flink."""

import time

from support import stonecrop, warehouse

from .embedded import PyIceberg
from .engine import Engine, Rows
from .lake import Engines, expect


def maintain(engines: Engines, tables: list[str]) -> None:
    """Expires all snapshots of `tables` that may expire, and deletes their files."""
    for name in tables:
        update = {"action": "set-properties", "updates": {"history.expire.max-snapshot-age-ms": "1"}}
        engines.catalog.load(name).commit({"requirements": [], "updates": [update]})
    time.sleep(2)
    engines.run("table", "maintain", "lake", "run", "--orphan-age", "1s")


def six_engines(engines: Engines) -> None:
    """Each engine creates, writes and drops tables before and after maintenance, and all write and read those of the others."""
    everyone = engines.all
    tables = {f"db.by_{engine.name.lower()}": engine for engine in everyone}
    for engine in everyone:
        print(f"  {engine.name} {engine.version()}", flush=True)
    rows: dict[str, Rows] = {name: [] for name in tables}

    def write(name: str, writers: list[Engine]) -> None:
        for writer in writers:
            writer.insert(f"lake.{name}", len(rows[name]))
            rows[name].append((len(rows[name]),))
        expect(everyone, f"lake.{name}", rows[name])

    def drop(name: str, owner: Engine) -> None:
        owner.drop(f"lake.{name}")
        assert engines.catalog.request("GET", warehouse.table_path(name)).status == 404, f"{name} was not dropped"

    def use_briefly(name: str, owner: Engine) -> None:
        owner.create(f"lake.{name}")
        owner.insert(f"lake.{name}", -1)
        expect([PyIceberg(engines.server)], f"lake.{name}", [(-1,)])
        drop(name, owner)

    for name, owner in tables.items():
        use_briefly(name, owner)
        owner.create(f"lake.{name}")
        write(name, everyone)
    before = engines.keys("")
    maintain(engines, list(tables))
    assert before - engines.keys(""), "maintenance has deleted no file"
    for name, owner in tables.items():
        assert len(engines.catalog.load(name).metadata["snapshots"]) < len(rows[name]), f"{name}: no snapshot has expired"
        expect(everyone, f"lake.{name}", rows[name])
        write(name, [owner])
        drop(name, owner)
        use_briefly(name, owner)


def drops(engines: Engines) -> None:
    """Trino and Flink request a purge with every DROP TABLE."""
    for engine in [engines.trino, engines.flink]:
        name = engine.name.lower()
        foreign = {f"raw/{name}/export.csv", f"raw/{name}/data/other.parquet", f"raw/{name}/metadata/other.metadata.json"}
        for key in foreign:
            engines.server.client().put_object(Bucket="lake", Key=key, Body=b"foreign")
        engines.catalog.create_table("db.kept", properties={"gc.enabled": "false"}).append(1)
        kept = engines.catalog.load("db.kept").folder
        files = engines.keys(kept)
        engines.catalog.create_table("db.placed", location=f"s3://lake/raw/{name}").append(1)
        engine.drop("lake.db.kept")
        engine.drop("lake.db.placed")
        stonecrop.wait_until(lambda name=name, foreign=foreign: engines.keys(f"raw/{name}/") <= foreign, 10, "the purge")
        assert engines.keys(f"raw/{name}/") == foreign
        assert engines.keys(kept) == files


def trino_statements(engines: Engines) -> None:
    sql = engines.trino.sql
    sql("CREATE SCHEMA lake.plain")
    sql("CREATE TABLE lake.plain.t WITH (partitioning = ARRAY['city']) AS SELECT 1 AS id, 'Oslo' AS city")
    sql("INSERT INTO lake.plain.t VALUES (2, 'São Paulo'), (3, 'Oslo')")
    sql("UPDATE lake.plain.t SET id = 4 WHERE id = 3")
    sql("ALTER TABLE lake.plain.t EXECUTE optimize")
    sql("ANALYZE lake.plain.t")
    sql("ALTER TABLE lake.plain.t RENAME TO lake.plain.renamed")
    sql("CREATE VIEW lake.plain.v AS SELECT max(id) AS id FROM lake.plain.renamed")
    sql("CREATE OR REPLACE VIEW lake.plain.v AS SELECT sum(id) AS total FROM lake.plain.renamed")
    maintain(engines, ["plain.renamed"])
    assert sql("SELECT total FROM lake.plain.v") == [(7,)]
    expect([engines.trino, PyIceberg(engines.server)], "lake.plain.renamed", [(1, "Oslo"), (2, "São Paulo"), (4, "Oslo")])
    # Trino 476 fails before its commit if the new table lacks a former partition column.
    sql("CREATE OR REPLACE TABLE lake.plain.renamed AS SELECT 'new' AS word, 'Rome' AS city")
    expect([engines.trino, PyIceberg(engines.server)], "lake.plain.renamed", [("new", "Rome")])
    folder = engines.catalog.load("plain.renamed").folder
    sql("DROP SCHEMA lake.plain CASCADE")
    stonecrop.wait_until(lambda: not engines.keys(folder), 10, "the purge")


def flink_resumes(engines: Engines) -> None:
    """A job stops, another writer commits, and maintenance runs. The job must then continue without losing or repeating a row."""
    flink, reader, inbox = engines.flink, PyIceberg(engines.server), engines.server.root / "inbox"
    options = f"'connector' = 'filesystem', 'path' = '{inbox.as_uri()}', 'format' = 'raw', 'source.monitor-interval' = '1s'"
    job = [f"CREATE TEMPORARY TABLE inbox (line STRING) WITH ({options})", "INSERT INTO lake.db.events SELECT CAST(line AS BIGINT) FROM inbox"]

    def feed(value: int) -> None:
        (inbox / ".next").write_text(str(value))
        (inbox / ".next").rename(inbox / str(value))
        stonecrop.wait_until(lambda: (value,) in reader.read("lake.db.events"), 30, "Flink's commit")

    inbox.mkdir()
    flink.create("lake.db.events")
    flink.start_job(*job)
    feed(1)
    savepoint = flink.stop_job()
    reader.insert("lake.db.events", 2)
    maintain(engines, ["db.events"])
    flink.start_job(*job, savepoint=savepoint)
    feed(3)
    flink.stop_job()
    expect([flink, reader], "lake.db.events", [(1,), (2,), (3,)])


def fork_writers(engines: Engines) -> None:
    """All engines read a fork, all but ClickHouse write it, and its origin stays unchanged."""
    everyone = engines.all
    writers = [engine for engine in everyone if engine is not engines.clickhouse]
    PyIceberg(engines.server).create("lake.db.shared")
    engines.run("fork", "lake", "trial")
    before = engines.keys("")
    # Its INSERT also loads the table without requesting credentials, like a client that would write to the origin.
    try:
        engines.clickhouse.insert("trial.db.shared", -1)
    except Exception as error:
        assert "need credentials from the catalog" in str(error), error
    else:
        raise AssertionError("ClickHouse can write a fork now. Correct docs/reference/tables.md")
    for value, writer in enumerate(writers):
        writer.insert("trial.db.shared", value)
    expect(everyone, "trial.db.shared", [(value,) for value in range(len(writers))])
    expect(everyone, "lake.db.shared", [])
    assert engines.keys("") <= before
