//! Limits the input of the multipart parser, which would otherwise buffer all available data at once.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::Stream;
use store::BodyError;

/// The maximum number of bytes passed to the parser at once.
const PIECE_SIZE_MAX: usize = 64 * 1024;

/// The maximum number of bytes of a form before the uploaded file, including multipart framing.
pub(super) const HEAD_SIZE_MAX: usize = 2 * PIECE_SIZE_MAX;

/// The error for a form with too many bytes before the uploaded file.
pub(super) const TOO_MUCH: BodyError = BodyError::Malformed("the form data before the file is too large");

/// A flag by which the form reader signals to its [`LimitedBody`] that the file has started, which lifts the size
/// limit.
#[derive(Clone, Default)]
pub(super) struct FileStarted(Arc<AtomicBool>);

impl FileStarted {
    /// Signals that the form's file has started, which lifts the size limit on the data before it.
    pub(super) fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// A stream that yields one piece of `body` each time the parser is polled, and limits the number of bytes before the
/// file.
pub(super) struct LimitedBody<S> {
    body: S,
    file_started: FileStarted,
    /// Received bytes that have not been passed to the multipart parser yet.
    waiting: Bytes,
    /// The number of bytes that the form may still have before the uploaded file.
    remaining_size: usize,
    /// Whether a piece of the body was just returned. The multipart parser polls again immediately, and then gets
    /// `Pending` once.
    has_piece: bool,
}

impl<S: Stream<Item = Result<Bytes, BodyError>> + Unpin> LimitedBody<S> {
    /// Wraps the `body` of a form. The size limit applies until `file_started` is set.
    pub(super) fn new(body: S, file_started: FileStarted) -> Self {
        Self { body, file_started, waiting: Bytes::new(), remaining_size: HEAD_SIZE_MAX, has_piece: false }
    }

    fn take_piece(&mut self) -> Result<Bytes, BodyError> {
        let size = self.waiting.len().min(PIECE_SIZE_MAX);
        if !self.file_started.is_set() {
            self.remaining_size = self.remaining_size.checked_sub(size).ok_or(TOO_MUCH)?;
        }
        self.has_piece = true;
        Ok(self.waiting.split_to(size))
    }
}

impl<S: Stream<Item = Result<Bytes, BodyError>> + Unpin> Stream for LimitedBody<S> {
    type Item = Result<Bytes, BodyError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = &mut *self;
        if std::mem::take(&mut this.has_piece) {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        while this.waiting.is_empty() {
            match Pin::new(&mut this.body).poll_next(context) {
                Poll::Ready(Some(Ok(bytes))) => this.waiting = bytes,
                other => return other,
            }
        }
        Poll::Ready(Some(this.take_piece()))
    }
}
