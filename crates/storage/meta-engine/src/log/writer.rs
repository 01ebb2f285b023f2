//! The worker that writes the log's stream into one mirror.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use env::{Bug, Env, File, Files, OpenMode, Worker};
use tokio::sync::oneshot;

use super::record::Sequence;
use super::scan::SegmentName;
use super::shared::{Shared, State};
use super::stream::{Finished, MemberId, Operation};
use super::zero_fill::ZeroFill;
use crate::error::{Error, Result};
use crate::mirror::Mirror;

/// Maximum bytes that a log writer writes between two syncs. It bounds the time that a caller waits for the bytes of
/// others.
const BATCH_BYTES_MAX: usize = 8 << 20;
/// Timeout for writing one batch to a mirror's log. The writer of another mirror retires a mirror that exceeds it.
const STALL_LIMIT: Duration = Duration::from_secs(10);
/// How often an idle writer checks the other mirrors for stalls.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Timer for the next check for stalled mirrors.
type Watch = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Writes one mirror's copy of the log until the log is closed or the mirror fails.
pub(super) struct Writer {
    shared: Arc<Shared>,
    mirror: Arc<Mirror>,
    id: MemberId,
    open: Option<OpenSegment>,
    zero_fill: ZeroFill,
    /// The file system for the calls of every batch. They block for as long as the disk hangs.
    files: Arc<dyn Files>,
    deadline: env::Watch,
}

/// The handle of a running writer.
pub(super) struct Running {
    pub(super) mirror: Arc<Mirror>,
    worker: Worker,
    deadline: env::Watch,
}

impl Running {
    /// Waits until the writer has ended, or its disk has missed the deadline.
    pub(super) async fn join(self) {
        self.deadline.unless_missed(self.worker.join()).await;
    }
}

struct OpenSegment {
    name: SegmentName,
    file: Arc<dyn File>,
    has_unsynced: bool,
}

impl Drop for Writer {
    fn drop(&mut self) {
        // Removing the mirror on drop also covers a panic, so that no caller waits for a writer that has stopped.
        let finished = self.shared.state.lock().stream.remove(self.id);
        finished.announce();
    }
}

impl Writer {
    /// Starts the writer of `mirror`. The mirror leaves the log when its disk misses the deadline, as after an I/O
    /// error.
    pub(super) fn start(env: &Env, shared: Arc<Shared>, mirror: Arc<Mirror>, id: MemberId) -> Running {
        let ((files, deadline), (alive, ended)) = (mirror.dedicate(), oneshot::channel::<()>());
        if let Some(deadline) = deadline.clone() {
            let (shared, mirror) = (shared.clone(), mirror.clone());
            let retire_if_missed = async move {
                if deadline.unless_missed(ended).await.is_none() {
                    let path = mirror.log_directory();
                    mirror.retire(&Error::Io { operation: "write", path, source: deadline.error() });
                    let finished = shared.state.lock().stream.remove(id);
                    finished.announce();
                    shared.space.notify_waiters();
                }
            };
            // The task ends with the writer.
            drop(env.spawn.task("meta-log-deadline", Box::pin(retire_if_missed)));
        }
        let (name, deadline) = (format!("meta-log {}", mirror.directory().display()), deadline.unwrap_or_default());
        let zero_fill = ZeroFill::default();
        let writer =
            Self { shared, mirror: mirror.clone(), id, open: None, zero_fill, files, deadline: deadline.clone() };
        let write = async move {
            let _alive = alive;
            writer.run().await;
        };
        Running { mirror, worker: env.spawn.worker(name, Box::pin(write)), deadline }
    }

    /// Writes batches until the log is closed or the mirror fails.
    async fn run(mut self) {
        let mut watch = self.shared.clock.sleep(WATCH_INTERVAL);
        while let Some(operations) = self.next_batch(&mut watch).await {
            let in_service = self.mirror.in_service();
            let written = if in_service { self.write(&operations).await } else { Err(Error::Unavailable) };
            self.mirror.measure_space_through(self.files.as_ref());
            let now = self.shared.clock.monotonic();
            let finished = match written {
                Ok(durable) => self.shared.state.lock().stream.complete(self.id, operations.len(), durable, now),
                Err(error) => {
                    self.mirror.retire(&error);
                    self.leave()
                }
            };
            finished.announce();
            // Wake the appenders that wait for space in the queue.
            self.shared.space.notify_waiters();
            // A mirror that waits for disk space delays acknowledgements until it sees that the others suffice.
            if 0 < self.shared.state.lock().full_mirrors {
                self.shared.work.notify_waiters();
            }
        }
        // A mirror that was dropped for stalling is marked as retired even if its write succeeds in the end. It still
        // lacks what the others have written since.
        let is_dismissed = self.shared.state.lock().stream.is_dismissed(self.id);
        if is_dismissed {
            self.mark_retired();
        }
    }

    /// Marks the mirror as retired, unless the deadline is missed. The directory may have a new mirror by then.
    fn mark_retired(&self) {
        if !self.deadline.is_missed() {
            self.mirror.mark_retired();
        }
    }

    /// Removes this writer's mirror from the mirrors to which the log is written.
    fn leave(&self) -> Finished {
        let (finished, others_go_on) = {
            let mut state = self.shared.state.lock();
            (state.stream.remove(self.id), state.stream.is_alive())
        };
        // The last mirror to fail has missed no writes, so it is not marked as retired.
        if others_go_on {
            self.mark_retired();
        }
        finished
    }

    /// Waits for the next batch, checking for stalled mirrors meanwhile. Returns `None` if the writer should stop.
    async fn next_batch(&self, watch: &mut Watch) -> Option<Vec<Operation>> {
        loop {
            let mut work = std::pin::pin!(self.shared.work.notified());
            // Register for the notification before checking the queue, so that work queued in between is not missed.
            work.as_mut().enable();
            let now = self.shared.clock.monotonic();
            let batch = self.shared.state.lock().stream.take(self.id, BATCH_BYTES_MAX, now)?;
            if !batch.is_empty() {
                return Some(batch);
            }
            tokio::select! {
                biased;
                () = work => {}
                () = &mut *watch => {
                    self.look_after_others();
                    *watch = self.shared.clock.sleep(WATCH_INTERVAL);
                }
            }
        }
    }

    fn look_after_others(&self) {
        // Measure the free space again, because it may have grown without any write by this writer.
        self.mirror.measure_space_through(self.files.as_ref());
        let since = self.shared.clock.monotonic().saturating_sub(STALL_LIMIT);
        let state = self.shared.state.lock();
        // The log cannot continue on a retired or joining mirror, so its writer must not remove the others.
        let may_continue = self.mirror.in_service() && state.stream.is_counted(self.id) && state.stream.is_awaited();
        let mut stalled = if may_continue { state.stream.stalled(since) } else { Vec::new() };
        drop(state);
        stalled.retain(|(_, other)| self.mirror.can_replace(other));
        for (id, mirror) in stalled {
            mirror.retire(&Error::Stalled { directory: mirror.directory().to_path_buf() });
            let finished = self.shared.state.lock().stream.dismiss(id);
            finished.announce();
        }
    }

    /// Executes the operations and makes them durable. Returns the sequence number of the last record, if any.
    async fn write(&mut self, operations: &[Operation]) -> Result<Option<Sequence>> {
        let mut durable = None;
        let mut rest = operations;
        while let Some((operation, others)) = rest.split_first() {
            match operation {
                Operation::Begin { name, size, bytes, last } => {
                    // Sync the previous log segment first: recovery takes the existence of a segment as proof that its
                    // predecessor is complete.
                    self.sync()?;
                    self.begin(*name, *size, bytes, *last).await?;
                    durable = Some(*last);
                    rest = others;
                }
                Operation::Write { offset, .. } => {
                    let count = rest.iter().take_while(|next| matches!(next, Operation::Write { .. })).count();
                    let (writes, others) = rest.split_at(count);
                    durable = self.write_records(*offset, writes)?.or(durable);
                    rest = others;
                }
                Operation::Remove(names) => {
                    // The preceding purge record must be durable before the segments are removed.
                    self.sync()?;
                    self.remove_segments(names)?;
                    rest = others;
                }
            }
        }
        self.sync()?;
        Ok(durable)
    }

    /// Creates a segment, retrying while the disk is full. The file of a failed attempt is removed, so no write or sync
    /// is retried on the same file. `last` is the last record in `bytes`.
    async fn begin(&mut self, name: SegmentName, size: u64, bytes: &[u8], last: Sequence) -> Result<()> {
        loop {
            match self.try_begin(name, size, bytes) {
                Err(error) if error.is_full() => {
                    self.mirror.remove(&name.path(&self.mirror.log_directory()))?;
                    if !self.wait_for_space(last).await {
                        return Err(error);
                    }
                }
                result => return result,
            }
        }
    }

    /// Waits for new work or `WATCH_INTERVAL` while the disk is full. Returns whether to retry creating the log
    /// segment. There is no retry once two other mirrors have its record `last`.
    async fn wait_for_space(&mut self, last: Sequence) -> bool {
        // A joining mirror gives up at once, because the join and the queue would wait for it.
        let is_needed = |State { stream, .. }: &State| {
            let is_member = stream.is_counted(self.id) && stream.is_wanted(self.id);
            self.mirror.in_service() && is_member && !stream.is_mirrored(last)
        };
        let mut work = std::pin::pin!(self.shared.work.notified());
        // Register for the notification before checking, so that the progress of another mirror is not missed.
        work.as_mut().enable();
        {
            let mut state = self.shared.state.lock();
            if !is_needed(&state) {
                return false;
            }
            state.full_mirrors += 1;
        }
        tokio::select! {
            biased;
            () = work => {}
            () = self.shared.clock.sleep(WATCH_INTERVAL) => {}
        }
        let mut state = self.shared.state.lock();
        state.full_mirrors -= 1;
        is_needed(&state)
    }

    fn try_begin(&mut self, name: SegmentName, size: u64, bytes: &[u8]) -> Result<()> {
        let directory = self.mirror.log_directory();
        let path = name.path(&directory);
        let file = self.mirror.attempt("open", &path, |_| self.files.open(&path, OpenMode::CreateNew))?;
        self.mirror.attempt("write", &path, |_| {
            file.allocate_anyhow(size)?;
            file.write_all_at(&[bytes], 0)?;
            file.sync_data()
        })?;
        self.mirror.attempt("sync", &directory, |_| self.files.sync_directory(&directory))?;
        self.open = Some(OpenSegment { name, file, has_unsynced: false });
        // An SSD has no seeks to save, and its syncs are slow only while it is busy.
        let is_ssd = self.files.is_rotational(&directory) == Some(false);
        self.zero_fill.begin(if is_ssd { 0 } else { size });
        Ok(())
    }

    fn write_records(&mut self, offset: u64, writes: &[Operation]) -> Result<Option<Sequence>> {
        let mut buffers: Vec<&[u8]> = Vec::with_capacity(writes.len() + 1);
        let mut durable = None;
        for write in writes {
            if let Operation::Write { bytes, last, .. } = write {
                buffers.push(bytes);
                durable = Some(*last);
            }
        }
        let size: u64 = buffers.iter().map(|buffer| buffer.len() as u64).sum();
        let zeros = self.zero_fill.after(offset..offset + size);
        buffers.push(&zeros);
        let open = self.open.as_mut().expect("a segment is opened before it is written to");
        open.has_unsynced = true;
        let path = open.name.path(&self.mirror.log_directory());
        self.mirror.attempt("write", &path, |_| open.file.write_all_at(&buffers, offset))?;
        Ok(durable)
    }

    fn sync(&mut self) -> Result<()> {
        let Some(open) = self.open.as_mut().filter(|open| open.has_unsynced) else { return Ok(()) };
        open.has_unsynced = false;
        if Bug::LogSkipsSync.is_injected() {
            return Ok(());
        }
        let path = open.name.path(&self.mirror.log_directory());
        let started = self.shared.clock.monotonic();
        self.mirror.attempt("sync", &path, |_| open.file.sync_data())?;
        self.zero_fill.note_sync(self.shared.clock.monotonic().saturating_sub(started));
        Ok(())
    }

    fn remove_segments(&self, names: &[SegmentName]) -> Result<()> {
        let directory = self.mirror.log_directory();
        for name in names {
            self.mirror.remove(&name.path(&directory))?;
        }
        self.mirror.sync_directory(&directory)
    }
}
