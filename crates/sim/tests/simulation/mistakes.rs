//! The store protects itself from an operator's mistakes. `scripts/faults/sim-probes` checks that a lapse is found.

use std::process::Command;

fn check_runs(arguments: &[&str]) {
    let output = Command::new(env!("CARGO_BIN_EXE_sim")).arg("--mistakes").args(arguments).output().expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
}

#[test]
fn a_run_on_old_metadata_deletes_no_shard() {
    check_runs(&["--seed", "1"]);
}

#[test]
fn nightly_no_variant_of_a_mistake_loses_an_object() {
    check_runs(&["--seed", "2", "--runs", "23"]);
}
