//! `mc version`: the versioning of a bucket.

use clap::Subcommand;
use serde_json::json;

use super::target::Target;
use crate::mc::{success, with_native};
use crate::settings::versioning::{self, Exclusions, Versioning};
use crate::{Result, Shell};

#[derive(Debug, Subcommand)]
pub(crate) enum Version {
    /// Enable versioning, which keeps overwritten and deleted objects.
    Enable {
        #[command(flatten)]
        target: Target,
        /// Do not version these prefixes, separated by commas. Only a MinIO server supports this.
        #[arg(long, value_name = "PREFIXES", value_delimiter = ',')]
        excluded_prefixes: Vec<String>,
        /// Do not version folder markers. Only a MinIO server supports this.
        #[arg(long)]
        exclude_folders: bool,
    },
    /// Suspend versioning. Existing versions are kept.
    Suspend(Target),
    /// Show the versioning state.
    Info(Target),
}

impl Version {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        let (operation, state, target) = match self {
            Self::Enable { target, excluded_prefixes: mut prefixes, exclude_folders: has_folders } => {
                prefixes.retain(|prefix| !prefix.is_empty());
                versioning::enable(&target.bucket(shell)?, &Exclusions { prefixes, has_folders }).await?;
                ("enable", "enabled", target)
            }
            Self::Suspend(target) => {
                versioning::suspend(&target.bucket(shell)?).await?;
                ("suspend", "suspended", target)
            }
            Self::Info(target) => return info(shell, &target).await,
        };
        let (place, native) = (&target.place, json!({ "action": operation, "bucket": target.bucket(shell)?.bucket }));
        // `mc` fills `versioning` only for `info`.
        let fields = json!({ "Op": operation, "url": place, "versioning": { "status": "", "MFADelete": "" } });
        success(shell, with_native(fields, native), &format!("{place} versioning is {state}"))
    }
}

async fn info(shell: &Shell, target: &Target) -> Result<()> {
    let Versioning { status, mfa_delete, exclusions } = versioning::read(&target.bucket(shell)?).await?;
    let mut state = json!({ "status": status, "MFADelete": mfa_delete });
    if !exclusions.prefixes.is_empty() {
        state["ExcludedPrefixes"] = exclusions.prefixes.into();
    }
    if exclusions.has_folders {
        state["ExcludeFolders"] = true.into();
    }
    let text = match status.to_lowercase().as_str() {
        "" => format!("{} is un-versioned", target.place),
        status => format!("{} versioning is {status}", target.place),
    };
    success(shell, json!({ "Op": "info", "url": target.place, "versioning": state }), &text)
}
