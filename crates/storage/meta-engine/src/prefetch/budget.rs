//! [`Budget`]: the limits of one prefetch job, and a view that enforces them.

use std::ops::{Bound, Range};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use bytes::Bytes;
use meta::level::FeatureLevel;
use meta::{Cursor, Differences, Error, Result, Summary, TreeId, View};

use crate::read_meter::ThreadReads;

/// A job starts no further lookup once it has read this many bytes. A PUT reads about a quarter of it.
pub(super) const JOB_BYTES_MAX: u64 = 64 << 10;

/// Maximum number of lookups and cursor steps of a job.
pub(super) const JOB_LOOKUPS_MAX: u32 = 128;

/// The work that a job may still do. It is valid only on the thread that runs the job.
pub(crate) struct Budget<'a> {
    is_cancelled: &'a AtomicBool,
    /// The value of [`ThreadReads::bytes`] at which the budget is spent.
    bytes_end: u64,
    lookup_count: AtomicU32,
}

impl<'a> Budget<'a> {
    pub(super) fn new(is_cancelled: &'a AtomicBool) -> Self {
        Self { is_cancelled, bytes_end: ThreadReads::current().bytes + JOB_BYTES_MAX, lookup_count: AtomicU32::new(0) }
    }

    /// Charges one lookup to the budget.
    ///
    /// # Errors
    ///
    /// [`Error::NotInMemory`] if the job must end.
    pub(crate) fn charge(&self) -> Result<()> {
        let is_allowed = self.lookup_count.fetch_add(1, Ordering::Relaxed) < JOB_LOOKUPS_MAX
            && ThreadReads::current().bytes < self.bytes_end
            && !self.is_cancelled.load(Ordering::Relaxed);
        if is_allowed { Ok(()) } else { Err(Error::NotInMemory) }
    }
}

/// A view that fails once its budget is spent. Summaries and differences always fail, because one call can read any
/// number of pages.
pub(crate) struct BudgetedView<'a> {
    pub(crate) view: &'a dyn View,
    pub(crate) budget: &'a Budget<'a>,
}

impl View for BudgetedView<'_> {
    fn get(&self, tree: TreeId, key: &[u8]) -> Result<Option<Bytes>> {
        self.budget.charge()?;
        self.view.get(tree, key)
    }

    fn get_in_memory(&self, tree: TreeId, key: &[u8]) -> Result<Option<Bytes>> {
        self.budget.charge()?;
        self.view.get_in_memory(tree, key)
    }

    fn cursor(&self, tree: TreeId) -> Result<Box<dyn Cursor + '_>> {
        self.budget.charge()?;
        Ok(Box::new(BudgetedCursor { cursor: self.view.cursor(tree)?, budget: self.budget }))
    }

    fn summary(&self, _: TreeId, _: (Bound<&[u8]>, Bound<&[u8]>)) -> Result<Summary> {
        Err(Error::NotInMemory)
    }

    fn diff(&self, _: TreeId, _: TreeId, _: Range<Vec<u8>>) -> Result<Differences<'_>> {
        Err(Error::NotInMemory)
    }

    fn level(&self) -> FeatureLevel {
        self.view.level()
    }
}

struct BudgetedCursor<'a> {
    cursor: Box<dyn Cursor + 'a>,
    budget: &'a Budget<'a>,
}

impl Cursor for BudgetedCursor<'_> {
    fn seek(&mut self, key: &[u8]) -> Result<()> {
        self.budget.charge()?;
        self.cursor.seek(key)
    }

    fn next(&mut self) -> Result<Option<(Bytes, Bytes)>> {
        self.budget.charge()?;
        self.cursor.next()
    }
}
