//! [`BucketWriter`]: builds the pages of a bucket from the pages of its last backup and the changes since then.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use futures_util::{StreamExt, TryStreamExt, stream};
use replication_client::{Failures, Peer};
use replication_wire::protocol::{Excerpt, READ_SIZE_MAX, SnapshotPin, batches};
use replication_wire::{Change, Name, Page, Piece, Record, SetDigest, Span, message};

use crate::bodies::Bodies;
use crate::error::Result;
use crate::pack::{Blob, CHUNK_SIZE};
use crate::point::{Entry, Index, PageLink};
use crate::repository::READS_AT_ONCE;
use crate::run::Output;
use crate::salvage::{Salvage, copy_blob};

/// Maximum number of object versions per backup page. A change rewrites its whole page, and the bucket's index has one
/// link per page.
const PAGE_COUNT_MAX: usize = 128;
/// Limits how many pages of the last backup are compared with one listing request to the cluster.
const COMPARED_PAGES_MAX: usize = 8;
/// Maximum number of concurrent requests for object data.
const FETCHES_AT_ONCE: usize = 4;

/// Writes the backup of one bucket, in name order.
pub(crate) struct BucketWriter<'a, 'b> {
    output: &'a mut Output<'b>,
    source: &'a Peer,
    pin: SnapshotPin,
    /// The pages of the bucket's last backup that the writer has not reached yet.
    old: VecDeque<PageLink>,
    /// The last version name in the most recently reached page of the last backup.
    reached: Option<Name>,
    /// Version entries that were loaded from the last backup or added, and are not yet written to new pages.
    open: BTreeMap<Name, Entry>,
    salvage: Salvage,
    pub(crate) pages: Vec<PageLink>,
    pub(crate) set_digest: SetDigest,
    pub(crate) failures: Failures,
}

impl<'a, 'b> BucketWriter<'a, 'b> {
    pub(crate) fn new(
        output: &'a mut Output<'b>,
        source: &'a Peer,
        pin: SnapshotPin,
        last: Option<&Index>,
        salvage: Salvage,
    ) -> Self {
        let (old, set_digest) =
            last.map(|last| (last.pages.clone().into(), last.set_digest.clone())).unwrap_or_default();
        let (open, pages, failures) = Default::default();
        Self { output, source, pin, old, reached: None, open, salvage, pages, set_digest, failures }
    }

    /// Applies the changes since the snapshot of the last backup. Unchanged pages are reused without being read.
    pub(crate) async fn follow(&mut self, base: SnapshotPin) -> Result<()> {
        let mut span = Span { from: Some(base.name()), to: Some(self.pin.name()), ..Span::default() };
        loop {
            let Page { changes, next } = self.source.changes(&span).await?;
            let changed = self.wanted(changes);
            let is_touched =
                |after: Option<&Name>, last: &Name| after < changed.range(..=last).next_back().map(|it| it.0);
            let untouched = self.reach(next.as_ref(), is_touched).await?;
            self.apply(changed).await?;
            for page in untouched {
                self.close(Some(&page.last)).await?;
                self.pages.push(page);
            }
            self.close(next.as_ref()).await?;
            span.after = next;
            if span.after.is_none() {
                return Ok(());
            }
        }
    }

    /// Compares all of the bucket's version records with those of the last backup, whose snapshot is gone.
    pub(crate) async fn compare(&mut self) -> Result<()> {
        let mut span = Span { to: Some(self.pin.name()), ..Span::default() };
        loop {
            span.until = self.old.get(COMPARED_PAGES_MAX).map(|page| page.last.clone());
            let Page { changes, next } = self.source.changes(&span).await?;
            let (mut changed, next) = (self.wanted(changes), next.or(span.until.take()));
            self.reach(next.as_ref(), |_, _| true).await?;
            for name in self.open.keys().take_while(|name| is_up_to(name, next.as_ref())) {
                changed.entry(name.clone()).or_insert(None);
            }
            self.apply(changed).await?;
            self.close(next.as_ref()).await?;
            span.after = next;
            if span.after.is_none() {
                return Ok(());
            }
        }
    }

    /// Loads the entries of the last backup's pages up to `end` for whose name range `is_touched` is true. Returns the
    /// untouched pages.
    async fn reach(
        &mut self,
        end: Option<&Name>,
        is_touched: impl Fn(Option<&Name>, &Name) -> bool,
    ) -> Result<Vec<PageLink>> {
        let (mut touched, mut untouched) = (Vec::new(), Vec::new());
        while let Some(page) = self.old.front().filter(|_| end.is_none() || self.reached.as_ref() < end) {
            let list = match is_touched(self.reached.as_ref(), &page.last) {
                true => &mut touched,
                false if is_up_to(&page.last, end) => &mut untouched,
                false => break,
            };
            self.reached = Some(page.last.clone());
            list.extend(self.old.pop_front());
        }
        let repository = self.output.repository;
        let reads = stream::iter(&touched).map(|page| repository.read::<Vec<Entry>>(&page.blob));
        let entries: Vec<Entry> = reads.buffered(READS_AT_ONCE).try_concat().await?;
        self.open.extend(entries.into_iter().map(|entry| (entry.record.name.clone(), entry)));
        Ok(untouched)
    }

    /// Applies `changed` to the version entries that are not yet written. A version that the cluster cannot read keeps
    /// its previous entry.
    async fn apply(&mut self, changed: BTreeMap<Name, Option<Record>>) -> Result<()> {
        // If several versions share a body, the first one fetches it and the others find it in the deduplication index.
        let (mut first, mut others, mut seen) = (Vec::new(), Vec::new(), BTreeSet::new());
        for (name, record) in changed {
            match record {
                Some(record) if Bodies::id_of(&record).is_none_or(|id| seen.insert(id)) => first.push(record),
                Some(record) => others.push(record),
                None => self.open.remove(&name).iter().for_each(|old| self.set_digest.remove(&old.record)),
            }
        }
        for records in [first, others] {
            let mut excerpts = Vec::new();
            let entries = records.into_iter().map(|record| (record.name.clone(), self.plan(record, &mut excerpts)));
            let mut entries = entries.collect();
            for (record, reason) in self.fetch(&mut entries, excerpts).await? {
                let name = record.name.clone();
                let mut saved = self.with_saved_body(record).await?;
                if saved.is_none() && !self.open.contains_key(&name) {
                    saved = self.salvage.copy(self.output.repository, &mut self.output.data, &name).await?;
                }
                entries.extend(saved.map(|saved| (name.clone(), saved)));
                let is_kept = entries.get(&name).or(self.open.get(&name)).is_some_and(|it| it.record.is_readable());
                let outcome =
                    if is_kept { "its previous backup is kept" } else { "it is missing from this restore point" };
                self.failures.add(&name.key, &format!("cannot be read, so {outcome}: {reason}"));
            }
            for (name, entry) in entries {
                self.set_digest.insert(&entry.record);
                self.open.insert(name, entry).iter().for_each(|old| self.set_digest.remove(&old.record));
            }
        }
        Ok(())
    }

    /// Returns the backup entry for an unreadable version, with its body copied from the repository. Its annotations
    /// come from the cluster.
    async fn with_saved_body(&mut self, record: Record) -> Result<Option<Entry>> {
        let (repository, mut excerpts) = (self.output.repository, Vec::new());
        let Some(body) = self.salvage.find_body(repository, &record).await? else { return Ok(None) };
        let mut entries = BTreeMap::from([(record.name.clone(), self.plan(record, &mut excerpts))]);
        excerpts.retain(|excerpt| excerpt.piece != Piece::Body);
        self.fetch(&mut entries, excerpts).await?;
        let Some((_, mut entry)) = entries.pop_first() else { return Ok(None) };
        let Some(body) = copy_blob(repository, &mut self.output.data, &body).await? else { return Ok(None) };
        entry.pieces.insert(Piece::Body, body);
        Ok(Some(entry))
    }

    /// Returns a version's backup entry with the body and annotation data that the repository already has. Adds the
    /// chunks that must be fetched to `excerpts`.
    fn plan(&self, record: Record, excerpts: &mut Vec<Excerpt>) -> Entry {
        let old = self.open.get(&record.name);
        let new = BTreeMap::from_iter(record.pieces_beyond(old.map(|old| &old.record)));
        let mut pieces = BTreeMap::new();
        for (piece, size) in record.pieces_beyond(None).into_iter().filter(|_| record.is_readable()) {
            let kept = old.filter(|_| !new.contains_key(&piece)).and_then(|old| old.pieces.get(&piece));
            let known = kept.or(self.output.bodies.find(&record).filter(|_| piece == Piece::Body));
            for start in (0..size).step_by(CHUNK_SIZE).take_while(|_| known.is_none()) {
                let range = start..size.min(start + CHUNK_SIZE as u64);
                excerpts.push(Excerpt { name: record.name.clone(), piece: piece.clone(), range });
            }
            pieces.insert(piece, known.cloned().unwrap_or_default());
        }
        Entry { record, pieces }
    }

    /// Fetches the byte ranges `excerpts` from the cluster into their backup entries. Removes entries with an
    /// unreadable range, and returns their records with the reasons.
    async fn fetch(
        &mut self,
        entries: &mut BTreeMap<Name, Entry>,
        excerpts: Vec<Excerpt>,
    ) -> Result<Vec<(Record, String)>> {
        let (source, pin, mut unreadable) = (self.source, self.pin, Vec::new());
        let read =
            |batch: Vec<Excerpt>| async move { source.read(pin, &batch).await.map(|read| batch.into_iter().zip(read)) };
        let mut reads =
            stream::iter(batches(excerpts, READ_SIZE_MAX, Excerpt::size)).map(read).buffered(FETCHES_AT_ONCE);
        while let Some(batch) = reads.try_next().await? {
            for (excerpt, read) in batch {
                match (entries.get_mut(&excerpt.name), read) {
                    (Some(entry), Ok(bytes)) => self.output.save(entry, excerpt, &bytes).await?,
                    (Some(_), Err(reason)) => {
                        unreadable.extend(entries.remove(&excerpt.name).map(|entry| (entry.record, reason)));
                    }
                    (None, _) => {}
                }
            }
        }
        Ok(unreadable)
    }

    /// Returns the record that each changed version should have in the backup. The repository's own files get none.
    fn wanted(&self, changes: Vec<Change>) -> BTreeMap<Name, Option<Record>> {
        let omitted = self.output.omitted.as_ref().filter(|own| own.bucket == self.source.bucket);
        let wanted = |change: Change| {
            let name = change.name()?.clone();
            if omitted.is_some_and(|own| own.contains(&name.key)) {
                // Drop any saved entry of a repository file: release 0.6 saved these files if their bucket was selected
                // explicitly.
                return change.before.map(|_| (name, None));
            }
            Some((name, change.after))
        };
        changes.into_iter().filter_map(wanted).collect()
    }

    /// Writes the unwritten version entries up to the name `end` as backup pages of equal length.
    async fn close(&mut self, end: Option<&Name>) -> Result<()> {
        let mut entries = Vec::new();
        while let Some(first) = self.open.first_entry().filter(|first| is_up_to(first.key(), end)) {
            entries.push(first.remove());
        }
        let page_count = entries.len().div_ceil(PAGE_COUNT_MAX).max(1);
        for page in entries.chunks(entries.len().div_ceil(page_count).max(1)) {
            let blob: Blob = self.output.pages.append(&message::encode(&page)).await?;
            let chunks = page.iter().flat_map(|entry| entry.pieces.values()).flatten().chain(&blob);
            let last = page[page.len() - 1].record.name.clone();
            self.pages.push(PageLink { last, packs: chunks.map(|chunk| chunk.pack).collect(), blob });
        }
        Ok(())
    }
}

fn is_up_to(name: &Name, end: Option<&Name>) -> bool {
    end.is_none_or(|end| name <= end)
}
