//! `stonecrop lifecycle`.

use s3_client::configuration::lifecycle::{describe_actions, describe_conditions};
use serde_json::json;

use super::{bucket, export, report, report_deleted, report_rules, select};
use crate::arguments::settings::{LifecycleCommand, RestoreArguments, RuleChange};
use crate::arguments::{Confirmed, With};
use crate::services::place::Remote;
use crate::settings::lifecycle::{self, LIFECYCLE};
use crate::settings::{Node, refused, restore};
use crate::terminal::Consent;
use crate::{Result, Shell};

pub(crate) async fn run(shell: &Shell, command: LifecycleCommand) -> Result<()> {
    match command {
        LifecycleCommand::List(With { own, .. }) => {
            let bucket = bucket(shell, &own.bucket)?;
            list(shell, &bucket, &lifecycle::read(&bucket).await?)
        }
        LifecycleCommand::Create(With { own: Confirmed { own, yes }, .. }) => {
            let bucket = bucket(shell, &own.bucket)?;
            if shell.asking(yes).consent == Consent::Ask {
                confirm_expiry(&bucket, [&lifecycle::preview(&shell.env, &bucket, None, &own.change).await?])?;
            }
            let id = lifecycle::create(&shell.env, &bucket, own.id, &own.change).await?;
            report(shell, &bucket, json!({ "action": "create", "id": id }), &format!("rule {id} is set"))
        }
        LifecycleCommand::Set(With { own: Confirmed { own, yes }, .. }) => {
            let (bucket, id) = (bucket(shell, &own.bucket)?, own.id);
            let change = RuleChange { enable: own.enable, unset: own.unset, ..own.change };
            if shell.asking(yes).consent == Consent::Ask {
                confirm_expiry(&bucket, [&lifecycle::preview(&shell.env, &bucket, Some(&id), &change).await?])?;
            }
            lifecycle::edit(&shell.env, &bucket, &id, &change).await?;
            report(shell, &bucket, json!({ "action": "set", "id": id }), &format!("changed rule {id}"))
        }
        LifecycleCommand::Delete(With { own, .. }) => {
            let bucket = bucket(shell, &own.bucket)?;
            match &own.id {
                Some(id) => lifecycle::delete(&bucket, id).await?,
                None => LIFECYCLE.delete(&bucket).await?,
            }
            report_deleted(shell, &bucket, own.id.as_deref())
        }
        LifecycleCommand::Export(With { own, .. }) => {
            let bucket = bucket(shell, &own.bucket)?;
            let configuration = lifecycle::read(&bucket).await?;
            configuration.find("Rule").ok_or_else(|| refused(&bucket, "the bucket has no lifecycle rules"))?;
            export(shell, &lifecycle::to_json(configuration))
        }
        LifecycleCommand::Import(With { own: Confirmed { own, yes }, .. }) => {
            let bucket = bucket(shell, &own.source.bucket)?;
            let configuration = lifecycle::read_file(&own.source.file)?;
            if !own.dry_run {
                if shell.asking(yes).consent == Consent::Ask {
                    confirm_expiry(&bucket, configuration.all("Rule"))?;
                }
                lifecycle::write(&bucket, configuration.clone()).await?;
            }
            list(shell, &bucket, &configuration)
        }
        LifecycleCommand::Restore(With { own, .. }) => restore_objects(shell, own).await,
    }
}

/// Asks for confirmation if any of `rules` deletes objects or versions.
fn confirm_expiry<'a>(bucket: &Remote, rules: impl IntoIterator<Item = &'a Node>) -> Result<()> {
    let deletes = |rule: &&Node| {
        rule.text_at("Status") == "Enabled" && rule.children.iter().any(|action| action.name.ends_with("Expiration"))
    };
    let describe = |rule: &Node| {
        let conditions = describe_conditions(rule);
        let objects = if conditions.is_empty() { "all objects".to_owned() } else { conditions.join(", ") };
        format!("{objects}: {}", describe_actions(rule).join(", "))
    };
    let effects = Vec::from_iter(rules.into_iter().filter(deletes).map(describe)).join("; ");
    if effects.is_empty() {
        return Ok(());
    }
    Consent::Ask.confirm(&format!("Delete existing and future data in {} automatically ({effects})?", bucket.shown()))
}

async fn restore_objects(shell: &Shell, RestoreArguments { objects, days, wait }: RestoreArguments) -> Result<()> {
    let selection = select(shell, objects)?.of_objects()?;
    let requested = |object: &Remote, ()| report(shell, object, json!({ "restore": "requested" }), "restore requested");
    selection.for_each(shell, async |object| restore::request(object, days).await, requested).await?;
    if wait && shell.failures() == 0 {
        let restored = |object: &Remote, ()| report(shell, object, json!({ "restore": "completed" }), "restored");
        selection.for_each(shell, async |object| restore::wait(&shell.env, object).await, restored).await?;
    }
    Ok(())
}

fn list(shell: &Shell, bucket: &Remote, configuration: &Node) -> Result<()> {
    let rows = configuration.all("Rule").map(|rule| {
        let conditions = describe_conditions(rule);
        let objects = if conditions.is_empty() { "all".to_owned() } else { conditions.join(", ") };
        let actions = describe_actions(rule).join("; ");
        let id = rule.text_at("ID");
        let cells = [id.to_owned(), rule.text_at("Status").to_lowercase(), objects, actions];
        (json!({ "id": id, "rule": lifecycle::rule_to_json(rule) }), cells)
    });
    report_rules(shell, bucket, ["ID", "STATE", "OBJECTS", "ACTIONS"], rows.collect())
}
