//! [`Splitter`]: splits one body into the consecutive bodies of several parts.

use std::sync::Arc;
use std::task::{Poll, ready};

use bytes::Bytes;
use futures_util::stream;
use parking_lot::Mutex;

use crate::read::get::ObjectBody;

/// A body that is being split into parts, and the unconsumed rest of the chunk that was read last.
pub(super) struct Splitter(Arc<Mutex<(ObjectBody, Bytes)>>);

impl Splitter {
    pub(super) fn new(body: ObjectBody) -> Self {
        Self(Arc::new(Mutex::new((body, Bytes::new()))))
    }

    /// Returns the next `size` bytes, or fewer if the body ends. The previous part must have been read to its end.
    pub(super) fn next_part(&self, mut size: u64) -> ObjectBody {
        let shared = self.0.clone();
        Box::pin(stream::poll_fn(move |context| {
            let (body, rest) = &mut *shared.lock();
            if size == 0 {
                return Poll::Ready(None);
            }
            while rest.is_empty() {
                match ready!(body.as_mut().poll_next(context)) {
                    Some(Ok(piece)) => *rest = piece,
                    end => return Poll::Ready(end),
                }
            }
            let piece = rest.split_to(usize::try_from(size).unwrap_or(usize::MAX).min(rest.len()));
            size -= piece.len() as u64;
            Poll::Ready(Some(Ok(piece)))
        }))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::TryStreamExt;

    use super::*;
    use crate::error::Error;

    #[tokio::test]
    async fn parts_end_anywhere_in_a_piece_and_pass_an_error_on() {
        let pieces = ["123", "", "4", "56789"].map(|piece| Ok(Bytes::from(piece)));
        let splitter = Splitter::new(Box::pin(stream::iter(pieces.into_iter().chain([Err(Error::SlowDown)]))));
        for part in ["12", "345", "6", "78"] {
            let read: Vec<Bytes> = splitter.next_part(part.len() as u64).try_collect().await.unwrap();
            assert_eq!(read.concat(), part.as_bytes());
        }
        assert!(matches!(splitter.next_part(2).try_collect::<Vec<_>>().await, Err(Error::SlowDown)));
    }
}
