//! How a body is protected: `x-amz-content-sha256` and its special values.

use env::UnixMillis;
use http::request::Parts;
use s3_wire::timestamp;
use s3_wire::uri::Query;
use sha2::{Digest, Sha256};

use crate::authenticate::Location;
use crate::authenticate::algorithm::Algorithm;
use crate::authenticate::scope::Scope;
use crate::authenticate::signing_key::SigningKey;
use crate::error::{Error, ErrorCode, Result};

/// The header that contains the hash of the body, or a special value that selects the body's encoding.
pub(super) const CONTENT_SHA256: &str = "x-amz-content-sha256";

pub(super) const UNSIGNED: &str = "UNSIGNED-PAYLOAD";
const SIGNED_CHUNKS: [(Algorithm, &str); 2] = [
    (Algorithm::Hmac, "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"),
    (Algorithm::Ecdsa, "STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD"),
];
/// The suffix of a streaming `x-amz-content-sha256` value when trailers follow the chunks.
const TRAILER: &str = "-TRAILER";
pub(super) const UNSIGNED_CHUNKS_TRAILER: &str = "STREAMING-UNSIGNED-PAYLOAD-TRAILER";

/// How the body of an authenticated request is protected.
pub(crate) enum Payload {
    /// The body is not signed.
    Unsigned,
    /// The signature covers this SHA-256 of the body.
    Sha256([u8; 32]),
    /// The body is `aws-chunked`, optionally with signed chunks and with trailers.
    Chunked {
        /// Verifies the chain of chunk signatures. `None` for unsigned chunks.
        signer: Option<ChunkSigner>,
        /// Whether trailers may follow the last chunk.
        trailers: bool,
        /// The total size of the chunk data, in bytes.
        decoded_size: u64,
    },
}

impl Payload {
    /// Interprets the declared payload hash. `signer` continues the verified signature of the request, and is `None`
    /// for an anonymous request.
    pub(super) fn from_declared(declared: &str, signer: Option<ChunkSigner>, head: &Parts) -> Result<Self> {
        let chunked = |signer, trailers| Ok(Self::Chunked { signer, trailers, decoded_size: decoded_size(head)? });
        if let Some((algorithm, trailers)) = signed_chunks(declared) {
            // Chunks must be signed with the same algorithm as the seed signature.
            let signer = signer.filter(|signer| signer.algorithm == algorithm);
            return chunked(Some(signer.ok_or(ErrorCode::AccessDenied)?), trailers);
        }
        match declared {
            UNSIGNED => Ok(Self::Unsigned),
            UNSIGNED_CHUNKS_TRAILER => chunked(None, true),
            literal => parse_sha256(literal).map(Self::Sha256).ok_or_else(|| refuse_hash(literal)),
        }
    }
}

/// Returns the payload hash, or the special value, that the client signed. Anonymous and presigned requests default to
/// `UNSIGNED-PAYLOAD`.
pub(super) fn declared_hash(head: &Parts, query: &Query, location: Option<Location>) -> Result<String> {
    let mut values = head.headers.get_all(CONTENT_SHA256).iter();
    let header = values.next();
    if values.next().is_some() {
        return Err(refuse_hash(""));
    }
    let header = header.map(|value| value.to_str().map_err(|_| refuse_hash(""))).transpose()?;
    let declared = match location {
        Some(Location::Header) => header.ok_or_else(|| {
            Error::with_message(
                ErrorCode::InvalidRequest,
                "Missing required header for this request: x-amz-content-sha256",
            )
        })?,
        Some(Location::Query { .. }) => header.or_else(|| query.get("X-Amz-Content-Sha256")).unwrap_or(UNSIGNED),
        None => header.unwrap_or(UNSIGNED),
    };
    let known = [UNSIGNED, UNSIGNED_CHUNKS_TRAILER].contains(&declared) || signed_chunks(declared).is_some();
    if known || parse_sha256(declared).is_some() { Ok(declared.to_owned()) } else { Err(refuse_hash(declared)) }
}

/// Returns the algorithm of the chunk signatures and whether trailers follow, if `declared` selects signed chunks.
fn signed_chunks(declared: &str) -> Option<(Algorithm, bool)> {
    let (name, trailers) = match declared.strip_suffix(TRAILER) {
        Some(name) => (name, true),
        None => (declared, false),
    };
    let (algorithm, _) = SIGNED_CHUNKS.into_iter().find(|(_, known)| *known == name)?;
    Some((algorithm, trailers))
}

pub(super) fn parse_sha256(text: &str) -> Option<[u8; 32]> {
    let mut hash = [0; 32];
    hex::decode_to_slice(text, &mut hash).ok()?;
    Some(hash)
}

fn refuse_hash(value: &str) -> Error {
    Error::invalid_argument(
        "x-amz-content-sha256 must be UNSIGNED-PAYLOAD, STREAMING-UNSIGNED-PAYLOAD-TRAILER, \
         STREAMING-AWS4-HMAC-SHA256-PAYLOAD, STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER, \
         STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD, STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD-TRAILER or a valid sha256 \
         value.",
        CONTENT_SHA256,
        value,
    )
}

/// Parses `x-amz-decoded-content-length`, which a chunked body requires.
fn decoded_size(head: &Parts) -> Result<u64> {
    let mut values = head.headers.get_all("x-amz-decoded-content-length").iter();
    let value = values.next().and_then(|value| value.to_str().ok()).filter(|_| values.next().is_none());
    let all_digits = |value: &&str| value.bytes().all(|byte| byte.is_ascii_digit());
    value.filter(all_digits).and_then(|value| value.parse().ok()).ok_or_else(|| ErrorCode::MissingContentLength.into())
}

/// The chain of chunk signatures: each covers its chunk and the signature before it.
pub(crate) struct ChunkSigner {
    algorithm: Algorithm,
    key: SigningKey,
    signed_at: String,
    scope: String,
    previous: String,
}

impl ChunkSigner {
    /// Starts the chain of chunk signatures with the signature of the request's head.
    pub(super) fn new(key: SigningKey, signed_at: UnixMillis, scope: &Scope, seed: String) -> Self {
        let signed_at = timestamp::iso_8601_basic(signed_at);
        Self { algorithm: scope.algorithm, key, signed_at, scope: scope.to_signed_text(), previous: seed }
    }

    /// Returns whether `signature` is valid for the next chunk, whose SHA-256 is `content`, and advances the chain.
    pub(crate) fn verify_chunk(&mut self, content: &[u8; 32], signature: &str) -> bool {
        let empty = hex::encode(Sha256::digest(b""));
        let Self { algorithm, signed_at, scope, previous, .. } = self;
        let (algorithm, content) = (algorithm.name(), hex::encode(content));
        let text = format!("{algorithm}-PAYLOAD\n{signed_at}\n{scope}\n{previous}\n{empty}\n{content}");
        self.advance(&text, signature)
    }

    /// Returns whether `signature` is valid for the trailers, whose SHA-256 is `content`. Trailers end the chain.
    pub(crate) fn verify_trailers(&mut self, content: &[u8; 32], signature: &str) -> bool {
        let Self { algorithm, signed_at, scope, previous, .. } = self;
        let (algorithm, content) = (algorithm.name(), hex::encode(content));
        let text = format!("{algorithm}-TRAILER\n{signed_at}\n{scope}\n{previous}\n{content}");
        self.advance(&text, signature)
    }

    fn advance(&mut self, text: &str, signature: &str) -> bool {
        // Version 4A signatures vary in length, so clients pad them with `*` to the maximum.
        let signature = signature.trim_end_matches('*');
        let valid = self.key.verify(text.as_bytes(), signature);
        signature.clone_into(&mut self.previous);
        valid
    }
}
