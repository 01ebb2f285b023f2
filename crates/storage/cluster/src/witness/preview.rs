//! [`Preview`]: what some mirrors contain, read without changing them.

use std::path::PathBuf;
use std::sync::Arc;

use env::{Env, OverlayFiles, UnixMillis};
use meta::{View, query};
use meta_engine::{MetaConfig, MetaEngine, Opened};
use placement::NodeId;

use super::voters::Position;
use crate::disks::{Roster, roster_name};
use crate::documents;
use crate::error::Result;
use crate::raft::offline::replay;

/// The state that a start from some mirrors would have.
#[derive(Clone, Debug)]
pub(super) struct Preview {
    pub(super) position: Position,
    /// The node's disks. `None` if the state is too damaged to read them.
    pub(super) roster: Option<Roster>,
    /// The number of current objects.
    pub(super) object_count: Option<u64>,
    /// The time of the last change, which may be one of the node's own.
    pub(super) changed_at: Option<UnixMillis>,
}

/// Returns an environment whose changes to files stay in memory.
pub(crate) fn transient(env: &Env) -> Env {
    Env { files: Arc::new(OverlayFiles::new(env.files.clone())), ..env.clone() }
}

impl Preview {
    /// Opens the `mirrors` of `node` in memory, and applies their whole log. The outer error is that of the opening.
    pub(super) async fn of(
        env: &Env,
        config: MetaConfig,
        node: NodeId,
        mirrors: &[PathBuf],
    ) -> meta_engine::Result<Result<Self>> {
        assert!(!mirrors.is_empty(), "an engine without a mirror would be a new one");
        let opened = MetaEngine::open(&transient(env), mirrors, MetaConfig { is_transient: true, ..config }).await?;
        let engine = opened.engine.clone();
        let preview = env.blocking(move || Self::read(&opened, node)).await;
        engine.close().await;
        Ok(preview)
    }

    fn read(opened: &Opened, node: NodeId) -> Result<Self> {
        let position = Position::read(opened)?;
        let view = replay(opened).ok().map(|()| opened.engine.view());
        Ok(Self {
            position,
            roster: view.as_ref().and_then(|view| documents::read(view.as_ref(), &roster_name(node)).ok()),
            object_count: view.as_ref().and_then(|view| count_objects(view.as_ref()).ok()),
            changed_at: view.and_then(|view| query::last_change(view.as_ref()).ok()?),
        })
    }
}

/// Returns the number of current objects. Blocks.
pub(crate) fn count_objects(view: &dyn View) -> meta::Result<u64> {
    let buckets = query::list_buckets(view, "", "", usize::MAX)?.buckets;
    buckets.iter().map(|bucket| Ok(query::bucket_usage(view, bucket.id)?.objects)).sum()
}
