//! Flags of `stonecrop key`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use cli::arguments::ServiceArguments;

/// Arguments of `stonecrop key`, which manages the named keys for SSE-KMS.
#[derive(Debug, Args)]
pub(crate) struct KeyArguments {
    #[command(subcommand)]
    pub(crate) action: KeyAction,
}

#[derive(Debug, Subcommand)]
pub(crate) enum KeyAction {
    /// Generate a named encryption key for SSE-KMS, and add it to a key file.
    ///
    /// Servers load the key at their next start. An existing key is never replaced. Back up the file: objects that are
    /// encrypted with the key are unreadable without it.
    Create {
        /// Name of the new encryption key, which clients send in `x-amz-server-side-encryption-aws-kms-key-id`.
        name: String,

        /// Add the encryption key to this key file. A missing file is created.
        #[arg(long, value_name = "FILE", env = "STONECROP_KEY_FILE")]
        key_file: PathBuf,

        /// Print the result as one JSON object.
        #[arg(long)]
        json: bool,
    },
    /// List the buckets, snapshots and forks (writable copies) that need each encryption key, and report missing keys.
    Usage(Box<UsageArguments>),
}

#[derive(Debug, Args)]
pub(crate) struct UsageArguments {
    /// Name of the encryption key to report on [default: all keys].
    pub(crate) name: Option<String>,

    #[command(flatten)]
    pub(crate) service: ServiceArguments,
}
