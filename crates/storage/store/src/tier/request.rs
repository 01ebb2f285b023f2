//! [`TierRequest`]: the address of a tier and the credentials for it, as an operator gives them.

use std::fmt;

use encryption::TierKey;
use meta::record::TierPool;

use crate::error::{Error, Result};

/// Maximum size of a tier's URL, in bytes. The keys of its objects then stay below the 1,024 bytes that S3 allows.
const URL_SIZE_MAX: usize = 512;

/// Maximum size of a region, an access key or a secret key, in bytes.
const CREDENTIAL_SIZE_MAX: usize = 1024;

/// The address of a tier and the credentials for it.
#[derive(Clone, PartialEq, Eq)]
pub struct TierRequest {
    /// The address, as `https://HOST[:PORT]/BUCKET[/PREFIX]`. The scheme may also be `http`.
    pub url: String,
    /// The region with which requests are signed; `None` for `us-east-1`.
    pub region: Option<String>,
    /// The access key.
    pub access_key: String,
    /// The secret key.
    pub secret_key: String,
}

/// The parts of a tier's URL. It is displayed as the canonical URL, which has no trailing slash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TierAddress {
    /// The scheme, the host and the port, in lowercase.
    pub endpoint: String,
    /// The name of the bucket.
    pub bucket: String,
    /// The prefix of all keys. It is empty or ends with a slash.
    pub prefix: String,
}

impl TierRequest {
    /// Returns the URL in the form in which pools store and compare it.
    fn canonical_url(&self) -> Result<String> {
        Ok(TierAddress::parse(&self.url)?.to_string())
    }

    /// Validates all fields, and returns the parts of the URL.
    pub(super) fn check(&self) -> Result<TierAddress> {
        let required = [("access key", &self.access_key), ("secret key", &self.secret_key)];
        for (name, value) in required.into_iter().chain(self.region.iter().map(|region| ("region", region))) {
            if value.is_empty() || CREDENTIAL_SIZE_MAX < value.len() || value.contains(char::is_control) {
                let reason = format!(
                    "the {name} of a tier must have 1 to {CREDENTIAL_SIZE_MAX} bytes and no control characters; the \
                     given one has {} bytes",
                    value.len()
                );
                return Err(Error::ClassRefused { reason });
            }
        }
        TierAddress::parse(&self.url)
    }

    /// Returns the settings of a pool, in which the credentials are encrypted.
    pub(super) fn seal(&self, key: &TierKey) -> Result<TierPool> {
        let url = self.canonical_url()?;
        let credentials = postcard::to_vec(&(&self.region, &self.access_key, &self.secret_key));
        let sealed_secret = key.seal(&credentials.expect("strings can always be encoded"), &url);
        Ok(TierPool { url, sealed_secret })
    }

    /// Reverses [`TierRequest::seal`]. Returns `None` if `key` is another key.
    pub(super) fn unseal(pool: &TierPool, key: &TierKey) -> Option<Self> {
        let credentials = key.unseal(&pool.sealed_secret, &pool.url).ok()?;
        let (region, access_key, secret_key) = postcard::from_bytes(&credentials).ok()?;
        Some(Self { url: pool.url.clone(), region, access_key, secret_key })
    }
}

impl fmt::Debug for TierRequest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        // An invalid URL is omitted, because it may contain a password.
        let mut fields = formatter.debug_struct("TierRequest");
        fields.field("url", &self.canonical_url().ok()).field("region", &self.region).finish_non_exhaustive()
    }
}

impl TierAddress {
    /// Parses a URL. An error never quotes it, because it may contain a password or a signature.
    ///
    /// # Errors
    ///
    /// `ClassRefused` if the URL is malformed.
    pub fn parse(url: &str) -> Result<Self> {
        let invalid = |problem: &str| Error::ClassRefused {
            reason: format!("the URL of the tier {problem}; its form is https://HOST[:PORT]/BUCKET[/PREFIX]"),
        };
        if URL_SIZE_MAX < url.len() {
            return Err(invalid(&format!("has {} bytes, but at most {URL_SIZE_MAX} are allowed", url.len())));
        }
        if url.contains(['@', '?', '#']) {
            return Err(invalid("must not have credentials, a query or a fragment"));
        }
        let mut parts = url.trim_end_matches('/').split('/');
        let scheme = parts.next().unwrap_or_default().to_ascii_lowercase();
        if !matches!(scheme.as_str(), "http:" | "https:") || parts.next() != Some("") {
            return Err(invalid("must start with https:// or http://"));
        }
        let host = parts.next().filter(|host| consists_of(host, "-._:[]"));
        let host = host.ok_or_else(|| invalid("has no valid host"))?.to_ascii_lowercase();
        let path: Vec<&str> = parts.collect();
        let (bucket, folders) = path.split_first().ok_or_else(|| invalid("has no bucket"))?;
        if !path.iter().all(|name| consists_of(name, "-._") && !matches!(*name, "." | "..")) {
            return Err(invalid("must have only names of letters, digits, `-`, `.` and `_` in its path"));
        }
        let prefix = folders.iter().flat_map(|folder| [*folder, "/"]).collect();
        Ok(Self { endpoint: format!("{scheme}//{host}"), bucket: (*bucket).to_owned(), prefix })
    }
}

impl fmt::Display for TierAddress {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let url = format!("{}/{}/{}", self.endpoint, self.bucket, self.prefix);
        formatter.write_str(url.trim_end_matches('/'))
    }
}

/// Returns whether `text` is not empty and has only ASCII letters, digits and characters of `punctuation`.
fn consists_of(text: &str, punctuation: &str) -> bool {
    !text.is_empty() && text.chars().all(|letter| letter.is_ascii_alphanumeric() || punctuation.contains(letter))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(url: &str) -> TierRequest {
        TierRequest { url: url.to_owned(), region: None, access_key: "name".into(), secret_key: "hidden".into() }
    }

    #[test]
    fn equivalent_urls_have_one_canonical_form() {
        for (url, canonical, prefix) in [
            ("https://tier.invalid/cold", "https://tier.invalid/cold", ""),
            ("HTTPS://Tier.Invalid/cold/", "https://tier.invalid/cold", ""),
            ("http://[::1]:9000/cold/One/two//", "http://[::1]:9000/cold/One/two", "One/two/"),
        ] {
            let address = request(url).check().unwrap();
            assert_eq!(address.to_string(), canonical);
            assert_eq!((address.bucket.as_str(), address.prefix.as_str()), ("cold", prefix));
        }
    }

    #[test]
    fn an_invalid_url_is_refused_and_never_quoted() {
        for (url, problem) in [
            ("", "must start with"),
            ("s3://cold/prefix", "must start with"),
            ("tier.invalid/cold", "must start with"),
            ("https:///cold", "no valid host"),
            ("https://tier.invalid/", "no bucket"),
            ("https://tier.invalid/cold//a", "only names"),
            ("https://tier.invalid/cold/../a", "only names"),
            ("https://tier.invalid/cold/a%20b", "only names"),
            ("https://name:hidden@tier.invalid/cold", "must not have credentials"),
            ("https://tier.invalid/cold?signature=hidden", "must not have credentials"),
            (&format!("https://tier.invalid/{}", "a".repeat(500)), "has 521 bytes"),
        ] {
            let message = request(url).check().unwrap_err().to_string();
            assert!(message.contains(problem), "{url}: {message}");
            assert!(!format!("{message} {:?}", request(url)).contains("hidden"));
        }
    }

    #[test]
    fn empty_oversized_and_multiline_credentials_are_refused() {
        for secret_key in [String::new(), "a".repeat(CREDENTIAL_SIZE_MAX + 1), "hidden\n".to_owned()] {
            let refused = TierRequest { secret_key, ..request("https://tier.invalid/cold") }.check();
            assert!(refused.unwrap_err().to_string().contains("the secret key of a tier"));
        }
    }
}
