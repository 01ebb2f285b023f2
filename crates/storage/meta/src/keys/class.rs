//! Keys of storage classes, pools and deletion lists in the internal tree.

use placement::PoolId;

use crate::record::{DeletionId, StorageClass, WriteId};

/// Key prefix in the internal tree: the defined storage classes.
pub(crate) const CLASSES: [u8; 2] = [0x4f, 0];
/// Key prefix in the internal tree: the pools.
pub(crate) const POOLS: [u8; 2] = [0x4f, 1];
/// Key prefix in the internal tree: the deletion lists of all pools.
const DELETION: u8 = 0x61;

/// Returns the key of a storage class.
pub(crate) fn class(class: StorageClass) -> Vec<u8> {
    [&CLASSES[..], &[class.number()]].concat()
}

/// Parses a key from [`class`] into the storage class.
pub(crate) fn parse_class(key: &[u8]) -> Option<StorageClass> {
    let [number] = key.strip_prefix(&CLASSES)?.try_into().ok()?;
    StorageClass::from_number(number)
}

/// Returns the key of a pool.
pub(crate) fn pool(pool: PoolId) -> Vec<u8> {
    [POOLS, pool.0.to_be_bytes()].concat()
}

/// Parses a key from [`pool`] into the id of the pool.
pub(crate) fn parse_pool(key: &[u8]) -> Option<PoolId> {
    Some(PoolId(u16::from_be_bytes(key.strip_prefix(&POOLS)?.try_into().ok()?)))
}

/// Returns the key of a layout in the deletion list of its pool.
pub(crate) fn deletion(id: DeletionId) -> Vec<u8> {
    let mut key = deletions(id.pool);
    key.extend_from_slice(&id.index.to_be_bytes());
    key.extend_from_slice(&id.layout.0.to_be_bytes());
    key
}

/// Parses a key from [`deletion`] into that function's argument.
pub(crate) fn parse_deletion(key: &[u8]) -> Option<DeletionId> {
    let (pool, rest) = key.strip_prefix(&[DELETION])?.split_first_chunk()?;
    let (index, layout) = rest.split_first_chunk()?;
    Some(DeletionId {
        pool: PoolId(u16::from_be_bytes(*pool)),
        index: u64::from_be_bytes(*index),
        layout: WriteId(u128::from_be_bytes(layout.try_into().ok()?)),
    })
}

/// Returns the key prefix of the deletion list of a pool.
pub(crate) fn deletions(pool: PoolId) -> Vec<u8> {
    [&[DELETION][..], &pool.0.to_be_bytes()].concat()
}
