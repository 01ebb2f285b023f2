//! Disks, by the first digits of their identities.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

use admin_wire::disks::{ChangedDisk, NewDisk};
use axum::Json;
use axum::extract::{Path, State};
use cluster::DiskCommand;

use super::{AdminState, Answer, Sent};

/// Makes a directory of a running node one of its disks.
#[utoipa::path(
    post,
    path = "/admin/v2/nodes/{node}/disks",
    tag = "disks",
    params(("node" = u64, Path, description = "Its number")),
    request_body = NewDisk,
    responses((status = 200, body = ChangedDisk))
)]
pub(crate) async fn add_disk(
    State(state): State<AdminState>,
    Path(node): Path<u64>,
    Sent(new): Sent<NewDisk>,
) -> Answer<ChangedDisk> {
    let directory = PathBuf::from(OsString::from_vec(new.directory.into_bytes()));
    let disk = state.cluster.add_disk(node, &directory).await?;
    Ok(Json(ChangedDisk { disk }))
}

/// Uses a disk no more for good, once it is empty or others have taken over what it held.
#[utoipa::path(
    delete,
    path = "/admin/v2/disks/{disk}",
    tag = "disks",
    params(("disk" = String, Path, description = "The first digits of its identity")),
    responses((status = 200, body = ChangedDisk))
)]
pub(crate) async fn remove_disk(State(state): State<AdminState>, Path(disk): Path<String>) -> Answer<ChangedDisk> {
    command(&state, &disk, DiskCommand::Remove).await
}

/// Moves what a disk holds elsewhere. It is `empty` when that is done.
#[utoipa::path(
    post,
    path = "/admin/v2/disks/{disk}/drain",
    tag = "disks",
    params(("disk" = String, Path, description = "The first digits of its identity")),
    responses((status = 200, body = ChangedDisk))
)]
pub(crate) async fn drain_disk(State(state): State<AdminState>, Path(disk): Path<String>) -> Answer<ChangedDisk> {
    command(&state, &disk, DiskCommand::Drain).await
}

/// Gives a disk its share again.
#[utoipa::path(
    post,
    path = "/admin/v2/disks/{disk}/undrain",
    tag = "disks",
    params(("disk" = String, Path, description = "The first digits of its identity")),
    responses((status = 200, body = ChangedDisk))
)]
pub(crate) async fn undrain_disk(State(state): State<AdminState>, Path(disk): Path<String>) -> Answer<ChangedDisk> {
    command(&state, &disk, DiskCommand::Undrain).await
}

/// Uses a disk no more for now. After 15 minutes others take over what it held.
#[utoipa::path(
    post,
    path = "/admin/v2/disks/{disk}/offline",
    tag = "disks",
    params(("disk" = String, Path, description = "The first digits of its identity")),
    responses((status = 200, body = ChangedDisk))
)]
pub(crate) async fn take_disk_offline(
    State(state): State<AdminState>,
    Path(disk): Path<String>,
) -> Answer<ChangedDisk> {
    command(&state, &disk, DiskCommand::Offline).await
}

/// Uses a disk again that was taken offline.
#[utoipa::path(
    post,
    path = "/admin/v2/disks/{disk}/online",
    tag = "disks",
    params(("disk" = String, Path, description = "The first digits of its identity")),
    responses((status = 200, body = ChangedDisk))
)]
pub(crate) async fn take_disk_online(State(state): State<AdminState>, Path(disk): Path<String>) -> Answer<ChangedDisk> {
    command(&state, &disk, DiskCommand::Online).await
}

async fn command(state: &AdminState, disk: &str, command: DiskCommand) -> Answer<ChangedDisk> {
    let disk = state.cluster.command_disk(disk, command).await?;
    Ok(Json(ChangedDisk { disk }))
}
