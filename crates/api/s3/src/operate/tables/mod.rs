//! The S3 operations that change tables.

pub(super) mod metadata_configuration;
pub(super) mod transfer;
