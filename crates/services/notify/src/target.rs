//! [`Target`]: a destination for events, as configured by `--notify NAME=URL`.

use std::fmt;

use s3_wire::uri::decode;
use url::Url;

use crate::error::{Error, Result};
use crate::sink::{self, Failure, Kind, Parameter};

const NAME_SIZE_MAX: usize = 64;
/// The maximum length of a path or a parameter value, in bytes. This is AMQP's limit for names.
const VALUE_SIZE_MAX: usize = 255;
/// The maximum length of a failure reason, in characters.
const REASON_LENGTH_MAX: usize = 400;

/// A server that receives events.
#[derive(Clone)]
pub struct Target {
    id: String,
    pub(crate) kind: &'static Kind,
    pub(crate) url: Url,
    /// The user name in the target's URL. It, the password and the path are percent-decoded, and empty if the URL lacks
    /// them.
    pub(crate) user: String,
    pub(crate) password: String,
    /// The path of the target's URL, without its leading slash.
    pub(crate) path: String,
}

impl fmt::Debug for Target {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}={}", self.id, self.server())
    }
}

impl Target {
    /// Parses a notification target from `NAME=URL`.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Name`] or [`Error::Url`] for the part that is invalid.
    pub fn parse(text: &str) -> Result<Self> {
        let is_plain = |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
        let parts =
            text.split_once('=').filter(|(name, _)| (1..=NAME_SIZE_MAX).contains(&name.len()) && is_plain(name));
        let (name, url) = parts.ok_or(Error::Name)?;
        Self::from_url(name, url).map_err(|fault| Error::Url { name: name.to_owned(), fault })
    }

    fn from_url(name: &str, url: &str) -> std::result::Result<Self, String> {
        let url = Url::parse(url).map_err(|error| format!("cannot be parsed: {error}"))?;
        let schemes = || sink::KINDS.iter().flat_map(|kind| kind.schemes.map(|(scheme, _)| scheme));
        let kind = sink::KINDS.iter().find(|kind| kind.schemes.iter().any(|(scheme, _)| *scheme == url.scheme()));
        let kind = kind.ok_or_else(|| format!("must start with one of: {}", Vec::from_iter(schemes()).join(", ")))?;
        if url.host_str().is_none_or(str::is_empty) || url.fragment().is_some() {
            return Err("must have a host, and must encode `#` as %23".to_owned());
        }
        let decoded = |text: &str| decode(text).map_err(|_| "must encode `%` as %25");
        let (user, password) = (decoded(url.username())?, decoded(url.password().unwrap_or_default())?);
        let path = decoded(url.path().strip_prefix('/').unwrap_or_default())?;
        let target = Self { id: format!("{name}:{}", kind.name), kind, url, user, password, path };
        kind.parameters.map_or(Ok(()), |known| target.check_parameters(known))?;
        if (kind.is_complete)(&target) { Ok(target) } else { Err(format!("must have the form {}", kind.form)) }
    }

    fn check_parameters(&self, known: &[Parameter]) -> std::result::Result<(), String> {
        for (name, value) in self.url.query_pairs() {
            let Some((name, values)) = known.iter().find(|(known, _)| *known == name) else {
                let names: Vec<_> = known.iter().map(|(name, _)| *name).collect();
                return Err(format!("has an unknown parameter; the supported parameters are [{}]", names.join(", ")));
            };
            if !values.is_empty() && !values.contains(&value.as_ref()) {
                return Err(format!("must set `{name}` to one of: {}", values.join(", ")));
            }
            if VALUE_SIZE_MAX < value.len() {
                return Err(format!("has a value for `{name}` that is longer than {VALUE_SIZE_MAX} bytes"));
            }
        }
        if VALUE_SIZE_MAX < self.path.len() { Err("has a path that is too long".to_owned()) } else { Ok(()) }
    }

    /// Returns `NAME:kind`, which is the end of the target's ARN and the name of its queue.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the scheme, host and port. The rest of the URL may be secret.
    pub fn server(&self) -> String {
        format!("{}://{}", self.url.scheme(), self.authority())
    }

    pub(crate) fn authority(&self) -> String {
        format!("{}:{}", self.url.host_str().unwrap_or_default(), self.port())
    }

    /// Returns the host, without the brackets of an IPv6 address.
    pub(crate) fn host(&self) -> &str {
        self.url.host_str().unwrap_or_default().trim_matches(['[', ']'])
    }

    pub(crate) fn port(&self) -> u16 {
        self.url.port().unwrap_or(self.kind.schemes[usize::from(self.has_tls())].1)
    }

    pub(crate) fn has_tls(&self) -> bool {
        self.url.scheme() == self.kind.schemes[1].0
    }

    /// Returns the value of a URL parameter, or an empty string if it is absent.
    pub(crate) fn parameter(&self, name: &str) -> String {
        self.url.query_pairs().find(|(found, _)| found == name).map(|(_, value)| value.into_owned()).unwrap_or_default()
    }

    /// Returns whether a database gets one row for each event, instead of one for each object.
    pub(crate) fn is_log(&self) -> bool {
        self.parameter(sink::FORMAT.0) == "access"
    }

    /// Formats a failure and its causes as one line. The secret is redacted, because a server may echo it.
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
