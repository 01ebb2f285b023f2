//! Reads the secret of an access key, which a provisioning file contains or refers to.

use std::fmt;

use super::{Reader, Table};

/// The keys of which an access key has exactly one.
pub(super) const KEYS: [&str; 3] = ["secret_key", "secret_key_file", "secret_key_env"];

/// The place of a secret outside the provisioning file. This crate never reads such a place itself.
#[derive(Clone, Copy, Debug)]
pub enum SecretSource<'a> {
    /// The path of a file.
    File(&'a str),
    /// The name of an environment variable.
    Variable(&'a str),
}

/// Returns the secret in a source, or why it is unavailable.
pub(super) type Secrets<'a> = &'a mut dyn FnMut(SecretSource<'_>) -> Result<String, String>;

/// Formats the source as the admin API names it.
impl fmt::Display for SecretSource<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(formatter, "file:{path}"),
            Self::Variable(name) => write!(formatter, "env:{name}"),
        }
    }
}

impl Reader<'_> {
    pub(super) fn secret(&mut self, table: &Table<'_>) -> Option<String> {
        let key = match Vec::from_iter(KEYS.into_iter().filter(|key| table.get(key).is_some()))[..] {
            [] | ["secret_key"] => return self.required(table, "secret_key"),
            [key] => key,
            _ => {
                self.faults.add(table.line, format!("an access key takes only one of `{}`", KEYS.join("`, `")));
                return None;
            }
        };
        let name = self.required(table, key)?;
        let source = if key == "secret_key_file" { SecretSource::File(&name) } else { SecretSource::Variable(&name) };
        let secret = (self.secrets)(source).map_err(|reason| self.faults.add(table.line, format!("{key}: {reason}")));
        Some(secret.ok()?.trim_start_matches('\u{feff}').trim().to_owned())
    }
}
