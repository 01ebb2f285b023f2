//! The vocabulary of S3 that all steps share: resources, operations, headers and responses. It has no state.

pub(crate) mod header;
pub(crate) mod minio;
mod operation;
pub(crate) mod response;
mod target;

pub(crate) use operation::{Call, LogName, Operation};
pub(crate) use response::Response;
#[cfg(feature = "tables")]
pub(crate) use target::is_addressable;
pub(crate) use target::{
    KEY_SIZE_MAX, Target, bucket_of_host, check_key, check_key_size, is_accelerated, name_of_host, snapshot_name,
};
