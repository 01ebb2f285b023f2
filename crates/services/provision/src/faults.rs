//! What is wrong with a file, line by line.

use std::fmt;

/// One thing that is wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// Counted from 1; 0 for what is no file.
    pub line: usize,
    /// What is wrong there. Never has a secret in it.
    pub message: String,
}

impl Fault {
    pub(crate) fn new(line: usize, message: impl Into<String>) -> Self {
        Self { line, message: message.into() }
    }
}

/// All that is wrong with a file, in its order.
#[derive(Clone, Debug, Default, PartialEq, Eq, thiserror::Error)]
pub struct Faults(pub Vec<Fault>);

impl Faults {
    pub(crate) fn one(line: usize, message: impl Into<String>) -> Self {
        Self(vec![Fault::new(line, message)])
    }

    pub(crate) fn add(&mut self, line: usize, message: impl Into<String>) {
        self.0.push(Fault::new(line, message));
    }

    /// `value`, if nothing is wrong.
    pub(crate) fn or<T>(mut self, value: T) -> Result<T, Self> {
        self.0.sort_by_key(|fault| fault.line);
        if self.0.is_empty() { Ok(value) } else { Err(self) }
    }
}

impl fmt::Display for Faults {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, Fault { line, message }) in self.0.iter().enumerate() {
            let end = if index == 0 { "" } else { "\n  " };
            match line {
                0 => write!(formatter, "{end}{message}")?,
                _ => write!(formatter, "{end}line {line}: {message}")?,
            }
        }
        Ok(())
    }
}
