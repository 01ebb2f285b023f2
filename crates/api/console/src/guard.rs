//! Protection against cross-site attacks: transport and CSRF checks, security headers, and cookies.

use axum::response::Response;
use http::header::{COOKIE, SET_COOKIE};
use http::{HeaderValue, StatusCode};
use subtle::ConstantTimeEq;

use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;

const CONTENT_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

const HEADERS: [(&str, &str); 6] = [
    ("content-security-policy", CONTENT_POLICY),
    ("x-content-type-options", "nosniff"),
    // The referrer policy is not `no-referrer`, because browsers would then send forms with `Origin: null`.
    ("referrer-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cache-control", "no-store"),
];

/// Adds each security header that the response does not already have.
pub(crate) fn harden(mut response: Response) -> Response {
    for (name, value) in HEADERS {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

/// Lets a page embed documents and media from the S3 address. The policy's syntax cannot name an IPv6 address.
pub(crate) fn allow_media(request: &PageRequest, mut response: Response) -> Response {
    let url = request.s3_url();
    let source = url.split_once("//[").map_or(url.as_str(), |(scheme, _)| scheme);
    if let Ok(policy) = HeaderValue::try_from(format!("{CONTENT_POLICY}; frame-src {source}; media-src {source}")) {
        response.headers_mut().insert("content-security-policy", policy);
    }
    response
}

/// Rejects browsers that would send secrets unencrypted over a network. The check uses the `Host` header, because a
/// container's port mapping makes a local peer look remote, and a proxy makes a remote peer look local. The header also
/// reveals DNS rebinding.
pub(crate) fn check_transport(request: &PageRequest) -> Result<()> {
    let host = request.header("host");
    if host.is_empty() || !host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:[]".contains(&byte)) {
        return Err(Failure::invalid("The Host header is missing or invalid."));
    }
    if request.browser.is_secure || request.console.config.plain_hosts.allows(host) {
        return Ok(());
    }
    let name = request.host_and_port().0.trim_matches(['[', ']']);
    let message = format!(
        "Logging in from another machine needs TLS, or your consent to plain HTTP. To generate a certificate for the \
         console and S3, start the server with --tls-self-signed {name} (STONECROP_TLS_SELF_SIGNED={name}). To send \
         secrets unencrypted over a network that you trust, start it with --plain-http-host {name} \
         (STONECROP_PLAIN_HTTP_HOST={name}). You can also use --tls-cert or --tls-acme, list your HTTPS proxy in \
         --trusted-proxies, or open a tunnel: ssh -L 9001:127.0.0.1:9001 SERVER"
    );
    Err(Failure::new(StatusCode::FORBIDDEN, message))
}

/// Rejects a state-changing request unless it comes from this origin and carries the CSRF token `token`.
pub(crate) fn check_change(request: &PageRequest, token: &str) -> Result<()> {
    let refused = |message| Err(Failure::new(StatusCode::FORBIDDEN, message));
    if !request.header("origin").eq_ignore_ascii_case(&request.origin()) {
        return refused(
            "The Origin and Host headers differ. A proxy must preserve Host and be listed in --trusted-proxies.",
        );
    }
    let sent = request.form.get("token").unwrap_or_else(|| request.header("x-console-token"));
    if token.is_empty() || !bool::from(sent.as_bytes().ct_eq(token.as_bytes())) {
        return refused("This form is out of date. Reload the page.");
    }
    Ok(())
}

/// An `HttpOnly` cookie, identified by its purpose.
#[derive(Clone, Copy)]
pub(crate) struct Cookie(pub(crate) &'static str);

impl Cookie {
    /// Returns the cookie name. It includes the port, because browsers share cookies between all ports of a host.
    fn name(self, request: &PageRequest) -> String {
        let prefix = if request.browser.is_secure { "__Secure-" } else { "" };
        format!("{prefix}stonecrop-{}{}", self.0, request.host_and_port().1)
    }

    /// Returns the cookie's value. If the cookie occurs more than once, all values are ignored, because one of them was
    /// injected from another port.
    pub(crate) fn read(self, request: &PageRequest) -> Option<&str> {
        let name = self.name(request) + "=";
        let pairs =
            request.head.headers.get_all(COOKIE).iter().flat_map(|all| all.as_bytes().split(|byte| *byte == b';'));
        let mut values = pairs.filter_map(|pair| str::from_utf8(pair).ok()?.trim().strip_prefix(&name));
        values.next().filter(|value| !value.is_empty() && values.next().is_none())
    }

    /// Sets the cookie until the browser closes. An empty value removes it. `SameSite=Lax` lets the browser send it on
    /// the redirect from an identity provider.
    pub(crate) fn write(self, request: &PageRequest, value: &str, mut response: Response) -> Response {
        let secure = if request.browser.is_secure { "; Secure" } else { "" };
        let end = if value.is_empty() { "; Max-Age=0" } else { "" };
        let cookie = format!("{}={value}; Path=/console; HttpOnly; SameSite=Lax{secure}{end}", self.name(request));
        if let Ok(cookie) = HeaderValue::try_from(cookie) {
            response.headers_mut().append(SET_COOKIE, cookie);
        }
        response
    }
}
