//! Restoring bucket settings from a backup, and the order in which they are applied.

use bucket_config::{BucketPolicy, Document, Lifecycle, PolicyStatements};
use iam::PublicAccessBlock;
use replication_wire::protocol::{LifecycleRules, Settings};
use replication_wire::settings::{ORIGINS, SERVICES};
use store::bucket::{Bucket, BucketLock, ConfigurationKind, DefaultRetention, Quota, RetentionPeriod};
use store::object::RetentionMode;
use store::{Store, lifecycle};

use super::kinds::{HANDLING, Stage, parse_origins};
use super::services;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;

/// Converts a default retention from the form of [`Settings::retention`] to an Object Lock configuration.
pub(super) fn lock((is_compliance, counts_years, count): (bool, bool, u32)) -> BucketLock {
    let mode = if is_compliance { RetentionMode::Compliance } else { RetentionMode::Governance };
    let period = if counts_years { RetentionPeriod::Years(count) } else { RetentionPeriod::Days(count) };
    BucketLock { default: Some(DefaultRetention { mode, period }) }
}

/// Sets and activates the lifecycle rules in `document`. The bucket must not be bound to a replication source.
///
/// Transitions may lead to classes that are not defined, because a restore must not fail at its end in a new cluster.
/// The data of such a class stays in the pool of `STANDARD`.
pub(super) async fn set_lifecycle(frontend: &Permitted<'_>, bucket: &Bucket, document: &Lifecycle) -> Result<()> {
    frontend.store.require_level(document.level())?;
    if !document.transition_classes().is_empty() {
        frontend.store.buckets().check_allows_transitions(bucket)?;
    }
    let rules = lifecycle::rules(frontend.config.lifecycle_day, document.enabled());
    let lifecycle = lifecycle::Lifecycle { document: document.write().into_bytes(), rules };
    Ok(frontend.store.buckets().inherit_lifecycle(bucket, Some(lifecycle)).await?)
}

/// Restores the access control settings. Runs before the first object is restored. The bucket keeps its Deny
/// statements, its origins, and the switches of its public access block that are on.
pub(crate) async fn protect(frontend: &Permitted<'_>, bucket: &Bucket, settings: &Settings) -> Result<()> {
    let store = frontend.store;
    let policy = settings.configurations.get(&BucketPolicy::KIND);
    if let Some(policy) = policy.and_then(|text| BucketPolicy::parse(text.as_bytes(), &bucket.name).ok()) {
        store.require_level(policy.level())?;
        frontend.directory.reserve_names(policy.policy(), bucket.origin.0, &bucket.owner).await?;
    }
    let mut settings = settings.clone();
    if let Some(text) = settings.configurations.get_mut(&PublicAccessBlock::KIND)
        && let Some(own) = bucket_access::read::<PublicAccessBlock>(store, bucket).await?
    {
        let saved = PublicAccessBlock::parse(text.as_bytes(), &bucket.name)?;
        let both = PublicAccessBlock {
            block_public_acls: saved.block_public_acls || own.block_public_acls,
            ignore_public_acls: saved.ignore_public_acls || own.ignore_public_acls,
            block_public_policy: saved.block_public_policy || own.block_public_policy,
            restrict_public_buckets: saved.restrict_public_buckets || own.restrict_public_buckets,
        };
        if both != saved {
            *text = both.write();
        }
    }
    if let Some(text) = settings.configurations.get_mut(&BucketPolicy::KIND)
        && let Some(own) = bucket_access::read::<BucketPolicy>(store, bucket).await?
    {
        let [saved, own] = [text.as_str(), &own.write()].map(|text| PolicyStatements::of(Some(text)));
        if !saved.has_denials(&own) {
            let message = "The bucket's Deny statements cannot be added to the saved policy, because that has another \
                           version or dialect, or would be too large. Delete the bucket's policy and try again";
            let joined = saved.with_denials(&own).and_then(|joined| joined.write(&bucket.name));
            *text = joined.ok_or_else(|| Error::with_message(ErrorCode::InvalidBucketState, message))?;
        }
    }
    add_origins(store, bucket, &settings).await?;
    settings.configurations.remove(&ORIGINS);
    set(store, bucket, &settings, Stage::Protect).await
}

/// Adds the origins in `settings` to those of `bucket`.
pub(super) async fn add_origins(store: &Store, bucket: &Bucket, settings: &Settings) -> Result<()> {
    let Some(text) = settings.configurations.get(&ORIGINS) else { return Ok(()) };
    Ok(store.snapshots().add_received_origins(bucket, parse_origins(text)?.0).await?)
}

/// Restores the bucket settings other than access control, and makes the bucket writable. Runs after the last object is
/// restored.
pub(crate) async fn finish(
    frontend: &Permitted<'_>,
    bucket: &Bucket,
    settings: &Settings,
    rules: LifecycleRules,
) -> Result<()> {
    let store = frontend.store;
    set(store, bucket, settings, Stage::Finish).await?;
    if let Some(retention) = settings.retention {
        store.buckets().set_lock(bucket, lock(retention)).await?;
    }
    if let Some((bytes, objects)) = settings.quota.filter(|quota| *quota != (None, None)) {
        store.buckets().set_quota(bucket, Some(Quota { bytes, objects })).await?;
    }
    for kind in SERVICES {
        let Some(text) = settings.configurations.get(&kind) else { continue };
        match services::check(frontend, bucket, kind, text).await {
            Ok(()) => services::write(frontend, bucket, kind, Some(text)).await?,
            // A missing notification target must not keep the objects read-only. The client reports the setting.
            Err(error) => tracing::warn!(bucket = bucket.name, kind, %error, "cannot restore a bucket setting"),
        }
    }
    store.records().promote(bucket).await?;
    let Some(text) = settings.configurations.get(&Lifecycle::KIND) else { return Ok(()) };
    let mut document = Lifecycle::parse(text.as_bytes(), &bucket.name)?;
    if rules == LifecycleRules::Disabled {
        document.disable();
    }
    set_lifecycle(frontend, bucket, &document).await
}

async fn set(store: &Store, bucket: &Bucket, settings: &Settings, stage: Stage) -> Result<()> {
    for handling in HANDLING.into_iter().filter(|handling| handling.stage == stage) {
        let Some(text) = settings.configurations.get(&handling.kind) else { continue };
        (handling.check)(text, &bucket.name)?;
        let kind = ConfigurationKind::new(handling.kind).expect("kinds are not zero");
        store.buckets().set_configuration(bucket, kind, Some(text.clone().into_bytes())).await?;
    }
    Ok(())
}
