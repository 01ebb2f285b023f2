//! The digests that are computed while a body streams: MD5 for the ETag, and the checksums.

use bytes::Bytes;
use env::Env;
use futures_util::future::{OptionFuture, join};

use crate::body_store::BodyStore;
use crate::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ChecksumRequest, Hasher};
use crate::error::{Error, Result};
use crate::write::body::BodyError;
use crate::write::hash_pool::HashStream;
use crate::write::put::ExpectedBody;

/// Body chunks larger than this many bytes are hashed off the async reactor. In 100 µs, SHA-1 processes 128 KiB and a
/// CRC processes 2 MiB.
const INLINE_SIZE_MAX: usize = 128 * 1024;
const INLINE_CRC_SIZE_MAX: usize = 2 * 1024 * 1024;

/// The running digests of a body that the hash pools compute.
pub(crate) struct PooledDigests {
    md5: HashStream,
    /// Present if the signature or a checksum needs the SHA-256. One stream serves both.
    sha256: Option<HashStream>,
    /// The SHA-256 that the request's signature covers.
    signed: Option<[u8; 32]>,
}

/// The running checksums of a body that no hash pool computes.
pub(crate) struct BodyDigests {
    checksums: Vec<(ChecksumAlgorithm, Hasher)>,
}

/// Digests of a whole body.
#[derive(Clone, Debug)]
pub(crate) struct Digests {
    pub(crate) md5: [u8; 16],
    checksums: Vec<Checksum>,
}

impl PooledDigests {
    /// Starts to compute the MD5, and the SHA-256 if it is `signed` or among the `algorithms`.
    pub(crate) fn new(store: &BodyStore, algorithms: &[ChecksumAlgorithm], signed: Option<[u8; 32]>) -> Self {
        let needs_sha256 = signed.is_some() || algorithms.contains(&ChecksumAlgorithm::Sha256);
        Self { md5: store.md5.stream(), sha256: needs_sha256.then(|| store.sha256.stream()), signed }
    }

    /// Queues the next bytes of the body. The future behaves like that of [`HashStream::push`].
    pub(crate) fn push(&mut self, bytes: &Bytes) -> impl Future<Output = ()> + Send + use<> {
        let sha256 = OptionFuture::from(self.sha256.as_mut().map(|stream| stream.push(bytes.clone())));
        let both = join(sha256, self.md5.push(bytes.clone()));
        async move {
            both.await;
        }
    }

    /// Hashes the end of the body while the disks write it, unless the MD5 workers serve other uploads. In that case it
    /// waits for the disks like any other stripe, so that it shares a batch.
    pub(crate) fn hasten(&mut self) -> impl Future<Output = ()> + Send + use<> {
        let hashed = OptionFuture::from((!self.md5.has_others()).then(|| self.md5.push(Bytes::new())));
        async move {
            hashed.await;
        }
    }

    /// Returns the final digests, together with the `others`.
    ///
    /// # Errors
    ///
    /// `Body` if the SHA-256 is not the signed one.
    pub(crate) async fn finish(&self, others: BodyDigests) -> Result<Digests> {
        let mut values: Vec<_> = others.checksums.into_iter().map(|(name, hasher)| (name, hasher.finish())).collect();
        if let Some(stream) = &self.sha256 {
            let sha256: [u8; 32] = stream.digest().await;
            if self.signed.is_some_and(|signed| signed != sha256) {
                return Err(BodyError::ContentSha256Mismatch.into());
            }
            values.push((ChecksumAlgorithm::Sha256, Bytes::copy_from_slice(&sha256)));
        }
        let checksum = |(algorithm, value)| {
            Checksum::new(algorithm, ChecksumKind::FullObject, value)
                .expect("a hasher returns a digest of the algorithm's length")
        };
        Ok(Digests { md5: self.md5.digest().await, checksums: values.into_iter().map(checksum).collect() })
    }
}

impl BodyDigests {
    /// Starts to compute the checksums of `algorithms`, each once.
    pub(crate) fn new(algorithms: &[ChecksumAlgorithm]) -> Self {
        let mut algorithms = algorithms.to_vec();
        algorithms.sort_unstable();
        algorithms.dedup();
        algorithms.retain(|algorithm| !matches!(algorithm, ChecksumAlgorithm::Md5 | ChecksumAlgorithm::Sha256));
        let checksums = algorithms.into_iter().map(|algorithm| (algorithm, Hasher::new(algorithm))).collect();
        Self { checksums }
    }

    /// Adds the next bytes of the body. Large chunks are hashed off the reactor.
    pub(crate) async fn update(mut self, env: &Env, bytes: Bytes) -> Self {
        let all_crcs = self.checksums.iter().all(|(_, hasher)| hasher.is_crc());
        let few = bytes.len() <= if all_crcs { INLINE_CRC_SIZE_MAX } else { INLINE_SIZE_MAX };
        let mut checksums = std::mem::take(&mut self.checksums);
        let sum = move || {
            checksums.iter_mut().for_each(|(_, hasher)| hasher.update(&bytes));
            checksums
        };
        self.checksums = if few { sum() } else { env.blocking(sum).await };
        self
    }
}

impl Digests {
    /// Returns the checksum of `algorithm`, which must be MD5 or one of the requested algorithms.
    pub(crate) fn checksum(&self, algorithm: ChecksumAlgorithm) -> Checksum {
        if algorithm == ChecksumAlgorithm::Md5 {
            let md5 = Bytes::copy_from_slice(&self.md5);
            return Checksum::new(algorithm, ChecksumKind::FullObject, md5).expect("MD5 has 16 bytes");
        }
        let found = self.checksums.iter().find(|checksum| checksum.algorithm() == algorithm);
        found.expect("the algorithm was selected when hashing started").clone()
    }

    /// Compares the digests with the values that the client declared. `trailer` is the checksum from the HTTP trailer.
    ///
    /// # Errors
    ///
    /// `BadDigest`, `ChecksumMismatch`, and `Body` for a missing trailer.
    pub(crate) fn check(&self, expected: &ExpectedBody, trailer: Option<Checksum>) -> Result<()> {
        if expected.md5.is_some_and(|md5| md5 != self.md5) {
            return Err(Error::BadDigest);
        }
        let declared = match &expected.checksum {
            ChecksumRequest::Unspecified | ChecksumRequest::Compute(_) => return Ok(()),
            ChecksumRequest::Expect(checksum) => checksum.clone(),
            ChecksumRequest::Trailer(algorithm) => trailer
                .filter(|checksum| checksum.algorithm() == *algorithm)
                .ok_or(BodyError::Malformed("the declared checksum trailer is missing"))?,
        };
        let algorithm = declared.algorithm();
        let equal = self.checksum(algorithm).value() == declared.value();
        if equal { Ok(()) } else { Err(Error::ChecksumMismatch { algorithm }) }
    }
}
