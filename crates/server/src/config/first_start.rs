//! Provisioning settings: the buckets and identities to create at the first start.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use env::{Env, Files, OpenMode, read_text};
use provision::{Plan, SecretSource};
use serde::Deserialize;

use super::Error;

/// Maximum size of a provisioning file, in bytes.
const FILE_SIZE_MAX: u64 = 16 * 1024 * 1024;

#[derive(Debug, Default, Args, Deserialize)]
#[command(next_help_heading = "First start")]
#[serde(default)]
pub(super) struct FirstStartSettings {
    /// Create this bucket once at startup, such as `photos` or `photos:download,versioned`.
    ///
    /// The options are private (the default), download, upload, public, versioned and locked. Without credentials,
    /// anyone can list and read objects with download, write and delete them with upload, and do both with public. The
    /// option locked enables Object Lock and versioning. Repeat the flag, or separate several buckets with spaces.
    /// Manual changes and deletions are never reverted.
    #[arg(long, value_name = "BUCKET[:OPTIONS]", env = "STONECROP_CREATE_BUCKET", value_delimiter = ' ')]
    create_bucket: Option<Vec<String>>,

    /// Create the buckets, users, groups and policies in this provisioning file (TOML, JSON or YAML).
    ///
    /// A later start applies the changes of the file, and revokes the access that it no longer grants. Manual changes
    /// and deletions are never reverted. See docs/operate/provisioning.md.
    #[arg(long, value_name = "FILE", env = "STONECROP_PROVISION")]
    provision: Option<PathBuf>,
}

impl FirstStartSettings {
    pub(super) fn check(self, files: &dyn Files, lifecycle_day: Duration) -> Result<Plan, Error> {
        let mut plan = match &self.provision {
            Some(path) => read(path, files, lifecycle_day)?,
            None => Plan::default(),
        };
        let refused = |reason| Error::Bucket { reason };
        plan.add_buckets(&self.create_bucket.unwrap_or_default()).map_err(refused)?;
        Ok(plan)
    }
}

fn read(path: &Path, files: &dyn Files, lifecycle_day: Duration) -> Result<Plan, Error> {
    let read_error = |source| Error::ReadPlan { path: path.to_owned(), source };
    let file = files.open(path, OpenMode::Read).map_err(read_error)?;
    let size = file.size().map_err(read_error)?;
    let size = usize::try_from(size).ok().filter(|size| *size as u64 <= FILE_SIZE_MAX);
    let size = size.ok_or_else(|| read_error(std::io::ErrorKind::FileTooLarge.into()))?;
    let mut bytes = vec![0; size];
    file.read_exact_at(&mut bytes, 0).map_err(read_error)?;
    let name = path.to_string_lossy();
    Plan::read(&name, &bytes, lifecycle_day, &mut |source| read_secret(files, path, source))
        .map_err(|faults| Error::Plan { path: path.to_owned(), faults })
}

/// Validates the `content` of the provisioning file at `path` for a client, and returns the secrets that it refers to.
pub(crate) fn read_plan_secrets(env: &Env, path: &Path, content: &str) -> anyhow::Result<BTreeMap<String, String>> {
    // The server parses the file again, with its own length of a day.
    let lifecycle_day = Duration::from_secs(24 * 3600);
    let mut secrets = BTreeMap::new();
    let plan = Plan::read(&path.to_string_lossy(), content.as_bytes(), lifecycle_day, &mut |source| {
        let secret = read_secret(env.files.as_ref(), path, source)?;
        secrets.insert(source.to_string(), secret.clone());
        Ok(secret)
    });
    plan.map_err(|faults| Error::Plan { path: path.to_owned(), faults })?;
    Ok(secrets)
}

/// Reads a secret of the provisioning file at `plan`. A relative path starts at the directory of that file.
fn read_secret(files: &dyn Files, plan: &Path, source: SecretSource<'_>) -> Result<String, String> {
    match source {
        SecretSource::File(path) => {
            let text = read_text(files, &plan.parent().unwrap_or(plan).join(path));
            text.map(|text| text.as_str().to_owned()).map_err(|error| format!("{error:#}"))
        }
        // The name is not quoted, because a shell may have replaced it with the secret.
        SecretSource::Variable(name) => std::env::var_os(name)
            .and_then(|value| value.into_string().ok())
            .ok_or_else(|| "the variable is not set".to_owned()),
    }
}
