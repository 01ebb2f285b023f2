//! [`Tokens`]: the SQL lexer.

use crate::error::{Code, Result, excerpt, refuse};

/// A cursor over the tokens of a statement. A token is its source text, including quotes. The empty token marks the
/// end. Copy the cursor to look ahead.
#[derive(Clone, Copy)]
pub(super) struct Tokens<'a> {
    statement: &'a str,
    /// The offset of the next token in the SQL statement.
    position: usize,
    pub(super) next: &'a str,
}

impl<'a> Tokens<'a> {
    pub(super) fn new(statement: &'a str) -> Self {
        let mut tokens = Self { statement, position: 0, next: "" };
        tokens.take();
        tokens
    }

    pub(super) fn take(&mut self) -> &'a str {
        let rest = skip_blanks(&self.statement[self.position + self.next.len()..]);
        self.position = self.statement.len() - rest.len();
        std::mem::replace(&mut self.next, &rest[..token_length(rest)])
    }

    /// Returns the token after the next one.
    pub(super) fn second(mut self) -> &'a str {
        self.take();
        self.next
    }

    pub(super) fn is_any(&self, words: &[&str]) -> bool {
        words.iter().any(|word| self.next.eq_ignore_ascii_case(word))
    }

    pub(super) fn is_word(&self) -> bool {
        self.next.starts_with(|first: char| first.is_alphabetic() || first == '_')
    }

    pub(super) fn eat(&mut self, word: &str) -> bool {
        self.choose(&[(word, ())]).is_some()
    }

    pub(super) fn expect(&mut self, word: &str) -> Result<()> {
        if self.eat(word) { Ok(()) } else { self.lacks(Code::ParseUnexpectedToken, word) }
    }

    /// Consumes the next token if it is one of `choices`.
    pub(super) fn choose<T: Copy>(&mut self, choices: &[(&str, T)]) -> Option<T> {
        let (_, chosen) = choices.iter().find(|(word, _)| self.is_any(&[word]))?;
        self.take();
        Some(*chosen)
    }

    /// Consumes the next token if it is enclosed in `quote`, and returns its unescaped content.
    pub(super) fn quoted(&mut self, quote: &str) -> Option<String> {
        let inner = self.next.strip_prefix(quote)?.strip_suffix(quote)?;
        self.take();
        Some(inner.replace(&quote.repeat(2), quote))
    }

    pub(super) fn count<T: std::str::FromStr>(&mut self) -> Result<T> {
        let Ok(count) = self.next.parse() else { return self.lacks(Code::ParseExpectedNumber, "a whole number") };
        self.take();
        Ok(count)
    }

    /// Returns a syntax error with the position, the expected token and the actual one.
    pub(super) fn lacks<T>(&self, code: Code, expected: &str) -> Result<T> {
        let position = self.statement[..self.position].chars().count() + 1;
        let (code, found) = match self.next {
            "" => (code, "the end".to_owned()),
            "'" | "\"" | "`" => (Code::LexerInvalidLiteral, "a quote that is never closed".to_owned()),
            token => (code, excerpt(token)),
        };
        refuse(code, format!("Expected {expected} at character {position}, but found {found}."))
    }
}

fn skip_blanks(mut text: &str) -> &str {
    loop {
        text = text.trim_start_matches(|next: char| next.is_whitespace() || next == '\u{feff}');
        if text.starts_with("--") {
            text = text.split_once('\n').unwrap_or_default().1;
        } else if let Some((_, rest)) = text.strip_prefix("/*").and_then(|comment| comment.split_once("*/")) {
            text = rest;
        } else {
            return text;
        }
    }
}

fn token_length(text: &str) -> usize {
    match text.as_bytes() {
        [] => 0,
        [quote @ (b'\'' | b'"' | b'`'), ..] => quoted_length(text, char::from(*quote)).unwrap_or(1),
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => number_length(text.as_bytes()),
        [b'<' | b'>' | b'!', b'=', ..] | [b'<', b'>', ..] | [b'|', b'|', ..] => 2,
        _ => {
            let word = text.find(|next: char| !next.is_alphanumeric() && next != '_' && next != '$');
            word.unwrap_or(text.len()).max(text.ceil_char_boundary(1))
        }
    }
}

/// Returns the length of a quoted token. A doubled quote does not end the token.
fn quoted_length(text: &str, quote: char) -> Option<usize> {
    let mut length = 0;
    while text[length..].starts_with(quote) {
        length += text[length + 1..].find(quote)? + 2;
    }
    Some(length)
}

/// Returns the length of a number token. It includes trailing letters, so that `1x` is an invalid number instead of a
/// number with an alias.
fn number_length(text: &[u8]) -> usize {
    let goes_on =
        |pair: &&[u8]| pair[1].is_ascii_alphanumeric() || matches!(pair, [_, b'.'] | [b'e' | b'E', b'+' | b'-']);
    1 + text.windows(2).take_while(goes_on).count()
}
