//! See `iceberg::fuzzing::metadata`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| iceberg::fuzzing::metadata(input));
