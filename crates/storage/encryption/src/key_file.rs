//! The key file, which holds named encryption keys.

use std::collections::BTreeMap;

use env::Entropy;
use serde::Deserialize;
use zeroize::Zeroizing;

use crate::data_key::DataKey;
use crate::error::{Error, Result};
use crate::key_name::{KeyName, MANAGED_KEY};
use crate::local::{MasterKey, parse_key};

/// The contents of a key file: a TOML table `[keys]` that maps each name to 32 random bytes in Base64.
#[derive(Debug, Default)]
pub struct KeyFile {
    /// The keys.
    pub keys: BTreeMap<KeyName, DataKey>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawFile {
    #[serde(default)]
    keys: BTreeMap<String, String>,
}

impl KeyFile {
    /// Parses the text of a key file.
    ///
    /// # Errors
    ///
    /// [`Error::Setting`], with a message that describes the problem and never includes key material.
    pub fn parse(text: &str) -> Result<Self> {
        // The TOML error message is not used, because it quotes the offending line, which may contain a key.
        let raw: RawFile = toml::from_str(text).map_err(|error| {
            let line = error.span().map_or(1, |span| text[..span.start].matches('\n').count() + 1);
            setting(format!("line {line} is invalid: expected `[keys]`, then `NAME = \"BASE64\"` lines"))
        })?;
        let mut keys = BTreeMap::new();
        for (text, value) in raw.keys {
            let value = Zeroizing::new(value);
            let name = KeyName::parse(&text).ok().filter(|name| name.as_str() == text && text != MANAGED_KEY);
            let name = name.ok_or_else(|| setting(format!("{text:?} is not a valid key name")))?;
            let key =
                parse_key(&value).ok_or_else(|| setting(format!("the key {text:?} is not 32 bytes in Base64")))?;
            keys.insert(name, key);
        }
        Ok(Self { keys })
    }

    /// Generates a key called `name`, and returns the lines to append to the key file whose contents are `text`.
    ///
    /// # Errors
    ///
    /// As [`KeyFile::parse`], and [`Error::Setting`] if the name is invalid or already in use.
    pub fn addition(text: &str, name: &str, entropy: &dyn Entropy) -> Result<Zeroizing<String>> {
        let file = Self::parse(text)?;
        let parsed = KeyName::parse(name).ok().filter(|parsed| parsed.as_str() == name && name != MANAGED_KEY);
        let parsed = parsed.ok_or_else(|| setting(format!("{name:?} is not a valid key name")))?;
        if file.keys.contains_key(&parsed) {
            return Err(setting(format!(
                "the key {name:?} already exists; replacing it would make its data unreadable"
            )));
        }
        let head = if text.lines().any(|line| line.trim() == "[keys]") { "" } else { "[keys]\n" };
        let key = MasterKey::generate(entropy).encode();
        Ok(Zeroizing::new(format!("{head}\"{name}\" = \"{}\"\n", key.as_str())))
    }
}

fn setting(reason: String) -> Error {
    Error::Setting { reason }
}

#[cfg(test)]
mod tests {
    use env::SeededEntropy;

    use super::*;

    const KEY: &str = "pO3upElrwuEXSoFwCfnZPdSsmt/xWeFa0N9KgDijwVs=";

    #[test]
    fn keys_are_added_and_read_again() {
        let entropy = SeededEntropy::new(3);
        let mut text = String::new();
        for name in ["testkey-1", "testkey-2"] {
            let lines = KeyFile::addition(&text, name, &entropy).unwrap();
            text.push_str(&lines);
        }
        let file = KeyFile::parse(&text).unwrap();
        let names: Vec<&str> = file.keys.keys().map(KeyName::as_str).collect();
        assert_eq!(names, ["testkey-1", "testkey-2"]);
        assert!(KeyFile::addition(&text, "testkey-1", &entropy).is_err());
        assert!(KeyFile::addition(&text, "../up", &entropy).is_err());
    }

    #[test]
    fn errors_say_what_is_wrong_and_tell_no_key() {
        for (text, reason) in [
            (format!("[keys]\na = \"{KEY}\n"), "line 2"),
            (format!("[keys]\na = \"{}\"", &KEY[4..]), "the key \"a\" is not 32 bytes"),
            (format!("[keys]\n\"a b\" = \"{KEY}\""), "\"a b\" is not a valid key name"),
            (format!("[keys]\n\"aws/s3\" = \"{KEY}\""), "\"aws/s3\" is not a valid key name"),
            (format!("a = \"{KEY}\""), "line 1"),
        ] {
            let error = KeyFile::parse(&text).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
            assert!(!error.contains(&KEY[4..12]), "{error}");
        }
    }
}
