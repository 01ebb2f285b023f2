//! MinIO's replication headers. With them, another store or a migration tool writes a version with its original
//! timestamp, ETag and version ID.

use iam::Action;
use s3_wire::replica::{REPLICATION_REQUEST, SOURCE_ETAG, SOURCE_MTIME, SOURCE_VERSION_ID};
use s3_wire::{timestamp, uri};
use store::Etag;
use store::write::put::Replica;

use crate::authorize::denial;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
use crate::protocol::header::{condition, single};
use crate::request::Request;

/// The maximum time that a replica's original timestamp may be ahead of this server's clock. It equals the allowed skew
/// of signatures.
const AHEAD_MILLIS_MAX: u64 = 15 * 60_000;

/// Returns the original timestamp and ETag from the headers, if the caller may perform `action`. Otherwise the headers
/// are ignored, unless the request also has [`REPLICATION_REQUEST`].
///
/// # Errors
///
/// `InvalidArgument`; with that header, also `AccessDenied` and `NotImplemented`.
pub(crate) fn requested(frontend: &Permitted<'_>, request: &Request, action: Action) -> Result<Option<Replica>> {
    let headers = &request.headers;
    let Some(date) = single(headers, SOURCE_MTIME)? else { return Ok(None) };
    if let Err(refused) = check(frontend, request, action) {
        return if headers.contains_key(REPLICATION_REQUEST) { Err(refused) } else { Ok(None) };
    }
    let latest = frontend.env.clock.now().0 + AHEAD_MILLIS_MAX;
    let modified =
        timestamp::parse_rfc_3339(date).filter(|modified| modified.0 <= latest || frontend.config.is_internal);
    let message =
        "The modification time of a replica must be in RFC 3339 format and not in the future of the server's clock";
    let modified = modified.ok_or_else(|| Error::invalid_argument(message, SOURCE_MTIME, date))?;
    let etag = single(headers, SOURCE_ETAG)?.map(parse_etag).transpose()?;
    let id = single(headers, SOURCE_VERSION_ID)?.map(uri::decode).transpose()?;
    let id = id.and_then(|id| frontend.store.importable_id(&id));
    Ok(Some(Replica { modified_millis: modified.0, etag, fill: None, id }))
}

fn check(frontend: &Permitted<'_>, request: &Request, action: Action) -> Result<()> {
    frontend.check_object(request, action, request.key())?;
    if request.headers.contains_key("x-amz-tagging") {
        denial::check_target(frontend, request, Action::ReplicateTags)?;
    }
    // A replica keeps the retention that it has in its source, so its sender chooses the retention. An upload that only
    // preserves a file's time is a client's write, and gets the default.
    if action == Action::ReplicateObject && request.found().lock.is_some_and(|lock| lock.default.is_some()) {
        if !request.headers.contains_key(REPLICATION_REQUEST) || request.caller.principal.is_anonymous() {
            return Err(ErrorCode::AccessDenied.into());
        }
        request
            .caller
            .refuse_presigned("A presigned URL cannot write a replica into a bucket with a default retention")?;
        frontend.check_object(request, Action::PutObjectRetention, request.key())?;
        // `s3:*` does not include this action, so an ordinary client cannot declare itself exempt.
        frontend.check_bucket(request, request.access(), Action::ReceiveReplica)?;
    }
    Ok(frontend.store.require_replicas()?)
}

fn parse_etag(text: &str) -> Result<Etag> {
    let bare = condition::unquote_etag(text);
    let is_plain = bare.bytes().all(|byte| byte.is_ascii_graphic() && !b"\",".contains(&byte));
    let etag = Etag::parse(bare).filter(|_| is_plain);
    etag.ok_or_else(|| Error::invalid_argument("The value is not a valid ETag", SOURCE_ETAG, text))
}
