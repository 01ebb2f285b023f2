//! `stonecrop replicate status`, for one bucket or for all.

use std::time::Duration;

use s3_wire::extension::replication::GetReplication;
use s3_wire::sites::{ReplicationStatus, TargetState};
use serde_json::json;

use super::Replication;
use super::site_texts::status_text;
use crate::Result;
use crate::services::place::Remote;

const LOOK_PERIOD: Duration = Duration::from_millis(500);

impl Replication<'_> {
    /// Waits until no replication target is behind or failing, or until `timeout` expires, and prints the status.
    /// Returns whether there are targets and all of them are up to date.
    pub(crate) async fn status(&self, name: Option<&str>, timeout: Duration) -> Result<bool> {
        let (names, deadline) = (self.0.snapshots(), self.0.env.clock.monotonic().saturating_add(timeout));
        let (buckets, is_named) = match names.all_buckets(name).await? {
            Some(all) => (all, false),
            None => (vec![names.bucket_named(name.unwrap_or_default())?], true),
        };
        let (mut states, mut is_empty) = (Vec::new(), true);
        for bucket in buckets {
            match self.settled(&bucket, deadline).await {
                Ok(status) if !is_named && !status.replica && !status.paired && status.targets.is_empty() => continue,
                Ok(status) => {
                    states.extend(status.targets.iter().map(|target| target.state));
                    let mut result = json!(status);
                    if !is_named {
                        result["bucket"] = bucket.bucket.as_str().into();
                    }
                    self.0.output.report(&result, || status_text(&bucket.bucket, &status))?;
                }
                Err(error) => self.0.fail(&error),
            }
            is_empty = false;
        }
        if is_empty {
            self.0.output.notice("no bucket is replicated");
        }
        Ok(!states.is_empty()
            && states.iter().all(|state| matches!(state, TargetState::Proven | TargetState::Compared)))
    }

    async fn settled(&self, bucket: &Remote, deadline: Duration) -> Result<ReplicationStatus> {
        loop {
            let status = bucket.call(GetReplication {}).await?;
            let is_busy =
                status.targets.iter().any(|target| matches!(target.state, TargetState::Behind | TargetState::Failing));
            if !is_busy || deadline <= self.0.env.clock.monotonic() {
                return Ok(status);
            }
            self.0.env.clock.sleep(LOOK_PERIOD).await;
        }
    }
}
