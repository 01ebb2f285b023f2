//! The names of namespaces, tables and views, and the keys of their records.

use iceberg::{Identifier, Kind};
use meta::warehouse::PREFIX;
use s3_wire::uri;

use crate::error::{Error, Result};

/// Separates the levels of a namespace in a URL.
pub(crate) const SEPARATOR: &str = "\u{1f}";

const LEVELS_MAX: usize = 8;
const NAME_SIZE_MAX: usize = 255;
const KEY_SIZE_MAX: usize = 1024;
const EXTENSION: &str = ".json";

/// A kind of record that has a name within a namespace.
#[derive(Clone, Copy)]
pub(crate) enum Collection {
    Namespaces,
    Entries(Kind),
}

impl Collection {
    /// Returns the key prefix of the records in `namespace`, which is empty for the top level.
    pub(crate) fn prefix(self, namespace: &[String]) -> Result<String> {
        if LEVELS_MAX < namespace.len() {
            return Err(wrong_depth());
        }
        let folder = match self {
            Self::Namespaces => "namespaces",
            Self::Entries(Kind::Table) => "tables",
            Self::Entries(Kind::View) => "views",
        };
        namespace.iter().try_fold(format!("{PREFIX}{folder}/"), |prefix, level| Ok(prefix + &encode(level)? + "/"))
    }

    fn key(self, namespace: &[String], name: &str) -> Result<String> {
        let key = self.prefix(namespace)? + &encode(name)? + EXTENSION;
        if KEY_SIZE_MAX < key.len() {
            return Err(Error::Invalid(format!("The name is too long: its encoded key exceeds {KEY_SIZE_MAX} bytes")));
        }
        Ok(key)
    }
}

pub(crate) fn namespace_key(namespace: &[String]) -> Result<String> {
    let (name, parent) = namespace.split_last().filter(|_| namespace.len() <= LEVELS_MAX).ok_or_else(wrong_depth)?;
    Collection::Namespaces.key(parent, name)
}

pub(crate) fn entry_key(kind: Kind, identifier: &Identifier) -> Result<String> {
    if identifier.namespace.is_empty() {
        return Err(wrong_depth());
    }
    Collection::Entries(kind).key(&identifier.namespace, &identifier.name)
}

/// Returns the name in the last level of a record's key, or `None` if no name has that key.
pub(crate) fn decode(file: &str) -> Option<String> {
    let encoded = file.strip_suffix(EXTENSION)?;
    uri::decode(encoded).ok().filter(|name| encode(name).is_ok_and(|canonical| canonical == encoded))
}

/// Returns all levels of the name whose record has the key `path` below the folder of its collection.
pub(crate) fn decode_levels(path: &str) -> Option<Vec<String>> {
    path.strip_suffix(EXTENSION)?.split('/').map(|level| decode(&format!("{level}{EXTENSION}"))).collect()
}

/// Formats an identifier for messages.
pub(crate) fn dotted(identifier: &Identifier) -> String {
    format!("{}.{}", identifier.namespace.join("."), identifier.name)
}

pub(crate) fn title(kind: Kind) -> &'static str {
    match kind {
        Kind::Table => "Table",
        Kind::View => "View",
    }
}

/// Also encodes periods, so that no folder has the name of a record when the bucket is copied to a file system.
fn encode(name: &str) -> Result<String> {
    if name.is_empty() || NAME_SIZE_MAX < name.len() || name.contains(char::is_control) {
        return Err(Error::Invalid(format!("A name must have 1 to {NAME_SIZE_MAX} bytes and no control characters")));
    }
    // HTTP clients remove these levels from a URL, and could neither load nor drop the entry.
    if matches!(name, "." | "..") {
        return Err(Error::Invalid("A name cannot be `.` or `..`".to_owned()));
    }
    Ok(uri::encode(name).to_string().replace('.', "%2E"))
}

fn wrong_depth() -> Error {
    Error::Invalid(format!("A namespace must have 1 to {LEVELS_MAX} levels"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_has_exactly_one_key() {
        for name in ["a", "...", "a/b", "a.json", "%2E", "a b+c", "größe"] {
            let key = namespace_key(&["db".to_owned(), name.to_owned()]).unwrap();
            let file = key.strip_prefix(".stonecrop/catalog/namespaces/db/").unwrap();
            assert!(!file.contains('/') && decode(file).unwrap() == name, "{key}");
        }
        for file in ["%61.json", "a", ".json", "a.b.json", "%1F.json"] {
            assert_eq!(decode(file), None, "{file}");
        }
    }
}
