//! Validation of names, paths and other parameters (IAM user guide, "IAM and AWS STS quotas").

use crate::error::{Error, Result};

/// Checks that an IAM name consists of 1 to `length_max` letters, digits and `_+=,.@-`.
///
/// # Errors
///
/// [`Error::Validation`].
pub(crate) fn check(parameter: &str, name: &str, length_max: usize) -> Result<()> {
    let characters = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_+=,.@-".contains(&byte));
    if !name.is_empty() && name.len() <= length_max && characters {
        return Ok(());
    }
    Err(Error::Validation(format!(
        "The specified value for {parameter} is invalid. It must contain only alphanumeric characters and/or the \
         following: +=,.@_- and have a length of 1 to {length_max}"
    )))
}

/// Checks that an IAM path starts and ends with a slash and has at most 512 visible ASCII characters.
///
/// # Errors
///
/// [`Error::Validation`].
pub(crate) fn check_path(path: &str) -> Result<()> {
    let characters = path.bytes().all(|byte| (0x21..=0x7e).contains(&byte));
    if path.starts_with('/') && path.ends_with('/') && path.len() <= 512 && characters {
        return Ok(());
    }
    Err(Error::Validation(
        "The specified value for path is invalid. It must begin and end with / and contain only alphanumeric \
         characters and/or / characters."
            .to_owned(),
    ))
}

/// Checks that a description has at most 1,000 characters.
///
/// # Errors
///
/// [`Error::Validation`].
pub(crate) fn check_description(text: &str) -> Result<()> {
    if text.chars().count() <= 1000 {
        return Ok(());
    }
    Err(Error::Validation("The specified value for description must have a length of at most 1000".to_owned()))
}

/// Folds a name to lower case. Names are compared case-insensitively.
pub(crate) fn fold(name: &str) -> String {
    name.to_ascii_lowercase()
}

/// The filter and pagination parameters of a listing of IAM entities.
#[derive(Clone, Debug, Default)]
pub struct Listing {
    /// The prefix that the IAM path of each listed entity must have. An empty prefix matches all paths.
    pub path_prefix: String,
    /// The pagination marker returned with the previous page.
    pub marker: Option<String>,
    /// The maximum number of entries per page.
    pub limit: usize,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_paths_have_the_forms_of_iam() {
        for name in ["a", "A-b_c+d=e,f.g@h", &"x".repeat(64)] {
            assert!(check("userName", name, 64).is_ok(), "{name}");
        }
        for name in ["", "a b", "a/b", "ä", "a:b", "a*", &"x".repeat(65)] {
            assert!(check("userName", name, 64).is_err(), "{name}");
        }
        for path in ["/", "/a/", "/a/b!c/"] {
            assert!(check_path(path).is_ok(), "{path}");
        }
        for path in ["", "a", "/a", "a/", "/a b/", "/ä/"] {
            assert!(check_path(path).is_err(), "{path}");
        }
    }
}
