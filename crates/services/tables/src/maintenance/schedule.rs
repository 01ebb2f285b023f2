//! Starts the runs that are due or requested, one at a time, while this node is the leader.
//!
//! A job stays in the bucket's state until its result is stored, so the next leader repeats an interrupted run.

use std::sync::Arc;
use std::time::Duration;

use jobs::{Group, Pass, Schedule};
use s3_wire::table_maintenance::{Job, Run, Status};
use store::bucket::Bucket;

use super::entries::Entries;
use super::state::{State, is_writable};
use super::subject::Stop;
use super::worker::Worker;
use crate::catalog::Catalog;
use crate::error::Result;
use crate::name::dotted;

/// The time within which the leader finds a request that another node has accepted.
const SCAN_INTERVAL: Duration = Duration::from_secs(10);

/// The maximum interval after a run with failures.
const RETRY_SECONDS: u64 = 60 * 60;

/// The number of stored failures. They must fit into a bucket configuration.
const FAILURES_MAX: usize = 200;

pub(crate) fn start(group: &Group, catalog: Arc<Catalog>, pass_size: usize) {
    let requests = catalog.clone();
    // The job also runs on other nodes, where it resets the gauge.
    let schedule = Schedule::every(SCAN_INTERVAL).starting_now().woken_by(move || {
        let catalog = requests.clone();
        async move { catalog.maintenance_requests.notified().await }
    });
    group.periodic("table-maintenance", schedule, catalog, move |catalog, pass| {
        Box::pin(scan(catalog, pass, pass_size))
    });
}

/// Visits all buckets, and sets the time of the next scan.
async fn scan(catalog: &Catalog, pass: &mut Pass, pass_size: usize) -> Result<()> {
    let (mut buckets, mut wait, mut failing_count) = (catalog.store.buckets().visit_configured(), SCAN_INTERVAL, 0_u32);
    let started_millis = catalog.env.clock.now().0;
    while catalog.store.warehouses().confirmed_time().0 != 0
        && let Some(bucket) = buckets.next().await?
    {
        match visit(catalog, &bucket, pass_size).await {
            Ok(status) => {
                wait = wait.min(due_in(catalog, &status));
                if let Some(run) = status.last_run.filter(|run| status.settings.enabled && 0 < run.failed_tables) {
                    // Later scans find the same result, which is no further failure.
                    if started_millis <= run.finished_millis {
                        pass.fail_bucket(&bucket.name, "the last run has failed for some tables");
                    }
                    failing_count += 1;
                }
            }
            Err(error) => {
                tracing::warn!(bucket = bucket.name, %error, "cannot maintain the tables of a bucket");
                pass.fail_bucket(&bucket.name, error);
                failing_count += 1;
            }
        }
    }
    metrics::gauge!("stonecrop_catalog_maintenance_failing_buckets").set(failing_count);
    if !catalog.store.is_leader() {
        pass.stand_by();
    }
    pass.next_in(wait);
    Ok(())
}

/// Does the bucket's next run if it is due. Returns the status that is in effect afterwards.
async fn visit(catalog: &Catalog, bucket: &Bucket, pass_size: usize) -> Result<Status> {
    let status = State::read(catalog, bucket).await?.status;
    if !due_in(catalog, &status).is_zero() {
        return Ok(status);
    }
    if !is_writable(catalog, bucket).await? {
        State::change(catalog, bucket, &|state| (state.status.queued, state.status.running) = (None, None)).await?;
        return Ok(Status::default());
    }
    let start = |state: &mut State| {
        if state.status.running.is_none() && due_in(catalog, &state.status).is_zero() {
            let job = state.status.queued.take().unwrap_or_else(|| Job { scheduled: true, ..state.new_job() });
            (state.status.running, state.pause_millis) = (Some(job), 0);
        }
    };
    let status = State::change(catalog, bucket, &start).await?.status;
    let Some(job) = status.running else { return Ok(status) };
    let bucket = &catalog.refresh(bucket).await?;
    let Some(run) = Box::pin(maintain(catalog, bucket, job, pass_size)).await? else { return Ok(status) };
    let outcome = if run.failed_tables == 0 { "succeeded" } else { "failed" };
    metrics::counter!("stonecrop_catalog_maintenance_runs_total", "outcome" => outcome).increment(1);
    let (snapshots, files) = (run.expired_snapshots, run.deleted_files);
    tracing::info!(bucket = bucket.name, outcome, snapshots, files, "table maintenance finished");
    let finish = |state: &mut State| {
        if state.status.running.take_if(|running| *running == job).is_some() {
            state.status.last_run = Some(run.clone());
        }
    };
    Ok(State::change(catalog, bucket, &finish).await?.status)
}

/// Returns `None` if the run was cancelled.
async fn maintain(catalog: &Catalog, bucket: &Bucket, job: Job, pass_size: usize) -> Result<Option<Run>> {
    let (memory, mut entries) = (catalog.memory().in_background(), Entries::new(String::new()));
    let mut worker = Worker::new(catalog, &memory, bucket, job);
    while let Some(subject) = entries.next(&catalog.store, bucket).await? {
        worker.run.tables += 1;
        match worker.visit(&subject, pass_size).await {
            Ok(()) => {}
            Err(Stop::Skipped) => worker.run.skipped_tables += 1,
            Err(Stop::Cancelled) => return Ok(None),
            Err(Stop::Failed(error)) => {
                let (table, failure) = (dotted(&subject.identifier), subject.failure(&error));
                tracing::warn!(bucket = bucket.name, table, error = failure.error, "cannot maintain a table");
                worker.run.failed_tables += 1;
                worker.run.failures.push(failure);
                worker.run.failures.truncate(FAILURES_MAX);
            }
        }
    }
    Ok(Some(Run { finished_millis: catalog.env.clock.now().0, ..worker.run }))
}

/// Returns the time until the next run. A run deletes nothing early, so the local clock suffices.
fn due_in(catalog: &Catalog, status: &Status) -> Duration {
    match &status.last_run {
        _ if status.running.is_some() || status.queued.is_some() => Duration::ZERO,
        _ if !status.settings.enabled => Duration::MAX,
        None => Duration::ZERO,
        Some(run) => {
            let seconds_max = if run.failed_tables == 0 { u64::MAX } else { RETRY_SECONDS };
            // A clock that was far ahead must not postpone the next run.
            let elapsed = Duration::from_millis(catalog.env.clock.now().0.abs_diff(run.finished_millis));
            Duration::from_secs(status.settings.interval_seconds.min(seconds_max)).saturating_sub(elapsed)
        }
    }
}
