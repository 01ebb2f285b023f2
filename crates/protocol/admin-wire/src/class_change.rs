//! Changes to storage classes, and the removal of unknown objects from tiers.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::classes::Medium;
use crate::cluster::Losses;

/// The value of [`NewClass::disk_kind`] that selects all disks.
pub const ANY_DISK: &str = "any";

/// The value of [`NewClass::erasure`] that lets the erasure code of `STANDARD` follow the hardware.
pub const AUTO_ERASURE: &str = "auto";

/// A request to define or change a storage class. An omitted field keeps its value. A new class starts with the erasure
/// code of `STANDARD`, on all disks and without compression.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewClass {
    /// The erasure code, as data and parity shards, such as `4+2`. It pins the code of `STANDARD`, and `auto`
    /// unpins it.
    pub erasure: Option<String>,
    /// The kind of disks to use, such as `hdd`, or `any` for all disks.
    pub disk_kind: Option<String>,
    /// Whether to compress data with LZ4.
    pub compress: Option<bool>,
    /// Whether to require that the erasure code tolerates the loss of a rack.
    pub survive_rack: Option<bool>,
    /// The remote tier that stores the data. It cannot be combined with the other fields.
    pub tier: Option<Tier>,
}

/// A remote S3 bucket that serves as a tier, with its credentials.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Tier {
    /// The URL of the bucket and an optional prefix, such as `https://s3.example.com/cold/stonecrop`.
    pub url: String,
    /// The region for signing requests to the tier. The default is `us-east-1`.
    pub region: Option<String>,
    /// The access key for the tier.
    pub access_key: String,
    /// The secret key for the tier. It is stored encrypted and never returned.
    pub secret_key: String,
}

/// The effects of a change to a storage class.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClassPlan {
    /// The name of the storage class.
    pub class: String,
    /// Whether the request was a dry run, which changes nothing.
    pub dry_run: bool,
    /// Whether the request removes the storage class, so that its data moves to the pool of `STANDARD`.
    pub removed: bool,
    /// Whether the storage class already has the requested settings.
    pub unchanged: bool,
    /// The way in which the data is stored after the change.
    #[serde(flatten)]
    pub medium: Medium,
    /// The number of disks that the storage class can use.
    pub disks: u64,
    /// The size of the data that will be rewritten, in bytes.
    pub rewrite_bytes: u64,
    /// The disk space that the data will occupy after the change, in bytes.
    pub needed_bytes: u64,
    /// The total size of the disks that the storage class can use, in bytes.
    pub capacity_bytes: u64,
    /// The losses that the data tolerates before the change. If `lowers_tolerance` is set, they are those of the data
    /// that loses tolerance. Null for a tier, and if they are not known.
    pub tolerance_before: Option<Losses>,
    /// The losses that the data tolerates after the change. Null for a tier, and if they are not known.
    pub tolerance_after: Option<Losses>,
    /// Whether some data will have less parity, or tolerate fewer losses. Such a change must be confirmed.
    pub lowers_tolerance: bool,
    /// Whether a tier gets a new address while its former one fails, so that objects may be missing. Such a change
    /// must be confirmed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unverified_address: bool,
    /// The findings about a tier's bucket, such as its lifecycle rules and its versioning, as sentences.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

impl ClassPlan {
    /// Returns whether the change must be confirmed.
    pub fn needs_confirmation(&self) -> bool {
        self.lowers_tolerance || self.unverified_address
    }

    /// Describes the effects of the change in whole sentences. `size` formats bytes.
    pub fn sentences(&self, size: fn(u64) -> String) -> Vec<String> {
        let mut sentences = vec![self.outcome()];
        if self.unchanged {
            return sentences;
        }
        let [rewritten, needed, capacity] = [self.rewrite_bytes, self.needed_bytes, self.capacity_bytes].map(size);
        sentences.push(match (self.rewrite_bytes, &self.medium.tier) {
            (0, _) => "No existing data has to be rewritten.".to_owned(),
            (_, Some(_)) => format!("{rewritten} will be moved to the tier."),
            (_, None) => format!("{rewritten} will be rewritten. The data will then occupy {needed} of {capacity}."),
        });
        sentences.extend(self.tolerance());
        sentences.extend_from_slice(&self.notes);
        sentences
    }

    fn outcome(&self) -> String {
        let Self { class, medium, disks, .. } = self;
        let place = match (&medium.tier, disks) {
            (Some(url), _) => format!("at the tier {url}"),
            (None, 1) => format!("as {medium} on 1 disk"),
            (None, _) => format!("as {medium} on {disks} disks"),
        };
        match (self.removed, self.unchanged) {
            (true, true) => format!("{class} is not defined. Nothing changes."),
            (true, false) => format!("{class} will be removed. Its data moves to the pool of STANDARD."),
            (false, true) => format!("{class} is already set to be stored {place}. Nothing changes."),
            (false, false) => format!("{class} will be stored {place}."),
        }
    }

    fn tolerance(&self) -> Option<String> {
        match (self.lowers_tolerance, self.tolerance_before, self.tolerance_after) {
            (true, Some(before), Some(after))
                if after.disks < before.disks || after.nodes < before.nodes || after.racks < before.racks =>
            {
                Some(format!("This lowers the fault tolerance from {before} to {after}."))
            }
            (true, ..) => Some("This lowers the fault tolerance: some data will have fewer parity shards.".to_owned()),
            (false, _, Some(Losses { disks: 0, .. })) => {
                Some("The data will not tolerate the loss of a disk.".to_owned())
            }
            (false, _, after) => after.map(|after| format!("The data will tolerate the loss of {after}.")),
        }
    }
}

/// A request to delete this cluster's objects at a tier that no data refers to.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Sweep {
    /// The tier to sweep. No storage class needs to use it.
    pub tier: Tier,
    /// Whether to count the unknown objects without deleting them.
    #[serde(default)]
    pub dry_run: bool,
}

/// The result of sweeping a tier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Swept {
    /// Whether the request was a dry run, which deletes nothing.
    pub dry_run: bool,
    /// The number of unknown objects that were deleted, or that a dry run would delete.
    pub objects: u64,
    /// The total size of the unknown objects, in bytes.
    pub bytes: u64,
    /// The number of objects that are kept, because they are in use or were not written by a rewriter.
    pub kept: u64,
    /// The number of unknown objects that are skipped, because they were uploaded within the quarantine.
    pub recent: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn losses(disks: u64, nodes: u64) -> Option<Losses> {
        Some(Losses { disks, nodes, racks: 0 })
    }

    #[test]
    fn a_plan_states_its_numbers_and_a_lower_tolerance() {
        let wider = ClassPlan {
            class: "GLACIER".into(),
            dry_run: false,
            removed: false,
            unchanged: false,
            medium: Medium { erasure: Some("4+2".into()), ..Medium::default() },
            disks: 6,
            rewrite_bytes: 10,
            needed_bytes: 15,
            capacity_bytes: 90,
            tolerance_before: losses(0, 0),
            tolerance_after: losses(2, 0),
            lowers_tolerance: false,
            unverified_address: false,
            notes: Vec::new(),
        };
        let tier = Medium { tier: Some("http://cold/b".into()), ..Medium::default() };
        let lower = ClassPlan { lowers_tolerance: true, tolerance_before: losses(4, 1), ..wider.clone() };
        for (plan, expected) in [
            (
                wider.clone(),
                "GLACIER will be stored as 4+2 on 6 disks. 10 B will be rewritten. The data will then occupy 15 B of \
                 90 B. The data will tolerate the loss of 2 disks.",
            ),
            (
                ClassPlan { removed: true, rewrite_bytes: 0, ..lower },
                "GLACIER will be removed. Its data moves to the pool of STANDARD. No existing data has to be \
                 rewritten. This lowers the fault tolerance from 4 disks or 1 node to 2 disks.",
            ),
            (
                ClassPlan { medium: tier, tolerance_after: None, notes: vec!["A note.".into()], ..wider.clone() },
                "GLACIER will be stored at the tier http://cold/b. 10 B will be moved to the tier. A note.",
            ),
            (
                ClassPlan { unchanged: true, ..wider },
                "GLACIER is already set to be stored as 4+2 on 6 disks. Nothing changes.",
            ),
        ] {
            assert_eq!(plan.sentences(|size| format!("{size} B")).join(" "), expected);
        }
    }

    #[test]
    fn unknown_settings_of_a_class_are_rejected() {
        assert!(serde_json::from_str::<NewClass>("{}").is_ok());
        assert!(serde_json::from_str::<NewClass>(r#"{"erasure": "4+2", "compression": true}"#).is_err());
    }
}
