//! [`Sequence`]: a body that can be read only once, from its start, and is verified only at its end.

use bytes::Bytes;
use env::Env;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, TryStreamExt, stream};
use http::HeaderMap;
use s3_client::{Checksum, ChecksumKind, Part, Summing, Upload};

use super::upload::complete;
use super::upload_record::UploadRecord;
use super::{Mover, PART_SIZE, part_size};
use crate::services::place::Remote;
use crate::{Error, Result};

/// The unread part of a body.
pub(crate) struct Sequence {
    pieces: Box<dyn Iterator<Item = Result<Bytes>> + Send>,
    /// The unread part of the last piece.
    rest: Bytes,
    size: u64,
}

type Sending<'a> = BoxFuture<'a, Result<(Part, Checksum)>>;

impl Sequence {
    /// Creates a body of `size` bytes. The iterator may block.
    pub(crate) fn new(size: u64, pieces: impl Iterator<Item = Result<Bytes>> + Send + 'static) -> Self {
        Self { pieces: Box::new(pieces), rest: Bytes::new(), size }
    }

    /// Passes the next `size` bytes to `sink`. Returns their checksum, and the remainder unless the body has ended.
    /// The last bytes count as read only after the iterator has ended without an error.
    fn advance(mut self, size: u64, mut sink: impl FnMut(&[u8])) -> Result<(Checksum, Option<Self>)> {
        let wrong_size = || Error::from(minio_volume::Error::Unreadable { reason: "the data has the wrong size" });
        let mut summing = Summing::new(ChecksumKind::Crc64Nvme);
        let mut wanted = usize::try_from(size).unwrap_or(usize::MAX);
        while 0 < wanted {
            if self.rest.is_empty() {
                self.rest = self.pieces.next().ok_or_else(wrong_size)??;
            }
            let piece = self.rest.split_to(wanted.min(self.rest.len()));
            summing.add(&piece);
            sink(&piece);
            wanted -= piece.len();
        }
        self.size -= size;
        if 0 < self.size {
            return Ok((summing.sum(), Some(self)));
        }
        while self.rest.is_empty() {
            let Some(piece) = self.pieces.next() else { return Ok((summing.sum(), None)) };
            self.rest = piece?;
        }
        Err(wrong_size())
    }

    async fn read(self, env: &Env, size: u64) -> Result<(Bytes, Checksum, Option<Self>)> {
        let read = move || {
            let mut bytes = Vec::with_capacity(usize::try_from(size.min(PART_SIZE)).unwrap_or_default());
            let (sum, rest) = self.advance(size, |piece| bytes.extend_from_slice(piece))?;
            Ok((Bytes::from(bytes), sum, rest))
        };
        env.blocking(read).await
    }
}

impl Mover {
    /// Reads `body` to its end, and returns its checksum.
    pub(crate) async fn checksum(&self, mut body: Sequence) -> Result<Checksum> {
        let mut before: Option<Checksum> = None;
        loop {
            let size = body.size.min(PART_SIZE);
            self.pace(size).await;
            let (sum, rest) = self.env.blocking(move || body.advance(size, |_| {})).await?;
            let sum = before.map_or(sum, |before| before.then(sum));
            let Some(rest) = rest else { return Ok(sum) };
            before = Some(sum);
            body = rest;
        }
    }

    /// Uploads `body` with `headers`. The request that commits the object also has the headers `commit`.
    ///
    /// A sequence cannot resume, so a multipart upload first aborts the one that an interrupted run has left.
    pub(crate) async fn send_sequence(
        &self,
        body: Sequence,
        target: &Remote,
        mut headers: HeaderMap,
        commit: HeaderMap,
    ) -> Result<()> {
        let size = body.size;
        if size <= PART_SIZE {
            let _memory = self.reserve(size).await;
            self.pace(size).await;
            let (bytes, sum, _) = body.read(&self.env, size).await?;
            headers.extend(commit);
            target.service.put(target.name(), bytes, headers, sum).await.map_err(target.error())?;
            self.progress.advance(size);
            return Ok(());
        }
        // A conversion keeps no records, and its target has no other client.
        let record = if self.records.as_os_str().is_empty() {
            abort_uploads(target).await?;
            None
        } else {
            UploadRecord::open(&self.env, &self.records, "sequence", target).await
        };
        if let Some(id) = record.as_ref().and_then(UploadRecord::id) {
            abort(target, &Upload::new(&target.bucket, &target.key, id)).await?;
        }
        let upload = target.service.begin_upload(target.name(), headers).await.map_err(target.error())?;
        record.iter().for_each(|record| record.write(&upload.id));
        let upload = Upload { completion: commit, ..upload };
        let sent = self.send_sequence_parts(body, target, &upload).await;
        if sent.is_err() {
            abort(target, &upload).await?;
        }
        record.into_iter().for_each(UploadRecord::remove);
        sent
    }

    async fn send_sequence_parts(&self, body: Sequence, target: &Remote, upload: &Upload) -> Result<()> {
        let part_size = part_size(body.size);
        let next = move |(number, body): (u32, Option<Sequence>)| async move {
            let Some(body) = body else { return Ok::<_, Error>(None) };
            let size = body.size.min(part_size);
            let memory = self.reserve(size).await;
            self.pace(size).await;
            let (bytes, sum, rest) = body.read(&self.env, size).await?;
            let sending: Sending<'_> = Box::pin(async move {
                let part = target.service.put_part(upload, number, bytes, sum).await.map_err(target.error())?;
                drop(memory);
                self.progress.advance(size);
                Ok((part, sum))
            });
            Ok(Some((sending, (number + 1, rest))))
        };
        let mut sent = stream::try_unfold((1, Some(body)), next).try_buffered(self.options.parts_at_once).boxed();
        let mut parts = Vec::new();
        let mut sums = Vec::new();
        while let Some(next) = sent.next().await {
            let (part, sum) = next?;
            parts.push(part);
            sums.push(sum);
        }
        let whole = sums.into_iter().reduce(Checksum::then).expect("there is more than one part");
        complete(target, upload, &parts, whole).await
    }
}

/// Aborts the incomplete multipart uploads of the key `target`.
pub(crate) async fn abort_uploads(target: &Remote) -> Result<()> {
    // A key sorts before all others of which it is a prefix, so the first page suffices.
    let (uploads, _) = target.service.list_uploads(&target.bucket, &target.key, None).await.map_err(target.error())?;
    for (upload, _) in uploads {
        if upload.key == target.key {
            abort(target, &upload).await?;
        }
    }
    Ok(())
}

async fn abort(target: &Remote, upload: &Upload) -> Result<()> {
    match target.service.abort_upload(upload).await {
        Err(error) if !error.is_not_found() => Err(target.error()(error)),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pieces() -> impl Iterator<Item = Result<Bytes>> + Send {
        ["ab", "", "cdef", ""].into_iter().map(|piece| Ok(Bytes::from(piece)))
    }

    #[test]
    fn parts_are_independent_of_pieces() {
        for first in 0..6 {
            let mut bytes = Vec::new();
            let (start, rest) = Sequence::new(6, pieces()).advance(first, |it| bytes.extend_from_slice(it)).unwrap();
            let (end, rest) = rest.unwrap().advance(6 - first, |it| bytes.extend_from_slice(it)).unwrap();
            assert!(rest.is_none());
            assert_eq!(bytes, b"abcdef");
            assert_eq!(start.then(end), Checksum::of(ChecksumKind::Crc64Nvme, &bytes));
        }
    }

    #[test]
    fn the_last_part_needs_a_verified_end() {
        for size in [0, 2, 5, 7] {
            assert!(Sequence::new(size, pieces()).advance(size, |_| {}).is_err(), "{size}");
        }
        let failing = pieces().chain([Err(Error::Damaged { name: String::new() })]);
        assert!(matches!(Sequence::new(6, failing).advance(6, |_| {}), Err(Error::Damaged { .. })));
    }
}
