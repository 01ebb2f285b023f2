//! ListenBucketNotification: a response that stays open, and carries the events of a bucket (decision 0026).

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bucket_config::Notifications;
use bytes::Bytes;
use futures_util::stream;
use http::StatusCode;
use http::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderName};
use iam::Action;
use parking_lot::Mutex;
use store::Object;
use store::events::{Event, EventObject, Listener, Position};

use super::listing::needs_customer_key;
use crate::authorize::permits_key;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::{Context, Permitted};
use crate::protocol::header::single;
use crate::protocol::{Response, response};
use crate::request::Request;

/// The interval at which an idle listener looks for new events.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The interval at which the caller's key and permission are checked again.
const AUTHORIZATION_INTERVAL: Duration = Duration::from_secs(5);
/// The interval between two spaces, which keep the connection of a client without `ping` alive.
const SPACE_INTERVAL: Duration = Duration::from_millis(500);
/// The line that is sent at the interval `ping`.
const EMPTY_RECORDS: &[u8] = b"{\"Records\":null}\n";

/// A response extension that holds a new subscription, until it is turned into the body.
#[derive(Clone)]
pub(crate) struct Listening(Arc<Mutex<Option<Subscription>>>);

/// The state of one open response.
struct Subscription {
    request: Request,
    listener: Listener,
    /// The bytes that are sent while there are no events, and their interval.
    keep_alive: (&'static [u8], Duration),
    /// The monotonic time of the next check of the caller's permission.
    authorize_at: Duration,
    _place: admission::Share,
}

/// ListenBucketNotification.
pub(crate) async fn listen_bucket_notification(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    // The response would outlast the expiry of the URL.
    request.caller.refuse_presigned("A presigned URL cannot listen to events")?;
    let query = &request.query;
    if let Some(name) = ["prefix", "suffix"].into_iter().find(|it| query.has(it) && query.get_single(it).is_none()) {
        return Err(Error::invalid_argument("A filter can have one prefix and one suffix", name, ""));
    }
    if request.found().snapshot_of.is_some() || request.found().is_deleted() {
        return Err(Error::with_message(ErrorCode::InvalidRequest, "A snapshot never changes, and has no events"));
    }
    let events: Vec<&str> = query.pairs().iter().filter(|(name, _)| name == "events").map(|(_, it)| &**it).collect();
    let [prefix, suffix] = ["prefix", "suffix"].map(|name| query.get(name).unwrap_or_default());
    let selection = Notifications::listener_rule(&events, prefix, suffix)?;
    let keep_alive = match query.get_non_empty("ping") {
        None => (&b" "[..], SPACE_INTERVAL),
        Some(text) => match text.parse::<u32>() {
            Ok(seconds @ 1..) => (EMPTY_RECORDS, Duration::from_secs(seconds.into())),
            _ => return Err(Error::invalid_argument("The value must be a positive number of seconds", "ping", text)),
        },
    };
    let full = || Error::with_message(ErrorCode::SlowDown, "This node has too many listeners of your account");
    let place = frontend.listeners.try_take(request.caller.account.canonical_id(), 1).ok_or_else(full)?;

    let listener = frontend.store.events().listen(request.found(), selection).await?;

    let authorize_at = frontend.env.clock.monotonic() + AUTHORIZATION_INTERVAL;
    let subscription = Subscription { request, listener, keep_alive, authorize_at, _place: place };
    let mut open = response::empty(StatusCode::OK);
    response::set(open.headers_mut(), CONTENT_TYPE, "text/event-stream");
    response::set(open.headers_mut(), CACHE_CONTROL, "no-cache");
    // This header keeps nginx from buffering the response.
    response::set(open.headers_mut(), HeaderName::from_static("x-accel-buffering"), "no");
    open.extensions_mut().insert(Listening(Arc::new(Mutex::new(Some(subscription)))));
    Ok(open)
}

impl Listening {
    /// Returns the body of the response. It ends when the client must reconnect, which repeats all checks.
    pub(crate) fn into_body(self, frontend: Arc<Context>) -> Body {
        let subscription = self.0.lock().take();
        Body::from_stream(stream::unfold((frontend, subscription), |(frontend, subscription)| async move {
            let mut subscription = subscription?;
            let bytes = subscription.next(&frontend).await?;
            Some((Ok::<_, axum::Error>(bytes), (frontend, Some(subscription))))
        }))
    }
}

impl Subscription {
    /// Waits for the next bytes of the response. Returns `None` at its end.
    async fn next(&mut self, frontend: &Context) -> Option<Bytes> {
        let (clock, (filler, interval)) = (&frontend.env.clock, self.keep_alive);
        let fill_at = clock.monotonic() + interval;
        while clock.monotonic() < fill_at {
            match self.read(frontend).await {
                Ok(None) => return None,
                Ok(Some(lines)) if !lines.is_empty() => return Some(lines.into()),
                Ok(Some(_)) if self.listener.is_behind() => continue,
                Ok(Some(_)) => {}
                // The queue keeps the events while the cluster elects a leader.
                Err(error) if error.code().status() == StatusCode::SERVICE_UNAVAILABLE => {}
                Err(_) => return None,
            }
            clock.sleep(POLL_INTERVAL).await;
        }
        Some(Bytes::from_static(filler))
    }

    /// Returns the lines of the events that are available now, or `None` at the end of the response.
    async fn read(&mut self, frontend: &Context) -> Result<Option<String>> {
        let now = frontend.env.clock.monotonic();
        if self.listener.must_end() {
            return Ok(None);
        }
        if self.authorize_at <= now {
            authorize_again(frontend, &mut self.request).await?;
            self.authorize_at = now + AUTHORIZATION_INTERVAL;
        }
        let Some(events) = self.listener.next().await? else { return Ok(None) };
        let mut lines = String::new();
        for (position, event) in events {
            lines += &self.line(frontend, position, event).await;
        }
        Ok(Some(lines))
    }

    /// Encodes an event. `s3:List*` includes the permission to listen, so an event shows only what its listener could
    /// learn otherwise: the metadata of readable objects, and the requesters within the listener's own account.
    async fn line(&mut self, frontend: &Context, position: Position, mut event: Event) -> String {
        if !self.may_read(frontend, &event).await.unwrap_or(false) {
            (event.object.content_type, event.object.metadata) = Default::default();
        }
        if self.request.caller.account.canonical_id() != event.source.owner {
            event.source.requester = Some(Default::default());
        }
        notify::listener_document(position, &event, &frontend.config.region) + "\n"
    }

    /// Returns whether a HeadObject by the listener would show the metadata of `event`. A policy can depend on the tags
    /// of an object, so the object must exist unchanged before and after the policy is evaluated.
    async fn may_read(&mut self, frontend: &Context, event: &Event) -> Result<bool> {
        let EventObject { version, content_type, metadata, .. } = &event.object;
        if content_type.is_none() && metadata.is_empty() {
            return Ok(true);
        }
        let (bucket, key) = (self.request.found().clone(), &event.key);
        let has_metadata = |object: &Object| {
            let stored = (object.headers.get("content-type"), &object.user_metadata);
            stored == (content_type.as_ref(), metadata) && !needs_customer_key(object)
        };
        let reads = [(Action::GetObject, None), (Action::GetObjectVersion, *version)];
        for (action, version) in reads.into_iter().take(1 + usize::from(version.is_some())) {
            let find = async || {
                let object = frontend.object_if_present(&bucket, key, version).await?;
                Ok::<_, Error>(object.filter(has_metadata).map(|object| object.modified))
            };
            if let Some(modified) = find().await?
                && permits_key(frontend, &mut self.request, action, key, version).await?
                && find().await? == Some(modified)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Repeats the lookup of the caller and the authorization, for a request that stays open.
///
/// # Errors
///
/// Those of the key lookup and of authorization; `NoSuchBucket` if another bucket has taken the name.
async fn authorize_again(frontend: &Context, request: &mut Request) -> Result<()> {
    if let Some(access_key) = request.caller.access_key.clone() {
        let token = single(&request.headers, "x-amz-security-token")?;
        let found = frontend.keys.find(access_key.as_str(), token).await?;
        request.caller.refresh(found.known)?;
    }
    let bucket = request.found().id;
    request.seen_at = None;
    frontend.authorize(request).await?;
    if request.found().id == bucket { Ok(()) } else { Err(ErrorCode::NoSuchBucket.into()) }
}
