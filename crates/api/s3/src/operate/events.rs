//! The notification configuration of a bucket, and its change feed.

use bucket_config::{Document, Notifications};
use http::StatusCode;
use s3_wire::events::{FeedChange, FeedPage};
use s3_wire::extension::snapshots::ReadChanges;
use s3_wire::extension::{Limit, Request as _};
use s3_wire::timestamp::iso_8601;
use store::events::{Event, Position, Start};

use crate::error::{Error, ErrorCode, Result};
use crate::operate::settings::{kind, services};
use crate::operate::{Permitted, bucket_configuration};
use crate::protocol::{Response, response};
use crate::request::Request;

/// GetBucketNotificationConfiguration.
pub(super) async fn get_notifications(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let stored = frontend.store.buckets().configuration(request.found(), kind::<Notifications>()).await?;
    Ok(response::xml_text(shown(stored.as_deref())))
}

fn shown(stored: Option<&[u8]>) -> String {
    stored.map_or_else(|| Notifications::default().write(), |stored| String::from_utf8_lossy(stored).into_owned())
}

/// PutBucketNotificationConfiguration. The targets must be configured, but need not be reachable.
pub(super) async fn put_notifications(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let document: Notifications = bucket_configuration::read(frontend, &mut request).await?;
    let rules = services::notification_rules(frontend, request.found(), &document).await?;
    let show = |stored: Option<&[u8]>| Ok(shown(stored));
    let bucket =
        bucket_configuration::unchanged::<Notifications>(frontend, &request.headers, request.found(), show).await?;
    frontend.store.events().set_rules(&bucket, document.write().into_bytes(), rules).await?;
    Ok(response::empty(StatusCode::OK))
}

/// `GET ?stonecrop-changes`.
pub(super) async fn read_changes(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let ReadChanges { after, limit } = ReadChanges::parse(&request.query)?;
    let invalid = |text| Error::invalid_argument("The value must be a change feed cursor or 'now'", "after", text);
    let start = match after.as_deref() {
        None => Start::Oldest,
        Some("now") => Start::Now,
        Some(text) => Start::After(Position::parse(text).ok_or_else(|| invalid(text))?),
    };
    let limit = limit.unwrap_or(Limit::MAX).0.into();
    let page =
        frontend.store.events().read_feed(request.found(), start, limit).await?.ok_or(ErrorCode::ExpiredCursor)?;
    let (cursor, truncated) = (page.cursor.to_string(), page.events.len() == limit);
    let changes = page.events.into_iter().map(encode).collect();
    Ok(response::json(&FeedPage { changes, cursor, truncated, begun: page.has_begun }))
}

fn encode((position, Event { kind, key, object, source, .. }): (Position, Event)) -> FeedChange {
    FeedChange {
        cursor: position.to_string(),
        time: iso_8601(source.time.millis()),
        event: kind.name().to_owned(),
        key,
        version: object.version_id(),
        size: object.size,
        etag: object.etag.map(|etag| etag.to_string()),
        requester: source.requester.map(|requester| requester.principal),
    }
}
