//! [`Memory`]: what all queries of a node may hold together.

use std::cell::Cell;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use crate::error::{Code, Result, refuse};

/// The longest record of input or output, as on AWS.
pub(crate) const RECORD_SIZE_MAX: usize = 1 << 20;

/// The deepest nesting of expressions and of values.
pub(crate) const DEPTH_MAX: usize = 100;

/// What a value takes besides its text, with the slack of the vector that collects it.
pub(crate) const VALUE_SIZE: usize = 96;

/// A number of bytes that queries share. Nobody waits for them: queries that hold some would wait for each other.
pub struct Memory {
    size: usize,
    free: AtomicUsize,
}

/// What one query holds of the [`Memory`].
pub(crate) struct Share<'a> {
    memory: &'a Memory,
    held: Cell<usize>,
}

/// A part of a [`Share`], given back when it is dropped.
pub(crate) struct Lease<'a> {
    share: &'a Share<'a>,
    size: usize,
}

/// Measures one record after the other while they are built.
pub(crate) struct RecordMeter<'a> {
    lease: Lease<'a>,
    size: usize,
    value_count: usize,
}

impl Memory {
    /// `size` bytes, all free.
    pub fn new(size: usize) -> Self {
        Self { size, free: AtomicUsize::new(size) }
    }

    pub(crate) fn share(&self) -> Share<'_> {
        Share { memory: self, held: Cell::new(0) }
    }
}

impl Share<'_> {
    pub(crate) fn empty_lease(&self) -> Lease<'_> {
        Lease { share: self, size: 0 }
    }

    pub(crate) fn lease(&self, size: usize) -> Result<Lease<'_>> {
        let mut lease = self.empty_lease();
        lease.grow_to(size).map(|()| lease)
    }

    pub(crate) fn meter(&self) -> RecordMeter<'_> {
        RecordMeter { lease: self.empty_lease(), size: 0, value_count: 0 }
    }
}

impl Lease<'_> {
    /// Fails with `SlowDown` only where another try can succeed.
    pub(crate) fn grow_to(&mut self, size: usize) -> Result<()> {
        let (Share { memory, held }, more) = (self.share, size.saturating_sub(self.size));
        if more == 0 {
            return Ok(());
        }
        if memory.size - held.get() < more {
            let size = memory.size >> 20;
            let message = format!("The query needs more than the {size} MiB of memory that this node has for queries.");
            return refuse(Code::InvalidRequest, message);
        }
        if memory.free.fetch_update(Relaxed, Relaxed, |free| free.checked_sub(more)).is_err() {
            return refuse(Code::SlowDown, "Other queries hold the memory that this one needs.");
        }
        held.set(held.get() + more);
        self.size = size;
        Ok(())
    }
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        self.share.held.set(self.share.held.get() - self.size);
        self.share.memory.free.fetch_add(self.size, Relaxed);
    }
}

impl RecordMeter<'_> {
    /// Begins the next record.
    pub(crate) fn reset(&mut self) {
        (self.size, self.value_count) = (0, 0);
    }

    /// Counts a value of `size` bytes, and one byte for its separator.
    pub(crate) fn add(&mut self, size: usize) -> Result<()> {
        self.size += size;
        check_record_size(self.size + self.value_count)?;
        self.value_count += 1;
        self.lease.grow_to(self.size + self.value_count * VALUE_SIZE)
    }
}

pub(crate) fn check_record_size(size: usize) -> Result<()> {
    if size <= RECORD_SIZE_MAX { Ok(()) } else { Err(Code::OverMaxRecordSize.into()) }
}
