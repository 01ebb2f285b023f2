//! The feature levels that nodes exchange with every request and response, and the generation that some calls name.

use std::sync::{Arc, OnceLock};

use http::{HeaderMap, HeaderName};
use meta::level::{self, FeatureLevel};
use meta_engine::MetaEngine;

use crate::membership::recovery::TERMS;

/// The header with the sender's highest supported feature level. All requests and responses have it, including
/// refusals, except those of release 0.1.
pub(super) const HIGHEST: HeaderName = HeaderName::from_static("x-highest-level");

/// The newest state of the metadata that a node knows.
pub(crate) trait AppliedState: Send + Sync {
    /// Returns the feature level of the state.
    fn level(&self) -> FeatureLevel;

    /// Returns the number of take-overs in the history of the state.
    fn generation(&self) -> u64;

    /// Returns whether the node serves a caller of `generation`.
    fn accepts(&self, generation: u64) -> bool;
}

impl AppliedState for MetaEngine {
    fn level(&self) -> FeatureLevel {
        self.view().level()
    }

    fn generation(&self) -> u64 {
        self.applied().map_or(0, |id| id.term / TERMS)
    }

    fn accepts(&self, generation: u64) -> bool {
        // Earlier releases name no generation.
        generation == self.generation() || self.level() < level::ROLES
    }
}

/// The current and the highest supported feature level of this node.
pub(crate) struct FeatureLevels {
    highest: FeatureLevel,
    /// Unset until the metadata is open.
    state: OnceLock<Arc<dyn AppliedState>>,
}

impl FeatureLevels {
    /// Creates the feature levels of a node whose release supports feature level `highest`.
    pub(crate) fn new(highest: FeatureLevel) -> Self {
        Self { highest, state: OnceLock::new() }
    }

    /// Takes the current feature level and the generation from `state` from now on.
    pub(crate) fn follow(&self, state: Arc<dyn AppliedState>) {
        self.state.get_or_init(|| state);
    }

    /// Returns the generation of the state that this node has applied.
    pub(crate) fn generation(&self) -> u64 {
        self.state.get().map_or(0, |state| state.generation())
    }

    /// Returns whether this node serves a caller of `generation`.
    pub(crate) fn accepts(&self, generation: u64) -> bool {
        self.state.get().is_none_or(|state| state.accepts(generation))
    }

    /// Returns the highest feature level that this release supports.
    pub(crate) fn highest(&self) -> FeatureLevel {
        self.highest
    }

    /// Returns the feature level of the state that this node has applied.
    pub(crate) fn own(&self) -> FeatureLevel {
        self.state.get().map_or(level::FIRST, |state| state.level())
    }
}

/// Returns the highest feature level that the sender of a message supports.
pub(super) fn highest_of(headers: &HeaderMap) -> FeatureLevel {
    let told = headers.get(HIGHEST).and_then(|value| value.to_str().ok()?.parse().ok());
    told.unwrap_or(level::FIRST)
}
