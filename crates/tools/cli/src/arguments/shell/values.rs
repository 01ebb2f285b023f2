//! Parsers for times, sizes and metadata in the syntax of `mc`.

use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue};
use s3_wire::timestamp::parse_rfc_3339;

use crate::bulk::age::Moment;

const SECONDS_BY_UNIT: [(&str, f64); 7] =
    [("ms", 0.001), ("s", 1.0), ("m", 60.0), ("h", 3600.0), ("d", 86_400.0), ("w", 604_800.0), ("y", 31_536_000.0)];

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

/// Splits `text` into a leading decimal number and the rest.
fn split_number(text: &str) -> Option<(f64, &str)> {
    let rest = text.trim_start_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
    Some((text[..text.len() - rest.len()].parse().ok()?, rest))
}

/// Parses a duration such as `7d10h` or `1.5h`.
pub(crate) fn read_duration(text: &str) -> Result<Duration, &'static str> {
    let wrong = "expected a duration with the units y, w, d, h, m or s, such as 7d10h";
    let (mut seconds, mut rest) = (0.0, if text == "0" { "0s" } else { text });
    loop {
        let (number, after) = split_number(rest).ok_or(wrong)?;
        let (name, unit) = SECONDS_BY_UNIT.iter().find(|(name, _)| after.starts_with(name)).ok_or(wrong)?;
        (seconds, rest) = (seconds + number * unit, &after[name.len()..]);
        if rest.is_empty() {
            return Duration::try_from_secs_f64(seconds).map_err(|_| wrong);
        }
    }
}

/// Parses a duration before now, or a date with an optional time. The default time zone is UTC.
pub(crate) fn read_moment(text: &str) -> Result<Moment, &'static str> {
    let date = || {
        let (day, time) = text.trim_end_matches(" UTC").split_once(['T', ' ']).unwrap_or((text, "00:00"));
        let day = day.replace('.', "-");
        ["", "Z", ":00Z"].iter().find_map(|end| parse_rfc_3339(&format!("{day}T{time}{end}")))
    };
    let moment = read_duration(text).ok().map(Moment::Ago).or_else(|| date().map(Moment::At));
    moment.ok_or("expected a duration such as 7d10h, or a time such as 2026-01-31 or 2026-01-31T12:00:00Z")
}

/// Parses a size or a rate such as `64MiB`, `1.5g` or `10MB/s`, in any case.
#[expect(clippy::cast_possible_truncation, reason = "the cast drops fractions of a byte, and saturates")]
pub(crate) fn read_bytes(text: &str) -> Result<u64, &'static str> {
    let wrong = "expected a size such as 500, 64MiB or 1.5GB";
    let text = text.trim_end_matches("/s").to_ascii_lowercase();
    let (number, unit) = split_number(&text).ok_or(wrong)?;
    let unit = unit.strip_suffix('b').unwrap_or(unit).trim();
    let (unit, base) = unit.strip_suffix('i').map_or((unit, 1000.0_f64), |unit| (unit, 1024.0));
    let (power, _) = (0..).zip(["", "k", "m", "g", "t", "p"]).find(|(_, name)| *name == unit).ok_or(wrong)?;
    Ok((number * base.powi(power)) as u64)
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
    Some((name.parse().ok()?, value.trim().parse().ok()?))
}

#[cfg(test)]
mod tests {
    use env::UnixMillis;

    use super::*;

    #[test]
    fn times_are_durations_or_dates() {
        assert_eq!(read_moment("1w1.5h"), Ok(Moment::Ago(Duration::from_secs(610_200))));
        for text in ["1970.01.02", "1970-01-02T00:00", "1970-01-02 00:00:00 UTC", "1970-01-02T01:00:00+01:00"] {
            assert_eq!(read_moment(text), Ok(Moment::At(UnixMillis(86_400_000))), "{text}");
        }
        for text in ["", "30", "d", "-1d", "1month", "1e9d", "1970.13.01", "99999999999999999999999y"] {
            assert!(read_moment(text).is_err(), "{text}");
        }
    }

    #[test]
    fn sizes_have_decimal_or_binary_units() {
        let sizes = ["7", "1.5k", "2 MiB/s", "1x", ""].map(|text| read_bytes(text).ok());
        assert_eq!(sizes, [Some(7), Some(1500), Some(2 << 20), None, None]);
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
