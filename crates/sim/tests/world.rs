//! Short simulated worlds. `cargo run --release -p sim -- --runs 2000` runs many, and longer ones.

use std::process::{Command, Output};

fn simulate(arguments: &[&str]) -> (Output, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_sim")).args(arguments).output().expect("the binary runs");
    let text = String::from_utf8(output.stdout.clone()).expect("it prints text");
    (output, text)
}

#[test]
fn a_dozen_worlds_are_linearizable_and_become_whole() {
    let (output, text) = simulate(&["--seed", "1000", "--runs", "12", "--seconds", "4"]);
    assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
    let operations = |line: &str| line.strip_prefix("seed ")?.split(' ').nth(1)?.parse::<u32>().ok();
    let idle = text.lines().filter(|line| operations(line).is_some_and(|count| count < 15)).count();
    assert!(idle < 3, "many worlds did next to nothing:\n{text}");
}

#[test]
fn snapshots_stay_as_they_were_whatever_happens() {
    let (output, text) = simulate(&["--seed", "1", "--runs", "6", "--seconds", "3", "--past"]);
    assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
}

/// Worlds of one machine are quick, and come to the most copies and walks.
#[test]
fn no_copy_loses_its_bytes_in_a_hundred_worlds() {
    let (output, text) = simulate(&["--seed", "1", "--runs", "100", "--nodes", "1", "--seconds", "2", "--past"]);
    assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn a_seed_gives_the_same_trace_in_two_processes() {
    for (seed, nodes) in [("1", "1"), ("2", "3"), ("3", "4")] {
        let arguments = ["--seed", seed, "--nodes", nodes, "--seconds", "2", "--trace"];
        let ((_, first), (_, second)) = (simulate(&arguments), simulate(&arguments));
        assert!(first.contains("trace"), "{first}");
        assert_eq!(first, second);
    }
}

#[test]
fn a_shadow_loses_nothing_of_either_store_and_ends() {
    let (output, text) = simulate(&["--seed", "1", "--runs", "3", "--seconds", "3", "--shadow"]);
    assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn sites_end_the_same_and_their_status_is_true_at_each_step() {
    let (output, text) = simulate(&["--seed", "1", "--runs", "9", "--seconds", "12", "--sites"]);
    assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
}
