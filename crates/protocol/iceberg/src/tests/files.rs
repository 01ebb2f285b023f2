//! Metadata files that others have written.

use std::io::Read;

use super::*;
use crate::{decompress_metadata, memory_to_parse};

fn parse(document: &Value) -> Result<Metadata> {
    Metadata::parse(Kind::Table, document.to_string().as_bytes())
}

#[test]
fn unknown_members_survive_a_commit_with_all_digits() {
    const LATER: &str = r#""later":[0.12345678901234567890123,123456789012345678901234567890,null,"\n"]"#;
    let mut file = document(&updated(&table(3), &append(1)));
    let places = ["", "/schemas/0/fields/0", "/sort-orders/0", "/snapshots/0", "/snapshot-log/0", "/refs/main"];
    for place in places {
        file.pointer_mut(place).unwrap()["later"] = json!(0);
    }
    let base = Metadata::parse(Kind::Table, file.to_string().replace(r#""later":0"#, LATER).as_bytes()).unwrap();
    let text = String::from_utf8(updated(&base, &[set_property("key", "value")]).to_json()).unwrap();
    assert_eq!(text.matches(LATER).count(), places.len());
}

#[test]
fn a_minimal_file_of_version_1_is_completed() {
    let file = json!({
        "format-version": 1, "table-uuid": fresh().uuid, "location": "s3://b/t", "last-updated-ms": 1,
        "last-column-id": 1, "schema": schema(&[field(1, "a", "int")]), "current-snapshot-id": 7,
        "partition-spec": [{"source-id": 1, "name": "a", "transform": "identity"}],
        "snapshots": [{"snapshot-id": 7, "timestamp-ms": 1, "manifests": ["path"]}],
    });
    let metadata = parse(&file).unwrap();
    assert_eq!(metadata.snapshots()[0].manifests, ["path"]);
    let file = document(&metadata);
    assert_eq!([&file["refs"]["main"]["snapshot-id"], &file["partition-spec"][0]["field-id"]], [7, 1000]);
}

#[test]
fn inconsistent_files_are_refused() {
    let file = document(&updated(&table(3), &append(1)));
    for member in ["last-column-id", "last-sequence-number", "next-row-id", "last-updated-ms", "current-snapshot-id"] {
        assert_invalid(parse(&with(file.clone(), json!({member: 0}))), member);
    }
    for member in ["current-schema-id", "default-spec-id", "default-sort-order-id"] {
        assert_invalid(parse(&with(file.clone(), json!({member: 9}))), "does not exist");
    }
    for list in ["schemas", "partition-specs", "sort-orders", "snapshots"] {
        assert_invalid(parse(&with(file.clone(), json!({list: [file[list][0], file[list][0]]}))), "twice");
    }
}

#[test]
fn nesting_is_limited_in_the_stored_form() {
    let nested = |depth| json!({"later": (0..depth).fold(json!(0), |inner, _| json!([inner]))});
    parse(&with(document(&table(2)), nested(63))).unwrap();
    assert_invalid(parse(&with(document(&table(2)), nested(64))), "nested");
    assert_invalid(create(Kind::Table, json!({"schema": with(schema(&[]), nested(62))})), "nested");
}

#[test]
fn a_long_history_needs_less_than_four_times_its_size() {
    let summary: Value = (0..20).map(|index| (format!("total-records-{index}"), "1234567")).collect();
    let snapshot = &add_snapshot(1, json!({"summary": summary}))["snapshot"].to_string();
    let text = format!(r#"{{"snapshots":[{}]}}"#, vec![&**snapshot; 1000].join(","));
    assert!(memory_to_parse(text.as_bytes()) < 4 * text.len());
}

#[test]
fn gzip_is_recognized_and_limited() {
    let (plain, mut packed) = (table(2).to_json(), Vec::new());
    flate2::bufread::GzEncoder::new(&plain[..], flate2::Compression::fast()).read_to_end(&mut packed).unwrap();
    assert_eq!(decompress_metadata(&plain, 0).unwrap(), plain);
    assert_eq!(decompress_metadata(&packed, plain.len()).unwrap(), plain);
    assert_eq!(decompress_metadata(&packed, plain.len() - 1), Err(Error::MemoryExceeded));
    assert_invalid(decompress_metadata(&packed[..packed.len() - 1], plain.len()), "decompression failed");
}
