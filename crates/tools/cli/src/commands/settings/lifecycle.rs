//! `stonecrop lifecycle`.

use s3_client::{count, size};
use serde_json::json;

use super::{bucket, export, report, report_deleted, report_rules, select};
use crate::arguments::With;
use crate::arguments::settings::{LifecycleCommand, RestoreArguments, RuleChange};
use crate::services::place::Remote;
use crate::settings::lifecycle::{self, LIFECYCLE, RULE_ATTRIBUTES};
use crate::settings::{Node, refused, restore};
use crate::{Result, Shell};

pub(crate) async fn run(shell: &Shell, command: LifecycleCommand) -> Result<()> {
    match command {
        LifecycleCommand::List(With { own, .. }) => {
            let bucket = bucket(shell, &own.bucket)?;
            list(shell, &bucket, &lifecycle::read(&bucket).await?)
        }
        LifecycleCommand::Create(With { own, .. }) => {
            let bucket = bucket(shell, &own.bucket)?;
            let id = lifecycle::create(&shell.env, &bucket, own.id, &own.change).await?;
            report(shell, &bucket, json!({ "action": "create", "id": id }), &format!("rule {id} is set"))
        }
        LifecycleCommand::Set(With { own, .. }) => {
            let (bucket, id) = (bucket(shell, &own.bucket)?, own.id);
            let change = RuleChange { enable: own.enable, unset: own.unset, ..own.change };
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
        LifecycleCommand::Import(With { own, .. }) => {
            let bucket = bucket(shell, &own.source.bucket)?;
            let configuration = lifecycle::read_file(&own.source.file)?;
            if !own.dry_run {
                lifecycle::write(&bucket, configuration.clone()).await?;
            }
            list(shell, &bucket, &configuration)
        }
        LifecycleCommand::Restore(With { own, .. }) => restore_objects(shell, own).await,
    }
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
        let conditions = Vec::from_iter(lifecycle::conditions(rule).children.iter().map(describe_field));
        let objects = if conditions.is_empty() { "all".to_owned() } else { conditions.join(", ") };
        let actions = rule.children.iter().filter(|child| !RULE_ATTRIBUTES.contains(&child.name.as_str()));
        let actions = Vec::from_iter(actions.map(describe_action)).join("; ");
        let id = rule.text_at("ID");
        let cells = [id.to_owned(), rule.text_at("Status").to_lowercase(), objects, actions];
        (json!({ "id": id, "rule": lifecycle::rule_to_json(rule) }), cells)
    });
    report_rules(shell, bucket, ["ID", "STATE", "OBJECTS", "ACTIONS"], rows.collect())
}

fn describe_action(action: &Node) -> String {
    let verb = match action.name.as_str() {
        "Expiration" => "expire",
        "Transition" => "move",
        "NoncurrentVersionExpiration" => "expire noncurrent versions",
        "NoncurrentVersionTransition" => "move noncurrent versions",
        "AbortIncompleteMultipartUpload" => "abort uploads",
        other => other,
    };
    let mut fields = Vec::from_iter(action.children.iter().map(describe_field));
    fields.sort();
    format!("{verb} {}", fields.join(" "))
}

fn describe_field(field: &Node) -> String {
    let text = field.text.as_str();
    match (field.name.as_str(), text.parse::<u64>()) {
        ("Prefix", _) => format!("prefix \"{text}\""),
        ("Tag", _) => format!("tag {}={}", field.text_at("Key"), field.text_at("Value")),
        ("ObjectSizeGreaterThan", Ok(bytes)) => format!("larger than {}", size(bytes)),
        ("ObjectSizeLessThan", Ok(bytes)) => format!("smaller than {}", size(bytes)),
        ("Days" | "NoncurrentDays" | "DaysAfterInitiation", Ok(days)) => format!("after {}", count(days, "day")),
        ("Date", _) => format!("from {}", text.get(..10).unwrap_or(text)),
        ("StorageClass", _) => format!("to {text}"),
        ("NewerNoncurrentVersions", _) => format!("except the newest {text}"),
        ("ExpiredObjectDeleteMarker", _) if text == "true" => "delete markers without versions".to_owned(),
        (name, _) => format!("{name}={text}"),
    }
}
