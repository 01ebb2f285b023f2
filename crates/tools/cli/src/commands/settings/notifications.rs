//! `stonecrop notification` and `stonecrop watch`.

use s3_client::size;
use serde_json::json;

use super::{bucket, report, report_deleted, report_rules};
use crate::arguments::With;
use crate::arguments::settings::{NewNotification, NotificationCommand, WatchArguments};
use crate::settings::notifications::{self, Rule, event_names};
use crate::settings::{EventFilter, Listener};
use crate::terminal::plain;
use crate::{Result, Shell};

pub(crate) async fn run(shell: &Shell, command: NotificationCommand) -> Result<()> {
    match command {
        NotificationCommand::List(With { own, .. }) => {
            let bucket = bucket(shell, &own.bucket)?;
            let rows =
                notifications::list(&bucket).await?.into_iter().map(|Rule { id, arn, events, prefix, suffix }| {
                    let fields = json!({ "id": id, "arn": arn, "events": events, "prefix": prefix, "suffix": suffix });
                    (fields, [id, arn, prefix, suffix, events.join(",")])
                });
            report_rules(shell, &bucket, ["ID", "TARGET", "PREFIX", "SUFFIX", "EVENTS"], rows.collect())
        }
        NotificationCommand::Create(With { own, .. }) => create(shell, own).await,
        NotificationCommand::Delete(With { own, .. }) => {
            let bucket = bucket(shell, &own.bucket)?;
            match &own.id {
                Some(id) => notifications::delete(&bucket, &|rule| rule.id == *id || rule.arn == *id).await?,
                None => notifications::delete_all(&bucket).await?,
            }
            report_deleted(shell, &bucket, own.id.as_deref())
        }
    }
}

pub(crate) async fn watch(shell: &Shell, flags: WatchArguments) -> Result<()> {
    let target = shell.snapshots().keys_named(&flags.place)?;
    let filter = EventFilter { events: event_names(&flags.events)?, suffix: flags.suffix.unwrap_or_default() };
    let mut listener = Listener::open(shell, &target, &filter).await?;
    shell.output.notice(&plain(&format!("watching {}", target.shown())));
    loop {
        let event = listener.next().await?;
        let mut fields = json!(event);
        fields["status"] = "success".into();
        let (size, name) = (size(event.size), target.shown_key(&event.key));
        shell.output.report(&fields, || plain(&format!("{}  {size:>9}  {}  {name}", event.time, event.name)))?;
    }
}

async fn create(shell: &Shell, NewNotification { source, target, id }: NewNotification) -> Result<()> {
    let place = shell.snapshots().keys_named(&source.place)?;
    let bucket = place.at("");
    let rule = Rule {
        id: id.unwrap_or_else(|| format!("{:020x}", shell.env.random_u128() >> 48)),
        arn: if target.starts_with("arn:") { target } else { format!("arn:stonecrop:sqs::{target}") },
        events: event_names(&source.events)?,
        prefix: place.key,
        suffix: source.suffix.unwrap_or_default(),
    };
    let id = notifications::create(&bucket, &rule).await?.unwrap_or(rule).id;
    report(shell, &bucket, json!({ "action": "create", "id": id }), &format!("rule {id} is set"))
}
