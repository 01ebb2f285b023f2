//! Maps object keys to relative file paths. A key can be any text, so keys that would escape the folder are rejected.

use std::path::{Component, PathBuf};

use crate::{Error, Result};

/// The name prefix of temporary download files. Listings of local folders skip these files.
pub(crate) const PARTIAL: &str = ".stonecrop-";

/// Converts `key` to a relative path.
///
/// # Errors
///
/// Returns [`Error::Unnameable`] if the key has a special meaning as a path, or would have the same path as another
/// key.
pub(crate) fn relative(key: &str) -> Result<PathBuf> {
    let refuse = |reason| Err(Error::Unnameable { key: key.to_owned(), reason });
    for part in key.split('/') {
        match part {
            "" => return refuse("the key starts or ends with a slash, or contains consecutive slashes"),
            "." | ".." => return refuse("the key has a `.` or `..` component"),
            _ if part.contains('\0') => return refuse("the key contains a NUL character"),
            _ if part.starts_with(PARTIAL) => return refuse("the name is reserved for partial downloads"),
            _ => {}
        }
    }
    let path = PathBuf::from(key);
    // This assertion is a second defence against path traversal, in case the check of each component misses a case.
    assert!(
        path.components().all(|part| matches!(part, Component::Normal(_))),
        "{key:?} has only normal path components"
    );
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_stay_below_the_folder() {
        for key in
            ["a", "a/b c/d", "-rf", "..a", "a..", "...", "\u{202e}gpj", "a\\..\\b", "C:", "=1+1", "a\nb", "~", "$HOME"]
        {
            assert_eq!(relative(key).unwrap().to_str(), Some(key));
        }
        for key in [
            "",
            "/",
            "/etc/passwd",
            "..",
            "../a",
            "a/../../b",
            "a/..",
            ".",
            "a/./b",
            "a//b",
            "a/",
            "a\0b",
            ".stonecrop-1",
        ] {
            assert!(relative(key).is_err(), "{key:?}");
        }
    }
}
