//! GetObjectTagging, PutObjectTagging, DeleteObjectTagging.

use std::collections::BTreeMap;

use bucket_config::{Document, Tags, tags};
use http::StatusCode;
use store::VersionName;

use crate::decode;
use crate::error::Result;
use crate::operate::extension::import;
use crate::operate::{Context, Permitted};
use crate::protocol::header::tagging;
use crate::protocol::{Response, response};
use crate::request::Request;

/// GetObjectTagging.
pub(super) async fn get_object_tagging(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let (bucket, key, version) = (request.found(), request.key(), request.version()?);
    let object = frontend.store.head_object(bucket, key, version).await?;
    let mut found = response::xml_text(Tags(object.tags).write());
    response::set_version(found.headers_mut(), object.version);
    Ok(found)
}

/// PutObjectTagging.
pub(super) async fn put_object_tagging(frontend: &Context, mut request: Request) -> Result<Response> {
    let version = request.version()?;
    let body = decode::document(&frontend.buffered_bodies, &mut request, tags::OBJECT_SIZE_MAX).await?;
    let tags = tags::of_object(&body);
    drop(body);
    tagging::show(&mut request.headers, tags.as_ref().unwrap_or(&BTreeMap::new()));
    let action = request.operation.action(&request.query);
    let frontend = &frontend.permitted(&frontend.check_described(&mut request, action).await?);
    let tags = tags?;
    import::admit_change(frontend, &request).await?;
    set(frontend, request, version, tags, StatusCode::OK).await
}

/// DeleteObjectTagging.
pub(super) async fn delete_object_tagging(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let version = request.version()?;
    set(frontend, request, version, BTreeMap::new(), StatusCode::NO_CONTENT).await
}

/// Sets the tags of a version, and returns its version ID in the response.
async fn set(
    frontend: &Permitted<'_>,
    request: Request,
    version: Option<VersionName>,
    tags: BTreeMap<String, String>,
    status: StatusCode,
) -> Result<Response> {
    let (bucket, key) = (request.found(), request.key());
    let version = match version {
        // Ignore an error in looking up the current version, because setting the tags reports it.
        None if bucket.versioning.is_some() => {
            frontend.store.head_object(bucket, key, None).await.ok().and_then(|object| object.version)
        }
        version => version,
    };
    frontend.store.object_settings().set_tags(bucket, key, version, tags).await?;
    let mut response = response::empty(status);
    response::set_version(response.headers_mut(), version);
    Ok(response)
}
