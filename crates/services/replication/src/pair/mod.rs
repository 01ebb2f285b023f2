//! [`Pair`]: two-way replication between a local bucket and one at a site. Both accept writes (decision 0033).
//!
//! The only state of a pair at the site is the binding (fencing token) of its bucket.
//!
//! * `pass` merges a snapshot of one side into the other side, by a three-way merge against the base.
//! * `round` alternates the direction of the passes, and validates the base.
//! * `start` finds the first base of a pair. `recovery` continues a pair that has none.
//! * `conflicts` preserves the versions that lose a merge.
//! * `buckets` provides one interface to both sides, and `status` reports their replication status.
//! * `retention` applies a bucket's default retention to the versions that it receives (decision 0033).
//! * `order` positions null versions among the versions of the other side.
//! * `restore` checks the partner before a bucket is restored.
//! * `failures` collects the versions that a pass has not delivered. `marks` records the bases of further ones.
//! * `repair` restores unreadable versions from the partner.
//! * `lifecycle` compares the rules of both buckets before they become a pair.

mod acls;
mod buckets;
mod conflicts;
mod failures;
mod lifecycle;
mod marks;
mod order;
mod pass;
mod recovery;
mod repair;
mod restore;
mod retention;
mod round;
mod side;
mod start;
mod status;

use replication_wire::protocol::{FencingToken, Receive, SnapshotPin, Versioning};
use replication_wire::{Name, Record, SetDigest, SseC};
use s3_wire::extension::replication::Recovery;
use serde::{Deserialize, Serialize};
use store::bucket::{Bucket, BucketId};

use self::buckets::{Buckets, Found};
#[cfg(test)]
pub(crate) use self::conflicts::Conflict;
pub(crate) use self::conflicts::Conflicts;
use self::round::Validity;
pub(crate) use self::side::{BySide, Side};
use self::start::Relation;
use crate::error::{Error, Result};
use crate::link::{ATTEMPTS_MAX, check_target_name};
use crate::site::Sites;
use crate::stored::{Stored, default_if_absent, is_default};
use crate::{pause, tables};

/// Whether the operator accepts that only one of two concurrent writes to a key survives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Overwrites {
    /// Both of two concurrent writes are kept as versions. The bucket must have versioning, and conflicting null
    /// versions fail to replicate.
    KeptAsVersions,
    /// The later of two concurrent writes replaces the earlier one.
    LastWriterWins,
}

/// The stored state of a pair: two buckets with two-way replication.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Pair {
    pub(crate) bucket_id: BucketId,
    pub(crate) bucket: String,
    pub(crate) site: String,
    pub(crate) target: String,
    /// The source id in the fencing tokens (bindings) of both buckets.
    pub(crate) source: u128,
    pub(crate) overwrites: Overwrites,
    /// How many times an operator has started two-way replication between these buckets.
    pub(crate) starts: u64,
    /// Whether both buckets have accepted the pair's fencing token since they were last unpaired.
    pub(crate) is_made: bool,
    pub(crate) progress: Progress,
    pub(crate) conflicts: Conflicts,
    /// The error of the last replication round.
    pub(crate) error: Option<String>,
    /// The treatment of SSE-C versions. It changes only when a pass starts, because a receipt must not make an omitted
    /// version look delivered.
    #[serde(skip_serializing_if = "is_default", deserialize_with = "default_if_absent")]
    pub(crate) sse_c: SseC,
    /// For each side, whether its bucket could have objects of other accounts when the last pass started. It is false
    /// while SSE-C versions are omitted, so the preceding field is stored whenever this one is.
    #[serde(skip_serializing_if = "is_default", deserialize_with = "default_if_absent")]
    pub(crate) follows_acls: BySide<bool>,
}

/// The persistent progress of two-way replication, whose passes each merge one side's snapshot into the other side.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// The side that is the source of the next replication pass. The snapshot of the other side's last pass is the
    /// merge base.
    pub(crate) turn: Side,
    /// The source snapshot of the replication pass in progress, if any, and its timestamp.
    pub(crate) open: Option<(SnapshotPin, u64)>,
    /// For each side, the newest snapshot that preserves versions which lost a conflict in the current pass, and its
    /// timestamp.
    pub(crate) keeping: BySide<Option<(SnapshotPin, u64)>>,
    /// The last completed replication pass from each side of the pair.
    pub(crate) last: BySide<Option<Ended>>,
    /// The snapshot that preceded the merge base on the same side of the pair.
    pub(crate) earlier: Option<SnapshotPin>,
    /// A round number of the remote bucket's fencing token at which that bucket was known to contain the merge base.
    pub(crate) site_round: u64,
}

/// A replication pass that has completed, or that was abandoned because both it and its return pass (in the opposite
/// direction) had too many failures. It also stands for the base of a new or recovered pair.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Ended {
    pub(crate) snapshot: SnapshotPin,
    pub(crate) taken: u64,
    /// The time at which the replication pass completed, or zero if the next pass from this side must compare all
    /// versions. In an abandoned pass, `failed` omits the versions that have a write receipt.
    pub(crate) ended: u64,
    pub(crate) set_digest: SetDigest,
    /// The versions in the pass's snapshot that the other side of the pair has not applied.
    pub(crate) failed: Vec<Undelivered>,
}

/// A version that a pass of two-way replication has failed to deliver.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Undelivered {
    pub(crate) name: Name,
    /// The merge base: the last state of this version that both sides shared. The snapshot of the pass lacks it.
    pub(crate) base: Option<Record>,
    pub(crate) reason: String,
}

impl Pair {
    pub(crate) const PREFIX: &str = "sites/pair/";

    fn name_of(bucket: &Bucket) -> String {
        format!("{}{}", Self::PREFIX, bucket.id.0)
    }
}

impl Ended {
    /// Returns whether `set_digest` is certainly that of the snapshot. A recovery leaves it empty.
    fn has_digest(&self) -> bool {
        self.ended != 0 || self.set_digest != SetDigest::default()
    }
}

impl Progress {
    fn base(&self) -> Option<&Ended> {
        self.last[self.turn.other()].as_ref()
    }

    /// Returns the last pass of `side`, if it has sent or listed all that its snapshot has. Equal digests do not show
    /// that, because they omit ACLs.
    fn completed(&self, side: Side) -> Option<&Ended> {
        self.last[side].as_ref().filter(|last| last.ended != 0)
    }

    /// Returns the completed pass of each side if no version has failed and their snapshots are equal, ignoring omitted
    /// SSE-C versions.
    fn agreed(&self) -> Option<BySide<&Ended>> {
        let (here, there) = self.completed(Side::Here).zip(self.completed(Side::There))?;
        let are_equal = here.set_digest.readable() == there.set_digest.readable();
        (are_equal && self.failed().next().is_none()).then_some(BySide::new(here, there))
    }

    pub(crate) fn failed(&self) -> impl Iterator<Item = &Undelivered> {
        Side::BOTH.into_iter().flat_map(|side| &self.last[side]).flat_map(|ended| &ended.failed)
    }
}

impl Sites {
    /// Starts two-way replication of `bucket` with `target` at `site`. Each bucket receives the versions that it
    /// lacks. An existing pair keeps its merge base, which is the only record of its deletions. A pair that has
    /// lost it needs a `recovery`.
    ///
    /// # Errors
    ///
    /// [`Error::BaseLost`], [`Error::Invalid`], [`Error::NoSite`], [`Error::Peer`], [`Error::Store`].
    pub async fn start_pair(
        &self,
        bucket: &Bucket,
        (site, target): (&str, &str),
        overwrites: Overwrites,
        recovery: Option<Recovery>,
    ) -> Result<()> {
        self.store.records().require_pairs()?;
        check_target_name(target)?;
        if self.store.warehouses().has_catalog(bucket).await? {
            return Err(Error::Invalid(tables::PAIRED));
        }
        if self.rules(bucket).await?.iter().flat_map(|all| &all.rules).any(|it| it.site == site && it.bucket == target)
        {
            return Err(Error::Invalid(
                "the bucket has a one-way replication to this target: stop that replication and promote the replica \
                 first",
            ));
        }
        for _ in 0..ATTEMPTS_MAX {
            let mut pair = self.pair_of(bucket).await?.unwrap_or_else(|| self.new_pair(bucket, site, target));
            if (pair.value.site.as_str(), pair.value.target.as_str()) != (site, target) {
                return Err(Error::Invalid(
                    "a bucket can have only one two-way replication: stop the existing replication first",
                ));
            }
            let (starts, was_made) = (pair.value.starts + 1, pair.value.is_made);
            pair.value = Pair { overwrites, starts, is_made: false, error: None, ..pair.value };
            let buckets = Buckets::open(self, bucket, &pair.value).await?;
            let found = self.in_time(buckets.inspect(&pair.value)).await?;
            pair.value.is_made = was_made && Side::BOTH.into_iter().all(|side| found.binding(side).is_some());
            if found.versioning == Versioning::Never && overwrites == Overwrites::KeptAsVersions {
                return Err(Error::Invalid(
                    "without versioning, only one of two conflicting writes to a key is kept: enable versioning, or \
                     let the last writer win (--last-writer-wins)",
                ));
            }
            self.in_time(lifecycle::check_new_pair(&buckets, &pair.value, &found)).await?;
            let start = async {
                if starts == 1 && recovery.is_none() && found.pairings[Side::There].is_some() {
                    self.refuse_diverged(&buckets, pair.value.source).await?;
                }
                self.in_time(self.ensure_base(&buckets, &mut pair, &found, recovery)).await?;
                pair.save(&self.store).await
            };
            match Box::pin(start).await {
                Err(Error::Store(store::Error::ConcurrentChange)) => {}
                Err(error) => return Err(error),
                Ok(()) => {
                    return self
                        .pauses()
                        .end_pauses(bucket.id, |name| name == pause::name(bucket.id, site, target))
                        .await;
                }
            }
        }
        Err(store::Error::ConcurrentChange.into())
    }

    /// Refuses a new pair of diverged copies. The first round stops such a pair if the comparison fails here.
    async fn refuse_diverged(&self, buckets: &Buckets<'_>, source: u128) -> Result<()> {
        let pin = self.in_time(start::pin(buckets, source)).await?;
        if !matches!(self.in_time(start::compare(buckets, pin)).await, Ok(Relation::Diverged)) {
            return Ok(());
        }
        for side in Side::BOTH {
            self.in_time(buckets.release(side, pin.holder)).await?;
        }
        Err(Error::Invalid(
            "the buckets differ and may be copies of each other, so pairing them could bring back deleted objects: \
             name the current side with --recover-from local or remote, or merge them with --recover-from both",
        ))
    }

    /// Applies `recovery` to a pair without a base, and refuses to start a pair that has lost its base without one.
    async fn ensure_base(
        &self,
        buckets: &Buckets<'_>,
        pair: &mut Stored<Pair>,
        found: &Found,
        recovery: Option<Recovery>,
    ) -> Result<()> {
        match (pair.value.progress.validity(found), recovery) {
            (Validity::Lost, Some(recovery)) => recovery::recover(buckets, pair, found, recovery).await,
            (Validity::Dispensable, Some(recovery)) if found.pairings[Side::There].is_some() => {
                recovery::stop(&mut pair.value);
                recovery::recover(buckets, pair, found, recovery).await
            }
            (Validity::Lost, None) => match self.pair_of(buckets.here).await? {
                // A pass has advanced since the progress was read.
                Some(now) if now.value.progress != pair.value.progress => Err(store::Error::ConcurrentChange.into()),
                _ => Err(Error::BaseLost),
            },
            (_, None | Some(Recovery::Both)) => Ok(()),
            (_, Some(Recovery::Local | Recovery::Remote)) => {
                Err(Error::Invalid("no pair of these buckets has lost its merge base: omit --recover-from"))
            }
        }
    }

    /// Ends the two-way replication of `bucket` with `site`, and returns whether there was one. Both buckets keep their
    /// data. An unreachable site also keeps its fencing token until its bucket is promoted.
    pub(crate) async fn stop_pair(&self, bucket: &Bucket, site: &str) -> Result<bool> {
        for _ in 0..ATTEMPTS_MAX {
            let Some(pair) = self.pair_of(bucket).await?.filter(|pair| pair.value.site == site) else {
                return Ok(false);
            };
            match pair.remove(&self.store).await {
                Err(Error::Store(store::Error::ConcurrentChange)) => continue,
                removed => removed?,
            }
            let binding = self.store.records().describe(bucket).await?.binding;
            if binding.is_some_and(|binding| binding.source == pair.value.source) {
                self.store.records().promote(bucket).await?;
            } else {
                self.store.records().release(bucket, holder(pair.value.source), None).await?;
            }
            self.release_site(&pair.value).await;
            return Ok(true);
        }
        Err(store::Error::ConcurrentChange.into())
    }

    pub(crate) async fn pair_of(&self, bucket: &Bucket) -> Result<Option<Stored<Pair>>> {
        Stored::find(&self.store, &Pair::name_of(bucket)).await
    }

    /// Promotes the pair's bucket at the remote site to an ordinary bucket. A failure is only logged.
    async fn release_site(&self, pair: &Pair) {
        let release = async {
            let peer = self.connect(&pair.site).await?.peer(&pair.target);
            if peer.describe().await?.binding.is_some_and(|binding| binding.source == pair.source) {
                peer.order(&Receive::Promote).await?;
            } else {
                peer.release(holder(pair.source), None).await?;
            }
            Ok(())
        };
        if let Err(error) = self.in_time(release).await {
            tracing::warn!(
                site = pair.site, bucket = pair.target, %error,
                "cannot unpair the bucket; it stays paired until it is promoted"
            );
        }
    }

    fn new_pair(&self, bucket: &Bucket, site: &str, target: &str) -> Stored<Pair> {
        let pair = Pair {
            bucket_id: bucket.id,
            bucket: bucket.name.clone(),
            site: site.to_owned(),
            target: target.to_owned(),
            source: self.env.random_u128(),
            overwrites: Overwrites::KeptAsVersions,
            starts: 0,
            is_made: false,
            progress: Progress::default(),
            conflicts: Conflicts::default(),
            error: None,
            sse_c: SseC::Omitted,
            follows_acls: BySide::default(),
        };
        Stored::new(Pair::name_of(bucket), pair)
    }
}

/// Returns the holder id under which both sides pin the snapshots of a pair's passes.
fn holder(source: u128) -> u64 {
    FencingToken { source, round: 0 }.holder()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_digests_are_no_agreement_while_a_version_has_failed() {
        let mut progress = crate::samples::pair().progress;
        let whole = progress.last[Side::There].clone().map(|last| Ended { failed: Vec::new(), ..last });
        progress.last[Side::Here] = whole.clone();
        assert!(progress.agreed().is_none());
        progress.last[Side::There] = whole;
        assert!(progress.agreed().is_some());
    }
}
