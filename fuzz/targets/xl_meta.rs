//! See `minio_volume::fuzzing::xl_meta`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| minio_volume::fuzzing::xl_meta(input));
