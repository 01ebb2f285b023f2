//! [`Checksum`]: the CRC checksums that verify the integrity of uploads and downloads.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use crc_fast::{CrcAlgorithm, Digest, checksum, checksum_combine};
use http::HeaderMap;

/// An S3 checksum algorithm whose results for separate pieces can be combined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChecksumKind {
    /// CRC-64/NVME, which servers compute by default and this client sends.
    Crc64Nvme,
    /// CRC-32, which older SDK versions send.
    Crc32,
    /// CRC-32C, which some tools choose for its speed.
    Crc32c,
}

/// The checksum of some bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checksum {
    /// The algorithm.
    pub kind: ChecksumKind,
    value: u64,
    size: u64,
}

impl ChecksumKind {
    const ALL: [Self; 3] = [Self::Crc64Nvme, Self::Crc32, Self::Crc32c];

    /// Returns the name of the header that carries this checksum.
    pub fn header(self) -> &'static str {
        match self {
            Self::Crc64Nvme => "x-amz-checksum-crc64nvme",
            Self::Crc32 => "x-amz-checksum-crc32",
            Self::Crc32c => "x-amz-checksum-crc32c",
        }
    }

    fn algorithm(self) -> CrcAlgorithm {
        match self {
            Self::Crc64Nvme => CrcAlgorithm::Crc64Nvme,
            Self::Crc32 => CrcAlgorithm::Crc32IsoHdlc,
            Self::Crc32c => CrcAlgorithm::Crc32Iscsi,
        }
    }

    /// Returns the size of a checksum value, in bytes.
    fn width(self) -> usize {
        if self == Self::Crc64Nvme { 8 } else { 4 }
    }
}

/// An incremental checksum computation.
pub struct Summing {
    kind: ChecksumKind,
    digest: Digest,
}

impl Summing {
    /// Starts a checksum computation with no input yet.
    pub fn new(kind: ChecksumKind) -> Self {
        Self { kind, digest: Digest::new(kind.algorithm()) }
    }

    /// Adds the next bytes to the checksum.
    pub fn add(&mut self, bytes: &[u8]) {
        self.digest.update(bytes);
    }

    /// Returns the checksum of all bytes added so far.
    pub fn sum(&self) -> Checksum {
        Checksum { kind: self.kind, value: self.digest.finalize(), size: self.digest.get_amount() }
    }
}

impl Checksum {
    /// Computes the checksum of `bytes`.
    pub fn of(kind: ChecksumKind, bytes: &[u8]) -> Self {
        Self { kind, value: checksum(kind.algorithm(), bytes), size: bytes.len() as u64 }
    }

    /// Returns the checksum of these bytes followed by those of `next`, which must be of the same kind. Combining costs
    /// as much as checksumming many kilobytes, so use a [`Summing`] for small pieces.
    #[must_use]
    pub fn then(self, next: Self) -> Self {
        assert_eq!(self.kind, next.kind, "only checksums of the same kind can be combined");
        let value = checksum_combine(self.kind.algorithm(), self.value, next.value, next.size);
        Self { value, size: self.size + next.size, ..self }
    }

    /// Returns the value in Base64, as headers and XML documents carry it.
    pub fn encode(self) -> String {
        STANDARD.encode(&self.value.to_be_bytes()[8 - self.kind.width()..])
    }

    /// Returns the kind and the encoded value of the full-object checksum in response headers. Composite checksums of
    /// multipart objects are ignored, because they cannot be verified without the checksums of the parts.
    pub fn in_headers(headers: &HeaderMap) -> Option<(ChecksumKind, String)> {
        let is_composite = headers.get("x-amz-checksum-type").is_some_and(|kind| kind == "COMPOSITE");
        let found = ChecksumKind::ALL.iter().find_map(|kind| Some((*kind, headers.get(kind.header())?.to_str().ok()?)));
        let (kind, value) = found.filter(|(_, value)| !is_composite && !value.contains('-'))?;
        Some((kind, value.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_of_pieces_make_that_of_the_whole() {
        // The expected checksums are the check values of the three CRC algorithms, for the digits from 1 to 9.
        for (kind, expected) in [
            (ChecksumKind::Crc64Nvme, "rosUhgp5mIg="),
            (ChecksumKind::Crc32, "y/Q5Jg=="),
            (ChecksumKind::Crc32c, "4waSgw=="),
        ] {
            let whole = Checksum::of(kind, b"123456789");
            assert_eq!(whole.encode(), expected, "{kind:?}");
            let pieces = [&b"1234"[..], b"", b"56789"].map(|piece| Checksum::of(kind, piece));
            assert_eq!(pieces.into_iter().reduce(Checksum::then), Some(whole), "{kind:?}");
            let mut summing = Summing::new(kind);
            [&b"1234"[..], b"", b"56789"].iter().for_each(|piece| summing.add(piece));
            assert_eq!(summing.sum(), whole, "{kind:?}");
        }
    }

    #[test]
    fn checksums_of_checksums_are_passed_over() {
        let headers = |pairs: &[(&'static str, &str)]| -> HeaderMap {
            pairs.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
        };
        let found = |pairs| Checksum::in_headers(&headers(pairs)).map(|(kind, _)| kind);
        assert_eq!(found(&[("x-amz-checksum-crc32", "y/Q5Jg==")]), Some(ChecksumKind::Crc32));
        assert_eq!(found(&[("x-amz-checksum-crc32", "y/Q5Jg==-2")]), None);
        assert_eq!(found(&[("x-amz-checksum-crc32", "y/Q5Jg=="), ("x-amz-checksum-type", "COMPOSITE")]), None);
        assert_eq!(found(&[("x-amz-checksum-sha256", "AAAA")]), None);
    }
}
