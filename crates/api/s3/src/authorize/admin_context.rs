//! [`AdminContext`]: the values of policy condition keys for a request that addresses no bucket.

use env::UnixMillis;
use http::HeaderMap;
use http::header::{REFERER, USER_AGENT};
use http::request::Parts;
use iam::condition::{ConditionKey, Context, Value, Values};

use crate::authorize::Authorizer;
use crate::listen::Remote;

/// The condition context of an admin request, without the keys that describe the caller.
pub(crate) struct AdminContext {
    remote: Remote,
    now: UnixMillis,
    region: String,
    user_agent: Option<String>,
    referer: Option<String>,
}

impl AdminContext {
    pub(crate) fn new(authorizer: &Authorizer, head: &Parts, remote: Remote) -> Self {
        Self::of_headers(authorizer, &head.headers, remote)
    }

    pub(crate) fn of_headers(authorizer: &Authorizer, headers: &HeaderMap, remote: Remote) -> Self {
        let header = |name| headers.get(name).and_then(|value| value.to_str().ok()).map(str::to_owned);
        let (now, region) = (authorizer.env.clock.now(), authorizer.config.region.clone());
        Self { remote, now, region, user_agent: header(USER_AGENT), referer: header(REFERER) }
    }

    pub(crate) fn region(&self) -> &str {
        &self.region
    }
}

impl Context for AdminContext {
    fn values(&self, key: &ConditionKey) -> Values<'_> {
        use ConditionKey as Key;
        let millis = i64::try_from(self.now.0).unwrap_or(i64::MAX);
        match key {
            Key::SourceIp => self.remote.address.map(Value::Address).map_or(Values::Missing, Values::One),
            Key::CurrentTime => Values::One(Value::Time(millis)),
            Key::EpochTime => Values::One(Value::Number(millis / 1000)),
            Key::SecureTransport => Values::One(Value::Flag(self.remote.is_secure)),
            Key::RequestedRegion => Values::of_text(Some(&self.region)),
            Key::UserAgent => Values::of_text(self.user_agent.as_deref()),
            Key::Referer => Values::of_text(self.referer.as_deref()),
            _ => Values::Missing,
        }
    }
}
