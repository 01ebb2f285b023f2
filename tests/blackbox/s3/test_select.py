"""SelectObjectContent through boto3 and the aws CLI. The dialect and the formats are tested in `crates/services/s3-select`."""

import bz2
import gzip
import json
import os
import subprocess
import sys

import pytest
from botocore.exceptions import ClientError, EventStreamError

from support.commands import Commands
from support.errors import code
from support.identities import Identity, allow
from support.stonecrop import ACCESS_KEY, REGION, ROOT, SECRET_KEY

pytestmark = pytest.mark.first_answer

SAMPLES = ROOT / "crates/services/s3-select/tests/samples"
ALL = "SELECT * FROM S3Object"
NUMBERS = "".join(f"{number},{'x' * 500}\n" for number in range(3000)).encode()


def events(s3, bucket, sql=ALL, source=None, target=None, **more):
    formats = {"InputSerialization": source or {"CSV": {}}, "OutputSerialization": target or {"CSV": {}}}
    return s3.select_object_content(Bucket=bucket, Key="table", Expression=sql, ExpressionType="SQL", **formats, **more)["Payload"]


def records(stream):
    *others, last = stream
    assert last == {"End": {}}
    return b"".join(event["Records"]["Payload"] for event in others if "Records" in event)


def select(*arguments, **more):
    return records(events(*arguments, **more))


@pytest.mark.basic
@pytest.mark.on_cluster
@pytest.mark.parametrize("compression, pack", [("NONE", bytes), ("GZIP", gzip.compress), ("BZIP2", bz2.compress)])
def test_records_are_followed_by_exact_counts(s3, bucket, compression, pack):
    stored, source = pack(NUMBERS[:777]) + pack(NUMBERS[777:]), {"CSV": {}, "CompressionType": compression}
    s3.put_object(Bucket=bucket, Key="table", Body=stored)
    answer = [event for event in events(s3, bucket, ALL, source, RequestProgress={"Enabled": True}) if "Cont" not in event]
    assert records(answer) == NUMBERS
    counts = {"Details": {"BytesScanned": len(stored), "BytesProcessed": len(NUMBERS), "BytesReturned": len(NUMBERS)}}
    assert answer[-3:-1] == [{"Progress": counts}, {"Stats": counts}]
    if compression != "NONE":
        s3.put_object(Bucket=bucket, Key="table", Body=pack(b"a,b\n")[:-3])
        assert code(select, s3, bucket, ALL, source) == "TruncatedInput"


def test_scan_ranges_share_an_object(s3, bucket):
    s3.put_object(Bucket=bucket, Key="table", Body=b"n,text\n" + NUMBERS)
    formats = {"CSV": {"FileHeaderInfo": "USE"}}, {"CSV": {"RecordDelimiter": "\r\n"}}
    ranges = [{"Start": start, "End": start + 599_999} for start in range(0, len(NUMBERS), 600_000)]
    parts = [select(s3, bucket, "SELECT n FROM S3Object", *formats, ScanRange=part) for part in ranges]
    assert all(parts) and b"".join(parts) == b"".join(b"%d\r\n" % number for number in range(3000))


def test_errors_come_before_the_records_or_end_them(s3, bucket):
    assert code(select, s3, bucket) == "NoSuchKey"
    s3.put_object(Bucket=bucket, Key="table", Body=NUMBERS + b"many,x\n")
    with pytest.raises(ClientError, match="ParseSelectMissingFrom.*at character 10"):
        select(s3, bucket, "SELECT * FORM S3Object")
    with pytest.raises(EventStreamError, match='CastFailed.*"many"'):
        select(s3, bucket, f"{ALL} WHERE CAST(_1 AS INT) >= 0")


def test_a_query_needs_what_reading_needs(server, s3, bucket):
    tagged = {"StringEquals": {"s3:ExistingObjectTag/open": "yes"}}
    reader = Identity(server, ACCESS_KEY, SECRET_KEY).user(f"reader-{bucket}", allow("s3:GetObject", Condition=tagged)).s3
    assert code(select, reader, bucket) == "AccessDenied"
    s3.put_object(Bucket=bucket, Key="table", Body=b"old", Tagging="open=yes")
    s3.create_bucket(Bucket=f"{bucket}--at-then")
    assert select(reader, bucket) == b"old\n"
    s3.put_object(Bucket=bucket, Key="table", Body=b"new")
    assert select(s3, f"{bucket}--at-then") == b"old\n"
    assert code(select, reader, bucket) == code(select, reader, f"{bucket}--at-then") == "AccessDenied"


def test_parquet_is_read_with_its_customers_key(s3, bucket):
    key, asked = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": os.urandom(32)}, (s3, bucket, ALL, {"Parquet": {}}, {"JSON": {}})
    s3.put_object(Bucket=bucket, Key="table", Body=(SAMPLES / "duckdb-zstd.parquet").read_bytes(), **key)
    assert select(*asked, **key) == (SAMPLES / "rows.jsonl").read_bytes()
    for wrong in ({}, key | {"SSECustomerKey": os.urandom(32)}):
        assert code(select, *asked, **wrong) == code(s3.get_object, Bucket=bucket, Key="table", **wrong) is not None


def test_a_query_whose_client_leaves_makes_way_for_the_next(make_server):
    # With so little memory one query runs at a time, and this one would for hours.
    s3 = make_server(disks=2, flags=["--memory", "256MiB"]).start().client()
    s3.create_bucket(Bucket="tables")
    s3.put_object(Bucket="tables", Key="table", Body=bz2.compress(b"1\n" * 100_000) * 100_000)
    source = {"CSV": {}, "CompressionType": "BZIP2"}
    endless = events(s3, "tables", "SELECT COUNT(*) FROM S3Object", source)
    assert next(iter(endless)) == {"Cont": {}}
    endless.close()
    assert select(s3, "tables", f"{ALL} LIMIT 1", source) == b"1\n"


def test_the_aws_cli_selects(server, s3, bucket, tmp_path):
    s3.put_object(Bucket=bucket, Key="table", Body=(SAMPLES / "rows.jsonl").read_bytes())
    command = f"s3api select-object-content --region {REGION} --bucket {bucket} --key table --expression-type SQL out.json"
    formats = "--input-serialization JSON={Type=LINES} --output-serialization JSON={}"
    words = [*command.split(), *formats.split(), "--expression", "SELECT s.name FROM S3Object s WHERE s.id = 3"]
    subprocess.run([sys.executable, "-m", "awscli", *words], cwd=tmp_path, env=Commands(tmp_path, server.endpoint).environment, check=True)
    assert json.loads((tmp_path / "out.json").read_bytes()) == {"name": "stone ä"}
