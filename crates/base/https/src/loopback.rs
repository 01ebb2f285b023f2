//! Detects loopback addresses, to which secrets may be sent without TLS.

use std::net::IpAddr;

use http::uri::Authority;

/// Returns whether `authority`, a host with an optional port, is `localhost` or a loopback address.
pub fn is_loopback(authority: &str) -> bool {
    let Ok(authority) = authority.parse::<Authority>() else { return false };
    let host = authority.host().trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Returns whether secrets may be sent to `url`, which must use HTTPS or a loopback host.
pub fn is_confidential(url: &str) -> bool {
    let Ok(url) = url.parse::<http::Uri>() else { return false };
    let is_local = url.host().is_some_and(is_loopback);
    url.scheme_str() == Some("https") || url.scheme_str() == Some("http") && is_local
}
