"""Writes the Parquet files of this folder, all of which hold the rows of rows.jsonl. Needs pyarrow and duckdb."""

import json
import os
from datetime import date, datetime
from decimal import Decimal
from pathlib import Path

import duckdb
import pyarrow as pa
from pyarrow.parquet import write_table

os.chdir(Path(__file__).parent)
schema = pa.schema(
    [
        pa.field("id", pa.int32(), nullable=False),
        ("big", pa.uint64()),
        ("name", pa.string()),
        ("flag", pa.bool_()),
        ("ratio", pa.float32()),
        ("price", pa.decimal128(38, 2)),
        ("day", pa.date32()),
        ("at", pa.timestamp("us", "UTC")),
        ("items", pa.list_(pa.struct([("n", pa.int64()), ("more", pa.list_(pa.float64()))]))),
        ("labels", pa.map_(pa.string(), pa.string())),
    ]
)
readers = {"ratio": float, "price": Decimal, "day": lambda text: date.fromisoformat(text[:-1]), "at": datetime.fromisoformat}
rows = []
for line in Path("rows.jsonl").read_text().splitlines():
    exact = json.loads(line, parse_float=str)
    rows.append(json.loads(line) | {name: read(exact[name]) for name, read in readers.items() if exact[name] is not None})
table = pa.Table.from_pylist(rows, schema)

small = {"store_schema": False, "write_statistics": False}
plain = small | {"use_dictionary": False}
deltas = dict.fromkeys(["id", "big", "at"], "DELTA_BINARY_PACKED") | dict.fromkeys(["name", "price"], "DELTA_BYTE_ARRAY")
split = dict.fromkeys(["id", "ratio", "price"], "BYTE_STREAM_SPLIT") | {"name": "DELTA_LENGTH_BYTE_ARRAY"}
write_table(table, "plain.parquet", compression="none", data_page_size=1, write_batch_size=2, **plain)
write_table(table, "dictionary-gzip.parquet", compression="gzip", row_group_size=3, write_page_checksum=True, **small)
write_table(table, "delta-v2.parquet", compression="snappy", data_page_version="2.0", column_encoding=deltas, **plain)
write_table(table, "split-lz4.parquet", compression="lz4", column_encoding=split, **plain)
duckdb.from_arrow(table).write_parquet("duckdb-zstd.parquet", compression="zstd")
