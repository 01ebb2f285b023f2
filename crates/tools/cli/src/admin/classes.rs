//! The `stonecrop admin class` command, which lists and changes storage classes and sweeps tiers.

use std::path::Path;
use std::process::ExitCode;

use admin_wire::class_change::{ClassPlan, NewClass, Sweep, Swept, Tier};
use admin_wire::classes::{Classes, RewriteRate};
use admin_wire::cluster::Overview;
use admin_wire::query::ChangeOptions;
use admin_wire::refusal::Code;
use admin_wire::{Request, request};
use anyhow::Context;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::session::{Rejected, Session};
use super::text::read;
use super::wait::{LOOKS_PER_LINE, PERIOD};
use super::{class_text, report};
use crate::arguments::{AdminArguments, ClassAction, ClassChange, ClassSettings, Survive, Watch};
use crate::dispatch::shell::consent;
use crate::exit::UsageError;
use crate::services::read_tier;
use crate::terminal::quantity::{bytes, span};
use crate::terminal::{self, Consent, StatusLine};

/// Number of consecutive failed status polls after which `--wait` gives up. They take at least ten minutes, so the wait
/// outlasts a restart of the queried node.
const FAILED_LOOKS_MAX: u64 = 600;

/// Builds the request that sets or removes a class.
type Change<'a> = &'a dyn Fn(&ChangeOptions) -> Request<ClassPlan>;

pub(super) async fn run(
    session: &Session,
    arguments: &AdminArguments,
    action: &ClassAction,
) -> anyhow::Result<ExitCode> {
    match action {
        ClassAction::List(watch) => return list(session, arguments, *watch).await,
        ClassAction::Set { change, settings } => {
            let (name, new) = (change.class.to_ascii_uppercase(), new_class(settings)?);
            apply(session, arguments, change, &|options| request::set_class(&name, options, &new)).await?;
        }
        ClassAction::Remove(change) => {
            let name = change.class.to_ascii_uppercase();
            apply(session, arguments, change, &|options| request::remove_class(&name, options)).await?;
        }
        ClassAction::Sweep { tier, credentials_file, dry_run } => {
            if !dry_run && Consent::on_terminal(arguments.yes) == Consent::Ask {
                let trial = Sweep { tier: tier_at(tier, credentials_file)?, dry_run: true };
                let found: Swept = read(&session.request_scan(request::sweep_tier(&trial)).await?)?;
                let objects = s3_client::count(found.objects, "unknown object");
                Consent::Ask.confirm(&format!("Permanently delete {objects} ({}) at {tier}?", bytes(found.bytes)))?;
            }
            let sweep = Sweep { tier: tier_at(tier, credentials_file)?, dry_run: *dry_run };
            report(arguments, &session.request_scan(request::sweep_tier(&sweep)).await?)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn list(session: &Session, arguments: &AdminArguments, watch: Watch) -> anyhow::Result<ExitCode> {
    // Only the first request counts, so that `--watch` does not scan all manifests at every interval.
    let response = session.request(request::count_pools()).await?;
    match watch.period() {
        Some(period) => super::follow(session, arguments, period).await,
        None => report(arguments, &response).map(|()| ExitCode::SUCCESS),
    }
}

fn new_class(settings: &ClassSettings) -> anyhow::Result<NewClass> {
    let ClassSettings { erasure, disks, compress, no_compress, survive, tier, credentials_file } = settings;
    let tier = tier.as_ref().zip(credentials_file.as_ref()).map(|(url, file)| tier_at(url, file));
    Ok(NewClass {
        erasure: erasure.clone(),
        disk_kind: disks.clone(),
        compress: (*compress || *no_compress).then_some(*compress),
        survive_rack: survive.map(|survive| survive == Survive::Rack),
        tier: tier.transpose()?,
    })
}

fn tier_at(url: &str, credentials_file: &Path) -> anyhow::Result<Tier> {
    read_tier(url, credentials_file).context(UsageError("invalid --credentials-file"))
}

/// Makes a change or its dry run, reports the effects, and waits for the rewrite if that was requested.
async fn apply(
    session: &Session,
    arguments: &AdminArguments,
    change: &ClassChange,
    request: Change<'_>,
) -> anyhow::Result<()> {
    if change.dry_run {
        return report(arguments, &preview(session, request).await?);
    }
    let response = submit(session, change, request).await?;
    report(arguments, &response)?;
    if !change.wait {
        return Ok(());
    }
    // A change that moves data starts a count by itself.
    let moves_data = 0 < read_plain::<ClassPlan>(&response)?.rewrite_bytes;
    if !moves_data {
        count_again(session).await?;
    }
    wait(session).await?;
    if !arguments.json {
        eprintln!("done");
    }
    Ok(())
}

/// Counts the data of all pools, and waits for the result. The last count can be a day old, and lack transitions and
/// uploads whose data has not moved yet.
async fn count_again(session: &Session) -> anyhow::Result<()> {
    let fetch = async |request| poll::<Classes>(session, request).await;
    let before = fetch(request::list_classes()).await?;
    if before.classes.len() + before.closed_pools.len() == 1 {
        return Ok(());
    }
    let mut seen = fetch(request::count_pools()).await?;
    if seen.counted == before.counted {
        eprintln!("checking for remaining data");
    }
    while seen.counted == before.counted {
        session.env.clock.sleep(PERIOD).await;
        seen = fetch(request::list_classes()).await?;
    }
    Ok(())
}

async fn preview(session: &Session, request: Change<'_>) -> anyhow::Result<Value> {
    session.request_scan(request(&ChangeOptions { dry_run: true, lower_tolerance: false })).await
}

/// Makes a change, after a confirmation if it needs one.
///
/// Each request scans the write index, so a preview is made only for a confirmation or a new rate limit.
async fn submit(session: &Session, change: &ClassChange, request: Change<'_>) -> anyhow::Result<Value> {
    let send = |lower_tolerance| session.request_scan(request(&ChangeOptions { dry_run: false, lower_tolerance }));
    if change.rate.is_none() {
        match send(change.yes).await {
            Err(error) if needs_confirmation(&error) => {}
            response => return response,
        }
    }
    let plan: ClassPlan = read_plain(&preview(session, request).await?)?;
    if plan.needs_confirmation() && !change.yes {
        eprintln!("{}", plan.sentences(bytes).join("\n"));
    }
    if plan.lowers_tolerance {
        consent(change.yes).confirm("Lower the fault tolerance?")?;
    }
    if plan.unverified_address {
        consent(change.yes).confirm("Does the new address have all objects of the tier?")?;
    }
    // The rate limit is set after the preview, so that a refused change leaves it as it is, and before the change, so
    // that the rewrite never runs faster.
    if let Some(rate) = change.rate {
        session.request(request::set_rewrite_rate(&RewriteRate { rate })).await?;
    }
    send(change.yes || plan.needs_confirmation()).await
}

pub(super) fn needs_confirmation(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(Rejected { code: Some(Code::ConfirmationNeeded), .. }))
}

/// Sends a status request, and repeats it while the node is unreachable or has no quorum.
async fn poll<T: DeserializeOwned>(session: &Session, request: Request<T>) -> anyhow::Result<T> {
    let may_pass =
        |error: &anyhow::Error| error.downcast_ref::<Rejected>().is_none_or(|it| it.status.is_server_error());
    let mut failed = 0_u64;
    loop {
        match session.request(request.untyped()).await {
            Err(error) if may_pass(&error) && failed < FAILED_LOOKS_MAX => {
                if failed.is_multiple_of(LOOKS_PER_LINE) {
                    eprintln!("the progress is unknown: {error}");
                }
            }
            response => return read_plain(&response?),
        }
        failed += 1;
        session.env.clock.sleep(PERIOD).await;
    }
}

/// Waits until the rewrite has finished, and reports progress on standard error.
async fn wait(session: &Session) -> anyhow::Result<()> {
    let status = StatusLine::with_bar();
    let mut polls = 0_u64;
    loop {
        let seen: Overview = poll(session, request::overview()).await?;
        let progress = match seen.rewrite {
            None => "the progress is unknown, because the metadata is unavailable".to_owned(),
            Some(rewrite) if rewrite.finished => return Ok(()),
            Some(rewrite) if rewrite.stuck => {
                anyhow::bail!("the rewrite cannot finish: {}", class_text::unreadable(&rewrite).trim_end())
            }
            Some(rewrite) => {
                status.set_left(rewrite.bytes_left);
                rewrite.summary(bytes, span)
            }
        };
        if status.is_hidden() && polls.is_multiple_of(LOOKS_PER_LINE) {
            eprintln!("{progress}");
        }
        status.set(progress);
        polls += 1;
        session.env.clock.sleep(PERIOD).await;
    }
}

fn read_plain<T: DeserializeOwned>(response: &Value) -> anyhow::Result<T> {
    read(&terminal::plain_response(response))
}

/// Prints the command that changes STANDARD to a better erasure code, if there is one.
pub(super) async fn print_suggestion(session: &Session) {
    // The suggestion is only advice, and a server of an older release has no such route, so errors are ignored.
    let response = session.request(request::list_classes()).await;
    if let Ok(Classes { suggestion: Some(suggestion), .. }) = response.and_then(|response| read_plain(&response)) {
        terminal::print(&class_text::suggestion(&suggestion));
    }
}
