//! [`Proxies`]: the forward proxies that `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY` configure.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use http::header::PROXY_AUTHORIZATION;
use http::{HeaderValue, Request, Uri};
use hyper_util::client::proxy::matcher::Matcher;

use crate::dial::{address_of, lookup_name};
use crate::is_loopback;

/// The proxy settings of a process. The default uses no proxy.
#[derive(Clone, Default)]
pub struct Proxies {
    http: Arc<str>,
    https: Arc<str>,
    exceptions: Arc<str>,
}

/// One forward proxy.
#[derive(Clone)]
pub struct Proxy {
    /// The URL of the proxy, without credentials.
    pub(crate) url: Uri,
    pub(crate) authorization: Option<HeaderValue>,
}

impl Proxies {
    /// Reads the settings from environment variables. A lowercase name takes precedence, as in curl and botocore. An
    /// invalid URL is reported by the connections that would use it.
    pub fn from_variables(variables: &BTreeMap<String, String>) -> Self {
        let read = |name: &str| {
            let values = [variables.get(&name.to_lowercase()), variables.get(name)].into_iter().flatten();
            values.map(|value| value.trim()).find(|value| !value.is_empty()).unwrap_or_default().into()
        };
        Self { http: read("HTTP_PROXY"), https: read("HTTPS_PROXY"), exceptions: read("NO_PROXY") }
    }

    /// Returns the proxy for `server`. Loopback servers have none, because a proxy would connect to its own machine.
    pub(crate) fn select(&self, server: &Uri) -> io::Result<Option<Proxy>> {
        let (variable, schemes, url) = match server.scheme_str() {
            Some("https") => ("HTTPS_PROXY", "http(s)", &*self.https),
            // The client of an unencrypted server loads no trust anchors, so it cannot verify a proxy.
            _ => ("HTTP_PROXY", "http", &*self.http),
        };
        if url.is_empty() || is_loopback(lookup_name(server.host().unwrap_or_default())) || self.exempts(server)? {
            return Ok(None);
        }
        let found = Matcher::builder().all(url).build_lossy().intercept(server);
        let is_usable = |url: &Uri| {
            [Some("http"), server.scheme_str()].contains(&url.scheme_str())
                && !url.to_string().contains('@')
                && address_of(url).is_ok()
        };
        let found = found.filter(|found| is_usable(found.uri())).ok_or_else(|| {
            // The value is not quoted, because it may contain a password.
            let form = "[USER:PASSWORD@]HOST:PORT, with a percent-encoded password";
            io::Error::new(io::ErrorKind::InvalidInput, format!("{variable} must be {schemes}://{form}"))
        })?;
        Ok(Some(Proxy { url: found.uri().clone(), authorization: found.basic_auth().cloned() }))
    }

    /// Returns whether `NO_PROXY` lists `server`. hyper-util matches domains and networks, but not ports or wildcards.
    fn exempts(&self, server: &Uri) -> io::Result<bool> {
        let port = format!(":{}", address_of(server)?.1);
        let entries = self.exceptions.split([',', ' ']).map(|entry| entry.strip_suffix(&port).unwrap_or(entry));
        let hosts = Vec::from_iter(entries.map(|entry| entry.trim_start_matches("*.").trim_matches(['[', ']'])));
        let matcher = Matcher::builder().all("http://proxy").no(hosts.join(",")).build_lossy();
        Ok(hosts.contains(&"*") || matcher.intercept(server).is_none())
    }
}

impl Proxy {
    /// Prepares a request to `server` for this proxy: the target gets the absolute form (RFC 9112 §3.2.2), and the
    /// proxy's credentials are added.
    ///
    /// # Errors
    ///
    /// Fails if the request has no path.
    pub fn forward<B>(&self, server: &Uri, request: &mut Request<B>) -> http::Result<()> {
        let mut target = server.clone().into_parts();
        target.path_and_query = request.uri().path_and_query().cloned();
        *request.uri_mut() = Uri::from_parts(target)?;
        request.headers_mut().extend(self.authorization.clone().map(|value| (PROXY_AUTHORIZATION, value)));
        Ok(())
    }

    /// Adds the address of the proxy to an error.
    pub(crate) fn failure(&self, error: &dyn std::error::Error) -> io::Error {
        let authority = self.url.authority().map_or("", |authority| authority.as_str());
        io::Error::other(format!("proxy {authority}: {}", error.source().unwrap_or(error)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select(proxy: &str, exceptions: &str, server: &str) -> io::Result<Option<Proxy>> {
        let variables = [("HTTPS_PROXY", proxy), ("no_proxy", exceptions)];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        Proxies::from_variables(&variables.into()).select(&server.parse().unwrap())
    }

    #[test]
    fn exceptions_match_domains_ports_and_networks() {
        for (exceptions, server, is_direct) in [
            ("", "https://s3.test", false),
            ("", "http://s3.test", true),
            ("", "https://[::1]:9000", true),
            ("", "https://photos.localhost", true),
            ("a.test, S3.test", "https://photos.s3.test", true),
            ("*.s3.test", "https://photos.s3.test", true),
            ("3.test", "https://s3.test", false),
            ("s3.test:443", "https://s3.test", true),
            ("s3.test:443", "https://s3.test:9000", false),
            ("192.0.2.0/24", "https://192.0.2.7", true),
            ("[2001:db8::1]:9000", "https://[2001:db8::1]:9000", true),
            ("*", "https://192.0.2.7", true),
        ] {
            assert_eq!(select("proxy:3128", exceptions, server).unwrap().is_none(), is_direct, "{exceptions} {server}");
        }
    }

    #[test]
    fn an_invalid_proxy_is_an_error_without_its_password() {
        for proxy in
            ["socks5://a:hunter@p:1", "http://a:hunter/2@p:1", "http://a:b@hunter@p:1", "http://p:99999", "a b"]
        {
            let message = select(proxy, "", "https://s3.test").err().expect(proxy).to_string();
            assert!(message.starts_with("HTTPS_PROXY must be") && !message.contains("hunter"), "{message}");
        }
    }
}
