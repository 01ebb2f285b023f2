//! [`Count`]: decides from the ledgers of the present disks whether a node may start. Performs no I/O.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use env::Bug;
use placement::DiskId;

use super::epoch::{Epoch, Ledger, Relation};

/// The contribution of a present disk to a count.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Testimony {
    pub(super) ledger: Ledger,
    pub(super) has_mirror: bool,
}

/// The result of a count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// A quorum of the witnesses is present. The node may make an epoch.
    Majority,
    /// Exactly half are present, and empty disks have replaced others. The node may make an epoch.
    Replaced,
    /// Exactly half are present. No change can have passed unseen, but none may be made.
    Half,
    /// Fewer than half are present.
    Minority,
    /// No current mirror is present.
    NoMirror,
    /// The present disks have run apart from each other.
    Conflict,
}

/// The witnesses that a start has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Count {
    pub(super) verdict: Verdict,
    /// The highest epoch.
    pub(super) base: Epoch,
    /// The proposals above `base`.
    pub(super) later: Vec<Epoch>,
    /// The present witnesses of `base` and `later`.
    pub(super) present: BTreeSet<DiskId>,
    /// The witnesses that are gone, and in whose place there is an empty or a restored disk.
    pub(super) replaced: BTreeSet<DiskId>,
    /// The present disks with a current mirror.
    pub(super) sources: BTreeSet<DiskId>,
}

/// Returns the worst standing of `disks` in any of `epochs`: `Greater` for a quorum, and `Equal` for exactly half.
///
/// A quorum is more than half of the witnesses with a current mirror among them, or all current mirrors. It therefore
/// shares a disk with every other quorum, and with every half that has a current mirror.
pub(super) fn margin<'a>(disks: &BTreeSet<DiskId>, epochs: impl IntoIterator<Item = &'a Epoch>) -> Ordering {
    let compare = |Epoch { witnesses, mirrors, .. }: &Epoch| match mirrors.intersection(disks).count() {
        0 if !mirrors.is_empty() => Ordering::Less,
        count if 0 < count && count == mirrors.len() => Ordering::Greater,
        _ => (2 * witnesses.intersection(disks).count()).cmp(&witnesses.len()),
    };
    epochs.into_iter().map(compare).min().unwrap_or(Ordering::Greater)
}

impl Verdict {
    /// Returns whether the node may make an epoch without further consent.
    pub(super) fn may_write(self) -> bool {
        matches!(self, Self::Majority | Self::Replaced)
    }

    /// Returns whether the present mirrors of the highest epoch are the only candidates for the newest metadata.
    pub(super) fn has_sources(self) -> bool {
        !matches!(self, Self::NoMirror | Self::Conflict)
    }
}

impl Count {
    /// Counts the present `disks`. `is_vacated` tells whether an empty disk is in the place that an epoch records for
    /// a witness. Returns `None` if no disk has an epoch.
    pub(super) fn of(disks: &BTreeMap<DiskId, Testimony>, is_vacated: impl Fn(&Epoch, DiskId) -> bool) -> Option<Self> {
        let base = disks.values().filter_map(|disk| disk.ledger.epoch.as_ref()).max_by_key(|epoch| epoch.number)?;
        let proposals = disks.values().flat_map(|disk| &disk.ledger.proposals);
        let later: BTreeMap<u64, &Epoch> = proposals
            .filter(|proposal| base.number < proposal.number)
            .map(|proposal| (proposal.id, proposal))
            .collect();
        // Pass 1 reaches every witness before any disk has the epoch. A witness without it was restored from a copy.
        let is_restored = |id: &DiskId| base.witnesses.contains(id) && disks[id].ledger.number() < base.number;
        let may_join = |id: &DiskId| !disks[id].has_mirror || base.relation(*id, &disks[id].ledger) == Relation::Known;
        let is_witness = |id: &DiskId| {
            base.witnesses.contains(id) || (may_join(id) && later.values().any(|epoch| epoch.witnesses.contains(id)))
        };
        let present: BTreeSet<DiskId> = disks.keys().copied().filter(|id| is_witness(id) && !is_restored(id)).collect();
        let gone = base.witnesses.difference(&present).copied();
        let is_current = |id: &DiskId| base.mirrors.contains(id) || Bug::UnlistedMirrorStarts.is_injected();
        let mut count = Self {
            verdict: Verdict::Conflict,
            base: base.clone(),
            later: later.into_values().cloned().collect(),
            replaced: gone.filter(|id| disks.contains_key(id) || is_vacated(base, *id)).collect(),
            sources: present.iter().copied().filter(|id| is_current(id) && disks[id].has_mirror).collect(),
            present,
        };
        if disks.iter().all(|(id, disk)| base.relation(*id, &disk.ledger) != Relation::Alien) {
            count.judge();
        }
        Some(count)
    }

    /// Sets the verdict from the other fields.
    pub(super) fn judge(&mut self) {
        self.verdict = match margin(&self.present, self.epochs()) {
            _ if self.sources.is_empty() => Verdict::NoMirror,
            _ if Bug::UnlistedMirrorStarts.is_injected() && self.base.witnesses.len() < 2 * self.present.len() => {
                Verdict::Majority
            }
            Ordering::Greater => Verdict::Majority,
            _ if Bug::MinorityStarts.is_injected() => Verdict::Majority,
            // An empty disk never counts towards the half, because an unmounted disk can look like one.
            Ordering::Equal if self.has_majority_with_replacements() => Verdict::Replaced,
            Ordering::Equal => Verdict::Half,
            Ordering::Less => Verdict::Minority,
        };
    }

    /// Returns whether the present and the replaced witnesses are a majority together.
    pub(super) fn has_majority_with_replacements(&self) -> bool {
        margin(&(&self.present | &self.replaced), self.epochs()).is_gt()
    }

    /// Returns whether no witness is missing on which the node could have continued. A majority suffices for the
    /// disks of an earlier release. A voter also looks for [`super::gaps::Gaps`].
    pub(super) fn is_complete(&self) -> bool {
        let has_all = || self.epochs().all(|epoch| epoch.witnesses.is_subset(&self.present));
        self.verdict == Verdict::Majority && (self.base.number == 0 || has_all())
    }

    /// Returns the epochs whose witnesses are counted.
    pub(super) fn epochs(&self) -> impl Iterator<Item = &Epoch> {
        self.later.iter().chain([&self.base])
    }
}
