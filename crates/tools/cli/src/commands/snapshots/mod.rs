//! [`Snapshots`]: the snapshot commands `snapshot`, `restore`, `fork`, `merge`, `changes` and `diff --changes`. They
//! use S3 extensions that only Stonecrop implements.

mod changes;
mod deleted;
mod feed;
mod fork;
mod key_usage;
mod renames;
mod report;
mod restore;
mod snapshot;
mod table;

use std::sync::Arc;

use env::Env;
use s3_wire::extension::Request;
use s3_wire::extension::snapshots::ListSnapshots;
use s3_wire::snapshots::SnapshotList;
use s3_wire::timestamp;

pub(crate) use self::fork::MergeOptions;
pub(crate) use self::restore::RestoreOptions;
use crate::services::Services;
use crate::services::place::{Place, Remote};
use crate::terminal::output::Output;
use crate::terminal::text::{format_time, time_column};
use crate::{Error, Result, Shell};

/// The commands for snapshots and forks.
pub(crate) struct Snapshots {
    env: Env,
    services: Arc<Services>,
    output: Arc<Output>,
}

impl Shell {
    /// Returns the commands for snapshots and forks.
    pub(crate) fn snapshots(&self) -> Snapshots {
        Snapshots { env: self.env.clone(), services: self.services.clone(), output: self.output.clone() }
    }
}

impl Snapshots {
    /// Parses a bucket with an optional key. `s3://` may be omitted, because the argument cannot be a local path.
    pub(crate) fn keys_named(&self, text: &str) -> Result<Remote> {
        match Place::parse(&self.services, text)? {
            Place::Remote(remote) => remote.in_bucket(),
            Place::Local(_) => Remote::parse(&self.services, &format!("s3://{text}"))?.in_bucket(),
        }
    }

    pub(crate) fn bucket_named(&self, text: &str) -> Result<Remote> {
        let bucket = self.keys_named(text)?;
        if bucket.key.is_empty() {
            Ok(bucket)
        } else {
            Err(Error::Usage("expected a bucket without a key, as in s3://BUCKET"))
        }
    }

    /// Returns all buckets of a service if `text` is absent or a bare alias. An empty variable in `ALIAS/$BUCKET` does
    /// not select them.
    pub(crate) async fn all_buckets(&self, text: Option<&str>) -> Result<Option<Vec<Remote>>> {
        if text.is_some_and(|text| text.contains('/')) {
            return Ok(None);
        }
        let Place::Remote(service) = Place::parse(&self.services, text.unwrap_or("s3://"))? else { return Ok(None) };
        let buckets = service.service.buckets().await.map_err(service.error())?;
        Ok(Some(buckets.iter().map(|bucket| service.with_bucket(&bucket.name)).collect()))
    }

    /// Parses two bucket names, which must be in the same service.
    fn buckets_named(&self, first: &str, second: &str) -> Result<(Remote, Remote)> {
        let (first, second) = (self.bucket_named(first)?, self.bucket_named(second)?);
        if first.service.is_same(&second.service) {
            Ok((first, second))
        } else {
            Err(Error::Usage("both buckets must be in the same service"))
        }
    }
}

impl Remote {
    /// Sends a request of Stonecrop's S3 extensions for this bucket.
    pub(crate) async fn call<R: Request>(&self, request: R) -> Result<R::Response> {
        self.service.call(&self.bucket, &request).await.map_err(|error| refused(self, error))
    }
}

/// Converts the error of an S3 extension request. Some error codes have several meanings for these requests, so the
/// server's message is kept.
fn refused(bucket: &Remote, error: s3_client::Error) -> Error {
    const CODES: [&str; 3] = ["AccessDenied", "NoSuchBucket", "BucketAlreadyOwnedByYou"];
    match error.refusal().filter(|refusal| CODES.contains(&refusal.code.as_str())) {
        Some(refusal) => Error::Refused { place: bucket.shown(), message: refusal.message },
        None if matches!(error, s3_client::Error::NotStonecrop) => Error::NoSnapshots { place: bucket.shown() },
        None => bucket.error()(error),
    }
}

async fn snapshots_of(bucket: &Remote) -> Result<SnapshotList> {
    bucket.call(ListSnapshots::default()).await
}

/// Formats a timestamp from a response for display.
pub(crate) fn shown_time(time: &str) -> String {
    timestamp::parse_any(time).map(format_time).unwrap_or_default()
}

/// Formats a timestamp from a response for a listing.
fn listed_time(time: &str) -> String {
    timestamp::parse_any(time).map(time_column).unwrap_or_default()
}
