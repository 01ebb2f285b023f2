//! The route that previews the commands for disks and nodes.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

use admin_wire::preview::{ClassEffect, HardwareCommand as Wanted, HardwarePreview, Protection};
use admin_wire::query::LossConsent;
use admin_wire::request;
use axum::Json;
use axum::extract::{Query, State};
use cluster::{Discarded, Drain, HardwareCommand};
use store::class::Effect;

use super::disks::refuse_loss;
use super::{AdminState, ApiResult, Sent};
use crate::report::losses;

/// Returns the effects that a command for a disk or a node would have, or its refusal. Changes nothing.
#[utoipa::path(
    post,
    path = request::preview_hardware::PATH,
    tag = "disks",
    params(LossConsent),
    request_body = admin_wire::preview::HardwareCommand,
    responses((status = 200, body = HardwarePreview))
)]
pub(crate) async fn preview_hardware(
    State(state): State<AdminState>,
    Query(consent): Query<LossConsent>,
    Sent(wanted): Sent<Wanted>,
) -> ApiResult<HardwarePreview> {
    let path;
    let (command, discarded) = match &wanted {
        Wanted::AddDisk { node, directory, kind } => {
            path = PathBuf::from(OsString::from_vec(directory.clone().into_bytes()));
            (HardwareCommand::Add(*node, &path, kind.as_deref()), Some(Discarded::Directory(*node, &path)))
        }
        Wanted::LabelDisk { disk, kind } => (HardwareCommand::Label(disk, kind), None),
        Wanted::DrainDisk { disk } => (HardwareCommand::Drain(Drain::Disk(disk)), None),
        Wanted::RemoveDisk { disk } => (HardwareCommand::Remove(disk), Some(Discarded::Disk(disk))),
        Wanted::DrainNode { node } => (HardwareCommand::Drain(Drain::Node(*node)), None),
        Wanted::RemoveNode { node } => (HardwareCommand::Drain(Drain::Removal(*node)), Some(Discarded::Node(*node))),
    };
    if let Some(discarded) = discarded {
        refuse_loss(&state, discarded, consent).await?;
    }
    let effects = Box::pin(state.store.classes().preview(command)).await??;
    Ok(Json(HardwarePreview { classes: effects.into_iter().map(effect).collect() }))
}

fn effect(Effect { class, before, after, move_bytes, note }: Effect) -> ClassEffect {
    let [before, after] = [before, after].map(|state| Protection {
        erasure: state.profile.to_string(),
        tolerance: state.tolerance.map(losses),
        usable_bytes: state.usable_bytes,
    });
    ClassEffect { class: class.name().to_owned(), before, after, move_bytes, note }
}
