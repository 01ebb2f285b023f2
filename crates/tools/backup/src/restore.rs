//! Restores a bucket. The bucket is a read-only replica of the repository until its digest matches the backup's.
//!
//! A bucket that already has objects keeps them. Only the versions that it cannot read are repaired (decision 0028).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use replication_client::{
    Bytestream, Failures, Peer, ReadabilityStatus, Reconciler, Repaired, Source, request_cluster,
};
use replication_wire::protocol::{
    Acquire, BATCH_COUNT_MAX, Cluster, Description, Excerpt, FencingToken, LifecycleRules, Receive, Versioning,
};
use replication_wire::readability::Depth;
use replication_wire::settings::{ACL, ENCRYPTION, KINDS, LIFECYCLE, Offer, POLICY, SERVICES, TABLE_MAINTENANCE};
use replication_wire::{Change, Encryption, Name, Page, Piece, Record, Span, SseC};
use s3_client::Service;
use s3_wire::xml::Element;

use crate::bodies::Bodies;
use crate::copy;
use crate::error::{Error, Result};
use crate::point::{Entry, Index, Point, SavedBucket};
use crate::repository::{READS_AT_ONCE, Repository};

/// The number of chunks of one object that a restore reads ahead.
const CHUNKS_AT_ONCE: usize = 2;
/// A flag in the source id of a bucket's binding (its fencing token), set when a restore only replaces unreadable
/// versions. It distinguishes such a binding from that of an unfinished restore.
const REPAIR_SOURCE: u128 = 1 << 64;

/// The form in which a bucket is restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// Restore as the original bucket, with its owner, settings and ACLs.
    Original(LifecycleRules),
    /// Restore as a private bucket that the caller owns, with the same versions. The original becomes its origin.
    Copy,
}

/// The result of restoring one bucket.
#[derive(Debug)]
pub struct RestoreReport {
    /// The state of the bucket after the restore.
    pub restored: Restored,
    /// Whether the bucket was filled from the backup. Otherwise it had objects, and its settings are unchanged.
    pub was_filled: bool,
    /// The encryption key that the bucket's restored default encryption names, if the cluster cannot use it.
    pub missing_key: Option<String>,
    /// Whether versions may have lost SSE-KMS, because the backup or the cluster is older than feature level 8.
    pub was_reencrypted: bool,
    /// The KMS keys of restored versions that the cluster cannot use. These versions have another KMS key.
    pub replaced_keys: Vec<String>,
    /// The name and the saved value of each setting that a completely restored bucket could not get in this cluster.
    /// After a repeated restore, these are the settings that the bucket still lacks.
    pub refused_settings: Vec<(&'static str, String)>,
}

/// The outcome of a restore.
#[derive(Debug)]
pub enum Restored {
    /// The bucket has the digest of the backup, and all its versions can be read.
    Verified,
    /// The bucket already matched the backup and was readable.
    AlreadyThere,
    /// The bucket already had the digest of the backup, and this many unreadable versions were repaired.
    Repaired(u64),
    /// The bucket has the digest of the backup, but the cluster's older release cannot report unreadable versions.
    Compared,
    /// The bucket already had objects, and still differs from the backup or has unreadable versions.
    Kept {
        /// The number of unreadable versions that were repaired from the backup.
        repaired: u64,
        /// The bucket's versions that stay unreadable after the repair.
        unreadable: Failures,
        /// Whether the bucket has the digest of the backup.
        is_same: bool,
    },
    /// The restore is incomplete: the bucket lacks the listed versions and settings, and stays read-only.
    Incomplete(Failures, Vec<&'static str>),
}

/// A bucket's backup, as the source from which the reconciler fills or repairs a bucket in the cluster.
struct Saved<'a> {
    repository: &'a Repository,
    index: &'a Index,
    target: Target,
    /// The saved versions that the reconciler has requested last.
    entries: Mutex<BTreeMap<Name, Entry>>,
    /// The errors of unreadable backup pages, by the last key of each page.
    lost: Mutex<BTreeMap<String, String>>,
    /// The bucket in the cluster that is filled or repaired from the backup.
    bucket: &'a Peer,
    /// The index of saved bodies, loaded when a repair first fails to find a version by name.
    bodies: OnceLock<Bodies>,
    /// Whether the reconciler has requested an encrypted version whose record has no KMS key.
    has_encrypted: AtomicBool,
    /// The KMS key ids of the versions that the reconciler has requested.
    key_ids: Mutex<BTreeSet<String>>,
}

impl Repository {
    /// Atomically adds the identities of a restore point to a cluster.
    ///
    /// # Errors
    ///
    /// [`Error::Cluster`] if an identity already exists with different content.
    pub async fn restore_identities(&self, point: &Point, cluster: &Service) -> Result<()> {
        let Some(blob) = &point.identities else { return Ok(()) };
        Ok(request_cluster(cluster, &Cluster::PutIdentities(None, self.read(blob).await?)).await?)
    }

    /// Fills a missing or empty bucket from the backup of the bucket `name`, or resumes an interrupted restore. Any
    /// other bucket is only repaired. `is_private` returns whether the cluster confirms that the bucket is not public.
    ///
    /// # Errors
    ///
    /// [`Error::Occupied`], [`Error::Public`], and errors of the cluster or the storage.
    pub async fn restore(
        &self,
        (name, saved): (&str, &SavedBucket),
        bucket: &Peer,
        target: Target,
        is_private: impl AsyncFnOnce() -> bool,
    ) -> Result<RestoreReport> {
        let index = &self.read::<Index>(&saved.index).await?;
        create(bucket, index, target).await?;
        let sse_c = if saved.digest.skipped == 0 { SseC::Copied } else { SseC::Omitted };
        let is_whole = async || {
            let digest = bucket.compute_digest_as(Span::default(), sse_c).await?.digest();
            Ok::<_, Error>(digest.digest == saved.digest.digest)
        };
        let (source, expected) = (u128::from(self.holder), bucket.describe().await?.binding);
        let is_free = match expected {
            Some(found) => found.source == source,
            None => bucket.changes(&Span::default()).await?.is_empty(),
        };
        let (entries, lost, bodies, has_encrypted, key_ids) = Default::default();
        let copy = Saved { repository: self, index, target, entries, lost, bucket, bodies, has_encrypted, key_ids };
        if !is_free {
            let is_same = is_whole().await?;
            // Reading all data is worthwhile only if the bucket matches the backup and can be reported as verified.
            let depth = if is_same { Depth::Bytes } else { Depth::Index };
            let repaired = copy.repair(depth).await?;
            let (was_reencrypted, replaced_keys) =
                if repaired.count == 0 { (false, Vec::new()) } else { copy.changed_encryption().await? };
            let restored = outcome(repaired, is_same)?;
            // A replica gets these settings only at its promotion, and a copy never does.
            let is_repeated =
                matches!(restored, Restored::AlreadyThere) && expected.is_none() && target != Target::Copy;
            let refused_settings = if is_repeated { absent_settings(bucket, index).await? } else { Vec::new() };
            return Ok(RestoreReport {
                restored,
                was_filled: false,
                missing_key: None,
                was_reencrypted,
                replaced_keys,
                refused_settings,
            });
        }
        if keeps_own_grants(bucket, index, target).await? && !is_private().await {
            return Err(Error::Public);
        }
        let restrictions =
            if target == Target::Copy { Some(copy::prepare(bucket, name, index, expected).await?) } else { None };
        let binding = FencingToken { source, round: expected.map_or(1, |found| found.round.saturating_add(1)) };
        acquire(bucket, Acquire { expected, binding, versioning: index.versioning, overwrites: false }, index, target)
            .await?;
        bucket.order(&restrictions.map_or_else(|| Receive::Protect(index.settings.clone()), Receive::Restrict)).await?;
        let reconciler = Reconciler { env: &self.env, source: &copy, target: bucket, binding, base: None };
        let mut failures = reconciler.send().await?;
        let changed_encryption = copy.changed_encryption().await;
        // Reread all data only when resuming a restore. The versions of this attempt were verified on arrival, but
        // those of an earlier one may be damaged by now.
        let readability =
            reconciler.repair(if expected.is_some() { Depth::Bytes } else { Depth::Index }).await?.readability;
        let restored = if readability == ReadabilityStatus::Readable { Restored::Verified } else { Restored::Compared };
        let unreadable = readability.into_failures();
        if 0 < unreadable.count || !is_whole().await? {
            failures.merge(unreadable);
            // An unavailable key service also fails its versions, and their list must reach the user.
            let (was_reencrypted, replaced_keys) = changed_encryption.unwrap_or_default();
            copy.lost.lock().iter().for_each(|(key, reason)| failures.add(key, reason));
            let restored = Restored::Incomplete(failures, missing_settings(bucket, index, target).await?);
            return Ok(RestoreReport {
                restored,
                was_filled: true,
                missing_key: None,
                was_reencrypted,
                replaced_keys,
                refused_settings: Vec::new(),
            });
        }
        let (was_reencrypted, replaced_keys) = changed_encryption?;
        let missing_key = if target == Target::Copy { None } else { missing_key(bucket, index).await? };
        let last = if let Target::Original(rules) = target {
            Receive::Finish(index.settings.clone(), rules)
        } else {
            Receive::Promote
        };
        bucket.order(&last).await?;
        let refused_settings =
            if target == Target::Copy { Vec::new() } else { refused_settings(bucket, index).await? };
        Ok(RestoreReport { restored, was_filled: true, missing_key, was_reencrypted, replaced_keys, refused_settings })
    }
}

impl Saved<'_> {
    /// Records the encryption of a version that the reconciler has requested.
    fn note_encryption(&self, record: &Record) {
        self.has_encrypted.fetch_or(record.local.encryption == Encryption::Server, Ordering::Relaxed);
        self.key_ids.lock().extend(record.kms_key().map(|key| key.id.clone()));
    }

    /// Returns [`RestoreReport::was_reencrypted`] and [`RestoreReport::replaced_keys`].
    async fn changed_encryption(&self) -> Result<(bool, Vec<String>)> {
        let (mut was_reencrypted, mut replaced_keys) = (self.has_encrypted.load(Ordering::Relaxed), Vec::new());
        let key_ids: Vec<_> = self.key_ids.lock().iter().cloned().collect();
        for ids in key_ids.chunks(BATCH_COUNT_MAX) {
            match self.bucket.missing_keys(ids).await? {
                Some(missing) => replaced_keys.extend(missing),
                None => was_reencrypted = true,
            }
        }
        Ok((was_reencrypted, replaced_keys))
    }

    /// Repairs the unreadable versions of a bucket that is not being restored.
    async fn repair(&self, depth: Depth) -> Result<Repaired> {
        let bucket = self.bucket;
        let (found, source) = (bucket.describe().await?, u128::from(self.repository.holder) | REPAIR_SOURCE);
        let binding = FencingToken { source, round: 1 };
        let reconciler = Reconciler { env: &self.repository.env, source: self, target: bucket, binding, base: None };
        // An interrupted restore may have left bucket settings suspended. The promotion request reinstates them, and
        // applies no others.
        if found.binding.is_none() && bucket.compare_settings().await?.is_some_and(|it| !it.differences.is_empty()) {
            bucket.order(&Receive::Promote).await?;
        }
        let mut count = 0;
        // The bucket is already bound to the repair's fencing token if an earlier repair was interrupted.
        if found.binding != Some(binding) {
            let in_place = reconciler.repair(depth).await?;
            if !in_place.needs_binding || found.binding.is_some() {
                return Ok(in_place);
            }
            count = in_place.count;
            let acquire = Acquire { expected: None, binding, versioning: Versioning::Never, overwrites: true };
            bucket.order(&Receive::ClaimForRestore(acquire, None, LifecycleRules::Kept)).await?;
        }
        let replaced = reconciler.repair(depth).await;
        bucket.order(&Receive::Promote).await?;
        Ok(replaced.map(|replaced| Repaired { count: count + replaced.count, ..replaced })?)
    }

    /// Adds backup entries for those versions in `names` whose body was saved under another name. These entries have no
    /// annotations.
    async fn add_renamed(&self, mut names: &[Name], entries: &mut BTreeMap<Name, Entry>) -> Result<()> {
        while !names.is_empty() {
            let found = self.bucket.look_up(None, names).await?;
            names = &names[found.len()..];
            for lookup in found {
                let Some(mut record) = lookup.record else { continue };
                let is_saved = entries.get(&record.name).is_some_and(|entry| entry.record.has_same_body(&record));
                if is_saved || !Bodies::may_have(&record) {
                    continue;
                }
                if self.bodies.get().is_none() {
                    let bodies = Bodies::for_repair(self.repository, &self.index.pages).await?;
                    self.bodies.get_or_init(|| bodies);
                }
                let Some(body) = self.bodies.get().and_then(|bodies| bodies.find(&record)) else { continue };
                record.object.iter_mut().for_each(|object| object.annotations.clear());
                entries.insert(record.name.clone(), Entry { record, pieces: [(Piece::Body, body.clone())].into() });
            }
        }
        Ok(())
    }
}

/// Returns whether a restore from any repository is filling this bucket. The source id of a restore is a 64-bit holder
/// id, whereas that of a replica is a random 128-bit number.
pub(crate) fn is_being_restored(bucket: &Description) -> bool {
    bucket.binding.is_some_and(|binding| binding.source < REPAIR_SOURCE)
}

/// Returns whether the bucket has a policy or an ACL that the restore does not replace.
async fn keeps_own_grants(bucket: &Peer, index: &Index, target: Target) -> replication_client::Result<bool> {
    let present = bucket.settings().await?.configurations;
    let stays = |kind: &u8| target == Target::Copy || !index.settings.configurations.contains_key(kind);
    Ok([POLICY, ACL].iter().any(|kind| present.contains_key(kind) && stays(kind)))
}

/// Returns the KMS key id in the backup's default encryption, if the cluster rejects that setting for the bucket.
async fn missing_key(bucket: &Peer, index: &Index) -> replication_client::Result<Option<String>> {
    let key_of = |text: &String| {
        let document = Element::parse(text.as_bytes(), "ServerSideEncryptionConfiguration").ok()?;
        let default =
            document.children("Rule").find_map(|rule| rule.child("ApplyServerSideEncryptionByDefault").ok()?)?;
        default.child_text("KMSMasterKeyID").ok()?.map(str::to_owned)
    };
    let Some(key) = index.settings.configurations.get(&ENCRYPTION).and_then(key_of) else { return Ok(None) };
    let differences = bucket.compare_settings().await?.unwrap_or_default().differences;
    let is_refused = differences.iter().any(|it| !it.is_pending && KINDS.contains(&(ENCRYPTION, it.setting.as_str())));
    Ok(is_refused.then_some(key))
}

/// Returns the outcome of a restore into a bucket that already had objects.
fn outcome(Repaired { count, readability, .. }: Repaired, is_same: bool) -> Result<Restored> {
    match (readability, count) {
        (ReadabilityStatus::Readable, 0) if is_same => Ok(Restored::AlreadyThere),
        (ReadabilityStatus::Readable, _) if is_same => Ok(Restored::Repaired(count)),
        (ReadabilityStatus::Unknown, _) if is_same => Ok(Restored::Compared),
        (ReadabilityStatus::Readable | ReadabilityStatus::Unknown, 0) => Err(Error::Occupied),
        (readability, repaired) => Ok(Restored::Kept { repaired, unreadable: readability.into_failures(), is_same }),
    }
}

/// Binds the bucket to the restore with a fencing token. The cluster suspends the settings that would obstruct the
/// restore, and keeps those of the backup, so that promoting an incompletely restored bucket can apply them.
async fn acquire(bucket: &Peer, acquire: Acquire, index: &Index, target: Target) -> replication_client::Result<()> {
    let (offer, rules) = match target {
        Target::Original(rules) => {
            let (name, settings) = (bucket.bucket.clone(), index.settings.clone());
            (Some(Offer { bucket: name, versioning: index.versioning, settings, omitted: Vec::new() }), rules)
        }
        Target::Copy => (None, LifecycleRules::Disabled),
    };
    match bucket.order(&Receive::ClaimForRestore(acquire, offer, rules)).await {
        // Fall back to a plain claim, so that an older cluster, or a user other than root, can still fill a bucket
        // whose settings do not obstruct the restore.
        Err(error) if error.is_unknown_request() || error.has_code("AccessDenied") => {
            bucket.order(&Receive::Claim(acquire)).await
        }
        acquired => acquired,
    }
}

/// Returns the names of the backup's settings that the bucket does not have.
async fn missing_settings(
    bucket: &Peer,
    index: &Index,
    target: Target,
) -> replication_client::Result<Vec<&'static str>> {
    if target == Target::Copy {
        return Ok(Vec::new());
    }
    let (saved, present) = (index.settings.values(), bucket.settings().await?.values());
    let is_missing = |kind| saved.get(&kind).is_some_and(|value| present.get(&kind) != Some(value));
    Ok(KINDS.into_iter().filter(|(kind, _)| is_missing(*kind)).map(|(_, name)| name).collect())
}

/// Returns [`RestoreReport::refused_settings`]. The cluster may skip only the [`SERVICES`].
async fn refused_settings(bucket: &Peer, index: &Index) -> replication_client::Result<Vec<(&'static str, String)>> {
    let kinds = KINDS.into_iter().filter(|(kind, _)| SERVICES.contains(kind));
    let mut saved =
        Vec::from_iter(kinds.filter_map(|(kind, name)| Some((kind, name, index.settings.configurations.get(&kind)?))));
    if !saved.is_empty() {
        let present = bucket.settings().await?.configurations;
        // The cluster may have switched table maintenance off.
        saved.retain(|(kind, _, text)| present.get(kind).is_none_or(|own| own != *text && *kind != TABLE_MAINTENANCE));
    }
    Ok(saved.into_iter().map(|(_, name, text)| (name, text.clone())).collect())
}

/// Returns the saved settings that an earlier restore may have left out, and for which the bucket has no value. A
/// restore sets all others before the bucket becomes writable, so only a user can have removed those.
async fn absent_settings(bucket: &Peer, index: &Index) -> replication_client::Result<Vec<(&'static str, String)>> {
    let present = bucket.settings().await?.configurations;
    let is_absent = |kind: &u8| (SERVICES.contains(kind) || *kind == LIFECYCLE) && !present.contains_key(kind);
    let kinds = KINDS.into_iter().filter(|(kind, _)| is_absent(kind));
    Ok(kinds.filter_map(|(kind, name)| Some((name, index.settings.configurations.get(&kind)?.clone()))).collect())
}

async fn create(bucket: &Peer, index: &Index, target: Target) -> replication_client::Result<()> {
    let Peer { service, bucket: name } = bucket;
    match target {
        Target::Original(_) => {
            request_cluster(service, &Cluster::CreateBucket(name.clone(), index.settings.clone())).await
        }
        Target::Copy if service.has_bucket(name).await? => Ok(()),
        Target::Copy => Ok(service.create_bucket(name, http::HeaderMap::new()).await?),
    }
}

impl Source for Saved<'_> {
    async fn page(&self, after: Option<Name>) -> replication_client::Result<Page> {
        let rest = &self.index.pages[self.index.pages.partition_point(|page| Some(&page.last) <= after.as_ref())..];
        let (pages, rest) = rest.split_at(rest.len().min(READS_AT_ONCE));
        let reads: Vec<_> = pages.iter().map(|page| self.repository.read::<Vec<Entry>>(&page.blob)).collect();
        let (reads, mut entries) = (join_all(reads).await, BTreeMap::new());
        for (page, read) in pages.iter().zip(reads) {
            match read {
                Ok(read) => entries.extend(read.into_iter().map(|entry| (entry.record.name.clone(), entry))),
                Err(error @ Error::Damaged { .. }) => {
                    self.lost.lock().insert(
                        page.last.key.clone(),
                        format!("this version and up to 127 preceding versions cannot be restored: {error}"),
                    );
                }
                Err(error) => return Err(replication_client::Error::of_source(error)),
            }
        }
        entries.values().for_each(|entry| self.note_encryption(&entry.record));
        let changes =
            entries.values().map(|entry| Change { before: None, after: Some(entry.record.clone()) }).collect();
        *self.entries.lock() = entries;
        Ok(Page { changes, next: pages.last().filter(|_| !rest.is_empty()).map(|page| page.last.clone()) })
    }

    async fn prepare(&self, names: &[Name]) -> replication_client::Result<()> {
        let pages = &self.index.pages;
        let numbers: BTreeSet<_> = names.iter().map(|name| pages.partition_point(|page| page.last < *name)).collect();
        let mut entries = BTreeMap::new();
        for number in numbers {
            let Some(page) = pages.get(number) else { continue };
            match self.repository.read::<Vec<Entry>>(&page.blob).await {
                Ok(read) => entries.extend(read.into_iter().map(|entry| (entry.record.name.clone(), entry))),
                // Skip a damaged backup page. The repair reports that its versions have no good copy.
                Err(Error::Damaged { .. }) => {}
                Err(error) => return Err(replication_client::Error::of_source(error)),
            }
        }
        self.add_renamed(names, &mut entries).await.map_err(replication_client::Error::of_source)?;
        *self.entries.lock() = entries;
        Ok(())
    }

    async fn find(&self, name: &Name) -> replication_client::Result<Option<Record>> {
        Ok(self
            .entries
            .lock()
            .get(name)
            .map(|entry| entry.record.clone())
            .inspect(|record| self.note_encryption(record)))
    }

    fn read(&self, Excerpt { name, piece, .. }: Excerpt) -> Bytestream {
        let blob = self.entries.lock().get(&name).and_then(|entry| entry.pieces.get(&piece).cloned());
        let repository = self.repository.clone();
        let read = move |chunk| {
            let repository = repository.clone();
            async move { repository.read_chunk(chunk).await.map(Bytes::from).map_err(replication_client::Error::of_source) }
        };
        stream::iter(blob.unwrap_or_default()).map(read).buffered(CHUNKS_AT_ONCE).boxed()
    }

    /// Lets the restore remove no version once a backup page is unreadable, because an earlier attempt may have
    /// restored versions from that page.
    fn removes(&self, _: &Name) -> bool {
        self.lost.lock().is_empty()
    }

    fn acl(&self, stored: String) -> Option<String> {
        if self.target == Target::Copy { copy::acl(&stored, &self.index.settings) } else { Some(stored) }
    }
}
