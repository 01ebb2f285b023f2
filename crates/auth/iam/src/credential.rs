//! Credentials: an access key ID and its secret access key.

use std::fmt;

use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::{Account, Error, Result};

/// An access key ID, the public part of a credential. It appears in requests, logs and signatures.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AccessKey(String);

impl AccessKey {
    /// Validates `text` as an access key ID.
    ///
    /// # Errors
    ///
    /// [`Error::BadAccessKey`] for a wrong length, or for a character that would need escaping in a credential scope.
    pub fn parse(text: &str) -> Result<Self> {
        let length_valid = (3..=128).contains(&text.len());
        let characters_valid = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.@+".contains(&byte));
        if length_valid && characters_valid { Ok(Self(text.to_owned())) } else { Err(Error::BadAccessKey) }
    }

    /// Returns the access key ID as a string.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for AccessKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// A secret access key. It is redacted in debug output, compared in constant time, and zeroized when dropped.
#[derive(Clone)]
pub struct SecretKey(Zeroizing<String>);

impl SecretKey {
    /// Validates `text` as a secret access key.
    ///
    /// # Errors
    ///
    /// [`Error::BadSecretKey`] for a wrong length, or for a character that a client's configuration could not carry.
    pub fn parse(text: &str) -> Result<Self> {
        let length_valid = (8..=128).contains(&text.len());
        let characters_valid = text.bytes().all(|byte| byte.is_ascii_graphic());
        if length_valid && characters_valid {
            Ok(Self(Zeroizing::new(text.to_owned())))
        } else {
            Err(Error::BadSecretKey)
        }
    }

    /// Validates `text` as the secret of a MinIO user or service account, which may be a passphrase in any script.
    ///
    /// # Errors
    ///
    /// [`Error::BadPassphrase`].
    pub fn parse_passphrase(text: &str) -> Result<Self> {
        let is_valid = (8..=1024).contains(&text.len()) && !text.contains(char::is_control);
        is_valid.then(|| Self(Zeroizing::new(text.to_owned()))).ok_or(Error::BadPassphrase)
    }

    /// Returns the plaintext secret, for deriving signing keys. Do not log it.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("SecretKey(...)")
    }
}

impl PartialEq for SecretKey {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_bytes().ct_eq(other.0.as_bytes()).into()
    }
}

impl Eq for SecretKey {}

/// An access key ID, its secret and its account.
#[derive(Clone, Debug)]
pub struct Credential {
    /// The access key ID.
    pub access_key: AccessKey,
    /// The secret access key.
    pub secret_key: SecretKey,
    /// The account that owns the resources created with this credential.
    pub account: Account,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_do_not_appear_in_debug_output() {
        let credential = Credential {
            access_key: AccessKey::parse("root").unwrap(),
            secret_key: SecretKey::parse("hunter2hunter2").unwrap(),
            account: Account::root(),
        };
        let text = format!("{credential:?}");
        assert!(text.contains("root") && !text.contains("hunter2"), "{text}");
    }

    #[test]
    fn secrets_compare_by_value() {
        let secret = SecretKey::parse("hunter2hunter2").unwrap();
        assert_eq!(secret, SecretKey::parse("hunter2hunter2").unwrap());
        assert_ne!(secret, SecretKey::parse("hunter2hunter3").unwrap());
        assert_ne!(secret, SecretKey::parse("hunter2hunter22").unwrap());
    }

    #[test]
    fn keys_of_a_wrong_form_are_refused() {
        for access_key in ["", "ab", "a/b/c", "a b c", "ключ", &"a".repeat(129)] {
            assert_eq!(AccessKey::parse(access_key), Err(Error::BadAccessKey), "{access_key:?}");
        }
        for secret_key in ["", "seven77", "with space", "tab\tcharacter", &"a".repeat(129)] {
            assert_eq!(SecretKey::parse(secret_key), Err(Error::BadSecretKey), "{secret_key:?}");
        }
        assert!(AccessKey::parse("AKIAIOSFODNN7EXAMPLE").is_ok());
        assert!(SecretKey::parse("wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY").is_ok());
    }
}
