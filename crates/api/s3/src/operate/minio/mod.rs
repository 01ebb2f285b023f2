//! MinIO's extensions of the S3 operations. `protocol::minio` refuses those that are not implemented here.

pub(crate) mod bucket_policy;
pub(crate) mod listen;
pub(crate) mod listing;
pub(crate) mod snowball;
