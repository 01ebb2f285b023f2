//! The health status and `safe-to-stop` keep their promises, and the simulator detects it if they do not.

use std::process::Command;
use std::time::Duration;

use env::Bug;
use sim::Simulation;

/// Names the bug and the seed for a child process. A bug affects its whole process, so each run gets a new one.
const VARIABLE: &str = "STONECROP_TEST_BUG";
const CHILD: &str = "nightly_injected_bugs_break_a_promise";

/// The injected bugs, each with a number of nodes that shows it.
const BUGS: [(Bug, usize); 5] = [
    (Bug::MissingShardsIgnored, 1),
    (Bug::MirrorsIgnored, 1),
    (Bug::HandoffNotIndexed, 3),
    (Bug::HandoffCountedAtSlot, 3),
    (Bug::UnheardNodeCounted, 3),
];
/// The number of seeds within which each bug must be found.
const SEEDS: u64 = 40;

fn check_runs(arguments: &[&str]) {
    let output = Command::new(env!("CARGO_BIN_EXE_sim")).arg("--promise").args(arguments).output().expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
}

#[test]
fn the_allowed_failures_lose_no_object() {
    check_runs(&["--seed", "1", "--runs", "3", "--seconds", "4"]);
}

#[test]
fn nightly_the_allowed_failures_lose_no_object_after_many_impairments() {
    check_runs(&["--seed", "100", "--runs", "10", "--seconds", "30"]);
}

#[test]
fn nightly_injected_bugs_break_a_promise() {
    if let Ok(request) = std::env::var(VARIABLE) {
        let (position, seed) = request.split_once(' ').unwrap();
        let (bug, nodes) = BUGS[position.parse::<usize>().unwrap()];
        bug.inject();
        let simulation = Simulation {
            seed: seed.parse().unwrap(),
            nodes: Some(nodes),
            span: Duration::from_secs(30),
            has_snapshots: false,
            has_shadow: false,
            has_sites: false,
            has_tables: false,
            tests_promises: true,
            is_verbose: false,
        };
        return simulation.run().result.unwrap();
    }
    for (position, (bug, _)) in BUGS.into_iter().enumerate() {
        let breaks_promise = |seed: &u64| {
            let mut child = Command::new(std::env::current_exe().unwrap());
            child.args([CHILD, "--exact", "--nocapture"]).env(VARIABLE, format!("{position} {seed}"));
            String::from_utf8_lossy(&child.output().unwrap().stderr).contains("broken promise")
        };
        let seed = (1..=SEEDS).find(breaks_promise);
        println!("{bug:?}: seed {seed:?}");
        assert!(seed.is_some(), "{bug:?} is not detected");
    }
}
