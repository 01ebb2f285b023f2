//! `stonecrop tag`. Each subcommand prints the resulting tags.

use serde_json::json;

use super::{report, select};
use crate::arguments::With;
use crate::arguments::settings::TagCommand;
use crate::services::place::Remote;
use crate::settings::tags::{self, Tags};
use crate::{Result, Shell};

pub(crate) async fn run(shell: &Shell, command: TagCommand) -> Result<()> {
    let print = |target: &Remote, tags: Tags| {
        let text = Vec::from_iter(tags.iter().map(|(key, value)| format!("{key}={value}"))).join(", ");
        report(shell, target, json!({ "tags": tags }), if tags.is_empty() { "no tags" } else { &text })
    };
    match command {
        TagCommand::List(With { own, .. }) => select(shell, own)?.for_each(shell, tags::read, print).await,
        TagCommand::Set(With { own, .. }) => {
            let (selection, added) = (select(shell, own.objects)?, tags::collect(&own.tags)?);
            let set = async |target: &Remote| {
                let mut tags = if own.replace { Tags::new() } else { tags::read(target).await? };
                tags.extend(added.clone());
                tags::write(target, &tags).await.map(|()| tags)
            };
            selection.for_each(shell, set, print).await
        }
        TagCommand::Delete(With { own, .. }) => {
            let selection = select(shell, own.objects)?;
            let delete = async |target: &Remote| {
                let mut tags = if own.all { Tags::new() } else { tags::read(target).await? };
                tags.retain(|key, _| !own.keys.contains(key));
                tags::write(target, &tags).await.map(|()| tags)
            };
            selection.for_each(shell, delete, print).await
        }
    }
}
