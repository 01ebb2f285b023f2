//! The peer of a connection, and the actual client if the peer is a trusted proxy.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use http::header::HOST;
use http::request::Parts;
use http::{HeaderValue, Uri};
use tokio_rustls::rustls::{CipherSuite, ProtocolVersion, ServerConnection};

use crate::forwarded::{Client, Forwarded, ProxyError, Result, same_host};

/// The other end of a connection.
#[derive(Clone, Copy, Debug)]
pub struct Peer {
    /// The peer's address.
    pub address: SocketAddr,
    /// The TLS parameters, if the connection uses TLS.
    pub tls: Option<TlsSession>,
}

/// The negotiated TLS version and cipher suite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TlsSession {
    version: ProtocolVersion,
    suite: CipherSuite,
}

impl TlsSession {
    /// Returns the parameters of `connection`, or `None` if the handshake is incomplete.
    pub(crate) fn of(connection: &ServerConnection) -> Option<Self> {
        let suite = connection.negotiated_cipher_suite()?.suite();
        Some(Self { version: connection.protocol_version()?, suite })
    }

    /// Returns the TLS version as it appears in AWS access logs.
    pub fn version(self) -> Option<&'static str> {
        match self.version {
            ProtocolVersion::TLSv1_2 => Some("TLSv1.2"),
            ProtocolVersion::TLSv1_3 => Some("TLSv1.3"),
            _ => None,
        }
    }

    /// Returns the OpenSSL name of the cipher suite, which AWS access logs use.
    pub fn suite(self) -> Option<String> {
        let name = self.suite.as_str()?;
        if let Some(rest) = name.strip_prefix("TLS13_") {
            return Some(format!("TLS_{rest}"));
        }
        let name = name.trim_start_matches("TLS_").replace("_WITH_", "_").replace("AES_", "AES").replace('_', "-");
        Some(name.replace("POLY1305-SHA256", "POLY1305"))
    }
}

/// The client of a request, for policies and logs. A request that this process makes on behalf of a client carries that
/// client as an extension.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Remote {
    /// The client's address, if it is known.
    pub address: Option<IpAddr>,
    /// The client's port, for a direct connection.
    port: Option<u16>,
    /// The peer's port, which distinguishes the connections of a client or proxy.
    pub connection: u16,
    /// Whether the client uses TLS.
    pub is_secure: bool,
    /// The TLS parameters, for a direct connection.
    pub tls: Option<TlsSession>,
}

impl Remote {
    /// Returns the connection's peer as the client of the request, for a connection without a proxy.
    pub fn direct(peer: Option<Peer>) -> Self {
        let tls = peer.and_then(|peer| peer.tls);
        // Convert the IPv4-mapped addresses of a dual-stack socket.
        let address = peer.map(|peer| peer.address.ip().to_canonical());
        let port = peer.map(|peer| peer.address.port());
        Self { address, port, connection: port.unwrap_or_default(), is_secure: tls.is_some(), tls }
    }

    /// Determines the client behind `peer`. Proxy headers apply only if the peer `is_proxy`. In that case, the
    /// `Host` that the client sent and signed is restored in `head`.
    ///
    /// # Errors
    ///
    /// Fails if the headers contradict each other.
    pub fn find(peer: Option<Peer>, head: &mut Parts, is_proxy: impl Fn(IpAddr) -> bool) -> Result<Self> {
        if let Some(known) = head.extensions.get() {
            return Ok(*known);
        }
        let direct = Self::direct(peer);
        if !direct.address.is_some_and(&is_proxy) {
            return Ok(direct);
        }
        let forwarded = Forwarded::read(&head.headers, is_proxy)?;
        if let Some(host) = forwarded.host {
            restore_host(head, host)?;
        }
        let address = match forwarded.client {
            None => direct.address,
            Some(Client::At(address)) => Some(address),
            Some(Client::Hidden) => None,
        };
        Ok(Self { address, port: None, is_secure: forwarded.is_secure == Some(true), tls: None, ..direct })
    }

    /// Returns the URL scheme that the client uses.
    pub fn scheme(self) -> &'static str {
        if self.is_secure { "https" } else { "http" }
    }
}

impl fmt::Display for Remote {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.address, self.port) {
            (Some(address), Some(port)) => SocketAddr::new(address, port).fmt(formatter),
            (Some(address), None) => address.fmt(formatter),
            (None, _) => formatter.write_str("unknown"),
        }
    }
}

/// Sets the request's host to `host`. An equivalent `Host` header is kept in the form in which it was signed.
fn restore_host(head: &mut Parts, host: String) -> Result<()> {
    let sent = head.headers.get(HOST).and_then(|sent| sent.to_str().ok()).unwrap_or_default().to_owned();
    let host = same_host(sent, host.clone()).unwrap_or(host);
    let invalid = || ProxyError("The host forwarded by the proxy is not valid".to_owned());
    head.headers.insert(HOST, HeaderValue::try_from(host).map_err(|_| invalid())?);
    // Remove the host from an absolute request target, where it would take precedence over the restored `Host` header.
    let path = head.uri.path_and_query().cloned();
    head.uri = path.map_or(Uri::from_static("/"), Uri::from);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head(headers: &[(&'static str, &str)]) -> Parts {
        let request = http::Request::builder().uri("/bucket?list");
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        request.body(()).unwrap().into_parts().0
    }

    fn is_proxy(address: IpAddr) -> bool {
        address.to_string().starts_with("10.")
    }

    fn find(peer: &str, headers: &[(&'static str, &str)]) -> (String, bool) {
        let address = SocketAddr::new(peer.parse().unwrap(), 1);
        let remote = Remote::find(Some(Peer { address, tls: None }), &mut head(headers), is_proxy).unwrap();
        (remote.address.map_or_else(String::new, |address| address.to_string()), remote.is_secure)
    }

    #[test]
    fn a_trusted_proxy_says_who_asks_and_how() {
        let told = [("x-forwarded-for", "203.0.113.9"), ("x-forwarded-proto", "https")];
        assert_eq!(find("10.1.1.1", &told), ("203.0.113.9".to_owned(), true));
        assert_eq!(find("::ffff:10.1.1.1", &told), ("203.0.113.9".to_owned(), true));
        assert_eq!(find("198.51.100.1", &told), ("198.51.100.1".to_owned(), false), "anybody can send headers");
        assert_eq!(find("10.1.1.1", &[]), ("10.1.1.1".to_owned(), false));
        assert_eq!(find("10.1.1.1", &[("forwarded", "for=203.0.113.9;proto=https")]), ("203.0.113.9".to_owned(), true));
    }

    #[test]
    fn only_what_trusted_proxies_have_added_counts() {
        let chain = |hops| find("10.1.1.1", &[("x-forwarded-for", hops)]).0;
        assert_eq!(
            chain("127.0.0.1, 203.0.113.9, 10.2.2.2"),
            "203.0.113.9",
            "the first one is the client's own invention"
        );
        assert_eq!(chain("203.0.113.9:4711"), "203.0.113.9");
        assert_eq!(chain("10.3.3.3, 10.2.2.2"), "10.3.3.3");
        assert_eq!(chain("203.0.113.9, unknown"), "", "nobody knows");
        let in_lines = [("x-forwarded-for", "127.0.0.1"), ("x-forwarded-for", "203.0.113.9")];
        assert_eq!(find("10.1.1.1", &in_lines).0, "203.0.113.9");
    }

    #[test]
    fn the_host_is_the_one_that_the_client_has_signed() {
        let asked = |peer: &str, sent: &str, said: &str| {
            let mut head = head(&[("host", sent), ("x-forwarded-host", said)]);
            let address = SocketAddr::new(peer.parse().unwrap(), 1);
            Remote::find(Some(Peer { address, tls: None }), &mut head, is_proxy).unwrap();
            assert_eq!(head.uri, "/bucket?list");
            head.headers[HOST].to_str().unwrap().to_owned()
        };
        assert_eq!(asked("10.1.1.1", "127.0.0.1:9000", "s3.example.com"), "s3.example.com");
        assert_eq!(asked("198.51.100.1", "127.0.0.1:9000", "s3.example.com"), "127.0.0.1:9000");
        assert_eq!(asked("10.1.1.1", "S3.example.com:8443", "s3.example.com"), "S3.example.com:8443");
        assert_eq!(asked("10.1.1.1", "s3.example.com", "s3.example.com:8443"), "s3.example.com:8443");
    }

    #[test]
    fn who_speaks_tls_is_secure_unless_a_proxy_is_between() {
        let tls = TlsSession { version: ProtocolVersion::TLSv1_3, suite: CipherSuite::TLS13_AES_128_GCM_SHA256 };
        let peer = |ip: &str| Some(Peer { address: SocketAddr::new(ip.parse().unwrap(), 1), tls: Some(tls) });
        let direct = Remote::find(peer("198.51.100.1"), &mut head(&[]), is_proxy).unwrap();
        assert_eq!((direct.is_secure, direct.tls), (true, Some(tls)));
        let behind = Remote::find(peer("10.1.1.1"), &mut head(&[]), is_proxy).unwrap();
        assert_eq!((behind.is_secure, behind.tls), (false, None), "it does not say how the client came");
    }

    #[test]
    fn suites_have_the_names_that_logs_of_aws_use() {
        let cases = [
            (CipherSuite::TLS13_AES_128_GCM_SHA256, "TLS_AES_128_GCM_SHA256"),
            (CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, "ECDHE-RSA-AES128-GCM-SHA256"),
            (CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, "ECDHE-ECDSA-CHACHA20-POLY1305"),
        ];
        for (suite, expected) in cases {
            assert_eq!(TlsSession { version: ProtocolVersion::TLSv1_2, suite }.suite().as_deref(), Some(expected));
        }
    }
}
