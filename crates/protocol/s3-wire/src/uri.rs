//! Percent encoding, and the query of a request.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::{Error, ErrorCode, Result};

/// Every byte that SigV4's `UriEncode` escapes.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// The bytes that are escaped in a path, where slashes are preserved.
const ENCODED_PATH: &AsciiSet = &ENCODED.remove(b'/');

/// Encodes `text` as SigV4 does in names and values of the query.
pub fn encode(text: &str) -> impl std::fmt::Display + '_ {
    utf8_percent_encode(text, ENCODED)
}

/// Encodes `text` as SigV4 does in the path, and `encoding-type=url` in keys.
pub fn encode_path(text: &str) -> impl std::fmt::Display + '_ {
    utf8_percent_encode(text, ENCODED_PATH)
}

/// Decodes a path or another text in which `+` means itself.
///
/// # Errors
///
/// `InvalidURI` for a broken escape or for bytes that are not UTF-8.
pub fn decode(text: &str) -> Result<String> {
    if !text.contains('%') {
        return Ok(text.to_owned());
    }
    let mut decoded = Vec::with_capacity(text.len());
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        if byte != b'%' {
            decoded.push(byte);
            continue;
        }
        let digits = [bytes.next(), bytes.next()].map(|digit| digit.and_then(hexadecimal));
        let [Some(high), Some(low)] = digits else {
            return Err(ErrorCode::InvalidUri.into());
        };
        decoded.push(high << 4 | low);
    }
    String::from_utf8(decoded).map_err(|_| Error::new(ErrorCode::InvalidUri))
}

fn hexadecimal(digit: u8) -> Option<u8> {
    match digit {
        b'0'..=b'9' => Some(digit - b'0'),
        b'a'..=b'f' => Some(digit - b'a' + 10),
        b'A'..=b'F' => Some(digit - b'A' + 10),
        _ => None,
    }
}

/// Parses the size of a page, such as `max-keys`, and reduces it to `max`. An empty value stands for `max`.
///
/// # Errors
///
/// `InvalidArgument` unless the value is an integer from 0 to 2^31 - 1.
pub fn read_limit(name: &'static str, text: &str, max: u16) -> Result<u16> {
    let message = match text.parse::<i64>() {
        _ if text.is_empty() => return Ok(max),
        Ok(number) if number < 0 || i64::from(i32::MAX) < number => {
            format!("Argument {name} must be an integer between 0 and 2147483647")
        }
        Ok(number) => return Ok(u16::try_from(number).map_or(max, |number| number.min(max))),
        Err(_) => format!("Provided {name} not an integer or within integer range"),
    };
    Err(Error::invalid_argument(message, name, text))
}

/// Decodes a query parameter, or a key of a listing with `encoding-type=url`. A `+` stands for a space.
///
/// # Errors
///
/// Same as [`decode`].
pub fn decode_form(text: &str) -> Result<String> {
    if text.contains('+') { decode(&text.replace('+', " ")) } else { decode(text) }
}

/// The decoded query parameters of a request, in their original order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query {
    pairs: Vec<(String, String)>,
}

impl Query {
    /// Splits and decodes the query. A name without `=` has an empty value; empty segments are skipped.
    ///
    /// # Errors
    ///
    /// `InvalidURI` for a broken escape or for bytes that are not UTF-8.
    pub fn parse(raw: &str) -> Result<Self> {
        let decode_pair = |segment: &str| {
            let (name, value) = segment.split_once('=').unwrap_or((segment, ""));
            Ok((decode_form(name)?, decode_form(value)?))
        };
        let segments = raw.split('&').filter(|segment| !segment.is_empty());
        Ok(Self { pairs: segments.map(decode_pair).collect::<Result<_>>()? })
    }

    /// Returns the first value of the query parameter `name`.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.pairs.iter().find(|(found, _)| found == name).map(|(_, value)| value.as_str())
    }

    /// Returns whether the query parameter `name` occurs, with or without a value.
    pub fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    /// Returns the only value of the query parameter `name`, or `None` if it is missing or repeated.
    pub fn get_single(&self, name: &str) -> Option<&str> {
        let mut values = self.pairs.iter().filter(|(found, _)| found == name);
        let first = values.next()?;
        values.next().is_none().then_some(first.1.as_str())
    }

    /// Returns the first value of the query parameter `name` unless it is empty, which S3 treats as missing in most
    /// places.
    pub fn get_non_empty(&self, name: &str) -> Option<&str> {
        self.get(name).filter(|value| !value.is_empty())
    }

    /// Replaces the values of the query parameter `name`. `None` removes the parameter.
    pub fn set(&mut self, name: &str, value: Option<&str>) {
        self.pairs.retain(|(found, _)| found != name);
        self.pairs.extend(value.map(|value| (name.to_owned(), value.to_owned())));
    }

    /// Returns the names and values of all query parameters.
    pub fn pairs(&self) -> &[(String, String)] {
        &self.pairs
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn queries_are_split_before_they_are_decoded() {
        let query = Query::parse("prefix=a%26b%3Dc&delimiter=%2F&acl&empty=&&plus=a+b%2Bc&twice=1&twice=2").unwrap();
        assert_eq!(query.get("prefix"), Some("a&b=c"));
        assert_eq!(query.get("delimiter"), Some("/"));
        assert_eq!(query.get("acl"), Some(""));
        assert_eq!(query.get("empty"), Some(""));
        assert_eq!(query.get_non_empty("empty"), None);
        assert_eq!(query.get("plus"), Some("a b+c"));
        assert_eq!(query.get("twice"), Some("1"));
        assert_eq!(query.get_single("twice"), None);
        assert_eq!(query.get("missing"), None);
        assert_eq!(query.pairs().len(), 7);
    }

    #[test]
    fn broken_escapes_and_bytes_are_refused() {
        for text in ["%", "%4", "%zz", "a%", "%ff", "%c3%28", "%ed%a0%80"] {
            assert_eq!(decode(text).unwrap_err().code(), ErrorCode::InvalidUri, "{text:?}");
            assert!(Query::parse(text).is_err(), "{text:?}");
        }
    }

    proptest! {
        #[test]
        fn decoding_undoes_encoding(text in any::<String>()) {
            prop_assert_eq!(decode(&encode(&text).to_string()).unwrap(), text.clone());
            prop_assert_eq!(decode(&encode_path(&text).to_string()).unwrap(), text.clone());
            let query = Query::parse(&format!("name={}", encode(&text))).unwrap();
            prop_assert_eq!(query.get("name"), Some(text.as_str()));
        }
    }
}
