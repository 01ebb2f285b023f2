//! [`Round`]: changes one key, and reads it through all nodes before, during and after the change.

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, join_all};

use crate::key::{Key, Read};
use crate::node::Node;
use crate::register::Value;

/// Object sizes below and above the 16 KiB that are stored in the metadata.
const INLINE_SIZE: usize = 1 << 10;
const CODED_SIZE: usize = 128 << 10;

/// The way in which a key changes. Only one workload deletes, because a deletion that timed out can hide a loss.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Workload {
    /// Overwrites an inline object.
    Inline,
    /// Overwrites an erasure-coded object.
    Coded,
    /// Races overwrites with `If-Match`.
    Swap,
    /// Races creations with `If-None-Match`, and deletes the object in the next round.
    Create,
}

impl Workload {
    pub(crate) const ALL: [Self; 4] = [Self::Inline, Self::Coded, Self::Swap, Self::Create];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Inline => "inline",
            Self::Coded => "erasure-coded",
            Self::Swap => "compare-and-swap",
            Self::Create => "create-and-delete",
        }
    }
}

/// One round, which sends at most four reads to each node, and three writes.
pub(crate) struct Round<'a> {
    pub(crate) workload: Workload,
    pub(crate) key: &'a Key<'a>,
    pub(crate) nodes: &'a [Node<'a>],
    pub(crate) writer: &'a Node<'a>,
    /// The node that receives the second write of a race.
    pub(crate) rival: &'a Node<'a>,
    /// Whether a race writes erasure-coded objects.
    pub(crate) is_race_coded: bool,
}

impl Round<'_> {
    /// Returns the previous value of the key if a write was acknowledged and a later read was checked.
    pub(crate) async fn run(&self) -> Option<Value> {
        // The write would hide a loss that has occurred since the previous round.
        if !any(self.reads(&[Read::Get])).await || !self.writer.is_up.get() {
            return None;
        }
        let before = self.key.last_read.get();
        // A slow concurrent read must not delay the reads that follow the acknowledgement.
        let change = async { self.write(before).await & any(self.reads(&[Read::Get, Read::List])).await };
        let (is_checked, _) = tokio::join!(change, any(self.reads(&[Read::Head])));
        if is_checked && self.is_race(before) && self.writer.is_up.get() {
            // A node that ignores conditions passes a race if it is first. This condition is outdated for certain.
            self.key.put(self.writer, INLINE_SIZE, Some(before)).await;
        }
        is_checked.then_some(before)
    }

    fn is_race(&self, before: Value) -> bool {
        self.workload == Workload::Swap || (self.workload == Workload::Create && before == Value::Absent)
    }

    fn write(&self, before: Value) -> LocalBoxFuture<'_, bool> {
        let Self { key, writer, rival, .. } = self;
        match self.workload {
            Workload::Inline => Box::pin(key.put(writer, INLINE_SIZE, None)),
            Workload::Coded => Box::pin(key.put(writer, CODED_SIZE, None)),
            _ if self.is_race(before) => {
                let size = if self.is_race_coded { CODED_SIZE } else { INLINE_SIZE };
                let rival = if rival.is_up.get() { rival } else { writer };
                let (one, other) = (key.put(writer, size, Some(before)), key.put(rival, size, Some(before)));
                Box::pin(any(vec![Box::pin(one), Box::pin(other)]))
            }
            _ => Box::pin(key.delete(writer)),
        }
    }

    fn reads(&self, kinds: &[Read]) -> Vec<LocalBoxFuture<'_, bool>> {
        let mut reads: Vec<LocalBoxFuture<'_, bool>> = Vec::new();
        for node in self.nodes.iter().filter(|node| node.is_up.get()) {
            for kind in kinds {
                reads.push(Box::pin(self.key.read(node, *kind)));
            }
        }
        reads
    }
}

/// Reads `key` after its last round, and returns whether there was a response to check.
pub(crate) async fn read_last(key: &Key<'_>, nodes: &[Node<'_>]) -> bool {
    let read = |is_wanted: fn(&Node<'_>) -> bool| {
        any(nodes.iter().filter(|node| is_wanted(node)).map(|node| key.read(node, Read::Get).boxed_local()).collect())
    };
    // The second attempt includes nodes that have just timed out.
    read(|node| node.is_up.get()).await || read(|node| node.has_bucket.get()).await
}

/// Runs all requests concurrently, and returns whether any has succeeded.
async fn any(requests: Vec<LocalBoxFuture<'_, bool>>) -> bool {
    join_all(requests).await.contains(&true)
}
