//! See `erasure::fuzzing::frames`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| erasure::fuzzing::frames(input));
