//! Reads all records of a volume, and refuses one that cannot be converted. Nothing here writes a file.

use std::ops::ControlFlow;
use std::time::Duration;

use anyhow::{bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use env::size_text;
use minio_volume::{Finding, Stamp, StaticKey, Survey, Volume};
use tokio::sync::watch;
use zeroize::Zeroizing;

use super::record::{Record, State};
use super::space::{self, Need};
use super::stamp::{WAITING, is_newer};
use super::{Adoption, disks};

const REHEARSING: &str = "testing the settings and identities of the MinIO volume";

/// A volume, and its content at one stamp.
pub(crate) struct Surveyed {
    pub(super) volume: Volume,
    pub(super) survey: Survey,
    /// The stamp from before the survey.
    pub(super) stamp: Stamp,
}

impl Surveyed {
    /// Returns the record of a conversion that starts.
    pub(super) fn record(&self) -> Record {
        Record {
            state: State::Converting,
            fingerprint: self.survey.fingerprint.clone(),
            stamp: self.stamp.clone(),
            bytes: self.survey.size,
            omission_count: 0,
            is_diverged: false,
        }
    }
}

impl Adoption {
    /// Surveys the volume for a new store, and applies all refusals.
    pub(super) async fn admit(&self) -> anyhow::Result<Surveyed> {
        self.check_settings()?;
        self.blocking(Self::refuse_converted).await?;
        self.blocking(|this| disks::check_writable(this.env.files.as_ref(), &this.config.cluster.disks)).await?;
        self.blocking(|this| this.check_drives(&this.open_volume()?)).await?;
        let surveyed = self.survey_at_rest(Stamp::default()).await?;
        let survey = surveyed.survey.clone();
        let needs = self.blocking(move |this| space::needs(this.env.files.as_ref(), &this.config.cluster, &survey));
        let lacking = needs.await?.into_iter().filter(|need| need.available < need.needed);
        let lacking = Vec::from_iter(lacking.map(|Need { directory, needed, available }| {
            format!(
                "the file system of {directory:?} needs {} and has {} free",
                size_text(needed),
                size_text(available)
            )
        }));
        let arguments = self.arguments();
        if !lacking.is_empty() {
            bail!(
                "there is no space for a copy of the MinIO volume: {}. Enlarge the volume, or start a server on other \
                 disks and run `stonecrop import {arguments}`",
                lacking.join("; ")
            );
        }
        let volume = surveyed.volume.clone();
        let rehearsing = self.blocking(move |this| this.rehearse(volume, |_| {}));
        let mut findings = self.reporting(|_| REHEARSING.to_owned(), rehearsing).await?;
        findings.merge(surveyed.survey.findings.clone());
        let source = format!("With the server's settings as variables, `stonecrop minio-volume check {arguments}`");
        self.check_omissions(&findings, &source)?;
        Ok(surveyed)
    }

    /// Refuses the settings with which no volume is converted.
    pub(super) fn check_settings(&self) -> anyhow::Result<()> {
        ensure!(
            self.config.cluster.node.is_none(),
            "a node of a cluster cannot convert MinIO's drives, because it may lack a quorum of them. Migrate from the \
             running MinIO with `stonecrop admin bucket shadow`, or mount all drives on one machine and run \
             `stonecrop import DIR...`. If this machine has all drives, convert them as a single node first"
        );
        self.check_root()
    }

    /// Requires the root credentials. The root user's name determines which service accounts are its own.
    pub(super) fn check_root(&self) -> anyhow::Result<()> {
        ensure!(
            self.config.root.credentials.is_some(),
            "a MinIO volume does not contain its root credentials: set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD. \
             MinIO's default for both is `minioadmin`"
        );
        Ok(())
    }

    /// Returns the age of `stamp`, or zero if its times are those of a file server's clock.
    pub(super) async fn proven_age(&self, stamp: &Stamp) -> Duration {
        let has_other_clock = self.blocking(|this| Stamp::has_other_clock(this.drives())).await;
        if has_other_clock { Duration::ZERO } else { self.sensor.age(stamp) }
    }

    /// Surveys the volume while no MinIO uses it. Waits first if one has run since the stamp `known`.
    pub(super) async fn survey_at_rest(&self, mut known: Stamp) -> anyhow::Result<Surveyed> {
        let mut stamp = self.sensor.read().await;
        let mut age = self.proven_age(&stamp).await;
        loop {
            if is_newer(&stamp, &known) {
                if self.sensor.must_wait(&stamp, age).await {
                    tracing::warn!("the conversion is delayed: {WAITING}");
                }
                known = self.reporting(|_| WAITING.to_owned(), self.sensor.rested(stamp, age)).await;
            }
            let surveyed = self.survey(known.clone()).await;
            stamp = self.sensor.read().await;
            if !is_newer(&stamp, &known) {
                return surveyed;
            }
            age = Duration::ZERO;
        }
    }

    /// Opens and surveys the volume, which has `stamp`.
    pub(super) async fn survey(&self, stamp: Stamp) -> anyhow::Result<Surveyed> {
        let volume = self.blocking(Self::open_volume).await?;
        let survey = self.walk(volume.clone(), |_| {}).await?;
        Ok(Surveyed { volume, survey, stamp })
    }

    /// Surveys `volume`, and passes each finding to `note`, which may block. Dropping the future stops the survey.
    pub(super) async fn walk(
        &self,
        volume: Volume,
        mut note: impl FnMut(&Finding) + Send + 'static,
    ) -> anyhow::Result<Survey> {
        let (sender, seen) = watch::channel((0, 0));
        let walking = self.env.blocking(move || {
            volume.survey(|survey, findings| {
                findings.iter().for_each(&mut note);
                sender.send((survey.version_count, survey.size)).map_or(ControlFlow::Break(()), ControlFlow::Continue)
            })
        });
        let describe = |_| {
            let (count, size) = *seen.borrow();
            format!("surveying the MinIO volume: found {count} versions with {}", size_text(size))
        };
        Ok(self.reporting(describe, walking).await?)
    }

    /// Opens the volume with all local keys, from `MINIO_KMS_SECRET_KEY` or from a key file. Blocks.
    pub(super) fn open_volume(&self) -> anyhow::Result<Volume> {
        let keys = keyring::local_keys(&self.env, self.config.keys.service.as_ref())?;
        let keys = keys.iter().filter_map(|(name, key)| {
            StaticKey::parse(&Zeroizing::new(format!("{name}:{}", STANDARD.encode(key.expose()))))
        });
        let volume = Volume::open_with_keys(self.drives(), keys.collect())?;
        Ok(match &self.config.root.credentials {
            Some(root) => volume.with_root(root.access_key.as_str(), root.secret_key.expose()),
            None => volume,
        })
    }
}
