//! See `parquet_file::fuzzing::file`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| parquet_file::fuzzing::file(input));
