//! See `s3_select::fuzzing::select`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| s3_select::fuzzing::select(input));
