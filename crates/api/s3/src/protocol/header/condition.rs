//! Conditional requests: `If-*` and `x-amz-copy-source-if-*`.

use http::HeaderMap;
use s3_wire::timestamp;
use store::{Etag, EtagCondition, Object, Precondition, ReadConditions};

use crate::error::{Error, Result};
use crate::protocol::header::single;

/// Parses the conditions of a GET or HEAD, or those on the destination of a rename.
pub(crate) fn read_conditions(headers: &HeaderMap) -> Result<ReadConditions> {
    from_headers(headers, ["if-match", "if-none-match", "if-modified-since", "if-unmodified-since"])
}

/// Parses the conditions on the source of a copy.
pub(crate) fn copy_source_conditions(headers: &HeaderMap) -> Result<ReadConditions> {
    let names = [
        "x-amz-copy-source-if-match",
        "x-amz-copy-source-if-none-match",
        "x-amz-copy-source-if-modified-since",
        "x-amz-copy-source-if-unmodified-since",
    ];
    from_headers(headers, names)
}

/// Parses the conditions on the source of a rename.
pub(crate) fn rename_source_conditions(headers: &HeaderMap) -> Result<ReadConditions> {
    let names = [
        "x-amz-rename-source-if-match",
        "x-amz-rename-source-if-none-match",
        "x-amz-rename-source-if-modified-since",
        "x-amz-rename-source-if-unmodified-since",
    ];
    from_headers(headers, names)
}

/// The `If-Range` condition, which must hold for `Range` to apply (RFC 9110 §13.1.5).
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum IfRange {
    /// `If-Range` requires exactly this ETag. `None` stands for a weak ETag, a list or `*`, none of which proves that
    /// the bytes are the same.
    Etag(Option<Etag>),
    /// `If-Range` requires that the object was last modified in exactly this second.
    ModifiedAt(u64),
}

impl IfRange {
    /// Parses the `If-Range` header.
    ///
    /// # Errors
    ///
    /// `InvalidArgument` when it is repeated.
    pub(crate) fn requested(headers: &HeaderMap) -> Result<Option<Self>> {
        let Some(text) = single(headers, "if-range")? else { return Ok(None) };
        if let Some(time) = timestamp::parse_http_date(text) {
            return Ok(Some(Self::ModifiedAt(time.0 / 1000)));
        }
        let is_strong = !text.starts_with("W/") && text != "*";
        Ok(Some(Self::Etag(Etag::parse(unquote_etag(text)).filter(|_| is_strong))))
    }

    /// Returns whether `object` satisfies the `If-Range` condition.
    pub(crate) fn holds(&self, object: &Object) -> bool {
        match self {
            Self::Etag(etag) => etag.as_ref() == Some(&object.etag),
            Self::ModifiedAt(second) => *second == object.modified.0 / 1000,
        }
    }
}

fn from_headers(headers: &HeaderMap, names: [&'static str; 4]) -> Result<ReadConditions> {
    let [if_match, if_none_match, if_modified_since, if_unmodified_since] = names;
    let etags = |name| Ok::<_, Error>(single(headers, name)?.map(parse_etags));
    // RFC 9110 §13.1.3: an invalid date is ignored.
    let date = |name| Ok::<_, Error>(single(headers, name)?.and_then(timestamp::parse_http_date));
    Ok(ReadConditions {
        if_match: etags(if_match)?,
        if_none_match: etags(if_none_match)?,
        if_modified_since: date(if_modified_since)?,
        if_unmodified_since: date(if_unmodified_since)?,
    })
}

/// Parses the conditions of a write.
///
/// # Errors
///
/// `InvalidArgument` if a header is repeated.
pub(crate) fn precondition(headers: &HeaderMap) -> Result<Precondition> {
    let if_match = single(headers, "if-match")?.map(parse_etags);
    let if_none_match = single(headers, "if-none-match")?.map(parse_etags);
    Ok(Precondition { if_match, if_none_match, ..Precondition::default() })
}

/// Parses a list of ETags. Quotes are optional, because some clients omit them. An invalid ETag matches nothing.
pub(crate) fn parse_etags(text: &str) -> EtagCondition {
    if text.trim() == "*" {
        return EtagCondition::Any;
    }
    EtagCondition::OneOf(text.split(',').filter_map(|etag| Etag::parse(unquote_etag(etag))).collect())
}

/// Strips whitespace, `W/` and quotes from an ETag.
pub(crate) fn unquote_etag(text: &str) -> &str {
    let text = text.trim();
    let text = text.strip_prefix("W/").unwrap_or(text);
    text.strip_prefix('"').and_then(|text| text.strip_suffix('"')).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use env::UnixMillis;
    use http::HeaderValue;

    fn one_of(etags: &[&str]) -> EtagCondition {
        EtagCondition::OneOf(etags.iter().filter_map(|etag| Etag::parse(etag)).collect())
    }

    #[test]
    fn etags_are_read_with_and_without_quotes() {
        for (text, expected) in [
            ("*", EtagCondition::Any),
            ("\"a\"", one_of(&["a"])),
            ("a", one_of(&["a"])),
            ("\"a\", W/\"b\" ,c", one_of(&["a", "b", "c"])),
            ("", one_of(&[])),
        ] {
            assert_eq!(parse_etags(text), expected, "{text:?}");
        }
    }

    #[test]
    fn read_conditions_ignore_dates_that_are_none() {
        let mut headers = HeaderMap::new();
        headers.insert("if-none-match", HeaderValue::from_static("\"a\""));
        headers.insert("if-modified-since", HeaderValue::from_static("Sun, 06 Nov 1994 08:49:37 GMT"));
        headers.insert("if-unmodified-since", HeaderValue::from_static("once upon a time"));
        let conditions = read_conditions(&headers).unwrap();
        assert_eq!(conditions.if_match, None);
        assert_eq!(conditions.if_none_match, Some(one_of(&["a"])));
        assert_eq!(conditions.if_modified_since, Some(UnixMillis(784_111_777_000)));
        assert_eq!(conditions.if_unmodified_since, None);
    }

    #[test]
    fn writes_take_conditions_on_tags() {
        let mut headers = HeaderMap::new();
        assert_eq!(precondition(&headers).unwrap(), Precondition::default());
        headers.insert("if-none-match", HeaderValue::from_static("*"));
        assert_eq!(precondition(&headers).unwrap(), Precondition::absent());
        headers.insert("if-match", HeaderValue::from_static("\"a\""));
        assert_eq!(precondition(&headers).unwrap().if_match, Some(one_of(&["a"])));
        headers.append("if-match", HeaderValue::from_static("\"b\""));
        assert!(precondition(&headers).is_err());
    }

    #[test]
    fn a_range_counts_only_under_a_strong_tag_or_an_exact_date() {
        let read = |text: &'static str| {
            let headers = HeaderMap::from_iter([(http::header::IF_RANGE, HeaderValue::from_static(text))]);
            IfRange::requested(&headers).unwrap().unwrap()
        };
        let etag = Etag::parse("a").unwrap();
        assert_eq!(read("\"a\""), IfRange::Etag(Some(etag.clone())));
        assert_ne!(read("\"a\", \"b\""), IfRange::Etag(Some(etag)));
        assert_eq!(read("W/\"a\""), IfRange::Etag(None));
        assert_eq!(read("*"), IfRange::Etag(None));
        assert_eq!(read("Sun, 06 Nov 1994 08:49:37 GMT"), IfRange::ModifiedAt(784_111_777));
    }
}
