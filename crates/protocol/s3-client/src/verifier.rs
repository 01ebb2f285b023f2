//! [`Verifier`]: compares an object's bytes with the best digest that its service reports.
//!
//! The order is a checksum of the whole object, an ETag that is an MD5, a composite checksum, and a multipart ETag. The
//! last two are digests of the parts' digests (S3 user guide, "Checking object integrity").

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures_util::{StreamExt, TryStreamExt, stream};
use md5::{Digest, Md5};
use sha1::Sha1;
use sha2::Sha256;

use crate::replicas::is_of_minio;
use crate::{ChecksumKind, Description, ETags, Error, ObjectName, Result, Service, Summing, is_md5};

/// Maximum number of concurrent requests for the part sizes of a multipart object.
const PARTS_AT_ONCE: usize = 8;

#[derive(Clone, Copy)]
enum Algorithm {
    Crc(ChecksumKind),
    Md5,
    Sha1,
    Sha256,
}

const CHECKSUMS: [(&str, Algorithm); 5] = [
    ("x-amz-checksum-crc64nvme", Algorithm::Crc(ChecksumKind::Crc64Nvme)),
    ("x-amz-checksum-crc32", Algorithm::Crc(ChecksumKind::Crc32)),
    ("x-amz-checksum-crc32c", Algorithm::Crc(ChecksumKind::Crc32c)),
    ("x-amz-checksum-sha256", Algorithm::Sha256),
    ("x-amz-checksum-sha1", Algorithm::Sha1),
];

enum Hasher {
    Crc(Box<Summing>),
    Md5(Md5),
    Sha1(Sha1),
    Sha256(Sha256),
}

impl Hasher {
    fn new(algorithm: Algorithm) -> Self {
        match algorithm {
            Algorithm::Crc(kind) => Self::Crc(Box::new(Summing::new(kind))),
            Algorithm::Md5 => Self::Md5(Md5::new()),
            Algorithm::Sha1 => Self::Sha1(Sha1::new()),
            Algorithm::Sha256 => Self::Sha256(Sha256::new()),
        }
    }

    fn add(&mut self, bytes: &[u8]) {
        match self {
            Self::Crc(hasher) => hasher.add(bytes),
            Self::Md5(hasher) => hasher.update(bytes),
            Self::Sha1(hasher) => hasher.update(bytes),
            Self::Sha256(hasher) => hasher.update(bytes),
        }
    }

    fn finish(self) -> Vec<u8> {
        match self {
            Self::Crc(hasher) => STANDARD.decode(hasher.sum().encode()).expect("a checksum is encoded in Base64"),
            Self::Md5(hasher) => hasher.finalize().to_vec(),
            Self::Sha1(hasher) => hasher.finalize().to_vec(),
            Self::Sha256(hasher) => hasher.finalize().to_vec(),
        }
    }
}

/// A checksum or MD5 ETag that an S3 service reports for an object.
struct Reported {
    algorithm: Algorithm,
    value: Vec<u8>,
    /// The number of parts, if the object's digest is computed from the digests of its parts.
    part_count: Option<u16>,
}

impl Reported {
    fn best(found: &Description, etags: ETags) -> Option<Self> {
        let header = |name: &str| found.headers.get(name)?.to_str().ok();
        let (etag, part_count) = match found.etag.split_once('-') {
            Some((etag, count)) => (etag, Some(count.parse().ok())),
            None => (found.etag.as_str(), None),
        };
        let checksums = CHECKSUMS.into_iter().filter_map(|(name, algorithm)| {
            let (value, part_count) = match header(name)?.split_once('-') {
                Some((value, count)) => (value, Some(count.parse().ok()?)),
                None if header("x-amz-checksum-type") == Some("COMPOSITE") => (header(name)?, Some(part_count??)),
                None => (header(name)?, None),
            };
            Some(Self { algorithm, value: STANDARD.decode(value).ok()?, part_count })
        });
        // Under SSE-KMS and SSE-C an ETag is not an MD5. Under SSE-S3, MinIO's multipart ETag is not one either.
        let is_digest = match header("x-amz-server-side-encryption") {
            _ if etags == ETags::Opaque || header("x-amz-server-side-encryption-customer-algorithm").is_some() => false,
            // An object that was appended to has a checksum, and an ETag that only looks like a multipart one.
            _ if part_count.is_some() && header("x-amz-checksum-type").is_some() => false,
            Some(method) => method == "AES256" && part_count.is_none(),
            None => part_count != Some(None),
        };
        let value = (is_digest && is_md5(etag)).then(|| u128::from_str_radix(etag, 16).ok()).flatten();
        let md5 = value.map(|value| Self {
            algorithm: Algorithm::Md5,
            value: value.to_be_bytes().to_vec(),
            part_count: part_count.flatten(),
        });
        checksums.chain(md5).min_by_key(|reported| reported.part_count.is_some())
    }
}

/// Verifies an object against its reported digest. It must be given all bytes of the object, in order.
pub struct Verifier {
    reported: Reported,
    /// The digest of the object, or of its current part.
    hasher: Hasher,
    /// The number of bytes that remain to be hashed for each part of a multipart object, last part first.
    missing: Vec<u64>,
    part_digests: Vec<u8>,
}

impl Verifier {
    /// Creates a verifier for an object. Returns `None` if the service reports no digest that can be recomputed.
    ///
    /// # Errors
    ///
    /// Fails if the sizes of the parts are needed and the service cannot be reached. The code is `PreconditionFailed`
    /// if the object has changed.
    pub async fn of(service: &Service, name: ObjectName<'_>, found: &Description) -> Result<Option<Self>> {
        let Some(reported) = Reported::best(found, service.endpoint().etags) else { return Ok(None) };
        let Some(count) = reported.part_count else { return Ok(Some(Self::new(reported, Vec::new()))) };
        let size_of = |number| async move {
            match service.part_size(name, &found.etag, number).await {
                Err(Error::Refused { status, .. }) if status == 416 => Ok(None),
                size => size.map(Some),
            }
        };
        let sizes = stream::iter(1..=count).map(size_of);
        let sizes: Vec<Option<u64>> = match sizes.buffered(PARTS_AT_ONCE).try_collect().await {
            Ok(sizes) => sizes,
            Err(error) if error.has_code(&["PreconditionFailed"]) => return Err(error),
            // The object cannot be verified: the service does not support `partNumber`, or its parts are not those of
            // the ETag.
            Err(Error::Refused { status, .. }) if status.is_client_error() || status == 501 => return Ok(None),
            Err(error) => return Err(error),
        };
        Ok(complete_sizes(&sizes, found).map(|sizes| Self::new(reported, sizes)))
    }

    /// Returns whether the ETag of an object is certainly the MD5 of its bytes.
    pub fn has_md5_etag(service: &Service, found: &Description) -> bool {
        let alone = Description { headers: found.encryption(), ..found.clone() };
        Reported::best(&alone, service.endpoint().etags).is_some_and(|reported| reported.part_count.is_none())
    }

    fn new(reported: Reported, mut part_sizes: Vec<u64>) -> Self {
        part_sizes.reverse();
        Self { hasher: Hasher::new(reported.algorithm), reported, missing: part_sizes, part_digests: Vec::new() }
    }

    /// Hashes the next bytes of the object.
    pub fn add(&mut self, mut bytes: &[u8]) {
        while let Some(missing) = self.missing.last_mut() {
            let Some((end, rest)) = usize::try_from(*missing).ok().and_then(|size| bytes.split_at_checked(size)) else {
                *missing -= bytes.len() as u64;
                break;
            };
            self.hasher.add(end);
            let part = std::mem::replace(&mut self.hasher, Hasher::new(self.reported.algorithm));
            self.part_digests.extend(part.finish());
            self.missing.pop();
            bytes = rest;
        }
        self.hasher.add(bytes);
    }

    /// Returns whether the hashed bytes have the digest that the service reported.
    pub fn matches(mut self) -> bool {
        // Adding no bytes finishes any empty parts. After the last part, a fresh hasher takes the part digests.
        self.add(&[]);
        self.hasher.add(&self.part_digests);
        self.hasher.finish() == self.reported.value
    }
}

/// Returns the sizes of all parts, if they are certain. `None` in `sizes` is a part number that the upload skipped.
///
/// One unknown size is the remainder. The sizes behind a gap are in the right order only in MinIO, which responds with
/// the part at that position and not with the part of that number.
fn complete_sizes(sizes: &[Option<u64>], found: &Description) -> Option<Vec<u64>> {
    let remainder = sizes.iter().flatten().try_fold(found.size, |left, size| left.checked_sub(*size))?;
    let is_minio = is_of_minio(&found.headers);
    let is_last_unknown = sizes.last()?.is_none();
    let is_certain = match sizes.iter().filter(|size| size.is_none()).count() {
        0 => remainder == 0,
        1 => 1 < sizes.len() && (is_last_unknown || is_minio),
        _ => false,
    };
    is_certain.then(|| sizes.iter().map(|size| size.unwrap_or(remainder)).collect())
}

#[cfg(test)]
mod tests {
    use env::UnixMillis;

    use super::*;

    fn reported(etag: &str, headers: &[(&'static str, &str)]) -> Option<Reported> {
        let headers = headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect();
        Reported::best(
            &Description { size: 9, modified: UnixMillis(0), etag: etag.to_owned(), headers },
            ETags::Digests,
        )
    }

    /// The expected digests were computed with Python's `hashlib` and `zlib`, for the parts `1234` and `56789`.
    #[test]
    fn each_kind_of_digest_accepts_the_bytes_and_refuses_a_change() {
        for (etag, headers) in [
            ("25f9e794323b453885f5181f1b624d0b", [].as_slice()),
            ("d8399932ce6023ac3365f50fbbcde132-2", &[]),
            ("opaque", &[("x-amz-checksum-crc32", "y/Q5Jg==")]),
            ("opaque", &[("x-amz-checksum-sha1", "98O8HYCOBHMq32eZZczDTKeuNEE=")]),
            ("opaque", &[("x-amz-checksum-crc32", "rBMwBw==-2")]),
            ("opaque", &[("x-amz-checksum-sha256", "bnRBBTileCDVQlLT/6fZJGrqcf3O3X6G8kD8V7zZqxQ=-2")]),
        ] {
            for (content, piece_size) in [(b"123456789", 1), (b"123456789", 4), (b"123456789", 9), (b"123456780", 3)] {
                let reported = reported(etag, headers).unwrap();
                let sizes = if reported.part_count.is_some() { vec![4, 5] } else { Vec::new() };
                let mut verifier = Verifier::new(reported, sizes);
                content.chunks(piece_size).for_each(|piece| verifier.add(piece));
                assert_eq!(verifier.matches(), content == b"123456789", "{etag} {headers:?} by {piece_size}");
            }
        }
    }

    #[test]
    fn the_size_of_a_skipped_part_is_inferred_only_where_it_is_certain() {
        for (server, sizes, expected) in [
            ("other", vec![Some(4), None], Some(vec![4, 5])),
            ("other", vec![Some(4), None, Some(2)], None),
            ("MinIO", vec![Some(4), None, Some(2)], Some(vec![4, 3, 2])),
            ("Silo", vec![Some(4), None, Some(2)], Some(vec![4, 3, 2])),
            ("MinIO", vec![Some(4), None, None], None),
            ("MinIO", vec![Some(4), Some(4)], None),
            ("MinIO", vec![Some(10), None], None),
        ] {
            let headers = [(http::header::SERVER, server.parse().unwrap())].into_iter().collect();
            let found = Description { size: 9, modified: UnixMillis(0), etag: String::new(), headers };
            assert_eq!(complete_sizes(&sizes, &found), expected, "{server} {sizes:?}");
        }
    }

    #[test]
    fn an_etag_that_is_no_md5_is_not_used() {
        let md5 = "0".repeat(32);
        assert!(reported(&md5, &[("x-amz-server-side-encryption", "AES256")]).is_some());
        assert!(reported(&md5, &[("x-amz-server-side-encryption", "aws:kms")]).is_none());
        assert!(reported(&format!("{md5}-2"), &[("x-amz-server-side-encryption", "AES256")]).is_none());
        assert!(reported(&format!("{md5}-gzip"), &[]).is_none());
    }
}
