//! Delivery of server access logs as ordinary objects.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bucket_access::{BucketAccess, Error, Result};
use bucket_config::{Document, KeyFormat, Logging};
use bytes::Bytes;
use env::UnixMillis;
use iam::Account;
use iam::acl::Acl;
use jobs::{Group, JobHandle};
use s3_wire::{ErrorCode, timestamp};
use store::PutRequest;

use super::{Batch, BucketLogs, Due, Line, LoggedBucket, count};
use crate::{Delivery, check_target};

/// The bounds of the interval between checks for access logs that are due for delivery.
const STEP_MIN: Duration = Duration::from_millis(100);
const STEP_MAX: Duration = Duration::from_secs(10);

/// The timeout for the final deliveries of access logs at shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

const DAY_MILLIS: u64 = 24 * 3600 * 1000;

impl Delivery {
    /// Starts the job that delivers `logs` when they reach `age` or their size threshold, and at shutdown.
    pub fn start_logs(self, group: &Group, logs: Arc<BucketLogs>, age: Duration) {
        group.draining_service("access-logs", |job, stop| async move {
            let (clock, step) = (self.env.clock.as_ref(), (age / 10).clamp(STEP_MIN, STEP_MAX));
            loop {
                tokio::select! {
                    () = clock.sleep(step) => {}
                    () = logs.large.notified() => {}
                    () = stop.cancelled() => break,
                }
                self.deliver_due(&logs, &job, Due::Aged(age)).await;
            }
            if env::timeout(clock, SHUTDOWN_TIMEOUT, self.deliver_due(&logs, &job, Due::Now)).await.is_none() {
                tracing::warn!("final access log delivery timed out");
            }
        });
    }

    async fn deliver_due(&self, logs: &BucketLogs, job: &JobHandle, due: Due) {
        let (mut failed, mut round) = (Vec::new(), None);
        while let Some(batch) = logs.take(due) {
            for part in parts(batch) {
                failed.extend(self.deliver_part(logs, part, round.get_or_insert(Ok(()))).await);
            }
        }
        for batch in failed {
            logs.put_back(batch);
        }
        if let Some(round) = round {
            job.record(&round);
        }
    }

    /// Delivers a batch of access log lines as one object. Returns the batch if the failure is retryable.
    /// Only such a failure becomes the result of the `round`, because the bucket's owner causes the others.
    async fn deliver_part(&self, logs: &BucketLogs, batch: Batch, round: &mut Result<(), String>) -> Option<Batch> {
        let Batch { bucket, lines } = &batch;
        let outcome = self.deliver(bucket, lines).await;
        if let Err(error) = &outcome {
            let (name, target) = (bucket.name.as_str(), bucket.logging.target.as_str());
            tracing::warn!(bucket = name, target, lines = lines.len(), %error, "cannot deliver a bucket access log");
            metrics::counter!("stonecrop_bucket_log_failures_total").increment(1);
        }
        match outcome {
            Ok(()) => count("delivered", lines.len()),
            Err(error) if is_retryable(&error) => {
                *round = Err(format!("bucket {}: {error}", bucket.name));
                return Some(batch);
            }
            Err(_) => count("refused", lines.len()),
        }
        logs.settle(batch.size());
        None
    }

    async fn deliver(&self, bucket: &LoggedBucket, lines: &[Line]) -> Result<()> {
        let logging = &bucket.logging;
        let target = self.bucket_access(&logging.target).await?;
        let now = self.env.clock.now();
        let key = self.log_key(bucket, lines, now);
        check_target((&bucket.name, &bucket.owner), &target, &key, now)?;
        let put = PutRequest {
            headers: BTreeMap::from([("content-type".to_owned(), "text/plain".to_owned())]),
            acl: list(logging, &target)?,
            protection: target.settings.default_protection(),
            ..PutRequest::default()
        };
        let text: String = lines.iter().flat_map(|line| [line.text.as_str(), "\n"]).collect();
        self.store.put_object(&target.bucket, &key, put, Box::new(Bytes::from(text))).await?;
        Ok(())
    }

    /// Returns the key of a log object: the prefix, the source bucket (if partitioned), a timestamp and a random
    /// suffix.
    fn log_key(&self, bucket: &LoggedBucket, lines: &[Line], now: UnixMillis) -> String {
        let mut unique = [0; 8];
        self.env.entropy.fill(&mut unique);
        let unique = format!("{:016X}", u64::from_le_bytes(unique));
        let Logging { prefix, key_format, .. } = &*bucket.logging;
        let time = match key_format {
            KeyFormat::Simple => return format!("{prefix}{}-{unique}", timestamp::log_key(now)),
            KeyFormat::PartitionedByDelivery => now,
            // Partitioning by event time uses only the day, which all lines of this batch share.
            KeyFormat::PartitionedByEvent => {
                UnixMillis(lines.first().map_or(now, |line| line.at).0 / DAY_MILLIS * DAY_MILLIS)
            }
        };
        let account = Account::account_id_of(&bucket.owner).unwrap_or_default();
        let (region, name) = (&self.region, &bucket.name);
        let (day, time) = (timestamp::log_key_day(time), timestamp::log_key(time));
        format!("{prefix}{account}/{region}/{name}/{day}/{time}-{unique}")
    }
}

/// Returns whether the server has caused `error`, so that a later attempt may succeed.
fn is_retryable(error: &Error) -> bool {
    use encryption::Error as Key;
    use store::Error as Store;
    match error {
        Error::S3(error) => error.code() == ErrorCode::InternalError,
        Error::Store(Store::Key(error)) => {
            matches!(error, Key::ServiceUnavailable { .. } | Key::Damaged { .. } | Key::Setting { .. })
        }
        Error::Store(Store::SlowDown | Store::DiskFull | Store::TooFewDisks { .. } | Store::Superseded)
        | Error::Store(Store::Unavailable { .. } | Store::Undecodable { .. } | Store::MigrationSource(_))
        | Error::Store(Store::TierUnavailable { .. } | Store::LostAtTier { .. }) => true,
        Error::Store(_) => false,
    }
}

/// Splits a batch into one batch per log object. With partitioning by event time, each day gets its own object.
fn parts(batch: Batch) -> Vec<Batch> {
    if batch.bucket.logging.key_format != KeyFormat::PartitionedByEvent {
        return if batch.lines.is_empty() { Vec::new() } else { vec![batch] };
    }
    let mut days: BTreeMap<u64, Vec<Line>> = BTreeMap::new();
    for line in batch.lines {
        days.entry(line.at.0 / DAY_MILLIS).or_default().push(line);
    }
    days.into_values().map(|lines| Batch { bucket: batch.bucket.clone(), lines }).collect()
}

/// Returns the ACL of a log object. The target bucket's owner owns the object, and the configured grants are added.
fn list(logging: &Logging, target: &BucketAccess) -> Result<Option<String>> {
    let settings = &target.settings;
    if logging.grants.is_empty() || !settings.ownership().has_acls() {
        return Ok(None);
    }
    let mut acl = Acl::private(&target.bucket.owner);
    acl.grants.extend(logging.grants.iter().cloned());
    if acl.is_public() && settings.public_access.is_some_and(|block| block.block_public_acls) {
        return Err(Error::S3(ErrorCode::AccessDenied.into()));
    }
    Ok(Some(acl.write()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use store::bucket::BucketId;

    #[test]
    fn events_are_parted_by_their_days_where_keys_tell_them() {
        let at = |days: u64, millis: u64| Line { at: UnixMillis(days * DAY_MILLIS + millis), text: String::new() };
        for (key_format, expected) in [
            (KeyFormat::Simple, vec![3]),
            (KeyFormat::PartitionedByDelivery, vec![3]),
            (KeyFormat::PartitionedByEvent, vec![2, 1]),
        ] {
            let (target, prefix) = ("logs".to_owned(), String::new());
            let logging = Arc::new(Logging { target, prefix, grants: Vec::new(), key_format });
            let (name, owner) = ("bucket".to_owned(), "owner".to_owned());
            let bucket = LoggedBucket { id: BucketId(1), name, owner, logging };
            let lines = vec![at(1, 5), at(2, 0), at(1, DAY_MILLIS - 1)];
            let parts = parts(Batch { bucket, lines });
            assert_eq!(parts.iter().map(|part| part.lines.len()).collect::<Vec<_>>(), expected);
        }
    }
}
