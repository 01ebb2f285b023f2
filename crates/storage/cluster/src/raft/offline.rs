//! Reads and changes the Raft log and vote while Raft is not running.

use std::ops::Range;

use meta::level::FeatureLevel;
use meta_engine::{MetaLog, Opened};
use openraft::EntryPayload;
use tokio::sync::oneshot;

use super::entry::{self, Entry};
use super::log_store::stored_vote;
use super::types::{Membership, Vote};
use crate::error::{Error, Result};

/// The number of log entries that are read at a time while Raft is not running.
const STEP: u64 = 256;

/// Refuses a log that raises the feature level above `highest`. Blocks on the disk.
///
/// # Errors
///
/// [`meta::Error::Unreached`]; as [`MetaLog::read`].
pub(crate) fn refuse_unreached(log: &MetaLog, highest: FeatureLevel) -> Result<()> {
    let Range { mut start, end } = indexes(log);
    while start < end {
        let next = end.min(start + STEP);
        let level = log.read(start..next)?.iter().find_map(|stored| entry::unreached_level(stored, highest));
        if let Some(level) = level {
            return Err(meta::Error::Unreached { level, highest }.into());
        }
        start = next;
    }
    Ok(())
}

/// Returns the range of indexes that the log holds.
fn indexes(log: &MetaLog) -> Range<u64> {
    let state = log.state();
    state.purged.map_or(0, |id| id.index + 1)..state.last.map_or(0, |id| id.index + 1)
}

/// Returns the last applied entry if the log lacks it. A committed entry can reach the trees before the local log has
/// synced it, and so can a state from another node.
fn applied_beyond_log(opened: &Opened) -> Option<meta_engine::LogId> {
    opened.engine.applied().filter(|applied| opened.log.state().last < Some(*applied))
}

/// Makes a log that is older than the trees continue after their last entry. Durable on return.
///
/// # Errors
///
/// [`Error::Meta`] when no mirror is writable.
pub(super) async fn align_log(opened: &Opened) -> Result<()> {
    let Some(applied) = applied_beyond_log(opened) else { return Ok(()) };
    // Entries from this index on have an earlier term than the committed entry, so they were never committed.
    if applied.index < indexes(&opened.log).end {
        opened.log.truncate(applied.index).await?;
    }
    Ok(opened.log.purge(applied).await?)
}

/// Returns the latest membership in the log, whether or not it is committed. Blocks on the disk.
///
/// # Errors
///
/// [`Error::Meta`], [`Error::Consensus`] when the log cannot be read.
pub(crate) fn effective_membership(opened: &Opened) -> Result<Membership> {
    let Range { start: first, mut end } = indexes(&opened.log);
    let is_superseded = applied_beyond_log(opened).is_some();
    while first < end && !is_superseded {
        let start = end.saturating_sub(STEP).max(first);
        for stored in opened.log.read(start..end)?.into_iter().rev() {
            if let Some(Entry { payload: EntryPayload::Membership(membership), .. }) =
                entry::decode(stored, opened.engine.highest_level()).map_err(unreadable)?
            {
                return Ok(membership);
            }
        }
        end = start;
    }
    let applied = opened.engine.membership().map(|bytes| entry::decode_membership(&bytes)).transpose();
    Ok(applied.map_err(unreadable)?.unwrap_or_default().membership().clone())
}

/// Applies all commands of the log, whether or not they are committed. The engine must be transient. Blocks.
///
/// # Errors
///
/// [`Error::Meta`], [`Error::Consensus`] when the log or the state cannot be read.
pub(crate) fn replay(Opened { engine, log }: &Opened) -> Result<()> {
    let (mut start, end) = (engine.applied().map_or(0, |id| id.index + 1), indexes(log).end);
    while start < end {
        for stored in log.read(start..end.min(start + STEP))? {
            let id = stored.id;
            if let Some(Entry { payload: EntryPayload::Normal(batch), .. }) =
                entry::decode(stored, engine.highest_level()).map_err(unreadable)?
            {
                engine.apply_stamped(id, batch.content().stamp(id.index), &batch.content().commands)?;
            }
        }
        start += STEP;
    }
    Ok(())
}

/// Returns this node's stored Raft vote, if it has ever voted.
///
/// # Errors
///
/// [`Error::Consensus`].
pub(crate) fn kept_vote(opened: &Opened) -> Result<Option<Vote>> {
    stored_vote(&opened.log).map_err(unreadable)
}

/// Replaces this node's stored Raft vote. Durable on return.
///
/// # Errors
///
/// [`Error::Meta`] when no mirror is writable.
pub(crate) async fn keep_vote(opened: &Opened, vote: Vote) -> Result<()> {
    Ok(opened.log.save_vote(postcard::to_vec(&vote).map_err(unreadable)?.into()).await?)
}

/// Appends a membership entry to the Raft log, in the term of `vote`. Durable on return.
///
/// # Errors
///
/// [`Error::Meta`] when no mirror is writable.
pub(crate) async fn append_membership(opened: &Opened, vote: Vote, membership: Membership) -> Result<()> {
    align_log(opened).await?;
    let index = opened.log.state().last.map_or(0, |id| id.index + 1);
    let id = meta_engine::LogId { term: vote.leader_id().term, node: vote.leader_id().node_id, index };
    debug_assert!(
        opened.log.state().last.is_none_or(|last| last.term < id.term),
        "an entry that is appended offline begins a new term"
    );
    let entry = Entry { log_id: entry::raft_log_id(id), payload: EntryPayload::Membership(membership) };
    let (durable, written) = oneshot::channel();
    let done = Box::new(move |result| drop(durable.send(result)));
    opened.log.append(vec![entry::encode(&entry).map_err(unreadable)?], done).await?;
    Ok(written.await.unwrap_or(Err(meta_engine::Error::Unavailable))?)
}

fn unreadable(error: impl std::fmt::Display) -> Error {
    Error::Consensus { reason: format!("cannot decode the Raft log: {error}") }
}
