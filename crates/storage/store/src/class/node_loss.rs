//! Finds a profile for a cluster whose class `STANDARD` cannot be read or written without some node (decision 0073).

use cluster::Assumed;
use placement::Profile;

use super::spread::disks_per_node;
use super::{StorageClasses, command_for};

impl StorageClasses<'_> {
    /// Returns a profile under which reads and writes continue without any one node, if the present profile of
    /// `STANDARD` is not one. [`StorageClasses::suggestion`] then returns the same profile.
    pub fn node_loss_remedy(&self) -> Option<Profile> {
        self.remedy_for(&Assumed::default())
    }

    /// Returns that profile for the `assumed` hardware.
    pub(super) fn remedy_for(&self, assumed: &Assumed) -> Option<Profile> {
        // No erasure code replaces a quorum.
        let (present, disks) =
            self.changeable_standard(assumed).filter(|_| !self.store.cluster().topology().lacks_metadata_nodes())?;
        remedy(present, &disks_per_node(&disks, self.store.cluster().topology().metadata_node_count()))
    }

    /// Describes [`StorageClasses::node_loss_remedy`] and its command, as a phrase.
    pub fn node_loss_advice(&self) -> Option<String> {
        let profile = self.node_loss_remedy()?;
        let command = command_for(profile);
        let change = if self.follows_hardware() { "wait until the store has changed to it, or run" } else { "run" };
        Some(format!(
            "with the erasure code {profile}, reads and writes continue without any one node: {change} `{command}`"
        ))
    }
}

/// Returns a profile that tolerates the loss of any node, unless `present` does. It has at least the
/// parity of `present` if that is possible, so that the change needs no consent to a lower fault tolerance.
fn remedy(present: Profile, disk_counts: &[usize]) -> Option<Profile> {
    let default = Profile::default_for_nodes(disk_counts);
    if present.tolerates_node_loss(disk_counts) || !default.tolerates_node_loss(disk_counts) {
        return None;
    }
    present.narrowed_for(disk_counts).filter(|_| default.parity() < present.parity()).or(Some(default))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remedy_keeps_the_parity_where_the_disks_allow_it() {
        let cases: [(&str, &[usize], Option<&str>); 13] = [
            ("4+2", &[6, 6, 0], Some("2+2")),
            ("2+2", &[4, 4, 0], None),
            ("2+2", &[2, 2, 0], Some("1+2")),
            ("1+1", &[1, 1, 0], None),
            ("4+2", &[2, 2, 2], Some("3+2")),
            ("4+2", &[6, 2, 2], Some("3+2")),
            ("8+4", &[4, 4, 4], Some("6+4")),
            ("14+2", &[6, 6, 6], Some("8+4")),
            ("1+0", &[1, 1, 1], Some("1+2")),
            ("1+5", &[4, 1, 1], Some("1+2")),
            ("2+2", &[2, 2, 2], None),
            ("8+4", &[4, 4, 4, 4], None),
            ("4+2", &[3, 3], None),
        ];
        for (present, counts, expected) in cases {
            let found = remedy(present.parse().unwrap(), counts).map(|profile| profile.to_string());
            assert_eq!(found.as_deref(), expected, "{present} on {counts:?}");
        }
    }
}
