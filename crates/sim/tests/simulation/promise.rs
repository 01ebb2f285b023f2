//! The health status and `safe-to-stop` keep their promises.
//! `scripts/faults/sim-probes` checks that a broken one is found.

use std::process::Command;

fn check_runs(arguments: &[&str]) {
    let output = Command::new(env!("CARGO_BIN_EXE_sim")).arg("--promise").args(arguments).output().expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
}

#[test]
fn nightly_the_allowed_failures_lose_no_object() {
    check_runs(&["--seed", "1", "--runs", "3", "--seconds", "4"]);
}

#[test]
fn nightly_the_allowed_failures_lose_no_object_after_many_impairments() {
    check_runs(&["--seed", "100", "--runs", "10", "--seconds", "30"]);
}
