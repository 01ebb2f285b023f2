//! The settings of a bucket as a backup keeps them, and in which order a restore brings them back.

use bucket_config::{
    Abac, Acceleration, BucketEncryption, BucketPolicy, Cors, DefaultStorageClass, Document, Lifecycle, LoggingStatus,
    Payer, Tags, Website,
};
use canonical::protocol::{LifecycleRules, Settings};
use iam::acl::Acl;
use iam::{ObjectOwnership, PublicAccessBlock};
use store::bucket::{Bucket, BucketLock, ConfigurationKind, DefaultRetention, Quota, RetentionPeriod};
use store::object::RetentionMode;
use store::past::Schedule;
use store::{Store, lifecycle};

use super::kind;
use crate::error::Result;
use crate::frontend::Frontend;

/// A kind of configuration, and what checks one for the bucket with some name.
type Checked = (ConfigurationKind, fn(&str, &str) -> Result<()>);

fn checked<D: Document>() -> Checked {
    (kind::<D>(), |text, bucket| Ok(D::parse(text.as_bytes(), bucket).map(drop)?))
}

/// What decides who has access.
fn protecting() -> [Checked; 7] {
    [
        checked::<PublicAccessBlock>(),
        checked::<ObjectOwnership>(),
        checked::<Tags>(),
        checked::<Abac>(),
        checked::<Payer>(),
        checked::<BucketPolicy>(),
        checked::<Acl>(),
    ]
}

/// All others but the lifecycle rules. The default encryption is among them: its key may be lost with the cluster.
fn finishing() -> [Checked; 7] {
    [
        checked::<Cors>(),
        checked::<BucketEncryption>(),
        checked::<LoggingStatus>(),
        checked::<Website>(),
        checked::<Acceleration>(),
        checked::<DefaultStorageClass>(),
        (Schedule::KIND, |text, _| if text == Schedule::OFF { Ok(()) } else { Ok(Schedule::parse(text).map(drop)?) }),
    ]
}

pub(crate) async fn read(store: &Store, bucket: &Bucket) -> Result<Settings> {
    let retention = bucket.lock.and_then(|lock| lock.default).map(|DefaultRetention { mode, period }| match period {
        RetentionPeriod::Days(days) => (mode == RetentionMode::Compliance, false, days),
        RetentionPeriod::Years(years) => (mode == RetentionMode::Compliance, true, years),
    });
    let quota = bucket.quota.map(|quota| (quota.bytes, quota.objects));
    let (owner, region) = (bucket.owner.clone(), bucket.region.clone());
    let mut settings = Settings { owner, region, configurations: [].into(), retention, quota };
    for (kind, _) in [&protecting()[..], &finishing(), &[checked::<Lifecycle>()]].concat() {
        let stored = store.buckets().configuration(bucket, kind).await?;
        settings.configurations.extend(stored.map(|text| (kind.0.get(), String::from_utf8_lossy(&text).into_owned())));
    }
    Ok(settings)
}

/// Before the first object.
pub(crate) async fn protect(store: &Store, bucket: &Bucket, settings: &Settings) -> Result<()> {
    set(store, bucket, settings, &protecting()).await
}

/// After the last one. Makes the bucket writable.
pub(crate) async fn finish(
    frontend: &Frontend,
    bucket: &Bucket,
    settings: &Settings,
    rules: LifecycleRules,
) -> Result<()> {
    let store = &frontend.store;
    set(store, bucket, settings, &finishing()).await?;
    if let Some((is_compliance, counts_years, count)) = settings.retention {
        let mode = if is_compliance { RetentionMode::Compliance } else { RetentionMode::Governance };
        let period = if counts_years { RetentionPeriod::Years(count) } else { RetentionPeriod::Days(count) };
        store.buckets().set_lock(bucket, BucketLock { default: Some(DefaultRetention { mode, period }) }).await?;
    }
    if let Some((bytes, objects)) = settings.quota.filter(|quota| *quota != (None, None)) {
        store.buckets().set_quota(bucket, Some(Quota { bytes, objects })).await?;
    }
    store.records().promote(bucket).await?;
    let Some(text) = settings.configurations.get(&Lifecycle::KIND) else { return Ok(()) };
    let mut document = Lifecycle::parse(text.as_bytes(), &bucket.name)?;
    if rules == LifecycleRules::Disabled {
        document.disable();
    }
    let rules = lifecycle::rules(frontend.config.lifecycle_day, document.enabled());
    let lifecycle = lifecycle::Lifecycle { document: document.write().into_bytes(), rules };
    Ok(store.buckets().set_lifecycle(bucket, Some(lifecycle)).await?)
}

async fn set(store: &Store, bucket: &Bucket, settings: &Settings, kinds: &[Checked]) -> Result<()> {
    for (kind, check) in kinds {
        let Some(text) = settings.configurations.get(&kind.0.get()) else { continue };
        check(text, &bucket.name)?;
        store.buckets().set_configuration(bucket, *kind, Some(text.clone().into_bytes())).await?;
    }
    Ok(())
}
