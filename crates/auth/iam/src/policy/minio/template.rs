//! [`Template`]: a string of a MinIO policy, with wildcards and policy variables.

use std::borrow::Cow;

use super::key::Key;
use crate::policy::AccessQuery;
use crate::policy::partial::Stem;

/// The encodings of the wildcards `*` and `?`. UTF-8 has neither byte, so the value of a variable is never a wildcard.
const ANY: u8 = 0xFF;
const ONE: u8 = 0xFE;

/// A string with wildcards and variables. Unlike in Amazon's dialect, `?` matches one byte, there are no escapes or
/// defaults, and a variable without a value remains in the string as written.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Template {
    /// The bytes before the first variable.
    head: Vec<u8>,
    /// Each variable, with the bytes that follow it.
    tail: Vec<(Key, Vec<u8>)>,
}

impl Template {
    /// Compiles a string with wildcards and variables.
    pub(super) fn glob(text: &str) -> Self {
        Self::parse(text, encode)
    }

    /// Compiles a string with variables and without wildcards.
    pub(super) fn literal(text: &str) -> Self {
        Self::parse(text, |text| text.into())
    }

    fn parse(text: &str, encode: fn(&str) -> Vec<u8>) -> Self {
        let mut pieces = text.split("${");
        let (mut head, mut tail) = (encode(pieces.next().unwrap_or_default()), Vec::new());
        for piece in pieces {
            match piece.split_once('}').and_then(|(name, rest)| Some((Key::of_variable(name)?, encode(rest)))) {
                Some(variable) => tail.push(variable),
                None => tail.last_mut().map_or(&mut head, |(_, rest)| rest).extend(encode(&format!("${{{piece}"))),
            }
        }
        Self { head, tail }
    }

    /// Substitutes the variables. Returns `None` if their values are together longer than `size_max`.
    fn expand(&self, query: &AccessQuery<'_>, mut size_max: usize) -> Option<Cow<'_, [u8]>> {
        let mut expanded = Cow::Borrowed(&self.head[..]);
        for (key, rest) in &self.tail {
            let value = key.values(query).into_iter().next().filter(|value| !value.is_empty());
            let value = value.unwrap_or_else(|| format!("${{{}}}", key.name()).into());
            size_max = size_max.checked_sub(value.len())?;
            expanded.to_mut().extend(value.as_bytes().iter().chain(rest));
        }
        Some(expanded)
    }

    pub(super) fn matches(&self, text: &str, query: &AccessQuery<'_>) -> bool {
        self.expand(query, text.len()).is_some_and(|pattern| matches(&pattern, text))
    }

    /// Returns whether the template has no wildcard and expands to `text`.
    pub(super) fn equals(&self, text: &str, query: &AccessQuery<'_>) -> bool {
        self.expand(query, text.len()).is_some_and(|pattern| *pattern == *text.as_bytes())
    }

    pub(super) fn equals_ignoring_case(&self, text: &str, query: &AccessQuery<'_>) -> bool {
        // The other case of a character takes at most four bytes.
        let expanded = self.expand(query, 4 * text.len());
        expanded.is_some_and(|own| String::from_utf8_lossy(&own).to_lowercase() == text.to_lowercase())
    }

    /// Returns whether the variables have the same values in all requests of a set.
    pub(super) fn is_known(&self, query: &AccessQuery<'_>) -> bool {
        self.tail.iter().flat_map(|(key, _)| key.sources()).all(|key| query.knows(key))
    }

    pub(super) fn ends_with_star(&self) -> bool {
        self.tail.last().map_or(&self.head, |(_, rest)| rest).last() == Some(&ANY)
    }

    /// Returns the text before the first wildcard.
    pub(super) fn stem(&self, query: &AccessQuery<'_>) -> Stem {
        let expanded = self.expand(query, Stem::SIZE_MAX).unwrap_or_else(|| Cow::Owned(vec![ANY]));
        let fixed = expanded.split(|byte| matches!(*byte, ANY | ONE)).next().unwrap_or_default();
        Stem { text: String::from_utf8_lossy(fixed).into_owned(), is_whole: fixed.len() == expanded.len() }
    }

    /// Returns whether a matching text may start with `start`. False positives are possible.
    pub(super) fn may_start_with(&self, start: &str) -> bool {
        let fixed = self.head.split(|byte| matches!(*byte, ANY | ONE)).next().unwrap_or_default();
        let continues = fixed.len() < self.head.len() || !self.tail.is_empty();
        fixed.starts_with(start.as_bytes()) || continues && start.as_bytes().starts_with(fixed)
    }
}

/// Encodes the wildcards of `text` for [`matches()`].
pub(crate) fn encode(text: &str) -> Vec<u8> {
    let encode = |byte| match byte {
        b'*' => ANY,
        b'?' => ONE,
        other => other,
    };
    text.bytes().map(encode).collect()
}

/// Returns whether `text` matches the encoded `pattern`. Backtracks only to the last `*`, so the time is bounded by
/// the product of the two lengths.
pub(crate) fn matches(mut pattern: &[u8], text: &str) -> bool {
    let mut text = text.as_bytes();
    let mut retry: Option<(&[u8], &[u8])> = None;
    loop {
        match (pattern, text) {
            ([], []) | ([ANY], _) => return true,
            ([ANY, rest @ ..], _) => (pattern, retry) = (rest, Some((rest, text))),
            ([expected, rest @ ..], [byte, after @ ..]) if expected == byte || *expected == ONE => {
                (pattern, text) = (rest, after);
            }
            _ => {
                let Some((rest, [_, after @ ..])) = retry else { return false };
                (pattern, text, retry) = (rest, after, Some((rest, after)));
            }
        }
    }
}
