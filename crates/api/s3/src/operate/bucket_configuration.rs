//! Put, Get and Delete operations for bucket configurations.
//!
//! For unsupported configurations, reads return the response that AWS gives for a bucket that never had one. SDKs and
//! tools often request these before anything else.

use bucket_config::{
    Abac, Acceleration, BucketEncryption, BucketPolicy, Cors, DefaultStorageClass, Document, Payer, Website,
};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, StatusCode};
use iam::{ObjectOwnership, PublicAccessBlock};
use md5::{Digest, Md5};
use s3_wire::replica::IMPORTING;
use s3_wire::xml::Writer;
use store::bucket::Bucket;

use crate::decode;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::settings::inherited::Heir;
use crate::operate::settings::kind;
use crate::operate::{Permitted, minio};
use crate::protocol::header::single;
use crate::protocol::{Operation, Response, response};
use crate::request::{BucketAccess, Request};

/// Parses a bucket configuration from the body, validates it against the bucket's other settings with `check`, and
/// stores it.
pub(super) async fn put<D: Document>(
    frontend: &Permitted<'_>,
    request: &mut Request,
    check: impl FnOnce(&BucketAccess, &D) -> Result<()>,
) -> Result<()> {
    let document = read::<D>(frontend, request).await?;
    check(request.access(), &document)?;
    set(frontend, request.access(), Some(&document)).await
}

/// Reads a bucket configuration from the request body.
pub(super) async fn read<D: Document>(frontend: &Permitted<'_>, request: &mut Request) -> Result<D> {
    let body = decode::document(&frontend.buffered_bodies, request, D::SIZE_MAX).await?;
    Ok(D::parse(&body, request.bucket())?)
}

/// Sets or removes a bucket configuration.
pub(super) async fn set<D: Document>(
    frontend: &Permitted<'_>,
    access: &BucketAccess,
    document: Option<&D>,
) -> Result<()> {
    let value = document.map(|document| document.write().into_bytes());
    Ok(frontend.store.buckets().set_configuration(&access.bucket, kind::<D>(), value).await?)
}

/// Returns the handle through which a request changes the configuration `D`. With [`s3_wire::REPLACES`], the change
/// succeeds only while a GET would return the named document. `show` renders the stored bytes as that GET does.
pub(super) async fn unchanged<D: Document>(
    frontend: &Permitted<'_>,
    headers: &HeaderMap,
    bucket: &Bucket,
    show: impl FnOnce(Option<&[u8]>) -> Result<String>,
) -> Result<Bucket> {
    let Some(expected) = single(headers, s3_wire::REPLACES)? else { return Ok(bucket.clone()) };
    let (stored, bucket) = frontend.store.buckets().configuration_for_update(bucket, kind::<D>()).await?;
    require_shown(expected, &show(stored.as_deref())?)?;
    Ok(bucket)
}

/// Fails unless `expected` is the MD5 of the configuration that a GET would return.
fn require_shown(expected: &str, shown: &str) -> Result<()> {
    if hex::encode(Md5::digest(shown)).eq_ignore_ascii_case(expected) {
        return Ok(());
    }
    let message = "The configuration has changed since it was read. Nothing was saved.";
    Err(Error::with_message(ErrorCode::PreconditionFailed, message))
}

/// Like [`set`], but honours the condition of [`unchanged`].
async fn replace<D: Document>(frontend: &Permitted<'_>, request: Request, value: Option<String>) -> Result<()> {
    let name = request.found().name.as_str();
    let show = |stored: Option<&[u8]>| match stored {
        Some(stored) => Ok(D::parse(stored, name)?.write()),
        None => Ok(String::new()),
    };
    let bucket = unchanged::<D>(frontend, &request.headers, request.found(), show).await?;
    Ok(frontend.store.buckets().set_configuration(&bucket, kind::<D>(), value.map(String::into_bytes)).await?)
}

/// Builds the response with the bucket configuration `document`, or returns the error `missing` if there is none.
pub(super) fn found<D: Document>(document: Option<&D>, missing: ErrorCode) -> Result<Response> {
    let document = document.ok_or(missing)?;
    Ok(response::xml_text(document.write()))
}

/// GetBucketPolicy.
pub(super) async fn get_bucket_policy(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let stored = request.settings().policy.as_ref().ok_or(ErrorCode::NoSuchBucketPolicy)?.write();
    let shown = Box::pin(Heir::shown_policy(frontend, request.found(), stored)).await?;
    let mut response = response::xml_text(shown.ok_or(ErrorCode::NoSuchBucketPolicy)?);
    response::set(response.headers_mut(), CONTENT_TYPE, "application/json");
    Ok(response)
}

/// PutBucketPolicy.
pub(super) async fn put_bucket_policy(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let body = decode::document(&frontend.buffered_bodies, &mut request, BucketPolicy::SIZE_MAX).await?;
    let document = minio::bucket_policy::parse(&request, &body)?;
    frontend.store.require_level(document.level())?;
    let blocked = request.settings().public_access.is_some_and(|block| block.block_public_policy);
    if blocked && document.policy().is_public() {
        return Err(ErrorCode::AccessDenied.into());
    }
    if request.headers.contains_key(IMPORTING) {
        frontend.directory.reserve_names(document.policy(), request.found().origin.0, &request.found().owner).await?;
    }
    replace_policy(frontend, request, Some(document.write())).await
}

/// DeleteBucketPolicy.
pub(super) async fn delete_bucket_policy(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    replace_policy(frontend, request, None).await
}

async fn replace_policy(frontend: &Permitted<'_>, request: Request, policy: Option<String>) -> Result<Response> {
    let policy = Box::pin(Heir::keep_denials(frontend, request.found(), policy)).await?;
    let (buckets, kind) = (frontend.store.buckets(), kind::<BucketPolicy>());
    let mut bucket = request.found().clone();
    if let Some(expected) = single(&request.headers, s3_wire::REPLACES)? {
        let (stored, guarded) = buckets.configuration_for_update(&bucket, kind).await?;
        let stored = String::from_utf8_lossy(&stored.unwrap_or_default()).into_owned();
        require_shown(expected, &Box::pin(Heir::shown_policy(frontend, &bucket, stored)).await?.unwrap_or_default())?;
        bucket = guarded;
    }
    buckets.set_configuration(&bucket, kind, policy.map(String::into_bytes)).await?;
    Ok(response::empty(StatusCode::NO_CONTENT))
}

/// GetBucketPolicyStatus. Reports whether the policy or the ACL grants public access.
pub(super) async fn get_bucket_policy_status(_: &Permitted<'_>, request: Request) -> Result<Response> {
    let mut document = Writer::new("PolicyStatus");
    document.value("IsPublic", request.settings().is_public());
    Ok(response::xml(document))
}

/// GetPublicAccessBlock.
pub(super) async fn get_public_access_block(_: &Permitted<'_>, request: Request) -> Result<Response> {
    found(request.settings().public_access.as_ref(), ErrorCode::NoSuchPublicAccessBlockConfiguration)
}

/// PutPublicAccessBlock.
pub(super) async fn put_public_access_block(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    put::<PublicAccessBlock>(frontend, &mut request, |_, _| Ok(())).await?;
    Ok(response::empty(StatusCode::OK))
}

/// DeletePublicAccessBlock.
pub(super) async fn delete_public_access_block(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    remove::<PublicAccessBlock>(frontend, request.access()).await
}

/// GetBucketOwnershipControls.
pub(super) async fn get_bucket_ownership_controls(_: &Permitted<'_>, request: Request) -> Result<Response> {
    found(request.settings().ownership.as_ref(), ErrorCode::OwnershipControlsNotFound)
}

/// PutBucketOwnershipControls. ACLs can be disabled only if the bucket ACL grants nothing to other accounts.
/// The setting replaces that of the origins in the copy of a fork, whose owner can thus take all objects over.
pub(super) async fn put_bucket_ownership_controls(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    put::<ObjectOwnership>(frontend, &mut request, |access, ownership| {
        let shared = access.settings.acl.as_ref().is_some_and(|acl| acl.shares());
        let refused = shared && !ownership.has_acls();
        if refused { Err(ErrorCode::InvalidBucketAclWithObjectOwnership.into()) } else { Ok(()) }
    })
    .await?;
    let snapshots = frontend.store.snapshots();
    let origins = snapshots.origins(request.found()).await?;
    if origins.all().iter().any(|origin| origin.has_acls) {
        let received = origins.all().iter().filter(|origin| origin.bucket.is_none());
        let received = received.map(|origin| store::snapshot::Origin { has_acls: false, ..origin.clone() });
        snapshots.replace_received_origins(request.found(), received.collect()).await?;
    }
    Ok(response::empty(StatusCode::OK))
}

/// DeleteBucketOwnershipControls.
pub(super) async fn delete_bucket_ownership_controls(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    remove::<ObjectOwnership>(frontend, request.access()).await
}

/// GetBucketCors.
pub(super) async fn get_bucket_cors(_: &Permitted<'_>, request: Request) -> Result<Response> {
    found(request.settings().cors.as_ref(), ErrorCode::NoSuchCorsConfiguration)
}

/// PutBucketCors.
pub(super) async fn put_bucket_cors(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let document = read::<Cors>(frontend, &mut request).await?;
    replace::<Cors>(frontend, request, Some(document.write())).await?;
    Ok(response::empty(StatusCode::OK))
}

/// DeleteBucketCors.
pub(super) async fn delete_bucket_cors(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    replace::<Cors>(frontend, request, None).await?;
    Ok(response::empty(StatusCode::NO_CONTENT))
}

/// GetBucketEncryption.
pub(super) async fn get_bucket_encryption(_: &Permitted<'_>, request: Request) -> Result<Response> {
    found(request.settings().encryption.as_ref(), ErrorCode::ServerSideEncryptionConfigurationNotFound)
}

/// PutBucketEncryption.
pub(super) async fn put_bucket_encryption(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    put::<BucketEncryption>(frontend, &mut request, |_, _| Ok(())).await?;
    Ok(response::empty(StatusCode::OK))
}

/// DeleteBucketEncryption.
pub(super) async fn delete_bucket_encryption(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    remove::<BucketEncryption>(frontend, request.access()).await
}

/// GetBucketRequestPayment.
pub(super) async fn get_bucket_request_payment(_: &Permitted<'_>, request: Request) -> Result<Response> {
    let payer = request.settings().payer.unwrap_or(Payer::BucketOwner);
    Ok(response::xml_text(payer.write()))
}

/// PutBucketRequestPayment.
pub(super) async fn put_bucket_request_payment(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    put::<Payer>(frontend, &mut request, |_, _| Ok(())).await?;
    Ok(response::empty(StatusCode::OK))
}

/// GetBucketAccelerateConfiguration. The response has no status if acceleration was never configured.
pub(super) async fn get_bucket_accelerate(_: &Permitted<'_>, request: Request) -> Result<Response> {
    let unset = || Writer::new("AccelerateConfiguration").finish();
    Ok(response::xml_text(request.settings().acceleration.as_ref().map_or_else(unset, Acceleration::write)))
}

/// PutBucketAccelerateConfiguration.
pub(super) async fn put_bucket_accelerate(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    put::<Acceleration>(frontend, &mut request, |_, _| Ok(())).await?;
    Ok(response::empty(StatusCode::OK))
}

/// GetBucketAbac.
pub(super) async fn get_bucket_abac(_: &Permitted<'_>, request: Request) -> Result<Response> {
    Ok(response::xml_text(request.settings().abac.unwrap_or_default().write()))
}

/// PutBucketAbac.
pub(super) async fn put_bucket_abac(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    put::<Abac>(frontend, &mut request, |_, _| Ok(())).await?;
    Ok(response::empty(StatusCode::OK))
}

/// GetBucketDefaultStorageClass.
pub(super) async fn get_default_storage_class(_: &Permitted<'_>, request: Request) -> Result<Response> {
    Ok(response::xml_text(request.settings().storage_class.unwrap_or_default().write()))
}

/// PutBucketDefaultStorageClass.
pub(super) async fn put_default_storage_class(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    put::<DefaultStorageClass>(frontend, &mut request, |_, _| Ok(())).await?;
    Ok(response::empty(StatusCode::OK))
}

/// GetBucketWebsite.
pub(super) async fn get_bucket_website(_: &Permitted<'_>, request: Request) -> Result<Response> {
    found(request.settings().website.as_ref(), ErrorCode::NoSuchWebsiteConfiguration)
}

/// PutBucketWebsite. Fails if the server has no website domain.
pub(super) async fn put_bucket_website(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    if frontend.config.website_domains.is_empty() {
        let message = "Website hosting is disabled: the server was started without --website-domain.";
        return Err(Error::with_message(ErrorCode::NotImplemented, message));
    }
    put::<Website>(frontend, &mut request, |_, _| Ok(())).await?;
    Ok(response::empty(StatusCode::OK))
}

/// DeleteBucketWebsite.
pub(super) async fn delete_bucket_website(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    remove::<Website>(frontend, request.access()).await
}

/// Removes a configuration.
pub(super) async fn remove<D: Document>(frontend: &Permitted<'_>, access: &BucketAccess) -> Result<Response> {
    set::<D>(frontend, access, None).await?;
    Ok(response::empty(StatusCode::NO_CONTENT))
}

/// Returns an empty list for an unsupported kind of configuration, or `NoSuchConfiguration` if an ID is requested.
pub(super) async fn get_unset(_: &Permitted<'_>, request: Request) -> Result<Response> {
    if request.query.has("id") {
        return Err(ErrorCode::NoSuchConfiguration.into());
    }
    let mut document = Writer::new(match request.operation {
        Operation::ListBucketAnalyticsConfigurations => "ListBucketAnalyticsConfigurationResult",
        Operation::ListBucketIntelligentTieringConfigurations => "ListBucketIntelligentTieringConfigurationsOutput",
        Operation::ListBucketMetricsConfigurations => "ListMetricsConfigurationsResult",
        _ => return Err(ErrorCode::NotImplemented.into()),
    });
    document.text("IsTruncated", "false");
    Ok(response::xml(document))
}
