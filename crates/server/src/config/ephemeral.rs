//! The settings of `stonecrop server --ephemeral`, which come from a subset of the flags (decision 0041).

use std::path::PathBuf;

use clap::FromArgMatches;
use env::Files;

use super::{Config, Error, Settings};
use crate::arguments::ServerArguments;

/// The accepted settings. None names a disk, a cluster or a file that the server writes.
const ACCEPTED: &[&str] = &[
    "address",
    "admin_address",
    "public_url",
    "region",
    "domain",
    "website_domain",
    "signature_v2",
    "cors_allow_origin",
    "private_issuers",
    "trusted_proxies",
    "tls_cert",
    "tls_key",
    "tls_client_ca",
    "memory",
    "lifecycle_day",
    "access_log_delivery",
    "key_file",
    "sse_s3_key",
    "log",
    "log_format",
    "public_metrics",
    "notify",
    "access_key",
    "access_key_file",
    "secret_key",
    "secret_key_file",
    "create_bucket",
    "provision",
];

impl Config {
    /// Checks the flags of an ephemeral server whose only storage directory is `disk`.
    pub(crate) fn ephemeral(arguments: &ServerArguments, files: &dyn Files, disk: PathBuf) -> Result<Self, Error> {
        if let Some(argument) = refused_argument(arguments) {
            return Err(Error::NotEphemeral { argument });
        }
        let mut settings = Settings::default();
        settings.update_from_arg_matches(&arguments.given)?;
        settings.basic.make_ephemeral(disk.clone());
        // A line per request would soon fill a pipe that the parent does not read.
        settings.log.log.get_or_insert_with(|| "warn,openraft=off".to_owned());
        settings.root.names = super::origins::key_names(&arguments.given, |_| false).unwrap_or_default();
        let mut config = settings.check(files)?;
        // The check expands ranges such as `{1...2}`, which are literal text in TMPDIR.
        config.cluster.disks = vec![disk];
        Ok(Self { is_ephemeral: true, ..config })
    }
}

fn refused_argument(arguments: &ServerArguments) -> Option<String> {
    if arguments.config.is_some() {
        return Some("--config".to_owned());
    }
    let is_refused = |id: &String| arguments.given.contains_id(id) && !ACCEPTED.contains(&id.as_str());
    match Settings::names().into_iter().find(is_refused).as_deref() {
        Some("disks") => Some("a storage directory".to_owned()),
        Some(id) => Some(format!("--{}", id.replace('_', "-"))),
        None => arguments.ignored_flags.first().cloned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepted_settings_exist() {
        let names = Settings::names();
        for id in ACCEPTED {
            assert!(names.iter().any(|name| name == id), "{id}");
        }
    }
}
