//! Collects doubts about the metadata, and replication, notification and backup failures, for the cluster status.
//!
//! Only the warnings about slow disks come from other nodes. The failures are read from the metadata, so every node
//! reports the same ones. Identity replication is the exception: each node reports the result of its own last check.

use std::sync::Arc;
use std::time::Duration;

use replication::Sites;
use store::Maintenance;

use crate::service_reports::{BACKUP_AGE_DEFAULT, backup_age};

/// Maximum number of warnings of one kind. `REASON_LENGTH_MAX` limits the characters of each reason.
const WARNINGS_MAX: usize = 20;
const REASON_LENGTH_MAX: usize = 400;

/// The sources of the warnings in the cluster's status.
#[derive(Clone)]
pub(crate) struct Warnings {
    pub(crate) adoption: crate::minio_volume::Adoption,
    pub(crate) frontend: Arc<s3::Frontend>,
    pub(crate) sites: Arc<Sites>,
    pub(crate) notifier: Arc<notify::Notifier>,
    pub(crate) maintenance: Maintenance,
    pub(crate) missing_keys: keyring::MissingKeys,
    pub(crate) master_keys: Arc<keyring::MasterKeys>,
    pub(crate) directory: Arc<identity::Directory>,
    /// The value of `--backup-max-age`.
    pub(crate) backup_age_max: Option<Duration>,
}

impl Warnings {
    /// Returns one warning for each failure that is found. A source of warnings that cannot be read is a warning too.
    pub(crate) async fn find(self) -> Vec<String> {
        let (metadata, disks, keys, replication, targets, backups) = tokio::join!(
            self.maintenance.deletion_warnings(),
            self.maintenance.slow_disk_warnings(),
            self.keys(),
            self.replication(),
            self.targets(),
            self.backups()
        );
        let refusal = self.frontend.refusal().map(|reason| format!("this node refuses all clients, because {reason}"));
        let mut all = Vec::from_iter(refusal.into_iter().chain(self.adoption.warnings()));
        for (kind, found) in [
            ("the metadata", metadata.map_err(anyhow::Error::from)),
            ("compressed data", self.maintenance.undecodable_warnings().await.map_err(anyhow::Error::from)),
            ("slow disks", Ok(disks)),
            ("keys", keys),
            ("replication", replication),
            ("notifications", targets),
            ("backups", backups),
        ] {
            let mut found = found.unwrap_or_else(|error| vec![format!("the state of {kind} is unknown ({error})")]);
            let omitted = found.len().saturating_sub(WARNINGS_MAX);
            found.truncate(WARNINGS_MAX);
            found.extend((0 < omitted).then(|| format!("{omitted} further warnings about {kind} are not shown")));
            all.extend(found);
        }
        all
    }

    /// Returns the warnings about encryption keys. Nodes can have different keys, so these warnings are about this
    /// node.
    async fn keys(&self) -> anyhow::Result<Vec<String>> {
        let mut found = self.missing_keys.warnings();
        found.extend(self.master_keys.warning().await?);
        match self.directory.check_seal().await {
            Err(identity::Error::OtherRootSecret) => {
                found.push(
                    "this node's root secret differs from the cluster's (restart the node with the cluster's secret)"
                        .to_owned(),
                );
            }
            checked => checked?,
        }
        Ok(found)
    }

    async fn replication(&self) -> anyhow::Result<Vec<String>> {
        let identities = self.sites.failing_identities().await?;
        let buckets = self.sites.summaries().await?;
        let identities = identities.into_iter().map(|(site, reason)| {
            format!("replication of identities to site {site} is failing ({})", shortened(&reason))
        });
        let buckets = buckets.into_iter().filter_map(|summary| {
            let reason = shortened(&summary.failure?);
            Some(format!("replication of {} to site {} is failing ({reason})", summary.bucket, summary.site))
        });
        Ok(identities.chain(buckets).collect())
    }

    async fn targets(&self) -> anyhow::Result<Vec<String>> {
        let mut found = Vec::new();
        for (name, notify::TargetStatus { backlog, .. }) in self.notifier.status().await? {
            let reason = backlog.error.as_deref().map(shortened);
            found.extend(reason.map(|reason| format!("notification target {name} is failing ({reason})")));
            if let dropped @ 1.. = backlog.dropped {
                found.push(format!(
                    "notification target {name} has lost events (its full queue dropped {dropped}; to acknowledge, run \
                     stonecrop admin notify discard {name} --count 0)"
                ));
            }
        }
        Ok(found)
    }

    async fn backups(&self) -> anyhow::Result<Vec<String>> {
        let limit = self.backup_age_max.unwrap_or(BACKUP_AGE_DEFAULT);
        let ages = self.maintenance.backup_ages().await?;
        let (mut overdue, mut has_backup) = (Vec::new(), false);
        for (bucket, holders) in ages.buckets {
            // The common case skips the check for snapshots of a replication.
            let newest = match holders.values().next() {
                Some(&age) if holders.len() == 1 && age <= limit => Some(age),
                _ => backup_age(&self.sites, &bucket, &holders).await?,
            };
            has_backup |= newest.is_some();
            if let Some(age) = newest.filter(|age| limit < *age) {
                overdue.push(format!(
                    "the backup of {} is overdue (the last backup is {} old)",
                    bucket.name,
                    span(age)
                ));
            }
        }
        if self.backup_age_max.is_some() && !has_backup && limit < ages.oldest_bucket {
            overdue.push("a backup is overdue (no bucket has a backup)".to_owned());
        }
        Ok(overdue)
    }
}

fn span(age: Duration) -> String {
    cli::terminal::span(age.as_secs())
}

fn shortened(reason: &str) -> String {
    reason.chars().take(REASON_LENGTH_MAX).collect()
}
