//! Model checks of protocols that ordinary tests cannot exhaust. Every interleaving of a small scope is explored.
//!
//! [`commit`] covers PUT, overwrite and garbage collection by intent epochs. [`slot_move`] covers a slot that changes
//! disks during writes, with fences and a shard audit (census). [`multipart`] covers completing and aborting an upload.
//! [`packs`] covers the garbage collection of metadata packs. [`table_catalog`] covers commits and sweeps of tables.
//! [`table_merge`] covers their restores and merges. [`master_key`] and [`ca_rotation`] cover the rotations of the
//! master key and of the certificate authority, with seeded random histories.
//! [`speculation`] covers a write that is authorized on the state of a lagging node.
//! [`minio_volume`] covers the conversion, rollback and freeing of a MinIO volume, with seeded random histories.
//! [`storage_nodes`] covers nodes without object metadata, during take-overs and with restored images.
//! [`erasure`] covers the erasure of a removed disk, which can be added again, with crashes and a restored image.
//!
//! Each step names the function that it models. Each model has mutations that disable one rule. The checker must find a
//! violation for each, which shows that the model can detect errors.
//!
//! The log is modeled as a single sequence of entries. The correctness of Raft is left to openraft.

mod ca_rotation;
mod commit;
mod erasure;
mod master_key;
mod minio_volume;
mod multipart;
mod packs;
mod slot_move;
mod speculation;
mod storage_nodes;
mod table_catalog;
mod table_merge;

use std::fmt::Debug;
use std::hash::Hash;

use stateright::{Checker, HasDiscoveries, Model};

/// Returns whether `STONECROP_TEST_CASES` is above 1, which selects larger scopes.
fn is_long_run() -> bool {
    #[expect(clippy::disallowed_methods, reason = "a longer run is asked for from outside")]
    let factor = std::env::var("STONECROP_TEST_CASES").ok().and_then(|text| text.parse::<u64>().ok());
    factor.is_some_and(|factor| 1 < factor)
}

/// Asserts that the properties hold over all states of `model`. Returns the number of states.
fn check_holds<M>(name: &str, model: M) -> usize
where
    M: Model + Send + Sync + 'static,
    M::State: Clone + Debug + Hash + PartialEq + Send + Sync,
    M::Action: Clone + Debug + PartialEq,
{
    let checker = model.checker().threads(2).spawn_bfs().join();
    println!("{name}: {} states, {} steps deep", checker.unique_state_count(), checker.max_depth());
    checker.assert_properties();
    checker.unique_state_count()
}

/// Asserts that some state of `model` violates the property `violated`.
fn check_fails<M>(name: &str, model: M, violated: &'static str)
where
    M: Model + Send + Sync + 'static,
    M::State: Clone + Debug + Hash + PartialEq + Send + Sync,
    M::Action: Clone + Debug + PartialEq,
{
    let checker = model.checker().threads(2).finish_when(HasDiscoveries::AllOf([violated].into())).spawn_bfs().join();
    let path = checker.discovery(violated).unwrap_or_else(|| panic!("{name}: nobody noticed that {violated:?} fails"));
    println!("{name}: {violated:?} fails after {} steps", path.into_actions().len());
}
