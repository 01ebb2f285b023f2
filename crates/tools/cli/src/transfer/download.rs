//! Downloads objects to files.

use std::ops::Range;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use http::HeaderMap;
use s3_client::{Checksum, ChecksumKind, Description, Download, Summing, Verifier};

use super::partial::Partial;
use super::{Mover, PART_SIZE, PARTS_AT_ONCE, part_size, ranges};
use crate::bulk::freshness::file_date;
use crate::services::place::Remote;
use crate::{Error, Result};

type Fetched<'a> = Pin<Box<dyn Future<Output = Result<Checksum>> + Send + 'a>>;

/// The size of one write to a downloaded file, in bytes. It is small enough that the data is still in the CPU cache.
const WRITE_SIZE: usize = 512 << 10;

impl Mover {
    /// Downloads an object of about `size` bytes. The file appears only when it is complete.
    pub(crate) async fn download(&self, source: &Remote, size: u64, target: &Path) -> Result<()> {
        if size <= PART_SIZE {
            let _memory = self.reserve(size).await;
            let got = source.service.get(source.name(), None, None).await;
            let (description, mut download) = got.map_err(source.error())?;
            // Check the size again, because the object may have grown since it was listed.
            if description.size <= PART_SIZE {
                let mut pieces = Vec::new();
                while let Some(piece) = download.next().await.map_err(source.error())? {
                    self.options.download_limit.pass(piece.len() as u64).await;
                    pieces.push(piece);
                }
                return self.store(source, description, pieces, target).await;
            }
        }
        let description = source.service.head(source.name()).await.map_err(source.error())?;
        let target_path = target.to_owned();
        let partial = self.env.blocking(move || Partial::open(&target_path)).await;
        let partial = Arc::new(partial.map_err(Error::file("write", target))?.restoring(self.preserved(&description)));
        let is_damaged = match self.fetch_all(source, &description, &partial).await {
            Err(Error::Damaged { .. }) => true,
            fetched => fetched.map(|()| false)?,
        };
        if is_damaged {
            // The checksum mismatch may stem from a modified partial file of an earlier download. Retry once from the
            // start.
            partial.clear().map_err(Error::file("write", target))?;
            self.fetch_all(source, &description, &partial).await?;
        }
        let env = self.env.clone();
        let finished = self.env.blocking(move || partial.finish(&env, description.size, file_date(&description))).await;
        finished.map_err(Error::file("write", target))
    }

    /// Returns the headers from which a downloaded file gets its attributes.
    fn preserved(&self, found: &Description) -> HeaderMap {
        if self.options.preserves { found.attributes() } else { HeaderMap::new() }
    }

    /// Verifies a small object and writes it to its file.
    async fn store(&self, source: &Remote, found: Description, pieces: Vec<Bytes>, target: &Path) -> Result<()> {
        let (env, path, size, name) = (self.env.clone(), target.to_owned(), found.size, source.shown());
        let verifier = verifier_of(source, &found).await?;
        let attributes = self.preserved(&found);
        let stored = self.env.blocking(move || {
            check(verifier, size, &pieces, || name)?;
            let written = Partial::open(&path).and_then(|partial| {
                let partial = partial.restoring(attributes);
                let written = partial.write(&pieces, 0).and_then(|()| partial.finish(&env, size, file_date(&found)));
                if written.is_err() {
                    partial.discard(&env);
                }
                written
            });
            written.map_err(Error::file("write", path))
        });
        stored.await?;
        self.progress.advance(size);
        Ok(())
    }

    /// Downloads the parts that the temporary file lacks, and verifies the checksum of the whole object.
    async fn fetch_all(&self, source: &Remote, found: &Description, partial: &Arc<Partial>) -> Result<()> {
        let size = found.size;
        let parts: Vec<Range<u64>> = ranges(size, part_size(size)).collect();
        let expected = Checksum::in_headers(&found.headers);
        let kind = expected.as_ref().map_or(ChecksumKind::Crc64Nvme, |(kind, _)| *kind);
        let identity = format!("{}\n{}", source.service.endpoint(), found.etag);
        let failed = || Error::file("write", source.shown());
        let there = partial.resume(&identity, size, parts.len()).map_err(failed())?;
        let fetch = |(number, range): (usize, Range<u64>)| -> Fetched<'_> {
            let (is_there, length, partial) = (there[number], range.end - range.start, partial.clone());
            Box::pin(async move {
                let _memory = self.reserve(length).await;
                if is_there {
                    self.progress.skip(length);
                    return self
                        .env
                        .blocking(move || Ok(Checksum::of(kind, &partial.read(&range)?)))
                        .await
                        .map_err(failed());
                }
                let sum = self.receive(RangeReader::open(source, range, &found.etag).await?, &partial, kind).await?;
                self.env.blocking(move || partial.note_part(number, size)).await.map_err(failed())?;
                Ok(sum)
            })
        };
        let sums = stream::iter(parts.into_iter().enumerate().map(fetch)).buffered(PARTS_AT_ONCE);
        let sums: Vec<Checksum> = sums.try_collect().await?;
        let is_whole = match expected {
            Some((_, expected)) => {
                sums.into_iter().reduce(Checksum::then).is_none_or(|whole| whole.encode() == expected)
            }
            None => self.reread(source, found, partial).await?,
        };
        if is_whole { Ok(()) } else { Err(Error::Damaged { name: source.shown() }) }
    }

    /// Reads the downloaded file again in order, to compute a digest that cannot be combined from ranges. Returns
    /// whether it matches the object's digest.
    async fn reread(&self, source: &Remote, found: &Description, partial: &Arc<Partial>) -> Result<bool> {
        let Some(mut verifier) = verifier_of(source, found).await? else { return Ok(true) };
        let (size, partial) = (found.size, partial.clone());
        let matches = self.env.blocking(move || {
            for start in (0..size).step_by(WRITE_SIZE) {
                verifier.add(&partial.read(&(start..size.min(start + WRITE_SIZE as u64)))?);
            }
            Ok(verifier.matches())
        });
        matches.await.map_err(Error::file("read", source.shown()))
    }

    /// Writes a downloaded part to the temporary file as it arrives, and returns its checksum.
    async fn receive(
        &self,
        mut reader: RangeReader<'_>,
        partial: &Arc<Partial>,
        kind: ChecksumKind,
    ) -> Result<Checksum> {
        let mut summing = Summing::new(kind);
        while !reader.left.is_empty() {
            let (offset, partial) = (reader.left.start, partial.clone());
            let pieces = reader.read(WRITE_SIZE).await?;
            pieces.iter().for_each(|piece| summing.add(piece));
            let written = self.env.blocking(move || partial.write(&pieces, offset)).await;
            written.map_err(Error::file("write", reader.source.shown()))?;
            self.options.download_limit.pass(reader.left.start - offset).await;
            self.progress.advance(reader.left.start - offset);
        }
        Ok(summing.sum())
    }
}

/// A running download of a byte range.
pub(super) struct RangeReader<'a> {
    source: &'a Remote,
    download: Download,
    /// The range that has not been received yet.
    left: Range<u64>,
}

impl<'a> RangeReader<'a> {
    /// Starts to download a range of an object, if the object still has this ETag.
    pub(super) async fn open(source: &'a Remote, range: Range<u64>, etag: &str) -> Result<Self> {
        match source.service.get(source.name(), Some(range.clone()), Some(etag)).await {
            Ok((_, download)) => Ok(Self { source, download, left: range }),
            Err(error) if error.has_code(&["PreconditionFailed"]) => Err(Error::Changed { name: source.shown() }),
            Err(error) => Err(source.error()(error)),
        }
    }

    /// Reads at least `size_min` bytes, or all remaining bytes.
    pub(super) async fn read(&mut self, size_min: usize) -> Result<Vec<Bytes>> {
        let (mut pieces, mut size) = (Vec::new(), 0);
        while size < size_min || self.left.is_empty() {
            match self.download.next().await.map_err(|error| self.source.error()(error))? {
                Some(piece) if piece.len() as u64 <= self.left.end - self.left.start => {
                    self.left.start += piece.len() as u64;
                    size += piece.len();
                    pieces.push(piece);
                }
                None if self.left.is_empty() => break,
                // The response is longer or shorter than the requested range. For example, a server without range
                // support sends the whole object.
                _ => return Err(Error::Damaged { name: self.source.shown() }),
            }
        }
        Ok(pieces)
    }
}

/// Returns a verifier for the content of `source`, if its service reports a digest.
pub(super) async fn verifier_of(source: &Remote, found: &Description) -> Result<Option<Verifier>> {
    Verifier::of(&source.service, source.name(), found).await.map_err(|error| {
        if error.has_code(&["PreconditionFailed"]) {
            Error::Changed { name: source.shown() }
        } else {
            source.error()(error)
        }
    })
}

/// Compares a whole object with the digest that its service reports. Returns whether there is such a digest.
pub(super) async fn verify(source: &Remote, found: &Description, body: &Bytes) -> Result<bool> {
    let verifier = verifier_of(source, found).await?;
    let has_digest = verifier.is_some();
    check(verifier, found.size, std::slice::from_ref(body), || source.shown()).map(|()| has_digest)
}

fn check(verifier: Option<Verifier>, size: u64, pieces: &[Bytes], name: impl FnOnce() -> String) -> Result<()> {
    let is_complete = pieces.iter().map(|piece| piece.len() as u64).sum::<u64>() == size;
    let matches = verifier.is_none_or(|mut verifier| {
        pieces.iter().for_each(|piece| verifier.add(piece));
        verifier.matches()
    });
    if is_complete && matches { Ok(()) } else { Err(Error::Damaged { name: name() }) }
}
