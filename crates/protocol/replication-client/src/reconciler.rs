//! [`Reconciler`] compares a source with a replica range by range, and sends the differences.
//!
//! Both sides list their changes since a *base*: two snapshots that were verified to match, or two empty buckets. Each
//! page of the source's changes defines a range of names. If the replica's changes in that range have the same set
//! digest, nothing else is transferred for it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use env::Env;
use futures_util::stream::BoxStream;
use replication_wire::protocol::{BATCH_COUNT_MAX, Excerpt, FencingToken, SnapshotPin, Write};
use replication_wire::{Change, Name, Page, Record, SetDigest, Span};

use crate::error::{Failures, Result};
use crate::peer::Peer;
use crate::send::Sender;

/// A stream of the bytes of a piece (an object body or an annotation).
pub type Bytestream = BoxStream<'static, Result<Bytes>>;

/// An immutable state of a bucket, from which a replica is filled.
pub trait Source: Sync {
    /// Returns the source's next page of changes since the last state that matched the replica (the base), restricted
    /// to the records that the replica should have.
    fn page(&self, after: Option<Name>) -> impl Future<Output = Result<Page>> + Send;

    /// Loads the source's versions with these names for `find` and `read`, in place of the last page of changes.
    fn prepare(&self, _names: &[Name]) -> impl Future<Output = Result<()>> + Send {
        async { Ok(()) }
    }

    /// Returns the record that the replica should have for the version `name`, which must be in the range of the last
    /// page of changes.
    fn find(&self, name: &Name) -> impl Future<Output = Result<Option<Record>>> + Send;

    /// Streams a whole body or annotation of a record that `page` or `find` returned. Nothing is read before the stream
    /// is polled.
    fn read(&self, excerpt: Excerpt) -> Bytestream;

    /// Returns whether `read` also streams the end of a body, so that an interrupted transfer can resume.
    fn reads_ranges(&self) -> bool {
        false
    }

    /// Returns whether the version `name` is removed from the replica if the source lacks it.
    fn removes(&self, name: &Name) -> bool;

    /// Returns whether a snapshot that does not expire has `had`, an SSE-C version that a client has uploaded to the
    /// replica's bucket before its takeover.
    fn has_preserved(&self, _had: &Record) -> bool {
        false
    }

    /// Returns a reason if the replica's version `had` must not be replaced by `new`, or removed if `new` is `None`.
    fn objection(
        &self,
        _had: &Record,
        _new: Option<&Record>,
    ) -> impl Future<Output = Result<Option<&'static str>>> + Send {
        async { Ok(None) }
    }

    /// Returns whether `key` is a catalog record or a file of a table.
    fn belongs_to_tables(&self, _key: &str) -> impl Future<Output = Result<bool>> + Send {
        async { Ok(false) }
    }

    /// Returns the ACL that the replica gets for a version with the ACL `stored`. Without the source bucket's settings,
    /// that one could grant public access.
    fn acl(&self, _stored: String) -> Option<String> {
        None
    }

    /// Returns the ACL that replaces `had` in the replica's copy of a version with the ACL `stored`.
    fn revised_acl(&self, _stored: &str, _had: Option<&str>) -> Option<String> {
        None
    }
}

/// Reconciles a replica with a source.
pub struct Reconciler<'a, S> {
    /// The clock and the thread pool for blocking work.
    pub env: &'a Env,
    /// The bucket state to copy to the replica.
    pub source: &'a S,
    /// The replica.
    pub target: &'a Peer,
    /// The replica's binding, which is sent with every write as a fencing token.
    pub binding: FencingToken,
    /// The replica's snapshot of the base: the last state that was verified to match the source.
    pub base: Option<SnapshotPin>,
}

/// The result of one comparison pass over all key ranges of a source and its replica.
#[derive(Debug, Default)]
pub struct Tally {
    /// The number of versions that differ between source and replica, and that this comparison pass leaves to a later
    /// one.
    pub left: usize,
    /// The number of versions that the replica keeps although the source lacks them.
    pub kept: usize,
    /// Whether a verification has found a difference in a key that [belongs to tables](Source::belongs_to_tables).
    pub tables_differ: bool,
}

/// The action that a comparison pass takes for the differences between a source and its replica.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    Put,
    Remove,
    /// The comparison pass only counts the differences between the source and this snapshot of the replica.
    Verify(SnapshotPin),
}

impl<S: Source> Reconciler<'_, S> {
    /// Sends the source's differences to the replica. Removals come last, so that the replica keeps a renamed object
    /// until the write of its new name has been attempted.
    ///
    /// # Errors
    ///
    /// Fails on errors that affect more than one version. Failures of individual versions are in the result.
    pub async fn send(&self) -> Result<Failures> {
        let mut failures = Failures::default();
        if 0 < self.pass(Pass::Put, &mut failures).await?.left {
            self.pass(Pass::Remove, &mut failures).await?;
        }
        Ok(failures)
    }

    /// Counts the differences between the source and a snapshot of the replica.
    ///
    /// # Errors
    ///
    /// Fails if either side cannot be read.
    pub async fn differences(&self, snapshot: SnapshotPin) -> Result<Tally> {
        self.pass(Pass::Verify(snapshot), &mut Failures::default()).await
    }

    async fn pass(&self, pass: Pass, failures: &mut Failures) -> Result<Tally> {
        let to = if let Pass::Verify(snapshot) = pass { Some(snapshot.name()) } else { None };
        let (mut span, mut tally) =
            (Span { from: self.base.map(SnapshotPin::name), to, ..Span::default() }, Tally::default());
        loop {
            let Page { changes, next } = self.source.page(span.after.clone()).await?.filtered(Record::is_readable);
            span.until = next;
            let (set_digest, changes) = self.env.blocking(move || (SetDigest::of(&changes), changes)).await;
            // Digests omit ACLs.
            let has_acls = changes.iter().flat_map(|it| &it.after).any(|it| self.revised_acl(it, None).is_some());
            if has_acls || self.target.compute_digest(span.clone()).await? != set_digest {
                self.range(pass, span.clone(), changes, (&mut tally, failures)).await?;
            }
            span.after = span.until.take();
            if span.after.is_none() {
                return Ok(tally);
            }
        }
    }

    /// Runs [`Reconciler::pass`] for one key range whose digests differ between the source and the replica.
    async fn range(
        &self,
        pass: Pass,
        mut span: Span,
        mut ours: Vec<Change>,
        (tally, failures): (&mut Tally, &mut Failures),
    ) -> Result<()> {
        loop {
            let Page { changes: theirs, next } = self.target.changes(&span).await?;
            let count = ours.partition_point(|change| next.is_none() || change.name() <= next.as_ref());
            let rest = ours.split_off(count);
            let deleted = ours.iter().filter(|change| change.after.is_none()).filter_map(Change::name);
            let deleted: BTreeSet<Name> = deleted.cloned().collect();
            let needed = self.needed(ours, theirs).await?;
            let extra = needed.iter().filter(|change| change.after.is_none()).flat_map(|change| &change.before);
            tally.kept += extra.filter(|had| !self.removes(had, &deleted)).count();
            let mut now = Vec::new();
            for change in needed {
                let had = change.before.clone();
                let Some(write) = self.write(change, &deleted) else { continue };
                let own_pass = if write.record().is_some() { Pass::Put } else { Pass::Remove };
                if own_pass != pass {
                    tally.left += 1;
                    if matches!(pass, Pass::Verify(_)) && !tally.tables_differ {
                        tally.tables_differ = self.source.belongs_to_tables(&write.name().key).await?;
                    }
                } else if let Some(had) = &had
                    && let Some(reason) = self.source.objection(had, write.record()).await?
                {
                    failures.add(&had.name.key, reason);
                } else {
                    now.push(write);
                }
            }
            let sender = Sender {
                target: self.target,
                binding: self.binding,
                read: &|it| self.source.read(it),
                reads_ranges: self.source.reads_ranges(),
            };
            sender.send(now).await?.iter().for_each(|(name, reason)| failures.add(&name.key, reason));
            (ours, span.after) = (rest, next);
            if span.after.is_none() {
                return Ok(());
            }
        }
    }

    /// Returns the changes that make the replica match the source, given the changes of both sides in one range.
    async fn needed(&self, ours: Vec<Change>, theirs: Vec<Change>) -> Result<Vec<Change>> {
        // Each needed change leads from the replica's record to the source's. If the replica reports no change for a
        // version, it still has the record from the last matching state (the base).
        let mut needed: BTreeMap<_, _> = ours.into_iter().filter_map(|it| Some((it.name()?.clone(), it))).collect();
        self.complete_acls(&mut needed).await?;
        for change in theirs {
            let Some(name) = change.name().cloned() else { continue };
            let wanted = match needed.remove(&name) {
                Some(ours) => ours.after,
                None => self.source.find(&name).await?.filter(Record::is_readable),
            };
            needed.insert(name, Change { before: change.after, after: wanted });
        }
        Ok(needed.into_values().collect())
    }

    /// Replaces the source's ACLs in the base by the replica's, for the versions whose copies follow their ACL, and for
    /// deleted null versions, which the replica may keep.
    async fn complete_acls(&self, ours: &mut BTreeMap<Name, Change>) -> Result<()> {
        let is_needed = |it: &Change| match &it.after {
            Some(after) => self.revised_acl(after, None).is_some(),
            None => it.before.as_ref().is_some_and(|base| base.name.id.is_none() && base.local.acl.is_some()),
        };
        let mut bases = Vec::from_iter(ours.values_mut().filter(|it| is_needed(it)).flat_map(|it| &mut it.before));
        while !bases.is_empty() {
            let names = Vec::from_iter(bases.iter().take(BATCH_COUNT_MAX).map(|base| base.name.clone()));
            let found = self.target.look_up(self.base, &names).await?;
            for (base, found) in bases.drain(..found.len()).zip(found) {
                base.local.acl = found.record.and_then(|record| record.local.acl);
            }
        }
        Ok(())
    }

    /// Returns whether `had` is removed from the replica if the source lacks it. The source has `deleted` these
    /// versions since the base.
    ///
    /// An SSE-C version that a client has uploaded to the replica's bucket may have been omitted from all replication.
    /// Its mere absence at the source is therefore not a deletion.
    fn removes(&self, had: &Record, deleted: &BTreeSet<Name>) -> bool {
        let is_upload = had.envelope().is_some_and(|envelope| !envelope.is_copy);
        let may_be_only_copy = is_upload && !deleted.contains(&had.name) && !self.source.has_preserved(had);
        had.is_readable() && !may_be_only_copy && self.source.removes(&had.name)
    }

    fn revised_acl(&self, wanted: &Record, had: Option<&Record>) -> Option<String> {
        self.source.revised_acl(wanted.local.acl.as_deref()?, had.and_then(|had| had.local.acl.as_deref()))
    }

    fn write(&self, change: Change, deleted: &BTreeSet<Name>) -> Option<Write> {
        match (change.before, change.after) {
            (Some(had), Some(wanted)) if had.is_same(&wanted) && self.revised_acl(&wanted, Some(&had)).is_none() => {
                None
            }
            (had, Some(mut wanted)) => {
                let copy = had.as_ref().filter(|had| had.has_same_body(&wanted));
                wanted.local.acl = match copy.filter(|_| self.revised_acl(&wanted, None).is_some()) {
                    Some(copy) => self.revised_acl(&wanted, Some(copy)).or_else(|| copy.local.acl.clone()),
                    None => wanted.local.acl.take().and_then(|stored| self.source.acl(stored)),
                };
                let pieces = wanted.pieces_beyond(had.as_ref());
                Some(Write::Put(Box::new(wanted), pieces))
            }
            (Some(had), None) if self.removes(&had, deleted) => Some(Write::Remove(had.name)),
            // A null version that only the replica has gets a fixed position in the version order, so that it does not
            // sort above later versions.
            (Some(had), None) if had.name.id.is_none() && had.place.is_none() => {
                Some(Write::Put(Box::new(Record { place: Some(had.modified << 16 | 0xffff), ..had }), Vec::new()))
            }
            (_, None) => None,
        }
    }
}
