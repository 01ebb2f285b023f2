//! [`Host`], the surroundings of a query, and [`Session`], which counts what passes between the two.

use std::cell::Cell;
use std::ops::Range;

use bytes::Bytes;

use crate::error::{Code, Result};
use crate::memory::Share;

/// The object and the client of one query. Calls may block.
pub trait Host {
    /// The size of the object.
    fn size(&self) -> u64;

    /// When the query began, in milliseconds since 1970.
    fn began(&self) -> u64;

    /// The first bytes of `range`, at least one. The rest of the range is usually asked for next.
    ///
    /// # Errors
    ///
    /// Any: the query ends with it.
    fn read(&self, range: Range<u64>) -> Result<Bytes>;

    /// Sends a message of the event stream.
    ///
    /// # Errors
    ///
    /// Any: the query ends with it.
    fn send(&self, message: Vec<u8>) -> Result<()>;

    /// Whether nobody waits for the answer any more. Asked very often.
    fn is_abandoned(&self) -> bool;
}

/// What the parts of a running query share.
pub(crate) struct Session<'a> {
    pub(crate) host: &'a dyn Host,
    pub(crate) memory: Share<'a>,
    /// Bytes of the object that were read.
    pub(crate) scanned: Cell<u64>,
    /// The same after decompression.
    pub(crate) processed: Cell<u64>,
}

impl Session<'_> {
    /// Takes the first bytes off `range`; none if it is empty.
    pub(crate) fn read_some(&self, range: &mut Range<u64>) -> Result<Bytes> {
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        let bytes = self.host.read(range.clone())?;
        range.start += bytes.len() as u64;
        self.scanned.update(|scanned| scanned + bytes.len() as u64);
        Ok(bytes)
    }

    /// Appends all of `range` to `target`.
    pub(crate) fn read_into(&self, mut range: Range<u64>, target: &mut Vec<u8>) -> Result<()> {
        while !range.is_empty() {
            target.extend_from_slice(&self.read_some(&mut range)?);
        }
        Ok(())
    }

    pub(crate) fn note_processed(&self, size: usize) -> Result<()> {
        self.processed.update(|processed| processed + size as u64);
        self.check_wanted()
    }

    pub(crate) fn check_wanted(&self) -> Result<()> {
        if self.host.is_abandoned() { Err(Code::RequestTimeout.into()) } else { Ok(()) }
    }
}
