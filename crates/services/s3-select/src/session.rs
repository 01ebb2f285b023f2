//! [`Host`], through which a query accesses its object and client, and [`Session`], which counts the bytes read.

use std::cell::Cell;
use std::ops::Range;

use bytes::Bytes;

use crate::error::{Code, Result};
use crate::memory::Share;

/// A query's access to the object that it reads and the client that it responds to. Calls may block.
pub trait Host {
    /// Returns the size of the object.
    fn size(&self) -> u64;

    /// Returns the start time of the query, in milliseconds since the Unix epoch.
    fn began(&self) -> u64;

    /// Reads the first bytes of `range`, at least one. The next call usually requests the rest of the range.
    ///
    /// # Errors
    ///
    /// Any error ends the query.
    fn read(&self, range: Range<u64>) -> Result<Bytes>;

    /// Sends a message of the event stream.
    ///
    /// # Errors
    ///
    /// Any error ends the query.
    fn send(&self, message: Vec<u8>) -> Result<()>;

    /// Returns whether the client no longer waits for the response. Queries call this very often.
    fn is_abandoned(&self) -> bool;
}

/// The shared state of a running query.
pub(crate) struct Session<'a> {
    pub(crate) host: &'a dyn Host,
    pub(crate) memory: Share<'a>,
    /// Bytes of the object that were read.
    pub(crate) scanned: Cell<u64>,
    /// Bytes that were processed, after decompression.
    pub(crate) processed: Cell<u64>,
}

impl Session<'_> {
    /// Reads the first bytes of `range` and advances its start. Returns no bytes if the range is empty.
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
