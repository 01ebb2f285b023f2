//! Names the variables behind settings, so that an error points to what the user has written.

use std::collections::BTreeMap;
use std::ffi::OsString;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command};

use super::{Settings, environment, minio};

/// The prefixes of the variables that the server and the client commands read.
const PREFIXES: [&str; 4] = ["STONECROP_", "MINIO_", "AWS_", "MC_"];

/// Returns a warning if variables end with a carriage return, which is invisible in most other messages.
pub(crate) fn line_end_warning() -> Option<String> {
    let affected = environment().into_iter().filter(|(_, value)| value.ends_with('\r')).map(|(name, _)| name);
    let names: Vec<String> = affected.filter(|name| PREFIXES.iter().any(|prefix| name.starts_with(prefix))).collect();
    let remedy = "the file that sets the environment has Windows line endings (CRLF), so save it with LF";
    (!names.is_empty()).then(|| format!("a carriage return ends {}: {remedy}", names.join(", ").escape_debug()))
}

/// Returns the [`remark`] for an error. An erasure code that is too wide names no flag.
pub(crate) fn remark_on(error: &anyhow::Error, words: &[OsString]) -> Option<String> {
    let is_too_wide =
        error.chain().any(|cause| matches!(cause.downcast_ref(), Some(cluster::Error::TooFewDisks { .. })));
    if is_too_wide { remark("--erasure", words) } else { remark(&format!("{error:#}"), words) }
}

/// Returns a remark that names the variables behind the flags in the error `message`. `words` is the command line.
pub(crate) fn remark(message: &str, words: &[OsString]) -> Option<String> {
    let reads_variables = words.get(1)? == "server" && !words.iter().any(|word| word == "--ephemeral");
    let line = words.iter().map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ");
    let found = variables_behind(message, &line, &environment());
    (reads_variables && !found.is_empty()).then(|| format!("the environment sets {}", found.join(", ")))
}

/// Returns `VARIABLE for --flag` for each flag that is in `message`, but not in the command `line`.
fn variables_behind(message: &str, line: &str, variables: &BTreeMap<String, String>) -> Vec<String> {
    let has = |text: &str, long: &str| {
        let mut words = text.split(|character: char| !character.is_ascii_alphanumeric() && character != '-');
        words.any(|word| word.strip_prefix("--") == Some(long))
    };
    let command = Settings::augment_args(Command::new("server"));
    let found = command.get_arguments().filter_map(|argument| {
        let long = argument.get_long().filter(|long| has(message, long))?;
        if argument.get_all_aliases().into_iter().flatten().chain([long]).any(|name| has(line, name)) {
            return None;
        }
        let own = argument.get_env().and_then(|name| name.to_str()).filter(|name| variables.contains_key(*name));
        let parity =
            Some("MINIO_STORAGE_CLASS_STANDARD").filter(|name| long == "erasure" && variables.contains_key(*name));
        Some(format!("{} for --{long}", own.or(minio::variable_of(variables, argument.get_id().as_str())).or(parity)?))
    });
    found.collect()
}

/// Names the root access key and secret key as the user has set them, such as `--access-key and --secret-key`. A key
/// that is missing is named in the style of the other. `is_filed` tells the keys of the configuration file.
pub(super) fn key_names(given: &ArgMatches, is_filed: impl Fn(&str) -> bool) -> Option<String> {
    let name = |id: &str| match given.value_source(id) {
        Some(ValueSource::CommandLine) => Some(minio::flag(id, "")),
        Some(_) => Some(format!("STONECROP_{}", id.to_uppercase())),
        None => is_filed(id).then(|| id.to_owned()),
    };
    pair(name)
}

/// Like [`key_names`], for credentials in MinIO's `variables`.
pub(super) fn minio_key_names(variables: &BTreeMap<String, String>) -> Option<String> {
    pair(|id| minio::variable_of(variables, id).map(str::to_owned))
}

fn pair(name: impl Fn(&str) -> Option<String>) -> Option<String> {
    const COUNTERPARTS: [[&str; 2]; 3] = [["access", "secret"], ["ACCESS", "SECRET"], ["USER", "PASSWORD"]];
    let names = ["access_key", "secret_key"].map(|id| name(id).or_else(|| name(&format!("{id}_file"))));
    let complete = |own: usize| {
        let translate = |other| COUNTERPARTS.iter().fold(other, |name: String, it| name.replace(it[1 - own], it[own]));
        names[own].clone().or_else(|| names[1 - own].clone().map(translate))
    };
    Some(format!("{} and {}", complete(0)?, complete(1)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(names: &str) -> BTreeMap<String, String> {
        names.split(' ').map(|name| (name.to_owned(), "x".to_owned())).collect()
    }

    #[test]
    fn the_variable_that_takes_precedence_is_named() {
        for (line, names, expected) in [
            ("", "MINIO_CONSOLE_ADDRESS MINIO_ADDRESS", "MINIO_CONSOLE_ADDRESS for --admin-address"),
            ("", "MINIO_CONSOLE_ADDRESS STONECROP_ADMIN_ADDRESS", "STONECROP_ADMIN_ADDRESS for --admin-address"),
            ("--console-address=x", "STONECROP_ADMIN_ADDRESS", ""),
        ] {
            assert_eq!(variables_behind("--admin-address takes", line, &set(names)).concat(), expected);
        }
    }

    #[test]
    fn minios_parity_stands_for_the_erasure_code() {
        let found = variables_behind("--erasure", "", &set("MINIO_STORAGE_CLASS_STANDARD"));
        assert_eq!(found, ["MINIO_STORAGE_CLASS_STANDARD for --erasure"]);
    }

    #[test]
    fn a_missing_key_is_named_like_the_other() {
        for (names, expected) in [
            ("MINIO_ROOT_USER", "MINIO_ROOT_USER and MINIO_ROOT_PASSWORD"),
            ("MINIO_ROOT_USER MINIO_SECRET_KEY", "MINIO_ROOT_USER and MINIO_ROOT_PASSWORD"),
            ("MINIO_ROOT_PASSWORD_FILE", "MINIO_ROOT_USER_FILE and MINIO_ROOT_PASSWORD_FILE"),
            ("MINIO_ACCESS_KEY MINIO_SECRET_KEY", "MINIO_ACCESS_KEY and MINIO_SECRET_KEY"),
        ] {
            assert_eq!(minio_key_names(&set(names)).unwrap(), expected);
        }
    }
}
