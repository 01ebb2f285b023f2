//! Keeps the fork of an MCP sandbox within the current restrictions of its origin (decision 0030).

use bucket_config::Tags;
use iam::Action;

use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
use crate::request::{BucketAccess, Request};

/// The bucket tag that marks a fork as a sandbox. Its value is the origin.
const MARK: &str = "stonecrop:sandbox-of";

/// Checks that the caller may still list and read all of `origin`. Gives the addressed sandbox the quota of `origin`,
/// unless it has one.
pub(super) async fn confine(frontend: &Permitted<'_>, request: &mut Request, origin: &BucketAccess) -> Result<()> {
    let mark = request.settings().tags.as_ref().and_then(|Tags(tags)| tags.get(MARK));
    if mark != Some(&origin.bucket.name) || request.found().snapshot_of.is_some() {
        return Err(Error::with_message(ErrorCode::InvalidRequest, "The bucket is not a sandbox of that origin."));
    }
    frontend.check_bucket(request, origin, Action::ListBucket)?;
    frontend.check_reads_all(request, origin)?;
    if request.found().quota.is_none() && origin.bucket.quota.is_some() {
        frontend.store.buckets().set_quota(request.found(), origin.bucket.quota).await?;
    }
    Ok(())
}
