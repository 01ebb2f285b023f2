//! [`ConsolePointer`]: the page that tells a browser at the root of the S3 address where the console is.
//!
//! It is a page and not a redirect, because a proxy or a port mapping may publish the console elsewhere or not at all.

use http::header::{AUTHORIZATION, CONTENT_LENGTH};
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderValue, Method, StatusCode};
use https::PlainHosts;

use crate::config::ConsolePointer;
use crate::protocol::Response;

const HEADERS: [(&str, &str); 3] = [
    ("content-type", "text/html; charset=utf-8"),
    ("content-security-policy", "default-src 'none'; style-src 'unsafe-inline'"),
    ("cache-control", "no-store"),
];
const START: &str = "<!DOCTYPE html><html lang=\"en\"><meta charset=\"utf-8\">\
    <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\"><title>Stonecrop</title>\
    <style>:root{color-scheme:light dark;background:Canvas;font:1rem/1.5 system-ui,sans-serif}\
    main{max-width:34rem;margin:15vh auto;padding:1rem;overflow-wrap:anywhere}</style>\
    <main><h1>Stonecrop</h1><p>This address is the S3 endpoint, for applications and S3 clients.</p>";

impl ConsolePointer {
    /// Returns the page for a request to the service root, if it is a browser's unsigned navigation. `Accept` alone
    /// does not identify one: Java's HTTP client also asks for HTML.
    pub(crate) fn page(self, head: &Parts, plain_hosts: &PlainHosts) -> Option<String> {
        let header = |name: &str| head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let is_plain =
            head.method == Method::GET && head.uri.query().is_none() && !head.headers.contains_key(AUTHORIZATION);
        // Browsers send `Sec-Fetch-Mode` only to secure origins.
        let navigates = header("sec-fetch-mode") == "navigate" || header("upgrade-insecure-requests") == "1";
        if !(is_plain && navigates && header("accept").contains("text/html")) {
            return None;
        }
        let authority: Authority = header("host").parse().ok()?;
        let is_text = authority.host().bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:[]".contains(&byte));
        is_text.then(|| format!("{START}<p>{}</p></main></html>", self.directions(authority.host(), plain_hosts)))
    }

    /// Explains how to get from `host` to the console. The address of another network is not revealed.
    fn directions(self, host: &str, plain_hosts: &PlainHosts) -> String {
        let (ip, port) = (self.address.ip(), self.address.port());
        let link = |authority: String| {
            let url = format!("{}://{authority}/console/", if self.has_tls { "https" } else { "http" });
            format!("<a href=\"{url}\">{url}</a>")
        };
        let is_local = https::is_loopback(host);
        let listens_there = ip.is_unspecified() || (ip == self.s3_ip && ip.is_loopback() == is_local);
        if listens_there && (self.has_tls || plain_hosts.allows(host)) {
            format!("The web console is at {}.", link(format!("{host}:{port}")))
        } else if ip.is_loopback() && is_local {
            format!("The web console is at {}.", link(self.address.to_string()))
        } else if ip.is_loopback() || ip.is_unspecified() {
            format!(
                "The web console is on the server's admin port. Unless a proxy publishes it, open a tunnel with \
                 <code>ssh -L {port}:localhost:{port} {host}</code>, and go to {}. For direct access, start the \
                 server with <code>--admin-address :{port}</code>, and with a certificate \
                 (<code>--tls-self-signed</code>) or <code>--plain-http-host</code>.",
                link(format!("localhost:{port}"))
            )
        } else {
            format!("The web console is on port {port} of the admin address, which the server prints at startup.")
        }
    }
}

/// Replaces the body of the response to an anonymous ListBuckets request with `page`. The status stays the same.
pub(crate) fn show(page: String, response: &mut Response) {
    if !matches!(response.status(), StatusCode::OK | StatusCode::FORBIDDEN) {
        return;
    }
    for (name, value) in HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response.headers_mut().insert(CONTENT_LENGTH, page.len().into());
    *response.body_mut() = page.into();
}
