//! [`Name`]: the dotted name of a namespace, a table or a view.

use std::fmt;

use s3_wire::uri::encode;

/// The levels of a name. The root namespace has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Name(pub Vec<String>);

impl Name {
    /// Parses levels that are separated by dots. As in SQL, double quotes protect dots, and `""` in them is a quote.
    ///
    /// # Errors
    ///
    /// The reason, if a level is empty or a quote is not closed.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let (mut levels, mut level, mut is_quoted) = (Vec::new(), String::new(), false);
        let mut characters = text.chars().peekable();
        while let Some(character) = characters.next() {
            match character {
                '"' if is_quoted && characters.next_if_eq(&'"').is_some() => level.push('"'),
                '"' => is_quoted = !is_quoted,
                '.' if !is_quoted => levels.push(std::mem::take(&mut level)),
                other => level.push(other),
            }
        }
        levels.push(level);
        if is_quoted {
            Err("a closing double quote is missing")
        } else if levels.iter().any(String::is_empty) {
            Err("a part of the name is empty")
        } else {
            Ok(Self(levels))
        }
    }

    /// Returns the name of the entry `level` in this namespace.
    pub fn child(&self, level: &str) -> Self {
        Self([self.0.as_slice(), &[level.to_owned()]].concat())
    }

    /// Returns the namespace and the last level, if there are both.
    pub fn split(&self) -> Option<(Self, &str)> {
        let (last, namespace) = self.0.split_last()?;
        (!namespace.is_empty()).then(|| (Self(namespace.to_vec()), last.as_str()))
    }

    /// Returns the levels joined by the protocol's separator, without percent-encoding.
    pub fn joined(&self) -> String {
        self.0.join("\u{1f}")
    }

    /// Returns the form of a namespace in a URL.
    pub fn encoded(&self) -> String {
        encode(&self.joined()).to_string()
    }
}

/// Formats the name as [`Name::parse`] reads it.
impl fmt::Display for Name {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quoted = |level: &String| {
            if level.contains(['.', '"']) { format!("\"{}\"", level.replace('"', "\"\"")) } else { level.clone() }
        };
        formatter.write_str(&Vec::from_iter(self.0.iter().map(quoted)).join("."))
    }
}
