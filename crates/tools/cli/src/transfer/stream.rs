//! Uploads a stream of unknown length.

use std::path::Path;
use std::pin::Pin;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use s3_client::{Checksum, ChecksumKind, Part};

use super::Mover;
use super::source::headers_of;
use crate::services::place::Remote;
use crate::{Error, Result};

/// The part size doubles after this many parts, so that 10,000 parts hold about a terabyte.
const PARTS_OF_ONE_SIZE: u32 = 2000;

/// Reads the requested number of bytes, or fewer at the end of the stream. Blocks.
type Read = fn(u64) -> std::io::Result<Bytes>;

type Sent<'a> = Pin<Box<dyn Future<Output = Result<(Part, Checksum)>> + Send + 'a>>;

impl Mover {
    /// Uploads all data from `read` as one object. The object appears only when it is complete.
    pub(crate) async fn upload_stream(&self, read: Read, target: &Remote) -> Result<()> {
        let headers = self.options.headers_for(target, headers_of(Path::new(&target.key)));
        let part_size = self.options.part_size;
        let first = self.env.blocking(move || read(part_size)).await.map_err(Error::Pipe)?;
        if (first.len() as u64) < part_size {
            let (size, sum) = (first.len() as u64, Checksum::of(ChecksumKind::Crc64Nvme, &first));
            self.options.upload_limit.pass(size).await;
            target.service.put(target.name(), first, headers, sum).await.map_err(target.error())?;
            self.progress.advance(size);
            return Ok(());
        }
        let upload = target.service.begin_upload(target.name(), headers).await.map_err(target.error())?;
        let next = async |(number, first): (u32, Option<Bytes>)| {
            let size = part_size.max(super::PART_SIZE.min(part_size) << (number / PARTS_OF_ONE_SIZE));
            let body = match first {
                Some(first) => first,
                None => self.env.blocking(move || read(size)).await.map_err(Error::Pipe)?,
            };
            Ok((!body.is_empty()).then_some(((number, body), (number + 1, None))))
        };
        let send = |read: Result<(u32, Bytes)>| -> Sent<'_> {
            let upload = &upload;
            Box::pin(async move {
                let (number, body) = read?;
                let (size, sum) = (body.len() as u64, Checksum::of(ChecksumKind::Crc64Nvme, &body));
                self.options.upload_limit.pass(size).await;
                let part = target.service.put_part(upload, number, body, sum).await.map_err(target.error())?;
                self.progress.advance(size);
                Ok((part, sum))
            })
        };
        let parts = stream::try_unfold((1, Some(first)), next).map(send).buffered(self.options.parts_at_once);
        let sent: Result<Vec<(Part, Checksum)>> = parts.try_collect().await;
        let completed = match sent {
            Ok(sent) => {
                let whole = sent.iter().map(|(_, sum)| *sum).reduce(Checksum::then);
                let parts: Vec<Part> = sent.into_iter().map(|(part, _)| part).collect();
                target.service.complete_upload(&upload, &parts, whole).await.map_err(target.error())
            }
            Err(error) => Err(error),
        };
        if completed.is_err() {
            // Abort the upload: a stream cannot be read again, so it cannot resume. A failed abort is ignored, so that
            // the original error is reported.
            let _ = target.service.abort_upload(&upload).await;
        }
        completed
    }
}
