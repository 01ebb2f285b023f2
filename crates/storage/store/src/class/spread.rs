//! Checks how the shards of a stripe can be spread over disks, nodes and racks.

use std::collections::BTreeMap;

use meta::record::{DiskPool, StorageClass};
use placement::{NodeId, Profile, RackId};

use crate::error::{Error, Result};

/// The node and the rack of a disk.
pub(super) type Place = (NodeId, RackId);

/// The parity from which a profile that uses more space is no longer suggested.
pub(super) const AMPLE_PARITY: u8 = 2;

/// Returns the number of disks in each failure domain. `domains` has the domain of each disk.
pub(super) fn disk_counts<Domain: Ord>(domains: impl Iterator<Item = Domain>) -> Vec<usize> {
    let mut counts = BTreeMap::new();
    domains.for_each(|domain| *counts.entry(domain).or_default() += 1);
    counts.into_values().collect()
}

/// Returns the number of `disks` of each node. It is 0 for each of the `metadata_count` nodes without shards.
pub(super) fn disks_per_node(disks: &[Place], metadata_count: usize) -> Vec<usize> {
    [disk_counts(disks.iter().map(|(node, _)| node)), vec![0; metadata_count]].concat()
}

/// Refuses a `profile` that needs more than the `disks`, or that cannot tolerate the loss of a rack although `settings`
/// require it.
pub(super) fn check(class: StorageClass, profile: Profile, settings: &DiskPool, disks: &[Place]) -> Result<()> {
    let (shards, found) = (profile.shards(), disks.len());
    if found < shards {
        let (kind, advice) = match &settings.disk_kind {
            Some(kind) => (format!(" of kind {kind}"), "add or label disks"),
            None => (String::new(), "add disks"),
        };
        return Err(Error::ClassRefused {
            reason: format!(
                "{class} cannot use the erasure code {profile}: the number of disks{kind} in service is {found}, but \
                 must be at least {shards}; {advice}, or choose a narrower code"
            ),
        });
    }
    let racks = || disks.iter().map(|(_, rack)| rack);
    let safe = profile.safe_shards(racks());
    if settings.survives_rack && safe < shards {
        let (parity, racks) = (profile.parity(), disk_counts(racks()));
        return Err(Error::ClassRefused {
            reason: format!(
                "{class} would not survive the loss of a rack with the erasure code {profile}: a rack may hold at most \
                 {parity} of the {shards} shards, so only {safe} can be placed (disks per rack: {racks:?}); add racks, \
                 or choose more parity"
            ),
        });
    }
    Ok(())
}

/// Returns the default profile for `disks`, if it is better than `present`.
///
/// A better profile has at least as much parity, and survives the loss of a node or a rack if `present` does. It may
/// use more space only while `present` has little parity, because a wide profile is the operator's choice.
pub(super) fn better_profile(present: Profile, disks: &[Place], metadata_count: usize) -> Option<Profile> {
    let (nodes, racks): (Vec<NodeId>, Vec<RackId>) = disks.iter().copied().unzip();
    let best = Profile::default_for_nodes(&disks_per_node(disks, metadata_count));
    let survived = |it: Profile| [it.safe_shards(&nodes), it.safe_shards(&racks)].map(|safe| safe == it.shards());
    let keeps_domains = survived(best).into_iter().zip(survived(present)).all(|(best, present)| best || !present);
    let (best_space, present_space) =
        (best.shards() * usize::from(present.data()), present.shards() * usize::from(best.data()));
    let has_more_parity = present.parity() < best.parity();
    let is_safer = has_more_parity && (best_space <= present_space || present.parity() < AMPLE_PARITY);
    let is_smaller = present.parity() == best.parity() && best_space < present_space;
    (keeps_domains && (is_safer || is_smaller)).then_some(best)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the places of disks on nodes with `counts` disks. Each node is a rack.
    fn places(counts: &[usize]) -> Vec<Place> {
        let place = |(count, number): (&usize, u32)| vec![(NodeId(number.into()), RackId(number)); *count];
        counts.iter().zip(1..).flat_map(place).collect()
    }

    fn refusal(profile: &str, settings: &DiskPool, counts: &[usize]) -> Option<String> {
        let checked = check(StorageClass::Standard, profile.parse().unwrap(), settings, &places(counts));
        checked.err().map(|error| error.to_string())
    }

    #[test]
    fn a_profile_needs_a_disk_for_each_shard() {
        let on_hard_disks = DiskPool { disk_kind: Some("hdd".to_owned()), ..DiskPool::default() };
        assert_eq!(refusal("4+2", &on_hard_disks, &[6]), None);
        let reason = refusal("4+2", &on_hard_disks, &[2, 3]).unwrap();
        assert!(reason.contains("disks of kind hdd in service is 5, but must be at least 6"), "{reason}");
    }

    #[test]
    fn a_rack_may_hold_at_most_the_parity() {
        let settings = DiskPool { survives_rack: true, ..DiskPool::default() };
        let cases: [(&str, &[usize], bool); 7] = [
            ("8+4", &[4, 4, 4], true),
            ("7+5", &[9, 9, 9], true),
            ("12+4", &[4, 4, 4, 4], true),
            ("12+4", &[9, 9, 9], false),
            ("8+4", &[9, 9, 3], false),
            ("1+2", &[3], false),
            ("1+0", &[1, 1], false),
        ];
        for (profile, counts, survives) in cases {
            assert_eq!(refusal(profile, &settings, counts).is_none(), survives, "{profile} on {counts:?}");
        }
    }

    #[test]
    fn only_a_safer_or_smaller_profile_is_suggested() {
        let cases: [(&str, &[usize], Option<&str>); 13] = [
            ("1+0", &[1], None),
            ("1+0", &[], None),
            ("1+0", &[2], Some("1+1")),
            ("1+0", &[6], Some("4+2")),
            ("1+1", &[3], Some("1+2")),
            ("2+2", &[6], Some("4+2")),
            ("4+2", &[4, 4, 4], Some("6+3")),
            ("4+2", &[5, 5, 5], Some("8+4")),
            ("4+2", &[5], None),
            ("6+2", &[8], None),
            ("14+2", &[6, 6, 6], None),
            ("3+3", &[6], None),
            ("1+2", &[4, 1, 1], None),
        ];
        for (present, counts, expected) in cases {
            let suggested = better_profile(present.parse().unwrap(), &places(counts), 0).map(|best| best.to_string());
            assert_eq!(suggested.as_deref(), expected, "{present} on {counts:?}");
        }
        let beside_metadata_node = better_profile("1+2".parse().unwrap(), &places(&[2, 2]), 1);
        assert_eq!(beside_metadata_node, None, "with 2+2, one node would lack the write quorum");
    }
}
