//! [`Conflicts`]: the writes that lost a conflict in two-way replication, and the snapshots that preserve them.

use std::collections::{BTreeSet, VecDeque};

use replication_wire::protocol::SnapshotPin;
use replication_wire::{Loser, Name, Record};
use serde::{Deserialize, Serialize};

use super::buckets::Buckets;
use super::{BySide, Overwrites, Pair, Progress, Side, holder};
use crate::error::Result;
use crate::stored::Stored;

const LISTED_MAX: usize = 100;
/// Maximum number of conflicts that are recorded before their versions are written. The conflict list then has room for
/// both losing versions of each, so an interrupted replication pass recognizes them.
pub(super) const UNWRITTEN_MAX: usize = LISTED_MAX / 2;
const SNAPSHOTS_MAX: usize = 100;
const KEPT_SECONDS: u64 = 7 * 24 * 3600;
/// How long a snapshot of losing versions is reused for further conflicts of the same replication pass.
const REUSED_SECONDS: u64 = 24 * 3600;

/// The versions that lost a conflict in two-way replication, oldest first.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Conflicts {
    /// The total number of conflicts, including those that are no longer listed.
    pub(crate) count: u64,
    /// The most recent conflicts.
    pub(crate) listed: VecDeque<Conflict>,
    /// The holder ids of the most recent snapshots that preserve losing versions. Each holder has one snapshot.
    pub(crate) holders: VecDeque<(Side, u64)>,
}

/// A version that lost a conflict in two-way replication, as it was before the conflict was resolved.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Conflict {
    pub(crate) name: Name,
    pub(crate) stamp: [u8; 16],
    pub(crate) modified: u64,
    pub(crate) size: u64,
    /// The side of the pair on which the losing version was written and is preserved.
    pub(crate) side: Side,
    pub(crate) snapshot: SnapshotPin,
    pub(crate) noticed: u64,
}

/// Preserves the versions that lost a conflict in a snapshot on their side, and adds them to the conflict list. They
/// may be replaced once this returns.
pub(super) async fn keep(buckets: &Buckets<'_>, pair: &mut Stored<Pair>, mut lost: BySide<Vec<Record>>) -> Result<()> {
    let before = pair.value.conflicts.count;
    for side in Side::BOTH {
        let mut losers = std::mem::take(&mut lost[side]);
        let is_listed = |stamp| pair.value.conflicts.listed.iter().any(|it| (it.side, it.stamp) == (side, stamp));
        losers.retain(|loser| !is_listed(loser.stamp()));
        if losers.is_empty() {
            continue;
        }
        let (snapshot, kept) = snapshot(buckets, &mut pair.value, side, losers).await?;
        metrics::counter!("stonecrop_replication_conflicts_total").increment(kept.len() as u64);
        for loser in kept {
            let (stamp, size) = (loser.stamp(), loser.object.map_or(0, |object| object.content.size));
            let (name, modified, noticed) = (loser.name, loser.modified, buckets.sites.env.clock.now().0);
            pair.value.conflicts.add(Conflict { name, stamp, modified, size, side, snapshot, noticed });
        }
    }
    if before < pair.value.conflicts.count { pair.save(&buckets.sites.store).await } else { Ok(()) }
}

/// Returns a snapshot and the losing versions that it preserves. The other losing versions were replaced meanwhile by a
/// client of their own side. Snapshots are reused where possible, also when a pass is repeated.
async fn snapshot(
    buckets: &Buckets<'_>,
    pair: &mut Pair,
    side: Side,
    losers: Vec<Record>,
) -> Result<(SnapshotPin, Vec<Record>)> {
    let Pair { source, conflicts, progress: Progress { keeping, .. }, .. } = pair;
    let now = buckets.sites.env.clock.now().0;
    if let Some((newest, _)) = keeping[side].filter(|(_, taken)| now.abs_diff(*taken) < REUSED_SECONDS * 1000)
        && kept_in(buckets, side, newest, &losers).await.is_ok_and(|kept| kept.len() == losers.len())
    {
        return Ok((newest, losers));
    }
    while SNAPSHOTS_MAX <= conflicts.holders.len() {
        let (side, holder) = conflicts.holders[0];
        buckets.release(side, holder).await?;
        conflicts.listed.retain(|conflict| conflict.snapshot.holder != holder);
        conflicts.holders.pop_front();
    }
    let own_half = (buckets.sites.env.random_u128() >> 96) as u64;
    let snapshot = SnapshotPin { holder: holder(*source) ^ own_half.max(1), tag: 0 };
    buckets.pin(side, snapshot, KEPT_SECONDS + REUSED_SECONDS).await?;
    conflicts.holders.push_back((side, snapshot.holder));
    keeping[side] = Some((snapshot, now));
    Ok((snapshot, kept_in(buckets, side, snapshot, &losers).await?))
}

impl Conflicts {
    /// Returns the conflicts whose snapshots have not expired at `now`.
    pub(super) fn kept(&self, now: u64) -> impl Iterator<Item = &Conflict> {
        self.listed.iter().filter(move |conflict| now < conflict.noticed + KEPT_SECONDS * 1000)
    }

    fn add(&mut self, conflict: Conflict) {
        self.count += 1;
        self.listed.push_back(conflict);
        self.listed.drain(..self.listed.len().saturating_sub(LISTED_MAX));
    }
}

async fn kept_in(buckets: &Buckets<'_>, side: Side, snapshot: SnapshotPin, losers: &[Record]) -> Result<Vec<Record>> {
    let names: Vec<_> = losers.iter().map(|loser| loser.name.clone()).collect();
    let found = buckets.look_up(side, Some(snapshot), &names).await?.into_iter().map(|found| found.record);
    // Only the body is compared: a version still loses its conflict if its tags, locks or annotations have changed
    // meanwhile.
    Ok(found.zip(losers).filter_map(|(found, loser)| found.filter(|found| found.has_same_body(loser))).collect())
}

/// Returns the reason why neither the source's version nor the target's may replace the other, if there is one.
pub(super) fn obstacle(
    pair: &Pair,
    (source, target): (&Record, &Record),
    losers: &BTreeSet<Loser>,
) -> Option<&'static str> {
    if !target.is_readable() {
        Some("the other side has an SSE-C object in place of this version")
    } else if losers.is_empty() || source.has_same_body(target) {
        None
    } else if source.is_locked() && target.is_locked() {
        Some("the two sides have different null versions, and both are locked")
    } else {
        let reason = "the two sides have different null versions: delete either version, or pair the buckets \
                      again with --last-writer-wins";
        (pair.overwrites == Overwrites::KeptAsVersions).then_some(reason)
    }
}

#[cfg(test)]
mod tests {
    use replication_wire::{Encryption, Retention};

    use super::*;
    use crate::samples::{pair, record, retained};

    fn is_blocked(overwrites: Overwrites, source: &Record, target: &Record) -> bool {
        obstacle(&Pair { overwrites, ..pair() }, (source, target), &[Loser::Target].into()).is_some()
    }

    #[test]
    fn a_body_loses_a_conflict_only_under_last_writer_wins() {
        let (newer, older) = (record("key", 2), record("key", 1));
        assert!(is_blocked(Overwrites::KeptAsVersions, &newer, &older));
        assert!(!is_blocked(Overwrites::LastWriterWins, &newer, &older));
        assert!(!is_blocked(Overwrites::KeptAsVersions, &older, &older), "only attributes conflict");
    }

    #[test]
    fn last_writer_wins_replaces_neither_of_two_locked_bodies_nor_an_sse_c_object() {
        let locked = |modified| retained(record("key", modified), Some(Retention { is_compliance: false, until: 9 }));
        assert!(is_blocked(Overwrites::LastWriterWins, &locked(2), &locked(1)));
        let mut sse_c = record("key", 1);
        sse_c.local.encryption = Encryption::Customer;
        assert!(is_blocked(Overwrites::LastWriterWins, &record("key", 2), &sse_c));
    }
}
