//! ListBuckets.

use std::collections::BTreeSet;

use s3_wire::extension::RELATED_TO;
use s3_wire::timestamp;
use s3_wire::xml::Writer;
use store::Store;
use store::bucket::{Bucket, BucketId, deleted};

use crate::authorize::minio;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
use crate::operate::acl::write_owner;
use crate::operate::bucket::region_of;
use crate::protocol::{Response, response};
use crate::request::Request;

/// The maximum number of buckets in one response.
const BUCKETS_MAX: u16 = 10_000;

/// Lists the buckets of the caller's account. A MinIO policy may restrict the list to some of them.
pub(super) async fn list_buckets(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let limit = bucket_limit(&request)?;
    let prefix = request.query.get("prefix").unwrap_or_default();
    let after = request.query.get_non_empty("continuation-token");
    let owner = request.caller.account.canonical_id().to_owned();
    let region = request.query.get_non_empty("bucket-region").map(str::to_owned);
    let own_region = frontend.config.region.clone();
    let relative = request.query.get(RELATED_TO);
    let origins = match relative {
        Some(name) if !s3_wire::is_valid_bucket_name(deleted::former_name(name).unwrap_or(name)) => {
            return Err(Error::invalid_argument("The value is not a bucket name", RELATED_TO, name));
        }
        Some(name) => Some(origins_of(frontend.store, &owner, name).await?),
        None => None,
    };
    let is_asked_for = move |bucket: &Bucket| {
        let is_there = |region: &String| region == bucket.region.as_ref().unwrap_or(&own_region);
        let is_related = origins.as_ref().is_none_or(|origins| origins.contains(&bucket.origin));
        region.as_ref().is_none_or(is_there) && is_related
    };

    let (mut buckets, mut last) = (Vec::new(), after.map(str::to_owned));
    let page_size = usize::from(if request.may_list { limit } else { BUCKETS_MAX }) + 1;
    loop {
        let page = frontend
            .store
            .buckets()
            .list_owned(&owner, is_asked_for.clone(), prefix, last.as_deref(), page_size)
            .await?;
        last = page.get(page_size - 1).map(|bucket| bucket.name.clone());
        buckets.extend(
            page.into_iter().filter(|it| request.may_list || minio::shows_bucket(frontend, &request, &it.name)),
        );
        if last.is_none() || usize::from(limit) < buckets.len() {
            break;
        }
    }
    if buckets.is_empty() && !request.may_list {
        return Err(ErrorCode::AccessDenied.into());
    }

    let truncated = usize::from(limit) < buckets.len();
    buckets.truncate(usize::from(limit));
    let mut document = Writer::new("ListAllMyBucketsResult");
    document.open("Buckets");
    for bucket in &buckets {
        document.open("Bucket");
        document.value("CreationDate", timestamp::iso_8601(bucket.created));
        document.text("Name", &bucket.name);
        document.text("BucketRegion", region_of(frontend, bucket));
        document.close();
    }
    document.close();
    write_owner(&mut document, "Owner", &request.caller.account);
    if let Some(last) = buckets.last().filter(|_| truncated) {
        // The continuation token is the last bucket name, which the caller can already see.
        document.text("ContinuationToken", &last.name);
    }
    if request.query.has("prefix") {
        document.text("Prefix", prefix);
    }
    if let Some(name) = relative {
        // Echo the filter for related buckets, to tell the client that the list is filtered. Older releases ignore the
        // parameter.
        document.text("RelatedTo", name);
    }
    Ok(response::xml(document))
}

/// Returns the origins (the buckets from which forks descend) of the account's bucket `name`, and of its deleted
/// buckets that had this name.
async fn origins_of(store: &Store, owner: &str, name: &str) -> Result<BTreeSet<BucketId>> {
    let prefix = format!("{}{name}_", deleted::PREFIX);
    let mut buckets = store.buckets().list_owned(owner, |_| true, &prefix, None, BUCKETS_MAX.into()).await?;
    match store.buckets().find(name).await {
        Err(store::Error::NoSuchBucket) => {}
        found => buckets.push(found?),
    }
    Ok(buckets.into_iter().filter(|bucket| bucket.owner == owner).map(|bucket| bucket.origin).collect())
}

fn bucket_limit(request: &Request) -> Result<u16> {
    let Some(text) = request.query.get_non_empty("max-buckets") else { return Ok(BUCKETS_MAX) };
    let limit = text.parse().ok().filter(|limit| (1..=BUCKETS_MAX).contains(limit));
    let refused =
        || Error::invalid_argument("Argument max-buckets must be an integer between 1 and 10000", "max-buckets", text);
    limit.ok_or_else(refused)
}
