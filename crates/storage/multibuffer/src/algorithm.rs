//! The hash functions, with their initial states and byte orders.

/// The size of a message block of both functions, in bytes.
pub const BLOCK_SIZE: usize = 64;

/// One block of a message.
pub(crate) type Block = [u8; BLOCK_SIZE];

/// The chaining value of one message. MD5 uses only the first four words.
pub(crate) type State = [u32; 8];

/// A hash function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Algorithm {
    /// MD5 (RFC 1321).
    Md5,
    /// SHA-256 (FIPS 180-4).
    Sha256,
}

impl Algorithm {
    /// Returns the chaining value before the first block.
    pub(crate) fn initial_state(self) -> State {
        match self {
            Self::Md5 => [0x6745_2301, 0xefcd_ab89, 0x98ba_dcfe, 0x1032_5476, 0, 0, 0, 0],
            Self::Sha256 => {
                [0x6a09_e667, 0xbb67_ae85, 0x3c6e_f372, 0xa54f_f53a, 0x510e_527f, 0x9b05_688c, 0x1f83_d9ab, 0x5be0_cd19]
            }
        }
    }

    /// Encodes the length of a message of `size` bytes, which ends the padding.
    pub(crate) fn encode_length(self, size: u64) -> [u8; 8] {
        let bit_count = size.wrapping_mul(8);
        match self {
            Self::Md5 => bit_count.to_le_bytes(),
            Self::Sha256 => bit_count.to_be_bytes(),
        }
    }

    /// Encodes the final chaining value as the digest.
    pub(crate) fn encode_digest(self, state: &State) -> Vec<u8> {
        match self {
            Self::Md5 => state[..4].iter().flat_map(|word| word.to_le_bytes()).collect(),
            Self::Sha256 => state.iter().flat_map(|word| word.to_be_bytes()).collect(),
        }
    }
}
