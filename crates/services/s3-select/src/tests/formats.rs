//! Tests of request parsing and of the CSV and JSON formats.

use super::*;

#[test]
fn csv_is_read_and_written_in_any_dialect() {
    let odd = "<FieldDelimiter>¦</FieldDelimiter><RecordDelimiter>\r\n</RecordDelimiter>\
        <QuoteCharacter>'</QuoteCharacter><QuoteEscapeCharacter>\\</QuoteEscapeCharacter>";
    for (input, output, object, expected) in [
        ("", "", "\u{feff}a,\"b,\"\"c\"\r\n\r\n# note\n,5\" disk,", "a,\"b,\"\"c\"\n,\"5\"\" disk\",\n"),
        (odd, "", "'a\\'¦\\\\\\x'¦§\nc\r\n", "a'¦\\\\x,\"§\nc\"\n"),
        ("", odd, "it's\\,b", "'it\\'s\\\\'¦b\r\n"),
        ("<Comments/>", "<QuoteFields>ALWAYS</QuoteFields>", "#a,", "\"#a\",\"\"\n"),
        ("<FileHeaderInfo>Ignore</FileHeaderInfo>", "", "a\nb", "b\n"),
        ("<AllowQuotedRecordDelimiter>true</AllowQuotedRecordDelimiter>", "", "\"a\nb\"", "\"a\nb\"\n"),
        ("", "", "\"a\nb\"", "CSVParsingError"),
        ("", "", "\"a", "CSVParsingError"),
        ("", "", "", ""),
        ("", "", "a,b\r1,2", "CSVParsingError"),
        ("", "", "# note\ra,b\r", "CSVParsingError"),
        ("<FileHeaderInfo>Use</FileHeaderInfo>", "", "\"a\",\"b\"\r1,2\r", "CSVParsingError"),
        ("<FileHeaderInfo>Use</FileHeaderInfo>", "", "a,b\r1,2\r\n", "CSVParsingError"),
        ("<FileHeaderInfo>Use</FileHeaderInfo>", "", "a,b\r1,2\r\n\n", "CSVParsingError"),
        ("", "", "# note\ra,b\r\n", "CSVParsingError"),
        (odd, "", "a\nb\n", "CSVParsingError"),
        ("<RecordDelimiter>\r</RecordDelimiter>", "", "a,b\r1,2\r", "a,b\n1,2\n"),
        ("", "<QuoteFields>ALWAYS</QuoteFields>", "\"a\rb\"\n\"c\rd\"", "\"a\rb\"\n\"c\rd\"\n"),
        ("<FileHeaderInfo>Use</FileHeaderInfo>", "", "a,b\n1,2\r3,4\r", "CSVParsingError"),
        ("<FileHeaderInfo>Use</FileHeaderInfo>", "", "a,b\n1,2\r3,4\n", "CSVParsingError"),
        ("<FileHeaderInfo>Use</FileHeaderInfo>", "", "a,b\n# note\r1,2\n3,4\n", "CSVParsingError"),
        (
            "<FileHeaderInfo>Use</FileHeaderInfo><RecordDelimiter>\r\n</RecordDelimiter>",
            "",
            "a\r\n1\n2\n",
            "CSVParsingError",
        ),
        (
            "<FileHeaderInfo>Use</FileHeaderInfo><RecordDelimiter>\r</RecordDelimiter>",
            "",
            "a\r1\n2\n",
            "CSVParsingError",
        ),
    ] {
        let query = query(ALL, &format!("<CSV>{input}</CSV>"), &format!("<CSV>{output}</CSV>"));
        assert_eq!(select_text(&query, object), expected, "{object:?}");
    }
    for object in [&b"\xFF\xFEa\0"[..], b"a\0,\0", b"\xC3,\xA4"] {
        assert_eq!(select_text(&query(ALL, CSV, CSV), object), "InvalidTextEncoding");
    }
}

#[test]
fn json_keeps_its_order_and_its_digits_and_must_be_valid() {
    let object = r#"{"z":123456789012345678901234567890.10,"a":[1E400,true,null,{}],"s":"\"\\ä\n"}"#;
    assert_eq!(select_text(&query(ALL, JSON, JSON), object).trim(), object);
    assert_eq!(select_text(&query(ALL, JSON, CSV), r#"{"a":"\ud83c\udf31","b":[1,2]}"#), "🌱,\"[1,2]\"\n");
    for broken in ["{", "[1,]", "[1 2]", "{1:2}", "{\"a\"}", "01", "nul", "\"a", "\"\\x\"", "}", &"[".repeat(100_000)] {
        for statement in [ALL, "SELECT * FROM S3Object[*].other"] {
            assert_eq!(select_text(&query(statement, JSON, JSON), broken), "JSONParsingError", "{broken:.9}");
        }
    }
}

#[test]
fn each_record_belongs_to_one_scan_range_wherever_they_meet() {
    let table = "\u{feff}a,b\r\n1,ä\n\n# note\n2,\"y\"\r\n3,z";
    let windows = "<CSV><RecordDelimiter>\r\n</RecordDelimiter></CSV>";
    let lines = "\u{feff}{\"a\":1}\r\n\n  {\"a\":2} 5\n{\"a\":3}\n";
    let doubled = "a,b\r\r\n1,2\r\r\n";
    for (format, object) in [(CSV, table), (NAMED_CSV, table), (windows, table), (LINES, lines), (NAMED_CSV, doubled)] {
        let whole = select_text(&query(ALL, format, JSON), object);
        for cut in 1..object.len() + 2 {
            assert_eq!(halves(format, object.as_bytes(), cut).concat(), whole, "{format} at {cut}");
        }
    }
    for (range, expected) in
        [("<Start>1</Start><End>4</End>", "C,D\n"), ("<End>5</End>", "E,F\n"), ("<End>0</End>", "")]
    {
        let query = request(CSV, CSV, &format!("<ScanRange>{range}</ScanRange>")).unwrap();
        assert_eq!(select_text(&query, "A,B\nC,D\nE,F\n"), expected);
    }
}

#[test]
fn records_are_bounded_and_documents_are_not() {
    let long = "x".repeat(600_000);
    let document = format!("[\"{long}\",\"{long}\"]");
    for (statement, format, object, expected) in [
        ("SELECT 1 FROM S3Object", CSV, &long.repeat(2), "OverMaxRecordSize"),
        ("SELECT _1, _1 FROM S3Object", CSV, &long, "OverMaxRecordSize"),
        ("SELECT CHAR_LENGTH(_1 || _1) FROM S3Object", CSV, &long, "OverMaxRecordSize"),
        ("SELECT COUNT(*) FROM S3Object", JSON, &document, "OverMaxRecordSize"),
        ("SELECT COUNT(*) FROM S3Object[*][*]", JSON, &document, "2\n"),
    ] {
        assert_eq!(select_text(&query(statement, format, CSV), object), expected, "{statement}");
    }
}

#[test]
fn memory_that_others_hold_is_told_from_memory_that_there_is_not() {
    let memory = crate::Memory::shared(10 << 20, |size| size <= 7 << 20);
    let share = memory.share();
    let held = share.lease(6 << 20).unwrap();
    let refusals = [5 << 20, 2 << 20].map(|size| share.lease(size).err().unwrap().code().as_str());
    assert_eq!(refusals, ["InvalidRequest", "SlowDown"]);
    drop(held);
    assert!(share.lease(7 << 20).is_ok());
}

#[test]
fn requests_that_contradict_themselves_are_refused() {
    let range = "<ScanRange><Start>1</Start></ScanRange>";
    for (input, more, expected) in [
        ("", "", "MissingRequiredParameter"),
        ("<CSV/><JSON/>", "", "ObjectSerializationConflict"),
        ("<CSV/><CompressionType>ZIP</CompressionType>", "", "InvalidCompressionFormat"),
        ("<Parquet/><CompressionType>GZIP</CompressionType>", "", "InvalidRequestParameter"),
        ("<CSV/><CompressionType>GZIP</CompressionType>", range, "UnsupportedScanRangeInput"),
        (JSON, range, "UnsupportedScanRangeInput"),
        (CSV, "<ScanRange><Start>2</Start><End>1</End></ScanRange>", "InvalidRequestParameter"),
    ] {
        assert_eq!(request(input, CSV, more).unwrap_err().code().as_str(), expected, "{input}{more}");
    }
}
