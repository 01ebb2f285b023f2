//! Bucket tags: GetBucketTagging, PutBucketTagging and DeleteBucketTagging, and the S3 Control operations
//! ListTagsForResource, TagResource and UntagResource. With attribute-based access control (ABAC) enabled, only the S3
//! Control operations can change tags.

use std::collections::{BTreeMap, BTreeSet};

use bucket_config::{Abac, Document, Tags, tags};
use http::StatusCode;
use iam::Action;
use s3_wire::xml::{Element, Writer};

use crate::decode;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::bucket_configuration::{found, put, remove};
use crate::operate::settings::kind;
use crate::operate::{Context, Permitted};
use crate::protocol::{Response, response};
use crate::request::{BucketAccess, Request};

/// The XML namespace of the S3 Control API.
const NAMESPACE: &str = "http://awss3control.amazonaws.com/doc/2018-08-20/";

/// The maximum number of attempts to update the tags while the bucket's configuration changes concurrently.
const ATTEMPTS_MAX: usize = 16;

pub(super) type TagSet = BTreeMap<String, String>;

/// GetBucketTagging.
pub(super) async fn get_bucket_tagging(_: &Permitted<'_>, request: Request) -> Result<Response> {
    found(request.settings().tags.as_ref(), ErrorCode::NoSuchTagSet)
}

/// PutBucketTagging.
pub(super) async fn put_bucket_tagging(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    put::<Tags>(frontend, &mut request, |access, _| check_replaceable(access)).await?;
    Ok(response::empty(StatusCode::NO_CONTENT))
}

/// DeleteBucketTagging.
pub(super) async fn delete_bucket_tagging(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    check_replaceable(request.access())?;
    remove::<Tags>(frontend, request.access()).await
}

/// Rejects replacing or deleting the whole tag set if attribute-based access control is enabled.
fn check_replaceable(access: &BucketAccess) -> Result<()> {
    if access.settings.abac != Some(Abac::Enabled) {
        return Ok(());
    }
    let message = "Attribute-based access control is enabled on this bucket: use TagResource and UntagResource to change its tags.";
    Err(Error::with_message(ErrorCode::InvalidRequest, message))
}

/// ListTagsForResource.
pub(super) async fn list_tags_for_resource(_: &Permitted<'_>, request: Request) -> Result<Response> {
    let mut document = Writer::in_namespace("ListTagsForResourceResult", NAMESPACE);
    document.open("Tags");
    tags::write_set(&mut document, &own(&request));
    Ok(response::xml(document))
}

/// TagResource: adds tags and overwrites the values of existing ones.
pub(super) async fn tag_resource(frontend: &Context, mut request: Request) -> Result<Response> {
    let body = decode::document(&frontend.buffered_bodies, &mut request, Tags::SIZE_MAX).await?;
    let more = read_more(&body)?;
    drop(body);
    request.bucket_tags = Some(more.clone());
    let frontend = &frontend.permitted(&frontend.check_described(&mut request, Action::TagResource).await?);
    change(frontend, request, |own| Ok(tags::with_more(own, more.clone())?)).await
}

/// Parses the tags that a TagResource request adds to a bucket.
///
/// # Errors
///
/// `MalformedXML`, and the validation errors of bucket tags.
pub(super) fn read_more(body: &[u8]) -> Result<TagSet> {
    let document = Element::parse(body, "TagResourceRequest")?;
    Ok(tags::of_bucket(document.child("Tags")?.ok_or(ErrorCode::MalformedXml)?)?)
}

/// UntagResource: removes tags.
pub(super) async fn untag_resource(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let named = request.query.pairs().iter().filter(|(name, _)| name == "tagKeys");
    let gone: BTreeSet<String> = named.map(|(_, key)| key.clone()).collect();
    change(frontend, request, |own| Ok(own.into_iter().filter(|(key, _)| !gone.contains(key)).collect())).await
}

/// Updates the bucket's tags with `next`, using compare-and-swap with retries.
async fn change(
    frontend: &Permitted<'_>,
    mut request: Request,
    next: impl Fn(TagSet) -> Result<TagSet>,
) -> Result<Response> {
    let _turn = frontend.tag_changes.lock().await;
    for _ in 0..ATTEMPTS_MAX {
        let tags = Some(Tags(next(own(&request))?)).filter(|Tags(tags)| !tags.is_empty());
        let value = tags.map(|tags| tags.write().into_bytes());
        match frontend.store.buckets().change_configuration(request.found(), kind::<Tags>(), value).await {
            Ok(()) => return Ok(response::empty(StatusCode::NO_CONTENT)),
            Err(store::Error::ConcurrentChange) => {}
            Err(error) => return Err(error.into()),
        }
        // Authorize again on the latest state. The concurrent change to the bucket may affect authorization, and this
        // node may not have applied it yet.
        request.seen_at = None;
        frontend.authorize(&mut request).await?;
        let action = request.operation.action(&request.query);
        frontend.check_described(&mut request, action).await?;
    }
    Err(ErrorCode::OperationAborted.into())
}

fn own(request: &Request) -> TagSet {
    request.settings().tags.clone().map(|Tags(tags)| tags).unwrap_or_default()
}
