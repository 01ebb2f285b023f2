//! Tests the choice of placement groups, and the publication of topologies.

use std::path::PathBuf;

use meta::record::StorageClass;

use super::*;
use crate::disks::state::DiskState;
use crate::pools::StoredTable;
use crate::testing::{TestPool, opened_pools};

const WORKS: ObservedState = ObservedState::InService { full: false };
const FULL: ObservedState = ObservedState::InService { full: true };

/// Returns disks that are numbered from 0 and have the states `observed`, `per_node` of them on each node.
fn disks(observed: impl IntoIterator<Item = ObservedState>, per_node: u64) -> BTreeMap<DiskId, ClusterDisk> {
    let disk = |(observed, number): (ObservedState, u64)| {
        let state = DiskState::default().seen(observed);
        (DiskId(number.into()), ClusterDisk::remote(NodeId(number / per_node), PathBuf::new(), state, None))
    };
    observed.into_iter().zip(0..).map(disk).collect()
}

fn topology(pools: &[TestPool], observed: impl IntoIterator<Item = ObservedState>, per_node: u64) -> Topology {
    Topology::new(opened_pools(pools, per_node), Arc::default(), disks(observed, per_node))
}

fn stripe(number: u32) -> StripeId {
    StripeId { write_id: 7, number }
}

#[test]
fn stripes_find_a_group_while_disks_outside_of_it_make_up_for_those_that_fail() {
    let found = |failed: &[u64]| {
        let observed = (0..16).map(|disk| ObservedState::InService { full: failed.contains(&(disk / 4)) });
        topology(&[TestPool::standard((8, 4), 16)], observed, 4).choose(PoolId::FIRST, stripe(0)).is_ok()
    };
    assert!(found(&[]));
    for node in 0..4 {
        assert!(found(&[node]), "node {node} down: 12 disks are left, 10 are needed");
    }
    assert!(!found(&[0, 1]), "8 disks are left");
}

#[test]
fn the_disks_count_as_full_only_if_no_missing_node_would_help() {
    let silent = ObservedState::Unreachable { full: false };
    for (observed, reason) in [
        ([silent, silent, WORKS, WORKS, WORKS, WORKS], NoGroup::TooFewDisks),
        ([silent, silent, FULL, FULL, FULL, FULL], NoGroup::TooFewDisks),
        ([silent, FULL, WORKS, WORKS, WORKS, WORKS], NoGroup::TooFewDisks),
        ([silent, FULL, FULL, WORKS, WORKS, WORKS], NoGroup::DisksFull),
        ([FULL, FULL, WORKS, WORKS, WORKS, WORKS], NoGroup::DisksFull),
    ] {
        let topology = topology(&[TestPool::standard((4, 2), 6)], observed, 2);
        assert_eq!(topology.choose(PoolId::FIRST, stripe(0)).err(), Some(reason), "{observed:?}");
    }
}

#[test]
fn a_node_is_down_whatever_was_wrong_with_its_disks_before() {
    let is_down = |observed| topology(&[TestPool::standard((1, 1), 2)], observed, 2).is_down(NodeId(0));
    let silent = ObservedState::Unreachable { full: false };
    assert!(is_down([silent, silent]) && is_down([ObservedState::Absent, silent]));
    assert!(!is_down([WORKS, WORKS]) && !is_down([ObservedState::Absent, WORKS]));
}

#[test]
fn a_stripe_gets_a_group_of_the_requested_pool() {
    let topology = topology(&[TestPool::standard((4, 2), 6), TestPool::standard((1, 1), 2)], [WORKS; 6], 6);
    for (pool, shards) in [(PoolId(0), 6), (PoolId(1), 2)] {
        let (group, row) = topology.choose(pool, stripe(0)).unwrap();
        assert_eq!((group.pool(), row.slots.len(), topology.group(group)), (pool, shards, Some(row)));
    }
    assert_eq!(topology.choose(PoolId(2), stripe(0)), Err(NoGroup::NoPool));
    assert_eq!(topology.choose_complete(PoolId(2), stripe(0)), Err(NoGroup::NoPool));
    assert_eq!((topology.standard_table().pool(), topology.widest_shard_count()), (PoolId(1), 6));
    assert!(topology.has_slot(DiskId(5)) && !topology.has_slot_in(PoolId(1), DiskId(5)));
}

#[test]
fn a_complete_group_has_no_disk_that_refuses_shards() {
    let with_first = |first, count| {
        let observed = (0..count).map(|disk| if disk == 0 { first } else { WORKS });
        topology(&[TestPool::standard((4, 2), count)], observed, count)
    };
    let spacious = with_first(FULL, 7);
    for number in 0..500 {
        let (_, row) = spacious.choose_complete(PoolId::FIRST, stripe(number)).unwrap();
        assert!(!row.slots.contains(&Slot::Stable(DiskId(0))));
    }
    for (first, reason) in [(FULL, NoGroup::DisksFull), (ObservedState::Absent, NoGroup::TooFewDisks)] {
        let tight = with_first(first, 6);
        assert!(tight.choose(PoolId::FIRST, stripe(0)).is_ok());
        assert_eq!(tight.choose_complete(PoolId::FIRST, stripe(0)), Err(reason));
    }
}

#[test]
fn disks_of_another_kind_do_not_make_up_a_write_quorum() {
    let on_ssds = TestPool { class: StorageClass::StandardIa, profile: (1, 1), disks: 2, disk_kind: Some("ssd") };
    let pools = opened_pools(&[TestPool::standard((1, 1), 3), on_ssds], 3);
    let is_writable = |ssds: u128| {
        let disk_kinds = (0..ssds).map(|disk| (DiskId(disk), "ssd".to_owned())).collect();
        let labels = Arc::new(Labels { disk_kinds, ..Labels::default() });
        Topology::new(pools.clone(), labels, disks([FULL, WORKS, WORKS], 3)).choose(PoolId(1), stripe(0)).is_ok()
    };
    assert!(is_writable(3) && !is_writable(2));
}

#[test]
fn a_table_is_neither_replaced_by_an_older_one_nor_revived() {
    let pools = opened_pools(&[TestPool::standard((1, 1), 2), TestPool::standard((1, 0), 2)], 2);
    let publisher = Publisher::new(pools.clone(), disks([WORKS; 2], 2));
    let mut table = publisher.current().table_of(PoolId::FIRST).unwrap().as_ref().clone();
    table.raise_epochs();
    let newer = StoredTable { table: Arc::new(table), version: 2 };
    publisher.set_table(&newer);
    let subscriber = publisher.subscribe();
    publisher.set_pools(pools.clone(), Labels::default());
    assert!(!subscriber.has_changed().unwrap());
    assert_eq!(publisher.current().table_of(PoolId::FIRST), Some(&newer.table));

    let mut classes = pools.classes().as_ref().clone();
    classes.pools.remove(&PoolId::FIRST);
    publisher.set_pools(Pools::of(classes, vec![pools.standard().table.as_ref().clone()]), Labels::default());
    publisher.set_table(&StoredTable { version: 3, ..newer });
    assert_eq!(publisher.current().table_of(PoolId::FIRST), None);
}
