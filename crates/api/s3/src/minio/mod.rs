//! MinIO's extensions of the S3 protocol. Each one is either implemented here, or refused in `refusal`.

pub(crate) mod admin;
pub(crate) mod bucket_policy;
pub(crate) mod listen;
pub(crate) mod listing;
pub(crate) mod refusal;
pub(crate) mod snowball;
