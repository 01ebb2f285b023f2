//! Validates a bucket setting of a replication source for its replica, and restricts it until the replica's promotion.

use bucket_access::renamed_policy;
use bucket_config::{BucketEncryption, BucketPolicy, Document, Lifecycle, LoggingStatus, Payer, Tags};
use iam::ObjectOwnership;
use iam::acl::Acl;
use replication_wire::settings::{
    INVENTORIES, METADATA_TABLES, Offer, QUOTA, RETENTION, SERVICES, TABLE_MAINTENANCE, Value, Values,
};
use serde_json::Value as Json;
use store::bucket::Bucket;
use store::snapshot::{Origins, Schedule, only_denials};

use super::{deciding_tags, kinds, services};
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;

/// The default encryption of a replica that lacks the encryption key of its source: SSE-KMS with the managed key.
/// SSE-S3 would admit anonymous readers.
pub(super) const MANAGED_KMS: &str = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
    <SSEAlgorithm>aws:kms</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>\
    </ServerSideEncryptionConfiguration>";
const RETENTION_YEARS_MAX: u32 = 100;

/// Returns a setting of the source as the replica `bucket` would store it. Only a policy changes, because it contains
/// its bucket's name.
pub(super) fn renamed(kind: u8, value: &Value, offer: &Offer, bucket: &Bucket) -> Value {
    let (Value::Document(text), BucketPolicy::KIND) = (value, kind) else { return value.clone() };
    Value::Document(renamed_policy(text, &offer.bucket, &bucket.name))
}

/// Refuses a setting of the source that the replica `bucket` cannot have, or that would mean something else in this
/// cluster.
pub(super) async fn check(
    frontend: &Permitted<'_>,
    bucket: &Bucket,
    (kind, value): (u8, &Value),
    owner: &str,
) -> Result<()> {
    let text = match (kind, value) {
        (RETENTION, Value::Retention((_, counts_years, count))) => {
            let count_max = if *counts_years { RETENTION_YEARS_MAX } else { 365 * RETENTION_YEARS_MAX };
            require((1..=count_max).contains(count), "the retention period is out of range")?;
            return require(bucket.lock.is_some(), "Object Lock is not enabled on this bucket");
        }
        (QUOTA, Value::Quota(_)) => return Ok(()),
        (_, Value::Document(text)) => text,
        (_, Value::Retention(_) | Value::Quota(_)) => return Err(ErrorCode::InvalidRequest.into()),
    };
    if SERVICES.contains(&kind) {
        services::check(frontend, bucket, kind, text).await?;
    } else {
        kinds::check(kind, text, &bucket.name)?;
    }
    match kind {
        INVENTORIES => services::require_destinations(frontend, bucket, text).await,
        BucketPolicy::KIND => {
            Ok(frontend.store.require_level(BucketPolicy::parse(text.as_bytes(), &bucket.name)?.level())?)
        }
        Acl::KIND => require(owner == bucket.owner, "this bucket belongs to another account"),
        BucketEncryption::KIND => check_key(frontend, bucket, text).await,
        Lifecycle::KIND => {
            let classes = Lifecycle::parse(text.as_bytes(), &bucket.name)?.transition_classes();
            Ok(frontend.store.buckets().check_transitions(bucket, classes).await?)
        }
        LoggingStatus::KIND => {
            let LoggingStatus(Some(logging)) = LoggingStatus::parse(text.as_bytes(), &bucket.name)? else {
                return Ok(());
            };
            let target = frontend.store.buckets().find(&logging.target).await;
            require(
                target.is_ok_and(|it| it.owner == bucket.owner),
                "the log target bucket is missing or has a different owner",
            )
        }
        _ => Ok(()),
    }
}

/// Refuses a default encryption whose key this cluster cannot use.
async fn check_key(frontend: &Permitted<'_>, bucket: &Bucket, text: &str) -> Result<()> {
    let protection = BucketEncryption::parse(text.as_bytes(), &bucket.name)?.protection();
    Ok(frontend.store.records().check_protection(bucket, protection.as_ref()).await?)
}

/// Returns whether a setting is deferred until the replica's promotion, because it could grant access, delete
/// snapshots, obstruct the source, or repeat its work. Tags are deferred if policies use them only at the replica.
pub(super) fn is_deferred(kind: u8, current: &Values, offered: &Values) -> bool {
    let deferred = [ObjectOwnership::KIND, Payer::KIND, LoggingStatus::KIND, QUOTA];
    let tags_decide = kind == Tags::KIND && deciding_tags::are_enabled(current) && !deciding_tags::are_enabled(offered);
    deferred.contains(&kind) || SERVICES.contains(&kind) || kind == Schedule::KIND.0.get() || tags_decide
}

/// Restricts an inherited setting until the replica's promotion. An ACL is dropped, a policy keeps only its Deny
/// statements, and lifecycle rules are disabled.
pub(super) fn restricted(kind: u8, value: Value, bucket: &str) -> Result<Option<Value>> {
    Ok(match (kind, value) {
        (BucketPolicy::KIND, Value::Document(text)) => denials(&text)?.map(Value::Document),
        (Lifecycle::KIND, Value::Document(text)) => Some(Value::Document(disabled(&text, bucket)?)),
        (Acl::KIND, _) => None,
        (_, value) => Some(value),
    })
}

/// Returns the lifecycle document with all rules disabled.
pub(super) fn disabled(text: &str, bucket: &str) -> Result<String> {
    let mut document = Lifecycle::parse(text.as_bytes(), bucket)?;
    document.disable();
    Ok(document.write())
}

/// Returns whether a policy or an ACL grants public access.
pub(super) fn is_public(kind: u8, value: &Value, bucket: &str) -> bool {
    match (kind, value) {
        (BucketPolicy::KIND, Value::Document(text)) => {
            BucketPolicy::parse(text.as_bytes(), bucket).is_ok_and(|document| document.policy().is_public())
        }
        (Acl::KIND, Value::Document(text)) => Acl::parse(text.as_bytes(), bucket).is_ok_and(|acl| acl.is_public()),
        _ => false,
    }
}

/// Describes for the operator what effect an inherited setting would have on the bucket.
pub(super) fn consequence(kind: u8, value: &Value, bucket: &str) -> String {
    match (kind, value) {
        _ if is_public(kind, value, bucket) => "it allows public access".to_owned(),
        (BucketPolicy::KIND, _) => "its principals now refer to the users of this site".to_owned(),
        (Lifecycle::KIND, _) => "enabled rules delete expired objects".to_owned(),
        (TABLE_MAINTENANCE, _) => "if it is enabled, it expires snapshots and deletes unreferenced files".to_owned(),
        (METADATA_TABLES, _) => "their updates fail unless their warehouse is promoted at this site too".to_owned(),
        (_, Value::Retention((is_compliance, counts_years, count))) => {
            let mode = if *is_compliance { "COMPLIANCE" } else { "GOVERNANCE" };
            format!("{mode}, {count} {}", if *counts_years { "years" } else { "days" })
        }
        (_, Value::Document(rules)) if kind == Schedule::KIND.0.get() => rules.clone(),
        _ => String::new(),
    }
}

/// Returns the Deny statements of a policy, if it has any and they form a valid policy for `bucket`.
pub(super) fn valid_denials(policy: &Value, bucket: &str) -> Option<Value> {
    let Value::Document(text) = policy else { return None };
    denials(text).ok()?.filter(|text| BucketPolicy::parse(text.as_bytes(), bucket).is_ok()).map(Value::Document)
}

/// Returns the origins of both values, unless they exceed the size limit.
pub(super) fn joined_origins(current: Option<&Value>, offered: &Value) -> Option<Value> {
    let mut all = Vec::new();
    for value in current.into_iter().chain([offered]) {
        let Value::Document(text) = value else { return None };
        all.extend(Origins::parse(text.as_bytes())?.all().iter().cloned());
    }
    Some(Origins::from_iter(all).text()).filter(|text| text.len() <= Origins::SIZE_MAX).map(Value::Document)
}

/// Returns the policy with only its Deny statements, or `None` if it has none.
pub(super) fn denials(text: &str) -> Result<Option<String>> {
    let policy: Json = serde_json::from_str(text).map_err(|_| ErrorCode::MalformedPolicy)?;
    Ok(only_denials(policy.clone()).map(|kept| if kept == policy { text.to_owned() } else { kept.to_string() }))
}

fn require(holds: bool, otherwise: &'static str) -> Result<()> {
    if holds { Ok(()) } else { Err(Error::with_message(ErrorCode::InvalidRequest, otherwise)) }
}
