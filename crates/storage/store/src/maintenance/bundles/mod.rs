//! The packer: moves the bodies of small objects from the metadata into erasure-coded bundles (decision 0048).
//!
//! The packer keeps no durable state, so a restart or a change of leader only repeats some work. In reading order:
//!
//! * [`begin`] decides when bundling begins.
//! * [`pack`] writes the live members of one bundle as a new write.
//! * [`waiting`] packs the closed bundles, and [`sparse`] rewrites those that have dead members.
//! * [`salvage`] protects the readable members of bundles that have lost too many shards.
//! * [`unbundled`] counts and converts the small bodies that are still in the trees of their buckets.
//!
//! Invariants:
//!
//! * A write is proposed once, and only after it was read back. It is deleted only after a definite refusal.
//! * Any node may pack any bundle at any time. Apply refuses a write that is outdated.

mod begin;
mod pack;
mod salvage;
mod sparse;
mod unbundled;
mod waiting;

use std::sync::Arc;
use std::time::Duration;

use jobs::Group;
use meta::query;
use meta::record::{BundleId, Bundling};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::error::Result;
use crate::maintenance::Rewriter;
use crate::store::Store;

pub use sparse::{BundleSelection, Rewritten};
pub use unbundled::{Conversion, ConversionCursor, Unbundled};

/// The settings for bundles of small objects.
#[derive(Clone, Debug)]
pub struct BundleConfig {
    /// The last position of a bundle that is used. It takes effect when bundling begins.
    pub last_position: u8,
    /// The size of the metadata from which a store bundles although it does not survive the loss of a node, in bytes.
    pub metadata_size_min: u64,
    /// The time after the death of a member at which its bundle is rewritten, however few of its members are dead.
    pub dead_age_max: Duration,
}

impl Default for BundleConfig {
    fn default() -> Self {
        // Garbage collection and the search for old dead members take up to one day each, which makes 30 days.
        Self { last_position: u8::MAX, metadata_size_min: 4 << 30, dead_age_max: Duration::from_secs(28 * 24 * 3600) }
    }
}

/// The state of the bodies of small objects. Sizes count each body once, without parity and mirrors.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BundleReport {
    /// Whether new small objects go into bundles.
    pub is_bundling: bool,
    /// The bytes that wait in the metadata to be packed.
    pub waiting_bytes: u64,
    /// The live bytes in bundles.
    pub packed_bytes: u64,
    /// The bytes of deleted objects that bundles still hold.
    pub dead_bytes: u64,
}

/// Packs small bodies into bundles, and rewrites the bundles that have dead members. Clones share their state.
#[derive(Clone)]
pub struct Packer {
    shared: Arc<Shared>,
}

struct Shared {
    store: Store,
    rewriter: Rewriter,
    state: Mutex<State>,
    /// The locks that keep two callers on this node from doing the same work.
    packing: tokio::sync::Mutex<()>,
    rewriting: tokio::sync::Mutex<()>,
    count_requests: Notify,
    counted: Notify,
}

#[derive(Default)]
struct State {
    /// The first bundle that may have a waiting member, apart from restored members.
    first_waiting: BundleId,
    /// The last count of unbundled bodies, and the monotonic time from which it is out of date.
    unbundled: Option<(Unbundled, Duration)>,
}

impl Packer {
    pub(crate) fn new(store: Store, rewriter: Rewriter) -> Self {
        let shared = Shared {
            store,
            rewriter,
            state: Mutex::default(),
            packing: tokio::sync::Mutex::default(),
            rewriting: tokio::sync::Mutex::default(),
            count_requests: Notify::new(),
            counted: Notify::new(),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Starts the jobs of the packer.
    pub(crate) fn start(&self, group: &Group) {
        self.start_packing(group);
        self.start_rewriting(group);
        self.start_space_return(group);
        self.start_counts(group);
    }

    /// Returns the totals of this node's newest state. It contacts no other node.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn report(&self) -> Result<BundleReport> {
        let Some(Bundling { waiting_bytes, packed_bytes, dead_bytes, .. }) = self.bundling().await? else {
            return Ok(BundleReport::default());
        };
        Ok(BundleReport { is_bundling: true, waiting_bytes, packed_bytes, dead_bytes })
    }

    /// Returns the counter and the totals in this node's newest state.
    async fn bundling(&self) -> Result<Option<Bundling>> {
        let newest = self.store().cluster().consensus().newest();
        self.store().metadata().query_small(newest, |view| query::bundling(view)).await
    }

    fn store(&self) -> &Store {
        &self.shared.store
    }

    fn monotonic(&self) -> Duration {
        self.store().env().clock.monotonic()
    }

    async fn sleep(&self, duration: Duration) {
        self.store().env().clock.sleep(duration).await;
    }
}
