//! Parsers for times, sizes and metadata in the syntax of `mc`.

use env::units::{read_duration, read_size};
use http::{HeaderMap, HeaderName, HeaderValue};
use s3_wire::timestamp::TypedTime;

use crate::bulk::age::Moment;

/// The names in `--metadata` that are headers of their own, and not user metadata. A final hyphen marks a prefix.
const OWN_HEADERS: [&str; 13] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-type",
    "expires",
    "x-amz-acl",
    "x-amz-grant-",
    "x-amz-meta-",
    "x-amz-object-lock-",
    "x-amz-server-side-encryption",
    "x-amz-storage-class",
    "x-amz-website-redirect-location",
];

/// Parses a duration before now, or a date with an optional time. The default time zone is UTC.
pub(crate) fn read_moment(text: &str) -> Result<Moment, &'static str> {
    let date = || TypedTime::parse(text).map(TypedTime::start);
    let moment = read_duration(text).ok().map(Moment::Ago).or_else(|| date().map(Moment::At));
    moment.ok_or("expected a duration such as 7d10h, or a time such as 2026-01-31 or 2026-01-31T12:00:00Z")
}

/// Parses a size or a rate of `mc`, which may also have a fraction of a byte. That fraction is dropped.
pub(crate) fn read_bytes(text: &str) -> Result<u64, &'static str> {
    let text = text.trim_end_matches("/s");
    let is_digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    let parts = text.trim_end_matches(['b', 'B']).split_once('.');
    read_size(parts.filter(|(_, fraction)| is_digits(fraction)).map_or(text, |(whole, _)| whole))
}

/// Parses `NAME=VALUE;NAME=VALUE` into request headers. Quotes protect semicolons.
pub(crate) fn read_metadata(text: &str) -> Result<HeaderMap, &'static str> {
    let wrong = "expected NAME=VALUE pairs that are separated by semicolons and valid in HTTP headers";
    let (mut pairs, mut pair, mut quote) = (Vec::new(), String::new(), None);
    for letter in text.chars() {
        match (letter, quote) {
            ('"' | '\'', None) => quote = Some(letter),
            (';', None) => pairs.push(std::mem::take(&mut pair)),
            _ if quote == Some(letter) => quote = None,
            _ => pair.push(letter),
        }
    }
    let mut headers = HeaderMap::new();
    for pair in pairs.iter().chain([&pair]).filter(|pair| !pair.is_empty()) {
        let (name, value) = header(pair).ok_or(wrong)?;
        headers.insert(name, value);
    }
    if quote.is_some() { Err(wrong) } else { Ok(headers) }
}

fn header(pair: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = pair.split_once('=').filter(|(name, _)| !name.trim().is_empty())?;
    let name = name.trim().to_ascii_lowercase();
    let is_own = OWN_HEADERS.iter().any(|own| name == *own || own.ends_with('-') && name.starts_with(own));
    let name = if is_own { name } else { format!("x-amz-meta-{name}") };
    Some((name.parse().ok()?, value.trim().as_bytes().try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use env::UnixMillis;

    use super::*;

    #[test]
    fn times_are_durations_or_dates() {
        assert_eq!(read_moment("1w1.5h"), Ok(Moment::Ago(Duration::from_secs(610_200))));
        assert_eq!(read_moment("1970.01.02"), Ok(Moment::At(UnixMillis(86_400_000))));
        for text in ["", "30", "d", "-1d", "1month", "1e9d", "1970.13.01", "99999999999999999999999y"] {
            assert!(read_moment(text).is_err(), "{text}");
        }
    }

    #[test]
    fn sizes_of_mc_may_be_rates_or_have_a_fraction_of_a_byte() {
        let sizes = ["1310720.5", "7.0B", "1.5k", "2 MiB/s", "1.2.3", ""].map(|text| read_bytes(text).ok());
        assert_eq!(sizes, [Some(1_310_720), Some(7), Some(1500), Some(2 << 20), None, None]);
    }

    #[test]
    fn no_short_text_causes_a_panic_or_a_foreign_header() {
        let letters = ["", "1", ".", "d", "T", "ü", "=", ";", "'", "\n", " ", "host"];
        for number in 0..letters.len().pow(5) {
            let text: String = (0..5).map(|at| letters[number / letters.len().pow(at) % letters.len()]).collect();
            assert!(read_moment(&text).is_err() || read_bytes(&text).is_err(), "{text}");
            let headers = read_metadata(&text).unwrap_or_default();
            assert!(headers.keys().all(|name| name.as_str().starts_with("x-amz-meta-")), "{text}");
        }
    }
}
