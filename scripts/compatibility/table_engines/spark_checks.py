"""Checks of Spark's statements and procedures, whose results PyIceberg and DuckDB also read."""

from support import stonecrop, warehouse

from .lake import Engines


def writes(engines: Engines) -> None:
    engines.spark("CREATE TABLE lake.db.t PARTITIONED BY (city) AS SELECT 1L AS id, 'Oslo' AS city")
    warehouse.insert(engines.pyiceberg("db.t"), (2, "São Paulo"))
    engines.duckdb("INSERT INTO lake.db.t VALUES (3, 'Oslo'), (4, 'Oslo'); DELETE FROM lake.db.t WHERE id = 4")
    engines.expect("db.t", [(1, "Oslo"), (2, "São Paulo"), (3, "Oslo")])
    engines.spark("ALTER TABLE lake.db.t CREATE TAG first")
    engines.spark("ALTER TABLE lake.db.t ADD COLUMN score int")
    engines.spark("MERGE INTO lake.db.t t USING (SELECT 2 AS id) s ON t.id = s.id WHEN MATCHED THEN UPDATE SET score = 9")
    engines.spark("ALTER TABLE lake.db.t RENAME TO db.renamed")
    engines.expect("db.renamed", [(1, "Oslo", None), (2, "São Paulo", 9), (3, "Oslo", None)])
    engines.spark("REPLACE TABLE lake.db.renamed AS SELECT 'new' AS word")
    engines.expect("db.renamed", [("new",)])
    assert engines.spark("SELECT sum(id) FROM lake.db.renamed VERSION AS OF 'first'") == [(6,)]


def versions(engines: Engines) -> None:
    """Upgrades a table from format version 1 to 3, which has deletion vectors and row lineage."""
    engines.spark("CREATE TABLE lake.db.v TBLPROPERTIES ('format-version' = '1') AS SELECT id FROM range(5)")
    warehouse.insert(engines.pyiceberg("db.v"), (5,))
    for version in (2, 3):
        engines.spark(f"ALTER TABLE lake.db.v SET TBLPROPERTIES ('format-version' = '{version}', 'write.delete.mode' = 'merge-on-read')")
        engines.spark(f"DELETE FROM lake.db.v WHERE id = {version}")
    assert ("PUFFIN",) in engines.spark("SELECT file_format FROM lake.db.v.delete_files")
    engines.expect("db.v", [(0,), (1,), (4,), (5,)])
    engines.spark("CREATE TABLE lake.db.v3 TBLPROPERTIES ('format-version' = '3') AS SELECT id FROM range(2)")
    engines.duckdb("INSERT INTO lake.db.v3 VALUES (2)")
    engines.spark("INSERT INTO lake.db.v3 VALUES (3)")
    engines.expect("db.v3", [(0,), (1,), (2,), (3,)])
    assert engines.spark("SELECT count(DISTINCT _row_id) FROM lake.db.v3") == [(4,)]


def views(engines: Engines) -> None:
    engines.duckdb("CREATE TABLE lake.db.base AS SELECT range AS id FROM range(4)")
    engines.spark("CREATE VIEW lake.db.draft AS SELECT max(id) AS id FROM lake.db.base")
    engines.spark("CREATE OR REPLACE VIEW lake.db.draft AS SELECT sum(id) AS total FROM lake.db.base")
    engines.spark("ALTER VIEW lake.db.draft RENAME TO lake.db.total")
    assert engines.spark("SELECT total FROM lake.db.total") == [(6,)]
    assert warehouse.pyiceberg(engines.server, "lake").list_views("db") == [("db", "total")]
    assert "SELECT sum(id)" in engines.run("table", "show", "lake", "db.total")
    engines.spark("DROP VIEW lake.db.total")


def maintenance(engines: Engines) -> None:
    table = warehouse.Warehouse(engines.server, "lake").create_table("db.m").append(1).append(2)
    replaced = table.data_files()
    engines.spark("CALL lake.system.rewrite_data_files(table => 'db.m', options => map('rewrite-all', 'true'))")
    engines.spark("CALL lake.system.rewrite_manifests('db.m')")
    engines.spark("CALL lake.system.compute_table_stats('db.m')")
    engines.spark("CALL lake.system.expire_snapshots('db.m', TIMESTAMP '2100-01-01 00:00:00')")
    assert [table.file_request("HEAD", path).status for path in replaced] == [404, 404]
    assert engines.spark("CALL lake.system.remove_orphan_files(table => 'db.m', prefix_listing => true)") == []
    engines.expect("db.m", [(1,), (2,)])


def purge(engines: Engines) -> None:
    """The manual's configuration leaves a purge to the server. Without that option, Spark deletes the files after the drop."""
    for catalog, delegation in [("vending", "vended-credentials"), ("signing", "remote-signing")]:
        engines.attach(catalog, "lake", delegation)
        engines.spark(f"SET `spark.sql.catalog.{catalog}.rest-catalog-purge`=false")
    is_empty = lambda: not engines.server.client().list_objects_v2(Bucket="lake", Prefix="tables/p-")["KeyCount"]
    for catalog in ["lake", "vending", "signing"]:
        warehouse.Warehouse(engines.server, "lake").create_table("db.p").append(1)
        assert not is_empty()
        engines.spark(f"DROP TABLE {catalog}.db.p PURGE")
        stonecrop.wait_until(is_empty, 10, "the purge")
    engines.server.client().put_object(Bucket="lake", Key="raw/spark/data/other.parquet", Body=b"foreign")
    engines.spark("CREATE TABLE lake.db.placed LOCATION 's3://lake/raw/spark' AS SELECT 1L AS id")
    engines.spark("DROP TABLE lake.db.placed PURGE")
    stonecrop.wait_until(lambda: engines.keys("raw/spark/") == {"raw/spark/data/other.parquet"}, 10, "the purge")


def forks(engines: Engines) -> None:
    engines.spark("CREATE TABLE lake.db.f AS SELECT id FROM range(2)")
    digest = engines.run("digest", "lake")
    for fork, delegation in [("vended", "vended-credentials"), ("signed", "remote-signing")]:
        engines.run("fork", "lake", fork)
        engines.attach(fork, fork, delegation)
        engines.spark(f"UPDATE {fork}.db.f SET id = 7 WHERE id = 0")
        engines.duckdb("INSERT INTO lake.db.f VALUES (8)", fork)
        warehouse.insert(engines.pyiceberg("db.f", fork), (9,))
        engines.spark(f"CREATE TABLE {fork}.db.copy AS SELECT * FROM {fork}.db.f")
        engines.expect("db.copy", [(1,), (7,), (8,), (9,)], fork)
        engines.refuse(f"CALL {fork}.system.expire_snapshots('db.f')", "GC is disabled")
    engines.expect("db.f", [(0,), (1,)])
    assert engines.run("digest", "lake") == digest


def metadata_tables(engines: Engines) -> None:
    s3, journal = engines.server.client(), {"RecordExpiration": {"Expiration": "DISABLED"}}
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="cat", Body=b"1", Tagging="kind=cat", Metadata={"camera": "x100"})
    wanted = {"JournalTableConfiguration": journal, "InventoryTableConfiguration": {"ConfigurationState": "ENABLED"}}
    s3.create_bucket_metadata_configuration(Bucket="photos", MetadataConfiguration=wanted)
    s3.put_object(Bucket="photos", Key="dog", Body=b"22", Tagging="kind=dog")
    bucket = s3.list_buckets(Prefix="tables-")["Buckets"][0]["Name"]
    for table in ["inventory", "journal"]:
        stonecrop.wait_until(lambda table=table: warehouse.Warehouse(engines.server, bucket).load(f"b_photos.{table}").snapshot, 120)
    engines.attach("objects", bucket)
    found = engines.spark("SELECT size, user_metadata FROM objects.b_photos.inventory WHERE key = 'cat' AND object_tags['kind'] = 'cat'")
    assert found == [(1, {"camera": "x100"})], found
    recent = "record_timestamp > TIMESTAMP_NTZ '2020-01-01' AND record_type = 'CREATE'"
    found = engines.spark(f"SELECT key, is_multipart, object_tags, user_metadata FROM objects.b_photos.journal WHERE {recent}")
    assert found == [("dog", False, {"kind": "dog"}, {})], found
