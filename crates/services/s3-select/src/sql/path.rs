//! Names of columns, and paths into nested values.

use super::tokens::Tokens;
use crate::error::{Code, Result, excerpt, refuse};
use crate::memory::DEPTH_MAX;
use crate::value::Value;

/// Reserved SQL words, which are names only in quotes or after a dot.
const RESERVED: &str = "AND AS BETWEEN CASE ELSE END ESCAPE FOR FROM IN IS LIKE LIMIT NOT OR THEN WHEN WHERE";

/// SQL keywords that S3 Select does not support, or not in the position of a name.
const UNSUPPORTED: [&str; 8] = ["DISTINCT", "GROUP", "HAVING", "JOIN", "OFFSET", "ORDER", "SELECT", "UNION"];

#[derive(Clone, Debug)]
pub(crate) struct Name {
    pub(crate) text: String,
    /// Whether the name was quoted, which makes it case-sensitive.
    is_exact: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum Step {
    Field(Name),
    Index(usize),
    /// `.*`
    AllFields,
    /// `[*]`
    AllItems,
}

impl Name {
    pub(crate) fn matches(&self, name: &str) -> bool {
        if self.is_exact {
            self.text == name
        } else if self.text.is_ascii() {
            self.text.eq_ignore_ascii_case(name)
        } else {
            self.text.chars().flat_map(char::to_lowercase).eq(name.chars().flat_map(char::to_lowercase))
        }
    }

    /// Returns the position of the entry of `names` that matches this SQL name. Fails if several match.
    pub(crate) fn find<'a>(&self, names: impl Iterator<Item = &'a str>) -> Result<Option<usize>> {
        let mut matches = names.enumerate().filter(|(_, name)| self.matches(name)).map(|(index, _)| index);
        let first = matches.next();
        if first.is_some() && matches.next().is_some() { self.ambiguous() } else { Ok(first) }
    }

    pub(crate) fn ambiguous<T>(&self) -> Result<T> {
        refuse(Code::AmbiguousFieldName, format!("Several fields match the name {}.", excerpt(&self.text)))
    }
}

/// Returns the value at a path without wildcards, or `MISSING`.
pub(crate) fn follow(mut value: &Value, path: &[Step]) -> Result<Value> {
    for step in path {
        let next = match (step, value) {
            (Step::Field(name), Value::Struct(fields)) => {
                name.find(fields.iter().map(|(name, _)| &**name))?.map(|index| &fields[index].1)
            }
            (Step::Index(index), Value::List(items)) => items.get(*index),
            _ => None,
        };
        value = next.unwrap_or(&Value::Missing);
    }
    Ok(value.clone())
}

impl Tokens<'_> {
    /// Consumes an SQL name if one follows.
    pub(super) fn name(&mut self) -> Result<Option<Name>> {
        self.check_supported()?;
        Ok(if RESERVED.split(' ').any(|word| self.is_any(&[word])) { None } else { self.any_name() })
    }

    pub(super) fn check_supported(&self) -> Result<()> {
        if self.is_any(&UNSUPPORTED) {
            let message = format!("{} is not supported here. If it is a name, put it in double quotes.", self.next);
            return refuse(Code::UnsupportedSyntax, message);
        }
        Ok(())
    }

    pub(super) fn alias(&mut self) -> Result<Option<Name>> {
        match (self.eat("AS"), self.name()?) {
            (true, None) => self.lacks(Code::ParseUnexpectedToken, "an alias"),
            (_, alias) => Ok(alias),
        }
    }

    /// Consumes a path to a column or a nested value if one follows. Otherwise returns an empty path.
    pub(super) fn path(&mut self) -> Result<Vec<Step>> {
        let Some(first) = self.name()? else { return Ok(Vec::new()) };
        let mut path = vec![Step::Field(first)];
        while self.is_any(&[".", "["]) {
            if DEPTH_MAX < path.len() {
                return Err(Code::UnsupportedSqlStructure.into());
            }
            path.push(if self.take() == "." { self.dotted_step()? } else { self.bracketed_step()? });
        }
        Ok(path)
    }

    fn any_name(&mut self) -> Option<Name> {
        let is_exact = !self.is_word();
        Some(Name { text: if is_exact { self.quoted("\"")? } else { self.take().to_owned() }, is_exact })
    }

    fn dotted_step(&mut self) -> Result<Step> {
        match self.any_name() {
            Some(name) => Ok(Step::Field(name)),
            None if self.eat("*") => Ok(Step::AllFields),
            None => self.lacks(Code::ParseInvalidPathComponent, "a name"),
        }
    }

    fn bracketed_step(&mut self) -> Result<Step> {
        let step = match self.quoted("'") {
            Some(text) => Step::Field(Name { text, is_exact: true }),
            None if self.eat("*") => Step::AllItems,
            None => Step::Index(self.count()?),
        };
        self.expect("]").map(|()| step)
    }
}
