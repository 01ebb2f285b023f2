//! `--dry-run` of the commands that change disks or nodes.

use std::os::unix::ffi::OsStrExt;

use admin_wire::disks::Directory;
use admin_wire::preview::{ClassEffect, HardwareCommand, HardwarePreview, Protection};
use admin_wire::query::LossConsent;
use admin_wire::{Request, request};

use super::session::Session;
use super::text::read;
use crate::arguments::{AdminArguments, AdminCommand, DiskAction, NodeAction};
use crate::terminal::quantity::bytes;
use crate::terminal::{self, Column, Table, Tone};

/// Returns the request for the preview of `command` if it has one, and whether the user has asked only for that.
pub(super) fn request_of(command: &AdminCommand) -> Option<(Request<HardwarePreview>, bool)> {
    let (command, loss, preview) = match command {
        AdminCommand::Disk(DiskAction::Add { node, path, kind, loss, preview, .. }) => {
            let directory = Directory::from_bytes(path.as_os_str().as_bytes().to_vec());
            (HardwareCommand::AddDisk { node: *node, directory, kind: kind.clone() }, Some(loss), preview)
        }
        AdminCommand::Disk(DiskAction::Label { disk, kind, preview }) => {
            (HardwareCommand::LabelDisk { disk: disk.clone(), kind: kind.clone() }, None, preview)
        }
        AdminCommand::Disk(DiskAction::Drain { disk, preview, .. }) => {
            (HardwareCommand::DrainDisk { disk: disk.clone() }, None, preview)
        }
        AdminCommand::Disk(DiskAction::Remove { disk, loss, preview }) => {
            (HardwareCommand::RemoveDisk { disk: disk.clone() }, Some(loss), preview)
        }
        AdminCommand::Node(NodeAction::Drain { node, preview, .. }) => {
            (HardwareCommand::DrainNode { node: *node }, None, preview)
        }
        AdminCommand::Node(NodeAction::Remove { node, loss, preview, .. }) => {
            (HardwareCommand::RemoveNode { node: *node }, Some(loss), preview)
        }
        _ => return None,
    };
    let consent = loss.map_or(LossConsent { accept_loss: None }, |loss| loss.consent());
    Some((request::preview_hardware(&consent, &command), preview.dry_run))
}

/// Prints the preview that `request` returns.
pub(super) async fn show(
    session: &Session,
    arguments: &AdminArguments,
    request: Request<HardwarePreview>,
) -> anyhow::Result<()> {
    let response = session.request_scan(request).await?;
    if arguments.json {
        return terminal::print_json(&response);
    }
    terminal::print(&format!("{}Nothing was changed.\n", text(&read(&response)?)));
    Ok(())
}

/// Formats one row for each class, and then the notes.
pub(super) fn text(preview: &HardwarePreview) -> String {
    let mut table = Table::new(["CLASS", "CODE", "TOLERATES THE LOSS OF", "USABLE", "TO MOVE"].map(Column::Left));
    let mut notes = String::new();
    for ClassEffect { class, before, after, move_bytes, note } in &preview.classes {
        let change = |show: fn(&Protection) -> String| match (show(before), show(after)) {
            (before, after) if before == after => after,
            (before, after) => format!("{before} -> {after}"),
        };
        let cells = [
            class.clone(),
            change(|state| state.erasure.clone()),
            change(|state| state.tolerance.map_or("(too few disks)".to_owned(), |losses| losses.to_string())),
            change(|state| bytes(state.usable_bytes)),
            bytes(*move_bytes),
        ];
        table.row(cells.map(|cell| (cell, Tone::Plain)));
        notes.extend(note.iter().map(|note| format!("{class}: {}\n", terminal::plain(note))));
    }
    table.text() + &notes
}
