//! Keys of the internal tree, which holds the write and repair indexes, the retire list and cluster-wide state.

use env::UnixMillis;
use placement::{GroupId, PoolId};

use super::{TERMINATOR, escape, escaped, parse_stamp, parse_upload_id, push_stamp, push_upload_id, unescape};
use crate::lifecycle::Subject;
use crate::record::{Hlc, RetiredId, UploadId, VersionId, VersionName, WriteId};
use crate::view::BucketId;

/// Key prefix in the internal tree: stripes that wait for repair.
pub(super) const REPAIR: u8 = 0x40;
/// Internal: retired segment.
const RETIRED: u8 = 0x41;
/// Key prefix in the internal tree: deleted buckets whose uploads are being retired.
const DRAINING: u8 = 0x42;
/// Internal: pinned write.
const PINNED: u8 = 0x43;
/// Internal: placement table.
const TABLE: u8 = 0x44;
/// Key prefix in the internal tree: the fences (accepted epochs) of placement groups.
const FENCE: u8 = 0x45;
/// Internal: remembered result.
const RESULT: u8 = 0x46;
/// Key prefix in the internal tree: the ring buffers of command results that are remembered for replays.
const RESULT_SLOT: u8 = 0x47;
/// Internal: write index.
const WRITE: u8 = 0x48;
/// Internal: document.
const DOCUMENT: u8 = 0x49;
/// Key in the internal tree: the global state record.
const STATE: u8 = 0x4a;
/// Key prefix in the internal tree: the entries of lifecycle indexes.
const DUE: u8 = 0x4b;
/// Key prefix in the internal tree: the usage counters of buckets with a quota.
const USAGE: u8 = 0x4d;
/// Key prefix in the internal tree: the states of lifecycle indexes.
const LIFECYCLE: u8 = 0x4c;
/// Key prefix in the internal tree: the forwards of rewritten writes.
const FORWARD: u8 = 0x4e;

/// Returns the key of a stripe in the repair index. Keys sort by spare shards, age, write and stripe.
pub(crate) fn repair(spare_shards: i16, since: Hlc, write_id: WriteId, stripe: u32) -> Vec<u8> {
    let mut key = vec![REPAIR];
    key.extend_from_slice(&(spare_shards as u16 ^ SIGN_BIT).to_be_bytes());
    key.extend_from_slice(&since.bits().to_be_bytes());
    key.extend_from_slice(&write_id.0.to_be_bytes());
    key.extend_from_slice(&stripe.to_be_bytes());
    key
}

/// The sign bit of the spare shard count. It is flipped in repair keys, so that negative numbers sort first.
const SIGN_BIT: u16 = 1 << 15;

/// Parses a key from [`repair`] into that function's arguments.
pub(crate) fn parse_repair(key: &[u8]) -> Option<(i16, Hlc, WriteId, u32)> {
    let (spare, rest) = key.strip_prefix(&[REPAIR])?.split_first_chunk()?;
    let (since, rest) = rest.split_first_chunk()?;
    let (write_id, stripe) = rest.split_first_chunk()?;
    Some((
        (u16::from_be_bytes(*spare) ^ SIGN_BIT) as i16,
        Hlc::from_bits(u64::from_be_bytes(*since)),
        WriteId(u128::from_be_bytes(*write_id)),
        u32::from_be_bytes(stripe.try_into().ok()?),
    ))
}

/// Returns the key prefix of the repair index.
pub(crate) fn repairs() -> Vec<u8> {
    vec![REPAIR]
}

/// Returns the key of a retired segment.
pub(crate) fn retired(id: RetiredId) -> Vec<u8> {
    let mut key = vec![RETIRED];
    key.extend_from_slice(&id.index.to_be_bytes());
    key.extend_from_slice(&id.write_id.0.to_be_bytes());
    key
}

/// Parses a key from [`retired`] into the id of the retired segment.
pub(crate) fn parse_retired(key: &[u8]) -> Option<RetiredId> {
    let (index, write_id) = key.strip_prefix(&[RETIRED])?.split_first_chunk()?;
    let write_id = WriteId(u128::from_be_bytes(write_id.try_into().ok()?));
    Some(RetiredId { index: u64::from_be_bytes(*index), write_id })
}

/// Returns the key prefix of the retire list.
pub(crate) fn retired_segments() -> Vec<u8> {
    vec![RETIRED]
}

/// Returns the key that marks a deleted bucket whose uploads are being drained.
pub(crate) fn draining(bucket: BucketId) -> Vec<u8> {
    let mut key = draining_buckets();
    key.extend_from_slice(&bucket.0.to_be_bytes());
    key
}

/// Parses a key from [`draining`] into the id of the deleted bucket.
pub(crate) fn parse_draining(key: &[u8]) -> Option<BucketId> {
    let id = key.strip_prefix(&[DRAINING])?.try_into().ok()?;
    Some(BucketId(u64::from_be_bytes(id)))
}

/// Returns the key prefix of all deleted buckets whose uploads are being drained.
pub(crate) fn draining_buckets() -> Vec<u8> {
    vec![DRAINING]
}

/// Returns the key of a pinned write.
pub(crate) fn pinned(write_id: WriteId) -> Vec<u8> {
    write_key(PINNED, write_id)
}

/// Parses a key from [`pinned`] into the id of the pinned write.
pub(crate) fn parse_pinned(key: &[u8]) -> Option<WriteId> {
    parse_write_key(PINNED, key)
}

/// Returns the key prefix of all pinned writes.
pub(crate) fn pinned_writes() -> Vec<u8> {
    vec![PINNED]
}

/// Returns the key of a write in the write index.
pub(crate) fn write(write_id: WriteId) -> Vec<u8> {
    write_key(WRITE, write_id)
}

/// Parses a key from [`write`] into the write id.
pub(crate) fn parse_write(key: &[u8]) -> Option<WriteId> {
    parse_write_key(WRITE, key)
}

/// Returns the key prefix of the write index.
pub(crate) fn writes() -> Vec<u8> {
    vec![WRITE]
}

/// Returns the key of the forward of a rewritten write.
pub(crate) fn forward(write_id: WriteId) -> Vec<u8> {
    write_key(FORWARD, write_id)
}

/// Parses a key from [`forward`] into the write id.
pub(crate) fn parse_forward(key: &[u8]) -> Option<WriteId> {
    parse_write_key(FORWARD, key)
}

/// Returns the key prefix of all forwards.
pub(crate) fn forwards() -> Vec<u8> {
    vec![FORWARD]
}

fn write_key(kind: u8, write_id: WriteId) -> Vec<u8> {
    let mut key = vec![kind];
    key.extend_from_slice(&write_id.0.to_be_bytes());
    key
}

fn parse_write_key(kind: u8, key: &[u8]) -> Option<WriteId> {
    let id = key.strip_prefix(&[kind])?.try_into().ok()?;
    Some(WriteId(u128::from_be_bytes(id)))
}

/// Returns the key of a pool's placement table. The key of the first pool has no pool id.
pub(crate) fn pool_table(pool: PoolId) -> Vec<u8> {
    let mut key = vec![TABLE];
    if pool != PoolId::FIRST {
        key.extend_from_slice(&pool.0.to_be_bytes());
    }
    key
}

/// Returns the key prefix of the fences of a pool's placement groups.
pub(crate) fn fences(pool: PoolId) -> Vec<u8> {
    [&[FENCE][..], &pool.0.to_be_bytes()].concat()
}

/// Returns the key of a placement group's fence.
pub(crate) fn fence(group: GroupId) -> Vec<u8> {
    let mut key = vec![FENCE];
    key.extend_from_slice(&group.0.to_be_bytes());
    key
}

/// Returns the key of the remembered result of a put or a deletion.
pub(crate) fn write_result(write_id: WriteId) -> Vec<u8> {
    [&[RESULT, 0][..], &write_id.0.to_be_bytes()].concat()
}

/// Returns the key of the remembered result of a completed upload.
pub(crate) fn upload_result(bucket: BucketId, id: UploadId) -> Vec<u8> {
    let mut key = vec![RESULT, 1];
    key.extend_from_slice(&bucket.0.to_be_bytes());
    push_upload_id(id, &mut key);
    key
}

/// Returns the key of a slot in a ring buffer of remembered results. Ring 0 is for writes, and ring 1 for uploads.
pub(crate) fn result_slot(ring: u8, slot: u32) -> Vec<u8> {
    [&[RESULT_SLOT, ring][..], &slot.to_be_bytes()].concat()
}

/// Returns the key of a named document, such as the cluster configuration, in the internal tree.
pub(crate) fn document(name: &str) -> Vec<u8> {
    escaped(DOCUMENT, name.as_bytes())
}

/// Returns the name of the document under `key`.
pub(crate) fn parse_document(key: &[u8]) -> Option<String> {
    let (name, rest) = unescape(key.strip_prefix(&[DOCUMENT])?)?;
    String::from_utf8(name).ok().filter(|_| rest.is_none())
}

/// Returns the key of the global state record.
pub(crate) fn state() -> Vec<u8> {
    STATE_KEY.to_vec()
}

/// The key of the global state record, which [`state`] returns.
pub(crate) const STATE_KEY: [u8; 1] = [STATE];

/// Returns the key of the state of a bucket's lifecycle index of this generation.
pub(crate) fn lifecycle(bucket: BucketId, generation: Hlc) -> Vec<u8> {
    let mut key = lifecycles();
    push_generation(bucket, generation, &mut key);
    key
}

/// Parses a key from [`lifecycle`] into bucket and generation.
pub(crate) fn parse_lifecycle(key: &[u8]) -> Option<(BucketId, Hlc)> {
    let (generation, rest) = parse_generation(key.strip_prefix(&[LIFECYCLE])?)?;
    rest.is_empty().then_some(generation)
}

/// Returns the key prefix of the states of all lifecycle indexes.
pub(crate) fn lifecycles() -> Vec<u8> {
    vec![LIFECYCLE]
}

/// Returns the key of an entry in a lifecycle index. Entries sort by due time.
pub(crate) fn due(bucket: BucketId, generation: Hlc, due: UnixMillis, subject: &Subject) -> Vec<u8> {
    let mut key = dues(bucket, generation);
    key.extend_from_slice(&due.0.to_be_bytes());
    let (kind, name) = match subject {
        Subject::Version(name, _) => (0, name),
        Subject::Upload(name, _) => (1, name),
        Subject::Transition(name, _) => (2, name),
    };
    key.push(kind);
    escape(name.as_bytes(), &mut key);
    key.extend_from_slice(&TERMINATOR);
    match subject {
        Subject::Version(_, version) | Subject::Transition(_, version) => {
            if let VersionName::Id(id) = version {
                push_stamp(id.committed, id.site, &mut key);
            }
        }
        Subject::Upload(_, id) => push_upload_id(*id, &mut key),
    }
    key
}

/// Parses a key from [`due`] into due time and subject.
pub(crate) fn parse_due(key: &[u8]) -> Option<(UnixMillis, Subject)> {
    let (_, rest) = parse_generation(key.strip_prefix(&[DUE])?)?;
    let (due, rest) = rest.split_first_chunk()?;
    let due = UnixMillis(u64::from_be_bytes(*due));
    let (kind, rest) = rest.split_first()?;
    let (name, stamp) = unescape(rest)?;
    let (name, stamp) = (String::from_utf8(name).ok()?, stamp?);
    let version = || {
        if stamp.is_empty() {
            return Some(VersionName::Null);
        }
        let (committed, site) = parse_stamp(stamp.try_into().ok()?);
        Some(VersionName::Id(VersionId { committed, site }))
    };
    let subject = match kind {
        0 => Subject::Version(name, version()?),
        1 => Subject::Upload(name, parse_upload_id(stamp.try_into().ok()?)),
        2 => Subject::Transition(name, version()?),
        _ => return None,
    };
    Some((due, subject))
}

/// Returns the key prefix of all entries of one lifecycle index.
pub(crate) fn dues(bucket: BucketId, generation: Hlc) -> Vec<u8> {
    let mut key = vec![DUE];
    push_generation(bucket, generation, &mut key);
    key
}

fn push_generation(bucket: BucketId, generation: Hlc, key: &mut Vec<u8>) {
    key.extend_from_slice(&bucket.0.to_be_bytes());
    key.extend_from_slice(&generation.bits().to_be_bytes());
}

fn parse_generation(bytes: &[u8]) -> Option<((BucketId, Hlc), &[u8])> {
    let (bucket, rest) = bytes.split_first_chunk()?;
    let (generation, rest) = rest.split_first_chunk()?;
    let generation = Hlc::from_bits(u64::from_be_bytes(*generation));
    Some(((BucketId(u64::from_be_bytes(*bucket)), generation), rest))
}

/// Returns the key of the usage counter of a bucket with a quota.
pub(crate) fn usage(bucket: BucketId) -> Vec<u8> {
    let mut key = vec![USAGE];
    key.extend_from_slice(&bucket.0.to_be_bytes());
    key
}
