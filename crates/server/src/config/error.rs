//! Configuration errors.

use std::fmt::Debug;
use std::path::PathBuf;

/// A configuration error. Each message names the setting and its valid values.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("cannot parse the arguments")]
    Arguments(#[from] clap::Error),
    #[error("cannot read the configuration file {path:?}")]
    Read { path: PathBuf, source: std::io::Error },
    #[error("the configuration file {path:?} is not valid")]
    Parse { path: PathBuf, source: Box<toml::de::Error> },
    #[error("the configuration file {path:?} is in UTF-16: save it as UTF-8")]
    Utf16 { path: PathBuf },
    #[error("cannot read the provisioning file {path:?}")]
    ReadPlan { path: PathBuf, source: std::io::Error },
    #[error("the provisioning file {path:?} is not valid, and no part of it was applied:\n  {faults}")]
    Plan { path: PathBuf, faults: provision::Faults },
    #[error("--notify: {0}")]
    Target(notify::Error),
    #[error("--create-bucket: {reason}")]
    Bucket { reason: String },
    /// An unknown environment variable looks like a misspelling of one for credentials, keys or TLS.
    #[error("unknown variable {name}: did you mean {similar}? Correct the name, or unset the variable")]
    MisspeltVariable { name: String, similar: String },
    #[error(
        "--ephemeral cannot be used with {argument}: it runs a single node in a temporary directory, and accepts only \
         the flags that the manual's page \"Testing applications\" lists"
    )]
    NotEphemeral { argument: String },
    #[error("{directory:?} belongs to an ephemeral server and will be deleted: rename it to keep a store in it")]
    EphemeralDisk { directory: PathBuf },
    #[error(
        "{path:?} has the store of an earlier start, and all configured disks are empty: list that directory in \
         STONECROP_DISKS too, or rename it to continue without its data"
    )]
    StoreLeftBehind { path: PathBuf },
    /// Settings conflict, or one lacks another that it requires.
    #[error("{0}")]
    Together(&'static str),
    /// A setting has an invalid value: see [`Error::value`].
    #[error("{takes}; got {value}")]
    Value { takes: &'static str, value: String },
    #[error("--log takes a filter such as `info` or `warn,s3=debug`; got {filter:?}")]
    LogFilter { filter: String, source: tracing_subscriber::filter::ParseError },
    #[error("the storage directory {path:?} is given twice: each disk needs a directory of its own")]
    RepeatedDisk { path: PathBuf },
    #[error(
        "{path:?} is a MinIO drive (it contains .minio.sys), and another directory already has a store: check that \
         all drives are mounted, name only MinIO's drives to convert them, or copy their objects into the running \
         store with `stonecrop import`"
    )]
    DiskOfMinio { path: PathBuf },
    /// A file that a setting names cannot be read.
    #[error("{0:#}")]
    File(anyhow::Error),
    #[error(transparent)]
    IncompleteKeyPair(#[from] keyring::IncompleteKeyPair),
    /// A MinIO setting requests a protection that this server cannot apply.
    #[error("{name} requests protection that this server would not apply: {remedy}. Then unset {name}")]
    UnappliedProtection { name: String, remedy: &'static str },
    /// MinIO's variables request an audit webhook that this server cannot use.
    #[error("{name} cannot be applied: {reason}. Set the audit endpoint with --audit-webhook")]
    UnappliedAudit { name: String, reason: String },
    #[error("{path:?} starts with ~ or $, which only a shell expands: write the full path, or put ./ before it")]
    Tilde { path: PathBuf },
    #[error("{names} cannot be used: the {reason}")]
    KeyPair { names: String, reason: iam::Error },
}

impl Error {
    /// Creates the error for an invalid `value`. `takes` names the setting and describes its valid values.
    pub(super) fn value(takes: &'static str, value: impl Debug) -> Self {
        Self::Value { takes, value: format!("{value:?}") }
    }
}
