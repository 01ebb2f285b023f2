//! A few short simulation runs of each mode. `scripts/test nightly` sweeps these seeds and more in a release build.

use std::process::{Command, Output};

fn simulate(arguments: &[&str]) -> (Output, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_sim")).args(arguments).output().expect("the binary runs");
    let text = String::from_utf8(output.stdout.clone()).expect("it prints text");
    (output, text)
}

/// Requires that the runs which printed `text` have rewritten data into another pool.
fn check_rewrites(text: &str) {
    let rewrites = |line: &str| line.strip_prefix("classes: ")?.split(' ').nth(2)?.parse::<u32>().ok();
    assert!(text.lines().filter_map(rewrites).any(|count| 0 < count), "no run has rewritten anything:\n{text}");
}

#[test]
fn worlds_are_linearizable_and_become_whole() {
    let (output, text) = simulate(&["--seed", "1000", "--runs", "3", "--seconds", "4"]);
    assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
    let operations = |line: &str| line.strip_prefix("seed ")?.split(' ').nth(1)?.parse::<u32>().ok();
    let idle = text.lines().filter(|line| operations(line).is_some_and(|count| count < 15)).count();
    assert!(idle < 2, "too many runs had almost no operations:\n{text}");
    check_rewrites(&text);
}

#[test]
fn snapshots_stay_as_they_were_whatever_happens() {
    let (output, text) = simulate(&["--seed", "1", "--runs", "1", "--seconds", "3", "--past"]);
    assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
}

/// Single-machine runs are fast, so they cover the most copies and garbage collection scans.
#[test]
fn nightly_no_copy_loses_its_bytes_on_one_machine() {
    let (output, text) = simulate(&["--seed", "1", "--runs", "4", "--nodes", "1", "--seconds", "2", "--past"]);
    assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
    check_rewrites(&text);
}

#[test]
fn a_careless_operator_gets_all_the_data_or_a_refusal() {
    let (output, text) = simulate(&["--seed", "1", "--runs", "5", "--careless"]);
    assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
    for outcome in ["served", "read_only", "refused", "acknowledged"] {
        let has_none = |line: &&str| line.contains(&format!("{outcome}: 0"));
        assert!(text.lines().filter(has_none).count() < 5, "no run has an outcome `{outcome}`:\n{text}");
    }
}

/// Odd seeds have one machine, and even seeds have three.
#[test]
fn repair_and_deletion_finish_beside_a_hung_and_a_slow_disk() {
    let (output, text) = simulate(&["--seed", "1", "--runs", "2", "--sick-disks"]);
    assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
}

fn check_same_trace(seed: &str, nodes: &str) {
    let arguments = ["--seed", seed, "--nodes", nodes, "--seconds", "2", "--trace"];
    let ((_, first), (_, second)) = (simulate(&arguments), simulate(&arguments));
    assert!(first.contains("trace"), "{first}");
    assert_eq!(first, second);
}

#[test]
fn nightly_a_seed_gives_the_same_trace_in_two_processes() {
    check_same_trace("2", "3");
}

#[test]
fn nightly_a_seed_gives_the_same_trace_with_one_node_and_with_four() {
    check_same_trace("1", "1");
    check_same_trace("3", "4");
}

#[test]
fn a_shadow_loses_nothing_of_either_store_and_ends() {
    let (output, text) = simulate(&["--seed", "1", "--runs", "1", "--seconds", "3", "--shadow"]);
    assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
    check_rewrites(&text);
}

#[test]
fn nightly_transactions_over_tables_are_neither_torn_nor_lost() {
    let (output, text) = simulate(&["--seed", "1", "--runs", "3", "--seconds", "4", "--tables"]);
    assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn nightly_sites_end_the_same_and_their_status_is_true_at_each_step() {
    let (output, text) = simulate(&["--seed", "1", "--runs", "3", "--seconds", "12", "--sites"]);
    assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
    check_rewrites(&text);
}

#[test]
fn nightly_pairs_lose_and_revive_nothing_in_return_passes() {
    let (mut returned, mut failed) = (0, Vec::new());
    // Skip every third seed, which uses one-way replication. The nightly sweep has 60 seeds.
    for seed in (1..=11).filter(|seed| seed % 3 != 0) {
        let (output, text) = simulate(&["--seed", &seed.to_string(), "--seconds", "30", "--sites", "--trace"]);
        // Count the runs in which a return pass (decision 0033) has ended: the replication status has this error only
        // then.
        returned += usize::from(text.contains("versions have failed; the first is"));
        if !output.status.success() {
            println!("{text}\n{}", String::from_utf8_lossy(&output.stderr));
            failed.push(seed);
        }
    }
    println!("{returned} runs had a return pass");
    assert!(failed.is_empty() && 2 <= returned, "failed: {failed:?}; {returned} runs had a return pass");
}
