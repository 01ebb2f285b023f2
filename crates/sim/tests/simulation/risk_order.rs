//! Repair proceeds in the order of risk.

use std::process::Command;

fn check_runs(arguments: &[&str]) {
    let output = Command::new(env!("CARGO_BIN_EXE_sim")).arg("--risk").args(arguments).output().expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
}

#[test]
fn stripes_with_the_fewest_spare_shards_are_repaired_first() {
    check_runs(&["--seed", "1"]);
}

#[test]
fn nightly_stripes_with_the_fewest_spare_shards_are_repaired_first_in_many_runs() {
    check_runs(&["--seed", "2", "--runs", "12"]);
}
