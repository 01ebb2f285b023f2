//! [`ServerHooks`]: the formats and rules that the commands share with the server.

use std::collections::BTreeMap;
use std::path::Path;

use env::{Env, UnixMillis};
use iam::SecretKey;
use s3_client::Keys;

/// Takes the timestamps of restore points in order of creation, and returns for each whether it is retained.
pub type Retention = Box<dyn Fn(&[UnixMillis]) -> Vec<bool>>;

/// Checks the syntax of a value. The error describes the valid values.
pub type SyntaxCheck = fn(&str) -> Result<(), String>;

/// Takes the content of a master key's file, and returns the key in Base64 and its fingerprint.
pub(crate) type MasterKeyDecoder = fn(&[u8]) -> Option<(String, String)>;

/// Takes the path and the content of a provisioning file, and returns secrets by their source.
pub(crate) type PlanReader = fn(&Env, &Path, &str) -> anyhow::Result<BTreeMap<String, String>>;

/// The formats and rules that the server's crates define. The binary passes them in, so that this crate does not depend
/// on the storage crates.
pub struct ServerHooks {
    /// Returns the root credentials in a storage directory, if this user can read them.
    pub stored_root_keys: fn(&Env, &Path) -> Option<Keys>,
    /// Decodes a file of root credentials. Returns `None` if it is corrupt.
    pub decode_root_keys: fn(&[u8]) -> Option<Keys>,
    /// Generates a root secret, as the first start of a server does.
    pub generate_root_secret: fn(&Env) -> SecretKey,
    /// Takes the current and the new root secret, and returns the proof that the server requires to rotate the secret.
    pub rotation_proof: fn(&str, &SecretKey) -> String,
    /// Generates a master key, and returns the content of its file.
    pub generate_master_key: fn(&Env) -> String,
    /// Decodes the file of a master key.
    pub decode_master_key: MasterKeyDecoder,
    /// Parses the rules of `backup prune`, which are those of a snapshot schedule without locks.
    pub parse_retention: fn(&str) -> Option<Retention>,
    /// Validates a provisioning file, and reads the secrets that it refers to on this machine.
    pub read_plan_secrets: PlanReader,
    /// Checks an erasure code, such as `4+2`.
    pub check_erasure: SyntaxCheck,
    /// Checks the kind of a disk.
    pub check_disk_kind: SyntaxCheck,
    /// Checks the URL of a tier. The error does not quote the URL, which may contain a password.
    pub check_tier_url: SyntaxCheck,
    /// The warning that is shown before a disk is added to a store without parity.
    pub no_parity_warning: &'static str,
}
