//! The `stonecrop admin bucket shadow` command, which serves a bucket from a migration source while it is copied.

use std::process::ExitCode;
use std::time::Duration;

use admin_wire::shadows::{NewShadow, Shadow, ShadowPace, ShadowPass, ShadowState};
use admin_wire::{Request, request};

use super::session::Session;
use super::text::read;
use crate::arguments::{AdminArguments, ServiceArguments, ShadowAction, ShadowArguments};
use crate::dispatch::shell::open;
use crate::exit::{self, UsageError};
use crate::hooks::ServerHooks;
use crate::services::MigrationSource;
use crate::terminal::quantity::bytes;
use crate::terminal::{Column, StatusLine, Table, Tone};
use crate::{Error, terminal};

/// The polling interval for `--wait`.
const LOOK_PERIOD: Duration = Duration::from_millis(500);

pub(super) async fn run(
    session: &Session,
    arguments: &AdminArguments,
    wanted: &ShadowArguments,
) -> anyhow::Result<ExitCode> {
    let request = request(session.hooks, wanted)?;
    let is_question = request.method == "GET" || wanted.wait.wait;
    let mut response = session.request(request).await?;
    if wanted.from.is_some() && !arguments.json {
        terminal::print(
            "A shadow copies no ACLs and no annotations. Afterwards, `import --dry-run --verify` lists them.\n",
        );
    }
    let line = StatusLine::new();
    let shadow = loop {
        let shadow: Shadow = read(&terminal::plain_response(&response))?;
        if !wanted.wait.wait || shadow.state != ShadowState::Copying {
            break shadow;
        }
        line.set(progress_line(&shadow));
        session.env.clock.sleep(LOOK_PERIOD).await;
        response = session.request(request::shadow_status(&wanted.name)).await?;
    };
    drop(line);
    if arguments.json {
        terminal::print_json(&response)?
    } else {
        terminal::print(&text(&shadow))
    }
    let is_verified = shadow.state == ShadowState::Complete && shadow.previous.is_some_and(|pass| pass.conflicts == 0);
    Ok(exit::of_check(is_verified || !is_question))
}

fn request(hooks: &ServerHooks, wanted: &ShadowArguments) -> anyhow::Result<Request<Shadow>> {
    let pace = |paused| ShadowPace { paused, rate: wanted.rate };
    Ok(match (&wanted.from, wanted.action) {
        (Some(from), _) => {
            let new = new_shadow(hooks, &wanted.name, from, pace(wanted.paused.then_some(true)))?;
            request::begin_shadow(&wanted.name, &new)
        }
        (None, Some(ShadowAction::Status | ShadowAction::Abandon)) if wanted.rate.is_some() => {
            return Err(UsageError(
                "--rate cannot be used with `status` or `delete`: omit the action to set the limit",
            )
            .into());
        }
        (None, Some(ShadowAction::Abandon)) => request::abandon_shadow(&wanted.name),
        (None, Some(ShadowAction::Pause)) => request::pace_shadow(&wanted.name, &pace(Some(true))),
        (None, Some(ShadowAction::Resume)) => request::pace_shadow(&wanted.name, &pace(Some(false))),
        (None, None) if wanted.rate.is_some() => request::pace_shadow(&wanted.name, &pace(None)),
        (None, Some(ShadowAction::Status) | None) => request::shadow_status(&wanted.name),
    })
}

fn new_shadow(hooks: &ServerHooks, name: &str, from: &str, pace: ShadowPace) -> anyhow::Result<NewShadow> {
    let MigrationSource { url, bucket, keys, region, profile, .. } =
        match open(hooks, &ServiceArguments::default()).migration_source(from) {
            Err(Error::Usage(reason)) => return Err(UsageError(reason).into()),
            found => found?,
        };
    if keys.is_none() && profile.is_some() {
        return Err(UsageError("a shadow requires an access key, because the server cannot use a profile").into());
    }
    if keys.as_ref().is_some_and(|keys| keys.session_token.is_some()) {
        return Err(UsageError("a shadow requires credentials that do not expire").into());
    }
    let (access_key, secret_key) = keys.map(|keys| (keys.access_key, keys.secret_key)).unzip();
    Ok(NewShadow { from: format!("{url}/{}", bucket.as_deref().unwrap_or(name)), region, access_key, secret_key, pace })
}

/// Formats the progress line for `--wait`.
fn progress_line(Shadow { current, previous, error, .. }: &Shadow) -> String {
    let failed = current.failed.max(previous.as_ref().map_or(0, |pass| pass.failed));
    let counts = || format!("{} keys scanned, {} copied, {failed} failed", current.keys, current.copied);
    error.clone().unwrap_or_else(counts)
}

fn text(Shadow { bucket, from, state, rate, current, previous, error }: &Shadow) -> String {
    let has_conflicts = previous.as_ref().is_some_and(|pass| 0 < pass.conflicts);
    let limit = rate.map(|rate| format!(", at most {}/s", bytes(rate))).unwrap_or_default();
    let mut text = match state {
        ShadowState::Complete if has_conflicts => format!(
            "{bucket} has all objects of {from}, except for conflicting keys that were written in both buckets\n"
        ),
        ShadowState::Complete => {
            format!("{bucket} has all objects of {from}: the migration source is no longer queried\n")
        }
        ShadowState::Abandoned => format!("{bucket} no longer shadows {from}: objects may be missing\n"),
        state => format!("{bucket} shadows {from}: {state}{limit}\n"),
    };
    text.extend(error.iter().map(|error| format!("{}\n", Tone::Bad.paint(error))));
    let mut passes =
        Table::new(["PASS", "KEYS", "VERSIONS", "SIZE", "COPIED", "FAILED", "CONFLICTS"].map(Column::Right));
    let mut problems = Table::new(["PROBLEM", "KEY"].map(Column::Left));
    for (name, pass) in [("last", previous.as_ref()), ("current", Some(current).filter(|pass| 0 < pass.keys))] {
        let Some(ShadowPass { keys, versions, bytes: size, copied, failed, conflicts, problems: named }) = pass else {
            continue;
        };
        let [keys, versions, copied, failed, conflicts] =
            [keys, versions, copied, failed, conflicts].map(u64::to_string);
        passes.row(
            [name.to_owned(), keys, versions, bytes(*size), copied, failed, conflicts].map(|cell| (cell, Tone::Plain)),
        );
        for problem in named {
            problems.row([(problem.reason.clone(), Tone::Bad), (format!("{bucket}/{}", problem.key), Tone::Plain)]);
        }
    }
    text + &passes.text() + &problems.text()
}
