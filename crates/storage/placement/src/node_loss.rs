//! Chooses profiles under which a cluster serves reads and writes without any one node (decision 0073).
//!
//! The functions take `disk_counts`, which has the number of disks of each node. It is 0 for a node that stores
//! only metadata.

use crate::profile::Profile;

/// The fewest nodes that keep a quorum of voters after the loss of one.
const NODES_MIN: usize = 3;

/// The data and parity shards of the default profiles of clusters, widest first. Three nodes always suit the last one.
const DEFAULTS: [(u8, u8); 6] = [(8, 4), (6, 3), (4, 2), (3, 2), (2, 2), (1, 2)];

impl Profile {
    /// Returns whether reads and writes continue without any one node.
    ///
    /// Reads require that no node holds more shards of a stripe than the parity. Writes require that the other nodes
    /// have a disk for each shard of the write quorum, because a disk outside the group can take a handoff shard.
    pub fn tolerates_node_loss(self, disk_counts: &[usize]) -> bool {
        let safe_shards: usize = disk_counts.iter().map(|count| (*count).min(self.parity().into())).sum();
        let disks_left = disk_counts.iter().sum::<usize>() - disk_counts.iter().max().unwrap_or(&0);
        NODES_MIN <= disk_counts.len() && self.shards() <= safe_shards && self.write_quorum() <= disks_left
    }

    /// Returns the profile of a new cluster. With three or more nodes, it tolerates the loss of any one.
    pub fn default_for_nodes(disk_counts: &[usize]) -> Self {
        let widest = Self::default_for(disk_counts.iter().sum(), disk_counts.len());
        let mut defaults = DEFAULTS.into_iter().filter_map(|(data, parity)| Self::new(data, parity));
        defaults.find(|it| it.shards() <= widest.shards() && it.tolerates_node_loss(disk_counts)).unwrap_or(widest)
    }

    /// Returns the widest profile with this parity and at most these data shards that tolerates the loss of any node.
    pub fn narrowed_for(self, disk_counts: &[usize]) -> Option<Self> {
        let mut narrower = (1..=self.data()).rev().filter_map(|data| Self::new(data, self.parity()));
        narrower.find(|profile| profile.tolerates_node_loss(disk_counts))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::{DiskId, DiskSpec, DiskState, NodeId, RackId, Table, plan};

    /// Returns whether each group of the planned table keeps its data shards, and the cluster a write quorum, without
    /// any one node.
    fn is_served_without_any_node(profile: Profile, disk_counts: &[usize]) -> bool {
        let nodes = disk_counts.iter().zip(1..).flat_map(|(count, node)| vec![NodeId(node); *count]);
        let spec = |(node, id)| DiskSpec { id: DiskId(id), node, rack: RackId(0), weight: 1, state: DiskState::In };
        let specs: Vec<DiskSpec> = nodes.zip(0..).map(spec).collect();
        let mut table = Table::vacant(profile, specs.len());
        table.apply(&plan(&table, &specs)).unwrap();
        let holders = table.disks();
        specs.iter().map(|spec| spec.node).collect::<BTreeSet<_>>().into_iter().all(|lost| {
            let left: BTreeSet<DiskId> = specs.iter().filter(|spec| spec.node != lost).map(|spec| spec.id).collect();
            let is_readable = table.groups().all(|(_, group)| {
                let kept = group.slots.iter().filter(|slot| slot.write_target().is_some_and(|it| left.contains(&it)));
                usize::from(profile.data()) <= kept.count()
            });
            is_readable && profile.write_quorum() <= holders.iter().filter(|disk| left.contains(disk)).count()
        })
    }

    #[test]
    fn the_default_of_every_cluster_is_served_without_any_one_node() {
        let equal = (3..=7).flat_map(|nodes| (1..=6).map(move |disks| vec![disks; nodes]));
        let unequal = (1..=6).flat_map(|a| (1..=a).flat_map(move |b| (1..=b).map(move |c| vec![a, b, c])));
        for disk_counts in equal.chain(unequal).chain([vec![12, 1, 1, 1], vec![9, 4, 2, 1]]) {
            let profile = Profile::default_for_nodes(&disk_counts);
            assert!(2 <= profile.parity(), "{profile} on {disk_counts:?}");
            assert!(is_served_without_any_node(profile, &disk_counts), "{profile} on {disk_counts:?}");
        }
    }

    #[test]
    fn the_default_of_a_large_cluster_tolerates_the_loss_of_a_node() {
        for disk_counts in (3..=64).flat_map(|nodes| (1..=64).map(move |disks| vec![disks; nodes])) {
            assert!(Profile::default_for_nodes(&disk_counts).tolerates_node_loss(&disk_counts), "{disk_counts:?}");
        }
    }

    #[test]
    fn the_tolerance_of_a_profile_is_that_of_its_planned_table() {
        for disk_counts in [&[2, 2, 2][..], &[4, 4, 4], &[6, 2, 2], &[3, 3, 3, 3]] {
            for profile in ["1+1", "3+2", "4+2", "3+3", "6+3", "8+4", "7+2"].map(|it| it.parse::<Profile>().unwrap()) {
                let fits = profile.shards() <= disk_counts.iter().sum();
                let expected = fits && is_served_without_any_node(profile, disk_counts);
                assert_eq!(profile.tolerates_node_loss(disk_counts), expected, "{profile} on {disk_counts:?}");
            }
        }
    }

    #[test]
    fn the_default_is_no_narrower_than_necessary() {
        let cases: [(&[usize], &str); 11] = [
            (&[6], "4+2"),
            (&[6, 6], "4+2"),
            (&[1; 3], "1+2"),
            (&[2; 3], "3+2"),
            (&[3; 3], "4+2"),
            (&[4; 3], "6+3"),
            (&[5; 3], "8+4"),
            (&[1; 4], "2+2"),
            (&[3; 4], "6+3"),
            (&[4; 4], "8+4"),
            (&[6, 2, 2], "3+2"),
        ];
        for (disk_counts, expected) in cases {
            assert_eq!(Profile::default_for_nodes(disk_counts).to_string(), expected, "{disk_counts:?}");
        }
    }
}
