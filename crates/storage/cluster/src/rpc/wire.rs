//! The HTTP/1.1 encoding of calls and responses (`docs/formats/node-calls.md`).
//!
//! A call is a `POST` to the method's path. `x-head` is the length of the head, which starts the HTTP body.
//! `x-deadline` is the caller's timeout in milliseconds. The response is 200 with `x-head`, 400 for a malformed call,
//! 403 for an unauthorized caller, or 503 for overload. In both directions, `x-highest-level` is the highest feature
//! level that the sender supports.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use env::{Buffers, Clock, DIRECT_ALIGNMENT, Env};
use http::{HeaderMap, HeaderName, Request, StatusCode};
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use meta::level::FeatureLevel;
use placement::NodeId;

use super::assembly::Assembly;
use super::call::{Call, CallError, Method, Response};
use super::levels::{self, FeatureLevels};

const HEAD: HeaderName = HeaderName::from_static("x-head");
const DEADLINE: HeaderName = HeaderName::from_static("x-deadline");

/// The response header with which a node offers channels.
pub(super) const CHANNEL: HeaderName = HeaderName::from_static("x-channel");

/// Maximum size of an RPC request or response, including its encoded arguments or result. A batch of log entries takes
/// at most half of it.
const SIZE_MAX: usize = 72 << 20;

/// Maximum time that the server works on one call.
pub(crate) const DEADLINE_MAX: Duration = Duration::from_secs(120);

/// A transfer without progress for this long has stalled. The stall is detected within twice this time. The value
/// exceeds the time that the server may queue a call before reading its body.
pub(crate) const PROGRESS_DEADLINE: Duration = Duration::from_secs(3);

/// Maximum size of a body frame, which is the granularity of progress tracking.
const FRAME_SIZE: usize = 256 << 10;

/// An HTTP body of known length that sends the pieces of an RPC message without copying them.
pub(crate) struct Pieces {
    pieces: VecDeque<Bytes>,
    size: u64,
    left: Arc<AtomicU64>,
}

impl Pieces {
    fn new(head: Bytes, body: Vec<Bytes>) -> Self {
        let pieces: VecDeque<Bytes> = std::iter::once(head).chain(body).filter(|piece| !piece.is_empty()).collect();
        let size = pieces.iter().map(|piece| piece.len() as u64).sum();
        Self { pieces, size, left: Arc::new(AtomicU64::new(size)) }
    }

    /// Returns a handle for observing the progress of the transfer.
    fn sending(&self) -> Sending {
        Sending(self.left.clone())
    }
}

/// The number of bytes of a message that the connection has not yet taken.
pub(crate) struct Sending(Arc<AtomicU64>);

impl Sending {
    /// Resolves when the transfer stalls. Never resolves once the connection has taken the whole message.
    pub(crate) async fn stalled(self, clock: &dyn Clock) {
        let mut before = self.0.load(Ordering::Relaxed);
        while 0 < before {
            clock.sleep(PROGRESS_DEADLINE).await;
            let left = self.0.load(Ordering::Relaxed);
            if left == before && 0 < left {
                return;
            }
            before = left;
        }
        std::future::pending().await
    }
}

impl Body for Pieces {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let Some(mut piece) = self.pieces.pop_front() else { return Poll::Ready(None) };
        if FRAME_SIZE < piece.len() {
            let rest = piece.split_off(FRAME_SIZE);
            self.pieces.push_front(rest);
        }
        self.size -= piece.len() as u64;
        self.left.store(self.size, Ordering::Relaxed);
        metrics::counter!("stonecrop_node_sent_bytes_total").increment(piece.len() as u64);
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.pieces.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.size)
    }
}

/// Builds the HTTP request for `call` to `host`. Also returns a handle for its progress.
pub(crate) fn request(host: &str, levels: &FeatureLevels, call: Call) -> (Request<Pieces>, Sending) {
    let deadline = u64::try_from(call.deadline.as_millis()).unwrap_or(u64::MAX);
    let head_size = call.head.len();
    let pieces = Pieces::new(call.head, call.body);
    let sending = pieces.sending();
    let request = Request::post(call.method.path(levels.own()))
        .header(http::header::HOST, host)
        .header(HEAD, head_size)
        .header(DEADLINE, deadline)
        .header(levels::HIGHEST, levels.highest())
        .body(pieces)
        .expect("the path and numeric headers are valid");
    (request, sending)
}

/// Reads a call of `method` from `request`. The error is the status to respond with.
pub(crate) async fn read_call(env: &Env, method: Method, request: Request<Incoming>) -> Result<Call, StatusCode> {
    let reaches = levels::highest_of(request.headers());
    let deadline = number(request.headers(), &DEADLINE).ok_or(StatusCode::BAD_REQUEST)?;
    let deadline = Duration::from_millis(deadline).min(DEADLINE_MAX);
    let head_size = number(request.headers(), &HEAD).ok_or(StatusCode::BAD_REQUEST)?;
    let pieces = read_pieces(env.clock.as_ref(), &env.buffers, head_size, request.into_body()).await;
    let (head, body) = pieces.map_err(|_| StatusCode::BAD_REQUEST)?;
    Ok(Call { method, head, body, deadline, reaches, transfer: None })
}

/// Builds the HTTP response for `reply`.
pub(crate) fn response(reply: Response) -> http::Response<Pieces> {
    let head_size = reply.head.len();
    let mut response = http::Response::new(Pieces::new(reply.head, reply.body));
    response.headers_mut().insert(HEAD, head_size.into());
    response
}

/// Builds an empty response with `status`.
pub(crate) fn refusal(status: StatusCode) -> http::Response<Pieces> {
    let mut response = http::Response::new(Pieces::new(Bytes::new(), Vec::new()));
    *response.status_mut() = status;
    response
}

/// Converts the status of a response to an error. `highest` is the highest feature level that `node` supports.
pub(super) fn check_status(
    levels: &FeatureLevels,
    node: NodeId,
    status: StatusCode,
    highest: FeatureLevel,
) -> Result<(), CallError> {
    let broken = |advice| CallError::Broken { node, reason: format!("the node responded with {status}{advice}") };
    match status {
        StatusCode::OK => Ok(()),
        StatusCode::BAD_REQUEST if highest < levels.highest() => Err(CallError::Behind { node, highest }),
        StatusCode::BAD_REQUEST => Err(broken("; if it runs an older release, upgrade it")),
        StatusCode::SERVICE_UNAVAILABLE => Err(CallError::Overloaded { node }),
        StatusCode::FORBIDDEN => Err(CallError::Forbidden { node }),
        _ => Err(broken("")),
    }
}

/// Reads the encoded result and the bulk data of an RPC from an HTTP response.
pub(crate) async fn read_response(env: &Env, response: http::Response<Incoming>) -> Result<Response, String> {
    let head_size = number(response.headers(), &HEAD).ok_or("the response has no message head")?;
    let (head, body) = read_pieces(env.clock.as_ref(), &env.buffers, head_size, response.into_body()).await?;
    Ok(Response { head, body, ..Response::default() })
}

fn number(headers: &HeaderMap, name: &HeaderName) -> Option<u64> {
    headers.get(name)?.to_str().ok()?.parse().ok()
}

/// Reads an RPC message and splits it into its head (the arguments or result) and its bulk data. Fails if the transfer
/// stalls.
async fn read_pieces<B>(
    clock: &dyn Clock,
    buffers: &Buffers,
    head_size: u64,
    body: B,
) -> Result<(Bytes, Vec<Bytes>), String>
where
    B: Body<Data = Bytes>,
    B::Error: std::fmt::Display,
{
    let mut body = pin!(body);
    let head_size = usize::try_from(head_size).unwrap_or(usize::MAX);
    // The bulk data of a shard is its checksums and payload, as in a record. At this offset, the disk needs no copy.
    let offset = disk::CHECKSUM_TABLE_OFFSET + DIRECT_ALIGNMENT - head_size % DIRECT_ALIGNMENT;
    let mut message = Assembly::new(buffers, offset, body.size_hint().exact());
    let (mut size, mut size_before) = (0, 0);
    let mut expired = clock.sleep(PROGRESS_DEADLINE);
    loop {
        let frame = tokio::select! {
            biased;
            frame = body.frame() => frame,
            () = &mut expired => {
                if size == size_before {
                    return Err(format!("no data received for {PROGRESS_DEADLINE:?}"));
                }
                size_before = size;
                expired = clock.sleep(PROGRESS_DEADLINE);
                continue;
            }
        };
        let Some(frame) = frame else { break };
        let Ok(data) = frame.map_err(|error| error.to_string())?.into_data() else { continue };
        size += data.len();
        metrics::counter!("stonecrop_node_received_bytes_total").increment(data.len() as u64);
        if SIZE_MAX < size || message.push(&data).is_none() {
            return Err("the message is too long".to_owned());
        }
    }
    if size < head_size {
        return Err("the message head is longer than the message".to_owned());
    }
    let mut head = message.finish();
    let rest = head.split_off(head_size);
    Ok((head, if rest.is_empty() { Vec::new() } else { vec![rest] }))
}

#[cfg(test)]
mod tests {
    use env::{ManualClock, UnixMillis};
    use futures_util::{StreamExt, stream};
    use http_body_util::StreamBody;

    use super::*;

    fn clock() -> ManualClock {
        ManualClock::new(UnixMillis(0))
    }

    fn frames(sizes: &[usize]) -> impl Iterator<Item = Result<Frame<Bytes>, Infallible>> {
        let frame = |(size, value): (usize, u8)| Ok(Frame::data(Bytes::from(vec![value; size])));
        sizes.iter().copied().zip(1..).map(frame)
    }

    #[tokio::test]
    async fn head_and_body_are_cut_wherever_frames_end() {
        for sizes in [&[9][..], &[4, 5], &[1, 1, 1, 1, 1, 1, 3], &[8, 1], &[3, 6]] {
            let whole: Vec<u8> = frames(sizes).flat_map(|frame| frame.unwrap().into_data().unwrap()).collect();
            for head_size in 0..=9 {
                let body = StreamBody::new(stream::iter(frames(sizes)));
                let (head, rest) = read_pieces(&clock(), &Buffers::default(), head_size as u64, body).await.unwrap();
                assert_eq!([head, rest.concat().into()].concat(), whole, "{sizes:?}, a head of {head_size}");
                assert_eq!(rest.len(), usize::from(head_size < 9));
            }
            let body = StreamBody::new(stream::iter(frames(sizes)));
            assert!(read_pieces(&clock(), &Buffers::default(), 10, body).await.is_err());
        }
    }

    #[tokio::test]
    async fn a_received_shard_lies_where_its_disk_needs_no_copy() {
        let (checksums_size, payload_size) = (8 * 16, 512 << 10);
        for head_size in [0, 31, 80, 5000] {
            let body = Pieces::new(vec![1; head_size].into(), vec![vec![2; checksums_size + payload_size].into()]);
            let (_, rest) = read_pieces(&clock(), &Buffers::default(), head_size as u64, body).await.unwrap();
            let address = rest[0][checksums_size..].as_ptr().addr();
            assert_eq!(address % DIRECT_ALIGNMENT, disk::payload_offset(payload_size));
        }
    }

    #[tokio::test]
    async fn a_message_that_stops_coming_is_given_up() {
        let clock = clock();
        let stalls = StreamBody::new(stream::iter(frames(&[5, 5])).chain(stream::pending()));
        let given_up = read_pieces(&clock, &Buffers::default(), 3, stalls).await;
        assert!(given_up.is_err_and(|reason| reason.contains("no data received")));
        assert!(clock.monotonic() <= 3 * PROGRESS_DEADLINE, "{:?}", clock.monotonic());
    }

    #[tokio::test]
    async fn a_message_that_is_not_taken_is_given_up_and_one_that_was_taken_is_not() {
        let mut pieces = Pieces::new(Bytes::from_static(b"head"), vec![vec![7; FRAME_SIZE + 1].into()]);
        let sizes = |pieces: &Pieces| pieces.size_hint().exact();
        assert_eq!(sizes(&pieces), Some(FRAME_SIZE as u64 + 5));
        pieces.frame().await;
        let clock = clock();
        pieces.sending().stalled(&clock).await;
        for size in [FRAME_SIZE, 1] {
            assert_eq!(pieces.frame().await.unwrap().unwrap().into_data().unwrap().len(), size);
        }
        let stalled = tokio::time::timeout(Duration::from_millis(50), pieces.sending().stalled(&clock));
        assert!(stalled.await.is_err(), "it waits for the answer only");
    }
}
