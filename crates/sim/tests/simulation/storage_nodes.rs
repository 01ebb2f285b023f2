//! Clusters with storage nodes.

use std::process::Command;

fn check_runs(arguments: &[&str]) {
    let output = Command::new(env!("CARGO_BIN_EXE_sim")).arg("--storage").args(arguments).output().expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
}

#[test]
fn a_copy_of_a_storage_node_replaces_all_metadata_nodes() {
    check_runs(&["--seed", "6", "--nodes", "6", "--seconds", "3"]);
}

#[test]
fn nightly_storage_nodes_bear_each_ordeal() {
    check_runs(&["--seed", "7", "--runs", "7", "--nodes", "6", "--seconds", "6"]);
}
