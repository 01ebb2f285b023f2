//! The `stonecrop admin class` command, which lists and changes storage classes and sweeps tiers.

use std::process::ExitCode;

use admin_wire::class_change::{ClassPlan, NewClass, Sweep};
use admin_wire::classes::{Classes, RewriteRate};
use admin_wire::cluster::Overview;
use http::Method;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::request::Request;
use super::session::Session;
use super::text::read;
use super::wait::{LOOKS_PER_LINE, PERIOD};
use super::{class_text, report};
use crate::arguments::{AdminArguments, ClassAction, ClassChange, ClassSettings, Survive, Watch};
use crate::dispatch::shell::consent;
use crate::services::read_tier;
use crate::terminal::quantity::{bytes, span};
use crate::terminal::{self, StatusLine};

pub(super) async fn run(
    session: &Session,
    arguments: &AdminArguments,
    action: &ClassAction,
) -> anyhow::Result<ExitCode> {
    match action {
        ClassAction::List(watch) => return list(session, arguments, *watch).await,
        ClassAction::Set { change, settings } => {
            let request = class_request(Method::PUT, change).with(&new_class(settings)?);
            apply(session, arguments, change, request).await?;
        }
        ClassAction::Remove(change) => apply(session, arguments, change, class_request(Method::DELETE, change)).await?,
        ClassAction::Sweep { tier, credentials_file, dry_run } => {
            let sweep = Sweep { tier: read_tier(tier, credentials_file)?, dry_run: *dry_run };
            report(arguments, &session.request_scan(Request::post("tiers/sweep").with(&sweep)).await?)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn list(session: &Session, arguments: &AdminArguments, watch: Watch) -> anyhow::Result<ExitCode> {
    // Only the first request counts, so that `--watch` does not scan all manifests at every interval.
    let response = session.request(Request::post("rewrite/count")).await?;
    match watch.period() {
        Some(period) => super::follow(session, arguments, period).await,
        None => report(arguments, &response).map(|()| ExitCode::SUCCESS),
    }
}

fn class_request(method: Method, change: &ClassChange) -> Request {
    Request::new(method, &format!("classes/{}", change.class.to_ascii_uppercase()))
}

fn new_class(settings: &ClassSettings) -> anyhow::Result<NewClass> {
    let ClassSettings { erasure, disks, compress, no_compress, survive, tier, credentials_file } = settings;
    let tier = tier.as_ref().zip(credentials_file.as_ref()).map(|(url, file)| read_tier(url, file));
    Ok(NewClass {
        erasure: erasure.clone(),
        disk_kind: disks.clone(),
        compress: (*compress || *no_compress).then_some(*compress),
        survive_rack: survive.map(|survive| survive == Survive::Rack),
        tier: tier.transpose()?,
    })
}

/// Previews a change, asks for confirmation if it lowers the fault tolerance, and then makes it.
async fn apply(
    session: &Session,
    arguments: &AdminArguments,
    change: &ClassChange,
    request: Request,
) -> anyhow::Result<()> {
    let preview = session.request_scan(request.clone().with_query("dry_run=true")).await?;
    if change.dry_run {
        return report(arguments, &preview);
    }
    let plan: ClassPlan = read_plain(&preview)?;
    if plan.lowers_tolerance && !change.yes {
        eprintln!("{}", plan.sentences(bytes).join("\n"));
    }
    if plan.lowers_tolerance {
        consent(change.yes).confirm("Lower the fault tolerance?")?;
    }
    // The rate limit is set first, so that the rewrite never runs faster.
    if let Some(rate) = change.rate {
        session.request(Request::new(Method::PUT, "rewrite/rate").with(&RewriteRate { rate })).await?;
    }
    let query = format!("lower_tolerance={}", change.yes || plan.lowers_tolerance);
    report(arguments, &session.request_scan(request.with_query(&query)).await?)?;
    if change.wait { wait(session).await } else { Ok(()) }
}

/// Waits until the rewrite has finished, and reports progress on standard error.
async fn wait(session: &Session) -> anyhow::Result<()> {
    let status = StatusLine::with_bar();
    let mut polls = 0_u64;
    loop {
        // The overview is also served without a quorum, so an election does not end the wait.
        let seen: Overview = read_plain(&session.request(Request::get("cluster")).await?)?;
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
    let response = session.request(Request::get("classes")).await;
    if let Ok(Classes { suggestion: Some(suggestion), .. }) = response.and_then(|response| read_plain(&response)) {
        terminal::print(&class_text::suggestion(&suggestion));
    }
}
