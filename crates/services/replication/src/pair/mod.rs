//! [`Pair`]: a bucket here and one at a site, both of which take writes (decision 0033).
//!
//! `round` has the sides take turns, and decides when the base can be trusted. A `pass` merges one side's snapshot into
//! the other, and notes in `conflicts` what loses. `buckets` asks either side the same questions, and `status` both how
//! they stand. The site knows of a pair only by the binding of its bucket.
//!
//! `retention` applies a bucket's default retention to the versions that it receives (decision 0037). `order` places
//! null versions among the versions of the other side. `restore` checks the partner before a bucket is restored.
//! `failures` collects the versions that a pass has not delivered. `repair` restores unreadable ones from the partner.
//! `lifecycle` compares the rules of both buckets before they become a pair.

mod buckets;
mod conflicts;
mod failures;
mod lifecycle;
mod order;
mod pass;
mod repair;
mod restore;
mod retention;
mod round;
mod side;
mod status;

use replication_wire::protocol::{Binding, Hold, Receive, Versioning};
use replication_wire::{Name, Record, Sum};
use serde::{Deserialize, Serialize};
use store::bucket::{Bucket, BucketId};

use self::buckets::Buckets;
#[cfg(test)]
pub(crate) use self::conflicts::Conflict;
pub(crate) use self::conflicts::Conflicts;
pub(crate) use self::side::{BySide, Side};
use crate::error::{Error, Result};
use crate::link::{ATTEMPTS_MAX, check_target_name};
use crate::site::Sites;
use crate::stored::Stored;

/// Whether the operator accepts that of two writes to a key only one stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Overwrites {
    /// No: the bucket must have versioning, and two null versions of a key fail.
    KeptAsVersions,
    /// Yes.
    LastWriterWins,
}

/// A pair as it is stored.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Pair {
    pub(crate) bucket_id: BucketId,
    pub(crate) bucket: String,
    pub(crate) site: String,
    pub(crate) target: String,
    /// Of the bindings of both buckets.
    pub(crate) source: u128,
    pub(crate) overwrites: Overwrites,
    /// How often an operator has asked for it.
    pub(crate) starts: u64,
    /// Whether both buckets have had its binding since.
    pub(crate) is_made: bool,
    pub(crate) progress: Progress,
    pub(crate) conflicts: Conflicts,
    /// Of the last round.
    pub(crate) error: Option<String>,
}

/// How far the passes have come.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// The side that is the source of the next pass. The other one's `last` is the base.
    pub(crate) turn: Side,
    /// The snapshot of that pass once it has begun, and when it was taken.
    pub(crate) open: Option<(Hold, u64)>,
    /// The newest snapshot on each side that keeps losers of that pass, and when it was taken.
    pub(crate) keeping: BySide<Option<(Hold, u64)>>,
    /// The last pass of each side that has ended.
    pub(crate) last: BySide<Option<Ended>>,
    /// The snapshot that the base's side had before the base.
    pub(crate) earlier: Option<Hold>,
    /// A round in which the site was seen to have taken in the base.
    pub(crate) site_round: u64,
}

/// A pass that has ended, or was abandoned for the return pass of its return pass.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Ended {
    pub(crate) snapshot: Hold,
    pub(crate) taken: u64,
    /// Zero if it was abandoned. `failed` then lacks the versions that have a receipt.
    pub(crate) ended: u64,
    pub(crate) sum: Sum,
    /// What the other side has not taken in of it.
    pub(crate) failed: Vec<Undelivered>,
}

/// A version that has failed.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Undelivered {
    pub(crate) name: Name,
    /// What both sides last had in common of it, which the snapshot of its pass does not say.
    pub(crate) base: Option<Record>,
    pub(crate) reason: String,
}

impl Pair {
    pub(crate) const PREFIX: &str = "sites/pair/";

    fn name_of(bucket: &Bucket) -> String {
        format!("{}{}", Self::PREFIX, bucket.id.0)
    }
}

impl Progress {
    fn base(&self) -> Option<&Ended> {
        self.last[self.turn.other()].as_ref()
    }

    /// Both sides' last passes, if their snapshots are equal but for what cannot be sent.
    fn agreed(&self) -> Option<BySide<&Ended>> {
        let (here, there) = self.last[Side::Here].as_ref().zip(self.last[Side::There].as_ref())?;
        (here.sum.readable() == there.sum.readable()).then_some(BySide::new(here, there))
    }

    pub(crate) fn failed(&self) -> impl Iterator<Item = &Undelivered> {
        Side::BOTH.into_iter().flat_map(|side| &self.last[side]).flat_map(|ended| &ended.failed)
    }
}

impl Sites {
    /// Replicates `bucket` both ways with `target` of `site`. Both are compared from the beginning, and each gets what
    /// it lacks.
    ///
    /// # Errors
    ///
    /// [`Error::Invalid`], [`Error::NoSite`], [`Error::Peer`], [`Error::Store`].
    pub async fn start_pair(
        &self,
        bucket: &Bucket,
        (site, target): (&str, &str),
        overwrites: Overwrites,
    ) -> Result<()> {
        self.store.records().require_pairs()?;
        check_target_name(target)?;
        if self.rules(bucket).await?.iter().flat_map(|all| &all.rules).any(|it| it.site == site && it.bucket == target)
        {
            return Err(Error::Invalid(
                "the bucket is replicated there one way: stop that first, and promote the replica",
            ));
        }
        for _ in 0..ATTEMPTS_MAX {
            let mut pair = self.pair_of(bucket).await?.unwrap_or_else(|| self.new_pair(bucket, site, target));
            if (pair.value.site.as_str(), pair.value.target.as_str()) != (site, target) {
                return Err(Error::Invalid("a bucket is replicated both ways with one other: stop that first"));
            }
            let (starts, progress) = (pair.value.starts + 1, Progress::default());
            pair.value = Pair { overwrites, starts, is_made: false, progress, error: None, ..pair.value };
            let buckets = Buckets::open(self, bucket, &pair.value).await?;
            let found = self.in_time(buckets.inspect(&pair.value)).await?;
            if found.versioning == Versioning::Never && overwrites == Overwrites::KeptAsVersions {
                return Err(Error::Invalid(
                    "without versioning, only one of two writes to a key stays: enable it, or pass --last-writer-wins",
                ));
            }
            self.in_time(lifecycle::check_new_pair(&buckets, &pair.value, &found)).await?;
            match pair.save(&self.store).await {
                Err(Error::Store(store::Error::ConcurrentChange)) => {}
                saved => return saved,
            }
        }
        Err(store::Error::ConcurrentChange.into())
    }

    /// Ends the pair of `bucket` with `site`, if there is one. Both keep what they have. A site that does not answer
    /// keeps its binding too, until it is promoted.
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
            }
            self.release_site(&pair.value).await;
            return Ok(true);
        }
        Err(store::Error::ConcurrentChange.into())
    }

    pub(crate) async fn pair_of(&self, bucket: &Bucket) -> Result<Option<Stored<Pair>>> {
        Stored::find(&self.store, &Pair::name_of(bucket)).await
    }

    /// Makes the site's bucket an ordinary one, if it answers.
    async fn release_site(&self, pair: &Pair) {
        let release = async {
            let peer = self.connect(&pair.site).await?.peer(&pair.target);
            if peer.describe().await?.binding.is_some_and(|binding| binding.source == pair.source) {
                peer.order(&Receive::Promote).await?;
            }
            Ok(())
        };
        if let Err(error) = self.in_time(release).await {
            tracing::warn!(site = pair.site, bucket = pair.target, %error, "a bucket stays paired until it is promoted");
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
        };
        Stored::new(Pair::name_of(bucket), pair)
    }
}

/// The holder of the snapshots of a pair's passes, on both sides.
fn holder(source: u128) -> u64 {
    Binding { source, round: 0 }.holder()
}
