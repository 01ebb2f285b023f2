//! The queue of file operations that every mirror executes, and each mirror's progress in it.
//!
//! This module only does bookkeeping, under the log's lock. One writer per mirror takes operations from the stream and
//! reports when they are durable. A record is acknowledged when every listed mirror has it (`listing`).

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::Notify;

use super::Done;
use super::listing::LogCopy;
use super::record::Sequence;
use super::scan::SegmentName;
use crate::error::{Error, Result};
use crate::mirror::Mirror;

/// The number of mirrors that must remain for the log to continue without one whose disk is full.
const COPIES_WANTED: usize = 2;

/// The number of batches over which a mirror's latency is averaged.
const LATENCY_BATCHES: u32 = 32;
/// A batch counts with at most four times the average latency plus this time, so that one outlier is no trend.
const LATENCY_STEP_MAX: Duration = Duration::from_millis(8);

/// A file operation that is executed identically on every mirror.
#[derive(Clone)]
pub(super) enum Operation {
    /// Creates a log segment of `size` bytes that begins with `bytes`.
    Begin { name: SegmentName, size: u64, bytes: Bytes, last: Sequence },
    /// Writes records into the newest segment.
    Write { offset: u64, bytes: Bytes, last: Sequence },
    /// Removes log segments that are not needed any more.
    Remove(Arc<[SegmentName]>),
}

impl Operation {
    fn size(&self) -> usize {
        match self {
            Self::Begin { bytes, .. } | Self::Write { bytes, .. } => bytes.len(),
            Self::Remove(_) => 0,
        }
    }
}

/// Whether a mirror has the whole log, so that it can count toward acknowledgements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MemberState {
    /// The mirror receives new log operations, but does not have the older segments yet.
    Joining,
    Counted,
    Gone,
}

/// One mirror's progress in the log's stream of file operations.
struct Member {
    mirror: Arc<Mirror>,
    state: MemberState,
    /// Number of the next queued operation that the mirror must execute.
    next: u64,
    durable: Sequence,
    /// Start time of the batch of operations that the mirror is executing, if any.
    busy_since: Option<Duration>,
    /// End time of the mirror's last batch.
    finished_at: Duration,
    /// The moving average of the duration of the mirror's batches.
    latency: Duration,
    /// Whether acknowledgements wait for the mirror, even after it has failed. Only [`Stream::is_kept`] enables it.
    is_listed: bool,
    /// Whether the mirror was removed from the log's stream by somebody other than its writer, which must still mark
    /// the mirror as retired.
    is_dismissed: bool,
}

/// Identifies a mirror in the log's stream of operations. An id is never used twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MemberId(usize);

/// The queued operations, the mirrors that execute them, and the callers that await acknowledgement.
#[derive(Default)]
pub(super) struct Stream {
    operations: VecDeque<Operation>,
    /// Number of the first operation in the queue.
    base: u64,
    queued_bytes: usize,
    members: Vec<Member>,
    acknowledged: Sequence,
    waiters: VecDeque<(Sequence, Done)>,
    closing: bool,
    /// Whether the owner of the log decides which mirrors are listed. Otherwise all counted mirrors are.
    is_kept: bool,
    /// Notified when a mirror fails, and when one that is not listed has caught up.
    pub(super) copies_changed: Arc<Notify>,
}

/// Callbacks of log appends to run after the log's lock is released, and their result.
#[must_use = "the callbacks must be run, or their waiters block"]
pub(super) struct Finished {
    pub(super) waiters: Vec<Done>,
    /// Whether the log records were acknowledged, so that the callbacks receive success.
    pub(super) acknowledged: bool,
}

impl Finished {
    /// Runs the callbacks of the finished appends. Never call it under the log's lock.
    pub(super) fn announce(self) {
        for done in self.waiters {
            done(if self.acknowledged { Ok(()) } else { Err(Error::Unavailable) });
        }
    }
}

impl Stream {
    /// Creates a stream whose records up to `acknowledged` are already on all mirrors.
    pub(super) fn new(acknowledged: Sequence) -> Self {
        Self { acknowledged, ..Self::default() }
    }

    /// Adds a mirror that has all log records so far, and that counts toward acknowledgements at once.
    pub(super) fn add_counted(&mut self, mirror: Arc<Mirror>) -> MemberId {
        self.add(mirror, MemberState::Counted, self.base + self.operations.len() as u64)
    }

    /// Adds a mirror that starts with the first queued segment that no counted mirror has begun. The older segments can
    /// then be copied even if the other mirrors have no space for that one. Returns the mirror's id and the segment's
    /// first record. The mirror counts toward acknowledgements after [`Stream::count`].
    ///
    /// # Panics
    ///
    /// Panics unless the caller has just queued a segment.
    pub(super) fn add_joining(&mut self, mirror: Arc<Mirror>) -> (MemberId, Sequence) {
        let furthest = self.counted().map(|member| member.next).max().unwrap_or(self.base);
        let start = (self.base..).zip(&self.operations).find_map(|(number, operation)| match operation {
            Operation::Begin { name, .. } if furthest <= number => Some((number, name.first)),
            _ => None,
        });
        let (next, first) = start.expect("the caller has queued a segment");
        (self.add(mirror, MemberState::Joining, next), first)
    }

    /// Returns the newest log record that is durable on mirror `id`.
    pub(super) fn durable_on(&self, id: MemberId) -> Sequence {
        self.members[id.0].durable
    }

    fn add(&mut self, mirror: Arc<Mirror>, state: MemberState, next: u64) -> MemberId {
        self.members.push(Member {
            mirror,
            state,
            next,
            durable: self.acknowledged,
            busy_since: None,
            finished_at: Duration::ZERO,
            latency: Duration::ZERO,
            is_listed: false,
            is_dismissed: false,
        });
        MemberId(self.members.len() - 1)
    }

    /// Counts a joining mirror toward acknowledgements, unless it has left. Call it once the mirror has the older log
    /// segments. Returns whether the mirror counts.
    pub(super) fn count(&mut self, id: MemberId) -> bool {
        let member = &mut self.members[id.0];
        if member.state == MemberState::Joining {
            member.state = MemberState::Counted;
        }
        self.is_counted(id)
    }

    pub(super) fn is_counted(&self, id: MemberId) -> bool {
        self.members[id.0].state == MemberState::Counted
    }

    pub(super) fn is_alive(&self) -> bool {
        self.counted().next().is_some()
    }

    /// Returns whether records can be acknowledged while any `count` of the mirrors write nothing.
    pub(super) fn can_acknowledge_without(&self, count: usize) -> bool {
        let counted = self.counted().count();
        0 < counted && COPIES_WANTED.min(counted) + count <= counted
    }

    /// Returns the mirrors that count toward acknowledgements.
    pub(super) fn counted_mirrors(&self) -> impl Iterator<Item = &Arc<Mirror>> {
        self.counted().map(|member| &member.mirror)
    }

    /// Returns the mirrors that count toward acknowledgements, and on which all log records before `end` are durable.
    pub(super) fn mirrors_that_have(&self, end: Sequence) -> Vec<Arc<Mirror>> {
        self.counted().filter(|member| end <= member.durable + 1).map(|member| member.mirror.clone()).collect()
    }

    /// Returns whether the log record `sequence` is durable on two complete mirrors that are in service.
    pub(super) fn is_mirrored(&self, sequence: Sequence) -> bool {
        let holders = self.counted().filter(|member| sequence <= member.durable);
        COPIES_WANTED <= holders.filter(|member| member.mirror.in_service() && member.mirror.has_packs()).count()
    }

    /// Returns the newest log record that is durable on all working mirrors, or `None` if no mirror works. Joining
    /// mirrors are included, because a restart can use one before it counts toward acknowledgements.
    pub(super) fn durable_everywhere(&self) -> Option<Sequence> {
        let working = self.members.iter().filter(|member| member.state != MemberState::Gone);
        working.map(|member| member.durable).min().filter(|_| self.is_alive())
    }

    fn counted(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.state == MemberState::Counted)
    }

    pub(super) fn acknowledged(&self) -> Sequence {
        self.acknowledged
    }

    pub(super) fn queued_bytes(&self) -> usize {
        self.queued_bytes
    }

    /// Returns whether a mirror has not completed a removal of segments.
    pub(super) fn is_removing(&self) -> bool {
        self.operations.iter().any(|operation| matches!(operation, Operation::Remove(_)))
    }

    /// Queues a file operation for all mirrors of the log.
    pub(super) fn push(&mut self, operation: Operation) {
        self.queued_bytes += operation.size();
        self.operations.push_back(operation);
    }

    /// Registers `done` to be called once all records up to `sequence` are acknowledged.
    pub(super) fn wait_for(&mut self, sequence: Sequence, done: Done) {
        assert!(
            self.waiters.back().is_none_or(|(last, _)| *last <= sequence),
            "waiters are registered in sequence order"
        );
        self.waiters.push_back((sequence, done));
    }

    /// Makes the writers stop once they have drained the queue.
    pub(super) fn close(&mut self) {
        self.closing = true;
    }

    /// Returns whether writer `id` should continue: it has not been removed, and the log is not closing.
    pub(super) fn is_wanted(&self, id: MemberId) -> bool {
        self.members[id.0].state != MemberState::Gone && !self.closing
    }

    /// Returns the next batch of operations for the writer of mirror `id`: at most `bytes` bytes, or one larger
    /// operation. Returns `None` if the writer should stop.
    ///
    /// A batch ends before a new segment, so that a mirror that waits for space has reported all earlier records.
    pub(super) fn take(&mut self, id: MemberId, bytes: usize, now: Duration) -> Option<Vec<Operation>> {
        let base = self.base;
        let member = &mut self.members[id.0];
        if member.state == MemberState::Gone {
            return None;
        }
        let start = usize::try_from(member.next - base).expect("the queue is bounded");
        if self.closing && start == self.operations.len() {
            return None;
        }
        let mut taken = Vec::new();
        let mut taken_bytes = 0;
        for operation in self.operations.range(start..) {
            taken_bytes += operation.size();
            if !taken.is_empty() && (bytes < taken_bytes || matches!(operation, Operation::Begin { .. })) {
                break;
            }
            taken.push(operation.clone());
        }
        if !taken.is_empty() {
            member.busy_since = Some(now);
        }
        Some(taken)
    }

    /// Records that mirror `id` has made `count` operations durable, up to log record `durable`.
    pub(super) fn complete(
        &mut self,
        id: MemberId,
        count: usize,
        durable: Option<Sequence>,
        now: Duration,
    ) -> Finished {
        let member = &mut self.members[id.0];
        let span = member.busy_since.take().map_or(Duration::ZERO, |since| now.saturating_sub(since));
        let span = span.min(4 * member.latency + LATENCY_STEP_MAX);
        member.latency = (member.latency * (LATENCY_BATCHES - 1) + span) / LATENCY_BATCHES;
        member.finished_at = now;
        if member.state != MemberState::Gone {
            member.next += count as u64;
            member.durable = durable.unwrap_or(member.durable);
        }
        if member.state == MemberState::Counted && !member.is_listed && self.acknowledged <= member.durable {
            self.copies_changed.notify_one();
        }
        self.settle()
    }

    /// Removes mirror `id` from the log's stream. The other mirrors continue without it.
    pub(super) fn remove(&mut self, id: MemberId) -> Finished {
        self.members[id.0].state = MemberState::Gone;
        self.copies_changed.notify_one();
        self.settle()
    }

    /// Removes all mirrors from the log's stream, which fails every record that is not acknowledged.
    pub(super) fn remove_all(&mut self) -> Finished {
        self.members.iter_mut().for_each(|member| member.state = MemberState::Gone);
        self.copies_changed.notify_one();
        self.settle()
    }

    /// Returns the counted mirrors that are in service, or `None` if the log accepts no more records.
    pub(super) fn copies(&self, now: Duration) -> Option<Vec<LogCopy>> {
        let copy = |member: &Member| LogCopy {
            directory: member.mirror.directory().to_path_buf(),
            is_listed: member.is_listed || !self.is_kept,
            is_complete: member.mirror.has_packs(),
            latency: member.latency,
            busy_for: member.busy_since.map_or(Duration::ZERO, |since| now.saturating_sub(since)),
            idle_for: member.busy_since.map_or(now.saturating_sub(member.finished_at), |_| Duration::ZERO),
        };
        let working = self.counted().filter(|member| member.mirror.in_service());
        (self.is_alive() && !self.closing).then(|| working.map(copy).collect())
    }

    /// Lists those mirrors in `directories` that are in service and have every acknowledged record. Returns them.
    pub(super) fn list(&mut self, directories: &[PathBuf]) -> Vec<PathBuf> {
        let was_kept = std::mem::replace(&mut self.is_kept, true);
        let mut listed = Vec::new();
        for member in self.members.iter_mut().filter(|member| member.state == MemberState::Counted) {
            member.is_listed |= !was_kept;
            let directory = member.mirror.directory();
            // The directory of a retired mirror may be emptied as soon as it is found unlisted.
            let is_current = member.mirror.in_service() && self.acknowledged <= member.durable;
            if is_current && directories.iter().any(|wanted| wanted == directory) {
                if !std::mem::replace(&mut member.is_listed, true) {
                    member.latency = Duration::ZERO;
                }
                listed.push(directory.to_path_buf());
            }
        }
        listed
    }

    /// Unlists all mirrors except those in `directories`.
    pub(super) fn unlist_others(&mut self, directories: &[PathBuf]) -> Finished {
        for member in &mut self.members {
            member.is_listed &= directories.iter().any(|kept| kept == member.mirror.directory());
        }
        self.settle()
    }

    /// Returns whether acknowledgements wait for a mirror in `directory`.
    pub(super) fn is_listed(&self, directory: &Path) -> bool {
        self.listed().any(|member| member.mirror.directory() == directory)
    }

    fn listed(&self) -> impl Iterator<Item = &Member> {
        let is_listed = |member: &&Member| match self.is_kept {
            true => member.is_listed,
            false => member.state == MemberState::Counted,
        };
        self.members.iter().filter(is_listed)
    }

    /// Continues the log without mirror `id`, whose writer does not respond.
    pub(super) fn dismiss(&mut self, id: MemberId) -> Finished {
        self.members[id.0].is_dismissed = true;
        self.remove(id)
    }

    /// Continues the log without the mirrors that were retired elsewhere. `joining` is the directory in which a new
    /// mirror is about to begin.
    pub(super) fn remove_retired(&mut self, joining: &Path) -> Finished {
        for member in self.members.iter_mut().filter(|member| !member.mirror.in_service()) {
            let is_pending = member.is_dismissed || member.state != MemberState::Gone;
            member.is_dismissed = is_pending && member.mirror.directory() != joining;
            member.state = MemberState::Gone;
        }
        self.copies_changed.notify_one();
        self.settle()
    }

    /// Returns whether the log has continued without mirror `id` before that mirror's writer noticed.
    pub(super) fn is_dismissed(&self, id: MemberId) -> bool {
        self.members[id.0].is_dismissed
    }

    /// Returns the mirrors that have been writing one batch of log operations since before `since`.
    pub(super) fn stalled(&self, since: Duration) -> Vec<(MemberId, Arc<Mirror>)> {
        let members = self.members.iter().enumerate();
        let stalled = members.filter(|(_, member)| {
            member.state != MemberState::Gone && member.busy_since.is_some_and(|busy_since| busy_since < since)
        });
        stalled.map(|(number, member)| (MemberId(number), member.mirror.clone())).collect()
    }

    /// Returns whether any caller is waiting for an acknowledgement.
    pub(super) fn is_awaited(&self) -> bool {
        !self.waiters.is_empty()
    }

    /// Drops the operations that all mirrors have executed, advances the acknowledged sequence number, and returns the
    /// callbacks that are now due.
    fn settle(&mut self) -> Finished {
        let present = self.members.iter().filter(|member| member.state != MemberState::Gone);
        let written = present.map(|member| member.next).min().unwrap_or(self.base + self.operations.len() as u64);
        while self.base < written {
            let operation = self.operations.pop_front().expect("members are within the queue");
            self.queued_bytes -= operation.size();
            self.base += 1;
        }
        if !self.is_alive() {
            // A joining mirror must not revive the log: its owner has stopped listing mirrors, so nothing would be
            // acknowledged again.
            self.members.iter_mut().for_each(|member| member.state = MemberState::Gone);
            let waiters = self.waiters.drain(..).map(|(_, done)| done).collect();
            return Finished { waiters, acknowledged: false };
        }
        let durable = self.listed().map(|member| member.durable).min();
        self.acknowledged = self.acknowledged.max(durable.unwrap_or(0));
        let mut waiters = Vec::new();
        while self.waiters.front().is_some_and(|(sequence, _)| *sequence <= self.acknowledged) {
            let (_, done) = self.waiters.pop_front().expect("checked non-empty above");
            waiters.push(done);
        }
        Finished { waiters, acknowledged: true }
    }
}

/// Returns a [`Done`] callback and a future that resolves when it is called.
pub(super) fn completion() -> (Done, impl Future<Output = Result<()>> + Send) {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    let done: Done = Box::new(move |result| {
        // A failed send is ignored, because the caller may have stopped waiting for the result.
        let _ = sender.send(result);
    });
    (done, async move { receiver.await.unwrap_or(Err(Error::Unavailable)) })
}
