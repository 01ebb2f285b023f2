//! Tests with Parquet files from pyarrow and DuckDB (`tests/samples/write.py`), and with malformed files.

use super::*;

const SAMPLES: [&str; 5] = ["plain", "dictionary-gzip", "delta-v2", "split-lz4", "duckdb-zstd"];
const ROWS: &str = include_str!("../../tests/samples/rows.jsonl");

fn sample(name: &str) -> Vec<u8> {
    std::fs::read(format!("{}/tests/samples/{name}.parquet", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// Builds a Parquet file whose schema has a field inside `depth` groups, and whose only row group declares 2^34 rows.
fn forged(depth: u8, page: &[u8]) -> Vec<u8> {
    let size = u8::try_from(2 * page.len()).unwrap();
    let footer = [
        &[0x29, 0xFC, depth + 2][..],
        &b"\x35\x00\x18\x01a\x15\x02\x00".repeat(usize::from(depth) + 1),
        b"\x15\x02\x25\x00\x18\x01a\x00",
        &[0x29, 0x1C, 0x19, 0x1C, 0x3C, 0x45, 0x00, 0x36, size, 0x26, 0x08, 0x00, 0x00],
        b"\x26\x80\x80\x80\x80\x80\x01\x00\x00",
    ]
    .concat();
    [b"PAR1", page, &footer, &u32::try_from(footer.len()).unwrap().to_le_bytes(), b"PAR1"].concat()
}

#[test]
fn every_encoding_gives_the_same_rows() {
    let some = query("SELECT s.items[0].n, price * 2 FROM S3Object s WHERE day > `2024-02-29`", PARQUET, CSV);
    for name in SAMPLES {
        assert_eq!(select_text(&query(ALL, PARQUET, JSON), sample(name)), ROWS, "{name}");
        assert_eq!(select_text(&some, sample(name)), "7,-0.10\n", "{name}");
    }
}

#[test]
fn a_row_group_belongs_to_the_scan_range_in_which_it_begins() {
    let counts = |cut| halves(PARQUET, &sample("dictionary-gzip"), cut).map(|half| half.lines().count());
    assert_eq!([4, 5, 100_000].map(counts), [[0, 4], [3, 1], [4, 0]]);
}

#[test]
fn what_a_file_claims_is_not_believed() {
    let page =
        |size: &[u8]| [b"\x15\x00\x15", size, b"\x15\x08\x2C\x15\x02\x15\x00\x15\x06\x15\x06\0\0\x07\0\0\0"].concat();
    let (honest, of_a_gibibyte) = (page(b"\x08"), page(b"\x80\x80\x80\x80\x08"));
    for (statement, file, expected) in [
        ("SELECT a.a FROM S3Object LIMIT 1", forged(1, &honest), "7\n"),
        ("SELECT 1 FROM S3Object LIMIT 1", forged(120, &honest), "ParquetParsingError"),
        (ALL, forged(0, &honest), "ParquetParsingError"),
        (ALL, forged(0, &of_a_gibibyte), "InvalidRequest"),
        ("SELECT COUNT(*) FROM S3Object", forged(0, &honest), "RequestTimeout"),
        (ALL, b"\xFF\xFF\xFF\xFFPAR1".to_vec(), "ParquetParsingError"),
        (ALL, Vec::new(), "ParquetParsingError"),
    ] {
        assert_eq!(select_text(&query(statement, PARQUET, CSV), file), expected, "{statement}");
    }
}

#[test]
fn damage_never_panics() {
    for name in SAMPLES {
        println!("{name}");
        fuzz(&[ALL.as_bytes(), b"\n", &sample(name)].concat(), 60);
    }
}
