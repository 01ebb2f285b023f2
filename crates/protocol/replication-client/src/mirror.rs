//! [`Mirror`]: compares a source with a replica range by range, and sends what differs.
//!
//! Both sides tell what has changed since a *base*: two snapshots that were proven to match, or two empty buckets. Each
//! page of the source's changes is a range of names. Where the replica's changes in that range have the same sum,
//! nothing else crosses the link.

use std::collections::BTreeMap;

use bytes::Bytes;
use env::Env;
use futures_util::stream::BoxStream;
use replication_wire::protocol::{Binding, Excerpt, Hold, Write};
use replication_wire::{Change, Name, Page, Record, Span, Sum};

use crate::error::{Failures, Result};
use crate::peer::Peer;
use crate::send::Sender;

/// The bytes of a piece.
pub type Bytestream = BoxStream<'static, Result<Bytes>>;

/// One state of a bucket, which does not change.
pub trait Source: Sync {
    /// The next changes since the base, of those records that the replica is to have.
    fn page(&self, after: Option<Name>) -> impl Future<Output = Result<Page>> + Send;

    /// Makes these versions available to `find` and `read`, in place of the last page.
    fn prepare(&self, _names: &[Name]) -> impl Future<Output = Result<()>> + Send {
        async { Ok(()) }
    }

    /// Such a record within the range of the last page.
    fn find(&self, name: &Name) -> impl Future<Output = Result<Option<Record>>> + Send;

    /// A whole piece of such a record. Nothing is read before the stream is polled.
    fn read(&self, excerpt: Excerpt) -> Bytestream;

    /// Whether the replica loses a version that the source lacks.
    fn removes(&self, name: &Name) -> bool;

    /// Why the replica must keep its version `had` instead of `new`, or instead of a removal.
    fn objection(
        &self,
        _had: &Record,
        _new: Option<&Record>,
    ) -> impl Future<Output = Result<Option<&'static str>>> + Send {
        async { Ok(None) }
    }

    /// Whether access control lists go along. Without the settings of their bucket they might let the public in.
    fn has_acls(&self) -> bool {
        false
    }
}

/// Makes a replica hold what a source has.
pub struct Mirror<'a, S> {
    /// The outside world.
    pub env: &'a Env,
    /// What to copy.
    pub source: &'a S,
    /// The replica.
    pub target: &'a Peer,
    /// The binding that the replica has.
    pub binding: Binding,
    /// The replica's snapshot of the base.
    pub base: Option<Hold>,
}

/// The result of a pass over all ranges.
#[derive(Debug, Default)]
pub struct Tally {
    /// How many versions differ and are left to other passes.
    pub left: usize,
    /// How many versions the replica keeps although the source lacks them.
    pub kept: usize,
}

/// What a pass over all ranges does about differences.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    Put,
    Remove,
    /// Nothing, and it looks at this snapshot of the replica.
    Prove(Hold),
}

impl<S: Source> Mirror<'_, S> {
    /// Sends what differs. Removals come last: the replica keeps a renamed object until its new name was tried.
    ///
    /// # Errors
    ///
    /// What concerns more than one version.
    pub async fn send(&self) -> Result<Failures> {
        let mut failures = Failures::default();
        if 0 < self.pass(Pass::Put, &mut failures).await?.left {
            self.pass(Pass::Remove, &mut failures).await?;
        }
        Ok(failures)
    }

    /// Counts the differences in a snapshot of the replica.
    ///
    /// # Errors
    ///
    /// As either side cannot be read.
    pub async fn differences(&self, snapshot: Hold) -> Result<Tally> {
        self.pass(Pass::Prove(snapshot), &mut Failures::default()).await
    }

    async fn pass(&self, pass: Pass, failures: &mut Failures) -> Result<Tally> {
        let to = if let Pass::Prove(snapshot) = pass { Some(snapshot.name()) } else { None };
        let (mut span, mut tally) = (Span { from: self.base.map(Hold::name), to, ..Span::default() }, Tally::default());
        loop {
            let Page { changes, next } = self.source.page(span.after.clone()).await?.filtered(Record::is_readable);
            span.until = next;
            let (sum, changes) = self.env.blocking(move || (Sum::of(&changes), changes)).await;
            if self.target.sum(span.clone()).await? != sum {
                self.range(pass, span.clone(), changes, (&mut tally, failures)).await?;
            }
            span.after = span.until.take();
            if span.after.is_none() {
                return Ok(tally);
            }
        }
    }

    /// As [`Mirror::pass`], for one range that differs.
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
            let needed = self.needed(ours, theirs).await?;
            let extra = needed.iter().filter(|change| change.after.is_none()).flat_map(|change| &change.before);
            tally.kept += extra.filter(|had| !self.removes(had)).count();
            let mut now = Vec::new();
            for change in needed {
                let had = change.before.clone();
                let Some(write) = self.write(change) else { continue };
                let own_pass = if write.record().is_some() { Pass::Put } else { Pass::Remove };
                if own_pass != pass {
                    tally.left += 1;
                } else if let Some(had) = &had
                    && let Some(reason) = self.source.objection(had, write.record()).await?
                {
                    failures.add(&had.name.key, reason);
                } else {
                    now.push(write);
                }
            }
            let sender = Sender { target: self.target, binding: self.binding, read: &|it| self.source.read(it) };
            sender.send(now).await?.iter().for_each(|(name, reason)| failures.add(&name.key, reason));
            (ours, span.after) = (rest, next);
            if span.after.is_none() {
                return Ok(());
            }
        }
    }

    /// What makes the replica match, given the changes of both sides in one range.
    async fn needed(&self, ours: Vec<Change>, theirs: Vec<Change>) -> Result<Vec<Change>> {
        // From what the replica has to what it should have. Unless it says otherwise, it has what the base has.
        let mut needed: BTreeMap<_, _> = ours.into_iter().filter_map(|it| Some((it.name()?.clone(), it))).collect();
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

    /// Whether the replica loses a version that the source lacks. A version under a customer's key was never
    /// replicated, so its absence is no deletion.
    fn removes(&self, had: &Record) -> bool {
        had.is_readable() && self.source.removes(&had.name)
    }

    fn write(&self, change: Change) -> Option<Write> {
        match (change.before, change.after) {
            (Some(had), Some(wanted)) if had.is_same(&wanted) => None,
            (had, Some(mut wanted)) => {
                wanted.local.acl.take_if(|_| !self.source.has_acls());
                let pieces = wanted.pieces_beyond(had.as_ref());
                Some(Write::Put(Box::new(wanted), pieces))
            }
            (Some(had), None) if self.removes(&had) => Some(Write::Remove(had.name)),
            // A null version that stays must not lie above the versions that come later.
            (Some(had), None) if had.name.id.is_none() && had.place.is_none() => {
                Some(Write::Put(Box::new(Record { place: Some(had.modified << 16 | 0xffff), ..had }), Vec::new()))
            }
            (_, None) => None,
        }
    }
}
