//! Routes for disks, which are identified by a prefix of their id.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

use admin_wire::disks::{ChangedDisk, DiskLabel, NewDisk};
use admin_wire::query::{DrainConsent, LossConsent};
use admin_wire::request;
use axum::Json;
use axum::extract::{Path, Query, State};
use cluster::{Discarded, DiskCommand, Drain};
use store::class::Consent;

use super::{AdminState, ApiResult, Sent};
use crate::refused::Refused;
use crate::start_command;

/// Adds a directory as a disk of a running node.
#[utoipa::path(
    post,
    path = request::add_disk::PATH,
    tag = "disks",
    params(("node" = u64, Path, description = "The node number"), LossConsent),
    request_body = NewDisk,
    responses((status = 200, body = ChangedDisk))
)]
pub(crate) async fn add_disk(
    State(state): State<AdminState>,
    Path(node): Path<u64>,
    Query(consent): Query<LossConsent>,
    Sent(new): Sent<NewDisk>,
) -> ApiResult<ChangedDisk> {
    let directory = PathBuf::from(OsString::from_vec(new.directory.into_bytes()));
    refuse_loss(&state, Discarded::Directory(node, &directory), consent).await?;
    let disk = state.cluster.add_disk(node, &directory, new.kind.as_deref()).await?;
    Ok(Json(ChangedDisk {
        start_command: start_command::after_addition(&state, node, &directory),
        ..ChangedDisk::new(disk)
    }))
}

/// Removes a disk permanently. The disk must be empty, or its shards must have been rebuilt on other disks.
/// The response waits until the disk can be detached, and until its node has tried to erase it.
#[utoipa::path(
    delete,
    path = request::remove_disk::PATH,
    tag = "disks",
    params(("disk" = String, Path, description = "A unique prefix of the disk id"), LossConsent),
    responses((status = 200, body = ChangedDisk))
)]
pub(crate) async fn remove_disk(
    State(state): State<AdminState>,
    Path(disk): Path<String>,
    Query(consent): Query<LossConsent>,
) -> ApiResult<ChangedDisk> {
    refuse_loss(&state, Discarded::Disk(&disk), consent).await?;
    let disk = state.cluster.remove_disk(&disk).await?;
    let erasure_obstacle = state.cluster.await_erasure(&disk).await.err();
    let start_command = start_command::after_removal(&state, &disk);
    Ok(Json(ChangedDisk {
        start_command,
        erased: Some(erasure_obstacle.is_none()),
        erasure_obstacle,
        ..ChangedDisk::new(disk)
    }))
}

/// Refuses to give up disks that unreadable objects may need, unless the caller accepts the loss.
pub(super) async fn refuse_loss(state: &AdminState, disks: Discarded<'_>, consent: LossConsent) -> cluster::Result<()> {
    if consent.accept_loss == Some(true) { Ok(()) } else { state.cluster.refuse_loss(disks).await }
}

/// Moves the data of a disk to other disks. The disk's state is `empty` when the move is complete.
#[utoipa::path(
    post,
    path = request::drain_disk::PATH,
    tag = "disks",
    params(("disk" = String, Path, description = "A unique prefix of the disk id"), DrainConsent),
    responses((status = 200, body = ChangedDisk))
)]
pub(crate) async fn drain_disk(
    State(state): State<AdminState>,
    Path(disk): Path<String>,
    Query(consent): Query<DrainConsent>,
) -> ApiResult<ChangedDisk> {
    let disk = state.cluster.disk_id(&disk).await?;
    let new_code = drain(&state, Drain::Disk(&disk), consent).await?;
    Ok(Json(ChangedDisk { new_code, ..ChangedDisk::new(disk) }))
}

/// Carries out `drain`, and returns the narrower erasure code if it needs one.
pub(super) async fn drain(
    state: &AdminState,
    drain: Drain<'_>,
    consent: DrainConsent,
) -> Result<Option<String>, Refused> {
    let consent = consent.narrow_code.map(|is_given| if is_given { Consent::LowerTolerance } else { Consent::Absent });
    Ok(state.store.classes().drain(drain, consent).await??.map(|profile| profile.to_string()))
}

/// Returns a draining or drained disk to normal use, so that it receives its share of the data again.
#[utoipa::path(
    post,
    path = request::undrain_disk::PATH,
    tag = "disks",
    params(("disk" = String, Path, description = "A unique prefix of the disk id")),
    responses((status = 200, body = ChangedDisk))
)]
pub(crate) async fn undrain_disk(State(state): State<AdminState>, Path(disk): Path<String>) -> ApiResult<ChangedDisk> {
    command(&state, &disk, DiskCommand::Undrain).await
}

/// Takes a disk offline. After 15 minutes its shards are rebuilt on other disks.
#[utoipa::path(
    post,
    path = request::take_disk_offline::PATH,
    tag = "disks",
    params(("disk" = String, Path, description = "A unique prefix of the disk id")),
    responses((status = 200, body = ChangedDisk))
)]
pub(crate) async fn take_disk_offline(
    State(state): State<AdminState>,
    Path(disk): Path<String>,
) -> ApiResult<ChangedDisk> {
    command(&state, &disk, DiskCommand::Offline).await
}

/// Brings an offline disk back online.
#[utoipa::path(
    post,
    path = request::take_disk_online::PATH,
    tag = "disks",
    params(("disk" = String, Path, description = "A unique prefix of the disk id")),
    responses((status = 200, body = ChangedDisk))
)]
pub(crate) async fn take_disk_online(
    State(state): State<AdminState>,
    Path(disk): Path<String>,
) -> ApiResult<ChangedDisk> {
    command(&state, &disk, DiskCommand::Online).await
}

/// Sets the kind of a disk. The data of storage classes that are restricted to its former kind moves to other disks.
#[utoipa::path(
    put,
    path = request::label_disk::PATH,
    tag = "disks",
    params(("disk" = String, Path, description = "A unique prefix of the disk id")),
    request_body = DiskLabel,
    responses((status = 200, body = ChangedDisk))
)]
pub(crate) async fn label_disk(
    State(state): State<AdminState>,
    Path(disk): Path<String>,
    Sent(DiskLabel { kind }): Sent<DiskLabel>,
) -> ApiResult<ChangedDisk> {
    let disk = state.cluster.label_disk(&disk, &kind).await?;
    Ok(Json(ChangedDisk::new(disk)))
}

async fn command(state: &AdminState, disk: &str, command: DiskCommand) -> ApiResult<ChangedDisk> {
    let disk = state.cluster.command_disk(disk, command).await?;
    Ok(Json(ChangedDisk::new(disk)))
}
