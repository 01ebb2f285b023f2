//! Validation errors of a provisioning file, with their line numbers.

use std::fmt;

/// One validation error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The line of the provisioning file that has the error, starting at 1. It is 0 if the input is not a file.
    pub line: usize,
    /// A description of the error. It never contains a secret.
    pub message: String,
}

impl Fault {
    pub(crate) fn new(line: usize, message: impl Into<String>) -> Self {
        Self { line, message: message.into() }
    }
}

/// All validation errors of a file, in line order.
#[derive(Clone, Debug, Default, PartialEq, Eq, thiserror::Error)]
pub struct Faults(pub Vec<Fault>);

impl Faults {
    pub(crate) fn one(line: usize, message: impl Into<String>) -> Self {
        Self(vec![Fault::new(line, message)])
    }

    pub(crate) fn add(&mut self, line: usize, message: impl Into<String>) {
        self.0.push(Fault::new(line, message));
    }

    /// Returns `value` if there are no errors.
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
