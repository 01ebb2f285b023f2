//! [`Endpoint`]: the address of an S3 service and the credentials for it.

use std::fmt;
use std::num::NonZeroU32;
use std::sync::Arc;

use aws_credential_types::Credentials;
use env::Env;
use futures_util::future::BoxFuture;
use http::{HeaderMap, Uri};
use https::{Proxies, Reach, Roots};
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::amazon::AmazonHost;
use crate::credential_cache::CredentialCache;
use crate::fallback::Feature;
use crate::learned::Learned;
use crate::object_access::ObjectAccess;
use crate::skew::Skew;
use crate::{Addressing, Error, Issued, Keys, Result};

/// The default number of attempts per request.
const ATTEMPTS_MAX: u32 = 6;

/// The characters that AWS escapes in a path: all except unreserved characters and the slash.
const PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~').remove(b'/');

/// The address of an S3 service, and the credentials that sign requests to it.
#[derive(Clone)]
pub struct Endpoint {
    /// The server's URI, with only a scheme and an authority.
    pub(crate) server: Uri,
    /// The trusted certificate authorities for `https`.
    pub(crate) roots: Roots,
    /// The kind of ETags that the service returns.
    pub etags: ETags,
    pub(crate) region: String,
    /// The signing credentials; `None` sends anonymous requests.
    pub(crate) credentials: Option<Credentials>,
    /// The addresses that the server's name may resolve to.
    pub(crate) reach: Reach,
    /// Extra headers that are signed and sent with every request.
    pub(crate) headers: HeaderMap,
    /// The clock skew, if requests are signed with the server's time.
    pub(crate) skew: Option<Skew>,
    pub(crate) access: ObjectAccess,
    /// Temporary credentials, which replace `credentials`.
    pub(crate) provided: Option<Arc<CredentialCache>>,
    pub(crate) addressing: Addressing,
    pub(crate) proxies: Proxies,
    pub(crate) attempts_max: u32,
    pub(crate) outlasts_throttling: bool,
    pub(crate) learned: Arc<Mutex<Learned>>,
}

/// The kind of ETags that a service returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ETags {
    /// The ETags are MD5 digests, wherever Amazon S3 returns those.
    Digests,
    /// The ETags are random values that look like MD5 digests, as from `minio server --no-compat`.
    Opaque,
}

impl Endpoint {
    /// Creates an endpoint for `url` (`http://HOST:PORT` or `https://HOST:PORT`). For `https` it trusts the system's
    /// certificate authorities, and blocks while it loads them.
    ///
    /// # Errors
    ///
    /// [`Error::Endpoint`] if `url` has any other form.
    pub fn new(url: &str, region: &str, access_key: &str, secret_key: &str) -> Result<Self> {
        let credentials = Credentials::new(access_key, secret_key, None, None, "stonecrop");
        Ok(Self { credentials: Some(credentials), ..Self::anonymous(url, region)? })
    }

    /// Creates an endpoint that sends anonymous, unsigned requests.
    ///
    /// # Errors
    ///
    /// Same as [`Endpoint::new`].
    pub fn anonymous(url: &str, region: &str) -> Result<Self> {
        let server = url.trim_end_matches('/').parse().ok().filter(is_server);
        let server: Uri = server.ok_or_else(|| Error::Endpoint { endpoint: url.to_owned() })?;
        let (reach, headers) = (Reach::Everywhere, HeaderMap::new());
        let amazon = server.authority().and_then(|authority| AmazonHost::parse(authority.as_str()));
        let region =
            amazon.and_then(|amazon| amazon.region).filter(|_| region == "us-east-1").unwrap_or(region).to_owned();
        let endpoint = Self {
            server,
            reach,
            headers,
            roots: Roots::none(),
            etags: ETags::Digests,
            region,
            credentials: None,
            skew: None,
            access: ObjectAccess::default(),
            provided: None,
            addressing: Addressing::Auto,
            proxies: Proxies::default(),
            attempts_max: ATTEMPTS_MAX,
            outlasts_throttling: false,
            learned: Arc::default(),
        };
        Ok(if endpoint.is_encrypted() { Self { roots: Roots::of_system(), ..endpoint } } else { endpoint })
    }

    /// Signs with fixed credentials.
    pub fn with_keys(self, Keys { access_key, secret_key, session_token }: Keys) -> Self {
        let credentials = Credentials::new(access_key, secret_key, session_token, None, "stonecrop");
        Self { credentials: Some(credentials), provided: None, ..self }
    }

    /// Signs with credentials from `provider`, which is called before the first request and before they expire.
    pub fn with_provider(self, provider: impl Fn() -> BoxFuture<'static, Issued> + Send + Sync + 'static) -> Self {
        Self { provided: Some(Arc::new(CredentialCache::new(Box::new(provider)))), ..self }
    }

    /// Returns the credentials that sign the next request.
    pub(crate) fn current_credentials(&self) -> Option<Credentials> {
        self.provided.as_ref().map_or_else(|| self.credentials.clone(), |cache| cache.current())
    }

    /// Returns the access key that signs the next request. A provider's key is known only after the first request.
    pub fn access_key(&self) -> Option<String> {
        self.current_credentials().map(|credentials| credentials.access_key_id().to_owned())
    }

    /// Returns the current secret key and session token, so that a caller can remove them from its output.
    pub fn secrets(&self) -> Vec<String> {
        let Some(keys) = self.current_credentials() else { return Vec::new() };
        [keys.secret_access_key()].into_iter().chain(keys.session_token()).map(str::to_owned).collect()
    }

    /// Obtains new credentials if there is a provider and a refresh is due.
    pub(crate) async fn refresh_credentials(&self, env: &Env) -> Result<()> {
        let Some(cache) = &self.provided else { return Ok(()) };
        cache.refresh(env.clock.as_ref()).await
    }

    /// Sets where requests name their bucket.
    pub fn with_addressing(self, addressing: Addressing) -> Self {
        Self { addressing, ..self }
    }

    /// Sets the maximum number of attempts per request, including the first.
    pub fn with_attempts(self, attempts_max: NonZeroU32) -> Self {
        Self { attempts_max: attempts_max.get(), ..self }
    }

    /// Makes a throttled request retry for minutes while other requests succeed. It suits callers without a deadline.
    pub fn outlasting_throttling(self) -> Self {
        Self { outlasts_throttling: true, ..self }
    }

    /// Makes uploads carry `Content-MD5` instead of a CRC64NVME checksum, in this endpoint and its clones.
    pub fn omit_request_checksums(&self) {
        self.learned.lock().omitted.extend([Feature::ObjectChecksum, Feature::PartChecksum]);
    }

    /// Stops downloads from asking for the object's checksum, in this endpoint and its clones.
    pub fn omit_response_checksums(&self) {
        self.learned.lock().omitted.insert(Feature::ChecksumMode);
    }

    /// Connects through `proxies`.
    pub fn through(self, proxies: &Proxies) -> Self {
        Self { proxies: proxies.clone(), ..self }
    }

    /// Restricts connections to addresses within `reach`.
    pub fn within(self, reach: Reach) -> Self {
        Self { reach, ..self }
    }

    /// Enables clock skew correction: after a 403 response, requests are signed with the server's time.
    pub fn following_its_clock(self) -> Self {
        Self { skew: Some(Skew::default()), ..self }
    }

    /// Estimates the server's time at local time `now`. It may be off by 15 minutes, the skew that signatures tolerate.
    pub fn its_time(&self, now: env::UnixMillis) -> env::UnixMillis {
        self.skew.as_ref().map_or(now, |skew| skew.applied_to(now))
    }

    /// Returns the escaped request path of a bucket.
    pub fn bucket_path(bucket: &str) -> String {
        crate::service::bucket_path(bucket)
    }

    /// Adds a header to every request.
    ///
    /// # Errors
    ///
    /// [`Error::Request`] if `value` is not a valid header value.
    pub fn with_header(mut self, name: &'static str, value: &str) -> Result<Self> {
        self.headers.insert(name, value.as_bytes().try_into().map_err(http::Error::from)?);
        Ok(self)
    }

    /// Returns whether requests use TLS.
    pub fn is_encrypted(&self) -> bool {
        self.server.scheme_str() == Some("https")
    }

    /// Adds the CA certificates in `certificates` (PEM) to the trusted roots.
    ///
    /// # Errors
    ///
    /// [`Error::Certificates`] if they cannot be parsed.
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

    /// Signs requests for `region`, and creates buckets there.
    #[must_use]
    pub fn in_region(self, region: &str) -> Self {
        Self { region: region.to_owned(), ..self }
    }

    /// Returns the host and port, as in the `Host` header.
    pub(crate) fn authority(&self) -> &str {
        self.server.authority().map_or("", |authority| authority.as_str())
    }

    /// Returns the escaped request path of an object.
    pub fn object_path(bucket: &str, key: &str) -> String {
        format!("{}/{}", Self::bucket_path(bucket), utf8_percent_encode(key, PATH))
    }
}

/// Formats the scheme, host and port.
impl fmt::Display for Endpoint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}://{}", self.server.scheme_str().unwrap_or_default(), self.authority())
    }
}

/// Returns whether `address` is an HTTP or HTTPS URL without credentials, path or query.
fn is_server(address: &Uri) -> bool {
    let has_scheme = matches!(address.scheme_str(), Some("http" | "https"));
    let has_host = address.host().is_some_and(|host| !host.is_empty());
    // Credentials in the URL would never be sent, and would leak into error messages.
    let is_plain = address.authority().is_some_and(|authority| !authority.as_str().contains('@'));
    has_scheme && has_host && is_plain && address.path_and_query().is_some_and(|path| path == "/")
}
