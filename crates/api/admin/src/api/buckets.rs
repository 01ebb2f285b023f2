//! Routes for bucket usage and quotas.

use std::sync::Arc;

use admin_wire::buckets::{BucketQuota, Buckets, IncompleteUploads, ListedBucket, NewQuota, Quota, Usage};
use admin_wire::query::BucketSelection;
use admin_wire::request;
use axum::Json;
use axum::extract::{Path, Query, State};
use futures_util::future::BoxFuture;
use store::bucket;

use super::{AdminState, ApiResult, Sent};
use crate::refused::Refused;

/// The maximum number of buckets per page.
const PAGE_SIZE: usize = 1000;

/// Returns whether the named bucket is public and whether it honours public ACLs, or `None` if that is unknown.
pub(crate) type PublicReader = Arc<dyn Fn(String) -> BoxFuture<'static, Option<(bool, bool)>> + Send + Sync>;

/// Lists all buckets, or one page of them, with their quotas and usage.
#[utoipa::path(
    get,
    path = request::list_buckets::PATH,
    tag = "buckets",
    params(BucketSelection),
    responses((status = 200, body = Buckets))
)]
pub(crate) async fn list_buckets(
    State(state): State<AdminState>,
    Query(BucketSelection { prefix, after, limit }): Query<BucketSelection>,
) -> ApiResult<Buckets> {
    let store = &state.store;
    let found = match limit {
        None if prefix.is_empty() && after.is_none() => store.buckets().all_with_usage().await?,
        Some(limit @ 1..=PAGE_SIZE) => {
            store.buckets().with_usage(store.buckets().list(&prefix, after.as_deref(), limit).await?).await?
        }
        _ => return Err(Refused::invalid("a page of buckets requires a `limit` from 1 to 1000")),
    };
    let mut buckets = Vec::new();
    for (bucket, usage) in found {
        let quota = bucket.quota.unwrap_or_default();
        let openness = if limit.is_some() { (state.is_public)(bucket.name.clone()).await } else { None };
        let (public, public_acls) = openness.unzip();
        buckets.push(ListedBucket {
            public,
            public_acls,
            fork: bucket.snapshot_of.is_none() && bucket.origin != bucket.id,
            bucket: bucket.name,
            created: bucket.created.0,
            owner: bucket.owner,
            quota: Quota { bytes: quota.bytes, objects: quota.objects },
            usage: Usage { bytes: usage.bytes, objects: usage.objects },
            incomplete_uploads: Some(uploads(usage.uploads)),
        });
    }
    Ok(Json(Buckets { buckets }))
}

/// Returns the quota and usage of a bucket.
#[utoipa::path(
    get,
    path = request::bucket_quota::PATH,
    tag = "buckets",
    params(("bucket" = String, Path, description = "The bucket name")),
    responses((status = 200, body = BucketQuota))
)]
pub(crate) async fn bucket_quota(
    State(state): State<AdminState>,
    Path(bucket): Path<String>,
) -> ApiResult<BucketQuota> {
    let bucket = state.store.buckets().find(&bucket).await?;
    let usage = state.store.buckets().usage(&bucket).await?;
    let quota = bucket.quota.unwrap_or_default();
    Ok(Json(BucketQuota {
        bucket: bucket.name,
        quota: Quota { bytes: quota.bytes, objects: quota.objects },
        usage: Usage { bytes: usage.bytes, objects: usage.objects },
        incomplete_uploads: Some(uploads(usage.uploads)),
    }))
}

/// Sets the quota of a bucket. Without limits, the bucket can use all available space.
#[utoipa::path(
    put,
    path = request::set_bucket_quota::PATH,
    tag = "buckets",
    params(("bucket" = String, Path, description = "The bucket name")),
    request_body = NewQuota,
    responses((status = 200, body = BucketQuota))
)]
pub(crate) async fn set_bucket_quota(
    State(state): State<AdminState>,
    Path(name): Path<String>,
    Sent(NewQuota { bytes, objects }): Sent<NewQuota>,
) -> ApiResult<BucketQuota> {
    let limits = Some(bucket::Quota { bytes, objects }).filter(|limits| *limits != bucket::Quota::default());
    let found = state.store.buckets().find(&name).await?;
    state.store.buckets().set_quota(&found, limits).await?;
    bucket_quota(State(state), Path(name)).await
}

/// Converts the incomplete uploads of a bucket or of the cluster for a response.
pub(crate) fn uploads(bucket::IncompleteUploads { count, bytes }: bucket::IncompleteUploads) -> IncompleteUploads {
    IncompleteUploads { count, bytes }
}
