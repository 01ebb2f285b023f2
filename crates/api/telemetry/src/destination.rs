//! [`Destination`]: an HTTP endpoint that receives batches of audit events or spans by POST, and the backoff between
//! retries.

use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use env::{Backoff, Env, Jitter};
use http::header::{CONTENT_TYPE, RETRY_AFTER, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method, Request, Response, Uri};
use https::{Client, Limits};
use s3_wire::timestamp::parse_http_date;

const LIMITS: Limits = Limits { time: Duration::from_secs(10), size: 4 << 20 };

/// The backoff between attempts to send a batch of audit events or spans.
const BACKOFF: Backoff = Backoff { first: Duration::from_millis(500), max: Duration::from_secs(30) };

/// Upper limit for the delay that `Retry-After` can request.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(300);

/// How long audit events and spans are still sent during shutdown.
pub(crate) const SHUTDOWN_TIME_MAX: Duration = Duration::from_secs(2);

/// An HTTP endpoint that receives batches of audit events or spans.
#[derive(Clone)]
pub struct Destination {
    /// The full URL.
    pub url: Uri,
    /// The HTTP headers that are sent with each batch of audit events or spans.
    pub headers: HeaderMap,
}

/// Prints only the host of the endpoint, because the path, query and headers may contain secrets.
impl fmt::Debug for Destination {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.url.host().unwrap_or_default())
    }
}

/// The result of one attempt to deliver a batch of audit events or spans.
pub(crate) type Attempt = io::Result<Response<Bytes>>;

impl Destination {
    /// Posts `body` to the endpoint once. Redirects are returned, not followed.
    pub(crate) async fn post(&self, client: &Client, content_type: &'static str, body: Bytes) -> Attempt {
        let (mut head, ()) = Request::new(()).into_parts();
        (head.method, head.uri, head.headers) = (Method::POST, self.url.clone(), self.headers.clone());
        head.headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        head.headers.insert(USER_AGENT, HeaderValue::from_static(concat!("stonecrop/", env!("CARGO_PKG_VERSION"))));
        client.fetch(Request::from_parts(head, body), LIMITS).await
    }
}

/// Describes a failed delivery attempt for the log.
pub(crate) fn reason(attempt: &Attempt) -> String {
    match attempt {
        Ok(response) if response.status().is_redirection() => {
            format!("{}: redirects are not followed", response.status())
        }
        Ok(response) => response.status().to_string(),
        Err(error) => error.to_string(),
    }
}

/// Returns the delay after `attempt`, given the number of earlier `failures`. It uses exponential backoff with jitter,
/// or `Retry-After` if that is longer.
pub(crate) fn pause(env: &Env, attempt: &Attempt, failures: u32) -> Duration {
    let jittered = BACKOFF.jittered_delay(failures, Jitter::Equal, &*env.entropy);
    let wanted = attempt.as_ref().ok().and_then(|response| {
        let text = response.headers().get(RETRY_AFTER)?.to_str().ok()?;
        let until = || Some(Duration::from_millis(parse_http_date(text)?.0.saturating_sub(env.clock.now().0)));
        text.parse().ok().map(Duration::from_secs).or_else(until)
    });
    jittered.max(wanted.unwrap_or_default().min(RETRY_AFTER_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_to_a_bound_and_obey_the_receiver() {
        for (retry_after, failures, milliseconds) in [
            ("soon", 0, 250..=500),
            ("0", 2, 1000..=2000),
            ("", u32::MAX, 15_000..=30_000),
            ("7", 0, 7000..=7000),
            ("Fri, 01 Jan 2100 00:00:00 GMT", 0, 300_000..=300_000),
        ] {
            let response = Response::builder().header(RETRY_AFTER, retry_after).body(Bytes::new()).unwrap();
            assert!(milliseconds.contains(&pause(&Env::real(), &Ok(response), failures).as_millis()), "{retry_after}");
        }
    }
}
