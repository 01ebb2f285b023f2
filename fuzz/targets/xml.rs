//! See `s3_wire::fuzzing::xml`. The input is also passed to the crates that interpret the parsed XML.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    s3_wire::fuzzing::xml(input);
    bucket_config::fuzzing::configuration(input);
    s3::fuzzing::document(input);
});
