//! See `iceberg::fuzzing::manifest`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| iceberg::fuzzing::manifest(input));
