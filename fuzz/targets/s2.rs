//! See `minio_volume::fuzzing::s2`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| minio_volume::fuzzing::s2(input));
