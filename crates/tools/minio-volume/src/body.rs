//! [`Body`]: the client's bytes of one version, read once in sequence and verified.

use std::sync::Arc;

use bytes::Bytes;
use md5::{Digest, Md5};

use crate::checksum::Verifier;
use crate::content::Fault;
use crate::decoder::Decoder;
use crate::drives::Drives;
use crate::shards::PartReader;
use crate::version::Source;
use crate::{Checksum, Error, Result, Version, plain};

const WRONG_SIZE: &str = "the data does not have its recorded size";

/// A reader of one version. It holds a few blocks, and at most one open file for each drive of a set.
pub struct Body {
    drives: Arc<Drives>,
    /// This is `None` after the end.
    source: Option<Arc<Source>>,
    part: Option<(PartReader, Decoder)>,
    part_index: usize,
    remaining_size: u64,
    modified_nanos: u64,
    md5: Option<Md5>,
    verifier: Option<Verifier>,
    repaired_count: u64,
    has_failed: bool,
}

impl Body {
    pub(crate) fn new(drives: Arc<Drives>, version: &Version) -> Self {
        Self {
            drives,
            source: version.source.clone(),
            part: None,
            part_index: 0,
            remaining_size: version.size,
            modified_nanos: version.modified_nanos,
            md5: version.source.as_ref().and_then(|source| source.content.md5).map(|_| Md5::new()),
            verifier: version.checksum.as_ref().and_then(Checksum::verifier),
            repaired_count: 0,
            has_failed: false,
        }
    }

    /// Returns the next bytes, or `None` at the end. The last bytes are returned only after the size, the checksum and
    /// the ETag or the parity have matched, so a wrong body is never complete.
    ///
    /// # Errors
    ///
    /// [`Error::Unreadable`] if the version is lost or undecodable. [`Error::Io`] says nothing about the version. After
    /// an error, each call fails.
    #[expect(clippy::should_implement_trait, reason = "an iterator would allow an error to be skipped")]
    pub fn next(&mut self) -> Result<Option<Bytes>> {
        require(!self.has_failed, "an earlier read has failed")?;
        let Some(source) = self.source.clone() else { return Ok(None) };
        self.next_verified(&source).inspect_err(|_| self.has_failed = true)
    }

    /// Returns the number of blocks that were reconstructed from parity so far.
    pub fn repaired_count(&self) -> u64 {
        self.repaired_count
    }

    pub(crate) fn into_bytes(mut self) -> Result<Vec<u8>> {
        let mut all = Vec::new();
        while let Some(bytes) = self.next()? {
            all.extend_from_slice(&bytes);
        }
        Ok(all)
    }

    fn next_verified(&mut self, source: &Source) -> Result<Option<Bytes>> {
        let bytes = self.next_decoded(source)?;
        if let Some(bytes) = &bytes {
            require(bytes.len() as u64 <= self.remaining_size, WRONG_SIZE)?;
            self.remaining_size -= bytes.len() as u64;
            self.md5.iter_mut().for_each(|md5| md5.update(bytes));
            self.verifier.iter_mut().for_each(|verifier| verifier.update(bytes));
        }
        if bytes.is_none() || self.remaining_size == 0 {
            require(self.remaining_size == 0 && self.next_decoded(source)?.is_none(), WRONG_SIZE)?;
            if self.drives.is_plain && 0 < source.content.size {
                let modified_nanos = plain::modified_nanos(&self.drives.paths[0].join(&source.directory))?;
                require(modified_nanos == self.modified_nanos, "the file has changed since it was listed")?;
            }
            let md5 = self.md5.take().map(|md5| md5.finalize().into());
            let is_confirmed =
                source.content.md5 == md5 || self.matches_parity(source)? || self.matches_compressed(source)?;
            require(
                is_confirmed,
                "the ETag is not the MD5 of the data, and too few drives remain to confirm the data",
            )?;
            require(self.verifier.take().is_none_or(Verifier::matches), "the data does not match its checksum")?;
            self.source = None;
        }
        Ok(bytes)
    }

    /// Reads the parts again, and compares each block with one more shard. An ETag that looks like an MD5 is random
    /// after `minio server --no-compat`, and a replica has the ETag of its source.
    fn matches_parity(&self, source: &Source) -> Result<bool> {
        // Without parity, the hashes of the blocks are the only evidence, as they are for MinIO.
        if source.layout.geometry.parity_count() == 0 {
            return Ok(true);
        }
        for part in &source.layout.parts {
            let mut reader = PartReader::new(&self.drives, source, part).with_spare();
            while let Some(block) = reader.next()? {
                if !block.is_confirmed {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Reads the parts again, and compares the ETag with the MD5 of the compressed bytes, as releases of early 2021
    /// compute it.
    fn matches_compressed(&self, source: &Source) -> Result<bool> {
        if !source.content.is_compressed {
            return Ok(false);
        }
        let mut md5 = Md5::new();
        for part in &source.layout.parts {
            let mut reader = PartReader::new(&self.drives, source, part);
            let mut decoder = source.content.decrypter(part.number);
            while let Some(block) = reader.next()? {
                decoder.push(block.bytes.into());
                md5.update(decoder.next().map_err(error)?.unwrap_or_default());
            }
        }
        Ok(source.content.md5 == Some(md5.finalize().into()))
    }

    fn next_decoded(&mut self, source: &Source) -> Result<Option<Bytes>> {
        while let Some(part) = source.layout.parts.get(self.part_index) {
            let open = || (PartReader::new(&self.drives, source, part), source.content.decoder(part.number));
            let (reader, decoder) = self.part.get_or_insert_with(open);
            if let Some(bytes) = decoder.next().map_err(error)? {
                return Ok(Some(bytes));
            }
            if let Some(block) = reader.next()? {
                self.repaired_count += u64::from(block.is_repaired);
                decoder.push(block.bytes.into());
            } else {
                decoder.finish().map_err(error)?;
                self.part = None;
                self.part_index += 1;
            }
        }
        Ok(None)
    }
}

fn require(condition: bool, reason: &'static str) -> Result<()> {
    condition.then_some(()).ok_or(Error::Unreadable { reason })
}

fn error(fault: Fault) -> Error {
    match fault {
        Fault::Key(error) => error.into(),
        Fault::CustomerKey => Error::Unreadable { reason: "only the client has the key" },
        Fault::Undecodable(reason) => Error::Unreadable { reason },
    }
}
