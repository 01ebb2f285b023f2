//! A sample of the power cuts during first starts and joins; the nightly sweep runs all of them.

use sim::FirstStarts;

#[test]
fn nightly_an_interrupted_first_start_or_join_leaves_one_store() {
    let cuts = FirstStarts { seed: 50, stride: 200 }.run().expect("there is one store, and every machine serves it");
    assert!(14 <= cuts, "only {cuts} starts were interrupted");
}
