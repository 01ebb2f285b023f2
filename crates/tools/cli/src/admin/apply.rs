//! `stonecrop admin apply`.

use std::path::Path;
use std::process::ExitCode;

use admin_wire::plans::{NewPlan, PlanAction, PlanChange, PlanReport};
use admin_wire::refusal::Code;
use admin_wire::request;
use anyhow::{Context, ensure};

use super::session::{Rejected, Session};
use super::text;
use crate::arguments::{AdminArguments, ApplyArguments};
use crate::exit::{self, UsageError};
use crate::settings::file::read_text;
use crate::terminal;

/// The server's limit for a request of the root user, in bytes.
const REQUEST_SIZE_MAX: usize = 2 << 20;

/// Applies a provisioning file. The exit code is 0 only if the store then matches it.
pub(super) async fn run(
    session: &Session,
    arguments: &AdminArguments,
    wanted: &ApplyArguments,
) -> anyhow::Result<ExitCode> {
    let ApplyArguments { plan: path, name, dry_run, prune, replace } = wanted.clone();
    let is_pipe = path == Path::new("-") || path.starts_with("/dev/fd") || path == Path::new("/dev/stdin");
    let stem = path.file_stem().filter(|_| !is_pipe).map(|stem| stem.to_string_lossy().into_owned());
    let name = name.or(stem).ok_or(UsageError("a plan without a file name needs --name"))?;
    let content = read_text(&path).context(UsageError("cannot read the plan"))?;
    let secrets = (session.hooks.read_plan_secrets)(&session.env, &path, &content)?;
    let file_name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let request = request::apply_plan(&NewPlan { name, content, file_name, secrets, prune, replace, dry_run });
    ensure!(request.body.len() <= REQUEST_SIZE_MAX, UsageError("the plan exceeds 2 MiB: split it into several plans"));
    if !https::is_confidential(&session.url) {
        eprintln!("stonecrop: the plan and its secrets are sent without TLS");
    }
    let response = session.request_scan(request).await.map_err(|error| {
        let is_older = error.downcast_ref::<Rejected>().is_some_and(|it| it.code == Some(Code::NoSuchRoute));
        if is_older { error.context("the server's release cannot apply plans: upgrade it") } else { error }
    })?;
    let report: PlanReport = text::read(&terminal::plain_response(&response))?;
    if arguments.json {
        terminal::print_json(&response)?;
    } else {
        terminal::print(&describe(&report));
    }
    Ok(exit::of_check(report.matches))
}

fn describe(PlanReport { name, applied, matches, changes }: &PlanReport) -> String {
    let line = |PlanChange { entry, action, reason }: &PlanChange| match reason {
        Some(reason) => format!("{action:7}  {entry}: {reason}\n"),
        None => format!("{action:7}  {entry}\n"),
    };
    let verdict = if *matches {
        format!("The store matches the plan {name}.\n")
    } else if *applied {
        format!("The plan {name} was applied, except for the entries that differ.\n")
    } else if changes.iter().any(|change| change.action == PlanAction::Refused) {
        format!("Nothing was changed, because entries of the plan {name} are refused.\n")
    } else {
        format!("The store differs from the plan {name}. This dry run has changed nothing.\n")
    };
    changes.iter().map(line).chain([verdict]).collect()
}
