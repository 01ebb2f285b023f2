//! `mc anonymous`, formerly `mc policy`: anonymous access and bucket policies.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use s3_client::{Scope, printable_json};
use serde_json::{Value, json};

use super::target::Target;
use crate::arguments::Openness as Permission;
use crate::commands::public::{Openness, grants_of, levels, policy_of};
use crate::commands::settings::policy::print_links;
use crate::mc::{success, with_native};
use crate::services::place::Remote;
use crate::settings::policy;
use crate::terminal::plain;
use crate::{Result, Shell};

#[derive(Debug, Args)]
pub(crate) struct Anonymous {
    #[command(subcommand)]
    action: Action,
    /// Include subfolders in `links`. Permissions always include them.
    #[arg(short, long, global = true)]
    recursive: bool,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Set the permissions of anonymous users for a bucket, or for ALIAS/BUCKET/PREFIX.
    Set {
        /// Grant anonymous users `download` (list and read), `upload` (write and delete), `public` (both) or `none`.
        ///
        /// `none` also removes the anonymous grants for longer prefixes. For a whole bucket, it disables public ACLs.
        #[arg(hide_possible_values = true)]
        permission: Permission,
        #[command(flatten)]
        target: Target,
    },
    /// Replace the bucket policy.
    SetJson {
        /// Read the policy from this JSON file.
        file: PathBuf,
        #[command(flatten)]
        target: Target,
    },
    /// Show the permission that is set for a bucket or a prefix.
    Get(Target),
    /// Print the bucket policy.
    GetJson(Target),
    /// List the prefixes that have anonymous permissions.
    List(Target),
    /// Print the URLs that anonymous users may read.
    Links(Target),
    #[command(hide = true)]
    Download(Target),
    #[command(hide = true)]
    Upload(Target),
    #[command(hide = true)]
    Public(Target),
    #[command(hide = true)]
    None(Target),
}

impl Anonymous {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        match self.action {
            Action::Set { permission, target } => set(shell, &target, permission).await,
            Action::Download(target) => set(shell, &target, Permission::Download).await,
            Action::Upload(target) => set(shell, &target, Permission::Upload).await,
            Action::Public(target) => set(shell, &target, Permission::Public).await,
            Action::None(target) => set(shell, &target, Permission::None).await,
            Action::SetJson { file, target } => {
                policy::import_of_minio(&target.bucket(shell)?, &file).await?;
                let text = format!("Access permission for `{}` is set from `{}`", target.place, file.display());
                success(shell, fields("set-json", &target, &file.to_string_lossy()), &text)
            }
            Action::Get(target) => {
                let (permission, fields) = get(shell, &target, "get").await?;
                success(shell, fields, &format!("Access permission for `{}` is `{permission}`", target.place))
            }
            Action::GetJson(target) => {
                let (_, fields) = get(shell, &target, "get-json").await?;
                let document = fields.get("anonymous").map_or_else(|| "{}".to_owned(), Value::to_string);
                shell.output.report(&fields, || printable_json(&document).into_owned())
            }
            Action::List(target) => list(shell, &prefix(shell, &target)?).await,
            Action::Links(target) => {
                let keys = prefix(shell, &target)?;
                print_links(shell, &keys, Scope { prefix: &keys.key, is_folded: !self.recursive }).await
            }
        }
    }
}

async fn set(shell: &Shell, target: &Target, permission: Permission) -> Result<()> {
    let openness = match permission {
        Permission::None => Openness::Private,
        Permission::Download => Openness::ReadOnly,
        Permission::Upload => Openness::WriteOnly,
        Permission::Public => Openness::ReadWrite,
    };
    let keys = prefix(shell, target)?;
    let (permission, native) = permission_of(&shell.change_public(&keys, openness).await?, &keys).await?;
    let text = format!("Access permission for `{}` is set to `{permission}`", target.place);
    success(shell, with_native(fields("set", target, permission), native), &text)
}

async fn get(shell: &Shell, target: &Target, operation: &str) -> Result<(&'static str, Value)> {
    let keys = prefix(shell, target)?;
    let policy = policy_of(&keys).await?;
    let (permission, native) = permission_of(&policy, &keys).await?;
    let mut fields = with_native(fields(operation, target, permission), native);
    if has_statements(&policy) {
        fields["anonymous"] = policy;
    }
    Ok((permission, fields))
}

async fn list(shell: &Shell, keys: &Remote) -> Result<()> {
    for (pattern, level) in levels::levels(&policy_of(keys).await?, keys) {
        let allow = match level {
            Openness::ReadOnly => "readonly",
            Openness::WriteOnly => "writeonly",
            Openness::ReadWrite => "readwrite",
            _ => "none",
        };
        let resource = format!("{}/{pattern}", keys.bucket);
        let text = plain(&format!("{resource} => {allow}"));
        shell.output.report(&json!({ "resource": resource, "allow": allow }), || text)?;
    }
    Ok(())
}

fn prefix(shell: &Shell, target: &Target) -> Result<Remote> {
    Remote::parse(&shell.services, target.place.trim_end_matches('*'))?.in_bucket()
}

/// Returns the permission of `keys` in the terms of `mc`, and Stonecrop's keys for all grants of the bucket.
async fn permission_of(policy: &Value, keys: &Remote) -> Result<(&'static str, Value)> {
    let grants = grants_of(keys, policy).await?.grants;
    let actions = BTreeSet::from_iter(grants.iter().flat_map(|(actions, _)| actions));
    let resources = BTreeSet::from_iter(grants.iter().flat_map(|(_, resources)| resources));
    let permission = match levels::level_of(policy, keys) {
        Openness::ReadOnly => "download",
        Openness::WriteOnly => "upload",
        Openness::ReadWrite => "public",
        _ if has_statements(policy) || !grants.is_empty() => "custom",
        _ => "private",
    };
    Ok((permission, json!({ "actions": actions, "resources": resources })))
}

fn has_statements(policy: &Value) -> bool {
    policy["Statement"].get(0).is_some()
}

fn fields(operation: &str, target: &Target, permission: &str) -> Value {
    json!({ "operation": operation, "status": "success", "bucket": target.place, "permission": permission })
}
