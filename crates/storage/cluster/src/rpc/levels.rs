//! The feature levels that nodes exchange with every request and response.

use std::sync::{Arc, OnceLock};

use http::{HeaderMap, HeaderName};
use meta::level::{self, FeatureLevel};
use meta_engine::MetaEngine;

/// The header with the sender's highest supported feature level. All requests and responses have it, including
/// refusals, except those of release 0.1.
pub(super) const HIGHEST: HeaderName = HeaderName::from_static("x-highest-level");

/// The current and the highest supported feature level of this node.
pub(crate) struct FeatureLevels {
    highest: FeatureLevel,
    /// The metadata engine, which has the current feature level. Unset until the metadata is open.
    engine: OnceLock<Arc<MetaEngine>>,
}

impl FeatureLevels {
    /// Creates the feature levels of a node whose release supports feature level `highest`.
    pub(crate) fn new(highest: FeatureLevel) -> Self {
        Self { highest, engine: OnceLock::new() }
    }

    /// Takes the current feature level from the state in `engine` from now on.
    pub(crate) fn follow(&self, engine: Arc<MetaEngine>) {
        self.engine.get_or_init(|| engine);
    }

    /// Returns the highest feature level that this release supports.
    pub(crate) fn highest(&self) -> FeatureLevel {
        self.highest
    }

    /// Returns the feature level of the state that this node has applied.
    pub(crate) fn own(&self) -> FeatureLevel {
        self.engine.get().map_or(level::FIRST, |engine| engine.view().level())
    }
}

/// Returns the highest feature level that the sender of a message supports.
pub(super) fn highest_of(headers: &HeaderMap) -> FeatureLevel {
    let told = headers.get(HIGHEST).and_then(|value| value.to_str().ok()?.parse().ok());
    told.unwrap_or(level::FIRST)
}
