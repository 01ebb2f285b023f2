//! [`Reach`]: the address policy for outgoing connections, which guards against server-side request forgery (SSRF).

use std::net::{IpAddr, Ipv6Addr};

/// The set of addresses that a client may connect to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Allows connections only to public internet addresses, and only with TLS.
    Public,
    /// Allows connections to public, private and loopback addresses, with or without TLS. Intended for addresses that
    /// an operator configures. Excludes link-local addresses and the cloud metadata services, which hand out a
    /// machine's credentials.
    Private,
    /// Allows connections to any address, with or without TLS.
    Everywhere,
}

impl Reach {
    /// Returns whether connections to `address` are allowed.
    pub(crate) fn includes(self, address: IpAddr) -> bool {
        match self {
            Self::Public => is_public(address),
            Self::Private => is_server(address),
            Self::Everywhere => true,
        }
    }
}

/// The addresses of cloud metadata services that are not link-local. IPv4: Alibaba Cloud, Oracle Cloud, Azure. IPv6:
/// AWS, Google Cloud.
const METADATA_V4: [[u8; 4]; 3] = [[100, 100, 100, 200], [192, 0, 0, 192], [168, 63, 129, 16]];
const METADATA_V6_PREFIXES: [[u16; 2]; 2] = [[0xfd00, 0x0ec2], [0xfd20, 0x00ce]];

/// Returns whether `address` is a unicast address that is neither link-local nor a metadata service.
fn is_server(address: IpAddr) -> bool {
    let is_special = match address {
        IpAddr::V4(address) => {
            address.is_link_local() || address.is_broadcast() || METADATA_V4.contains(&address.octets())
        }
        IpAddr::V6(address) => {
            let is_metadata = METADATA_V6_PREFIXES.iter().any(|prefix| address.segments().starts_with(prefix));
            is_metadata || address.is_unicast_link_local() || embedded(address).is_some_and(|inner| !is_server(inner))
        }
    };
    !(is_special || address.is_unspecified() || address.is_multicast())
}

/// Returns whether `address` is on the public internet, as opposed to a private, local or reserved range.
fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => {
            let [first, second, third, _] = address.octets();
            let shared = first == 100 && (64..128).contains(&second);
            let special = matches!((first, second, third), (0 | 240.., _, _) | (192, 0, 0) | (198, 18 | 19, _));
            !(address.is_private()
                || address.is_loopback()
                || address.is_link_local()
                || address.is_multicast()
                || address.is_documentation()
                || METADATA_V4.contains(&address.octets())
                || shared
                || special)
        }
        IpAddr::V6(address) => match embedded(address) {
            Some(inner) => is_public(inner),
            // Only global unicast (2000::/3) is public, which excludes unique local and link-local addresses.
            None => address.segments()[0] & 0xe000 == 0x2000 && address.segments()[..2] != [0x2001, 0x0db8],
        },
    }
}

/// Returns the IPv4 address embedded in an IPv6 address (RFC 4291 §2.5.5.2; RFC 6052; RFC 3056).
fn embedded(address: Ipv6Addr) -> Option<IpAddr> {
    let segments = address.segments();
    let v4 = |high: u16, low: u16| {
        let ([a, b], [c, d]) = (high.to_be_bytes(), low.to_be_bytes());
        Some(IpAddr::from([a, b, c, d]))
    };
    match segments {
        [0, 0, 0, 0, 0, 0xffff, high, low] | [0x64, 0xff9b, 0, 0, 0, 0, high, low] => v4(high, low),
        [0x2002, high, low, ..] => v4(high, low),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operators_may_name_private_servers_but_no_metadata_service() {
        let includes = |text: &str| Reach::Private.includes(text.parse().unwrap());
        for address in "127.0.0.1 ::1 10.0.0.7 192.168.1.2 100.64.0.1 fd12::1 203.0.113.9 ::ffff:10.0.0.7".split(' ') {
            assert!(includes(address), "{address}");
        }
        let version_4 = "169.254.169.254 169.254.170.2 100.100.100.200 168.63.129.16 0.0.0.0 224.0.0.1";
        let version_6 = "fe80::1 fd00:ec2::254 fd20:ce::254 ::ffff:169.254.169.254 64:ff9b::a9fe:a9fe ::";
        for address in version_4.split(' ').chain(version_6.split(' ')) {
            assert!(!includes(address), "{address}");
        }
    }

    #[test]
    fn only_the_public_internet_is_asked() {
        for text in ["8.8.8.8", "1.1.1.1", "2606:4700::1111", "::ffff:8.8.8.8", "64:ff9b::808:808"] {
            assert!(is_public(text.parse().unwrap()), "{text}");
        }
        for text in [
            "127.0.0.1",
            "10.1.2.3",
            "172.16.0.1",
            "192.168.1.1",
            "169.254.169.254",
            "100.64.0.1",
            "0.0.0.0",
            "224.0.0.1",
            "255.255.255.255",
            "198.18.0.1",
            "198.19.0.1",
            "168.63.129.16",
            "::1",
            "::",
            "fe80::1",
            "fd00::1",
            "ff02::1",
            "::ffff:127.0.0.1",
            "::ffff:169.254.169.254",
            "64:ff9b::7f00:1",
            "2002:7f00:1::",
            "2001:db8::1",
        ] {
            assert!(!is_public(text.parse().unwrap()), "{text}");
        }
    }
}
