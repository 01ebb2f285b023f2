//! The routes for the quotas and the usage of buckets.

use iam::{Account, Action};
use meta::record::Versioning;
use serde::Deserialize;
use serde_json::{Value, json};
use store::bucket::{Bucket, Quota, Usage};

use crate::api::Reply;
use crate::call::{Call, list_or_null, time, without_empty};
use crate::error::{Error, Result};
use crate::{policy, server};

/// A quota in bytes. Some clients send `size`, and others the older field `quota`. Zero means no limit.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct NewQuota {
    size: u64,
    quota: u64,
    quotatype: Option<String>,
    rate: u64,
    requests: u64,
}

/// Sets the limit on bytes. A limit on objects stays, because the protocol cannot express it.
pub(crate) async fn set_quota(call: &Call<'_>) -> Result<Reply> {
    call.permit(Action::AdminSetBucketQuota)?;
    let NewQuota { size, quota, quotatype, rate, requests } = call.body()?;
    if rate != 0 || requests != 0 || quotatype.is_some_and(|kind| kind != "hard") {
        return Err(Error::invalid("Only a hard quota on the size of a bucket is supported."));
    }
    let buckets = call.api.store.buckets();
    let bucket = buckets.find(&call.required("bucket")?).await?;
    if bucket.snapshot_of.is_some() {
        return Err(Error::invalid("A snapshot has no quota."));
    }
    let limits =
        Quota { bytes: [size, quota].into_iter().find(|bytes| *bytes != 0), ..bucket.quota.unwrap_or_default() };
    buckets.set_quota(&bucket, Some(limits).filter(|limits| *limits != Quota::default())).await?;
    Ok(Reply::Empty)
}

pub(crate) async fn quota(call: &Call<'_>) -> Result<Reply> {
    call.permit(Action::AdminGetBucketQuota)?;
    Ok(quota_of(&call.api.store.buckets().find(&call.required("bucket")?).await?).into())
}

/// Reports the usage of all buckets, and on request the capacity.
pub(crate) async fn of_cluster(call: &Call<'_>) -> Result<Reply> {
    call.permit(Action::AdminDataUsageInfo)?;
    let buckets = call.api.store.buckets().all_with_usage().await?;
    let by_bucket = |entry: fn(&Usage) -> Value| {
        buckets.iter().map(|(bucket, usage)| (&bucket.name, entry(usage))).collect::<Value>()
    };
    let capacity = if call.is_set("capacity")? { Some(call.api.cluster.capacity().await) } else { None };
    let total = total(&buckets);
    let document = json!({
        "lastUpdate": call.now(),
        "objectsCount": total.objects,
        "objectsTotalSize": total.bytes,
        "bucketsCount": buckets.len(),
        "bucketsUsageInfo": by_bucket(|usage| json!({ "size": usage.bytes, "objectsCount": usage.objects })),
        "bucketsSizes": by_bucket(|usage| usage.bytes.into()),
        "capacity": capacity.map(|capacity| capacity.used + capacity.available),
        "usedCapacity": capacity.map(|capacity| capacity.used),
        "freeCapacity": capacity.map(|capacity| capacity.available),
    });
    Ok(without_empty(document).into())
}

/// Reports the caller's policy, and the buckets that this policy lets it list or write.
pub(crate) async fn of_caller(call: &Call<'_>) -> Result<Reply> {
    call.refuse("prefix-usage")?;
    let account = Account::root();
    let mut buckets = call.api.store.buckets().all_with_usage().await?;
    buckets.retain(|(bucket, _)| bucket.owner == account.canonical_id());
    let (name, policy) = match call.own_name() {
        Some(name) => (name, policy::in_effect(call, name).await?),
        None => (call.request.caller.principal.user_id(), Value::Null),
    };
    let buckets = list_or_null(buckets.iter().filter_map(|(bucket, usage)| accessible(call, bucket, usage)).collect());
    Ok(json!({ "AccountName": name, "Server": server::backend(call), "Policy": policy, "Buckets": buckets }).into())
}

/// Returns the combined usage of `buckets`.
pub(crate) fn total(buckets: &[(Bucket, Usage)]) -> Usage {
    let sum = |part: fn(&Usage) -> u64| buckets.iter().map(|(_, usage)| part(usage)).sum();
    let uploads = buckets.iter().fold(Usage::default().uploads, |sum, (_, usage)| sum.plus(usage.uploads));
    Usage { objects: sum(|usage| usage.objects), bytes: sum(|usage| usage.bytes), uploads }
}

fn accessible(call: &Call<'_>, bucket: &Bucket, usage: &Usage) -> Option<Value> {
    let reads =
        [Action::ListBucket, Action::GetBucketLocation].iter().any(|read| call.is_allowed_on(*read, &bucket.name));
    let writes = call.is_allowed_on(Action::PutObject, &format!("{}/", bucket.name));
    (reads || writes).then(|| {
        json!({
            "name": bucket.name,
            "created": time(bucket.created),
            "size": usage.bytes,
            "objects": usage.objects,
            "access": { "read": reads, "write": writes },
            "details": {
                "versioning": bucket.versioning == Some(Versioning::Enabled),
                "versioningSuspended": bucket.versioning == Some(Versioning::Suspended),
                "locking": bucket.lock.is_some(),
                "quota": quota_of(bucket),
            },
        })
    })
}

fn quota_of(bucket: &Bucket) -> Value {
    let limit = bucket.quota.and_then(|quota| quota.bytes);
    let bytes = limit.unwrap_or(0);
    without_empty(
        json!({ "quota": bytes, "size": bytes, "rate": 0, "requests": 0, "quotatype": limit.map(|_| "hard") }),
    )
}
