//! `mc admin policy`.

use std::io::Write;
use std::path::PathBuf;

use clap::Subcommand;
use minio_wire::Operation;
use serde_json::{Value, json};

use super::attachment::{Association, Change, Entities, OlderAssociation};
use super::entries;
use super::server::{Named, Target};
use crate::mc::success;
use crate::settings::file::read_text;
use crate::{Error, Result, Shell};

#[derive(Debug, Subcommand)]
pub(in crate::mc) enum Policy {
    /// Create a policy, or replace its document.
    #[command(alias = "add")]
    Create {
        #[command(flatten)]
        policy: Named,
        /// Read the document from this file.
        file: PathBuf,
    },
    /// List the policies.
    #[command(visible_alias = "ls")]
    List(Target),
    /// Print a policy.
    Info {
        #[command(flatten)]
        policy: Named,
        /// Also write the document to this file.
        #[arg(long, short = 'f', value_name = "FILE")]
        policy_file: Option<PathBuf>,
    },
    /// Delete a policy that is not attached.
    #[command(visible_alias = "rm")]
    Remove(Named),
    /// Attach policies to a user or group.
    Attach(Association),
    /// Detach policies from a user or group.
    Detach(Association),
    /// List the attachments of policies.
    Entities(Entities),
    #[command(hide = true)]
    Set(OlderAssociation),
    #[command(hide = true)]
    Update(OlderAssociation),
    #[command(hide = true)]
    Unset(OlderAssociation),
}

impl Policy {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        match self {
            Self::Create { policy: Named { target, name }, file } => {
                target.send(shell, Operation::AddPolicy, &[("name", &name)], &read_text(&file)?).await?;
                success(shell, fields(&name), &format!("Created policy `{name}` successfully."))
            }
            Self::List(target) => {
                let policies = target.read(shell, Operation::ListPolicies, &[]).await?;
                entries(&policies).try_for_each(|(name, _)| success(shell, fields(name), name))
            }
            Self::Info { policy, policy_file } => describe(shell, &policy, policy_file).await,
            Self::Remove(Named { target, name }) => {
                target.send(shell, Operation::RemovePolicy, &[("name", &name)], "").await?;
                success(shell, fields(&name), &format!("Removed policy `{name}` successfully."))
            }
            Self::Attach(association) => association.apply(shell, Change::Attach).await,
            Self::Detach(association) => association.apply(shell, Change::Detach).await,
            Self::Entities(entities) => entities.run(shell).await,
            Self::Set(older) => older.replace(shell).await,
            Self::Update(older) => older.parse()?.apply(shell, Change::Attach).await,
            Self::Unset(older) => older.parse()?.apply(shell, Change::Detach).await,
        }
    }
}

async fn describe(shell: &Shell, Named { target, name }: &Named, file: Option<PathBuf>) -> Result<()> {
    let policy = target.read(shell, Operation::GetPolicy, &[("name", name), ("v", "2")]).await?;
    if let Some(path) = file {
        // A pipe or a device cannot be truncated.
        let emptied = env::UserFiles
            .create_or_open(&path)
            .and_then(|file| if file.metadata()?.is_file() { file.set_len(0).map(|()| file) } else { Ok(file) });
        let written = emptied.and_then(|mut file| writeln!(file, "{:#}", policy["Policy"]));
        written.map_err(Error::file("write", &path))?;
    }
    let fields = json!({ "policy": name, "policyInfo": policy, "isGroup": false });
    success(shell, fields, &s3_client::printable_json(&policy.to_string()))
}

fn fields(name: &str) -> Value {
    json!({ "policy": name, "policyInfo": { "PolicyName": "", "Policy": null }, "isGroup": false })
}
