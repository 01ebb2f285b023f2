//! The parameters that determine a tree's shape and hashes: its secret key, its boundary widths and its summary rule.

use std::fmt;
use std::sync::Arc;

use siphasher::sip::SipHasher13;

use crate::summary::{Summarize, Summary};

const BOUNDARY_CONTEXT: &str = "stonecrop 2026 prolly boundary v1";
const PARAMS_CONTEXT: &str = "stonecrop 2026 prolly params v1";

/// Format version of pages, root references and the page boundary rule.
pub(crate) const FORMAT: u8 = 1;

/// Maximum number of levels of a tree. A level has at most half the pages of the one below, so 2^63 records fit.
pub(crate) const LEVEL_COUNT_MAX: u8 = 64;

/// The secret key of the boundary hash. An attacker who knows it can choose keys that make pages large, nothing worse.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct TreeKey(pub [u8; 16]);

impl fmt::Debug for TreeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TreeKey(hidden)")
    }
}

/// Identity of a tree's parameters. Only trees with equal hashes may be compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ParamsHash(pub [u8; 16]);

/// The parameters shared by a lineage of trees (a bucket, its snapshots and its forks).
#[derive(Clone, Copy, Debug)]
pub struct Params {
    key: TreeKey,
    leaf_width: u8,
    inner_width: u8,
}

impl Params {
    /// Returns parameters with the default boundary widths, chosen by measurement: 8 in leaves (17 records per page),
    /// 16 above (33 children).
    pub fn new(key: TreeKey) -> Self {
        Params { key, leaf_width: 8, inner_width: 16 }
    }

    /// Overrides the boundary widths, which set the page size, for trees with scattered updates. Returns `None` if a
    /// width is 0.
    #[must_use]
    pub fn with_widths(self, leaf_width: u8, inner_width: u8) -> Option<Self> {
        let valid = 0 < leaf_width && 0 < inner_width;
        valid.then_some(Params { leaf_width, inner_width, ..self })
    }
}

/// The page boundary and summary rules of a lineage of trees. The schema is created once and shared by all of them.
pub struct Schema {
    widths: [usize; 2],
    params_hash: ParamsHash,
    boundary: Boundary,
    summarize: Arc<dyn Summarize>,
    #[cfg(test)]
    pub(crate) mutation: Option<crate::testing::Mutation>,
}

/// The hash that decides where pages end.
enum Boundary {
    SipHash(Vec<SipHasher13>),
    #[cfg(test)]
    Chosen(fn(u8, &[u8]) -> u64),
}

impl Schema {
    /// Creates a schema, deriving the boundary hash keys of all tree levels from `params`.
    pub fn new(params: Params, summarize: Arc<dyn Summarize>) -> Arc<Self> {
        Arc::new(Schema {
            widths: [usize::from(params.leaf_width), usize::from(params.inner_width)],
            params_hash: hash_params(&params, summarize.version()),
            boundary: Boundary::SipHash((0..LEVEL_COUNT_MAX).map(|level| level_hasher(&params.key, level)).collect()),
            summarize,
            #[cfg(test)]
            mutation: None,
        })
    }

    /// Creates a schema with an optional replacement boundary hash and an optional injected bug in the editor.
    #[cfg(test)]
    pub(crate) fn with_boundary(
        params: Params,
        summarize: Arc<dyn Summarize>,
        boundary: Option<fn(u8, &[u8]) -> u64>,
        mutation: Option<crate::testing::Mutation>,
    ) -> Arc<Self> {
        let mut schema =
            Arc::into_inner(Schema::new(params, summarize)).expect("the new schema has no other reference");
        if let Some(boundary) = boundary {
            schema.boundary = Boundary::Chosen(boundary);
        }
        schema.mutation = mutation;
        Arc::new(schema)
    }

    /// Returns the hash that identifies the parameters.
    pub fn params_hash(&self) -> ParamsHash {
        self.params_hash
    }

    /// Returns how many neighbours on each side a key's boundary hash must exceed for the key to end a page at `level`.
    pub(crate) fn width(&self, level: u8) -> usize {
        self.widths[usize::from(0 < level)]
    }

    /// Returns the boundary hash of `key` at `level`.
    pub(crate) fn boundary_hash(&self, level: u8, key: &[u8]) -> u64 {
        match &self.boundary {
            Boundary::SipHash(hashers) => hashers[usize::from(level)].hash(key),
            #[cfg(test)]
            Boundary::Chosen(hash) => hash(level, key),
        }
    }

    /// Returns the summary of one record, with the record count set to 1.
    pub(crate) fn summarize(&self, key: &[u8], value: &[u8]) -> Summary {
        Summary { records: 1, ..self.summarize.summarize(key, value) }
    }
}

fn level_hasher(key: &TreeKey, level: u8) -> SipHasher13 {
    let mut material = [0; 17];
    material[..16].copy_from_slice(&key.0);
    material[16] = level;
    let derived = blake3::derive_key(BOUNDARY_CONTEXT, &material);
    let (level_key, _) = derived.split_first_chunk().expect("a 32-byte hash has a 16-byte prefix");
    SipHasher13::new_with_key(level_key)
}

fn hash_params(params: &Params, summary_version: u32) -> ParamsHash {
    let mut hasher = blake3::Hasher::new_derive_key(PARAMS_CONTEXT);
    hasher.update(&[FORMAT]).update(&params.key.0).update(&[params.leaf_width, params.inner_width]);
    hasher.update(&summary_version.to_le_bytes());
    let hash = hasher.finalize();
    let (first_half, _) = hash.as_bytes().split_first_chunk().expect("a 32-byte hash has a 16-byte prefix");
    ParamsHash(*first_half)
}
