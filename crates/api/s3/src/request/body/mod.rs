//! The body of a request: decoded, measured and verified while it streams.

mod buffered;
mod chunk_decoder;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzzing;
mod progress;
mod replay;

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use admission::{Pacer, Ticket};
use bytes::Bytes;
use env::Clock;
use futures_util::stream::{self, Stream};
use iam::Principal;
use ring::digest::{Context as Digest, SHA256};
use store::{Body, BodyError, Checksum, ChecksumAlgorithm};
use subtle::ConstantTimeEq;

use crate::authenticate::Payload;
use crate::error::{Error, ErrorCode, Result};
use crate::protocol::header::checksum;
pub(crate) use buffered::{BufferedBodies, BufferedBody};
use chunk_decoder::{ChunkDecoder, Trailers};
use progress::ProgressBody;
pub(crate) use replay::{REPLAY_SIZE_MAX, ReplayableBody};

/// The SHA-256 of a signed body up to this size, in bytes, is always checked on the reactor. That is no slower than a
/// round trip to the store's hash workers.
const INLINE_SHA256_SIZE_MAX: u64 = 32 * 1024;

/// The decoded body of a request. The stream ends with an error unless all checks of its [`Payload`] pass. After an
/// error, nothing may be stored.
pub(crate) struct RequestBody {
    source: ProgressBody,
    /// Present once a write has been admitted.
    pacer: Option<Pacer>,
    /// The account that is charged for buffering the body. It is empty for anonymous and unverified requests.
    account: String,
    decoding: Decoding,
    /// Received bytes that are not yet decoded.
    pending: Bytes,
    /// Decoded bytes that [`RequestBody::peek`] has read ahead.
    peeked: Bytes,
    /// The number of decoded bytes still expected, if the client declared a size.
    remaining_size: Option<u64>,
    /// The trailer that carries the checksum, as `x-amz-trailer` announced it.
    checksum_trailer: Option<ChecksumAlgorithm>,
    trailers: Trailers,
    clock: Arc<dyn Clock>,
    received: Arc<Received>,
    ended: bool,
}

enum Decoding {
    Plain,
    /// The body is checked against its signed SHA-256. The hasher is from `ring`, which unlike `sha2` has SIMD code for
    /// processors without the SHA extension.
    Sha256 {
        hasher: Digest,
        expected: [u8; 32],
    },
    Chunked(ChunkDecoder),
}

/// The framing and protection of a request body.
pub(crate) struct BodyFraming {
    /// The protection of the body that the request's signature declares.
    pub(crate) payload: Payload,
    /// `Content-Length`.
    pub(crate) content_length: Option<u64>,
    /// The checksum algorithm that `x-amz-trailer` announces.
    pub(crate) checksum_trailer: Option<ChecksumAlgorithm>,
    /// The timeout for receiving the next few kilobytes of the request body.
    pub(crate) timeout: Duration,
}

/// The number of received body bytes, and the arrival time of the last one.
#[derive(Debug, Default)]
pub(crate) struct Received {
    bytes: AtomicU64,
    last_at_micros: AtomicU64,
}

impl Received {
    fn add(&self, count: usize, now: Duration) {
        self.bytes.fetch_add(count as u64, Ordering::Relaxed);
        self.last_at_micros.store(u64::try_from(now.as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Returns the number of received bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Returns the monotonic time at which the last byte arrived, or zero if none has.
    pub(crate) fn last_at(&self) -> Duration {
        Duration::from_micros(self.last_at_micros.load(Ordering::Relaxed))
    }
}

impl RequestBody {
    /// Wraps the raw HTTP body. Its bytes are counted in `received` before decoding.
    pub(crate) fn new(
        body: axum::body::Body,
        framing: BodyFraming,
        clock: Arc<dyn Clock>,
        received: Arc<Received>,
    ) -> Self {
        let BodyFraming { payload, content_length, checksum_trailer, timeout } = framing;
        let (decoding, remaining_size) = match payload {
            Payload::Unsigned => (Decoding::Plain, content_length),
            Payload::Sha256(expected) => (Decoding::Sha256 { hasher: Digest::new(&SHA256), expected }, content_length),
            Payload::Chunked { signer, trailers, decoded_size } => {
                (Decoding::Chunked(ChunkDecoder::new(signer, trailers, decoded_size)), Some(decoded_size))
            }
        };
        let source = ProgressBody::new(body, clock.clone(), timeout);
        let (pending, trailers) = (Bytes::new(), Vec::new());
        Self {
            source,
            pacer: None,
            account: String::new(),
            decoding,
            pending,
            peeked: Bytes::new(),
            remaining_size,
            checksum_trailer,
            trailers,
            clock,
            received,
            ended: false,
        }
    }

    /// Applies the bandwidth limits of `ticket` to the rest of the body.
    pub(crate) fn pace(&mut self, ticket: Arc<Ticket>) {
        self.pacer = Some(Pacer::new(ticket));
    }

    /// Charges the account of `sender` if the body is buffered.
    pub(crate) fn charge_to(&mut self, sender: &Principal) {
        // Most bodies are free, and need no copy of the name.
        if self.remaining_size.is_none_or(|size| (buffered::FREE_SIZE as u64) < size) {
            sender.canonical_id().unwrap_or_default().clone_into(&mut self.account);
        }
    }

    /// Converts the body into a stream of decoded bytes.
    pub(crate) fn into_stream(mut self) -> impl Stream<Item = Result<Bytes, BodyError>> + Send + 'static {
        stream::poll_fn(move |context| Pin::new(&mut self).poll_chunk(context))
    }

    /// Returns the declared size of the decoded body, less the bytes that were already read.
    pub(crate) fn declared_size(&self) -> Option<u64> {
        self.remaining_size
    }

    /// Returns at least the first `size` bytes, or all of a shorter body. The stream still starts with them.
    ///
    /// # Errors
    ///
    /// An error for an invalid body.
    pub(crate) async fn peek(&mut self, size: usize) -> Result<&[u8]> {
        let mut start = Vec::new();
        while start.len() < size {
            let chunk = std::future::poll_fn(|context| Pin::new(&mut *self).poll_chunk(context)).await;
            let Some(chunk) = chunk else { break };
            start.extend_from_slice(&chunk?);
        }
        self.peeked = start.into();
        Ok(&self.peeked)
    }

    /// Reads the whole body into memory.
    ///
    /// # Errors
    ///
    /// `MaxMessageLengthExceeded` beyond `size_max`, `SlowDown` if no memory is available or a rate limit is reached,
    /// or an error for an invalid body.
    pub(crate) async fn read_whole<'a>(
        &mut self,
        memory: &'a BufferedBodies,
        size_max: usize,
    ) -> Result<BufferedBody<'a>> {
        let too_large = || Error::new(ErrorCode::MaxMessageLengthExceeded);
        if self.remaining_size.is_some_and(|size| (size_max as u64) < size) {
            return Err(too_large());
        }
        let declared = self.remaining_size.and_then(|size| usize::try_from(size).ok());
        let mut whole = memory.begin(&self.account, declared.unwrap_or(size_max));
        while let Some(chunk) = std::future::poll_fn(|context| Pin::new(&mut *self).poll_chunk(context)).await {
            let chunk = chunk?;
            if size_max < whole.len() + chunk.len() {
                return Err(too_large());
            }
            whole.is_paced = self.pacer.as_ref().is_some_and(Pacer::has_paced);
            whole.push(&chunk).await?;
        }
        let Some(ticket) = self.pacer.as_ref().map(Pacer::ticket) else { return Ok(whole) };
        ticket.check_uncharged().await?;
        Ok(whole)
    }

    /// Decodes the body bytes that were received but not yet decoded. Returns `None` if more input is needed.
    fn decode_pending(&mut self) -> Result<Option<Bytes>, BodyError> {
        let data = match &mut self.decoding {
            Decoding::Plain => Some(std::mem::take(&mut self.pending)),
            Decoding::Sha256 { hasher, .. } => {
                hasher.update(&self.pending);
                Some(std::mem::take(&mut self.pending))
            }
            Decoding::Chunked(decoder) => decoder.decode(&mut self.pending)?,
        };
        let Some(data) = data.filter(|data| !data.is_empty()) else { return Ok(None) };
        if let Some(remaining) = &mut self.remaining_size {
            let longer = BodyError::Malformed("the body is longer than declared");
            *remaining = remaining.checked_sub(data.len() as u64).ok_or(longer)?;
        }
        Ok(Some(data))
    }

    /// Performs the checks that need the complete body.
    fn finish(&mut self) -> Result<(), BodyError> {
        if self.remaining_size.is_some_and(|remaining| remaining > 0) {
            return Err(BodyError::Incomplete);
        }
        match &mut self.decoding {
            Decoding::Plain => {}
            Decoding::Sha256 { hasher, expected } => {
                let computed = hasher.clone().finish();
                if !bool::from(computed.as_ref().ct_eq(expected)) {
                    return Err(BodyError::ContentSha256Mismatch);
                }
            }
            Decoding::Chunked(decoder) => self.trailers = decoder.finish()?,
        }
        // Reject a trailer that `x-amz-trailer` did not announce, because it would never be verified.
        let announced = self.checksum_trailer.map(checksum::header_name);
        if self.trailers.iter().any(|(name, _)| Some(name.as_str()) != announced) {
            return Err(BodyError::Malformed("a trailer does not match the x-amz-trailer header"));
        }
        Ok(())
    }
}

impl Body for RequestBody {
    fn poll_chunk(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>> {
        let this = &mut *self;
        if !this.peeked.is_empty() {
            return Poll::Ready(Some(Ok(std::mem::take(&mut this.peeked))));
        }
        if this.ended {
            return Poll::Ready(None);
        }
        loop {
            match this.decode_pending() {
                Ok(Some(data)) => return Poll::Ready(Some(Ok(data))),
                Ok(None) => {}
                Err(error) => {
                    this.ended = true;
                    return Poll::Ready(Some(Err(error)));
                }
            }
            let polled = match &mut this.pacer {
                Some(pacer) => pacer.poll_next(context, |context| this.source.poll_bytes(context)),
                None => this.source.poll_bytes(context),
            };
            match polled {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(Some(Ok(bytes))) => {
                    this.received.add(bytes.len(), this.clock.monotonic());
                    this.pending = bytes;
                }
                Poll::Ready(Some(Err(error))) => {
                    this.ended = true;
                    return Poll::Ready(Some(Err(error)));
                }
                Poll::Ready(None) => {
                    this.ended = true;
                    return Poll::Ready(this.finish().err().map(Err));
                }
            }
        }
    }

    fn trailer(&mut self) -> Option<Checksum> {
        let algorithm = self.checksum_trailer?;
        let header = checksum::header_name(algorithm);
        let (_, value) = self.trailers.iter().find(|(name, _)| name == header)?;
        checksum::parse_value(algorithm, value)
    }

    fn delegate_sha256(&mut self) -> Option<[u8; 32]> {
        let Decoding::Sha256 { expected, .. } = self.decoding else { return None };
        let is_small = self.remaining_size.is_some_and(|size| size <= INLINE_SHA256_SIZE_MAX);
        if is_small || 0 < self.received.bytes() {
            return None;
        }
        self.decoding = Decoding::Plain;
        Some(expected)
    }
}

#[cfg(test)]
mod tests;
