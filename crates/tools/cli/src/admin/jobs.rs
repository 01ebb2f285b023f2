//! Formats the output of `stonecrop admin jobs` as text.

use admin_wire::jobs::ClusterJobs;
use admin_wire::work::SilentNode;

use crate::terminal::quantity::span;
use crate::terminal::{Column, Table, Tone};

/// Formats one row for each job, and one line for each node whose jobs are unknown.
pub(super) fn of(ClusterJobs { jobs, silent }: &ClusterJobs, now: u64) -> String {
    let mut table = Table::new([
        Column::Right("NODE"),
        Column::Left("JOB"),
        Column::Left("STATE"),
        Column::Left("LAST START"),
        Column::Left("LAST SUCCESS"),
        Column::Right("FAILURES"),
        Column::Left("LAST ERROR"),
    ]);
    let ago =
        |time: Option<u64>| time.map_or("-".to_owned(), |at| format!("{} ago", span(now.saturating_sub(at) / 1000)));
    for job in jobs {
        let tone = match (job.failing, job.failures) {
            (true, _) => Tone::Bad,
            (false, 0) => Tone::Plain,
            (false, _) => Tone::Fair,
        };
        let error = job.last_error.as_ref().map(|error| format!("{}: {error}", ago(job.last_error_time)));
        table.row([
            (job.node.to_string(), Tone::Plain),
            (job.name.clone(), Tone::Plain),
            (job.condition().to_owned(), tone),
            (ago(job.last_start), Tone::Plain),
            (ago(job.last_success), Tone::Plain),
            (job.failures.to_string(), tone),
            (error.unwrap_or_default(), Tone::Plain),
        ]);
    }
    let unknown = |SilentNode { error, node }: &SilentNode| {
        format!("node {node}: {}: {error}\n", Tone::Bad.paint("JOBS UNKNOWN"))
    };
    table.text() + &String::from_iter(silent.iter().map(unknown))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_failing_job_and_an_older_node_are_named() {
        let job = json!({
            "node": 1, "name": "lifecycle", "state": "idle", "failing": true, "failures": 7,
            "last_start": 50_000, "last_error": "broken", "last_error_time": 55_000,
        });
        let all = json!({ "jobs": [job], "silent": [{ "node": 2, "error": "node 2 does not support the request" }] });
        let printed = of(&serde_json::from_value(all).unwrap(), 60_000);
        for part in ["lifecycle", "failing", "10 s ago", "5 s ago: broken", "JOBS UNKNOWN", "does not support"] {
            assert!(printed.contains(part), "{part}: {printed}");
        }
    }
}
