//! Checks the `STONECROP_…` environment variables that are not settings.
//!
//! Scripts use the same prefix for their own variables, so an unknown variable only causes a warning. The exception is
//! a near miss of a variable for credentials, keys or TLS. Ignoring it could start the server with generated
//! credentials, with the wrong encryption key or without TLS.

use clap::{Args, Command};

use super::Error;
use crate::arguments::ServerArguments;

const PREFIX: &str = "STONECROP_";

/// Environment variables of the commands other than `server`, and of this project's scripts and tests. They cause no
/// warning.
const OTHERS: [&str; 6] = ["ADMIN_URL", "BINARY", "OLDER_BINARY", "CLUSTER_DIR", "CLUSTER_ERASURE", "CLUSTER_PORT"];
const OTHER_GROUPS: [&str; 6] = ["BACKUP_", "BENCH_", "FUZZ_", "GOLDEN_", "SOURCE_", "TEST_"];

/// A setting with one of these words in its name configures credentials, keys or TLS.
const SENSITIVE_WORDS: [&str; 7] = ["KEY", "SECRET", "PASSWORD", "TOKEN", "KMS", "TLS", "CERTS"];

/// Variable names of at least this length, without `STONECROP_`, count as misspelt with two typing errors. Shorter
/// names allow one, because two edits turn them into other words: `PEM_FILE` is not a misspelling of `KEY_FILE`.
const LONG_NAME_LENGTH: usize = 15;

/// An unknown environment variable, which the server ignores.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnknownVariable {
    pub(crate) name: String,
    /// The known variable of which the unknown one is probably a misspelling, if any.
    pub(crate) similar: Option<String>,
}

impl UnknownVariable {
    /// Prints the warning about an unknown variable when the start fails before logging has started. The variable may
    /// be the cause.
    pub(super) fn print(&self) {
        let advice = self.similar.as_ref().map(|similar| format!(": did you mean {similar}?")).unwrap_or_default();
        eprintln!("stonecrop: unknown variable {} ignored{advice}", self.name);
    }
}

/// Returns the unknown environment variables among `names`.
///
/// # Errors
///
/// [`Error::MisspeltVariable`] for the first near miss of a variable for credentials, keys or TLS.
pub(super) fn check<'a>(names: impl IntoIterator<Item = &'a String>) -> Result<Vec<UnknownVariable>, Error> {
    let settings = settings();
    let mut unknown = Vec::new();
    for name in names {
        let Some(rest) = name.strip_prefix(PREFIX) else { continue };
        if settings.iter().any(|setting| setting == rest) || is_of_others(rest) || is_of_kubernetes(rest) {
            continue;
        }
        let written = rest.to_uppercase();
        let candidates = settings.iter().filter(|setting| is_near_miss(&written, setting));
        match candidates.min_by_key(|setting| strsim::damerau_levenshtein(setting, &written)) {
            Some(setting) if is_sensitive(setting) => {
                return Err(Error::MisspeltVariable { name: name.clone(), similar: format!("{PREFIX}{setting}") });
            }
            setting => {
                let similar = setting.map(|setting| format!("{PREFIX}{setting}"));
                unknown.push(UnknownVariable { name: name.clone(), similar });
            }
        }
    }
    Ok(unknown)
}

/// Returns the environment variables of all server settings, without the prefix `STONECROP_`.
fn settings() -> Vec<String> {
    let command = ServerArguments::augment_args(Command::new("server"));
    let names = command.get_arguments().filter_map(|argument| argument.get_env()?.to_str()?.strip_prefix(PREFIX));
    names.map(str::to_owned).collect()
}

fn is_sensitive(setting: &str) -> bool {
    setting.split('_').any(|word| SENSITIVE_WORDS.contains(&word))
}

/// Returns whether the variable `written` is probably meant to be `setting`. Both are in upper case, without
/// `STONECROP_`.
fn is_near_miss(written: &str, setting: &str) -> bool {
    match written.strip_prefix(setting) {
        // Many secrets have a `_FILE` variant, so users expect `TLS_KEY_FILE` to exist, too.
        Some("" | "_" | "_FILE" | "_PATH") => true,
        // A suffix of a number or a further word is no misspelling, but a script's own variable: `SECRET_KEY2`,
        // `ACCESS_KEY_B`.
        Some(suffix) if suffix.starts_with(|first: char| first == '_' || first.is_ascii_digit()) => false,
        _ => {
            let edits_max = if setting.len() < LONG_NAME_LENGTH { 1 } else { 2 };
            strsim::damerau_levenshtein(written, setting) <= edits_max
        }
    }
}

fn is_of_others(rest: &str) -> bool {
    OTHERS.contains(&rest) || OTHER_GROUPS.iter().any(|group| rest.starts_with(group))
}

/// Whether `STONECROP_{rest}` is a variable that Kubernetes sets for a service named `stonecrop` or `stonecrop-…`:
/// `SERVICE_HOST`, `SERVICE_PORT_S3`, `PORT`, `PORT_9000_TCP_ADDR`. No setting has such a name.
pub(super) fn is_of_kubernetes(rest: &str) -> bool {
    let rest = format!("_{rest}_");
    let numbered =
        |(start, port): (usize, &str)| rest[start + port.len()..].starts_with(|next: char| next.is_ascii_digit());
    rest.ends_with("_SERVICE_HOST_")
        || rest.contains("_SERVICE_PORT_")
        || rest.ends_with("_PORT_")
        || rest.match_indices("_PORT_").any(numbered)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_one(rest: &str) -> Result<Vec<UnknownVariable>, Error> {
        check([&format!("{PREFIX}{rest}")])
    }

    #[test]
    fn a_near_miss_of_credentials_keys_or_tls_is_refused() {
        for (written, setting) in [
            ("ACCES_KEY", "ACCESS_KEY"),
            ("SECRETKEY", "SECRET_KEY"),
            ("secret_key", "SECRET_KEY"),
            ("SECRET_KEY_FIEL", "SECRET_KEY_FILE"),
            ("PREVIUS_SECRET_KY", "PREVIOUS_SECRET_KEY"),
            ("JOIN_TOKN", "JOIN_TOKEN"),
            ("LDAP_BIND_PASWORD", "LDAP_BIND_PASSWORD"),
            ("KEYFILE", "KEY_FILE"),
            ("KMS_VAULT_ADRESS", "KMS_VAULT_ADDRESS"),
            ("TLS_CRT", "TLS_CERT"),
            ("TLS_CERT_FILE", "TLS_CERT"),
            ("TLS_KEY_FILE", "TLS_KEY"),
            ("TLS_KEY_PATH", "TLS_KEY"),
            ("CERT_DIR", "CERTS_DIR"),
        ] {
            let Err(Error::MisspeltVariable { similar, .. }) = check_one(written) else {
                panic!("{written} is accepted")
            };
            assert_eq!(similar, format!("{PREFIX}{setting}"));
        }
    }

    #[test]
    fn other_unknown_variables_cause_a_warning() {
        let unrelated = ["BIN", "URL", "KEY", "SECRET", "TOKEN", "TLS", "VERSION", "PEM_FILE", "LOGIN_TOKEN", ""];
        let derived = ["SECRET_KEY2", "ACCESS_KEY_2", "ACCESS_KEY_B", "ACCESS_KEY_ID"];
        let misspelt = [("REGOIN", Some("STONECROP_REGION")), ("region", Some("STONECROP_REGION"))];
        for (written, similar) in unrelated.into_iter().chain(derived).map(|name| (name, None)).chain(misspelt) {
            let expected = UnknownVariable { name: format!("{PREFIX}{written}"), similar: similar.map(str::to_owned) };
            assert_eq!(check_one(written).unwrap(), [expected]);
        }
    }

    #[test]
    fn settings_and_variables_of_other_commands_and_kubernetes_cause_no_warning() {
        let others = [
            "ADMIN_URL",
            "BACKUP_KEY_FILE",
            "SOURCE_SECRET_KEY",
            "TEST_MINUTES",
            "PORT",
            "PORT_9000_TCP",
            "PORT_9000_TCP_ADDR",
            "SERVICE_HOST",
            "SERVICE_PORT",
            "SERVICE_PORT_S3_API",
            "CONSOLE_SERVICE_HOST",
            "CONSOLE_PORT_9001_TCP_PROTO",
        ];
        for written in settings().into_iter().chain(others.map(str::to_owned)) {
            assert!(check_one(&written).unwrap().is_empty(), "{written}");
        }
        assert!(check([&"OTHER_SECRET_KY".to_owned()]).unwrap().is_empty());
    }
}
