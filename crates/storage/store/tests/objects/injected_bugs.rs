//! The tests of garbage collection detect injected bugs. A bug affects its whole process, so each gets a new one.

use std::process::Command;

use env::Bug;

const VARIABLE: &str = "STONECROP_TEST_BUG";

/// Injects the bug that the parent process has requested, if any.
pub fn inject_requested_bug() {
    if let Ok(name) = std::env::var(VARIABLE) {
        Bug::ALL.into_iter().find(|bug| format!("{bug:?}") == name).unwrap().inject();
    }
}

/// Checks that `test` fails with `message` if `bug` is injected.
fn check_detected(bug: Bug, test: &str, message: &str) {
    let mut command = Command::new(std::env::current_exe().unwrap());
    let output = command.args([test, "--exact", "--nocapture"]).env(VARIABLE, format!("{bug:?}")).output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && text.contains(message), "{text}");
}

#[test]
fn a_short_run_that_is_accepted_is_detected() {
    let test = "unreferenced::a_truncated_run_retires_nothing_that_is_referenced";
    check_detected(Bug::ShortRunAccepted, test, "the scan has selected a referenced write");
}

#[test]
fn a_missing_full_pass_is_detected() {
    check_detected(Bug::NoFullOrphanPass, "background::routine_passes_delete_old_orphans", "the orphan is still there");
}
