//! The warnings with which a rotation ends: what a discarded disk still opens, and which disks get the new keys.

use admin_wire::cluster::{Disk, DiskState, Overview};
use admin_wire::request;

use super::session::Session;
use super::text;
use crate::terminal;

/// Returns the warnings of `rotate-ca`. Call it before the rotation, because a disk can be deleted halfway.
pub(super) async fn of_authority(session: &Session) -> anyhow::Result<Vec<String>> {
    let mut warnings = vec![
        "A holder of the old authority who reached a node address before the rotation ended may have the new one. If \
         that was possible, block other machines, check `stonecrop admin node list`, and repeat the command."
            .to_owned(),
        "The root secret, sessions, access keys and the master key are unchanged. After the loss of a disk, `stonecrop \
         admin rotate-root-secret FILE --delete-other-keys` must precede this command, and `stonecrop \
         admin rotate-master-key FILE` must follow it."
            .to_owned(),
    ];
    warnings.extend(overview(session).await?.disks.iter().filter_map(of_disk));
    Ok(warnings)
}

/// Returns the warnings of `rotate-master-key`. Call it before the rotation.
pub(super) async fn of_master_key(session: &Session) -> anyhow::Result<Vec<String>> {
    let Overview { nodes, disks, .. } = overview(session).await?;
    let mut warnings = vec![
        "Former keys still decrypt earlier objects and uploads, including their later parts and appends, and the \
         earlier data and credentials of tiers."
            .to_owned(),
    ];
    if nodes.iter().any(|node| !node.address.is_empty()) {
        warnings.push(
            "Nodes give the new key to any holder of a node certificate. If an unwiped disk has left since the last \
             `stonecrop admin rotate-ca`, run that command, and then repeat this one with a new file."
                .to_owned(),
        );
    }
    warnings.extend(disks.iter().filter_map(of_disk));
    Ok(warnings)
}

/// Prints one line for each warning.
pub(super) fn print(warnings: &[String]) {
    terminal::print(&(warnings.join("\n") + "\n"));
}

async fn overview(session: &Session) -> anyhow::Result<Overview> {
    text::read(&terminal::plain_response(&session.request(request::overview()).await?))
}

/// Warns of a disk that the operator may regard as gone.
fn of_disk(Disk { id, node, path, state, .. }: &Disk) -> Option<String> {
    let is_leaving = !matches!(state, DiskState::In | DiskState::Suspect | DiskState::Removed);
    is_leaving.then(|| {
        format!(
            "The disk {id} ({path} on node {node}) was {state} but not deleted, so it can receive the new keys. If it \
             will leave without being wiped, delete it, and rotate again."
        )
    })
}
