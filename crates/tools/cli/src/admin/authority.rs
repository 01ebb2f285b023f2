//! `stonecrop admin rotate-ca`.

use std::process::ExitCode;
use std::time::Duration;

use admin_wire::authority::{CaRotation, NewCaRotation};
use admin_wire::request;
use anyhow::{Context, ensure};

use super::exposure;
use super::session::Session;
use super::text;
use crate::arguments::AdminArguments;
use crate::terminal::{self, StatusLine};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Requests a rotation, and waits for it. Fails unless it finishes within `timeout`.
pub(super) async fn rotate(
    session: &Session,
    arguments: &AdminArguments,
    wanted: NewCaRotation,
    timeout: Duration,
) -> anyhow::Result<ExitCode> {
    let warnings = exposure::of_authority(session).await?;
    let mut response = session.request(request::rotate_ca(&wanted)).await?;
    let mut rotation: CaRotation = text::read(&terminal::plain_response(&response))?;
    let (before, clock) = (rotation.finished, &session.env.clock);
    let deadline = clock.monotonic().saturating_add(timeout);
    let status = StatusLine::new();
    while rotation.step.is_some() && clock.monotonic() < deadline {
        status.set(rotation.warning().unwrap_or_default());
        clock.sleep(POLL_INTERVAL).await;
        let polled = session.request(request::ca_rotation()).await;
        response = polled.context("the rotation continues, and `stonecrop admin info` warns until it has finished")?;
        rotation = text::read(&terminal::plain_response(&response))?;
    }
    drop(status);
    if arguments.json {
        response["warnings"] = warnings.clone().into();
        terminal::print_json(&response)?;
    }
    ensure!(
        rotation.step.is_none() && before < rotation.finished,
        "{}, so the old authority is still valid",
        rotation.warning().as_deref().unwrap_or("the metadata has lost the rotation")
    );
    if !arguments.json {
        terminal::print(
            "All nodes use a new certificate authority. Earlier certificates and join tokens are invalid.\n",
        );
        terminal::print(match rotation.cluster_secret_revoked {
            Some(true) => "The cluster secret is revoked. To admit new nodes, restart each node with a new secret.\n",
            Some(false) => "The cluster secret with which the nodes were started still admits new nodes.\n",
            None => "",
        });
        exposure::print(&warnings);
    }
    Ok(ExitCode::SUCCESS)
}
