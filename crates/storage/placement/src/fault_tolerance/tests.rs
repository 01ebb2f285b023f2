//! Compares the calculated fault tolerance with a brute-force model for every set of missing disks in a small cluster,
//! and tests individual cases.

use super::*;
use crate::fleet::{DiskSpec, DiskState};
use crate::identity::Epoch;
use crate::planner::plan;
use crate::table::{Group, Move, Plan};

const NODES: u32 = 4;
const DISKS_PER_NODE: u32 = 4;
const DISKS: u32 = NODES * DISKS_PER_NODE;
/// The number of voters. Nodes 0 to 2 vote, as in every cluster of three or four nodes.
const VOTERS: u32 = 3;

/// A set of disks, as a bitmask.
type Disks = u32;

const ALL: Disks = (1 << DISKS) - 1;

fn node_of(disk: u32) -> u32 {
    disk / DISKS_PER_NODE
}

fn disks_of(node: u32) -> Disks {
    ((1 << DISKS_PER_NODE) - 1) << (node * DISKS_PER_NODE)
}

/// Returns the disks of a rack. Each rack has two nodes.
fn disks_in(rack: u32) -> Disks {
    disks_of(2 * rack) | disks_of(2 * rack + 1)
}

fn live(disk: u32) -> LiveDisk {
    let node = node_of(disk);
    let (rack, node_mirrors) = (RackId(node / 2), DISKS_PER_NODE as usize);
    LiveDisk { node: NodeId(node.into()), rack, device: disk.into(), node_mirrors, takes_shards: true }
}

fn table(profile: &str) -> Table {
    let spec = |disk: u32| {
        let LiveDisk { node, rack, .. } = live(disk);
        DiskSpec { id: DiskId(disk.into()), node, rack, weight: 1, state: DiskState::In }
    };
    let disks: Vec<DiskSpec> = (0..DISKS).map(spec).collect();
    let mut table = Table::vacant(profile.parse().unwrap(), disks.len());
    table.apply(&plan(&table, &disks)).unwrap();
    table
}

fn judge(table: &Table, answering: Disks) -> FaultTolerance {
    let answering = |disk: &u32| answering & 1 << disk != 0;
    let disks = (0..DISKS).filter(answering).map(|disk| (DiskId(disk.into()), live(disk))).collect();
    let mirrors = |node: u32| (0..DISKS).filter(answering).filter(|disk| node_of(*disk) == node).count();
    let voters = (0..VOTERS).filter(|node| 0 < mirrors(*node));
    let voters = voters.map(|node| LiveVoter { rack: RackId(node / 2), mirrors: mirrors(node) });
    FaultTolerance::of(table, &disks, &Voters { count: VOTERS as usize, live: voters.collect(), witnesses: None })
}

/// For every set of reachable disks, computes how many more `domains` may fail in the worst case while `is_served`
/// holds, or -1 if it does not hold. Uses dynamic programming: removing a domain gives a smaller bitmask.
fn bearable_by_trial(domains: &[Disks], is_served: impl Fn(Disks) -> bool) -> Vec<i8> {
    let mut bearable: Vec<i8> = Vec::with_capacity(1 << DISKS);
    for answering in 0..=ALL {
        let without = domains.iter().filter(|domain| answering & **domain != 0);
        let least = without.map(|domain| bearable[(answering & !domain) as usize]).min();
        bearable.push(if is_served(answering) { least.unwrap_or(-1) + 1 } else { -1 });
    }
    bearable
}

/// Computes the tolerated failures of disks, nodes and racks by brute force, with `bearable_by_trial`.
fn losses_by_trial(is_served: impl Fn(Disks) -> bool + Copy) -> [Vec<i8>; 3] {
    [
        bearable_by_trial(&(0..DISKS).map(|disk| 1 << disk).collect::<Vec<_>>(), is_served),
        bearable_by_trial(&(0..NODES).map(disks_of).collect::<Vec<_>>(), is_served),
        bearable_by_trial(&(0..2).map(disks_in).collect::<Vec<_>>(), is_served),
    ]
}

fn numbers(losses: Option<Losses>) -> [i8; 3] {
    losses.map_or([-1; 3], |Losses { disks, nodes, racks }| {
        [disks, nodes, racks].map(|count| i8::try_from(count).unwrap())
    })
}

#[test]
fn every_set_of_missing_disks_is_judged_as_by_trying_out_all_losses() {
    for profile in ["8+4", "2+2"] {
        let table = table(profile);
        let (data, quorum) = (u32::from(table.profile().data()), table.profile().write_quorum());
        let bits = |group: &Group| group.slots.iter().fold(0, |bits, slot| bits | 1 << slot.write_target().unwrap().0);
        let mut groups: Vec<Disks> = table.groups().map(|(_, group)| bits(group)).collect();
        groups.sort_unstable();
        groups.dedup();
        let decides = |answering| 2 <= (0..VOTERS).filter(|voter| answering & disks_of(*voter) != 0).count();
        let has_data = |answering: Disks| move |group: &Disks| data <= (group & answering).count_ones();
        let reads = |answering| decides(answering) && groups.iter().all(has_data(answering));
        let writes = |answering: Disks| {
            decides(answering) && quorum <= answering.count_ones() as usize && groups.iter().any(has_data(answering))
        };
        let readable = losses_by_trial(reads);
        let both = losses_by_trial(|answering| reads(answering) && writes(answering));
        for answering in 0..=ALL {
            let found = judge(&table, answering);
            let expected = |model: &[Vec<i8>; 3]| [0, 1, 2].map(|kind: usize| model[kind][answering as usize]);
            assert_eq!(numbers(found.reads), expected(&readable), "{profile}, {answering:016b} answer: reads");
            assert_eq!(found.writes.is_some(), writes(answering), "{profile}, {answering:016b} answer: writes");
            let served = found.reads.zip(found.writes).map(|(reads, writes)| reads.and(writes));
            assert_eq!(numbers(served), expected(&both), "{profile}, {answering:016b} answer: both");
        }
    }
}

#[test]
fn directories_on_one_file_system_are_one_disk() {
    let table = table("8+4");
    let voters = Voters { count: 3, live: vec![LiveVoter { rack: RackId(0), mirrors: 3 }; 3], witnesses: None };
    let bears = |device: fn(u32) -> u64| {
        let disks = (0..DISKS).map(|disk| (DiskId(disk.into()), LiveDisk { device: device(disk), ..live(disk) }));
        FaultTolerance::of(&table, &disks.collect(), &voters).reads.unwrap().disks
    };
    assert_eq!(bears(|disk| disk.into()), 4);
    assert_eq!(bears(|disk| (disk / 2).into()), 2, "two directories a file system");
    assert_eq!(bears(|_| 0), 1, "one file system a node");
}

#[test]
fn metadata_is_lost_with_its_mirrors() {
    let table = table("8+4");
    let disks = (0..DISKS).map(|disk| (DiskId(disk.into()), live(disk))).collect();
    let bears = |count, mirrors: &[usize]| {
        let live = mirrors.iter().map(|mirrors| LiveVoter { rack: RackId(0), mirrors: *mirrors }).collect();
        numbers(FaultTolerance::of(&table, &disks, &Voters { count, live, witnesses: None }).reads)
    };
    assert_eq!(bears(1, &[3]), [2, 0, 0], "the only voter has it on three disks");
    assert_eq!(bears(3, &[3, 3, 3]), [4, 1, 0]);
    assert_eq!(bears(3, &[1, 1, 3]), [1, 1, 0]);
    assert_eq!(bears(3, &[3, 3]), [2, 0, 0], "the next voter is one too many");
    assert_eq!(bears(3, &[3]), [-1; 3], "nobody decides");
}

#[test]
fn a_slot_that_moves_is_lost_with_either_disk_and_full_disks_take_nothing() {
    let mut table = table("2+2");
    let group = table.groups().next().unwrap().0;
    let before = table.group(group).unwrap().slots[0];
    let Slot::Stable(from) = before else { panic!("nothing moves yet") };
    let used: Vec<DiskId> = table.group(group).unwrap().slots.iter().filter_map(|slot| slot.write_target()).collect();
    let to = (0..DISKS).map(|disk| DiskId(disk.into())).find(|disk| !used.contains(disk)).unwrap();
    let step = Move { group, index: 0, before, after: Slot::Moving { from, to } };
    table.apply(&Plan { based_on: Epoch(1), splits: 0, moves: vec![step] }).unwrap();
    let bit = |disk: DiskId| 1 << disk.0;
    for one in [from, to] {
        let other = bit(used[1]);
        assert_eq!(judge(&table, ALL & !bit(one) & !other).reads.unwrap().disks, 0, "without {one} and another");
    }

    let voters = Voters { count: 1, live: vec![LiveVoter { rack: RackId(0), mirrors: 3 }], witnesses: None };
    let writes = |full: u32| {
        let disk = |disk: u32| (DiskId(disk.into()), LiveDisk { takes_shards: full <= disk, ..live(disk) });
        FaultTolerance::of(&table, &(0..DISKS).map(disk).collect(), &voters).writes.is_some()
    };
    assert!(writes(4) && !writes(14));
}

/// Returns voters that outlast all shards.
fn many_voters() -> Voters {
    let live = (0..9).map(|rack| LiveVoter { rack: RackId(rack), mirrors: 9 }).collect();
    Voters { count: 9, live, witnesses: None }
}

#[test]
fn a_node_that_loses_its_mirrors_takes_its_other_disks_with_it() {
    // Each node holds three shards of each stripe, and five lost shards are fatal.
    let table = table("8+4");
    let bears = |mirrors: [usize; 4]| {
        let disk = |disk: u32| LiveDisk { node_mirrors: mirrors[node_of(disk) as usize], ..live(disk) };
        let disks = (0..DISKS).map(|number| (DiskId(number.into()), disk(number))).collect();
        FaultTolerance::of(&table, &disks, &many_voters()).reads.unwrap().disks
    };
    assert_eq!([[3, 3, 3, 3], [2, 3, 3, 3], [1, 3, 3, 3], [2, 2, 3, 3], [1, 1, 3, 3]].map(bears), [4, 3, 2, 3, 1]);
}

#[test]
fn a_missing_shard_counts_nowhere_and_a_handoff_shard_only_on_its_disk() {
    // Each node holds one shard of each stripe.
    let table = table("2+2");
    let (group, Group { slots, .. }) = table.groups().next().unwrap();
    let holder = |index: usize| slots[index].write_target().unwrap();
    let beside = |index: usize| DiskId(holder(index).0 ^ 1);
    let bears = |missing: &[u8], handoffs: &[(u8, DiskId)], absent: Option<DiskId>| {
        let disks = (0..DISKS).map(|disk| (DiskId(disk.into()), live(disk)));
        let disks = disks.filter(|(id, _)| Some(*id) != absent).collect();
        let (missing, handoffs) = (missing.iter().copied().collect(), handoffs.iter().copied().collect());
        let of_table = FaultTolerance::of(&table, &disks, &many_voters());
        let found = of_table.with_stripes(&table, &disks, &[IrregularStripe { group, missing, handoffs }]);
        assert_eq!(found.writes, of_table.writes);
        found.reads.map(|losses| (losses.disks, losses.nodes))
    };
    assert_eq!(bears(&[], &[], None), Some((2, 2)));
    assert_eq!(bears(&[3], &[], None), Some((1, 1)));
    assert_eq!(bears(&[], &[(0, beside(0))], None), Some((2, 2)), "a handoff within the node lowers nothing");
    assert_eq!(bears(&[], &[(0, beside(1))], None), Some((2, 1)), "one node holds two shards");
    assert_eq!(bears(&[3], &[(0, beside(0))], Some(beside(0))), Some((0, 0)), "the slot's disk has no copy");
    assert_eq!(bears(&[2, 3], &[], Some(holder(0))), None);
}

#[test]
fn a_sole_voter_needs_its_witnesses() {
    let bears = |count, devices: &[u64], half_serves_reads| {
        let FaultTolerance { reads, writes } =
            Witnesses { count, devices: devices.into(), half_serves_reads }.tolerance();
        [reads, writes].map(|losses| numbers(losses)[0])
    };
    assert_eq!(bears(2, &[1, 2], true), [1, 0]);
    assert_eq!(bears(3, &[1, 2, 3], true), [1, 1]);
    assert_eq!(bears(4, &[1, 2, 3, 4], true), [2, 1]);
    assert_eq!(bears(4, &[1, 2, 3, 4], false), [1, 1]);
    assert_eq!(bears(4, &[1, 1, 3, 4], true), [1, 0], "two witnesses share a drive");
    assert_eq!(bears(4, &[1, 2], true), [0, -1]);
    assert_eq!(bears(4, &[1, 2], false), [-1, -1]);
}
