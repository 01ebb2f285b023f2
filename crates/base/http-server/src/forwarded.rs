//! [`Forwarded`]: the client information that proxies report in `X-Forwarded-For`, `-Proto` and `-Host`, or in
//! `Forwarded` (RFC 7239).

use std::net::IpAddr;

use http::HeaderMap;

/// The proxy headers of a request are malformed or contradict each other. The message is meant for the client.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct ProxyError(pub(crate) String);

pub(crate) type Result<T> = std::result::Result<T, ProxyError>;

/// The client of a proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Client {
    /// A client whose IP address the proxy reports.
    At(IpAddr),
    /// A client whose address the proxy does not know or does not disclose.
    Hidden,
}

/// The request properties that proxies report. Each may be missing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Forwarded {
    pub(crate) client: Option<Client>,
    /// Whether the client used TLS.
    pub(crate) is_secure: Option<bool>,
    /// The original `Host` header.
    pub(crate) host: Option<String>,
}

impl Forwarded {
    /// Parses the proxy headers. In a chain of proxies, the entry of the outermost one that `is_trusted` is used,
    /// because earlier entries may be forged.
    ///
    /// # Errors
    ///
    /// Fails if the headers contradict each other, because one of them may come from the client. Also fails
    /// for a malformed `Forwarded` header.
    pub(crate) fn read(headers: &HeaderMap, is_trusted: impl Fn(IpAddr) -> bool) -> Result<Self> {
        let standard = outermost(hops(headers)?, &is_trusted);
        let clients = values(headers, "x-forwarded-for").into_iter().map(node);
        let clients = clients.map(|client| Self { client: Some(client), ..Self::default() }).collect();
        let usual = outermost(clients, &is_trusted);
        let secure = values(headers, "x-forwarded-proto").into_iter().map(is_https);
        let hosts = values(headers, "x-forwarded-host").into_iter().map(str::to_owned);
        Ok(Self {
            client: agree(standard.client.into_iter().chain(usual.client), same, "X-Forwarded-For")?,
            is_secure: agree(standard.is_secure.into_iter().chain(secure), same, "X-Forwarded-Proto")?,
            host: agree(standard.host.into_iter().chain(hosts), same_host, "X-Forwarded-Host")?,
        })
    }
}

/// Returns the entry of the outermost trusted proxy. Each proxy appends its own client to `hops`.
fn outermost(hops: Vec<Forwarded>, is_trusted: &impl Fn(IpAddr) -> bool) -> Forwarded {
    let mut said = Forwarded::default();
    for hop in hops.into_iter().rev() {
        // If a proxy's entry names no client, the client counts as hidden. If it names no host, the proxy passed the
        // host on unchanged.
        let hidden = said.client.map(|_| Client::Hidden);
        said = Forwarded { client: hop.client.or(hidden), is_secure: hop.is_secure, host: hop.host.or(said.host) };
        if !matches!(said.client, Some(Client::At(address)) if is_trusted(address)) {
            break;
        }
    }
    said
}

/// Reduces the values that several proxy headers report (`said`) to one, or fails if they disagree. `join` merges two
/// values if they agree.
fn agree<T>(
    said: impl Iterator<Item = T>,
    join: impl Fn(T, T) -> Option<T>,
    header: &'static str,
) -> Result<Option<T>> {
    let mut agreed = None;
    for one in said {
        let joined = match agreed {
            None => Some(one),
            Some(other) => join(other, one),
        };
        agreed = Some(joined.ok_or_else(|| {
            let message =
                format!("The {header} and Forwarded headers contain conflicting values: the proxy must overwrite them");
            ProxyError(message)
        })?);
    }
    Ok(agreed)
}

fn same<T: PartialEq>(one: T, other: T) -> Option<T> {
    (one == other).then_some(one)
}

/// Returns the more specific of two names if they denote the same host. Some proxies omit the port.
pub(crate) fn same_host(one: String, other: String) -> Option<String> {
    let (length, is_longer) = (one.len().min(other.len()), one.len() < other.len());
    let (longer, shorter) = if is_longer { (other, one) } else { (one, other) };
    let (name, port) = longer.split_at_checked(length)?;
    let is_same = name.eq_ignore_ascii_case(&shorter) && (port.is_empty() || is_port(port));
    is_same.then_some(longer)
}

fn is_port(text: &str) -> bool {
    text.strip_prefix(':').is_some_and(|port| port.bytes().all(|byte| byte.is_ascii_digit()))
}

fn is_https(scheme: &str) -> bool {
    scheme.eq_ignore_ascii_case("https")
}

/// Returns the values of a list header, which may span several lines.
fn values<'a>(headers: &'a HeaderMap, name: &str) -> Vec<&'a str> {
    let lines = headers.get_all(name).iter().map(|line| line.to_str().unwrap_or("?"));
    lines.flat_map(|line| line.split(',')).map(str::trim).filter(|value| !value.is_empty()).collect()
}

/// Parses a node identifier: an address with an optional port, or an obfuscated name (RFC 7239 §6).
fn node(text: &str) -> Client {
    let plain = || text.parse().ok();
    let bracketed = || text.strip_prefix('[')?.split_once(']')?.0.parse().ok();
    let with_port = || text.split_once(':')?.0.parse().ok();
    let address: Option<IpAddr> = plain().or_else(bracketed).or_else(with_port);
    address.map_or(Client::Hidden, |address| Client::At(address.to_canonical()))
}

/// Parses the `Forwarded` headers into one entry per proxy.
fn hops(headers: &HeaderMap) -> Result<Vec<Forwarded>> {
    let lines = headers.get_all(http::header::FORWARDED).iter().map(|line| parse(line.to_str().ok()?));
    let hops: Option<Vec<Vec<Forwarded>>> = lines.collect();
    let unreadable = || ProxyError("The Forwarded header does not conform to RFC 7239".to_owned());
    Ok(hops.ok_or_else(unreadable)?.concat())
}

/// Parses one `Forwarded` line (RFC 7239 §4), or returns `None` if it is malformed. Spaces around parameters and
/// unquoted ports are tolerated.
fn parse(line: &str) -> Option<Vec<Forwarded>> {
    let elements = split(line, ',')?.into_iter().filter(|element| !element.is_empty());
    elements.map(parse_element).collect()
}

fn parse_element(element: &str) -> Option<Forwarded> {
    let mut said = Forwarded::default();
    for pair in split(element, ';')?.into_iter().filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=')?;
        let value = unquote(value)?;
        let is_repeated = match name.to_ascii_lowercase().as_str() {
            "for" => said.client.replace(node(&value)).is_some(),
            "proto" => said.is_secure.replace(is_https(&value)).is_some(),
            "host" => said.host.replace(value).is_some(),
            _ => false,
        };
        if is_repeated {
            return None;
        }
    }
    Some(said)
}

/// Splits `text` at separators outside of quotes, and trims the parts.
fn split(text: &str, separator: char) -> Option<Vec<&str>> {
    let (mut parts, mut begin) = (Vec::new(), 0);
    let (mut is_quoted, mut is_escaped) = (false, false);
    for (index, character) in text.char_indices() {
        match character {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = is_quoted,
            '"' => is_quoted = !is_quoted,
            _ if character == separator && !is_quoted => {
                parts.push(text[begin..index].trim());
                begin = index + 1;
            }
            _ => {}
        }
    }
    parts.push(text[begin..].trim());
    (!is_quoted).then_some(parts)
}

/// Unquotes a value if it is a quoted string (RFC 9110 §5.6.4).
fn unquote(value: &str) -> Option<String> {
    let Some(quoted) = value.strip_prefix('"') else { return (!value.contains('"')).then(|| value.to_owned()) };
    let (mut text, mut characters) = (String::new(), quoted.chars());
    loop {
        match characters.next()? {
            '"' => return characters.as_str().is_empty().then_some(text),
            '\\' => text.push(characters.next()?),
            character => text.push(character),
        }
    }
}

#[cfg(test)]
mod tests {
    use http::{HeaderName, HeaderValue};
    use proptest::prelude::*;

    use super::*;

    const PROXIES: [&str; 2] = ["10.2.2.2", "2001:db8::2"];

    fn read(headers: &[(&str, &str)]) -> Result<Forwarded> {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(HeaderName::try_from(*name).unwrap(), HeaderValue::from_str(value).unwrap());
        }
        Forwarded::read(&map, |address| PROXIES.contains(&address.to_string().as_str()))
    }

    fn said(client: &str, is_secure: bool, host: &str) -> Forwarded {
        let client = client.parse().map_or(Client::Hidden, Client::At);
        Forwarded { client: Some(client), is_secure: Some(is_secure), host: Some(host.to_owned()) }
    }

    #[test]
    fn the_outermost_trusted_proxy_says_who_asks_for_what() {
        let cases = [
            ("for=203.0.113.9;proto=https;host=a", said("203.0.113.9", true, "a")),
            ("For=\"[2001:DB8::9]:4711\"; PROTO=HTTPS; Host=\"a:9000\"", said("2001:db8::9", true, "a:9000")),
            ("for=203.0.113.9:4711;proto=http;host=a:1", said("203.0.113.9", false, "a:1")),
            (
                "for=\"203.0.113.9:_port\";proto=http;host=a;by=_me;secret=\"a,b;c\\\"\"",
                said("203.0.113.9", false, "a"),
            ),
            ("for=unknown;proto=https;host=a", said("", true, "a")),
            ("for=_SEVKISEK;proto=https;host=a", said("", true, "a")),
            (
                "for=1.1.1.1;host=evil, for=203.0.113.9;proto=https;host=a, for=10.2.2.2;proto=http",
                said("203.0.113.9", true, "a"),
            ),
            ("for=203.0.113.9;proto=https, ,for=\"[2001:db8::2]\";proto=http;host=a", said("203.0.113.9", true, "a")),
            ("for=1.1.1.1, proto=https;host=a, for=10.2.2.2", said("", true, "a")),
        ];
        for (line, expected) in cases {
            assert_eq!(read(&[("forwarded", line)]).unwrap(), expected, "{line}");
        }
        let lines = [("forwarded", "for=1.1.1.1"), ("forwarded", "for=203.0.113.9;proto=https;host=a")];
        assert_eq!(read(&lines).unwrap(), said("203.0.113.9", true, "a"));
    }

    #[test]
    fn what_contradicts_itself_or_cannot_be_read_is_refused() {
        let refused: [&[(&str, &str)]; 9] = [
            &[("forwarded", "for=203.0.113.9"), ("x-forwarded-for", "203.0.113.8")],
            &[("forwarded", "for=203.0.113.9"), ("x-forwarded-for", "unknown")],
            &[("forwarded", "proto=https"), ("x-forwarded-proto", "http")],
            &[("forwarded", "host=a"), ("x-forwarded-host", "b")],
            &[("x-forwarded-proto", "https"), ("x-forwarded-proto", "http")],
            &[("x-forwarded-host", "a, b")],
            &[("forwarded", "for=203.0.113.9;for=203.0.113.9")],
            &[("forwarded", "203.0.113.9")],
            &[("forwarded", "for=\"203.0.113.9, for=1.1.1.1")],
        ];
        for headers in refused {
            assert!(read(headers).is_err(), "{headers:?}");
        }
        let both = [
            ("forwarded", "for=\"[2001:db8::9]:1\";proto=https;host=\"A:9000\""),
            ("x-forwarded-for", "1.1.1.1, 2001:db8:0::9, 10.2.2.2"),
            ("x-forwarded-proto", "https, HTTPS"),
            ("x-forwarded-host", "a"),
        ];
        assert_eq!(read(&both).unwrap(), said("2001:db8::9", true, "A:9000"));
        assert_eq!(read(&[]).unwrap(), Forwarded::default());
    }

    /// Quotes a value as a proxy might.
    fn quoted(value: &str, is_escaped: bool) -> String {
        let escaped = value.chars().map(|character| format!("{}{character}", if is_escaped { "\\" } else { "" }));
        format!("\"{}\"", escaped.collect::<String>())
    }

    proptest! {
        #[test]
        fn any_line_ends_in_a_result(line in "[a-zA-Z=;,:\"\\\\\\[\\]0-9. ]{0,60}") {
            let _ = read(&[("forwarded", &line), ("x-forwarded-for", &line), ("x-forwarded-host", &line)]);
        }

        #[test]
        fn what_proxies_write_is_read(
            hops in proptest::collection::vec((any::<IpAddr>(), any::<u16>(), any::<bool>(), "[a-z]{1,9}(:[0-9]{1,4})?"), 1..5),
            is_escaped in any::<bool>(),
            joint in prop_oneof![Just(";"), Just("; "), Just(";;")],
        ) {
            let written = hops.iter().map(|(address, port, is_secure, host)| {
                let node = std::net::SocketAddr::new(*address, *port).to_string();
                let proto = if *is_secure { "https" } else { "hTTp" };
                let pairs = [format!("fOr={}", quoted(&node, is_escaped)), format!("proto={proto}"), format!("HOST={}", quoted(host, false))];
                pairs.join(joint)
            });
            let expected: Vec<Forwarded> = hops.iter().map(|(address, _, is_secure, host)| {
                Forwarded { client: Some(Client::At(address.to_canonical())), is_secure: Some(*is_secure), host: Some(host.clone()) }
            }).collect();
            prop_assert_eq!(parse(&written.collect::<Vec<_>>().join(" ,")), Some(expected));
        }
    }
}
