//! Requests to change a storage class, and the description of their effects.

use meta::record::{DiskPool, StorageClass};
use placement::{FaultTolerance, Losses, Profile};

use crate::tier::TierRequest;

/// The requested definition of a storage class.
#[derive(Clone, Debug)]
pub enum ClassRequest {
    /// The class stores its data on the disks of the cluster.
    Disks(DiskRequest),
    /// The class stores its data in a remote bucket.
    Tier(TierRequest),
    /// The class is no longer defined, so its data moves to the pool of `STANDARD`.
    Remove,
}

/// The requested settings of a class on disks. A field that is `None` keeps its value.
///
/// A class that is undefined or a tier starts with the profile of `STANDARD`, on all disks and without compression. A
/// request without any field leaves a tier as it is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskRequest {
    /// The erasure coding profile. It pins the code of `STANDARD`.
    pub profile: Option<Profile>,
    /// Whether the code of `STANDARD` is to follow the hardware from now on. It excludes a `profile`.
    pub unpins: bool,
    /// The kind of disks to use. `Some(None)` selects all disks.
    pub disk_kind: Option<Option<String>>,
    /// Whether stripes are compressed.
    pub is_compressed: Option<bool>,
    /// Whether the profile must tolerate the loss of a rack.
    pub survives_rack: Option<bool>,
}

impl DiskRequest {
    /// Returns the `present` settings with the requested changes.
    pub(super) fn applied_to(&self, present: &DiskPool) -> DiskPool {
        DiskPool {
            disk_kind: self.disk_kind.as_ref().unwrap_or(&present.disk_kind).clone(),
            is_compressed: self.is_compressed.unwrap_or(present.is_compressed),
            survives_rack: self.survives_rack.unwrap_or(present.survives_rack),
        }
    }
}

/// The risks that the operator has accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consent {
    /// The operator has accepted no risk.
    Absent,
    /// The operator accepts that data will tolerate fewer failures, or that a tier gets an unverified address.
    LowerTolerance,
}

/// The effects of a request on a storage class. After a removal, the settings are those of `STANDARD`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClassPlan {
    /// The storage class.
    pub class: StorageClass,
    /// Whether the class already has the requested definition.
    pub is_unchanged: bool,
    /// The erasure coding profile. `None` for a tier.
    pub profile: Option<Profile>,
    /// The number of disks in service that the class can use.
    pub disks: usize,
    /// The kind of disks that the class is limited to.
    pub disk_kind: Option<String>,
    /// Whether stripes are compressed.
    pub is_compressed: bool,
    /// Whether the profile must tolerate the loss of a rack.
    pub survives_rack: bool,
    /// The URL of the tier.
    pub tier: Option<String>,
    /// The size of the data that will be rewritten, without parity.
    pub rewrite_bytes: u64,
    /// The estimated size of the class's shards after the rewrite. Data that is not compressed yet counts in full.
    pub needed_bytes: u64,
    /// The size of the shards that the class's disks can hold, until the first of them is full.
    pub capacity_bytes: u64,
    /// The space for shards on all these disks together.
    pub raw_bytes: u64,
    /// The failures that the data tolerates now. If the change lowers the tolerance of some data, the value is that of
    /// this data. `None` for a tier.
    pub tolerance_before: Option<FaultTolerance>,
    /// The failures that the data tolerates after the rewrite. `None` for a tier.
    pub tolerance_after: Option<FaultTolerance>,
    /// Whether some data will have less parity, or tolerate the loss of fewer disks, nodes or racks.
    pub lowers_tolerance: bool,
    /// Whether a tier gets a new address that cannot be compared with its former one, and so may lack objects.
    pub has_unverified_address: bool,
    /// The findings that the operator should know, as sentences.
    pub notes: Vec<String>,
}

impl ClassPlan {
    /// Describes how the change lowers the fault tolerance.
    pub(super) fn lower_tolerance(&self) -> String {
        let losses = |tolerance: Option<FaultTolerance>| tolerance.and_then(|it| it.reads).unwrap_or_default();
        let (class, before, after) = (self.class, losses(self.tolerance_before), losses(self.tolerance_after));
        if !is_lower(before, after) {
            let parity = self.profile.map_or(0, Profile::parity);
            return format!("the number of parity shards of {class} would fall to {parity}");
        }
        let counts = |Losses { disks, nodes, racks }| format!("disks: {disks}, nodes: {nodes}, racks: {racks}");
        format!("the failures that {class} tolerates would fall from ({}) to ({})", counts(before), counts(after))
    }
}

/// Returns whether `after` allows the loss of fewer disks, fewer nodes or fewer racks than `before`.
pub(super) fn is_lower(before: Losses, after: Losses) -> bool {
    before.and(after) != before
}
