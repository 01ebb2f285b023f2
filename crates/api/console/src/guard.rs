//! Protection against cross-site attacks: transport and CSRF checks, security headers, and cookies.

use axum::response::Response;
use http::header::{COOKIE, SET_COOKIE};
use http::{HeaderValue, StatusCode};
use subtle::ConstantTimeEq;

use crate::failure::{Failure, Result};
use crate::visit::Visit;

const HEADERS: [(&str, &str); 6] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    // With `no-referrer` forms would be sent with `Origin: null`.
    ("referrer-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cache-control", "no-store"),
];

/// Adds those of the headers that the answer has not set itself.
pub(crate) fn harden(mut response: Response) -> Response {
    for (name, value) in HEADERS {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

/// Refuses browsers that would send secrets over a network in the clear. It goes by the host that the browser has asked
/// for: a container's port mapping hides that the peer is local, and a proxy that it is not.
pub(crate) fn check_transport(visit: &Visit) -> Result<()> {
    let host = visit.header("host");
    if host.is_empty() || !host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:[]".contains(&byte)) {
        return Err(Failure::invalid("The request names no valid host."));
    }
    if visit.browser.is_secure || https::is_loopback(host) {
        return Ok(());
    }
    let message = "Logging in from another machine needs TLS. Start the server with --tls-cert or --tls-acme, name \
                   your HTTPS proxy in --trusted-proxies, or use a tunnel: ssh -L 9001:127.0.0.1:9001 SERVER";
    Err(Failure::new(StatusCode::FORBIDDEN, message))
}

/// Refuses a change unless a page of this origin has sent it with `token`.
pub(crate) fn check_change(visit: &Visit, token: &str) -> Result<()> {
    let refused = |message| Err(Failure::new(StatusCode::FORBIDDEN, message));
    if !visit.header("origin").eq_ignore_ascii_case(&visit.origin()) {
        return refused(
            "Origin and Host of the request differ. A proxy must pass on the host, and be in --trusted-proxies.",
        );
    }
    let sent = visit.form.get("token").unwrap_or_else(|| visit.header("x-console-token"));
    if token.is_empty() || !bool::from(sent.as_bytes().ct_eq(token.as_bytes())) {
        return refused("This form is out of date. Load the page again.");
    }
    Ok(())
}

/// A cookie that scripts cannot read, by its purpose.
#[derive(Clone, Copy)]
pub(crate) struct Cookie(pub(crate) &'static str);

impl Cookie {
    /// Browsers share cookies between all ports of a host, so the name has the port.
    fn name(self, visit: &Visit) -> String {
        let prefix = if visit.browser.is_secure { "__Secure-" } else { "" };
        format!("{prefix}stonecrop-{}{}", self.0, visit.host_and_port().1)
    }

    /// Its value. Of two with one name another port has planted one, and neither counts.
    pub(crate) fn read(self, visit: &Visit) -> Option<&str> {
        let name = self.name(visit) + "=";
        let pairs =
            visit.head.headers.get_all(COOKIE).iter().flat_map(|all| all.as_bytes().split(|byte| *byte == b';'));
        let mut values = pairs.filter_map(|pair| str::from_utf8(pair).ok()?.trim().strip_prefix(&name));
        values.next().filter(|value| !value.is_empty() && values.next().is_none())
    }

    /// Sets it until the browser is closed; an empty value removes it. `Lax` lets it come along from a provider.
    pub(crate) fn write(self, visit: &Visit, value: &str, mut response: Response) -> Response {
        let secure = if visit.browser.is_secure { "; Secure" } else { "" };
        let end = if value.is_empty() { "; Max-Age=0" } else { "" };
        let cookie = format!("{}={value}; Path=/console; HttpOnly; SameSite=Lax{secure}{end}", self.name(visit));
        if let Ok(cookie) = HeaderValue::try_from(cookie) {
            response.headers_mut().append(SET_COOKIE, cookie);
        }
        response
    }
}
