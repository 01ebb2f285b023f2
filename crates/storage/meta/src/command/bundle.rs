//! Commands for bundles of small objects.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::record::{BundleId, IntentEpoch, MemberId, Segment, VersionName, WriteId};
use crate::view::BucketId;

/// Makes each further small body a member. Bundling never ends.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BeginBundling {
    /// The last position of each bundle that is used. A value below 255 gives smaller bundles, for tests.
    pub last_position: u8,
}

/// Makes a verified write the one that holds the live members of a closed bundle. The waiting bodies are removed, and
/// the previous write enters the deletion list.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PackBundle {
    /// The bundle.
    pub bundle: BundleId,
    /// The write that the bundle had when the packer read it.
    pub old_write: Option<WriteId>,
    /// The manifest of the new write.
    pub segment: Segment,
    /// The intent epoch that the new write carries.
    pub intent_epoch: IntentEpoch,
    /// The sizes of the members in the new write, by position.
    pub sizes: BTreeMap<u8, u32>,
}

/// Retires members that a garbage collection scan found unreferenced.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RetireMembers {
    /// The members.
    pub members: BTreeSet<MemberId>,
}

/// Makes members of small bodies that are stored in the tree of their bucket. The change is invisible to clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BundleBodies {
    /// The bucket, which must not be a snapshot.
    pub bucket: BucketId,
    /// The keys and versions. Those that have no such body are skipped.
    pub versions: Vec<(String, VersionName)>,
}

/// Makes a packed member wait again, because the write of its bundle is unreadable. The proposer must have verified
/// that the bytes are those of the member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RestoreMember {
    /// The member.
    pub member: MemberId,
    /// Its stored bytes.
    pub body: Vec<u8>,
}
