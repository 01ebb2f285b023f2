//! Compiled glob patterns with wildcards and policy variables.

use std::borrow::Cow;

use super::AccessQuery;
use super::partial::Stem;
use crate::condition::{ConditionKey, Context};

/// A compiled glob pattern.
///
/// The pattern is split into segments at each `*`. The first segment is anchored at the start of the text and the last
/// at its end. Each other segment is matched greedily at its leftmost position. A segment has a fixed length, so the
/// leftmost match is never worse than a later one and no backtracking is needed. A segment without `?` and variables is
/// found in linear time. Other segments take time proportional to their length times that of the text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pattern {
    /// The parts of the pattern between its `*` wildcards. Never empty: a pattern without `*` has exactly one segment.
    segments: Vec<Segment>,
}

/// The tokens of a pattern between two `*` wildcards.
type Segment = Vec<Token>;

#[derive(Clone, Debug, PartialEq, Eq)]
enum Token {
    /// Literal text.
    Text(Box<str>),
    /// The `?` wildcard, which matches any one character.
    One,
    /// A policy variable, whose value is matched literally. Without a value or a default, it matches nothing.
    Variable(Variable),
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Variable {
    key: ConditionKey,
    default: Option<Box<str>>,
}

/// Selects the special syntax (wildcards, policy variables) that is recognized in a pattern.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Syntax {
    wildcards: bool,
    variables: bool,
}

impl Pattern {
    /// Compiles a pattern with the wildcards `*` and `?`, and without policy variables.
    pub(crate) fn glob(text: &str) -> Self {
        Self::parse(text, Syntax { wildcards: true, variables: false })
    }

    /// Compiles a pattern with wildcards and policy variables.
    pub(crate) fn glob_with_variables(text: &str) -> Self {
        Self::parse(text, Syntax { wildcards: true, variables: true })
    }

    /// Compiles a pattern that matches exactly `text`.
    pub(crate) fn literal(text: &str) -> Self {
        Self::parse(text, Syntax { wildcards: false, variables: false })
    }

    /// Compiles a pattern with policy variables and without wildcards.
    pub(crate) fn literal_with_variables(text: &str) -> Self {
        Self::parse(text, Syntax { wildcards: false, variables: true })
    }

    fn parse(text: &str, syntax: Syntax) -> Self {
        let mut pattern = Self { segments: vec![Segment::new()] };
        let mut rest = text;
        while let Some(character) = rest.chars().next() {
            if syntax.variables
                && let Some((variable, after)) = rest.strip_prefix("${").and_then(|inside| inside.split_once('}'))
            {
                pattern.push_variable(variable);
                rest = after;
                continue;
            }
            match character {
                '*' if syntax.wildcards => pattern.push_star(),
                '?' if syntax.wildcards => pattern.push(Token::One),
                _ => pattern.push_text(&rest[..character.len_utf8()]),
            }
            rest = &rest[character.len_utf8()..];
        }
        pattern
    }

    /// Appends the contents of `${...}`: an escape for `*`, `?` or `$`, or a condition key with an optional default.
    fn push_variable(&mut self, inside: &str) {
        if matches!(inside, "*" | "?" | "$") {
            return self.push_text(inside);
        }
        let (key, default) = match inside.split_once(',') {
            Some((key, default)) => (key, quoted(default)),
            None => (inside, None),
        };
        self.push(Token::Variable(Variable { key: ConditionKey::parse(key.trim()), default }));
    }

    fn push(&mut self, token: Token) {
        self.segments.last_mut().expect("a pattern always has a segment").push(token);
    }

    fn push_text(&mut self, text: &str) {
        let segment = self.segments.last_mut().expect("a pattern always has a segment");
        match segment.last_mut() {
            Some(Token::Text(before)) => *before = format!("{before}{text}").into(),
            _ => segment.push(Token::Text(text.into())),
        }
    }

    /// Appends a `*` wildcard to the pattern. Consecutive stars are merged.
    fn push_star(&mut self) {
        if !self.ends_with_star() {
            self.segments.push(Segment::new());
        }
    }

    /// Returns whether the pattern is `*`, which matches every text.
    pub(crate) fn is_star(&self) -> bool {
        self.segments.len() == 2 && self.segments.iter().all(Vec::is_empty)
    }

    /// Returns whether the pattern has neither wildcards nor variables.
    pub(crate) fn is_fixed(&self) -> bool {
        let is_text = |token: &Token| matches!(token, Token::Text(_));
        self.segments.len() == 1 && self.segments[0].iter().all(is_text)
    }

    /// Returns the pattern's literal text before its first wildcard or variable.
    pub(crate) fn literal_head(&self) -> &str {
        match self.segments[0].first() {
            Some(Token::Text(text)) => text,
            _ => "",
        }
    }

    /// Returns the text before the first wildcard, or before the first variable whose value is unknown.
    pub(super) fn stem(&self, query: &AccessQuery<'_>) -> Stem {
        let mut text = String::new();
        for token in &self.segments[0] {
            let piece = match token {
                Token::Text(literal) => Some(Cow::Borrowed(&**literal)),
                Token::Variable(variable) if query.knows(&variable.key) => variable.value(query.context),
                Token::Variable(_) | Token::One => None,
            };
            match piece.filter(|piece| text.len() + piece.len() <= Stem::SIZE_MAX) {
                Some(piece) => text.push_str(&piece),
                None => return Stem { text, is_whole: false },
            }
        }
        Stem { text, is_whole: self.segments.len() == 1 }
    }

    pub(super) fn ends_with_star(&self) -> bool {
        1 < self.segments.len() && self.segments.last().is_some_and(Vec::is_empty)
    }

    /// Removes `prefix` from the pattern. Returns `None` unless the pattern starts with it literally.
    pub(crate) fn without_prefix(&self, prefix: &str) -> Option<Self> {
        let rest: Box<str> = self.literal_head().strip_prefix(prefix)?.into();
        let mut without = self.clone();
        if rest.is_empty() {
            without.segments[0].remove(0);
        } else {
            without.segments[0][0] = Token::Text(rest);
        }
        Some(without)
    }

    /// Returns the condition keys of the pattern's variables.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &ConditionKey> {
        self.segments.iter().flatten().filter_map(|token| match token {
            Token::Variable(variable) => Some(&variable.key),
            Token::Text(_) | Token::One => None,
        })
    }

    /// Returns whether `text` matches the pattern, with the values of policy variables taken from `context`.
    pub(crate) fn matches(&self, text: &str, context: &dyn Context) -> bool {
        let (first, others) = self.segments.split_first().expect("a pattern always has a segment");
        let Some(text) = strip_start(text, first, context) else { return false };
        let Some((last, between)) = others.split_last() else { return text.is_empty() };
        let Some(mut text) = strip_end(text, last, context) else { return false };
        between.iter().all(|segment| match strip_through(text, segment, context) {
            Some(rest) => {
                text = rest;
                true
            }
            None => false,
        })
    }

    /// Returns whether `text` equals this pattern, ignoring case. The pattern must have no wildcards.
    pub(crate) fn equals_ignoring_case(&self, text: &str, context: &dyn Context) -> bool {
        let mut expected = String::new();
        for token in self.segments.iter().flatten() {
            match token {
                Token::Text(literal) => expected.push_str(literal),
                Token::One => expected.push('?'),
                Token::Variable(variable) => match variable.value(context) {
                    Some(value) => expected.push_str(&value),
                    None => return false,
                },
            }
        }
        let lower = |text: &str| text.chars().flat_map(char::to_lowercase).collect::<String>();
        expected.eq_ignore_ascii_case(text) || lower(&expected) == lower(text)
    }
}

/// Parses the default value of a policy variable, which is enclosed in single quotes.
fn quoted(text: &str) -> Option<Box<str>> {
    text.trim().strip_prefix('\'')?.strip_suffix('\'').map(Into::into)
}

impl Variable {
    fn value<'a>(&'a self, context: &'a dyn Context) -> Option<Cow<'a, str>> {
        context.values(&self.key).into_single_text().or_else(|| self.default.as_deref().map(Cow::Borrowed))
    }
}

fn strip_start<'t>(text: &'t str, segment: &[Token], context: &dyn Context) -> Option<&'t str> {
    segment.iter().try_fold(text, |rest, token| match token {
        Token::Text(literal) => rest.strip_prefix(&**literal),
        Token::One => strip_one(rest),
        Token::Variable(variable) => rest.strip_prefix(&*variable.value(context)?),
    })
}

fn strip_end<'t>(text: &'t str, segment: &[Token], context: &dyn Context) -> Option<&'t str> {
    segment.iter().rev().try_fold(text, |rest, token| match token {
        Token::Text(literal) => rest.strip_suffix(&**literal),
        Token::One => rest.char_indices().next_back().map(|(at, _)| &rest[..at]),
        Token::Variable(variable) => rest.strip_suffix(&*variable.value(context)?),
    })
}

/// Returns the rest of `text` after the leftmost match of `segment`.
fn strip_through<'t>(text: &'t str, segment: &[Token], context: &dyn Context) -> Option<&'t str> {
    let mut rest = text;
    loop {
        if let Some(Token::Text(literal)) = segment.first() {
            rest = &rest[rest.find(&**literal)?..];
        }
        if let Some(after) = strip_start(rest, segment, context) {
            return Some(after);
        }
        rest = strip_one(rest)?;
    }
}

fn strip_one(text: &str) -> Option<&str> {
    text.chars().next().map(|character| &text[character.len_utf8()..])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::condition::{NoContext, Value, Values};
    use proptest::prelude::*;

    struct OneUser(&'static str);

    impl Context for OneUser {
        fn values(&self, key: &ConditionKey) -> Values<'_> {
            match key {
                ConditionKey::Username => Values::One(Value::Text(self.0.into())),
                _ => Values::Missing,
            }
        }
    }

    #[test]
    fn wildcards_stand_for_characters() {
        for (pattern, text, expected) in [
            ("", "", true),
            ("", "a", false),
            ("*", "", true),
            ("**", "anything/at:all", true),
            ("a*", "abc", true),
            ("a*", "ba", false),
            ("*c", "abc", true),
            ("a*c", "ac", true),
            ("a*ca", "aca", true),
            ("ab*ba", "aba", false),
            ("a?c", "abc", true),
            ("a?c", "ac", false),
            ("a?c", "aäc", true),
            ("?*?", "ä", false),
            ("?*?", "äö", true),
            ("*a*b*c*", "xxaxxbxxcxx", true),
            ("*a*b*c*", "xxaxxcxxbxx", false),
            ("*a?b*", "aab-axb", true),
            ("photos/*/2024/*.jpg", "photos/a/b/2024/x.jpg", true),
            ("photos/*/2024/*.jpg", "photos/2024/x.jpg", false),
            ("Photos", "photos", false),
        ] {
            assert_eq!(Pattern::glob(pattern).matches(text, &NoContext), expected, "{pattern} {text}");
        }
    }

    #[test]
    fn variables_stand_for_values_taken_literally() {
        for (pattern, user, text, expected) in [
            ("home/${aws:username}/*", "ann", "home/ann/x", true),
            ("home/${aws:username}/*", "ann", "home/bob/x", false),
            ("home/${AWS:UserName}", "ann", "home/ann", true),
            ("home/${aws:username}/*", "*", "home/bob/x", false),
            ("home/${aws:username}/*", "*", "home/*/x", true),
            ("*${aws:username}*", "ann", "xxannxx", true),
            ("*${aws:username}", "ann", "annann", true),
            ("home/${aws:userid}", "ann", "home/", false),
            ("home/${aws:userid, 'nobody'}", "ann", "home/nobody", true),
            ("home/${aws:userid,nobody}", "ann", "home/nobody", false),
            ("a${*}b${?}c${$}", "ann", "a*b?c$", true),
            ("a${*}b", "ann", "axxb", false),
            ("a${aws:username", "ann", "a${aws:username", true),
        ] {
            let found = Pattern::glob_with_variables(pattern).matches(text, &OneUser(user));
            assert_eq!(found, expected, "{pattern} {user} {text}");
        }
        assert!(Pattern::glob("${aws:username}").matches("${aws:username}", &OneUser("ann")));
        assert!(Pattern::literal_with_variables("A-${aws:username}").equals_ignoring_case("a-ANN", &OneUser("ann")));
        assert!(Pattern::literal("STRASSE Ä").equals_ignoring_case("strasse ä", &NoContext));
    }

    #[test]
    fn prefixes_are_taken_off_only_where_they_are_literal() {
        let rest = |pattern: &str| Pattern::glob(pattern).without_prefix("arn:aws:s3:::");
        assert_eq!(rest("arn:aws:s3:::b/*"), Some(Pattern::glob("b/*")));
        assert_eq!(rest("arn:aws:s3:::*"), Some(Pattern::glob("*")));
        assert_eq!(rest("arn:*:s3:::b"), None);
        assert_eq!(rest("*"), None);
    }

    /// A reference glob matcher that uses dynamic programming over all pairs of prefixes.
    fn oracle(pattern: &[char], text: &[char]) -> bool {
        let mut row = vec![false; text.len() + 1];
        row[0] = true;
        for token in pattern {
            let before = row.clone();
            row[0] = before[0] && *token == '*';
            for at in 0..text.len() {
                row[at + 1] = match token {
                    '*' => before[at + 1] || row[at],
                    '?' => before[at],
                    literal => before[at] && *literal == text[at],
                };
            }
        }
        row[text.len()]
    }

    proptest! {
        #[test]
        fn wildcards_match_what_a_table_of_prefixes_matches(pattern in "[abä*?]{0,12}", text in "[abä]{0,12}") {
            let characters = |text: &str| text.chars().collect::<Vec<_>>();
            let expected = oracle(&characters(&pattern), &characters(&text));
            prop_assert_eq!(Pattern::glob(&pattern).matches(&text, &NoContext), expected);
        }

        #[test]
        fn variables_match_as_if_their_value_stood_there(
            before in "[ab*?]{0,4}", value in "[ab]{0,3}", after in "[ab*?]{0,4}", text in "[ab]{0,8}",
        ) {
            let value: &'static str = value.leak();
            let pattern = Pattern::glob_with_variables(&format!("{before}${{aws:username}}{after}"));
            let plain = Pattern::glob(&format!("{before}{value}{after}"));
            prop_assert_eq!(pattern.matches(&text, &OneUser(value)), plain.matches(&text, &NoContext));
        }
    }

    #[test]
    fn many_stars_do_not_explode() {
        // A backtracking matcher would take exponential time on these patterns.
        let pattern = Pattern::glob(&"*a?a".repeat(200));
        assert!(!pattern.matches(&"a".repeat(599), &NoContext));
        let pattern = Pattern::glob(&format!("{}b", "*a".repeat(500)));
        assert!(!pattern.matches(&"a".repeat(1024), &NoContext));
    }
}
