//! [`PlainHosts`]: the host names under which a server accepts secrets without TLS.

use std::net::IpAddr;

use http::uri::Authority;

/// The names and IP addresses for which the operator has consented to logins over plain HTTP.
///
/// The list has no wildcard. A page that rebinds its own DNS name to the server sends that name, and stays excluded.
#[derive(Clone, Debug, Default)]
pub struct PlainHosts(pub Vec<String>);

impl PlainHosts {
    /// Returns whether `authority`, a host with an optional port, is listed.
    pub fn contains(&self, authority: &str) -> bool {
        let Ok(authority) = authority.parse::<Authority>() else { return false };
        let host = authority.host().trim_matches(['[', ']']);
        let address = host.parse::<IpAddr>();
        self.0.iter().any(|listed| listed.eq_ignore_ascii_case(host) || (address.is_ok() && listed.parse() == address))
    }

    /// Returns whether `authority` is listed or a loopback address.
    pub fn allows(&self, authority: &str) -> bool {
        crate::is_loopback(authority) || self.contains(authority)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_names_match() {
        let hosts = PlainHosts(["nas.test", "192.0.2.7", "2001:db8:0::7"].map(str::to_owned).into());
        for host in ["nas.test", "NAS.test:9001", "192.0.2.7:80", "[2001:db8::7]:9001", "localhost:9001"] {
            assert!(hosts.allows(host), "{host}");
        }
        for host in ["", "nas", "a.nas.test", "nas.test.example", "nas.test@other.test", "192.0.2.70"] {
            assert!(!hosts.allows(host), "{host}");
        }
    }
}
