//! Where secrets may go without TLS.

use std::net::IpAddr;

use http::uri::Authority;

/// Whether `authority`, a host with or without a port, leads whoever uses it to their own machine.
pub fn is_loopback(authority: &str) -> bool {
    let Ok(authority) = authority.parse::<Authority>() else { return false };
    let host = authority.host().trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}
