//! Storage classes, their pools, and the rewriter that moves data between pools. Timestamps are in milliseconds since
//! the Unix epoch.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::cluster::Losses;
use crate::words::words;

/// The names of all storage classes.
pub const CLASS_NAMES: [&str; 8] = [
    "STANDARD",
    "REDUCED_REDUNDANCY",
    "STANDARD_IA",
    "INTELLIGENT_TIERING",
    "ONEZONE_IA",
    "GLACIER_IR",
    "GLACIER",
    "DEEP_ARCHIVE",
];

/// The defined storage classes, with the figures of the rewriter's last pass.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Classes {
    /// The defined storage classes. A class that is not listed uses the pool of `STANDARD`.
    pub classes: Vec<Class>,
    /// The pools that were replaced and still exist, because their data is being rewritten.
    pub closed_pools: Vec<Pool>,
    /// The time at which the sizes were counted. Null until a pass has completed, and the sizes are then zero.
    pub counted: Option<u64>,
    /// The progress of the rewriter.
    pub rewrite: Rewrite,
    /// A better erasure code for `STANDARD` on the present disks. Null if there is none.
    pub suggestion: Option<Suggestion>,
}

impl Classes {
    /// Returns whether the sizes stay missing or out of date until a count is requested. The rewriter does no passes in
    /// a store with a single pool.
    pub fn needs_count(&self) -> bool {
        self.counted.is_none() || self.classes.len() + self.closed_pools.len() == 1
    }
}

/// A defined storage class.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Class {
    /// The name of the storage class, such as `STANDARD_IA`.
    pub name: String,
    /// The open pool of the storage class, to which its data is written.
    pub pool: Pool,
    /// The size of the data of the storage class in all pools, in bytes. Objects up to 16 KiB are not counted, because
    /// they are stored in the metadata.
    pub bytes: u64,
    /// The number of objects and parts of the storage class.
    pub writes: u64,
    /// The size of the data of the storage class that has yet to be rewritten, in bytes.
    pub bytes_left: u64,
}

/// A pool: a placement table with one erasure code, or a remote tier.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Pool {
    /// The pool number. Numbers are never reused.
    pub id: u16,
    /// The storage class that opened the pool.
    pub class: String,
    /// The state of the pool.
    pub state: PoolState,
    /// The way in which the pool stores data.
    #[serde(flatten)]
    pub medium: Medium,
    /// The size of the data in the pool, in bytes.
    pub bytes: u64,
    /// The space that the pool's data occupies, with parity and after compression, in bytes.
    pub stored_bytes: u64,
    /// The further losses that are tolerated while the pool's data remains readable. Null for a tier, and if some data
    /// may already be unreadable.
    pub tolerance: Option<Losses>,
}

words! {
    /// The state of a pool.
    PoolState {
        /// The pool receives the new data of its storage class.
        Open = "open",
        /// The pool was replaced. Its data is being rewritten, and writes that began in it can still complete.
        Closed = "closed",
        /// The pool accepts no writes, and is dropped when it is empty.
        Sealed = "sealed",
    }
}

/// The way in which a pool stores data: on the cluster's disks, or at a remote tier.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Medium {
    /// The erasure code, as data and parity shards, such as `4+2`. Null for a tier.
    pub erasure: Option<String>,
    /// The kind of disks that the pool uses. Null if it uses all disks, and for a tier.
    pub disk_kind: Option<String>,
    /// Whether the pool compresses data with LZ4.
    pub compress: bool,
    /// Whether the erasure code is required to tolerate the loss of a rack.
    pub survive_rack: bool,
    /// The URL of the tier. Null for a pool on the cluster's disks.
    pub tier: Option<String>,
}

/// Formats a pool's settings as a short list, such as `8+4, hdd, lz4`.
impl fmt::Display for Medium {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [
            self.tier.as_deref(),
            self.erasure.as_deref(),
            self.disk_kind.as_deref(),
            self.compress.then_some("lz4"),
            self.survive_rack.then_some("survives a rack"),
        ];
        formatter.pad(&parts.into_iter().flatten().collect::<Vec<_>>().join(", "))
    }
}

/// The progress of the rewriter on all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Rewrite {
    /// Whether all data is in the pool of its storage class, no closed pool is left, and the metadata has its mirrors.
    pub finished: bool,
    /// Whether only unreadable objects keep the rewrite from finishing.
    pub stuck: bool,
    /// The size of the data that has yet to be rewritten, in bytes.
    pub bytes_left: u64,
    /// The number of closed pools that have yet to be dropped.
    pub pools_left: u64,
    /// The size of the data that has been rewritten, in bytes.
    pub bytes_done: u64,
    /// The recent throughput of the rewriter, in bytes per second. Null if nothing was rewritten recently.
    pub rate: Option<u64>,
    /// The rate limit of the rewriter, in bytes per second. Null if none is set.
    pub rate_max: Option<u64>,
    /// The estimated time until all data is rewritten. Null if no estimate is available.
    pub seconds_left: Option<u64>,
    /// The reason why no data is being rewritten, as a human-readable phrase. Null if nothing prevents it.
    pub obstacle: Option<String>,
    /// Whether the metadata of every node has all its mirrors.
    pub mirrors_complete: bool,
    /// The number of objects and parts that cannot be rewritten, because they cannot be read.
    pub unreadable_count: u64,
    /// A sample of the objects that cannot be rewritten, as `bucket/key`.
    pub unreadable_objects: Vec<String>,
}

impl Rewrite {
    /// Returns whether data or closed pools are left. Without them, a rewrite is unfinished only while metadata mirrors
    /// are missing or a node does not respond.
    pub fn has_work(&self) -> bool {
        0 < self.bytes_left || 0 < self.pools_left
    }

    /// Describes the remaining work in one line. `size` formats bytes, and `span` formats seconds.
    pub fn summary(&self, size: fn(u64) -> String, span: fn(u64) -> String) -> String {
        match (self.bytes_left, &self.obstacle) {
            _ if self.finished => "all data is in the pool of its storage class".to_owned(),
            (0, None) => "checking for remaining data".to_owned(),
            (0, Some(obstacle)) => format!("waiting, because {obstacle}"),
            (left, Some(obstacle)) => format!("{} left, but {obstacle}", size(left)),
            (left, None) => {
                let rate = self.rate.map(|rate| format!(", at {}/s", size(rate))).unwrap_or_default();
                let time = self.seconds_left.map(|left| format!(", time left: about {}", span(left)));
                format!("{} left{rate}{}", size(left), time.unwrap_or_default())
            }
        }
    }
}

/// An erasure code for `STANDARD` that makes better use of the present disks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Suggestion {
    /// The suggested erasure code, such as `4+2`.
    pub erasure: String,
    /// The command that changes `STANDARD` to the suggested erasure code.
    pub command: String,
    /// Whether reads and writes would continue without any one node, which they do not with the present erasure code.
    #[serde(default)]
    pub adds_node_tolerance: bool,
    /// Whether the store makes the change by itself, if the data fits and loses no parity. The command pins the code.
    #[serde(default)]
    pub automatic: bool,
}

/// A request to set the rate limit of the rewriter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RewriteRate {
    /// The rate limit of the rewriter, in bytes per second. 0 means no limit.
    pub rate: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_medium_lists_only_the_settings_that_are_set() {
        let plain = Medium { erasure: Some("8+4".into()), ..Medium::default() };
        let cold = Medium { disk_kind: Some("hdd".into()), compress: true, ..plain.clone() };
        let tier = Medium { tier: Some("https://s3.example.com/cold".into()), ..Medium::default() };
        let texts = [plain, cold, tier].map(|medium| medium.to_string());
        assert_eq!(texts, ["8+4", "8+4, hdd, lz4", "https://s3.example.com/cold"]);
    }

    #[test]
    fn the_summary_of_a_rewrite_gives_the_obstacle_in_place_of_an_estimate() {
        let idle = Rewrite::default();
        let running = Rewrite { bytes_left: 90, rate: Some(9), seconds_left: Some(10), ..idle.clone() };
        for (rewrite, expected) in [
            (Rewrite { finished: true, ..idle.clone() }, "all data is in the pool of its storage class"),
            (Rewrite { obstacle: Some("node 2 is down".into()), ..idle.clone() }, "waiting, because node 2 is down"),
            (idle, "checking for remaining data"),
            (running.clone(), "90 B left, at 9 B/s, time left: about 10 s"),
            (Rewrite { obstacle: Some("it is paused".into()), ..running }, "90 B left, but it is paused"),
        ] {
            assert_eq!(rewrite.summary(|size| format!("{size} B"), |seconds| format!("{seconds} s")), expected);
        }
    }
}
