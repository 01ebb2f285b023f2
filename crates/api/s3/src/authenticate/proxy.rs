//! Tolerance for proxies that rewrite `Accept-Encoding` after the client has signed it.

use http::HeaderValue;
use http::header::ACCEPT_ENCODING;
use http::request::Parts;

/// The values that proxies substitute for `Accept-Encoding`. Cloudflare does so regardless of its configuration.
const REPLACEMENTS: [&str; 3] = ["gzip", "gzip, br", "br, gzip"];

/// The values that clients sign: the AWS SDK for Go v2 signs `identity`, and rclone signs `gzip`.
const ORIGINALS: [&str; 2] = ["identity", "gzip"];

/// Returns the request heads that the client may have signed, if a proxy may have rewritten `Accept-Encoding`. This
/// server never compresses responses, so the header does not need the signature's protection.
pub(super) fn as_sent(head: &Parts, signed_headers: &[String]) -> impl Iterator<Item = Parts> {
    let is_signed = signed_headers.iter().any(|name| name == ACCEPT_ENCODING.as_str());
    let is_replaced = match head.headers.get(ACCEPT_ENCODING) {
        Some(value) => REPLACEMENTS.iter().any(|replacement| replacement.as_bytes() == value.as_bytes()),
        None => true,
    };
    ORIGINALS.into_iter().filter(move |_| is_signed && is_replaced).map(move |original| {
        let mut sent = head.clone();
        sent.headers.insert(ACCEPT_ENCODING, HeaderValue::from_static(original));
        sent
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_proxies_send_may_have_been_something_else() {
        let count = |value: Option<&str>, signed: &str| {
            let request = http::Request::builder().uri("/");
            let request = value.into_iter().fold(request, |request, value| request.header(ACCEPT_ENCODING, value));
            as_sent(&request.body(()).unwrap().into_parts().0, &[signed.to_owned()]).count()
        };
        assert_eq!(count(Some("gzip, br"), "accept-encoding"), 2);
        assert_eq!(count(None, "accept-encoding"), 2);
        assert_eq!(count(Some("zstd"), "accept-encoding"), 0);
        assert_eq!(count(Some("gzip, br"), "host"), 0);
    }
}
