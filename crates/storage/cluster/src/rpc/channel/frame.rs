//! The frames of a channel, and the encoding of their headers.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use http::StatusCode;
use meta::level::FeatureLevel;

use crate::rpc::call::Method;

/// The size of a frame's header, in bytes.
pub(super) const HEADER_SIZE: usize = 28;

/// Maximum size of a frame's head and body together, in bytes.
pub(super) const MESSAGE_SIZE_MAX: usize = 8 << 20;

/// Maximum size of a frame's head, in bytes.
const HEAD_SIZE_MAX: usize = 16 << 10;

/// The methods that channels carry. A method's position is its code.
const METHODS: [Method; 3] = [Method::ShardAppend, Method::ShardAppendXxh3, Method::ShardReadXxh3];

/// The number of a call. The calls of one channel have increasing numbers.
pub(super) type CallId = u64;

/// The purpose of a frame. `level` and `highest` are the sender's current and highest feature level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Request {
        method: Method,
        level: FeatureLevel,
        highest: FeatureLevel,
        deadline: Duration,
    },
    Response {
        status: StatusCode,
        highest: FeatureLevel,
    },
    /// The caller no longer waits for the response.
    Cancel,
}

/// The start of a frame. The message's head and body follow it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) id: CallId,
    pub(super) kind: Kind,
    pub(super) head_size: usize,
    pub(super) body_size: usize,
}

/// Returns the consecutive pieces of a frame.
///
/// # Panics
///
/// Panics if channels do not carry the method of a request.
pub(super) fn pieces(id: CallId, kind: Kind, head: &[u8], mut body: Vec<Bytes>) -> Vec<Bytes> {
    let header = Header { id, kind, head_size: head.len(), body_size: body.iter().map(Bytes::len).sum() };
    body.insert(0, [&header.encode(), head].concat().into());
    body
}

impl Header {
    pub(super) fn encode(&self) -> [u8; HEADER_SIZE] {
        let (kind, code, level, highest, deadline) = match self.kind {
            Kind::Request { method, level, highest, deadline } => {
                let (code, _) = (0..).zip(METHODS).find(|(_, it)| *it == method).expect("channels carry the method");
                (1, code, level, highest, deadline)
            }
            Kind::Response { status, highest } => (2, status.as_u16(), 0, highest, Duration::ZERO),
            Kind::Cancel => (3, 0, 0, 0, Duration::ZERO),
        };
        let mut bytes = [0; HEADER_SIZE];
        let mut rest = &mut bytes[..];
        rest.put_u64_le(self.id);
        for field in [kind, code, level, highest] {
            rest.put_u16_le(field);
        }
        for field in [deadline.as_millis(), self.head_size as u128, self.body_size as u128] {
            rest.put_u32_le(u32::try_from(field).unwrap_or(u32::MAX));
        }
        bytes
    }

    /// Decodes a header. Returns `None` if it is invalid.
    pub(super) fn decode(bytes: &[u8; HEADER_SIZE]) -> Option<Self> {
        let mut rest = &bytes[..];
        let id = rest.get_u64_le();
        let [kind, code, level, highest] = [(); 4].map(|()| rest.get_u16_le());
        let deadline = Duration::from_millis(rest.get_u32_le().into());
        let [head_size, body_size] = [(); 2].map(|()| rest.get_u32_le() as usize);
        let size =
            head_size.checked_add(body_size).filter(|size| head_size <= HEAD_SIZE_MAX && *size <= MESSAGE_SIZE_MAX)?;
        let kind = match kind {
            1 => Kind::Request { method: *METHODS.get(usize::from(code))?, level, highest, deadline },
            2 => Kind::Response { status: StatusCode::from_u16(code).ok()?, highest },
            3 if size == 0 => Kind::Cancel,
            _ => return None,
        };
        Some(Self { id, kind, head_size, body_size })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn examples() -> [(&'static str, Header); 5] {
        let header = |kind| Header { id: 300, kind, head_size: 40, body_size: 70_000 };
        let request = |method| header(Kind::Request { method, level: 6, highest: 7, deadline: Duration::from_secs(9) });
        [
            ("append", request(Method::ShardAppend)),
            ("append-xxh3", request(Method::ShardAppendXxh3)),
            ("read-xxh3", request(Method::ShardReadXxh3)),
            ("response", header(Kind::Response { status: StatusCode::OK, highest: 7 })),
            ("cancel", Header { head_size: 0, body_size: 0, ..header(Kind::Cancel) }),
        ]
    }

    #[test]
    fn golden_channel_frames() {
        let mut samples = golden::Samples::new("calls-channel");
        for (name, header) in examples() {
            assert_eq!(Header::decode(&header.encode()), Some(header));
            samples.add(7, name, header.encode());
        }
        samples.check();
    }

    proptest! {
        #[test]
        fn a_mutated_header_is_refused_or_within_the_limit(
            example in 0..5_usize,
            changes in prop::collection::vec((0..HEADER_SIZE, any::<u8>()), 1..6),
        ) {
            let mut bytes = examples()[example].1.encode();
            changes.into_iter().for_each(|(offset, byte)| bytes[offset] = byte);
            if let Some(header) = Header::decode(&bytes) {
                prop_assert!(header.head_size + header.body_size <= MESSAGE_SIZE_MAX);
                prop_assert_eq!(Header::decode(&header.encode()), Some(header));
            }
        }
    }
}
