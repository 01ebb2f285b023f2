//! `stonecrop bucket-policy`.

use s3_client::Scope;
use serde_json::json;

use super::{bucket, export, report};
use crate::arguments::With;
use crate::arguments::settings::PolicyCommand;
use crate::commands::public::levels;
use crate::services::place::Remote;
use crate::settings::{policy, refused};
use crate::{Result, Shell};

pub(crate) async fn run(shell: &Shell, command: PolicyCommand) -> Result<()> {
    match command {
        PolicyCommand::Export(With { own, .. }) => {
            let bucket = bucket(shell, &own.bucket)?;
            export(shell, &policy::read(&bucket).await?.ok_or_else(|| refused(&bucket, "the bucket has no policy"))?)
        }
        PolicyCommand::Import(With { own, .. }) => {
            let bucket = bucket(shell, &own.bucket)?;
            policy::import(&bucket, &own.file).await?;
            report(shell, &bucket, json!({ "action": "import" }), "replaced the policy")
        }
        PolicyCommand::Delete(With { own, .. }) => {
            let bucket = bucket(shell, &own.bucket)?;
            policy::delete(&bucket).await?;
            report(shell, &bucket, json!({ "action": "delete" }), "deleted the policy")
        }
        PolicyCommand::Links(With { own, .. }) => {
            let target = shell.snapshots().keys_named(&own.place)?;
            print_links(shell, &target, Scope { prefix: &target.key, is_folded: false }).await
        }
    }
}

/// Prints the URLs in `scope` that the policy opens for anonymous reading.
pub(crate) async fn print_links(shell: &Shell, bucket: &Remote, scope: Scope<'_>) -> Result<()> {
    let print = |object: &Remote| {
        let url = format!("{}/{}/{}", object.service.endpoint(), object.bucket, s3_wire::uri::encode_path(&object.key));
        shell.output.report(&json!({ "status": "success", "url": url }), || url)
    };
    levels::for_each_link(bucket, scope, &print).await
}
