//! See `minio_volume::fuzzing::dare`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| minio_volume::fuzzing::dare(input));
