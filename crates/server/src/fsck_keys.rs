//! The part of `stonecrop fsck` that checks the keys of encrypted objects.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::Path;

use cli::terminal::plain;
use encryption::MASTER_KEY_NAME;
use env::Env;
use keyring::{KeyServiceConfig, KeysConfig, MASTER, envelopes, stored_master_keys, with_minio_key};
use s3_wire::snapshots::{KeyUsage, KeyUsagePage};
use serde::Serialize;

use crate::stack::Stack;

/// The encryption keys that stored objects need and that `stonecrop fsck` did not have.
#[derive(Default, Serialize)]
pub(crate) struct KeyReport {
    /// The buckets, forks and snapshots with versions that cannot be decrypted.
    missing_keys: Vec<KeyUsage>,
    /// The named keys that objects need, and that could not be checked because no key file was given.
    unchecked_keys: BTreeSet<String>,
}

impl KeyReport {
    /// Tries the stored master keys and the keys of `key_file` on every encrypted version.
    ///
    /// # Errors
    ///
    /// Fails if the key file or the metadata cannot be read.
    pub(crate) async fn check(stack: &Stack, key_file: Option<&Path>) -> anyhow::Result<Self> {
        let env = Env::real();
        // A random key stands in for a lost master key. It decrypts nothing, so every version that needs the lost key
        // is reported.
        let on_disks = Env { files: cluster::LocalMetadata::of(&stack.cluster).files(), ..env.clone() };
        let mut masters = stored_master_keys(&on_disks, &stack.cluster).await?;
        masters.push((MASTER.generate)(&env));
        let service = key_file.map(|path| KeyServiceConfig::File(path.to_owned()));
        let config = KeysConfig { service, s3_key: None, lost_keys: Vec::new() };
        let config = with_minio_key(&env, &stack.cluster, &masters, &config).await?;
        stack.store.keys().unlock(envelopes(&env, &masters, &config, &[])?);
        let rows = KeyUsagePage::sum_all(|after| async move { s3::key_usage_page(&stack.store, &after).await }).await?;
        let mut report = Self::default();
        for row in rows.into_iter().filter(|row| 0 < row.unreadable) {
            if key_file.is_some() || row.key == MASTER_KEY_NAME {
                report.missing_keys.push(row);
            } else {
                report.unchecked_keys.insert(row.key);
            }
        }
        Ok(report)
    }

    /// Returns whether no encryption key is known to be missing.
    pub(crate) fn is_clean(&self) -> bool {
        self.missing_keys.is_empty()
    }

    /// Returns a line of text for each finding about missing or unchecked encryption keys.
    pub(crate) fn text(&self) -> Result<String, std::fmt::Error> {
        let mut text = String::new();
        for KeyUsage { key, bucket, kind, unreadable, .. } in &self.missing_keys {
            let (key, bucket, versions) = (plain(key), plain(bucket), s3_client::count(*unreadable, "version"));
            writeln!(text, "the key {key} is missing: {versions} in the {kind} {bucket} cannot be decrypted")?;
        }
        for key in &self.unchecked_keys {
            let advice = "pass --key-file, or run `stonecrop key usage` on the running server";
            writeln!(text, "the key {} is required but was not checked: {advice}", plain(key))?;
        }
        Ok(text)
    }
}
