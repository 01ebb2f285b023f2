//! [`Endpoint`]: where an S3 service is, and as whom it is asked.

use std::fmt;

use aws_credential_types::Credentials;
use http::{HeaderMap, Uri};
use https::{Reach, Roots};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::skew::Skew;
use crate::{Error, Result};

/// What AWS leaves unescaped in a path: unreserved characters and the slash.
const PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~').remove(b'/');

/// Where an S3 service is, and as whom requests are signed.
#[derive(Clone)]
pub struct Endpoint {
    /// Scheme and authority alone.
    pub(crate) server: Uri,
    /// Who may vouch for a server with `https`.
    pub(crate) roots: Roots,
    /// The kind of ETags that the service returns.
    pub etags: ETags,
    pub(crate) region: String,
    /// `None` asks as nobody in particular.
    pub(crate) credentials: Option<Credentials>,
    /// Which addresses the name of the server may lead to.
    pub(crate) reach: Reach,
    /// What every request says besides, unsigned.
    pub(crate) headers: HeaderMap,
    /// Set if requests are signed with the time of the server.
    pub(crate) skew: Option<Skew>,
}

/// The kind of ETags that a service returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ETags {
    /// MD5 digests where Amazon S3 has those.
    Digests,
    /// Random values of the same form, as from `minio server --no-compat`.
    Opaque,
}

impl Endpoint {
    /// An endpoint at `url` (`http://HOST:PORT` or `https://HOST:PORT`). One with `https` is believed if an authority
    /// vouches for it that the machine trusts; blocks to read which these are.
    ///
    /// # Errors
    ///
    /// [`Error::Endpoint`] when `url` is anything else.
    pub fn new(url: &str, region: &str, access_key: &str, secret_key: &str) -> Result<Self> {
        let credentials = Credentials::new(access_key, secret_key, None, None, "stonecrop");
        Ok(Self { credentials: Some(credentials), ..Self::anonymous(url, region)? })
    }

    /// The same without a signature: for what everybody may do.
    ///
    /// # Errors
    ///
    /// As [`Endpoint::new`].
    pub fn anonymous(url: &str, region: &str) -> Result<Self> {
        let server = url.trim_end_matches('/').parse().ok().filter(is_server);
        let server: Uri = server.ok_or_else(|| Error::Endpoint { endpoint: url.to_owned() })?;
        let (reach, headers) = (Reach::Everywhere, HeaderMap::new());
        let endpoint = Self {
            server,
            reach,
            headers,
            roots: Roots::none(),
            etags: ETags::Digests,
            region: region.to_owned(),
            credentials: None,
            skew: None,
        };
        Ok(if endpoint.is_encrypted() { Self { roots: Roots::of_system(), ..endpoint } } else { endpoint })
    }

    /// The same endpoint with the token that temporary credentials come with.
    pub fn with_session_token(self, token: &str) -> Self {
        let with_token = |own: Credentials| {
            let token = Some(token.to_owned());
            Credentials::new(own.access_key_id(), own.secret_access_key(), token, None, "stonecrop")
        };
        Self { credentials: self.credentials.map(with_token), ..self }
    }

    /// The same endpoint, which is connected to only at an address within `reach`.
    pub fn within(self, reach: Reach) -> Self {
        Self { reach, ..self }
    }

    /// The same, which signs with the server's time once that has refused ours.
    pub fn following_its_clock(self) -> Self {
        Self { skew: Some(Skew::default()), ..self }
    }

    /// The server's time when ours is `now`. Signatures succeed within 15 minutes, so it may be wrong by as much.
    pub fn its_time(&self, now: env::UnixMillis) -> env::UnixMillis {
        self.skew.as_ref().map_or(now, |skew| skew.applied_to(now))
    }

    /// The path of a bucket.
    pub fn bucket_path(bucket: &str) -> String {
        crate::service::bucket_path(bucket)
    }

    /// The same endpoint with one more header in every request.
    ///
    /// # Errors
    ///
    /// [`Error::Request`] for a value that no header can hold.
    pub fn with_header(mut self, name: &'static str, value: &str) -> Result<Self> {
        self.headers.insert(name, value.parse().map_err(http::Error::from)?);
        Ok(self)
    }

    /// Whether requests travel by TLS.
    pub fn is_encrypted(&self) -> bool {
        self.server.scheme_str() == Some("https")
    }

    /// The same endpoint, for which the authorities in `certificates` (PEM) may vouch, too.
    ///
    /// # Errors
    ///
    /// [`Error::Certificates`] when they cannot be read.
    pub fn trust(self, certificates: &[u8]) -> Result<Self> {
        let roots = self.roots.with(certificates).map_err(|source| Error::Certificates { source })?;
        Ok(Self { roots, ..self })
    }

    /// Marks the service's ETags as [`ETags::Opaque`].
    #[must_use]
    pub fn with_opaque_etags(self) -> Self {
        Self { etags: ETags::Opaque, ..self }
    }

    /// Turns off the verification of the server's certificate.
    #[must_use]
    pub fn insecure(self) -> Self {
        Self { roots: Roots::insecure(), ..self }
    }

    /// Host and port, as in `Host`.
    pub(crate) fn authority(&self) -> &str {
        self.server.authority().map_or("", |authority| authority.as_str())
    }

    /// Path of an object, escaped.
    pub fn object_path(bucket: &str, key: &str) -> String {
        format!("/{bucket}/{}", utf8_percent_encode(key, PATH))
    }
}

/// Scheme, host and port.
impl fmt::Display for Endpoint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}://{}", self.server.scheme_str().unwrap_or_default(), self.authority())
    }
}

/// Whether an address names a server and nothing on it.
fn is_server(address: &Uri) -> bool {
    let has_scheme = matches!(address.scheme_str(), Some("http" | "https"));
    let has_host = address.host().is_some_and(|host| !host.is_empty());
    // Credentials before the host would be sent to nobody, and be told in messages.
    let is_plain = address.authority().is_some_and(|authority| !authority.as_str().contains('@'));
    has_scheme && has_host && is_plain && address.path_and_query().is_some_and(|path| path == "/")
}
