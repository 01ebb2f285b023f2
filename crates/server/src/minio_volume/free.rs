//! [`Freeing`]: the job behind `stonecrop minio-volume free` (decision 0099, rules 6 to 10).
//!
//! The job belongs to the server, so it does not depend on the connection of the client that has asked for it.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use admin::MinioVolumeAdmin;
use admin_wire::minio_volume::{FreeStatus, FreeVolume};
use anyhow::{Context, anyhow, bail, ensure};
use cluster::{Cluster, LocalMetadata};
use jobs::Group;
use minio_volume::{Error, Format, Volume};
use parking_lot::Mutex;
use s3_client::count;
use s3_wire::snapshots::KeyUsagePage;
use store::{Maintenance, Store};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::record::{Record, State};
use super::stamp::WAITING;
use super::sweep::Sweep;
use super::{Adoption, disks, fence, inventory, report};
use crate::stack::Stack;

/// The time for a running MinIO to notice the fences. It was observed to take one second.
const FENCE_DELAY: Duration = Duration::from_secs(3);

const COMPARING: &str = "comparing MinIO's files with the converted state";
const STOPPING: &str = "the server is stopping";

/// Deletes MinIO's files on request.
pub(crate) struct Freeing {
    adoption: Adoption,
    cluster: Arc<Cluster>,
    store: Store,
    maintenance: Maintenance,
    request: watch::Sender<FreeVolume>,
    status: Arc<Mutex<FreeStatus>>,
    /// Whether `freeing` was proposed. Even a failed proposal can still take effect, so the fences must then stay.
    has_proposed: AtomicBool,
}

impl MinioVolumeAdmin for Freeing {
    fn status(&self) -> FreeStatus {
        let attempt = self.status.lock().clone();
        let record = Record::newest(&self.cluster).ok().flatten();
        FreeStatus {
            drives: self.adoption.drives().iter().map(|drive| drive.display().to_string()).collect(),
            omitted: record.iter().filter(|record| record.state == State::Serving).flat_map(omitted).collect(),
            is_freed: record.is_some_and(|record| record.state == State::Freed),
            ..attempt
        }
    }

    fn free(&self, request: FreeVolume) {
        let mut status = self.status.lock();
        if status.step.is_none() {
            *status = FreeStatus { step: Some(COMPARING.to_owned()), ..FreeStatus::default() };
            self.request.send_replace(request);
        }
    }
}

impl Freeing {
    /// Returns `None` unless the server was started on MinIO's drives.
    pub(crate) fn new(adoption: &Adoption, stack: &Stack) -> Option<Arc<Self>> {
        (!adoption.drives().is_empty()).then(|| {
            Arc::new(Self {
                adoption: adoption.clone(),
                cluster: stack.cluster.clone(),
                store: stack.store.clone(),
                maintenance: stack.maintenance.clone(),
                request: watch::Sender::default(),
                status: Arc::default(),
                has_proposed: AtomicBool::new(false),
            })
        })
    }

    /// Starts the job, which first resumes an interrupted deletion, or looks for drives that have returned after it.
    /// Call it before the admin API has clients.
    pub(crate) fn start(self: Arc<Self>, group: &Group) {
        let mut requests = self.request.subscribe();
        if let Ok(Some(Record { state: State::Freeing | State::Freed, .. })) = Record::newest(&self.cluster) {
            self.free(FreeVolume::default());
        }
        group.draining_service("minio-volume", |job, stop| async move {
            job.stand_by();
            while let Some(Ok(())) = stop.run_until_cancelled(requests.changed()).await {
                let request = *requests.borrow();
                let error = self.attempt(request, &stop).await.err().map(|error| format!("{error:#}"));
                if let Some(error) = &error {
                    tracing::warn!(error, "the MinIO volume is not freed");
                }
                let mut status = self.status.lock();
                status.error = error;
                status.step = None;
            }
        });
    }

    async fn attempt(&self, request: FreeVolume, stop: &CancellationToken) -> anyhow::Result<()> {
        match self.record().await?.state {
            State::Converting => bail!("the conversion is unfinished"),
            State::Serving => self.end_rollback(request, stop).await.context("nothing was deleted")?,
            State::Freeing => {}
            State::Freed => {
                let kept = self.adoption.blocking(Adoption::unfenced_drives).await;
                let mut status = self.status.lock();
                status.kept_count = kept.len() as u64;
                status.kept = kept;
                return Ok(());
            }
        }
        self.announce("deleting MinIO's files");
        let (store, status, stop) = (self.store_id(), self.status.clone(), stop.clone());
        let swept = self.adoption.blocking(move |this| {
            Sweep { files: this.env.files.as_ref(), store: &store, status: &status, stop: &stop }.run(this.drives())
        });
        swept.await?;
        self.advance(State::Freed).await?;
        let FreeStatus { deleted_files, kept_count, .. } = self.status();
        tracing::info!(deleted_files, kept_count, "freed the MinIO volume");
        Ok(())
    }

    /// Checks all conditions, and records `freeing` behind the fences.
    async fn end_rollback(&self, request: FreeVolume, stop: &CancellationToken) -> anyhow::Result<()> {
        ensure!(!self.has_proposed.load(Ordering::Relaxed), "an earlier attempt is undecided: restart the server");
        self.check_health().await?;
        let volume = stop.run_until_cancelled(self.compare(request)).await.context(STOPPING)??;
        self.announce("verifying the store");
        stop.run_until_cancelled(self.verify()).await.context(STOPPING)??;
        keyring::keep_minio_key(&self.cluster, &self.store, &self.adoption.config.keys).await?;
        self.announce("locking MinIO out, and comparing again");
        if let Err(error) = self.fence(volume, request, stop).await {
            self.adoption.lift_fences().await;
            return Err(error);
        }
        self.has_proposed.store(true, Ordering::Relaxed);
        self.advance(State::Freeing).await
    }

    /// Fences the volume, and fails if MinIO has used it until then.
    async fn fence(&self, volume: Volume, request: FreeVolume, stop: &CancellationToken) -> anyhow::Result<()> {
        let drives = volume.drives().to_vec();
        let store = self.store_id();
        let raised = self.adoption.blocking(move |this| {
            let buckets = Vec::from_iter(volume.buckets()?.into_iter().map(|bucket| bucket.name));
            fence::raise(this.env.files.as_ref(), volume.drives(), &store, &buckets)
        });
        raised.await?;
        self.adoption.env.clock.sleep(FENCE_DELAY).await;
        let volume = stop.run_until_cancelled(self.compare(request)).await.context(STOPPING)??;
        ensure!(volume.drives() == drives, "a drive was mounted or unmounted meanwhile");
        self.check_health().await
    }

    /// Fails if MinIO is running, or if its files hold anything that is neither converted nor given up.
    async fn compare(&self, request: FreeVolume) -> anyhow::Result<Volume> {
        let record = self.record().await?;
        let surveyed = self.adoption.survey(record.stamp.clone()).await.map_err(explain_loss)?;
        ensure!(!self.adoption.sensor.has_changed(&record.stamp).await, "{WAITING}: repeat the command after that");
        ensure!(
            surveyed.survey.fingerprint == record.fingerprint,
            "MinIO's files have changed since the conversion, or hold objects that release 0.8 did not convert. To get \
             such objects, run `stonecrop import {}` against another server. Then stop this server, and choose a state \
             with {}",
            self.adoption.arguments(),
            Vec::from_iter(self.adoption.choices().iter().map(|(command, _)| format!("`{command}`"))).join(" or ")
        );
        let (profile, parity) = (self.cluster.topology().standard_table().profile(), surveyed.survey.parity);
        ensure!(
            parity <= usize::from(profile.parity()) || self.adoption.config.cluster.profile.is_some(),
            "MinIO's files have {parity} parity shards, and the store has the code {profile}: raise its parity with \
             `stonecrop admin class set STANDARD`, or keep it by starting the server with --erasure {profile}"
        );
        let omission_count = record.omission_count.max(surveyed.survey.findings.omission_count());
        let omitted = omitted(&Record { omission_count, ..record }).join(" and ");
        ensure!(
            omitted.is_empty() || request.discard_omitted,
            "only MinIO's files hold {omitted}: copy what you need, and then pass --discard-omitted"
        );
        if surveyed.volume.is_plain() {
            let drive = surveyed.volume.drives()[0].clone();
            self.adoption.blocking(move |_| inventory::read(&drive).map(drop)).await?;
        }
        Ok(surveyed.volume)
    }

    async fn check_health(&self) -> anyhow::Result<()> {
        let health = self.cluster.health();
        if let Some(disk) = health.disks.iter().find(|disk| !disk.state.is_responsive()) {
            bail!("the disk {:?} is unavailable: mount it, or remove it with `stonecrop admin disk remove`", disk.path);
        }
        let is_writable = health.can_commit && !LocalMetadata::of(&self.cluster).is_read_only();
        ensure!(is_writable && health.is_mirrored(), "the metadata is degraded: see `stonecrop admin info`");
        let warnings = self.maintenance.deletion_warnings().await?;
        ensure!(warnings.is_empty(), "{}", warnings.join("; "));
        Ok(())
    }

    /// Reads every shard that an object needs, and tries the key of every encrypted version.
    async fn verify(&self) -> anyhow::Result<()> {
        let report = self.maintenance.fsck().await?;
        ensure!(
            report.is_clean(),
            "the store has {} and {}: run `stonecrop admin scrub start` and `stonecrop admin heal start --wait`, and \
             repeat the command while clients write little. If the damage remains, MinIO's files may hold the only \
             intact copy: before you delete the object, fetch it by running `stonecrop import {}` against another \
             server",
            count(report.missing_shards + report.corrupt_shards + report.unreachable_shards, "unreadable shard"),
            count(report.inconsistent_manifests + report.inconsistent_versions, "inconsistent record"),
            self.adoption.arguments()
        );
        let rows = KeyUsagePage::sum_all(|after| async move { s3::key_usage_page(&self.store, &after).await }).await?;
        if let Some(row) = rows.iter().find(|row| 0 < row.unreadable) {
            bail!("objects need the missing key {}: see `stonecrop key usage`", row.key);
        }
        self.status.lock().verified_shards = report.shards;
        Ok(())
    }

    async fn record(&self) -> anyhow::Result<Record> {
        Record::read(&self.cluster).await?.context("this store was not converted from a MinIO volume")
    }

    async fn advance(&self, state: State) -> anyhow::Result<()> {
        let record = self.record().await?;
        record.replace(&self.cluster, &Record { state, ..record.clone() }).await
    }

    fn store_id(&self) -> String {
        format!("{:032x}", self.cluster.id())
    }

    fn announce(&self, step: &str) {
        tracing::info!("freeing the MinIO volume: {step}");
        self.status.lock().step = Some(step.to_owned());
    }
}

impl Adoption {
    /// Returns the drives that MinIO could use. Blocks.
    pub(super) fn unfenced_drives(&self) -> Vec<String> {
        let is_unfenced = |drive: &&PathBuf| {
            disks::is_of_minio(self.env.files.as_ref(), drive)
                && Format::read(drive).is_ok_and(|format| format.is_some_and(|format| format.format != fence::FORMAT))
        };
        self.drives().iter().filter(is_unfenced).map(|drive| drive.display().to_string()).collect()
    }

    /// Makes a rollback possible again after an attempt that has not recorded `freeing`.
    pub(super) async fn lift_fences(&self) {
        let lifted = self.blocking(|this| {
            let mut drives = this.drives().to_vec();
            // This call has a deadline, so a hung drive does not block a start.
            drives.retain(|drive| disks::is_of_minio(this.env.files.as_ref(), drive));
            fence::lift(this.env.files.as_ref(), &drives)
        });
        if let Err(error) = lifted.await {
            tracing::warn!("MinIO may be unable to use a drive until the next start: {error:#}");
        }
    }
}

/// Adds a remedy to the error of a volume that may have lost too many drives to be compared ever again.
pub(super) fn explain_loss(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref::<Error>() {
        Some(Error::BelowQuorum { .. } | Error::Pools { .. }) => anyhow!(
            "{error}. If the other drives were replaced, MinIO's remaining files cannot be compared: delete .minio.sys \
             and the directories of the buckets by hand, and keep .stonecrop"
        ),
        _ => error,
    }
}

/// Describes what only MinIO's files hold.
fn omitted(record: &Record) -> Vec<String> {
    let omissions = (0 < record.omission_count).then(|| {
        let items = count(record.omission_count, "omitted item");
        format!(
            "{items} (see `stonecrop minio-volume check`, and {}/{} on each drive)",
            disks::SUBDIRECTORY,
            report::NAME
        )
    });
    let changes = record.is_diverged.then(|| "the changes that MinIO made after the conversion".to_owned());
    omissions.into_iter().chain(changes).collect()
}
