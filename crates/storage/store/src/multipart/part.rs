//! Stores a body as a separate segment, for a part of an upload or an append to an object.

use encryption::SegmentName;
use meta::record::{Hlc, PartRecord, StorageClass, UnknownFields};

use crate::active::ActiveWrite;
use crate::body_store::BodyStore;
use crate::checksum::ChecksumAlgorithm;
use crate::error::Result;
use crate::write::body::Body;
use crate::write::body_writer::{BodyPlan, Content, store_body};
use crate::write::digests::Digests;
use crate::write::encrypt::ObjectEncryptor;
use crate::write::put::ExpectedBody;
use crate::write::retarget::WrittenTargets;

/// The parameters for storing a part.
pub(crate) struct PartPlan<'a> {
    /// The storage class of the part's upload or object.
    pub(crate) class: StorageClass,
    pub(crate) expected: &'a ExpectedBody,
    /// The checksum algorithms to compute over the part. The first checksum is stored with the part.
    pub(crate) algorithms: &'a [ChecksumAlgorithm],
    /// Maximum size of the part in bytes. A larger part is refused.
    pub(crate) size_max: u64,
    /// Encrypts the part. `None` stores it unencrypted.
    pub(crate) encryptor: Option<&'a ObjectEncryptor>,
    /// The segment name under which the part is encrypted.
    pub(crate) name: SegmentName,
}

/// A stored part that has the size and digests that the client declared. No record references it yet.
pub(crate) struct StoredPart {
    pub(crate) part: PartRecord,
    pub(crate) digests: Digests,
    /// The disks that held the slots of the part's shards when it was written.
    pub(crate) targets: WrittenTargets,
}

/// Stores `body` for `write`. Even a small part is striped, because an object cannot mix inline data and stripes.
///
/// # Errors
///
/// `Body`, `EntityTooLarge`, `BadDigest`, `ChecksumMismatch`, `Key`, `SlowDown`, `DiskFull`, `Unavailable`.
pub(crate) async fn store_part(
    store: &BodyStore,
    write: &ActiveWrite,
    plan: PartPlan<'_>,
    body: Box<dyn Body>,
) -> Result<StoredPart> {
    let PartPlan { class, expected, algorithms, size_max, encryptor, name } = plan;
    let segment_encryptor = encryptor.map(|encryptor| encryptor.for_segment(name)).transpose()?;
    let plan = BodyPlan { class, expected, algorithms, inline_size_max: 0, size_max, segment_encryptor };
    let stored = store_body(store, write, &plan, body).await?;
    let (etag, digests) = (stored.etag(encryptor), stored.digests);
    let Content::Striped(segment, targets) = stored.content else {
        unreachable!("a part is never inline, because its inline limit is 0")
    };
    let part = PartRecord {
        modified: Hlc::ZERO,
        etag,
        checksum: algorithms.first().map(|algorithm| digests.checksum(*algorithm)),
        segment,
        plain_size: encryptor.map(|_| stored.size),
        unknown: UnknownFields::default(),
    };
    Ok(StoredPart { part, digests, targets })
}
