//! Changes the set of mirrors of the log: copies the log to a new mirror, and continues without retired ones.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::MetaLog;
use super::record::Sequence;
use super::scan::SegmentName;
use super::shared::{Shared, State};
use super::stream::MemberId;
use crate::error::{Error, Result};
use crate::mirror::Mirror;

/// The interval at which a join checks whether a mirror has left without finishing a batch.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A mirror that receives the log from the start of a segment.
struct Joining {
    id: MemberId,
    /// The segments that must be copied.
    older: Vec<SegmentName>,
    /// The sequence number after the last record of `older`.
    end: Sequence,
    /// The newest record when the mirror was added. It follows every purge of a segment that `older` lacks.
    newest: Sequence,
}

impl MetaLog {
    /// Copies the whole log to a prepared, empty mirror, and then counts that mirror toward acknowledgements. The
    /// other mirrors need no free space.
    ///
    /// # Errors
    ///
    /// [`Error::Io`] when the mirror cannot be written, [`Error::Unavailable`] when no other mirror works.
    pub(crate) async fn join(&self, mirror: &Arc<Mirror>) -> Result<()> {
        let Joining { id, older, end, newest } = self.begin_joining(mirror)?;
        let joining = async {
            let sources = self.wait_for_sources(id, end, newest).await?;
            self.copy_segments(older, sources, mirror).await?;
            // Write the identity file before the mirror counts toward acknowledgements. From then on it may hold the
            // only copy of an entry, and startup empties directories that are not mirrors.
            let (mirror, lineage_id) = (mirror.clone(), self.shared.state.lock().tail.lineage_id);
            self.env.blocking(move || declare(&mirror, lineage_id)).await
        };
        let joined = joining.await;
        let mut state = self.shared.state.lock();
        if joined.is_ok() && state.stream.count(id) {
            return Ok(());
        }
        let finished = state.stream.remove(id);
        drop(state);
        finished.announce();
        joined.and(Err(Error::Unavailable))
    }

    /// Continues the log without the mirrors that are out of service. On return, none of them is listed, and
    /// every earlier record is durable on the listed mirrors.
    ///
    /// # Errors
    ///
    /// [`Error::Unavailable`] when no mirror works.
    pub(crate) async fn leave_retired(&self) -> Result<()> {
        self.dismiss_retired()?;
        // A new segment starts with a record. Its acknowledgement covers all earlier records of the same mirrors.
        self.change_and_wait(State::begin_extra_segment).await
    }

    /// Stops the writers of the retired mirrors in `directory`, and waits for their last writes. Such a writer
    /// otherwise keeps its segment open until the next record.
    ///
    /// # Errors
    ///
    /// [`Error::Unavailable`] when no mirror works.
    pub(crate) async fn stop_retired(&self, directory: &Path) -> Result<()> {
        self.dismiss_retired()?;
        self.shared.work.notify_waiters();
        self.shared.space.notify_waiters();
        let is_stopped = |mirror: &Mirror| mirror.directory() == directory && !mirror.in_service();
        let writers: Vec<_> = self.writers.lock().extract_if(.., |writer| is_stopped(&writer.mirror)).collect();
        for writer in writers {
            writer.join().await;
        }
        Ok(())
    }

    /// Removes the retired mirrors from the log's stream of writes, if another mirror is in service.
    fn dismiss_retired(&self) -> Result<()> {
        let finished = {
            let mut state = self.shared.state.lock();
            // A stopped writer marks its mirror as retired, which must not happen to the last copy.
            if !state.stream.counted_mirrors().any(|mirror| mirror.in_service()) {
                return Err(Error::Unavailable);
            }
            state.stream.remove_retired(Path::new(""))
        };
        finished.announce();
        Ok(())
    }

    /// Adds `mirror` to the log's stream of writes at the start of a segment.
    fn begin_joining(&self, mirror: &Arc<Mirror>) -> Result<Joining> {
        let mut state = self.shared.state.lock();
        let finished = state.stream.remove_retired(mirror.directory());
        if !state.stream.is_alive() {
            drop(state);
            finished.announce();
            return Err(Error::Unavailable);
        }
        // The segment is started under the same lock as adding the mirror, because the mirror's first operation must
        // start a segment.
        state.begin_extra_segment();
        let (id, end) = state.stream.add_joining(mirror.clone());
        let older = state.tail.segments.iter().copied().filter(|segment| segment.first < end).collect();
        let newest = state.tail.next - 1;
        drop(state);
        finished.announce();
        self.start_writer(mirror.clone(), id);
        self.shared.work.notify_waiters();
        Ok(Joining { id, older, end, newest })
    }

    /// Waits until the joining mirror `id` has the record `newest`, and another mirror has all records before `end`.
    /// Returns the mirrors that have those records.
    async fn wait_for_sources(&self, id: MemberId, end: Sequence, newest: Sequence) -> Result<Vec<Arc<Mirror>>> {
        loop {
            let mut written = std::pin::pin!(self.shared.space.notified());
            // Register for the notification before checking, so that a batch that ends in between is not missed.
            written.as_mut().enable();
            {
                let stream = &self.shared.state.lock().stream;
                if !stream.is_wanted(id) {
                    return Err(Error::Unavailable);
                }
                let sources = stream.mirrors_that_have(end);
                if newest <= stream.durable_on(id) && !sources.is_empty() {
                    return Ok(sources);
                }
            }
            env::timeout(self.shared.clock.as_ref(), CHECK_INTERVAL, written).await;
        }
    }

    async fn copy_segments(
        &self,
        segments: Vec<SegmentName>,
        sources: Vec<Arc<Mirror>>,
        target: &Arc<Mirror>,
    ) -> Result<()> {
        for segment in segments {
            let (shared, sources, target) = (self.shared.clone(), sources.clone(), target.clone());
            self.env.blocking(move || copy_segment(&shared, segment, &sources, &target)).await?;
        }
        Ok(())
    }
}

/// Writes the mirror's identity file. If its writer has failed, marks the mirror as retired and fails. The writer could
/// not leave that marker before the identity file existed.
fn declare(mirror: &Mirror, lineage_id: u128) -> Result<()> {
    if mirror.in_service() {
        mirror.confirm(lineage_id)?;
    }
    if !mirror.in_service() {
        mirror.mark_retired();
        return Err(Error::Unavailable);
    }
    Ok(())
}

fn copy_segment(shared: &Shared, segment: SegmentName, sources: &[Arc<Mirror>], target: &Mirror) -> Result<()> {
    let bytes =
        sources.iter().find_map(|source| source.read_whole(&segment.path(&source.log_directory())).ok().flatten());
    match bytes {
        Some(bytes) => target.replace(&segment.path(&target.log_directory()), &[&bytes]),
        None if shared.state.lock().tail.segments.contains(&segment) => Err(Error::Unavailable),
        // Purged meanwhile.
        None => Ok(()),
    }
}
