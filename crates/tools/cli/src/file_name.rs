//! Where an object lies in a folder. Keys are any text; files are not, and none may come to lie outside of the folder.

use std::path::{Component, PathBuf};

use crate::{Error, Result};

/// How the files begin that are being written; whoever copies a folder leaves them out.
pub(crate) const PARTIAL: &str = ".stonecrop-";

/// The path of `key` below a folder.
///
/// # Errors
///
/// [`Error::Unnameable`] for keys that mean something else as a path, or the same as another key.
pub(crate) fn relative(key: &str) -> Result<PathBuf> {
    let refuse = |reason| Err(Error::Unnameable { key: key.to_owned(), reason });
    for part in key.split('/') {
        match part {
            "" => return refuse("it begins or ends with a slash, or has two together"),
            "." | ".." => return refuse("`.` and `..` lead elsewhere"),
            _ if part.contains('\0') => return refuse("no file name has a NUL in it"),
            _ if part.starts_with(PARTIAL) => return refuse("files that are being written are called so"),
            _ => {}
        }
    }
    let path = PathBuf::from(key);
    // What the loop has missed must not get past here.
    assert!(path.components().all(|part| matches!(part, Component::Normal(_))), "only names are left in {key:?}");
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
