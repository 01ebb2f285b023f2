//! The feature levels that nodes exchange with every request and response.

use std::sync::{Arc, OnceLock};

use http::{HeaderMap, HeaderName};
use meta::level::{self, Level};
use meta_engine::MetaEngine;

/// The highest level that the sender reaches, in calls and answers, refusals too. Release 0.1 sends none.
pub(super) const HIGHEST: HeaderName = HeaderName::from_static("x-highest-level");

/// The levels of this node.
pub(crate) struct Levels {
    highest: Level,
    /// Nothing until the node has a state.
    engine: OnceLock<Arc<MetaEngine>>,
}

impl Levels {
    /// Of a node whose program reaches `highest`.
    pub(crate) fn new(highest: Level) -> Self {
        Self { highest, engine: OnceLock::new() }
    }

    /// Has the node's own level be that of the state in `engine` from now on.
    pub(crate) fn follow(&self, engine: Arc<MetaEngine>) {
        self.engine.get_or_init(|| engine);
    }

    /// The highest level that this node's program reaches.
    pub(crate) fn highest(&self) -> Level {
        self.highest
    }

    /// The level of the state that this node has applied.
    pub(crate) fn own(&self) -> Level {
        self.engine.get().map_or(level::FIRST, |engine| engine.view().level())
    }
}

/// The highest level that the sender of a call or an answer reaches.
pub(super) fn highest_of(headers: &HeaderMap) -> Level {
    let told = headers.get(HIGHEST).and_then(|value| value.to_str().ok()?.parse().ok());
    told.unwrap_or(level::FIRST)
}
