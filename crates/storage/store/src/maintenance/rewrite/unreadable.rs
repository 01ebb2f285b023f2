//! Distinguishes a write that cannot be read from a read that has failed for a passing reason.
//!
//! A read fails in the same way whether its shards are gone, their node is restarting, or their disks are too slow.
//! Only the first case needs an operator, so a write counts as unreadable only after a search has found too few shards.

use std::collections::BTreeSet;

use cluster::{ObservedState, Topology};
use meta::record::{Segment, WriteId};
use meta::{BucketId, View, query};
use placement::DiskId;

use super::Rewriter;
use crate::error::{Error, Result};
use crate::maintenance::loss::{lacks_shards, search};
use crate::shards::Stripe;

/// Stripes whose shards are searched for at a time.
const STRIPES_AT_ONCE: usize = 512;

/// The cause of a failed read of a write.
pub(super) enum Diagnosis {
    /// The write has been deleted since.
    Deleted,
    /// A later read can succeed without an operator. The phrase gives the reason for the wait.
    Passing(String),
    /// The data is missing or corrupt, or its disks are absent.
    Unreadable(Finding),
}

/// The facts about an unreadable write.
pub(super) struct Finding {
    /// The bucket and the key of its object. `None` for a bundle, and for a part of an incomplete upload.
    pub(super) object: Option<(BucketId, String)>,
    /// The disks that responded at the time.
    pub(super) disks: BTreeSet<DiskId>,
}

impl Rewriter {
    /// Determines why the read of a write has failed with `error`.
    pub(super) async fn diagnose(&self, write_id: WriteId, error: &Error) -> Result<Diagnosis> {
        let look_up =
            move |view: &dyn View| Ok((query::live_write(view, write_id)?, query::object_of(view, write_id)?));
        let (Some(write), object) = self.store().metadata().query(look_up).await? else {
            return Ok(Diagnosis::Deleted);
        };
        let topology = self.store().cluster().topology();
        // These errors are permanent, whatever shards a search would find.
        if !matches!(error, Error::LostAtTier { .. } | Error::Undecodable { .. })
            && let Some(reason) = reason_to_wait(&topology, &write.layout, error).await
        {
            return Ok(Diagnosis::Passing(reason));
        }
        Ok(Diagnosis::Unreadable(Finding { object, disks: responsive_disks(&topology) }))
    }
}

/// Returns the disks that are believed to be working.
pub(super) fn responsive_disks(topology: &Topology) -> BTreeSet<DiskId> {
    topology.disks().iter().filter(|(_, disk)| disk.is_responsive()).map(|(id, _)| *id).collect()
}

/// Returns the reason why `layout` may become readable again, or `None` if one of its stripes has too few shards on all
/// disks that are not known to be absent.
async fn reason_to_wait(topology: &Topology, layout: &Segment, error: &Error) -> Option<String> {
    let is_named = |id| layout.exceptions.values().any(|exception| exception.overrides.values().any(|it| it == id));
    let holders = topology.disks().iter().filter(|(id, _)| topology.stores_shards(**id) || is_named(*id));
    let mut disks = holders.map(|(_, disk)| disk);
    if let Some(disk) = disks.find(|disk| matches!(disk.state().observed(), ObservedState::Unreachable { .. })) {
        return Some(format!("some data cannot be read while node {} does not respond", disk.node.0));
    }
    let stripes: Vec<Stripe> = (0..).zip(&layout.slots).map(|(number, _)| Stripe::of(layout, number)).collect();
    for stripes in stripes.chunks(STRIPES_AT_ONCE) {
        let (found, silent) = search(topology, stripes).await;
        if stripes.iter().any(|stripe| lacks_shards(stripe, &found)) {
            return silent.first().map(|disk| format!("some data cannot be read while {disk} does not respond"));
        }
    }
    Some(format!("a read has failed and will be repeated ({error})"))
}
