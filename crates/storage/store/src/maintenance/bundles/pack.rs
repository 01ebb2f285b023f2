//! Packs one bundle: writes its live members as a new write, verifies the write, and proposes it.
//!
//! Ciphertext is copied as it is, so no key of an object is needed.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use cluster::Destination;
use env::{Bug, CoveragePoint, Mishap};
use meta::command::PackBundle;
use meta::record::{BundleId, BundleRecord, MEMBER_CHECKSUM_SIZE, MemberId, Segment};
use meta::{Command, Refusal, View, query};

use super::Packer;
use crate::active::ActiveWrite;
use crate::error::{Error, ProposeError, Result};
use crate::read::compressed::slice;
use crate::read::member::{checksum, read_live_members};
use crate::read::stored::{CacheUse, read_range};
use crate::write::complete::{complete_segment, hash, write_complete_stripe};

/// Maximum number of writes of one bundle in a row, if the placement table changes during each of them.
const ATTEMPTS_MAX: usize = 3;

/// The memory for packing, as a multiple of the bundle's size: its members, their shards, and the bytes read back.
const MEMORY_FACTOR: u64 = 3;

/// The duration of [`Mishap::PackerPaused`]. A member can be deleted and retired in this time.
const SIMULATED_PAUSE: Duration = Duration::from_secs(1);

/// The result of an attempt to pack a bundle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Packed,
    /// The bundle needs no packing any more, or another node has packed it.
    Obsolete,
    /// A live member cannot be read from the bundle's write.
    Unreadable,
}

/// A bundle as of one state.
struct Contents {
    /// The bundle's record and the present layout of its write.
    packed: Option<(BundleRecord, Segment)>,
    waiting: Vec<(MemberId, Bytes)>,
}

impl Contents {
    fn read(view: &dyn View, bundle: BundleId) -> meta::Result<Self> {
        let with_layout = |record: BundleRecord| query::bundle_layout(view, &record).map(|layout| (record, layout));
        let packed = query::bundle(view, bundle)?.map(with_layout).transpose()?;
        Ok(Self { packed, waiting: query::waiting_members(view, bundle)? })
    }

    /// Returns whether a new write would differ from the present one.
    fn is_worth_packing(&self) -> bool {
        !self.waiting.is_empty() || self.packed.as_ref().is_some_and(|(record, _)| 0 < record.dead_bytes())
    }

    /// Returns the bytes of the present write and of the waiting members.
    fn size(&self) -> u64 {
        let waiting: u64 = self.waiting.iter().map(|(_, body)| MEMBER_CHECKSUM_SIZE + body.len() as u64).sum();
        waiting + self.packed.as_ref().map_or(0, |(_, layout)| layout.size)
    }
}

impl Packer {
    /// Packs the live members of a closed bundle. Safe to cancel: orphan collection finds the shards.
    ///
    /// # Errors
    ///
    /// `DiskFull`, `TooFewDisks` or `Unavailable` when the new write cannot be stored or committed now.
    pub(super) async fn pack(&self, bundle: BundleId) -> Result<Outcome> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            match self.attempt(bundle).await {
                Err(ProposeError::Refused(
                    refusal @ (Refusal::StaleGroup { .. } | Refusal::IntentEpochPassed { .. }),
                )) if attempts < ATTEMPTS_MAX => {
                    tracing::debug!(%refusal, "packing a bundle again");
                }
                Err(ProposeError::Refused(Refusal::BundleChanged)) => return Ok(Outcome::Obsolete),
                outcome => return outcome?,
            }
        }
    }

    /// Writes and proposes a bundle once. The outer error is that of the proposal.
    async fn attempt(&self, bundle: BundleId) -> Result<Result<Outcome>, ProposeError> {
        let write = self.store().bodies().begin_write();
        let command = match self.write_bundle(&write, bundle).await {
            Ok(Ok(command)) => command,
            Ok(Err(outcome)) => return Ok(Ok(outcome)),
            Err(error) => {
                self.shared.rewriter.discard_shards(write).await;
                return Ok(Err(error));
            }
        };
        let (point, reason) = match command.old_write {
            None => (CoveragePoint::BundlePacked, "new"),
            Some(_) => (CoveragePoint::BundleRewritten, "rewrite"),
        };
        if Mishap::PackerPaused.strikes(write.write_id().0) {
            self.sleep(SIMULATED_PAUSE).await;
        }
        match self.store().metadata().propose(Command::PackBundle(Box::new(command))).await {
            Ok(_) => {
                point.note();
                metrics::counter!("stonecrop_bundles_packed_total", "reason" => reason).increment(1);
                Ok(Ok(Outcome::Packed))
            }
            // The command may still take effect, so its write is left to orphan collection.
            Err(error @ ProposeError::Unknown(_)) => Err(error),
            Err(error) => {
                self.shared.rewriter.discard_shards(write).await;
                Err(error)
            }
        }
    }

    /// Stores the live members of `bundle` as `write`. Returns the command, or the outcome if nothing was written.
    async fn write_bundle(&self, write: &ActiveWrite, bundle: BundleId) -> Result<Result<PackBundle, Outcome>> {
        let (metadata, bodies) = (self.store().metadata(), self.store().bodies());
        let contents = metadata.query(move |view| Contents::read(view, bundle)).await?;
        if !contents.is_worth_packing() {
            return Ok(Err(Outcome::Obsolete));
        }
        let _memory = bodies.budget.reserve_without_timeout(in_memory(MEMORY_FACTOR * contents.size())).await?;
        let Contents { packed, waiting: mut members } = contents;
        if let Some((record, layout)) = &packed {
            match read_live_members(bodies, bundle, record, layout).await {
                Ok(live) => members.extend(live),
                Err(error) => return self.explain(bundle, layout, &error).await.map(Err),
            }
        }
        members.sort_by_key(|(member, _)| *member);
        if Mishap::MemberOmitted.strikes(write.write_id().0) && 1 < members.len() {
            members.pop();
        }
        let size_of = |body: &Bytes| u32::try_from(body.len()).expect("a member is small");
        let sizes: BTreeMap<u8, u32> =
            members.iter().map(|(member, body)| (member.position(), size_of(body))).collect();
        // A rewrite frees more than it takes. Without the reserve, deletions would free nothing on full disks. A
        // first write frees metadata, which may be the reason why the disks of its mirrors refuse shards.
        let frees_space = packed.is_some() && !Bug::RewriteWithoutReserve.is_injected();
        let destination = if frees_space { Destination::SlotInReserve } else { Destination::SlotInCollectionSpace };
        let pieces = self.store().env().blocking(move || with_checksums(members)).await;
        let segment = self.write_verified(write, &pieces, destination).await?;
        let old_write = packed.map(|(record, _)| record.write_id);
        Ok(Ok(PackBundle { bundle, old_write, segment, intent_epoch: write.intent_epoch(), sizes }))
    }

    /// Determines why `layout` could not be read. A read also fails if the layout was replaced and deleted meanwhile.
    async fn explain(&self, bundle: BundleId, layout: &Segment, error: &Error) -> Result<Outcome> {
        let layout = layout.write_id;
        if self.store().metadata().query(move |view| query::write_of_layout(view, layout)).await?.is_none() {
            return Ok(Outcome::Obsolete);
        }
        tracing::debug!(bundle = bundle.0, %error, "cannot read a bundle");
        Ok(Outcome::Unreadable)
    }

    /// Stores `pieces` in the pool of the class STANDARD, reads them back, and returns the manifest.
    async fn write_verified(&self, write: &ActiveWrite, pieces: &[Bytes], destination: Destination) -> Result<Segment> {
        let (store, classes) = (self.store(), self.store().cluster().topology().classes().clone());
        let pool = classes.standard_pool();
        let disks = classes.disk_pool(pool).ok_or_else(|| unavailable("the class STANDARD has no pool on disks"))?;
        write.set_pool(pool);
        let ticket = store.shards().ticket(write, pool)?;
        let unit = store.bodies().shard_units.of(&store.cluster().topology(), pool);
        let (size, stripe_size): (usize, _) =
            (pieces.iter().map(Bytes::len).sum(), unit * ticket.geometry.data_count());
        let ranges: Vec<Range<usize>> =
            (0..size).step_by(stripe_size).map(|start| start..size.min(start + stripe_size)).collect();

        let mut stripes = Vec::new();
        for (number, range) in (0..).zip(&ranges) {
            let data = slice(pieces, range.clone());
            stripes.push(write_complete_stripe(store.shards(), &ticket, number, data, (disks, destination)).await?);
        }
        let shard_size = u32::try_from(unit).expect("a shard is smaller than 4 GiB");
        let segment = complete_segment(&ticket, size as u64, shard_size, &stripes);
        for range in ranges {
            let found = read_range(store.bodies(), &segment, range.start as u64..range.end as u64, CacheUse::Bypass);
            if hash(store.env(), found.await?).await != hash(store.env(), slice(pieces, range)).await {
                tracing::error!(write = %format_args!("{:032x}", segment.write_id.0), "a bundle differs from its members");
                return Err(unavailable("a bundle differs from its members"));
            }
        }
        Ok(segment)
    }
}

/// Returns the bytes of a bundle as consecutive pieces.
fn with_checksums(members: Vec<(MemberId, Bytes)>) -> Vec<Bytes> {
    members.into_iter().flat_map(|(member, body)| [Bytes::copy_from_slice(&checksum(member, &body)), body]).collect()
}

fn unavailable(reason: &str) -> Error {
    Error::Unavailable { reason: reason.to_owned() }
}

fn in_memory(size: u64) -> usize {
    usize::try_from(size).expect("a bundle fits into memory")
}
