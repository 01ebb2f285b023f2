//! The JSON parser (RFC 8259). `serde_json` decodes escapes and validates numbers.

use std::borrow::Cow;

use super::{DEPTH_MAX, Json, LONG_ARRAYS, NAME_SIZE_MAX, Object};
use crate::error::{Error, Result, ensure, invalid};

/// The longest number and string that Jackson accepts.
const NUMBER_SIZE_MAX: usize = 1000;
const STRING_SIZE_MAX: usize = 20_000_000;

impl<'a> Json<'a> {
    pub(crate) fn parse(text: &'a str) -> Result<Self> {
        let mut reader = Reader { text, offset: 0 };
        let value = reader.value(0)?;
        if reader.peek().is_some() { Err(reader.malformed()) } else { Ok(value) }
    }
}

struct Reader<'a> {
    text: &'a str,
    offset: usize,
}

impl<'a> Reader<'a> {
    /// Reads a value that `depth` arrays and objects enclose.
    fn value(&mut self, depth: usize) -> Result<Json<'a>> {
        match self.peek() {
            Some(b'{' | b'[') if DEPTH_MAX <= depth => {
                Err(invalid!("JSON is nested more than {DEPTH_MAX} levels deep"))
            }
            Some(b'{') => self.object(depth + 1),
            Some(b'[') => self.array(depth + 1, Self::value),
            Some(b'"') => self.string().map(Json::String),
            _ => self.literal(),
        }
    }

    fn raw(&mut self, depth: usize) -> Result<Json<'a>> {
        self.peek();
        let start = self.offset;
        self.value(depth)?;
        Ok(Json::raw(&self.text[start..self.offset]))
    }

    fn object(&mut self, depth: usize) -> Result<Json<'a>> {
        self.consume(b'{')?;
        let mut members = Vec::new();
        while self.peek() != Some(b'}') {
            if !members.is_empty() {
                self.consume(b',')?;
            }
            let name = self.string()?;
            ensure!(name.len() <= NAME_SIZE_MAX, "a member name is longer than {NAME_SIZE_MAX} bytes");
            self.consume(b':')?;
            let is_long = depth == 1 && LONG_ARRAYS.contains(&&*name) && self.peek() == Some(b'[');
            members.push((name, if is_long { self.array(depth + 1, Self::raw)? } else { self.value(depth)? }));
        }
        self.offset += 1;
        Ok(Json::Object(Object::new(members)))
    }

    fn array(&mut self, depth: usize, element: fn(&mut Self, usize) -> Result<Json<'a>>) -> Result<Json<'a>> {
        self.consume(b'[')?;
        let mut elements = Vec::new();
        while self.peek() != Some(b']') {
            if !elements.is_empty() {
                self.consume(b',')?;
            }
            elements.push(element(self, depth)?);
        }
        self.offset += 1;
        Ok(Json::Array(elements))
    }

    fn string(&mut self) -> Result<Cow<'a, str>> {
        self.consume(b'"')?;
        let (bytes, start) = (self.text.as_bytes(), self.offset);
        let (mut end, mut has_escapes) = (start, false);
        loop {
            match bytes.get(end) {
                Some(b'"') => break,
                Some(b'\\') => (end, has_escapes) = (end + 2, true),
                Some(b' '..) => end += 1,
                _ => return Err(self.malformed()),
            }
        }
        ensure!(end - start <= STRING_SIZE_MAX, "a string is longer than {STRING_SIZE_MAX} bytes");
        self.offset = end + 1;
        if has_escapes {
            return serde_json::from_str(&self.text[start - 1..=end]).map(Cow::Owned).map_err(|_| self.malformed());
        }
        Ok(Cow::Borrowed(&self.text[start..end]))
    }

    fn literal(&mut self) -> Result<Json<'a>> {
        let rest = &self.text[self.offset..];
        let size = rest.bytes().take_while(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(byte)).count();
        let value = match &rest[..size] {
            "null" => Json::Null,
            "true" => Json::Bool(true),
            "false" => Json::Bool(false),
            text if size <= NUMBER_SIZE_MAX => {
                let number: serde_json::Number = text.parse().map_err(|_| self.malformed())?;
                number.as_i64().map_or(Json::Number(text), Json::Integer)
            }
            _ => return Err(self.malformed()),
        };
        self.offset += size;
        Ok(value)
    }

    /// Skips white space, and returns the next byte.
    fn peek(&mut self) -> Option<u8> {
        loop {
            match self.text.as_bytes().get(self.offset) {
                Some(b' ' | b'\t' | b'\n' | b'\r') => self.offset += 1,
                next => return next.copied(),
            }
        }
    }

    fn consume(&mut self, byte: u8) -> Result<()> {
        if self.peek() != Some(byte) {
            return Err(self.malformed());
        }
        self.offset += 1;
        Ok(())
    }

    fn malformed(&self) -> Error {
        invalid!("malformed JSON at byte {}", self.offset)
    }
}
