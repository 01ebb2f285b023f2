//! [`Target`]: where events go, as `--notify NAME=URL` says.

use std::fmt;

use s3_wire::uri::decode;
use url::Url;

use crate::error::{Error, Result};
use crate::sink::{self, Failure, Kind, Parameter};

const NAME_SIZE_MAX: usize = 64;
/// Most bytes of a path or parameter that names something in a broker; AMQP has no longer names.
const VALUE_SIZE_MAX: usize = 255;
/// Most characters of the reason for a failure.
const REASON_LENGTH_MAX: usize = 400;

/// A server that takes events.
#[derive(Clone)]
pub struct Target {
    id: String,
    pub(crate) kind: &'static Kind,
    pub(crate) url: Url,
    /// Decoded, and empty where the URL has none. So are the next two.
    pub(crate) user: String,
    pub(crate) password: String,
    /// Without the first slash.
    pub(crate) path: String,
}

impl fmt::Debug for Target {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}={}", self.id, self.server())
    }
}

impl Target {
    /// Reads `NAME=URL`.
    ///
    /// # Errors
    ///
    /// [`Error::Name`], [`Error::Url`].
    pub fn parse(text: &str) -> Result<Self> {
        let is_plain = |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
        let parts =
            text.split_once('=').filter(|(name, _)| (1..=NAME_SIZE_MAX).contains(&name.len()) && is_plain(name));
        let (name, url) = parts.ok_or(Error::Name)?;
        Self::from_url(name, url).map_err(|fault| Error::Url { name: name.to_owned(), fault })
    }

    fn from_url(name: &str, url: &str) -> std::result::Result<Self, String> {
        let url = Url::parse(url).map_err(|error| format!("cannot be read: {error}"))?;
        let schemes = || sink::KINDS.iter().flat_map(|kind| kind.schemes.map(|(scheme, _)| scheme));
        let kind = sink::KINDS.iter().find(|kind| kind.schemes.iter().any(|(scheme, _)| *scheme == url.scheme()));
        let kind = kind.ok_or_else(|| format!("must begin with one of: {}", Vec::from_iter(schemes()).join(", ")))?;
        if url.host_str().is_none_or(str::is_empty) || url.fragment().is_some() {
            return Err("needs a host, and `#` written as %23".to_owned());
        }
        let decoded = |text: &str| decode(text).map_err(|_| "needs `%` written as %25");
        let (user, password) = (decoded(url.username())?, decoded(url.password().unwrap_or_default())?);
        let path = decoded(url.path().strip_prefix('/').unwrap_or_default())?;
        let target = Self { id: format!("{name}:{}", kind.name), kind, url, user, password, path };
        kind.parameters.map_or(Ok(()), |known| target.check_parameters(known))?;
        if (kind.is_complete)(&target) { Ok(target) } else { Err(format!("must be like {}", kind.form)) }
    }

    fn check_parameters(&self, known: &[Parameter]) -> std::result::Result<(), String> {
        for (name, value) in self.url.query_pairs() {
            let Some((name, values)) = known.iter().find(|(known, _)| *known == name) else {
                let names: Vec<_> = known.iter().map(|(name, _)| *name).collect();
                return Err(format!("has an unknown parameter; known are [{}]", names.join(", ")));
            };
            if !values.is_empty() && !values.contains(&value.as_ref()) {
                return Err(format!("takes for `{name}` one of: {}", values.join(", ")));
            }
            if VALUE_SIZE_MAX < value.len() {
                return Err(format!("takes for `{name}` at most {VALUE_SIZE_MAX} bytes"));
            }
        }
        if VALUE_SIZE_MAX < self.path.len() { Err("has too long a path".to_owned()) } else { Ok(()) }
    }

    /// `NAME:kind`: the end of its ARN, and the name of its queue.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Scheme, host and port. All else may be secret.
    pub fn server(&self) -> String {
        format!("{}://{}", self.url.scheme(), self.authority())
    }

    pub(crate) fn authority(&self) -> String {
        format!("{}:{}", self.url.host_str().unwrap_or_default(), self.port())
    }

    /// Without the brackets of IPv6.
    pub(crate) fn host(&self) -> &str {
        self.url.host_str().unwrap_or_default().trim_matches(['[', ']'])
    }

    pub(crate) fn port(&self) -> u16 {
        self.url.port().unwrap_or(self.kind.schemes[usize::from(self.has_tls())].1)
    }

    pub(crate) fn has_tls(&self) -> bool {
        self.url.scheme() == self.kind.schemes[1].0
    }

    /// The value of a parameter; empty if it is not there.
    pub(crate) fn parameter(&self, name: &str) -> String {
        self.url.query_pairs().find(|(found, _)| found == name).map(|(_, value)| value.into_owned()).unwrap_or_default()
    }

    /// Whether a database gets a row for each event, and not one for each object.
    pub(crate) fn is_log(&self) -> bool {
        self.parameter(sink::FORMAT.0) == "access"
    }

    /// A failure with its causes in one line, without the secret, which a server may have repeated.
    pub(crate) fn explain(&self, failure: &Failure) -> String {
        let mut reason = failure.to_string();
        for cause in std::iter::successors(failure.source(), |cause| cause.source()).map(ToString::to_string) {
            if !reason.contains(&cause) {
                reason = format!("{reason}: {cause}");
            }
        }
        if let Some(secret) = [&self.password, &self.user].into_iter().find(|secret| !secret.is_empty()) {
            reason = reason.replace(secret, "***");
        }
        reason.chars().map(|letter| if letter.is_control() { ' ' } else { letter }).take(REASON_LENGTH_MAX).collect()
    }
}
