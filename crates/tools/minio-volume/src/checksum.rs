//! [`Checksum`]: the checksum that a client sent with an object.
//!
//! MinIO stores a varint of flags and the digest. For a multipart upload, the number of parts and their digests follow.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use crc_fast::CrcAlgorithm;
use ring::digest::{self, SHA1_FOR_LEGACY_USE_ONLY, SHA256};

const MULTIPART: u32 = 64;
const FULL_OBJECT: u32 = 512;

/// The flag, the header and the digest size of each algorithm.
const ALGORITHMS: [(u32, &str, usize, Algorithm); 5] = [
    (2, "x-amz-checksum-sha256", 32, Algorithm::Sha(&SHA256)),
    (4, "x-amz-checksum-sha1", 20, Algorithm::Sha(&SHA1_FOR_LEGACY_USE_ONLY)),
    (8, "x-amz-checksum-crc32", 4, Algorithm::Crc(CrcAlgorithm::Crc32IsoHdlc)),
    (16, "x-amz-checksum-crc32c", 4, Algorithm::Crc(CrcAlgorithm::Crc32Iscsi)),
    (256, "x-amz-checksum-crc64nvme", 8, Algorithm::Crc(CrcAlgorithm::Crc64Nvme)),
];

/// The checksum of a version.
#[derive(Clone, Debug)]
pub struct Checksum {
    header: &'static str,
    algorithm: Algorithm,
    digest: Vec<u8>,
    /// The number of parts, if the digest covers their checksums instead of the body.
    part_count: Option<u32>,
}

#[derive(Clone, Copy, Debug)]
enum Algorithm {
    Sha(&'static digest::Algorithm),
    Crc(CrcAlgorithm),
}

/// Compares a body with its checksum.
pub(crate) struct Verifier {
    expected: Vec<u8>,
    state: State,
}

enum State {
    Sha(digest::Context),
    Crc(crc_fast::Digest),
}

impl Checksum {
    pub(crate) fn decode(mut bytes: &[u8]) -> Option<Self> {
        let flags = varint(&mut bytes)?;
        let (_, header, size, algorithm) = ALGORITHMS.into_iter().find(|(flag, ..)| flags & flag != 0)?;
        let digest = bytes.split_off(..size)?.to_vec();
        // S3 has no composite form of CRC-64/NVME.
        let is_composite = flags & (MULTIPART | FULL_OBJECT) == MULTIPART
            && !matches!(algorithm, Algorithm::Crc(CrcAlgorithm::Crc64Nvme));
        let part_count = if is_composite { Some(varint(&mut bytes)?) } else { None };
        Some(Self { header, algorithm, digest, part_count })
    }

    /// Returns the name of its header, such as `x-amz-checksum-crc32`.
    pub fn header(&self) -> &'static str {
        self.header
    }

    /// Returns the value of its header.
    pub fn value(&self) -> String {
        STANDARD.encode(&self.digest) + &self.part_count.map(|count| format!("-{count}")).unwrap_or_default()
    }

    /// Returns whether it covers the checksums of parts instead of the body.
    pub fn is_composite(&self) -> bool {
        self.part_count.is_some()
    }

    /// Returns `None` for a composite checksum, because MinIO keeps it in a copy that has other parts.
    pub(crate) fn verifier(&self) -> Option<Verifier> {
        let state = match self.algorithm {
            Algorithm::Sha(algorithm) => State::Sha(digest::Context::new(algorithm)),
            Algorithm::Crc(algorithm) => State::Crc(crc_fast::Digest::new(algorithm)),
        };
        (!self.is_composite()).then(|| Verifier { expected: self.digest.clone(), state })
    }
}

impl Verifier {
    pub(crate) fn update(&mut self, bytes: &[u8]) {
        match &mut self.state {
            State::Sha(state) => state.update(bytes),
            State::Crc(state) => state.update(bytes),
        }
    }

    pub(crate) fn matches(self) -> bool {
        match self.state {
            State::Sha(state) => state.finish().as_ref() == self.expected,
            State::Crc(state) => state.finalize().to_be_bytes().ends_with(&self.expected),
        }
    }
}

/// Consumes a number of up to four groups of seven bits, the lowest group first.
fn varint(bytes: &mut &[u8]) -> Option<u32> {
    let last = bytes.iter().take(4).position(|byte| *byte < 0x80)?;
    Some(bytes.split_off(..=last)?.iter().rfold(0, |number, byte| number << 7 | u32::from(byte & 0x7f)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checksum_of_the_whole_body_matches_only_that_body() {
        for (stored, value) in [
            ("10e3069283", "4waSgw=="),
            ("8002ae8b14860a799888", "rosUhgp5mIg="),
            ("c805cbf4392601cbf43926", "y/Q5Jg=="),
            ("04f7c3bc1d808e04732adf679965ccc34ca7ae3441", "98O8HYCOBHMq32eZZczDTKeuNEE="),
        ] {
            let checksum = Checksum::decode(&hex::decode(stored).unwrap()).unwrap();
            let matches = |body: &[u8; 9]| {
                let mut verifier = checksum.verifier().unwrap();
                verifier.update(body);
                verifier.matches()
            };
            assert_eq!(checksum.value(), value);
            assert_eq!([b"123456789", b"123456780"].map(matches), [true, false], "{stored}");
        }
    }
}
