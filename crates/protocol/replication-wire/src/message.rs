//! A value and a payload behind it, with a version and a checksum.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

const VERSION: u8 = 1;
const CHECKSUM_SIZE: usize = 16;

/// Bytes that are no message of the expected type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a message is damaged, or of a newer release")]
pub struct Malformed;

/// A message without a payload.
pub fn encode(value: &impl Serialize) -> Vec<u8> {
    encode_with(value, &[])
}

/// A message whose payload is these pieces, one after the other.
pub fn encode_with(value: &impl Serialize, payload: &[Bytes]) -> Vec<u8> {
    let mut message = postcard::to_stdvec(&(VERSION, value)).expect("messages are plain values");
    payload.iter().for_each(|piece| message.extend_from_slice(piece));
    let checksum = blake3::hash(&message);
    message.extend_from_slice(&checksum.as_bytes()[..CHECKSUM_SIZE]);
    message
}

/// The value of a message.
///
/// # Errors
///
/// [`Malformed`].
pub fn decode<T: DeserializeOwned>(message: &[u8]) -> Result<T, Malformed> {
    Ok(decode_with(message)?.0)
}

/// The value and the payload of a message.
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
