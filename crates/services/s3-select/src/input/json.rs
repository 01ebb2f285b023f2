//! The streaming JSON reader (RFC 8259). It follows the `FROM` path while it parses, so only the current row is in
//! memory.

use std::rc::Rc;

use serde_json::value::RawValue;

use super::text::Text;
use super::{Flow, Row, Scan, Sink};
use crate::error::{Code, Error, Result};
use crate::memory::{DEPTH_MAX, RecordMeter, check_record_size};
use crate::sql::Step;
use crate::value::Value;

struct Reader<'a> {
    text: Text<'a>,
    meter: RecordMeter<'a>,
    token: Vec<u8>,
    depth: usize,
}

/// A JSON object or array that is being read.
struct Container {
    is_object: bool,
    count: usize,
}

/// The position of a JSON value in its object or array.
enum Key {
    Name(Rc<str>),
    Index(usize),
}

pub(super) fn scan(scan: Scan<'_>, sink: &mut Sink<'_>) -> Result<()> {
    let mut reader = Reader { text: Text::new(scan)?, meter: scan.session.memory.meter(), token: Vec::new(), depth: 0 };
    reader.text.enter_range("\n")?;
    if reader.text.is_in_range() {
        while reader.find_root()? && reader.rows(&scan.statement.source, sink)?.is_continue() {}
    }
    Ok(())
}

impl Reader<'_> {
    /// Skips white space, and returns whether another value follows on a line that starts in the scan range.
    fn find_root(&mut self) -> Result<bool> {
        while let Some(blank @ (b' ' | b'\t' | b'\r' | b'\n')) = self.text.next_byte()? {
            self.text.skip(1);
            if blank == b'\n' && !self.text.is_in_range() {
                return Ok(false);
            }
        }
        Ok(self.text.next_byte()?.is_some())
    }

    /// Passes the values that `path` selects in the next value to `sink`, or `MISSING` if there are none.
    fn rows(&mut self, path: &[Step], sink: &mut Sink<'_>) -> Result<Flow> {
        let [step, rest @ ..] = path else {
            self.meter.reset();
            return sink(Row::Value(&self.value()?));
        };
        let Some(mut container) = self.open()? else {
            return self.skip_value().and_then(|()| sink(Row::Value(&Value::Missing)));
        };
        let mut has_matched = false;
        while let Some(key) = self.next_key(&mut container)? {
            let matches = match (step, key) {
                (Step::Field(name), Key::Name(key)) if name.matches(&key) => !has_matched || name.ambiguous()?,
                (Step::Index(wanted), Key::Index(index)) => *wanted == index,
                (Step::AllFields, Key::Name(_)) | (Step::AllItems, Key::Index(_)) => true,
                _ => false,
            };
            has_matched |= matches;
            if !matches {
                self.skip_value()?;
            } else if self.rows(rest, sink)?.is_break() {
                return Ok(Flow::Break(()));
            }
        }
        if has_matched { Ok(Flow::Continue(())) } else { sink(Row::Value(&Value::Missing)) }
    }

    fn value(&mut self) -> Result<Value> {
        let Some(mut container) = self.open()? else {
            let scalar = self.scalar()?;
            return self.meter.add(self.token.len()).map(|()| scalar);
        };
        self.meter.add(1)?;
        let (mut fields, mut items) = (Vec::new(), Vec::new());
        while let Some(key) = self.next_key(&mut container)? {
            match key {
                Key::Name(name) => {
                    self.meter.add(name.len())?;
                    fields.push((name, self.value()?));
                }
                Key::Index(_) => items.push(self.value()?),
            }
        }
        Ok(if container.is_object { Value::Struct(fields.into()) } else { Value::List(items.into()) })
    }

    fn skip_value(&mut self) -> Result<()> {
        let Some(mut container) = self.open()? else { return self.scalar().map(drop) };
        while self.next_key(&mut container)?.is_some() {
            self.skip_value()?;
        }
        Ok(())
    }

    /// Enters the next JSON value if it is an object or an array. Returns `None` for a scalar.
    fn open(&mut self) -> Result<Option<Container>> {
        let Some(bracket @ (b'{' | b'[')) = self.next_byte()? else { return Ok(None) };
        self.text.skip(1);
        self.depth += 1;
        if DEPTH_MAX < self.depth {
            return Err(self.expected(&format!("at most {DEPTH_MAX} levels of nesting")));
        }
        Ok(Some(Container { is_object: bracket == b'{', count: 0 }))
    }

    /// Advances to the next value of a JSON object or array. Returns `None` at its end.
    fn next_key(&mut self, container: &mut Container) -> Result<Option<Key>> {
        if self.eat(if container.is_object { "}" } else { "]" })? {
            self.depth -= 1;
            return Ok(None);
        }
        if 0 < container.count && !self.eat(",")? {
            return Err(self.expected("a comma or a closing bracket"));
        }
        container.count += 1;
        if !container.is_object {
            return Ok(Some(Key::Index(container.count - 1)));
        }
        match self.scalar()? {
            Value::Text(name) if self.eat(":")? => Ok(Some(Key::Name(name))),
            _ => Err(self.expected("a name and a colon")),
        }
    }

    fn scalar(&mut self) -> Result<Value> {
        self.token.clear();
        if self.eat("\"")? {
            return self.string();
        }
        let is_bare = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'-' | b'.');
        while self.text.next_byte()?.is_some_and(is_bare) {
            self.text.copy_run(&mut self.token, is_bare)?;
            check_record_size(self.token.len())?;
        }
        match serde_json::from_slice(&self.token).map(RawValue::get) {
            Ok("true") => Ok(Value::Bool(true)),
            Ok("false") => Ok(Value::Bool(false)),
            Ok("null") => Ok(Value::Null),
            Ok(number) => Ok(Value::Numeral(number.into())),
            Err(_) => Err(self.expected("a value")),
        }
    }

    fn string(&mut self) -> Result<Value> {
        self.token.push(b'"');
        while !self.text.eat("\"")? {
            // `copy_run` always copies its first byte, so an escaped quote or backslash does not end the JSON string.
            self.token.extend(self.text.eat("\\")?.then_some(b'\\'));
            if !self.text.copy_run(&mut self.token, |byte| byte != b'"' && byte != b'\\')? {
                return Err(self.expected("the end of a string"));
            }
            check_record_size(self.token.len())?;
        }
        self.token.push(b'"');
        let text: String = serde_json::from_slice(&self.token).map_err(|_| self.expected("a valid UTF-8 string"))?;
        Ok(Value::Text(text.into()))
    }

    /// Skips white space, and peeks at the next byte.
    fn next_byte(&mut self) -> Result<Option<u8>> {
        loop {
            match self.text.next_byte()? {
                Some(b' ' | b'\t' | b'\r' | b'\n') => self.text.skip(1),
                next => return Ok(next),
            }
        }
    }

    fn eat(&mut self, mark: &str) -> Result<bool> {
        self.next_byte()?;
        self.text.eat(mark)
    }

    fn expected(&self, what: &str) -> Error {
        self.text.error(Code::JsonParsingError, &format!("expected {what}"))
    }
}
