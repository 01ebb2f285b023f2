//! The list of mirrors for which acknowledgements wait.
//!
//! Until the first call of [`MetaLog::list`], the log waits for every working mirror. From then on, the caller keeps
//! the list, and a listed mirror that fails stops all acknowledgements until the caller unlists it. The caller can
//! therefore record durably that a mirror is outdated, before it is.

use std::path::PathBuf;
use std::time::Duration;

use super::MetaLog;

/// A working mirror that has the whole log, apart from the records that it is still writing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogCopy {
    /// The mirror's directory.
    pub directory: PathBuf,
    /// Whether acknowledgements wait for the mirror.
    pub is_listed: bool,
    /// Whether the mirror also has all packs.
    pub is_complete: bool,
    /// The moving average of the time in which the mirror makes a batch of records durable.
    pub latency: Duration,
    /// The time that the mirror has spent on its current batch, or zero.
    pub busy_for: Duration,
    /// The time for which the mirror has had nothing to write, or zero.
    pub idle_for: Duration,
}

impl MetaLog {
    /// Returns the working copies of the log, or `None` once the log is closed or stopped, or has lost all mirrors.
    pub fn copies(&self) -> Option<Vec<LogCopy>> {
        let now = self.shared.clock.monotonic();
        self.shared.state.lock().stream.copies(now)
    }

    /// Waits until a mirror fails, or one that is not listed has caught up. No change since the last call is missed.
    pub async fn copies_changed(&self) {
        let changed = self.shared.state.lock().stream.copies_changed.clone();
        changed.notified().await;
    }

    /// Makes acknowledgements also wait for those mirrors in `directories` that have every acknowledged record. Returns
    /// these mirrors.
    pub fn list(&self, directories: &[PathBuf]) -> Vec<PathBuf> {
        self.shared.state.lock().stream.list(directories)
    }

    /// Makes acknowledgements wait only for the listed mirrors in `directories`.
    pub fn unlist_others(&self, directories: &[PathBuf]) {
        let finished = self.shared.state.lock().stream.unlist_others(directories);
        finished.announce();
    }

    /// Ends all writing for good. The records that are not acknowledged fail, and so does every later change.
    pub fn stop_writes(&self) {
        let finished = self.shared.state.lock().stream.remove_all();
        finished.announce();
        self.shared.work.notify_waiters();
        self.shared.space.notify_waiters();
    }

    /// Returns whether a mirror still receives the log.
    pub(crate) fn is_alive(&self) -> bool {
        self.shared.state.lock().stream.is_alive()
    }

    /// Returns whether acknowledgements wait for a mirror in `directory`.
    pub(crate) fn is_listed(&self, directory: &std::path::Path) -> bool {
        self.shared.state.lock().stream.is_listed(directory)
    }
}
