//! `stonecrop admin notify`.

use std::process::ExitCode;

use admin_wire::notify::{Discard, NotifyTarget, NotifyTargets, NotifyTest};
use admin_wire::request;

use super::session::Session;
use super::text::read;
use crate::arguments::{AdminArguments, NotifyAction};
use crate::terminal::quantity::span;
use crate::terminal::{Column, Table, Tone};
use crate::{exit, terminal};

pub(super) async fn run(
    session: &Session,
    arguments: &AdminArguments,
    action: &NotifyAction,
) -> anyhow::Result<ExitCode> {
    let (response, text, is_good) = match action {
        NotifyAction::Status => {
            let response = session.request(request::notify_status()).await?;
            let NotifyTargets { targets } = read(&terminal::plain_response(&response))?;
            (response, status(&targets), targets.iter().all(|target| target.error.is_none() && target.dropped == 0))
        }
        NotifyAction::Test { name } => {
            let response = session.request(request::test_target(name)).await?;
            match read(&terminal::plain_response(&response))? {
                NotifyTest { error: None } => (response, format!("{name}: test succeeded\n"), true),
                NotifyTest { error: Some(error) } => (response, format!("{name}: test failed: {error}\n"), false),
            }
        }
        NotifyAction::Discard { name, count } => {
            let count = discard(session, name, *count).await?;
            (serde_json::to_value(Discard { count })?, format!("events discarded for {name}: {count}\n"), true)
        }
    };
    if arguments.json {
        terminal::print_json(&response)?
    } else {
        terminal::print(&text)
    }
    Ok(exit::of_check(is_good))
}

async fn discard(session: &Session, name: &str, wanted: usize) -> anyhow::Result<usize> {
    let mut done = 0;
    loop {
        let request = request::discard_events(name, &Discard { count: wanted.saturating_sub(done) });
        let Discard { count } = session.fetch(request).await?;
        done += count;
        if count < Discard::COUNT_MAX || wanted <= done {
            return Ok(done);
        }
    }
}

fn status(targets: &[NotifyTarget]) -> String {
    if targets.is_empty() {
        return "There are no notification targets: start the server with --notify NAME=URL.\n".to_owned();
    }
    let mut table =
        Table::new([Column::Left("ARN"), Column::Left("SERVER"), Column::Right("QUEUED"), Column::Right("LAG")]);
    let mut errors = String::new();
    for NotifyTarget { name, arn, server, waiting, lag_seconds, error, dropped } in targets {
        let server = server.as_deref().unwrap_or("not configured").to_owned();
        let tone = if error.is_some() { Tone::Bad } else { Tone::Plain };
        table.row([arn.clone(), server, waiting.to_string(), span(*lag_seconds)].map(|cell| (cell, tone)));
        errors.extend(error.iter().map(|error| format!("{name}: {error}\n")));
        errors.extend((0 < *dropped).then(|| format!("{name}: events dropped from the full queue: {dropped}\n")));
    }
    table.text() + &errors
}
