//! The worst case among the failures of disks, nodes or racks.

use super::{LiveDisk, Losses};
use crate::identity::NodeId;

/// An item that fault tolerance counts (a shard or a write target) by its index, and a disk whose failure loses that
/// item.
pub(super) type Holder = (usize, LiveDisk);

/// Returns how many disks, nodes or racks may fail without losing more than `spare` of the items in `holders`.
pub(super) fn losses_of(holders: &[Holder], spare: usize) -> Losses {
    Losses {
        disks: bearable_disks(holders, spare),
        nodes: bearable(holders.iter().map(|(item, disk)| (disk.node, *item)).collect(), spare),
        racks: bearable(holders.iter().map(|(item, disk)| (disk.rack, *item)).collect(), spare),
    }
}

/// Returns how many failure domains may fail, in the worst case, without losing more than `spare` items. `members`
/// lists the items of each domain.
pub(super) fn bearable<Domain: Ord>(members: Vec<(Domain, usize)>, spare: usize) -> usize {
    let mut gone = 0;
    let is_borne = |size: &usize| {
        gone += size;
        gone <= spare
    };
    sizes(members).into_iter().take_while(is_borne).count()
}

/// Returns the number of items in each domain, the largest first.
fn sizes<Domain: Ord>(mut members: Vec<(Domain, usize)>) -> Vec<usize> {
    members.sort_unstable();
    members.dedup();
    let mut sizes: Vec<usize> = members.chunk_by(|one, other| one.0 == other.0).map(<[_]>::len).collect();
    sizes.sort_unstable_by(|one, other| other.cmp(one));
    sizes
}

/// Returns how many devices may fail without losing more than `spare` items. A node loses all its items once as many of
/// its devices have failed as it has mirrors.
fn bearable_disks(holders: &[Holder], spare: usize) -> usize {
    let on = |node: NodeId| holders.iter().filter(move |(_, disk)| disk.node == node);
    let may_stop_node = |(_, disk): &Holder| disk.node_mirrors <= spare && disk.node_mirrors < on(disk.node).count();
    if !holders.iter().any(may_stop_node) {
        return bearable(holders.iter().map(|(item, disk)| ((disk.node, disk.device), *item)).collect(), spare);
    }
    let mut nodes: Vec<(NodeId, usize)> = holders.iter().map(|(_, disk)| (disk.node, disk.node_mirrors)).collect();
    nodes.sort_unstable();
    nodes.dedup();
    // This is a knapsack problem. Element `n` is the most items that `n` failures can lose on the nodes seen so far.
    let mut worst = vec![0; spare + 1];
    for (node, mirrors) in nodes {
        let sizes = sizes(on(node).map(|(item, disk)| (disk.device, *item)).collect());
        let lost = |failures: usize| -> usize {
            sizes.iter().take(if failures < mirrors.max(1) { failures } else { sizes.len() }).sum()
        };
        worst =
            (0..=spare).map(|all| (0..=all).map(|here| worst[all - here] + lost(here)).fold(0, usize::max)).collect();
    }
    worst.iter().skip(1).take_while(|lost| **lost <= spare).count()
}
