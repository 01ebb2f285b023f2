//! `stonecrop minio-volume free`: confirms the deletion of MinIO's files, and follows the server's progress.

use std::process::ExitCode;
use std::time::Duration;

use admin_wire::minio_volume::{FreeStatus, FreeVolume};
use admin_wire::request;
use anyhow::{Context, bail, ensure};
use s3_client::count;
use serde_json::Value;

use super::session::Session;
use super::text;
use crate::Error;
use crate::arguments::AdminArguments;
use crate::exit::UsageError;
use crate::terminal::{self, Consent};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Starts the deletion, or follows one that is running. Succeeds only if all drives are freed.
pub(super) async fn free(
    session: &Session,
    arguments: &AdminArguments,
    wanted: FreeVolume,
) -> anyhow::Result<ExitCode> {
    let mut response = session.request(request::minio_volume_status()).await?;
    let mut status = read(&response)?;
    if !status.is_freed && status.step.is_none() {
        confirm(session, arguments, wanted, &status)?;
        response = session.request(request::free_minio_volume(&wanted)).await?;
        status = read(&response)?;
    }
    let mut shown = String::new();
    while let Some(step) = status.step.take() {
        if step != shown && !arguments.json {
            eprintln!("{step}");
        }
        shown = step;
        session.env.clock.sleep(POLL_INTERVAL).await;
        let polled = session.request(request::minio_volume_status()).await;
        response = polled.context("the result is unknown: repeat the command")?;
        status = read(&response)?;
    }
    if !status.is_freed {
        bail!("{}", status.error.as_deref().unwrap_or("the server has restarted: repeat the command"));
    }
    if arguments.json {
        terminal::print_json(&response)?;
    } else {
        terminal::print(&describe(&status));
    }
    Ok(ExitCode::SUCCESS)
}

fn read(response: &Value) -> anyhow::Result<FreeStatus> {
    text::read(&terminal::plain_response(response))
}

fn confirm(
    session: &Session,
    arguments: &AdminArguments,
    wanted: FreeVolume,
    status: &FreeStatus,
) -> anyhow::Result<()> {
    let omitted = status.omitted.join(" and ");
    ensure!(
        omitted.is_empty() || wanted.discard_omitted,
        "only MinIO's files hold {omitted}: copy what you need, and then pass --discard-omitted"
    );
    let omitted = if omitted.is_empty() { omitted } else { format!(" The store also lacks {omitted}.") };
    let consent = if arguments.yes { Consent::Given } else { Consent::Ask };
    let answer = consent.confirm(&format!(
        "{}: Incomplete uploads and the records of failed writes were not copied (`stonecrop minio-volume check` lists \
         them).{omitted} If the server has MINIO_KMS_SECRET_KEY, the store keeps that key on its disks. \
         Permanently delete these and all other files of MinIO in {}, and give up the rollback?",
        session.url,
        status.drives.join(", ")
    ));
    match answer {
        Err(Error::Usage(reason)) => Err(UsageError(reason).into()),
        answer => Ok(answer?),
    }
}

fn describe(FreeStatus { deleted_files, kept_count, kept, .. }: &FreeStatus) -> String {
    let mut text = match deleted_files {
        0 => "The volume is freed.\n".to_owned(),
        _ => format!("The volume is freed: deleted {} of MinIO.\n", count(*deleted_files, "file")),
    };
    if 0 < *kept_count {
        text += &format!("Left {} in place:\n", count(*kept_count, "path"));
        text.extend(kept.iter().map(|path| format!("  {path}\n")));
    }
    if (kept.len() as u64) < *kept_count {
        text += "  ...\n";
    }
    text
}
