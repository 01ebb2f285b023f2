//! Keeps a converted store from hiding the changes that MinIO has made after a rollback.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::anyhow;
use cluster::Cluster;
use env::size_text;
use minio_volume::Stamp;

use super::Adoption;
use super::record::{Record, State};
use super::stamp::{WAITING, is_newer};

const CHANGED: &str = "MinIO has changed the volume since its conversion";

impl Adoption {
    /// Fails if MinIO has changed the volume. Pauses writes if MinIO may still be running.
    pub(super) async fn check_at_start(&self, cluster: &Cluster) -> anyhow::Result<()> {
        if let Some(record) = serving(cluster)? {
            self.mark_converted().await;
            self.lift_fences().await;
            self.apply_consent(cluster, &record).await?;
        }
        let stamp = self.sensor.read().await;
        if serving(cluster)?.is_some_and(|record| is_newer(&stamp, &record.stamp)) {
            let has_rested = Stamp::REST <= self.proven_age(&stamp).await;
            self.compare(cluster, &stamp).await?;
            if has_rested { record_stamp(cluster, &stamp).await } else { self.pause_writes() }
        }
        if let Some(record) = serving(cluster)?.filter(|_| stamp == Stamp::default()) {
            self.compare_unstamped(&record.fingerprint).await?;
        }
        Ok(())
    }

    /// Fails if a volume without a stamp has another `fingerprint`. Its files may also be lost, which is no conflict.
    pub(super) async fn compare_unstamped(&self, fingerprint: &str) -> anyhow::Result<()> {
        if self.blocking(Self::has_files).await
            && self.survey(Stamp::default()).await.is_ok_and(|surveyed| surveyed.survey.fingerprint != fingerprint)
        {
            return Err(self.conflict(CHANGED));
        }
        Ok(())
    }

    /// Pauses writes whenever MinIO runs, and fails once it has changed the volume.
    pub(crate) async fn watch(&self, cluster: &Cluster) -> anyhow::Result<Infallible> {
        let Some(record) = serving(cluster)?.filter(|_| !self.drives().is_empty()) else {
            return std::future::pending().await;
        };
        let mut known = record.stamp;
        loop {
            let mut stamp = self.sensor.read().await;
            let mut age = self.proven_age(&stamp).await;
            if !is_newer(&stamp, &known) {
                self.resume_writes();
                self.sensor.changed(&known).await;
                stamp = self.sensor.read().await;
                age = Duration::ZERO;
            }
            if serving(cluster)?.is_none() {
                self.resume_writes();
                return std::future::pending().await;
            }
            self.pause_writes();
            let stamp = self.sensor.rested(stamp, age).await;
            if is_newer(&stamp, &known) {
                self.compare(cluster, &stamp).await?;
                record_stamp(cluster, &stamp).await;
                known = stamp;
            }
        }
    }

    /// Fails unless the volume, which has `stamp`, has the recorded fingerprint.
    async fn compare(&self, cluster: &Cluster, stamp: &Stamp) -> anyhow::Result<()> {
        let found = self.survey(stamp.clone()).await.map(|surveyed| surveyed.survey.fingerprint);
        let Some(record) = serving(cluster)? else { return Ok(()) };
        let finding = match found {
            Ok(fingerprint) if fingerprint == record.fingerprint => return Ok(()),
            Ok(_) => CHANGED.to_owned(),
            Err(error) => {
                format!("MinIO has used the volume since its conversion, and it cannot be compared ({error:#})")
            }
        };
        Err(self.conflict(&finding))
    }

    /// Returns the commands that choose a state, with their effects. A node of a cluster cannot convert again.
    pub(super) fn choices(&self) -> Vec<(String, &'static str)> {
        let command = |side: &str| format!("stonecrop minio-volume keep {side} {}", self.arguments());
        let mut choices = Vec::new();
        if self.config.cluster.node.is_none() {
            choices.push((command("minio"), "convert again, without Stonecrop's changes"));
        }
        choices.push((command("stonecrop"), "serve this store, without MinIO's changes"));
        choices
    }

    fn conflict(&self, finding: &str) -> anyhow::Error {
        let rows = Vec::from_iter(self.choices().iter().map(|(command, effect)| format!("  {command}  # {effect}")));
        anyhow!(
            "{finding}. The two states are never merged. Stop MinIO, and choose a state, which deletes nothing:\n{}",
            rows.join("\n")
        )
    }

    fn pause_writes(&self) {
        if self.write_pause.send_replace(Some(WAITING.to_owned())).is_none() {
            tracing::warn!("writes are paused: {WAITING}");
        }
    }

    fn resume_writes(&self) {
        if self.write_pause.send_replace(None).is_some() {
            tracing::info!("MinIO has stopped, and writes continue");
        }
    }

    /// Returns the warning for the health status while writes are paused.
    pub(crate) fn warnings(&self) -> Vec<String> {
        self.write_pause.borrow().iter().map(|reason| format!("writes are paused ({reason})")).collect()
    }

    /// Returns the remark for the health status while MinIO's files are kept.
    pub(crate) fn notes(&self, cluster: &Cluster) -> Vec<String> {
        let record = self.sensor.has_seen_files().then(|| serving(cluster).ok().flatten()).flatten();
        Vec::from_iter(record.map(|Record { bytes, omission_count, .. }| {
            let omitted = match omission_count {
                0 => String::new(),
                count => format!(" and {}", s3_client::count(count, "omitted item")),
            };
            format!(
                "MinIO's files still hold {} of objects{omitted} (if MinIO still has its quorum of drives, it serves \
                 the state before the switch, including objects and access keys deleted since; `stonecrop \
                 minio-volume free` deletes the files)",
                size_text(bytes)
            )
        }))
    }
}

/// Returns the record while a rollback is possible.
fn serving(cluster: &Cluster) -> anyhow::Result<Option<Record>> {
    Ok(Record::newest(cluster)?.filter(|record| record.state == State::Serving))
}

/// Spares the next start a survey. A read-only store cannot do so.
async fn record_stamp(cluster: &Cluster, stamp: &Stamp) {
    if let Ok(Some(record)) = serving(cluster)
        && let Err(error) = record.replace(cluster, &Record { stamp: stamp.clone(), ..record.clone() }).await
    {
        tracing::warn!("the next start surveys the MinIO volume again: {error:#}");
    }
}
