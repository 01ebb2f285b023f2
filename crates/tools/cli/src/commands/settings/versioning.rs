//! `stonecrop versioning`.

use serde_json::json;

use super::{bucket, report};
use crate::arguments::With;
use crate::arguments::settings::{VersioningCommand, VersioningState};
use crate::settings::versioning::{self, Exclusions};
use crate::{Result, Shell};

pub(crate) async fn run(shell: &Shell, command: VersioningCommand) -> Result<()> {
    let (bucket, state) = match command {
        VersioningCommand::Status(With { own, .. }) => {
            let bucket = bucket(shell, &own.bucket)?;
            let status = versioning::read(&bucket).await?.status;
            (bucket, if status.is_empty() { "off".to_owned() } else { status.to_lowercase() })
        }
        VersioningCommand::Set(With { own, .. }) => {
            let bucket = bucket(shell, &own.bucket)?;
            let state = match own.state {
                VersioningState::Enabled => {
                    versioning::enable(&bucket, &Exclusions::default()).await.and(Ok("enabled"))
                }
                VersioningState::Suspended => versioning::suspend(&bucket).await.and(Ok("suspended")),
            };
            (bucket, state?.to_owned())
        }
    };
    report(shell, &bucket, json!({ "versioning": state }), &format!("versioning is {state}"))
}
