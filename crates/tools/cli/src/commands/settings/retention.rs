//! `stonecrop retention`. A bucket without --recursive stands for its default retention.

use s3_client::count;
use s3_wire::timestamp;
use serde_json::json;

use super::{report, select};
use crate::arguments::With;
use crate::arguments::settings::{NewRetention, Period, RetentionCommand, RetentionMode, RetentionTarget};
use crate::services::place::Remote;
use crate::settings::lock::{self, Governance, Retention};
use crate::settings::{Selection, refused};
use crate::terminal::Consent;
use crate::{Error, Result, Shell};

pub(crate) async fn run(shell: &Shell, command: RetentionCommand) -> Result<()> {
    match command {
        RetentionCommand::Status(With { own, .. }) => {
            let selection = select(shell, own)?;
            if selection.is_bucket() {
                return print_default(shell, &selection.target).await;
            }
            selection.for_each(shell, lock::read_retention, |object, found| print(shell, object, found)).await
        }
        RetentionCommand::Set(With { own, .. }) => set(shell, own).await,
        RetentionCommand::Delete(With { own, .. }) => {
            let (selection, governance) = resolve(shell, own)?;
            if !selection.is_bucket() {
                return write(shell, &selection, None, governance).await;
            }
            lock::require(&selection.target).await?;
            lock::write_default(&selection.target, None).await?;
            print_default(shell, &selection.target).await
        }
    }
}

async fn set(
    shell: &Shell,
    NewRetention { target, mode, period, until, enable_lock, yes }: NewRetention,
) -> Result<()> {
    let (selection, governance) = resolve(shell, target)?;
    let (target, name) = (&selection.target, selection.target.shown());
    let consent = if yes || mode == RetentionMode::Governance { Consent::Given } else { Consent::Ask };
    if selection.is_bucket() {
        let period = period.ok_or(Error::Usage("a default retention requires a period instead of --until"))?;
        if !enable_lock && !lock::is_enabled(target).await? {
            return Err(refused(target, "object lock is not enabled: pass --enable-lock to enable it permanently"));
        }
        if enable_lock && consent == Consent::Given {
            shell.asking(yes).consent.confirm(&format!("Permanently enable object lock for {name}?"))?;
        }
        if let Some(warning) = lock::transition_warning(target).await {
            shell.output.notice(&warning);
        }
        consent.confirm(&format!("Make new objects in {name} undeletable for {}?", describe(period)))?;
        lock::write_default(target, Some((mode, period))).await?;
        return print_default(shell, target).await;
    }
    if enable_lock {
        return Err(Error::Usage("--enable-lock applies only to the default retention of a bucket"));
    }
    let end = period.map(|period| lock::end_of(period, shell.env.clock.now())).transpose()?;
    let until = end.or(until).ok_or(Error::Usage("specify a period or --until"))?;
    consent.confirm(&format!("Make {name} undeletable until {}?", timestamp::iso_8601_seconds(until)))?;
    write(shell, &selection, Some((mode, until)), governance).await
}

fn resolve(shell: &Shell, target: RetentionTarget) -> Result<(Selection, Governance)> {
    let selection = select(shell, target.objects)?;
    if target.bypass { Ok((selection.of_objects()?, Governance::Bypass)) } else { Ok((selection, Governance::Enforce)) }
}

async fn write(
    shell: &Shell,
    selection: &Selection,
    retention: Option<Retention>,
    governance: Governance,
) -> Result<()> {
    let write = async |object: &Remote| lock::write_retention(object, retention, governance).await;
    selection.for_each(shell, write, |object, ()| print(shell, object, retention)).await
}

fn print(shell: &Shell, object: &Remote, retention: Option<Retention>) -> Result<()> {
    let Some((mode, until)) = retention else {
        return report(shell, object, json!({ "mode": null, "until": null }), "no retention");
    };
    let state = if until <= shell.env.clock.now() { "ended at" } else { "until" };
    let until = timestamp::iso_8601_seconds(until);
    let text = format!("{} retention {state} {until}", mode.name().to_lowercase());
    report(shell, object, json!({ "mode": mode.name(), "until": until }), &text)
}

async fn print_default(shell: &Shell, bucket: &Remote) -> Result<()> {
    let Some((mode, period)) = lock::read_default(bucket).await? else {
        let has_lock = lock::is_enabled(bucket).await?;
        let text = if has_lock { "no default retention" } else { "object lock is not enabled" };
        return report(shell, bucket, json!({ "objectLock": has_lock, "mode": null }), text);
    };
    let (number, unit) = period.parts();
    let text = format!("new objects get {} retention for {}", mode.name().to_lowercase(), describe(period));
    report(shell, bucket, json!({ "objectLock": true, "mode": mode.name(), unit.to_lowercase(): number }), &text)
}

fn describe(period: Period) -> String {
    match period {
        Period::Days(days) => count(days.into(), "day"),
        Period::Years(years) => count(years.into(), "year"),
    }
}
