//! Fetching the snapshot of another node: [`prolly::sync`] over all trees, with the network left to the caller.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::Clock;
use meta::TreeId;
use parking_lot::Mutex;
use prolly::sync::{Goal, Walk};
use prolly::{PackWriter, RootRef};

use super::MetaEngine;
use super::base::Base;
use super::snapshot_source::{OfferedTree, PageRequest, SnapshotHeader};
use crate::error::{Error, Result};

/// What was fetched is kept this long for a fetch that goes on with it.
const IDLE_TIME: Duration = Duration::from_secs(600);

/// What [`PageSource::pages`] returns.
pub type PagesFuture<'a> = Pin<Box<dyn Future<Output = Result<Bytes>> + Send + 'a>>;

/// Carries requests to the node that has a snapshot: [`MetaEngine::serve`] answers them there.
pub trait PageSource: Send + Sync {
    /// The answer to `request`. Its errors end the fetch; what was fetched is kept for the next one.
    fn pages(&self, request: PageRequest) -> PagesFuture<'_>;
}

/// A snapshot of which every page is here, in packs that nothing names yet. Dropped, these are removed again.
pub struct FetchedSnapshot {
    pub(super) header: SnapshotHeader,
    pub(super) roots: Vec<(TreeId, RootRef)>,
    /// What was fetched.
    pub(super) writer: PackWriter,
    /// Where the pages are that were here already.
    pub(super) base: Arc<Base>,
}

impl FetchedSnapshot {
    /// What tells of it.
    pub fn header(&self) -> &SnapshotHeader {
        &self.header
    }
}

/// A fetch that is under way, or was broken off.
struct Progress {
    header: SnapshotHeader,
    trees: Vec<TreeId>,
    walk: Walk,
    writer: PackWriter,
    base: Arc<Base>,
    used_at: Duration,
}

impl Progress {
    fn new(header: SnapshotHeader, base: Arc<Base>, now: Duration) -> Result<Self> {
        let (trees, goals) = goals_of(&header, &base)?;
        let ground = base.ground();
        let walk = Walk::new(ground.schema.clone(), ground.packs.clone(), goals)?;
        let writer = ground.packs.writer();
        Ok(Self { header, trees, walk, writer, base, used_at: now })
    }

    /// Goes to another snapshot, with what was fetched.
    fn redirect(self, header: SnapshotHeader) -> Result<Self> {
        let (trees, goals) = goals_of(&header, &self.base)?;
        Ok(Self { header, trees, walk: self.walk.redirect(goals)?, ..self })
    }

    fn finish(self) -> Result<FetchedSnapshot> {
        let Self { header, trees, walk, writer, base, .. } = self;
        let roots = walk.roots().ok_or(meta::Error::Inconsistent("a fetch ended before everything was there"))?;
        Ok(FetchedSnapshot { header, roots: trees.into_iter().zip(roots).collect(), writer, base })
    }
}

fn goals_of(header: &SnapshotHeader, base: &Base) -> Result<(Vec<TreeId>, Vec<Goal>)> {
    let trees = header.trees()?;
    let relatives: BTreeMap<TreeId, TreeId> = trees.iter().filter_map(|tree| Some((tree.id, tree.relative?))).collect();
    let related: BTreeSet<TreeId> = relatives.iter().flat_map(|(copy, relative)| [*copy, *relative]).collect();
    // A local tree that cannot be opened is fetched like one that is not there.
    let local_root = |id| base.tree(id).map_or_else(|_| *base.ground().empty_tree().root(), |tree| *tree.root());
    let goal = |OfferedTree { id, root: remote, .. }| {
        let (mut nearest, mut local) = (id, local_root(id));
        // What is not here is mostly like something that is. Relatives are older, so this ends.
        while local.is_empty()
            && let Some(relative) = relatives.get(&nearest).copied().filter(|relative| *relative < nearest)
        {
            (nearest, local) = (relative, local_root(relative));
        }
        (id, Goal { local, remote, is_related: related.contains(&id) })
    };
    Ok(trees.into_iter().map(goal).unzip())
}

/// The one fetch of a node.
pub(super) struct Fetching {
    clock: Arc<dyn Clock>,
    /// Held by whoever carries messages.
    pub(super) turn: tokio::sync::Mutex<()>,
    progress: Mutex<Option<Progress>>,
}

impl Fetching {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, turn: tokio::sync::Mutex::new(()), progress: Mutex::new(None) }
    }

    /// Begins to fetch the snapshot of `header`, or goes on with it. Blocks.
    pub(super) fn begin(&self, header: &SnapshotHeader, base: Arc<Base>) -> Result<()> {
        let mut progress = self.progress.lock();
        let begun = match progress.take() {
            Some(progress) if progress.header == *header => progress,
            Some(progress) => progress.redirect(header.clone())?,
            None => Progress::new(header.clone(), base, self.clock.monotonic())?,
        };
        *progress = Some(begun);
        Ok(())
    }

    /// The next request, or everything. Blocks.
    pub(super) fn step(&self) -> Result<Step> {
        let mut slot = self.progress.lock();
        let mut progress = slot.take().ok_or(Error::SnapshotGone)?;
        progress.used_at = self.clock.monotonic();
        match progress.walk.request() {
            Some(wants) => {
                let number = progress.header.number();
                *slot = Some(progress);
                Ok(Step::Ask(PageRequest { number, wants }))
            }
            None => Ok(Step::Done(Box::new(progress.finish()?))),
        }
    }

    /// Takes an answer. Blocks.
    pub(super) fn take(&self, answer: Bytes) -> Result<()> {
        let mut slot = self.progress.lock();
        let mut progress = slot.take().ok_or(Error::SnapshotGone)?;
        let taken = progress.walk.take(answer, &mut progress.writer);
        // A pack that failed is of no use any more; a bad answer has changed nothing.
        if matches!(taken, Ok(()) | Err(prolly::Error::Malformed { .. } | prolly::Error::Gone)) {
            *slot = Some(progress);
        }
        Ok(taken?)
    }

    /// Lets go of what nobody goes on with.
    pub(super) fn expire(&self) {
        // Whoever holds the lock is fetching.
        let Some(mut progress) = self.progress.try_lock() else { return };
        let now = self.clock.monotonic();
        if progress.as_ref().is_some_and(|progress| progress.used_at + IDLE_TIME <= now) {
            *progress = None;
        }
    }
}

impl MetaEngine {
    /// Fetches what this node lacks of a snapshot. Applying goes on meanwhile. One fetch runs at a time, others
    /// wait for it. Dropped or failed, it has cost nothing but the last answer: the next one, of the same snapshot or a
    /// newer one, does not fetch again what came.
    ///
    /// # Errors
    ///
    /// What `source` reports; [`Error::Trees`] when it does not send what was asked for, or nothing can be written.
    pub async fn fetch_snapshot(&self, header: &SnapshotHeader, source: &dyn PageSource) -> Result<FetchedSnapshot> {
        self.fetch_snapshot_beside(self.core.current().base.clone(), header, source).await
    }

    /// Fetches what `base` lacks of a snapshot.
    pub(super) async fn fetch_snapshot_beside(
        &self,
        base: Arc<Base>,
        header: &SnapshotHeader,
        source: &dyn PageSource,
    ) -> Result<FetchedSnapshot> {
        let _turn = self.core.fetching.turn.lock().await;
        let (core, header) = (self.core.clone(), header.clone());
        self.env.blocking(move || core.fetching.begin(&header, base)).await?;
        loop {
            let core = self.core.clone();
            let request = match self.env.blocking(move || core.fetching.step()).await? {
                Step::Ask(request) => request,
                Step::Done(fetched) => return Ok(*fetched),
            };
            let answer = source.pages(request).await?;
            let core = self.core.clone();
            self.env.blocking(move || core.fetching.take(answer)).await?;
        }
    }
}

/// What a fetch needs next.
pub(super) enum Step {
    Ask(PageRequest),
    Done(Box<FetchedSnapshot>),
}
