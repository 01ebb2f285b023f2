//! Clusters with storage nodes.

use std::process::Command;

fn check_runs(arguments: &[&str]) {
    let output = Command::new(env!("CARGO_BIN_EXE_sim")).arg("--storage").args(arguments).output().expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
}

#[test]
fn storage_nodes_heal_after_the_loss_of_a_rack() {
    check_runs(&["--seed", "3", "--nodes", "6", "--seconds", "3"]);
}

#[test]
fn nightly_storage_nodes_bear_each_ordeal() {
    check_runs(&["--seed", "4", "--runs", "5", "--nodes", "6", "--seconds", "6"]);
}
