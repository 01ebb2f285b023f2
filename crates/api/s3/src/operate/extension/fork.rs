//! Creating forks, and removing a bucket together with its contents.

use http::StatusCode;
use s3_wire::extension::Request as _;
use s3_wire::extension::snapshots::{Fork, RemoveBucket};
use s3_wire::is_valid_bucket_name;
use store::bucket::{NewBucket, SNAPSHOT_SEPARATOR};

use crate::authorize::denial;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
use crate::operate::settings::forked;
use crate::protocol::{Response, response};
use crate::request::{BucketAccess, Request};

/// The CreateBucket tag that requests a fork. Its value is the source bucket or snapshot.
pub(crate) const FORK_OF: &str = "stonecrop:fork-of";

/// `POST ?stonecrop-fork`.
pub(crate) async fn fork_bucket(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let name = &Fork::parse(&request.query)?.to;
    if !is_valid_bucket_name(name) || name.contains(SNAPSHOT_SEPARATOR) {
        let error =
            Error::with_message(ErrorCode::InvalidBucketName, "The name of the fork is not a valid bucket name.");
        return Err(error.detail("BucketName", name));
    }
    frontend.check_new_name(&request, name)?;
    let source = request.access().clone();
    let fork = NewBucket {
        region: source.bucket.region.clone(),
        ..NewBucket::new(name, request.caller.account.canonical_id())
    };
    create(frontend, &mut request, &source, fork).await?;
    Ok(response::empty(StatusCode::NO_CONTENT))
}

/// Creates a fork. The request must already be authorized to fork `source` and to create `fork`.
pub(crate) async fn create(
    frontend: &Permitted<'_>,
    request: &mut Request,
    source: &BucketAccess,
    mut fork: NewBucket,
) -> Result<()> {
    frontend.check_reads_all(request, source)?;
    let origins = frontend.store.snapshots().origins_of_fork(&source.bucket, &fork.name).await?;
    forked::inherit(source, &origins, &mut fork)?;
    let name = fork.name.clone();
    let from = frontend.store.warehouses().forkable(&source.bucket).await?;
    let snapshots = frontend.store.snapshots();
    let creation = Box::pin(async {
        snapshots.fork(&from, fork).await?;
        snapshots.inherit_bases(&from, &name).await
    });
    match snapshots.with_lease(&from, creation).await? {
        Err(store::Error::BucketExists) => Err(Error::with_message(
            ErrorCode::BucketAlreadyExists,
            "A bucket with the name of the fork already exists.",
        )),
        created => Ok(created?),
    }
}

/// `POST ?stonecrop-remove`.
pub(crate) async fn remove_bucket(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    RemoveBucket::parse(&request.query)?;
    denial::check_removal(frontend, &request)?;
    let removal = |bucket| async move { frontend.store.buckets().remove(&bucket).await };
    Box::pin(frontend.store.snapshots().with_cleanup(request.found(), removal)).await?;
    Ok(response::empty(StatusCode::NO_CONTENT))
}
