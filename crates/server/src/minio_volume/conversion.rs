//! Imports a volume into its store, verifies the copy, and commits it.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context, ensure};
use axum::Router;
use cli::{Conversion, ConversionProgress, Scope, StaleTarget};
use cluster::LocalMetadata;
use env::Env;
use minio_volume::{Findings, Volume};
use parking_lot::Mutex;
use s3_client::Keys;
use tokio_util::sync::CancellationToken;

use super::network::{ADMIN_URL, Network, S3_URL};
use super::record::{Record, State};
use super::survey::Surveyed;
use super::{Adoption, discard, parity, progress};
use crate::stack::Stack;

const FAILURE: &str = "the conversion of the MinIO volume has failed, and the next start resumes it";
const MISMATCH: &str = "the copy of the MinIO volume has failed its verification, and the next start copies it again. \
                        If that fails too, check the disks, or start MinIO and migrate with `stonecrop import URL`";

/// The store that receives a volume, with routers that no client can reach.
pub(crate) struct Target<'a> {
    /// An environment with the cluster's clock, which judges signatures.
    pub(crate) env: &'a Env,
    pub(crate) stack: &'a Stack,
    pub(crate) s3: Router,
    pub(crate) admin: Router,
    pub(crate) root: Keys,
}

impl Target<'_> {
    /// Imports and verifies `volume`. Returns the findings that a survey lacks.
    pub(super) async fn import(
        &self,
        volume: Volume,
        region: &str,
        scope: Scope,
        progress: Arc<ConversionProgress>,
    ) -> anyhow::Result<Findings> {
        let closed = CancellationToken::new();
        let _closing = closed.clone().drop_guard();
        let network = Network { spawn: self.env.spawn.clone(), s3: self.s3.clone(), admin: self.admin.clone(), closed };
        let env = Env { net: Arc::new(network), ..self.env.clone() };
        let conversion = Conversion {
            volume,
            s3_url: S3_URL.to_owned(),
            admin_url: ADMIN_URL.to_owned(),
            keys: self.root.clone(),
            region: region.to_owned(),
            scope,
            progress,
        };
        Ok(cli::convert(&env, conversion).await?.findings)
    }
}

/// The copy is outdated and marked for deletion. The server must close it and start again.
#[derive(Debug, thiserror::Error)]
#[error("the MinIO volume has changed since its conversion began, so the conversion starts again")]
pub(crate) struct Discarded;

impl Adoption {
    /// Completes the conversion. If the future is dropped, the next start resumes it.
    ///
    /// # Errors
    ///
    /// [`Discarded`], omissions that are not accepted, and failures of the volume or the store.
    pub(crate) async fn convert(&self, target: Target<'_>, mut first: Option<Box<Surveyed>>) -> anyhow::Result<()> {
        self.check_settings()?;
        let cluster = &target.stack.cluster;
        let record = Record::read(cluster).await?.context("the state of the MinIO volume is missing")?;
        let mut stamp = record.stamp.clone();
        let findings = loop {
            let is_resumed = first.is_none();
            let surveyed = match first.take() {
                Some(surveyed) => *surveyed,
                None => self.survey_at_rest(stamp).await?,
            };
            self.check_copy(target.stack, &record, &surveyed).await?;
            parity::raise(self.env.clock.as_ref(), &self.config.cluster, &surveyed.survey, target.stack).await?;
            stamp = surveyed.stamp.clone();
            let imported = tokio::select! {
                imported = self.import(&target, &surveyed) => imported,
                () = self.sensor.changed(&stamp) => continue,
            };
            if !self.sensor.has_changed(&stamp).await {
                let is_stale = imported.as_ref().is_err_and(|error| error.is::<StaleTarget>());
                if is_stale && is_resumed {
                    return self.discard().await;
                }
                break imported.context(if is_stale { MISMATCH } else { FAILURE })?;
            }
        };
        let report = self.report_path();
        self.check_omissions(&findings, &format!("{report:?}"))?;
        self.keep_private(&target).await?;
        let omission_count = findings.omission_count();
        record.replace(cluster, &Record { state: State::Serving, stamp, omission_count, ..record.clone() }).await?;
        self.mark_converted().await;
        tracing::info!(
            bytes = record.bytes,
            omissions = omission_count,
            findings = super::report::counts(&findings),
            report = %report.display(),
            "converted and verified the MinIO volume"
        );
        Ok(())
    }

    /// Keeps provisioning from opening a bucket that is private in MinIO. `MINIO_DEFAULT_BUCKETS` has applied its
    /// policies only to new buckets there.
    async fn keep_private(&self, target: &Target<'_>) -> anyhow::Result<()> {
        let (node, consensus) = (target.stack.cluster.node().0, target.stack.cluster.consensus());
        let by = identity::Applier { node, members: [node].into() };
        for bucket in self.config.plan.keep_private(target.env, &target.stack.store, consensus.as_ref(), &by).await? {
            tracing::warn!(
                bucket,
                "the provisioning plan declares the bucket public, but it stays private as in MinIO: grant the access \
                 with `stonecrop public`"
            );
        }
        Ok(())
    }

    /// Fails unless the import may continue in the store.
    async fn check_copy(&self, stack: &Stack, record: &Record, surveyed: &Surveyed) -> anyhow::Result<()> {
        // Outdated metadata may show a conversion although the store has served clients since.
        let is_certain = !LocalMetadata::of(&stack.cluster).is_read_only()
            && stack.cluster.health().disks.iter().all(|disk| disk.state.is_responsive())
            && stack.maintenance.deletion_warnings().await?.is_empty();
        ensure!(
            is_certain,
            "the conversion of the MinIO volume cannot resume, because a disk is missing or the metadata may be \
             outdated: mount all drives, or convert again after `stonecrop minio-volume keep minio {}`",
            self.arguments()
        );
        let marks = self.blocking(|this| {
            let marks = this.config.cluster.disks.iter().map(|disk| discard::is_marked(this.env.files.as_ref(), disk));
            marks.collect::<Result<Vec<_>, _>>()
        });
        let is_outdated = marks.await?.contains(&true) || surveyed.survey.fingerprint != record.fingerprint;
        if is_outdated { self.discard().await } else { Ok(()) }
    }

    /// Marks the copy for deletion, and fails with [`Discarded`].
    async fn discard(&self) -> anyhow::Result<()> {
        let marked = self.blocking(|this| discard::mark(this.env.files.as_ref(), &this.config.cluster.disks));
        marked.await.context("cannot discard the outdated copy of the MinIO volume")?;
        Err(Discarded.into())
    }

    /// Copies and verifies the volume. Returns all findings, and writes them to the report.
    async fn import(&self, target: &Target<'_>, surveyed: &Surveyed) -> anyhow::Result<Findings> {
        let Surveyed { volume, survey, .. } = surveyed;
        let report = self.start_report(surveyed).await?;
        let before =
            if volume.is_plain() { Some(self.read_files(volume.clone(), BTreeSet::new()).await?) } else { None };
        let late = report.clone();
        let omitted = Arc::new(Mutex::new(BTreeSet::new()));
        let subjects = volume.is_plain().then(|| omitted.clone());
        let done = Arc::new(ConversionProgress::with_listener(move |finding| {
            late.add(finding);
            if let Some(subjects) = &subjects
                && finding.kind.is_omission()
            {
                subjects.lock().insert(finding.subject.trim_start_matches("s3://").to_owned());
            }
        }));
        let importing = target.import(volume.clone(), &self.config.s3.region, Scope::Everything, done.clone());
        let total = (survey.version_count, survey.size);
        let describe = |elapsed| progress::of_conversion(total, done.copied(), done.verified(), elapsed);
        let mut findings = self.reporting(describe, importing).await?;
        findings.merge(survey.findings.clone());
        self.finish_report(report, &findings).await?;
        if let Some(before) = before {
            let omitted = std::mem::take(&mut *omitted.lock());
            self.take_inventory(&target.stack.cluster, surveyed, before, omitted).await?;
        }
        Ok(findings)
    }
}
