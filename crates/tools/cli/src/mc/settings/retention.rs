//! `mc retention`: the retention of objects, and the default retention of a bucket.

use clap::{Args, Subcommand};
use s3_wire::timestamp;
use serde_json::json;

use super::target::{Objects, version, version_between};
use crate::arguments::settings::{Period, RetentionMode};
use crate::mc::success;
use crate::services::place::Remote;
use crate::settings::Selection;
use crate::settings::lock::{self, DefaultRetention, Governance};
use crate::terminal::span;
use crate::{Error, Result, Shell};

#[derive(Debug, Subcommand)]
pub(crate) enum Retention {
    /// Set a retention.
    Set {
        /// Select the retention mode.
        #[arg(ignore_case = true)]
        mode: RetentionMode,
        /// Specify the period in days or years, such as 30d or 7y.
        validity: Period,
        #[command(flatten)]
        scope: Scope,
        /// Allow shortening a retention in governance mode.
        #[arg(long, conflicts_with = "default")]
        bypass: bool,
    },
    /// Remove a retention. The command bypasses governance mode.
    Clear(Scope),
    /// Show a retention.
    Info(Scope),
}

#[derive(Debug, Args)]
pub(crate) struct Scope {
    #[command(flatten)]
    objects: Objects,
    /// Select the default retention of the bucket.
    #[arg(long)]
    default: bool,
}

impl Scope {
    async fn select(&self, shell: &Shell) -> Result<Selection> {
        let selection = self.objects.select(shell)?;
        if selection.is_bucket() {
            lock::require(&selection.target).await?;
        } else if self.default {
            return Err(Error::Usage("--default requires a bucket, without a key and without flags for objects"));
        }
        Ok(selection)
    }
}

impl Retention {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        match self {
            Self::Set { mode, validity, scope, bypass } => {
                let governance = if bypass { Governance::Bypass } else { Governance::Enforce };
                change(shell, &scope, Some((mode, validity)), governance).await
            }
            Self::Clear(scope) => change(shell, &scope, None, Governance::Bypass).await,
            Self::Info(scope) => {
                let selection = scope.select(shell).await?;
                if selection.is_bucket() {
                    return print_default(shell, "info", lock::read_default(&selection.target).await?);
                }
                selection.for_each(shell, lock::read_retention, |it, found| print(shell, &selection, it, found)).await
            }
        }
    }
}

async fn change(shell: &Shell, scope: &Scope, wanted: Option<DefaultRetention>, governance: Governance) -> Result<()> {
    let selection = scope.select(shell).await?;
    let (operation, verb) = if wanted.is_some() { ("set", "set") } else { ("clear", "cleared") };
    if scope.default {
        lock::write_default(&selection.target, wanted).await?;
        return print_default(shell, operation, wanted);
    }
    let retention = match wanted {
        Some((mode, period)) => Some((mode, lock::end_of(period, shell.env.clock.now())?)),
        None => None,
    };
    let write = async |object: &Remote| lock::write_retention(object, retention, governance).await;
    let report = |object: &Remote, ()| {
        let (path, mode) = (object.shown(), wanted.map_or("", |(mode, _)| mode.name()));
        let fields = json!({
            "op": operation, "mode": mode, "validity": "", "urlpath": path, "versionID": version(object), "error": null,
        });
        let version = version_between(" (version-id=", object, ")");
        success(shell, fields, &format!("Object retention successfully {verb} for `{path}`{version}."))
    };
    selection.of_objects()?.for_each(shell, write, report).await
}

fn print_default(shell: &Shell, operation: &str, default: Option<DefaultRetention>) -> Result<()> {
    let (mode, (number, unit)) = default.map_or(("", (0, "")), |(mode, period)| (mode.name(), period.parts()));
    let validity = format!("{number}{}", unit.to_uppercase());
    let text = match default {
        Some(_) => &format!("Object locking '{mode}' is configured for {validity}."),
        None if operation == "clear" => "Object lock configuration cleared successfully.",
        None => "Object locking is not enabled.",
    };
    success(shell, json!({ "op": operation, "enabled": "Enabled", "mode": mode, "validity": validity }), text)
}

fn print(shell: &Shell, selection: &Selection, object: &Remote, retention: Option<lock::Retention>) -> Result<()> {
    let (path, now) = (object.shown(), shell.env.clock.now());
    let mode = retention.map_or("", |(mode, _)| mode.name());
    let until = retention.map(|(_, until)| until);
    let state = match until {
        None => "NO RETENTION".to_owned(),
        Some(until) if until <= now => format!("{mode} EXPIRED"),
        Some(_) if selection.is_listed() => mode.to_owned(),
        Some(until) => format!("{mode}, expiring in {}", span((until.0 - now.0) / 1000)),
    };
    let text = if selection.is_listed() {
        format!("[ {state:^18} ]  {}{path}", version_between("", object, "  "))
    } else {
        format!("Name    : {path}\n{}Mode    : {state}", version_between("Version : ", object, "\n"))
    };
    let until = until.map_or_else(|| "0001-01-01T00:00:00Z".to_owned(), timestamp::iso_8601_seconds);
    let fields = json!({ "mode": mode, "until": until, "urlpath": path, "versionID": version(object), "error": null });
    success(shell, fields, &text)
}
