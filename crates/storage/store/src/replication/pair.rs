//! Paired buckets (two-way replication), which accept versions from both clients and another site (decision 0033).

use env::Bug;
use meta::command::{CopySnapshot, PairBucket, PairVersioning, TakeSnapshot};
use meta::record::BucketRecord;
use meta::{Command, View, level, query};
use replication_wire::protocol::{FencingToken, Lookup, PairAcquire, Pairing, SnapshotPin, Versioning};
use replication_wire::{Name, Record};

use super::receive::stored;
use super::{PAGE_ANNOTATIONS_MAX, Records, convert, description, record};
use crate::bucket::{Bucket, ConfigurationKind, SNAPSHOT_SEPARATOR};
use crate::error::{Error, Result};
use crate::metadata::Metadata;

/// The configuration that marks a bucket which [has received](Records::has_received) the versions of another one.
pub(super) const RECEIVED: ConfigurationKind = ConfigurationKind::new(57).expect("the kind is not zero");

impl Records<'_> {
    /// Checks that the feature level supports two-way replication.
    ///
    /// # Errors
    ///
    /// `UpgradeUnfinished`.
    pub fn require_pairs(self) -> Result<()> {
        Ok(level::require(self.store.cluster().consensus().newest().view.as_ref(), level::PAIRS)?)
    }

    /// Returns the current description of a bucket, with its pinned snapshots and receipts for two-way replication.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn pairing(self, bucket: &Bucket) -> Result<Pairing> {
        let (id, fingerprint) = (bucket.id, bucket.fingerprint());
        let pairing = move |view: &dyn View| {
            let record = query::bucket_by_id(view, id)?.ok_or(Error::NoSuchBucket)?;
            let (description, is_paired) = (description(fingerprint.clone(), &record), record.site.is_some());
            let mut pins = Vec::new();
            if let Some(holder) = description.binding.filter(|_| is_paired).map(FencingToken::holder) {
                let snapshots = query::snapshots_by_age(view, id)?;
                let names = snapshots.iter().filter_map(|it| it.bucket.record.name.rsplit_once(SNAPSHOT_SEPARATOR));
                pins.extend(names.filter_map(|(_, name)| SnapshotPin::tag_of(holder, name)));
            }
            Ok(Pairing { description, is_paired, pins, receipts: query::receipt_count(view, id)? })
        };
        self.store.metadata().query(move |view| Ok(pairing(view))).await?
    }

    /// Enables two-way replication for a bucket, or starts its next replication round.
    ///
    /// # Errors
    ///
    /// `InvalidBucketState` if it has another binding, a migration source, or versions that its partner cannot have.
    pub async fn pair(
        self,
        bucket: &Bucket,
        PairAcquire { expected, binding, site, versioning }: PairAcquire,
    ) -> Result<()> {
        let versioning = match versioning {
            _ if site == 0 || site == u16::MAX => {
                return Err(Error::InvalidRequest("The site number must be between 1 and 65534"));
            }
            Versioning::Suspended => {
                return Err(Error::InvalidRequest("Two-way replication does not support suspended versioning"));
            }
            Versioning::Never => PairVersioning::Never,
            Versioning::Enabled => PairVersioning::Enabled,
            Versioning::Locked => PairVersioning::Locked,
        };
        let (expected, binding) = (expected.map(stored), stored(binding));
        let command = PairBucket { bucket: bucket.id, expected, binding, site, versioning };
        self.store.metadata().propose(Command::PairBucket(command)).await?;
        Ok(())
    }

    /// Returns whether the bucket has been a replica, a partner or the target of a restore, and was promoted since.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn has_received(self, bucket: &Bucket) -> Result<bool> {
        let id = bucket.id;
        self.store.metadata().query(move |view| Ok(query::bucket_configuration(view, id, RECEIVED)?.is_some())).await
    }

    /// Deletes the pinned snapshots of a binding's holder, except those with the tags `kept`. Does nothing if a later
    /// round has started, because the caller cannot know that round's snapshots.
    ///
    /// For a read-only replica, the request instead reports that the last of `kept` is the snapshot of a proven round.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn keep(self, bucket: &Bucket, binding: FencingToken, kept: &[u64]) -> Result<()> {
        let snapshots = self.store.snapshots().list(bucket).await?;
        if self.describe(bucket).await?.binding != Some(binding) {
            return Ok(());
        }
        match self.source_holder(bucket).await?.zip(kept.last()) {
            Some((holder, &tag)) => self.prove(snapshots, SnapshotPin { holder, tag }, kept).await,
            None => self.delete_pins(snapshots, binding.holder(), kept).await,
        }
    }

    /// Copies the pinned snapshot `pin` into an undo snapshot that does not expire, unless that exists.
    ///
    /// # Errors
    ///
    /// `NoSuchSnapshot`, `TooManySnapshots`.
    pub async fn preserve(self, bucket: &Bucket, pin: SnapshotPin) -> Result<()> {
        let from = self.store.snapshots().find(bucket, &pin.name()).await?.bucket.id;
        let snapshot = TakeSnapshot::lasting_undo(bucket.id, format!("before-recovery-{:012x}", pin.tag >> 16));
        let command = Command::CopySnapshot(CopySnapshot { from, snapshot });
        match self.store.metadata().propose(command).await.map_err(Error::from) {
            Err(Error::BucketExists) => Ok(()),
            copied => copied.map(drop),
        }
    }

    /// Looks up versions in a snapshot, or else in the current bucket. To bound the response, it may return results for
    /// only the first of `names`, but for at least one.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `NoSuchSnapshot`.
    pub async fn look_up(
        self,
        bucket: &Bucket,
        snapshot: Option<SnapshotPin>,
        names: Vec<Name>,
    ) -> Result<Vec<Lookup>> {
        let id = bucket.id;
        let look_up = move |view: &dyn View| {
            let state = super::state(view, id, snapshot.map(SnapshotPin::name).as_deref())?.unwrap_or(id);
            let (mut found, mut weight) = (Vec::new(), 0);
            for name in &names {
                let ((key, version), record) = (convert::version_key(name), record(view, state, name)?);
                let objects = record.iter().flat_map(|record| &record.object);
                weight += objects.map(|object| object.annotations.len() + object.content.parts.len()).sum::<usize>();
                found.push(Lookup { record, has_receipt: query::has_receipt(view, state, &key, version)? });
                if PAGE_ANNOTATIONS_MAX <= weight {
                    break;
                }
            }
            Ok(found)
        };
        self.store.metadata().query(move |view| Ok(look_up(view))).await?
    }

    /// Checks that a version's record still has the hash `stamp`, and returns the fingerprint that the state machine
    /// checks in the compare-and-swap.
    pub(super) async fn fingerprint(
        self,
        bucket: &Bucket,
        name: &Name,
        stamp: Option<[u8; 16]>,
    ) -> Result<Option<u128>> {
        if stamp.is_none() {
            return Ok(None);
        }
        let (id, name) = (bucket.id, name.clone());
        let fingerprint = move |view: &dyn View| {
            if record(view, id, &name)?.as_ref().map(Record::stamp) != stamp && !Bug::SwapUnchecked.is_injected() {
                return Err(Error::from(meta::Refusal::PreconditionFailed));
            }
            let (key, version) = convert::version_key(&name);
            Ok(query::version_fingerprint(view, id, &key, version)?)
        };
        self.store.metadata().query(move |view| Ok(fingerprint(view))).await?
    }
}

/// Refuses to delete or expire a snapshot that two-way replication needs. Only the pair itself releases it.
pub(crate) async fn refuse_merge_base(metadata: &Metadata, snapshot: &Bucket) -> Result<()> {
    let name = snapshot.name.rsplit(SNAPSHOT_SEPARATOR).next().unwrap_or_default();
    let Some(bucket) = snapshot.snapshot_of.filter(|_| SnapshotPin::is_name(name)) else { return Ok(()) };
    let id = snapshot.id;
    let is_needed = move |view: &dyn View| {
        let records = query::bucket_by_id(view, bucket)?.zip(query::bucket_by_id(view, id)?);
        Ok(records.is_some_and(|(bucket, snapshot)| is_merge_base(&bucket, &snapshot)))
    };
    if metadata.query(is_needed).await? {
        return Err(Error::InvalidBucketState(
            "Two-way replication needs this snapshot to recognize deletions, and deletes it when it has a newer one",
        ));
    }
    Ok(())
}

/// Returns whether the two-way replication of `bucket` has pinned `snapshot`. Such a snapshot does not expire, because
/// a merge without it cannot tell deleted versions from new ones (decision 0033).
pub(crate) fn is_merge_base(bucket: &BucketRecord, snapshot: &BucketRecord) -> bool {
    let Some(binding) = bucket.binding.filter(|_| bucket.site.is_some() && !bucket.is_deleted()) else { return false };
    let holder = FencingToken { source: binding.source, round: binding.round }.holder();
    snapshot.name.rsplit_once(SNAPSHOT_SEPARATOR).is_some_and(|(_, name)| SnapshotPin::tag_of(holder, name).is_some())
}
