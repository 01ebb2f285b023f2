//! The encoding of replication messages: a version byte, a postcard-encoded value, an optional payload, and a BLAKE3
//! checksum.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

const VERSION: u8 = 1;
const CHECKSUM_SIZE: usize = 16;
/// The number of bytes that a message has besides its value and its payload.
pub const OVERHEAD: u64 = 1 + CHECKSUM_SIZE as u64;

/// The error for bytes that are not a valid replication message of the expected type.
///
/// The text is part of the protocol and must not change. A client compares it with the error message of a peer to
/// detect that the peer runs an older release, which does not support the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a message is damaged, or of a newer release")]
pub struct Malformed;

/// Encodes a replication message without a payload.
pub fn encode(value: &impl Serialize) -> Vec<u8> {
    encode_with(value, &[])
}

/// Encodes a replication message whose payload is the concatenation of `payload`.
pub fn encode_with(value: &impl Serialize, payload: &[Bytes]) -> Vec<u8> {
    let mut message = postcard::to_vec(&(VERSION, value)).expect("messages are plain values");
    payload.iter().for_each(|piece| message.extend_from_slice(piece));
    let checksum = blake3::hash(&message);
    message.extend_from_slice(&checksum.as_bytes()[..CHECKSUM_SIZE]);
    message
}

/// Decodes the value of a replication message, ignoring any payload.
///
/// # Errors
///
/// [`Malformed`].
pub fn decode<T: DeserializeOwned>(message: &[u8]) -> Result<T, Malformed> {
    Ok(decode_with(message)?.0)
}

/// Decodes the value and the payload of a replication message.
///
/// # Errors
///
/// [`Malformed`].
pub fn decode_with<T: DeserializeOwned>(message: &[u8]) -> Result<(T, &[u8]), Malformed> {
    match message.split_last_chunk::<CHECKSUM_SIZE>() {
        Some((covered @ [VERSION, rest @ ..], checksum)) if blake3::hash(covered).as_bytes().starts_with(checksum) => {
            postcard::take_from_bytes(rest).map_err(|_| Malformed)
        }
        _ => Err(Malformed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_malformed_is_the_one_that_released_clients_compare() {
        assert_eq!(Malformed.to_string(), "a message is damaged, or of a newer release");
    }
}
