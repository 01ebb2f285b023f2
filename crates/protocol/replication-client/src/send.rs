//! [`Sender`]: sends version writes to a remote bucket, small ones in batches and each large one as a stream.

use std::io;

use bytes::{Bytes, BytesMut};
use futures_util::stream::Fuse;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use replication_wire::protocol::{BLOCK_SIZE, Excerpt, FencingToken, Outcomes, Receive, Write, batches};
use replication_wire::{Name, Record, SseC, message};
use s3_wire::extension::replication::{RECEIVE, VERSION};

use crate::error::{Error, Result};
use crate::peer::Peer;
use crate::reconciler::Bytestream;

/// Maximum total size of the bodies and annotations in one batch of writes, in bytes.
pub(crate) const BATCH_SIZE_MAX: u64 = 2 << 20;
/// Maximum number of concurrent write requests to the target bucket.
const REQUESTS_AT_ONCE: usize = 4;
/// Maximum number of versions in one batch that are read concurrently.
const READS_AT_ONCE: usize = 8;
const NEEDS_UPGRADE: &str =
    "the cluster cannot take a version with a customer-provided key (SSE-C): upgrade it and finish the upgrade";

/// The versions that could not be written, each with the reason.
pub type Failed = Vec<(Name, String)>;

/// Sends version writes to a bucket in a remote cluster.
pub struct Sender<'a> {
    /// The target bucket.
    pub target: &'a Peer,
    /// The target's binding, which is sent with every write as a fencing token.
    pub binding: FencingToken,
    /// Opens a whole body or annotation at the source. Nothing is read before the stream is polled.
    pub read: &'a (dyn Fn(Excerpt) -> Bytestream + Sync),
    /// Whether `read` can also open the end of a body, which resumes an interrupted transfer.
    pub reads_ranges: bool,
}

/// Splits writes into batches of one request each. A large write forms a batch of its own.
pub fn write_batches(writes: Vec<Write>) -> Vec<Vec<Write>> {
    batches(writes, BATCH_SIZE_MAX, Write::size)
}

impl Sender<'_> {
    /// Sends `writes` in any order, and returns those that failed.
    ///
    /// # Errors
    ///
    /// Fails on errors that affect more than one version.
    pub async fn send(&self, mut writes: Vec<Write>) -> Result<Failed> {
        let versions = writes.iter().filter_map(|write| write.record()?.kms_key()).count();
        if 0 < versions && self.target.missing_keys(&[]).await?.is_none() {
            tracing::warn!(
                bucket = self.target.bucket,
                versions,
                "the target needs an upgrade to keep SSE-KMS: it applies its default encryption, or else SSE-S3"
            );
            writes.iter_mut().filter_map(Write::record_mut).for_each(Record::omit_kms_key);
        }
        let mut failed = Failed::new();
        let is_ciphertext = |write: &Write| write.record().is_some_and(|record| record.envelope().is_some());
        if writes.iter().any(is_ciphertext) && !self.target.has_level(SseC::LEVEL).await? {
            let refused = writes.extract_if(.., |write| is_ciphertext(write));
            failed.extend(refused.map(|write| (write.name().clone(), NEEDS_UPGRADE.to_owned())));
        }
        let send = |batch: Vec<Write>| match &batch[..] {
            [large] if BATCH_SIZE_MAX < large.size() => self.send_large(large.clone()).boxed(),
            _ => self.send_batch(batch).boxed(),
        };
        let requests: Vec<_> = write_batches(writes).into_iter().map(send).collect();
        failed.extend(stream::iter(requests).buffer_unordered(REQUESTS_AT_ONCE).try_concat().await?);
        Ok(failed)
    }

    async fn send_batch(&self, batch: Vec<Write>) -> Result<Failed> {
        let reads: Vec<_> = batch.iter().map(|write| gather(self.payload(write))).collect();
        let read: Vec<_> = stream::iter(reads).buffered(READS_AT_ONCE).collect().await;
        let (mut writes, mut payload, mut failed) = (Vec::new(), Vec::new(), Failed::new());
        for (write, read) in batch.into_iter().zip(read) {
            match read {
                Ok(bytes) => {
                    writes.push(write);
                    payload.push(bytes);
                }
                Err(error) => failed.push((write.name().clone(), error.to_string())),
            }
        }
        let names: Vec<_> = writes.iter().map(|write| write.name().clone()).collect();
        let needs_binding = writes.iter().any(needs_binding);
        let request = message::encode_with(&Receive::Write(self.binding, writes), &payload);
        drop(payload);
        let outcomes: Outcomes = message::decode(&self.target.post(RECEIVE, request).await?)?;
        failed.extend(names.into_iter().zip(outcomes).filter_map(|(name, reason)| Some((name, reason?))));
        if needs_binding { self.unless_fatal(failed).await } else { Ok(failed) }
    }

    async fn send_large(&self, mut write: Write) -> Result<Failed> {
        if let Some(record) = write.resumable().filter(|_| self.reads_ranges) {
            let size = self.target.received_size(record).await?;
            write.omit(size);
        }
        let head = message::encode(&(self.binding, &write));
        let head = Bytes::from([&(head.len() as u64).to_be_bytes()[..], &head].concat());
        let (mut size, mut payload) = (head.len() as u64 + write.size(), self.payload(&write));
        if write.has_blocks() {
            size += write.size().div_ceil(BLOCK_SIZE as u64) * message::OVERHEAD;
            payload = in_blocks(payload);
        }
        let body = stream::iter([Ok(head)]).chain(payload).map_err(io::Error::other).boxed();
        let sent = self.target.service.post_stream(&VERSION.path(&self.target.bucket), size, body).await;
        let failed = Vec::from_iter(sent.err().map(|error| (write.name().clone(), Error::from(error).to_string())));
        if needs_binding(&write) { self.unless_fatal(failed).await } else { Ok(failed) }
    }

    /// Returns the `failed` versions, or an error if the target's binding (fencing token) has changed, because all
    /// further writes would then fail too.
    async fn unless_fatal(&self, failed: Failed) -> Result<Failed> {
        let goes_on = failed.is_empty() || self.target.describe().await?.binding == Some(self.binding);
        if goes_on { Ok(failed) } else { Err(Error::Unbound) }
    }

    fn payload(&self, write: &Write) -> Bytestream {
        stream::iter(write.excerpts().into_iter().map(self.read).collect::<Vec<_>>()).flatten().boxed()
    }
}

/// Returns whether `write` requires the bucket to be bound to a source. Shard repairs do not, so that a restore can
/// repair unbound buckets.
fn needs_binding(write: &Write) -> bool {
    !matches!(write, Write::Repair(..))
}

/// Encodes each [`BLOCK_SIZE`] bytes of `chunks` as a message.
fn in_blocks(chunks: Bytestream) -> Bytestream {
    let next = |(mut chunks, mut buffer): (Fuse<Bytestream>, BytesMut)| async move {
        while buffer.len() < BLOCK_SIZE
            && let Some(chunk) = chunks.try_next().await?
        {
            buffer.extend_from_slice(&chunk);
        }
        let block = buffer.split_to(buffer.len().min(BLOCK_SIZE)).freeze();
        Ok((!block.is_empty()).then(|| (message::encode_with(&(), &[block]).into(), (chunks, buffer))))
    };
    stream::try_unfold((chunks.fuse(), BytesMut::new()), next).boxed()
}

/// Copies the chunks into one buffer. This releases any share of the store's memory budget that they hold.
async fn gather(mut chunks: Bytestream) -> Result<Bytes> {
    let mut bytes = Vec::new();
    while let Some(chunk) = chunks.try_next().await? {
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes.into())
}
